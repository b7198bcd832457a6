// A node with fewer types neither stops a cluster nor makes it confirm writes that can be lost.
#include <phoenix/net/scope.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/testing.hpp>

#include "../../support/test_cluster.hpp"
#include "../shard/store/tally.hpp"
#include "../shared_types.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <optional>
#include <string>
#include <system_error>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(admission_test)

namespace {

using namespace std::chrono_literals;
using text_set = crdt::or_set<std::string>;

void add_first_tally(type_registry& types) {
    types.add<crdt::grow_counter>("tally");
}

void add_second_tally(type_registry& types) {
    types.add<tally, crdt::grow_counter>("tally", 2);
}

void add_to_tally(const test_node& peer) {
    peer->open<tally>("hits").update([](auto& state, auto& here) { return state.add(here, 4); });
}

void add_to_total(const test_node& peer) {
    peer->open<tally>("hits").update([](auto& state, auto& here) { return state.add_to_total(here, 1); });
}

void add_text(const test_node& peer, const std::string& text) {
    peer->open<text_set>("texts").update([&](auto set) { set.add(text); });
}

net::task<> await_disk(node* writer, std::optional<bool>* is_durable) {
    try {
        co_await or_throw(writer->until_durable());
        *is_durable = true;
    } catch (const std::system_error& e) {
        BOOST_TEST((e.code() == errc::not_durable));
        *is_durable = false;
    }
}

struct admission_lab : test_cluster {
    /// Adds a node that dials the machines with these numbers.
    test_node& add_node(node_id id, const std::vector<std::size_t>& machines = {}) {
        test_node& added = add_dialling(machines);
        added.options.id = id;
        added.options.tuning.durability.journal.segment_bytes = 16'384;
        added.options.tuning.durability.snapshot_after_bytes = 65'536;
        return added;
    }

    /// Adds a node that has only one of the usual types.
    test_node& add_small_node(node_id id, const std::vector<std::size_t>& machines) {
        test_node& added = add_node(id, machines);
        added.types = {};
        added.types.add<crdt::grow_counter>("counter");
        return added;
    }

    void let_nodes_meet() { world.run_for(12s); }

    void power_cycle(const test_node& peer) {
        restart(peer, net::sim::ending::lost_power, 1s);
        let_nodes_meet();
    }

    [[nodiscard]] bool is_durable(const test_node& peer) {
        std::optional<bool> result;
        net::scope waiting(peer.machine().here());
        waiting.spawn(await_disk(&*peer, &result));
        world.run_for(2s);
        return result.value();
    }

    [[nodiscard]] bool is_replicated(const test_node& peer) {
        const write_mark mark = peer->mark();
        world.run_for(2s);
        return peer->admin().acknowledged(mark, consistency_level::others(1)).is_ok();
    }
};

} // namespace

BOOST_FIXTURE_TEST_CASE(wire_other_types_stop_writes, admission_lab) {
    const test_node& one = add_node(1, {2});
    const test_node& two = add_node(2, {1});
    let_nodes_meet();
    // The second program even has the id of a member.
    for (const node_id id : {9, 2}) {
        test_node& foreign = add_node(id, {1});
        foreign.types = {};
        add_first_tally(foreign.types);
        let_nodes_meet();
        BOOST_TEST(one.has_said("node 1 refuses node " + std::to_string(id) + ": expected the type"));
        BOOST_TEST(foreign.has_said("missing types"));
        BOOST_TEST(foreign.has_said("no type in common"));
        BOOST_TEST(foreign->status().peers.empty());
        BOOST_CHECK_NO_THROW(add_text(one, "a"));
        BOOST_CHECK_NO_THROW(add_text(two, "b"));
    }
    BOOST_TEST(!forget(one, 9).is_ok());
}

BOOST_FIXTURE_TEST_CASE(a_cluster_of_one_refuses_a_newcomer_that_lacks_one_type, admission_lab) {
    test_node& one = add_node(1);
    add_second_tally(one.types);
    let_nodes_meet();
    const test_node& two = add_node(2, {1});
    let_nodes_meet();
    const std::string reason = "node 1 refuses node 2: expected the type \"tally\"";
    BOOST_TEST(one->status().refusals.at(0).reason.contains(reason));
    BOOST_TEST(two->status().targets.at(0).failure.contains(reason));
    BOOST_CHECK_NO_THROW(add_to_total(one));
}

BOOST_FIXTURE_TEST_CASE(a_refused_node_does_not_get_in_through_a_member_that_restarts, admission_lab) {
    test_node& one = add_node(1, {2, 3});
    const test_node& two = add_node(2, {1, 3});
    // The cluster opens before node 3 comes.
    one.options.life.starts_leniently = true;
    let_nodes_meet();
    one.options.life.starts_leniently = false;
    const test_node& small = add_small_node(3, {1, 2});
    let_nodes_meet();
    BOOST_TEST(small.has_said("refuses node 3: expected the type"));
    testing::cut(*two, 1);
    power_cycle(one);
    BOOST_TEST(small.links() == 0U);
    BOOST_CHECK_NO_THROW(add_text(one, "a"));
}

BOOST_FIXTURE_TEST_CASE(a_newcomer_cannot_bring_a_restrictive_member_along, admission_lab) {
    const test_node& one = add_node(1);
    add_small_node(2, {});
    const test_node& three = add_node(3, {2});
    let_nodes_meet();
    BOOST_TEST(three.is_linked(2));
    three->admin().dial("10.0.0.1:7000");
    let_nodes_meet();
    BOOST_TEST(one.has_said("at one of the members that it brings along"));
    BOOST_CHECK_NO_THROW(add_text(one, "a"));
}

BOOST_FIXTURE_TEST_CASE(members_can_be_upgraded_and_rolled_back_even_if_they_start_alone, admission_lab) {
    test_node& one = add_node(1);
    test_node& two = add_node(2, {1});
    let_nodes_meet();
    const type_registry earlier = two.types;
    add_second_tally(one.types);
    add_second_tally(two.types);
    testing::cut(*two, 1);
    power_cycle(one);
    add_text(one, "alone");
    testing::heal(*two, 1);
    let_nodes_meet();
    BOOST_TEST(one.is_linked(2));
    power_cycle(two);
    BOOST_CHECK_NO_THROW(add_to_total(one));
    two.types = earlier;
    power_cycle(two);
    BOOST_TEST(two->open<text_set>("texts")->contains("alone"));
}

BOOST_FIXTURE_TEST_CASE(a_write_that_a_cast_would_drop_is_refused_until_the_upgrade_is_finalized,
                        admission_lab) {
    test_node& one = add_node(1);
    test_node& two = add_node(2, {1});
    one.types = two.types = {};
    add_first_tally(one.types);
    add_second_tally(two.types);
    two.options.directory = "/";
    let_nodes_meet();
    add_to_total(two);
    BOOST_CHECK_EXCEPTION(add_to_tally(two), std::system_error,
                          [](const auto& e) { return e.code() == errc::unsupported_type; });
    BOOST_TEST((two->open<tally>("hits")->value() == 1 && two->open<tally>("hits")->largest() == 0));
    BOOST_TEST(is_durable(two));
    BOOST_TEST(is_replicated(two));
    BOOST_TEST(one->has_reached(two->token()));
    BOOST_TEST(one->open<crdt::grow_counter>("hits")->value() == 1U);
    one.types = two.types;
    one.options.finalizes_upgrades = true;
    one.options.peers = {two.address()};
    power_cycle(one);
    add_to_tally(two);
    BOOST_TEST(is_durable(two));
    BOOST_TEST(is_replicated(two));
    BOOST_TEST(one->open<tally>("hits")->largest() == 4U);
}

BOOST_FIXTURE_TEST_CASE(a_node_that_is_only_dialled_cannot_finalize_alone_after_an_empty_start,
                        admission_lab) {
    test_node& one = add_node(1);
    test_node& two = add_node(2, {1});
    one.types = two.types = {};
    add_first_tally(one.types);
    add_first_tally(two.types);
    let_nodes_meet();
    one.types = {};
    add_second_tally(one.types);
    one.options.finalizes_upgrades = true;
    partition({1});
    power_cycle(one);
    BOOST_TEST(!one.has_said("is finalized"));
    BOOST_TEST(one.machine().failure().contains("expected finalizes_upgrades"), one.machine().failure());

    one.options.members = {1, 2};
    power_cycle(one);
    heal();
    let_nodes_meet();
    BOOST_TEST(one.is_linked(2));
    BOOST_TEST(!one->status().upgrades.at(0).is_finalized);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
