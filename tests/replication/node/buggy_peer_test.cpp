// A member sends frames that are well-formed, but wrong. It must harm only its own links.
#include <phoenix/codec/detail/batch.hpp>
#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/codec/detail/generated/membership.hpp>
#include <phoenix/codec/detail/presence_messages.hpp>
#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/detail/close_reason.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/presence.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"
#include "base/number_max.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(buggy_peer_test)

namespace {

using namespace std::chrono_literals;
using words = crdt::or_set<std::string>;

/// Adds frames to those of an ordinary node.
class frame_injector final : public protocol {
public:
    void send(node_id node, codec::frame frame) {
        waiting_.send(links_.at(node), std::move(frame));
        request_tick();
    }

private:
    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override { return {}; }

    void link_up(net::monotonic_time, link_id link, const link_peer& peer) override {
        links_[peer.replica.node] = link;
    }

    void link_down(net::monotonic_time, link_id) noexcept override {}

    void receive(net::monotonic_time, link_id, const codec::received_frame&) override {}

    void tick(net::monotonic_time, protocol_output& out) override { swap(out, waiting_); }

    std::map<std::uint64_t, link_id> links_;
    protocol_output waiting_;
};

/// Nodes 1 and 2 have disks. Node 3 is the buggy one.
struct buggy_trio : test_cluster {
    buggy_trio() {
        buggy.start_with(injector);
        world.run_for(1s);
        write(one, "first");
    }

    ~buggy_trio() { shut_down(); }

    [[nodiscard]] static node_options options_of(node_id id) {
        node_options made = options(id, addresses(2));
        made.directory = id < 3 ? "/" : "";
        made.tuning.durability.journal.segment_bytes = made.tuning.durability.snapshot_after_bytes =
            64UL * 1024;
        return made;
    }

    void send(node_id node, codec::frame frame) {
        injector.send(node, std::move(frame));
        world.run_for(500ms);
    }

    void write(const test_node& peer, const std::string& word) {
        peer->open<words>("words").update([&](auto set) { set.add(word); });
        world.run_for(100ms);
    }

    /// Returns a batch of a former process of node 3, with one valid entry.
    [[nodiscard]] codec::frame batch(std::uint64_t type, codec::stamp latest = {},
                                     std::uint64_t last = 1) const {
        codec::entries_writer writer{codec::limits()};
        writer.add(type, key_bytes_of("good"), tea());
        return writer.finish(codec::batch_head{{3, 1}, 1, last, latest});
    }

    [[nodiscard]] static std::vector<std::byte> tea() {
        words state;
        state.add({3, 1}, "tea");
        return crdt::encode(state);
    }

    [[nodiscard]] std::uint64_t set_type() const { return unstable::objects(*one).types().at<words>().id(); }

    /// Returns a report in which node 3 acknowledges one batch more than node 1 has made.
    [[nodiscard]] codec::frame high_acknowledgement() const {
        return codec::encode(codec::ack{.has = {{to_wire(one->self()), one->mark().number + 1}}});
    }

    void restart_others(net::nanoseconds clock_jump = {}) {
        world.kill(buggy.machine());
        world.run_for(2s);
        for (const test_node* const each : {&one, &two}) {
            world.kill(each->machine());
            world.jump_clock(each->machine(), clock_jump);
        }
        world.run_for(1s);
        world.start(one.machine());
        world.start(two.machine());
        world.run_for(3s);
    }

    /// Checks that nodes 1 and 2 accept writes, and count each other's acknowledgements.
    void expect_service() {
        for (const auto& [writer, other] : {std::pair(&one, 2U), std::pair(&two, 1U)}) {
            write(*writer, "more");
            BOOST_TEST(
                std::ranges::count(
                    (*writer)->admin().acknowledged((*writer)->mark(), consistency_level::all).value.nodes,
                    node_id(other)) == 1);
        }
    }

    frame_injector injector;
    test_node& one = add(options_of(1));
    test_node& two = add(options_of(2));
    test_node& buggy = add(options_of(3));
};

} // namespace

BOOST_FIXTURE_TEST_CASE(wire_ack_one_too_high, buggy_trio) {
    const crdt::replica_id before = one->self();
    send(1, high_acknowledgement());
    BOOST_TEST(one.has_said("reported batch 2 of node 1/"));
    // Node 2 cannot know better, and relays the claim.
    testing::cut(*one, 3);
    send(2, high_acknowledgement());
    testing::cut(*two, 3);
    write(one, "second");
    BOOST_TEST(one->admin().acknowledged(one->mark(), consistency_level::all).value.missing ==
               std::vector<node_id>{3});
    BOOST_TEST((one->self() == before));
    BOOST_TEST(!two.has_said("reported batch"));
    expect_service();
}

BOOST_FIXTURE_TEST_CASE(a_peer_that_insists_on_unmade_batches_causes_one_new_incarnation, buggy_trio) {
    std::set<crdt::replica_id> incarnations;
    for (int round = 0; round < 6; ++round) {
        incarnations.insert(one->self());
        send(1, high_acknowledgement());
        world.run_for(3s);
    }
    BOOST_TEST(incarnations.size() == 2U);
    expect_service();
}

BOOST_FIXTURE_TEST_CASE(an_unmade_batch_cannot_be_confirmed_as_durable, buggy_trio) {
    send(1, codec::encode(codec::durable_batches{{{to_wire(one->self()), 2}}}));
    write(one, "second");
    world.run_for(2s);
    BOOST_TEST(!one->admin().acknowledged(one->mark(), consistency_level::all.durable()).is_ok());
}

BOOST_FIXTURE_TEST_CASE(wire_stamp_returns_from_journal, buggy_trio) {
    const std::uint64_t now = one->cluster_time();
    send(1, batch(set_type(), {now * 1000, 0}));
    restart_others();
    for (const test_node* const each : {&one, &two}) {
        BOOST_TEST((*each)->open<words>("good")->contains("tea"));
        BOOST_TEST((*each)->stamp().wall_us < now + 60'000'000);
    }
}

BOOST_FIXTURE_TEST_CASE(an_accepted_stamp_returns_from_the_journal_although_the_clock_is_behind, buggy_trio) {
    const std::uint64_t ahead = one->cluster_time() + 50'000'000;
    send(1, batch(set_type(), {ahead, 0}));
    restart_others(-1000h);
    BOOST_TEST(one->stamp().wall_us >= ahead);
}

BOOST_AUTO_TEST_CASE(a_node_outlives_any_incarnation_that_a_peer_makes_up) {
    for (const std::size_t choice : {0U, 1U, 2U}) {
        buggy_trio all;
        const std::uint64_t claimed[] = {all.one->self().incarnation + 1,
                                         incarnation_max_at(all.two->cluster_time()), number_max};
        all.send(2, codec::encode(codec::members{{{.node = 1, .incarnation = claimed[choice]}}}));
        BOOST_TEST(!all.one->admin().is_fenced());
        all.world.run_for(3s);
        all.expect_service();
        all.restart_others();
        all.expect_service();
    }
}

BOOST_FIXTURE_TEST_CASE(a_process_is_fenced_only_while_the_later_one_runs, buggy_trio) {
    const test_node& later = add(options_of(1));
    world.run_for(40s);
    BOOST_TEST((one->admin().is_fenced() && !later->admin().is_fenced()));
    world.kill(later.machine());
    world.run_for(12s);
    expect_service();
}

BOOST_FIXTURE_TEST_CASE(a_fenced_process_that_has_missed_a_closing_is_refused, buggy_trio) {
    const test_node& later = add(options_of(1));
    world.run_for(40s);
    world.isolate(one.machine());
    world.run_for(40s);
    world.rejoin(one.machine());
    world.run_for(10s);
    BOOST_TEST((one.links() == 0 && one.has_said("has data from before a closing")));
    BOOST_TEST(!later->admin().is_fenced());
}

BOOST_FIXTURE_TEST_CASE(a_node_with_the_highest_listing_can_be_forgotten, buggy_trio) {
    for (int round = 0; round < 3; ++round) {
        send(1, codec::encode(codec::members{{{.node = 9, .incarnation = 1, .listing = number_max}}}));
    }
    const test_node& newcomer = add(options_of(4));
    world.run_for(1s);
    BOOST_TEST(forget(newcomer, 9).is_ok());
    restart_others();
    expect_service();
    BOOST_TEST(one->status().peer_counts.linked == 2U);
    BOOST_TEST(!forget(one, 9).is_ok());
}

BOOST_FIXTURE_TEST_CASE(an_invalid_entry_is_named_and_leaves_the_nodes_equal, buggy_trio) {
    codec::entries_writer writer{codec::limits()};
    writer.add(set_type(), key_bytes_of("good"), tea());
    writer.add(set_type(), key_bytes_of("wrong\n"), key_bytes_of("junk"));
    send(1, writer.finish(codec::batch_head{to_wire(buggy->self()), 1, 1, {}}));
    BOOST_TEST(one.has_said("node " + to_string(buggy->self()) + " sent batch 1"));
    BOOST_TEST(one.has_said(R"(key "wrong\x0a" of type "set")"));
    BOOST_TEST(one->open<words>("good")->size() == two->open<words>("good")->size());
}

BOOST_FIXTURE_TEST_CASE(a_type_is_skipped_only_if_some_node_has_announced_it, buggy_trio) {
    send(1, batch(0x77));
    BOOST_TEST(one.has_said(R"(key "good" with the unknown type 0x0000000000000077)"));
    BOOST_TEST(unstable::objects(*one).skipped_types().empty());
    send(2, codec::encode(
                codec::members{{{.node = 3, .incarnation = buggy->self().incarnation, .skipped = {0x77}}}}));
    send(2, batch(0x77));
    BOOST_TEST(
        two.has_said("skipped data from node " + to_string(buggy->self()) + " of the unknown type 0x"));
}

BOOST_FIXTURE_TEST_CASE(a_falsely_announced_type_does_not_outlast_its_member, buggy_trio) {
    send(1, codec::encode(
                codec::members{{{.node = 3, .incarnation = buggy->self().incarnation, .skipped = {0x77}}}}));
    send(1, batch(0x77));
    BOOST_TEST_REQUIRE(!unstable::objects(*one).skipped_types().empty());
    world.kill(buggy.machine());
    world.run_for(10s);
    BOOST_TEST(forget(one, 3).is_ok());
    expect_service();
    restart_others();
    expect_service();
    const test_node& newcomer = add(options_of(4));
    world.run_for(5s);
    BOOST_TEST(newcomer->open<words>("words")->size() == 2U);
}

BOOST_FIXTURE_TEST_CASE(an_invalid_entry_that_was_skipped_does_not_prevent_an_upgrade, buggy_trio) {
    const auto add_type = [](type_registry& types) {
        types.add<crdt::or_set<std::uint64_t>>("numbers");
    };
    type_registry later;
    add_type(later);
    const std::uint64_t type = later.ids().front();
    send(1, codec::encode(
                codec::members{{{.node = 3, .incarnation = buggy->self().incarnation, .skipped = {type}}}}));
    injector.send(1, batch(type));
    // Node 3 dies before a closing covers the batch. After one, a newcomer would need a transfer instead.
    await([&] { return two->status().has.at({3, 1}) == 1; }, 100ms);
    add_type(one.types);
    restart_others();
    BOOST_TEST_REQUIRE(one.is_running());
    BOOST_TEST(one.has_said("the journal has a batch of node 3/1 with an invalid entry"));
    write(one, "more");
    BOOST_TEST(two->open<words>("words")->contains("more"));
    // Node 2 still passes the batch on, and is not to blame.
    test_node& newcomer = add(options(4, {"10.0.0.2:7000"}));
    add_type(newcomer.types);
    world.run_for(1s);
    BOOST_TEST(newcomer.has_said("with an invalid entry"));
    BOOST_TEST(!newcomer.has_said("ended"));
}

BOOST_FIXTURE_TEST_CASE(a_newcomer_loads_although_a_closing_covers_an_invalid_entry, buggy_trio) {
    const auto add_type = [](type_registry& types) {
        types.add<crdt::or_set<std::uint64_t>>("numbers");
    };
    type_registry later;
    add_type(later);
    const std::uint64_t type = later.ids().front();
    send(1, codec::encode(
                codec::members{{{.node = 3, .incarnation = buggy->self().incarnation, .skipped = {type}}}}));
    send(1, batch(type));
    add_type(one.types);
    restart_others();
    // Node 2 withholds the batch, and its transfer would be incomplete. So the newcomer must turn to node 1.
    test_node& newcomer = add(options(4, {"10.0.0.2:7000"}));
    add_type(newcomer.types);
    world.run_for(1s);
    BOOST_TEST(!newcomer->is_loading());
    BOOST_TEST(newcomer->open<words>("words")->contains("first"));
    BOOST_TEST(!newcomer.has_said("with an invalid entry"));
    BOOST_TEST(!newcomer.has_said("ended"));
}

BOOST_FIXTURE_TEST_CASE(a_batch_cannot_claim_the_numbers_of_later_ones, buggy_trio) {
    send(1, batch(set_type(), {}, 2));
    BOOST_TEST(one->status().has.at({3, 1}) == 0U);
}

BOOST_FIXTURE_TEST_CASE(a_barrier_in_the_name_of_another_node_does_not_block_forgetting, buggy_trio) {
    send(1, codec::encode(codec::barrier{.about = to_wire(two->self()), .asks = number_max}));
    one->open<words>("words").remove();
    world.run_for(5s);
    BOOST_TEST(unstable::objects(*one).size() == 0U);
}

BOOST_FIXTURE_TEST_CASE(a_made_up_heartbeat_does_not_disturb_the_presence_entries_of_others, buggy_trio) {
    const auto entry = two->open_presence<std::string>("room").join("Ann");
    world.run_for(1s);
    send(1, codec::encode(codec::presence_heartbeat{.version = number_max, .bytes = number_max}));
    world.run_for(10s);
    BOOST_TEST(one->open_presence<std::string>("room").size() == 1U);
}

BOOST_FIXTURE_TEST_CASE(a_peer_without_a_raft_managed_list_cannot_keep_a_node_loading_as_a_non_member,
                        buggy_trio) {
    world.kill(two.machine());
    restart(one);
    await([&] { return !buggy->status().links.empty(); }, 5s);
    injector.send(1,
                  codec::encode(codec::bye{static_cast<std::uint16_t>(close_reason::banned), "go away", 0}));
    await([&] { return one.has_said("go away"); }, 1s);
    world.kill(buggy.machine());
    BOOST_TEST_REQUIRE(one->is_loading());
    BOOST_TEST(world.run_until([&] { return !one->is_loading(); }, 30s));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
