// Raft groups with a peer that has a bug, a disk that was rolled back, or an entry that cannot be applied.
#include <phoenix/codec/detail/generated/message_list.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/replication/backup.hpp>

#include "../from_environment.hpp"
#include "../shard/persistence/whole_files.hpp"
#include "../telemetry/scrape.hpp"
#include "group_lab.hpp"
#include "raft/consensus/input_checks.hpp"
#include "raft/group/applied_state.hpp"
#include "raft/group/member_plan.hpp"
#include "raft/group/state_comparison.hpp"
#include "raft/group/wire.hpp"
#include "raft/log/log_directory.hpp"
#include "raft/log/log_record.hpp"
#include "raft/log/snapshot_stream.hpp"
#include "service_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <functional>
#include <numeric>
#include <random>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_faulty_peers)

namespace {

constexpr std::uint64_t all_ones = ~std::uint64_t{0};

/// Node 1 leads the voters 1 to 3. Node 4 is linked, but is no member.
struct forging_lab : service_lab {
    forging_lab() : service_lab({.nodes = 4}) {
        await(1, group(1).remove_member(4));
        write(1, "tea");
        world.run_for(1s);
    }

    /// Returns true if the frame has ended the link.
    bool forge(node_id from, node_id to, codec::frame frame) {
        frame_forger& forger = *process(from).forger;
        const std::uint64_t before = forger.links_lost;
        forger.send(to, std::move(frame));
        world.run_for(15s);
        return forger.links_lost > before;
    }

    bool forge(node_id from, node_id to, decltype(message::body) body, std::uint64_t terms_ahead = 0) {
        const message made{status(from).self, status(to).self, term(status(to).term.value + terms_ahead),
                           std::move(body)};
        codec::raft_steps steps;
        add_step(steps, group_id, status(to).members.cluster_id, made);
        return forge(from, to, codec::encode(steps));
    }

    /// Returns a correct request that appends one entry to the log of node 2.
    [[nodiscard]] append_request next_request() {
        const entry_log& log = group(2).core()->log();
        append_request request;
        request.previous = log.last();
        request.previous_term = log.last_term();
        request.fingerprint = log.fingerprint(log.last());
        request.entries = {{log.last_term(), log.last_time(), time_entry, {}}};
        return request;
    }

    /// Checks that the members restart as themselves, and have all writes.
    void expect_unharmed() {
        for (const node_id id : {1, 2, 3}) {
            restart(id);
        }
        world.run_for(2s);
        write(2, "milk");
        for (const node_id id : {1, 2, 3}) {
            await(id, or_throw(group(id).catch_up()));
            BOOST_TEST(state(id).all() == written);
            BOOST_TEST(status(id).alarm == "");
            BOOST_TEST(!at(id).has_event("raft_data_damaged"));
        }
    }

    const std::uint64_t group_id = crdt::bytes_hash(std::string("texts0"));
};

[[nodiscard]] shared_bytes operation_with(std::string_view text) {
    return shared_bytes::copy_of(operation{{7, 1}, 1, bytes_of(text)}.encode());
}

[[nodiscard]] configuration too_many_voters() {
    std::vector<node_id> nodes(configuration::voters_max + 1);
    std::iota(nodes.begin(), nodes.end(), 1);
    return members(nodes);
}

/// Passes a reference to each number in a message to `visit`, except for the bytes of entries.
template <class Value, class Visit>
void for_each_number(Value& value, const Visit& visit) {
    if constexpr (std::is_integral_v<Value>) {
        visit(value);
    } else if constexpr (requires { value.emplace_back(); }) {
        for (auto& each : value) {
            for_each_number(each, visit);
        }
    } else if constexpr (requires { codec::members_of(value); }) {
        std::apply([&](auto&... each) { (for_each_number(each, visit), ...); }, codec::members_of(value));
    }
}

/// Returns the message with one number of its wire format altered, or as another kind of message with the same
/// numbers. Throws if the result cannot be read.
[[nodiscard]] message with_altered_field(const message& original, std::mt19937_64& random) {
    codec::raft_steps steps;
    add_step(steps, 1, 1, original);
    std::vector<std::uint64_t> numbers;
    for_each_number(steps, [&](auto number) { numbers.push_back(number); });
    if (random() % 9 == 0) {
        const std::array<decltype(message::body), 12> bodies{
            append_request(), append_reply(),     append_reply{0, 0, true, {}, {}, {}, false},
            vote_request(),   vote_reply(),       campaign_request(),
            proposal(),       proposal_refused(), read_request(),
            read_reply(),     transfer_request(), change_request()};
        steps = {};
        add_step(steps, 1, 1,
                 {original.from, original.to, original.term, bodies.at(random() % bodies.size())});
        numbers.resize(numbers.size() + 16);
    } else {
        std::uint64_t& field = numbers[random() % numbers.size()];
        const std::array<std::uint64_t, 8> values{field + 1, field - 1,     field * 1000, field / 1000,
                                                  0,         term_lead_max, all_ones / 4, all_ones};
        field = values.at(random() % values.size());
    }
    auto next = numbers.begin();
    for_each_number(steps, [&]<class Number>(Number& number) { number = static_cast<Number>(*next++); });
    const codec::frame sent = codec::encode(steps);
    const auto received = codec::decode<codec::raft_steps>(sent, {});
    message altered = step_reader(received).next(original.from.node, original.to.node);
    altered.to = original.to; // the receiver ignores messages for other disks
    return altered;
}

/// Runs a group for one heartbeat interval, while node 1 alters a third of its messages. Returns the number of
/// messages that were refused.
std::uint64_t run_with_liar(group_lab& lab, std::mt19937_64& random) {
    std::uint64_t refused = 0;
    for (int round = 0; round < 5; ++round) {
        for (auto& [node, each] : lab.hosts) {
            each.now += 10ms;
            lab.turn(each);
            while (!each.writes.empty()) {
                lab.complete_write(each);
            }
        }
        for (const message& each : std::exchange(lab.network, {})) {
            try {
                lab_member& to = lab.at(each.to.node);
                if (to.id == each.to) {
                    to.core->step(to.now, each.from.node == 1 && random() % 3 == 0
                                              ? with_altered_field(each, random)
                                              : each);
                }
            } catch (const std::system_error&) {
                ++refused;
            }
        }
    }
    return refused;
}

} // namespace

// --- Wrong frames.

BOOST_AUTO_TEST_CASE(wire_bad_proposal_ends_group) {
    forging_lab here;
    const log_index last = here.status(1).last;
    std::vector<proposal> malformed{
        {1, chained_command_entry, shared_bytes::copy_of(operation{{7, 2}, 1, {}, 2}.encode())},
        {1, fence_entry, operation_with("x")},
        {1, command_entry, operation_with(std::string(command_bytes_max + 1, 'x'))},
        {1, state_report_entry, shared_bytes::copy_of(state_report{last, here.status(2).self, 7}.encode())},
        {1, state_report_entry,
         shared_bytes::copy_of(state_report{last.next(), here.status(3).self, 7}.encode())}};
    for (std::uint8_t kind = 15; kind <= 24; ++kind) {
        malformed.push_back({1, entry_kind{kind}, shared_bytes::copy_of(bytes_of("ab"))});
    }
    for (const proposal& each : malformed) {
        BOOST_TEST(here.forge(3, 1, each), "kind " << static_cast<int>(each.kind));
    }
    BOOST_TEST(here.forge(4, 1, malformed.front()));
    BOOST_TEST(here[1].has_event("from node 3 for group texts0"));
    BOOST_TEST(here.status(1).last.value == last.value);
    here.expect_unharmed();
}

BOOST_AUTO_TEST_CASE(wire_stray_heartbeat_aborts_leader) {
    forging_lab here;
    BOOST_TEST(here.forge(4, 1, append_request()));
    BOOST_TEST(here.forge(3, 1, append_request()));
    BOOST_TEST(here.status(1).is_leader());
    here.expect_unharmed();
}

BOOST_AUTO_TEST_CASE(requests_of_nodes_without_the_standing_for_them_change_nothing) {
    forging_lab here;
    const group_status before = here.status(2);
    here.forge(4, 1, proposal{1, command_entry, operation_with("tea")});
    here.forge(4, 1, transfer_request{2});
    here.forge(4, 1, append_reply(), 1);
    here.forge(4, 2, vote_request{before.last, before.term, false, true}, 1);
    here.forge(4, 2, here.next_request(), 1);
    here.forge(3, 2, here.next_request());
    here.forge(3, 2, campaign_request());
    here.forge(3, 1, change_request{1, before.last, members({7, 8, 9}).encoded()});
    for (const node_id from : {1, 3, 4}) {
        here.forge(from, 2,
                   codec::encode(codec::raft_hello{here.status(from).self.disk, 22, before.self.disk}));
    }
    BOOST_TEST(here.status(2).term.value == before.term.value);
    BOOST_TEST(here.status(2).last.value == before.last.value);
    here.expect_unharmed();
}

/// A member that sends another node's id would otherwise get that node's vote, too.
BOOST_AUTO_TEST_CASE(one_disk_never_stands_for_two_members) {
    forging_lab here;
    const configuration before = here.status(1).members;
    for (const std::uint64_t from : {3, 4}) {
        here.forge(node_id(from), 1, codec::encode(codec::raft_hello{here.status(2).self.disk, 22}));
    }
    here.world.run_for(1s);
    BOOST_TEST((here.status(1).members == before));
    const wanted_members all{{{1}, {2}, {3}, {4}}, [](node_id /*node*/) { return false; }, 5};
    BOOST_TEST(plan_member_changes(here.status(1), all, {}).empty());
}

BOOST_AUTO_TEST_CASE(no_term_stops_elections_or_locks_out_a_later_member) {
    forging_lab here;
    BOOST_TEST(here.forge(3, 1, append_reply(), all_ones - here.status(1).term.value));
    BOOST_TEST(here.forge(3, 1, append_reply(), term_lead_max + 1));
    BOOST_TEST(here.status(1).term.value == 1U);
    BOOST_TEST(!here.forge(3, 1, append_reply(), term_lead_max));
    BOOST_TEST(!here.forge(3, 1, append_reply(), term_lead_max));
    here.expect_unharmed();
    here.await(1, here.group(1).add_member(4));
    BOOST_TEST(here.has_converged());
}

BOOST_AUTO_TEST_CASE(a_follower_appends_no_impossible_entry) {
    const std::vector<std::function<void(entry&)>> mistakes{
        [](entry& made) { made.kind = entry_kind{23}; },
        [](entry& made) { made.kind = entry_kind::no_op; },
        [](entry& made) { made.kind = command_entry; },
        [](entry& made) { made.term = made.term.next(); },
        [](entry& made) { made.time -= 1us; },
        [](entry& made) { made.time += std::chrono::years(50); },
        [](entry& made) { made = {made.term, made.time, command_entry, operation_with("nonsense")}; },
        [](entry& made) {
            made = {made.term, made.time, entry_kind::configuration, members({1}).encoded()};
        }};
    forging_lab here;
    const log_index last = here.status(2).last;
    for (const auto& mistake : mistakes) {
        append_request request = here.next_request();
        mistake(request.entries.front());
        BOOST_TEST(here.forge(1, 2, request));
        BOOST_TEST(here.status(2).last.value == last.value);
    }
    here.expect_unharmed();
}

BOOST_AUTO_TEST_CASE(one_contradictory_request_costs_a_follower_nothing) {
    forging_lab here;
    append_request request = here.next_request();
    request.previous = request.previous.previous();
    request.entries.push_back(request.entries.front());
    here.forge(1, 2, request);
    BOOST_TEST(here.status(2).last.value == here.status(1).last.value);
    BOOST_TEST(here.status(2).alarm == "");
    here.expect_unharmed();
}

BOOST_AUTO_TEST_CASE(an_impossible_snapshot_ends_the_link) {
    forging_lab here;
    for (const snapshot_point& point : {snapshot_point{log_index(100), term(1), 1s, too_many_voters()},
                                        snapshot_point{log_index(100), term(all_ones), 1s, members({1})},
                                        snapshot_point{log_index(101), term(1), 1s, members({1})}}) {
        const codec::raft_snapshot part{here.group_id,
                                        here.status(1).self.disk,
                                        here.status(2).self.disk,
                                        1,
                                        100,
                                        0,
                                        first_snapshot_record(point)};
        BOOST_TEST(here.forge(1, 2, codec::encode(part)));
    }
    here.expect_unharmed();
}

BOOST_AUTO_TEST_CASE(a_log_on_disk_is_checked_like_a_message) {
    for (const entry& wrong : {entry{term(1), 1s, time_entry, {}}, entry{term(3), 1s, time_entry, {}},
                               entry{term(2), -1s, time_entry, {}},
                               entry{term(2), 1s, entry_kind::configuration, too_many_voters().encoded()}}) {
        crdt::byte_writer payload = log_record{1, vote_record{term(2), {}}}.begin();
        write_entry(payload, {term(2), 1s, time_entry, {}});
        write_entry(payload, wrong);
        log_replay replay;
        replay.take(payload.bytes());
        BOOST_CHECK_EXCEPTION(static_cast<void>(replay.finish()), std::system_error, is_damage);
    }
}

/// Some of these lies break Raft's guarantees, so the test only demands that no member aborts, even after a restart.
BOOST_AUTO_TEST_CASE(altered_messages_reach_no_assertion) {
    const std::uint64_t first = replication::testing::from_environment("PHOENIX_TEST_SEED", 1);
    const std::uint64_t cases = replication::testing::from_environment("PHOENIX_TEST_CASES", 50);
    for (std::uint64_t seed = first; seed < first + cases; ++seed) {
        BOOST_TEST_CHECKPOINT("seed " << seed);
        std::mt19937_64 random(seed);
        group_lab lab(members({1, 2, 3}), {{}, {.trailing_entries = 5}}, seed);
        std::uint64_t refused = 0;
        for (node_id id = 1; id <= 200; ++id) {
            lab_member& chosen = lab.at(node_id(1 + random() % 3));
            const std::uint64_t luck = random() % 20;
            if (luck == 0) {
                lab.crash(chosen, 0);
                lab.start(chosen);
            } else if (luck == 1) {
                lab.take_snapshot(chosen);
            } else if (luck == 2) {
                chosen.core->change(chosen.now, id,
                                    random() % 2 == 0 ? members({1, 2}, {3}) : members({1, 2, 3}));
            } else if (luck < 6) {
                chosen.core->transfer(chosen.now, chosen.id.node);
            } else {
                chosen.core->read(chosen.now, id);
                chosen.core->propose(chosen.now, {id, first_group_kind, {}});
            }
            refused += run_with_liar(lab, random);
        }
        BOOST_TEST(refused > 0U, "seed " << seed);
    }
}

// --- Commands that are invalid, or cannot be applied.

BOOST_AUTO_TEST_CASE(a_command_that_the_proposer_or_the_leader_finds_invalid_is_rejected) {
    service_lab here;
    here.write(2, "tea");
    const log_index last = here.status(1).last;
    BOOST_TEST(mentions(here.propose(1, "nonsense").reason, "expected a drink"));
    here.state(1).invalid = "soup";
    const result<receipt> refused = here.propose(2, "soup");
    BOOST_TEST((refused.outcome == outcome::rejected && refused.error == errc::invalid_request));
    BOOST_TEST(mentions(refused.reason, "invalid"));
    BOOST_TEST(here.status(1).last.value == last.value);
    here.state(3).invalid = "milk";
    here.write(2, "milk");
    BOOST_TEST(here.has_converged());
}

namespace {

/// Returns the texts of a group that starts from a backup.
[[nodiscard]] texts restored_texts(const std::vector<std::byte>& backup) {
    service_lab next({.nodes = 1, .is_bootstrapped = false});
    next[1].options.restore_from = "/saved";
    next.restart(1, disk_image{{"saved", backup}});
    next.bootstrap();
    next.await(1, next[1]->caught_up());
    return next.state(1).all();
}

} // namespace

BOOST_AUTO_TEST_CASE(a_group_that_cannot_apply_an_entry_can_be_backed_up_and_recovered) {
    service_lab here;
    here.write(1, "tea");
    here.offer(1, "poison");
    here.offer(1, "milk");
    here.world.run_for(1s);
    for (const node_id id : {1, 2, 3}) {
        here.restart(id);
    }
    here.world.run_for(6s);
    const node_id leader = here.leader();
    const node_id follower = node_id(leader % 3 + 1);
    node& stuck = *here[follower];
    BOOST_TEST(here.await(follower, write_backup(stuck, "/saved", {.allows_partial = true})).omitted.size() ==
               1U);
    BOOST_TEST(restored_texts(here.await(follower, replication::testing::load_whole_file("/saved"))) ==
               texts{"tea"});

    BOOST_CHECK_THROW(here.group(follower).recover(), std::system_error);
    here.group(leader).recover();
    // The restart comes before a snapshot covers the skipped entry.
    here.await([&] { return here.status(leader).durable == here.status(leader).last; }, 1s);
    here.restart(leader);
    here.written.emplace_back("milk");
    here.write(leader, "honey");
    BOOST_TEST(here[leader].has_event("raft_entry_skipped"));
    for (const node_id id : {follower, node_id(follower % 3 + 1)}) {
        here.await(id, here.group(id).discard());
        here.await(leader, here.group(leader).add_member(id));
    }
    BOOST_TEST(here.has_converged());
}

BOOST_AUTO_TEST_CASE(a_member_that_fails_alone_cannot_split_its_group_by_a_recovery) {
    service_lab here;
    here.world.run_for(6s);
    here.state(1).is_broken = true;
    here.offer(2, "tea");
    here.await([&] { return !here.status(1).failure.empty(); }, 1s);
    BOOST_CHECK_THROW(here.group(1).recover(), std::system_error);
    here.world.run_for(1s);
    BOOST_CHECK_THROW(here.group(1).recover(), std::system_error);
}

// --- A disk that was rolled back.

BOOST_AUTO_TEST_CASE(raft_volume_rolled_back) {
    for (const std::string_view variant :
         {"killed", "stopped", "cut off", "compacted", "leader compacted", "same term"}) {
        BOOST_TEST_INFO_SCOPE(variant);
        service_lab here({.snapshot_after = variant.ends_with("compacted") ? 20U : 0U});
        here.write(1, "tea");
        here.world.run_for(1s);
        const disk_image earlier = here.copy_disk(2);
        here.kill(3);
        if (variant == "same term") {
            here.await(1, here.group(1).transfer(2));
        }
        here.write(1, "lost", variant == "compacted" ? 50 : 1);
        const texts acknowledged = std::exchange(here.written, {"tea"});
        here.kill(2);
        variant == "stopped" ? here.world.stop(here.machine(1)) : here.world.isolate(here.machine(1));
        here.world.run_for(2s);
        here.restart(2, earlier);
        here.restart(3);
        here.world.run_for(2s);
        here.write(2, "milk", variant == "leader compacted" ? 50 : 1);
        if (variant != "cut off") {
            here.restart(1);
        }
        here.world.rejoin(here.machine(1));
        here.world.run_for(30s);
        BOOST_TEST(here.has_converged());
        BOOST_TEST(here[1].has_event("raft_log_contradicted"));
        here.restart(1);
        BOOST_TEST(mentions(here.status(1).alarm, "contradicted-*"));
        BOOST_TEST(replication::testing::scrape(*here[1]).value("phoenix_raft_contradicted") == 1);

        // The operator moves the copy to another machine, and reads the lost writes there.
        disk_image copy;
        for (const auto& [name, content] : here.copy_disk(1)) {
            if (name.starts_with(contradicted_prefix)) {
                copy[name.substr(name.find('-', contradicted_prefix.size()) + 1)] = content;
                here.await(1, net::remove_file("/" + name));
            }
        }
        here.world.run_for(6s);
        BOOST_TEST(here.status(1).alarm == "");
        service_lab apart({.nodes = 1, .is_bootstrapped = false, .seed = 2});
        apart.restart(1, copy);
        apart.world.run_for(6s);
        apart.group(1).recover();
        apart.await(1, or_throw(apart.group(1).catch_up()));
        BOOST_TEST(apart.state(1).all() == acknowledged);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
