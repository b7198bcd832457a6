// Tests of proposals, reads, watches and leases in Raft groups. Nodes run with simulated networks and disks.
#include <phoenix/codec/detail/generated/raft.hpp>
#include <phoenix/net/connect.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/replication/error.hpp>

#include "raft/group/applied_state.hpp"
#include "raft/group/state_comparison.hpp"
#include "service_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <optional>
#include <sstream>
#include <string>
#include <vector>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_requests)

namespace {

constexpr net::nanoseconds election_timeout = raft_options().election_timeout;

/// Waits on node 1 for a connection to port 9000, then makes a linearizable read and returns its result.
net::task<texts> answer_read(service_lab* lab) {
    net::listener door(lab->machine(1).here(), net::endpoint::any_v4(9000));
    const net::stream client = co_await door.accept();
    co_await or_throw(lab->group(1).catch_up());
    co_return lab->state(1).all();
}

net::task<> propose_briefly(raft::group to) {
    const std::vector<std::byte> command = bytes_of("milk");
    [[maybe_unused]] const auto ended = co_await net::with_deadline(to.propose(command), 50us);
}

/// Puts an entry into the leader's log, as another process or a later release would.
void inject(service_lab& here, entry_kind kind, std::span<const std::byte> data = {}) {
    const node_id leader = here.leader();
    const_cast<consensus*>(here.group(leader).core())
        ->propose(here.machine(leader).here().now(), {0, kind, shared_bytes::copy_of(data)});
}

} // namespace

// --- Proposals.

BOOST_AUTO_TEST_CASE(every_node_takes_commands_and_all_apply_them_in_the_same_order) {
    for (const bool has_disks : {false, true}) {
        service_lab here({.has_disks = has_disks});
        for (std::uint64_t number = 0; number < 9; ++number) {
            const result<receipt> added =
                here.propose(node_id(1 + number % 3), here.written.emplace_back(std::to_string(number)));
            BOOST_TEST(added.is_ok(), added.reason);
            BOOST_TEST((added.value.reply == bytes_of(std::to_string(number + 1))));
        }
        BOOST_TEST(here.has_converged());
        BOOST_TEST(here.status(2).counters.committed == 3U);
    }
}

BOOST_AUTO_TEST_CASE(a_proposal_pending_when_the_leader_dies_is_committed_right_after_the_election) {
    for (std::uint64_t seed = 1; seed <= 10; ++seed) {
        service_lab here({.seed = seed});
        here.write(2, "tea");
        const std::optional<result<receipt>>& caught = here.offer(2, here.written.emplace_back("milk"));
        here.world.run_for(seed * 60us);
        here.kill(1);
        here.leader();
        BOOST_TEST(here.world.run_until([&] { return caught.has_value(); }, 30ms), "seed " << seed);
        BOOST_TEST(caught->is_ok());
        here.restart(1);
        BOOST_TEST(here.has_converged());
    }
}

BOOST_AUTO_TEST_CASE(a_proposal_goes_to_the_next_leader_if_the_leader_of_an_idle_group_is_frozen) {
    for (std::uint64_t seed = 1; seed <= 10; ++seed) {
        service_lab here({.seed = seed});
        here.write(2, "tea");
        here.world.run_for(5s);
        here.world.pause(here.machine(1), 10s);
        const result<receipt> added = here.propose(2, "milk");
        BOOST_TEST(added.is_ok(), "seed " << seed << ": " << added.reason);
    }
}

BOOST_AUTO_TEST_CASE(answers_that_have_arrived_during_a_pause_beat_the_deadline_of_a_request) {
    for (std::uint64_t seed = 1; seed <= 5; ++seed) {
        service_lab here({.seed = seed});
        here.write(1, "tea");
        BOOST_TEST_REQUIRE(here.leader() == 1U);
        here.world.run_for(10ms);
        const auto read = here.spawn(here[1], here.group(1).catch_up(20ms));
        here.world.run_for(5us);
        here.world.pause(here.machine(1), 50ms);
        BOOST_TEST(here.await(read).is_ok(), "seed " << seed);
    }
}

BOOST_AUTO_TEST_CASE(a_proposal_that_is_lost_with_its_connection_is_repeated) {
    service_lab here;
    here.write(2, "tea");
    const std::optional<result<receipt>>& lost = here.offer(2, "milk");
    BOOST_TEST(here.world.reset_connection(here.machine(1), here.machine(2)));
    BOOST_TEST(here.world.run_until([&] { return lost && lost->is_ok(); }, 1s));
}

BOOST_AUTO_TEST_CASE(without_a_quorum_requests_end_within_two_election_timeouts_and_name_the_missing_nodes) {
    for (const node_id survivor : {1, 3}) {
        for (const net::nanoseconds idle : {0s, 5s}) {
            service_lab here;
            here.write(survivor, "tea");
            here.world.run_for(idle);
            here.world.pause(here.machine(2), 60s);
            here.world.pause(here.machine(node_id(4 - survivor)), 60s);
            const std::string missing =
                survivor == 1 ? "no answer from node 2, 3" : "no answer from node 1, 2";
            BOOST_TEST((here.time_of([&] {
                const result<receipt> refused = here.propose(survivor, "milk");
                BOOST_TEST(!refused.is_ok());
                BOOST_TEST(mentions(refused.reason, missing), refused.reason);
            }) <= 2 * election_timeout + 15ms));
            BOOST_TEST((here.time_of([&] {
                const std::system_error refused =
                    here.failure_of(survivor, or_throw(here.group(survivor).catch_up()));
                BOOST_TEST((refused.code() == errc::unavailable));
                BOOST_TEST(mentions(refused.what(), missing), refused.what());
            }) <= 2 * election_timeout + 15ms));
            BOOST_TEST((here.propose(survivor, "honey").outcome == outcome::rejected));
            here.await(survivor, or_throw(here.group(survivor).catch_up(consistency_level::local)));
            BOOST_TEST(here.state(survivor).all() == here.written);
        }
    }
}

BOOST_AUTO_TEST_CASE(a_proposal_on_a_follower_ends_in_time_if_the_leader_has_no_quorum) {
    for (std::uint64_t seed = 1; seed <= 5; ++seed) {
        service_lab here({.nodes = 5, .seed = seed});
        here.write(2, "tea");
        for (const node_id id : {3, 4, 5}) {
            here.world.pause(here.machine(id), 60s);
        }
        BOOST_TEST((here.time_of([&] { BOOST_TEST(!here.propose(2, "milk").is_ok()); }) <=
                    2 * election_timeout + 15ms));
    }
}

BOOST_AUTO_TEST_CASE(a_long_pending_request_survives_an_ordinary_election) {
    service_lab here;
    here.write(2, "tea");
    for (const node_id id : {1, 2, 3}) {
        here.world.stall_disk(here.machine(id), 600ms);
    }
    const std::optional<result<receipt>>& caught = here.offer(2, "milk");
    const std::optional<result<receipt>>& other = here.offer(3, "honey");
    here.world.run_for(500ms);
    here.world.pause(here.machine(1), 10s);
    here.await([&] { return caught && other; }, 2s);
    BOOST_TEST((caught->is_ok() && other->is_ok()));
}

BOOST_AUTO_TEST_CASE(thousands_of_unknown_outcomes_can_be_settled) {
    service_lab here;
    here.write(1, "tea");
    here.world.isolate(here.machine(1));
    const std::optional<result<receipt>>& first = here.offer(1, "milk");
    for (int number = 0; number < 2000; ++number) {
        here.offer(1, "milk");
    }
    here.world.run_for(1s);
    here.world.rejoin(here.machine(1));
    here.world.run_for(5s);
    here.write(1, "honey");
    BOOST_TEST((here.await(2, here.group(2).resolve(first->value.id)).outcome == outcome::rejected));
}

BOOST_AUTO_TEST_CASE(an_unknown_outcome_is_resolved_within_a_second_and_the_result_is_final) {
    service_lab here;
    here.write(1, "tea");
    here.world.isolate(here.machine(1));
    const result<receipt> open = here.propose(1, "milk");
    BOOST_TEST((open.outcome == outcome::unknown), open.reason);
    BOOST_TEST((here.time_of([&] {
        BOOST_TEST((here.await(2, here.group(2).resolve(open.value.id)).outcome == outcome::rejected));
    }) < 1s));
    here.world.rejoin(here.machine(1));
    here.world.run_for(5s);
    BOOST_TEST(here.has_converged());
    BOOST_TEST((here.await(1, here.group(1).resolve(open.value.id)).outcome == outcome::rejected));
}

BOOST_AUTO_TEST_CASE(an_unknown_outcome_can_turn_out_to_be_committed) {
    service_lab here;
    here.write(2, "tea");
    here.world.clog(here.machine(1), here.machine(2));
    const result<receipt> open = here.await(2, here.group(2).propose(bytes_of("milk"), 100ms));
    BOOST_TEST((open.outcome == outcome::unknown), open.reason);
    const result<receipt> settled = here.await(3, here.group(3).resolve(open.value.id));
    BOOST_TEST(settled.is_ok());
    BOOST_TEST((settled.value.reply == bytes_of("2")));
}

BOOST_AUTO_TEST_CASE(trap_resolve_without_fence) {
    service_lab here;
    here.write(2, "tea");
    // The proposal reaches the leader only after resolve() on node 3 has declared it rejected.
    here.world.clog(here.machine(2), here.machine(1));
    here.world.clog(here.machine(2), here.machine(3));
    const result<receipt> open = here.propose(2, "milk");
    BOOST_TEST((open.outcome == outcome::unknown), open.reason);
    BOOST_TEST((here.await(3, here.group(3).resolve(open.value.id)).outcome == outcome::rejected));
    here.world.unclog(here.machine(2), here.machine(1));
    here.world.unclog(here.machine(2), here.machine(3));
    here.world.run_for(3s);
    BOOST_TEST(here.has_converged());
}

/// Every pending proposal gets an outcome, even if the leader restarts or the proposer's service ends.
BOOST_AUTO_TEST_CASE(trap_promises_resolved) {
    service_lab here({.snapshot_after = 20});
    std::vector<const std::optional<result<receipt>>*> offers;
    for (int round = 0; round < 40; ++round) {
        offers.push_back(&here.offer(2, "milk"));
        offers.push_back(&here.offer(3, "honey"));
        here.world.run_for(1ms);
        if (round == 20) {
            here.restart(1); // the leader
        }
    }
    // A disk error ends the service of node 2.
    here.world.change_disk(here.machine(2), {.sync_error_rate = 1'000'000});
    BOOST_TEST(here.world.run_until(
        [&] { return std::ranges::all_of(offers, [](const auto* each) { return each->has_value(); }); }, 1s));
}

BOOST_AUTO_TEST_CASE(a_cancelled_proposal_does_not_hold_up_later_ones) {
    service_lab here;
    here.write(2, "tea");
    BOOST_TEST((here.failure_of(2, propose_briefly(here.group(2))).code() == net::errc::timed_out));
    here.written.emplace_back("milk");
    here.write(2, "honey");
    BOOST_TEST(here.has_converged());
}

BOOST_AUTO_TEST_CASE(a_process_whose_session_was_ended_opens_another_one) {
    service_lab here;
    const result<receipt> first = here.propose(2, here.written.emplace_back("tea"));
    for (std::uint64_t other = 1; other <= 1000; ++other) {
        crdt::byte_writer session;
        session.write_fixed64(2 * other);
        inject(here, begin_session_entry, session.bytes());
    }
    here.write(2, "milk");
    BOOST_TEST(here.has_converged());
    BOOST_TEST((here.await(3, here.group(3).resolve(first.value.id)).error == errc::outcome_expired));
}

BOOST_AUTO_TEST_CASE(a_fenced_predecessor_does_not_let_a_command_overtake_earlier_ones) {
    service_lab here;
    crdt::byte_writer session;
    session.write_fixed64(8);
    inject(here, begin_session_entry, session.bytes());
    inject(here, fence_entry, operation{{8, 4}, 1, encode_fence({8, 2})}.encode());
    inject(here, chained_command_entry, operation{{8, 3}, 1, bytes_of("third"), 2}.encode());
    inject(here, command_entry, operation{{8, 1}, 1, bytes_of("first")}.encode());
    inject(here, command_entry, operation{{8, 3}, 3, bytes_of("third")}.encode());
    here.written = {"first", "third"};
    here.write(1, "tea");
    BOOST_TEST(here.has_converged());
}

/// A snapshot may have replaced the entry that raised the version, so reports on earlier states can have any encoding.
BOOST_AUTO_TEST_CASE(releases_version_in_snapshot) {
    service_lab here({.snapshot_after = 20});
    const auto warns_about = [&](log_index at) {
        inject(here, state_report_entry, state_report{at, here.status(1).self, 7, 7}.encode());
        here.write(3, "milk");
        return here[3].has_event("raft_encodings_differ");
    };
    here.kill(3);
    here.world.run_for(1s);
    here.write(1, "tea", 5);
    const log_index missed = here.status(1).last;
    here.write(1, "tea", 60);
    here.restart(3);
    BOOST_TEST_REQUIRE(here.has_converged());
    BOOST_TEST_REQUIRE(here.status(3).counters.snapshots_installed > 0U);
    BOOST_TEST(!warns_about(missed));
    BOOST_TEST(warns_about(here.status(1).last));
}

BOOST_AUTO_TEST_CASE(large_commands_are_replicated_and_larger_ones_refused) {
    service_lab here;
    const std::string large(command_bytes_max, 'x');
    here.write(2, large);
    here.write(1, large);
    const result<receipt> refused = here.propose(1, large + "x");
    BOOST_TEST((refused.outcome == outcome::rejected));
    BOOST_TEST((refused.error == errc::limit_exceeded));
    BOOST_TEST(mentions(refused.reason, "at most 524288 bytes"), refused.reason);
    BOOST_TEST(here.has_converged());
}

BOOST_AUTO_TEST_CASE(clients_can_be_redirected_to_the_leader) {
    service_lab here;
    const result<receipt> refused = here.await(2, here.group(2).propose_if_leading(bytes_of("tea")));
    BOOST_TEST((refused.outcome == outcome::rejected));
    BOOST_TEST((refused.error == errc::not_leader));
    BOOST_TEST(refused.value.leader == 1U);
    BOOST_TEST(here.await(1, here.group(1).propose_if_leading(bytes_of("tea"))).is_ok());
}

/// An entry of an unknown kind must not be skipped: each member stops applying entries, and asks for an upgrade.
BOOST_AUTO_TEST_CASE(trap_unknown_entry_skipped) {
    service_lab here;
    here.write(1, "tea");
    for (const node_id id : {2, 3}) {
        // The leader announces a later release.
        here.process(1).forger->send(id, codec::encode(codec::raft_hello{here.status(1).self.disk, 99}));
    }
    here.world.run_for(100ms);
    inject(here, entry_kind(99));
    BOOST_TEST(!here.propose(1, "milk").is_ok());
    here.world.run_for(1s);
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(here.state(id).all() == texts{"tea"});
        BOOST_TEST(mentions(here.status(id).failure, "upgrade this node"));
    }
}

BOOST_AUTO_TEST_CASE(reads_fail_after_the_state_machine_has_thrown) {
    service_lab here({.nodes = 1});
    here.state(1).is_broken = true;
    BOOST_TEST((here.propose(1, "tea").outcome == outcome::unknown));
    BOOST_TEST(mentions(here.failure_of(1, or_throw(here.group(1).catch_up())).what(), "has a bug"));
    BOOST_TEST(mentions(here.failure_of(1, or_throw(here.group(1).catch_up(consistency_level::local))).what(),
                        "has a bug"));
}

// --- Reads.

BOOST_AUTO_TEST_CASE(a_read_that_waited_for_a_frozen_leader_does_not_return_old_data) {
    for (const bool uses_leases : {false, true}) {
        service_lab here(
            {.adjust = [=](service_options& options) { options.group.uses_leases = uses_leases; }});
        here.write(1, "tea");
        std::optional<texts> found;
        std::optional<net::stream> connection;
        here.spawn(here[1], answer_read(&here), &found);
        here.world.run_for(1s);
        here.world.pause(here.machine(1), 20s);
        here.spawn(here[2], net::connect(here.machine(1).address().with_port(9000)), &connection);
        here.write(2, "milk");
        here.await([&] { return found.has_value(); }, 30s);
        BOOST_TEST(*found == here.written);
    }
}

BOOST_AUTO_TEST_CASE(reads_by_lease_cost_no_message) {
    for (const bool uses_leases : {false, true}) {
        service_lab here(
            {.adjust = [=](service_options& options) { options.group.uses_leases = uses_leases; }});
        here.write(1, "tea");
        here.world.run_for(10ms);
        const std::uint64_t before = here.world.counted().bytes;
        for (int number = 0; number < 100; ++number) {
            here.await(1, or_throw(here.group(1).catch_up()));
        }
        BOOST_TEST((here.world.counted().bytes == before) == uses_leases);
    }
}

// --- Watches.

BOOST_AUTO_TEST_CASE(a_watch_returns_each_change_once_and_in_order_across_leaders) {
    service_lab here({.nodes = 5});
    const texts& seen = here.watch(5);
    for (int round = 0; round < 20; ++round) {
        here.await(5, here.group(5).transfer(1));
        // The leader fails before the proposer has the outcome, so a retry can put the command in the log twice.
        const std::optional<result<receipt>>& caught =
            here.offer(5, here.written.emplace_back(std::to_string(round)));
        here.world.run_for(round * 50us);
        here.restart(1);
        here.await([&] { return caught && caught->is_ok(); }, 2s);
        BOOST_TEST_REQUIRE(here.has_converged());
    }
    BOOST_TEST(seen == here.written);
}

BOOST_AUTO_TEST_CASE(a_watch_omits_commands_that_were_settled_as_rejected) {
    service_lab here;
    const texts& seen = here.watch(3);
    here.write(2, "tea");
    here.world.clog(here.machine(2), here.machine(1));
    here.world.clog(here.machine(2), here.machine(3));
    const result<receipt> open = here.propose(2, "milk");
    BOOST_TEST((here.await(3, here.group(3).resolve(open.value.id)).outcome == outcome::rejected));
    here.world.unclog(here.machine(2), here.machine(1));
    here.world.unclog(here.machine(2), here.machine(3));
    here.write(2, "honey");
    BOOST_TEST(here.has_converged());
    BOOST_TEST(seen == here.written);
}

BOOST_AUTO_TEST_CASE(a_watch_can_continue_on_another_node) {
    service_lab here;
    const result<receipt> first = here.propose(1, "tea");
    here.write(1, "milk");
    here.kill(1);
    const texts& seen = here.watch(2, first.value.index.next());
    here.write(2, "honey");
    here.world.run_for(10ms);
    BOOST_TEST(seen == (texts{"milk", "honey"}));
}

BOOST_AUTO_TEST_CASE(trap_watch_skips_changes) {
    service_lab here({.snapshot_after = 20});
    here.write(1, "tea");
    const texts& seen = here.watch(3);
    BOOST_TEST(here.has_converged());
    here.world.isolate(here.machine(3));
    here.world.run_for(21s);
    here.write(1, "milk", 50);
    here.world.rejoin(here.machine(3));
    BOOST_TEST(here.has_converged());
    // The node received a snapshot instead of the changes, so the watch fails with an error.
    BOOST_TEST_REQUIRE(seen.size() == 2U);
    BOOST_TEST(mentions(seen.back(), "watch from there on"), seen.back());
}

// --- Leases.

BOOST_AUTO_TEST_CASE(a_lease_never_ends_early_and_a_failover_adds_at_most_an_election_plus_one_second) {
    for (const net::nanoseconds wait : {50ms, 990ms, 2500ms, 10'000ms}) {
        service_lab here;
        here.write(2, "tea");
        const net::nanoseconds begin = here.world.elapsed();
        here.write(2, "lease");
        const auto has_ended = [&] {
            return !here.state(2).leases.holder("lock");
        };
        net::nanoseconds added(0);
        if (!here.world.run_until(has_ended, wait)) {
            here.kill(1);
            added = here.time_of([&] { here.leader(); }) + 1s;
        }
        BOOST_TEST(here.world.run_until(has_ended, 20s));
        BOOST_TEST((here.world.elapsed() >= begin + 5s));
        BOOST_TEST((here.world.elapsed() <= begin + 5s + added + 10ms));
    }
}

BOOST_AUTO_TEST_CASE(terms_and_indexes_are_printed_as_numbers) {
    std::ostringstream out;
    out << term(3) << ' ' << log_index(17);
    BOOST_TEST(out.str() == "3 17");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
