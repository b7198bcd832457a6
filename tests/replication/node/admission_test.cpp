// A node with fewer types or lower limits neither stops a cluster nor makes it confirm writes that can be lost.
#include <phoenix/net/scope.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../store/tally.hpp"
#include "sim_lab.hpp"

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

void add_to_tally(const sim_peer& peer) {
    peer->open<tally>("hits").update([](auto& state, auto& here) { return state.add(here, 4); });
}

void add_text(const sim_peer& peer, const std::string& text) {
    peer->open<text_set>("texts").update([&](auto set) { set.add(text); });
}

[[nodiscard]] bool has_default_limit(const sim_peer& peer) {
    return unstable::objects(*peer).delta_bytes_max() == codec::limits().object_bytes_max;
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

struct admission_lab : sim_lab {
    /// Adds a node that dials the machines with these numbers.
    sim_peer& add_node(node_id id, const std::vector<int>& machines = {}) {
        node_options made = options(id);
        for (const int each : machines) {
            made.peers.push_back("10.0.0." + std::to_string(each) + ":7000");
        }
        made.tuning.durability.journal.segment_bytes = 16'384;
        made.tuning.durability.snapshot_after_bytes = 65'536;
        return add(made);
    }

    sim_peer& add_small_node(node_id id, const std::vector<int>& machines) {
        sim_peer& added = add_node(id, machines);
        added.options.tuning.delta.frames.object_bytes_max = 4096;
        return added;
    }

    void settle() { all.run_for(12s); }

    void restart(const sim_peer& peer) {
        all.lose_power(peer.machine());
        all.run_for(1s);
        all.start(peer.machine());
        settle();
    }

    [[nodiscard]] bool is_durable(const sim_peer& peer) {
        std::optional<bool> result;
        net::scope waiting(peer.machine().here());
        waiting.spawn(await_disk(&*peer, &result));
        all.run_for(2s);
        return result.value();
    }

    [[nodiscard]] bool is_replicated(const sim_peer& peer) {
        const write_mark mark = peer->mark();
        all.run_for(2s);
        return peer->admin().acknowledged(mark, consistency_level::others(1)).is_ok();
    }
};

} // namespace

BOOST_FIXTURE_TEST_CASE(wire_other_types_stop_writes, admission_lab) {
    const sim_peer& one = add_node(1, {2});
    const sim_peer& two = add_node(2, {1});
    settle();
    // The second program even has the id of a member.
    for (const node_id id : {9, 2}) {
        sim_peer& foreign = add_node(id, {1});
        foreign.has_usual_types = false;
        foreign.add_types = add_first_tally;
        settle();
        BOOST_TEST(one.has_said("node 1 refuses node " + std::to_string(id) + ": expected the type"));
        BOOST_TEST(foreign.has_said("missing types or lower limits"));
        BOOST_TEST(foreign.has_said("no type in common"));
        BOOST_TEST(foreign->status().peers.empty());
        BOOST_CHECK_NO_THROW(add_text(one, "a"));
        BOOST_CHECK_NO_THROW(add_text(two, "b"));
    }
    BOOST_TEST(!one.forget(9).is_ok());
}

BOOST_FIXTURE_TEST_CASE(a_cluster_of_one_refuses_a_newcomer_that_lacks_one_type, admission_lab) {
    sim_peer& one = add_node(1);
    one.add_types = add_second_tally;
    settle();
    const sim_peer& two = add_node(2, {1});
    settle();
    const std::string reason = "node 1 refuses node 2: expected the type \"tally\"";
    BOOST_TEST(one->status().refusals.at(0).reason.find(reason) != std::string::npos);
    BOOST_TEST(two->status().targets.at(0).failure.find(reason) != std::string::npos);
    BOOST_CHECK_NO_THROW(add_to_tally(one));
}

BOOST_FIXTURE_TEST_CASE(a_refused_node_does_not_get_in_through_a_member_that_restarts, admission_lab) {
    sim_peer& one = add_node(1, {2, 3});
    const sim_peer& two = add_node(2, {1, 3});
    // The cluster opens before node 3 comes.
    one.options.life.starts_leniently = true;
    settle();
    one.options.life.starts_leniently = false;
    const sim_peer& small = add_small_node(3, {1, 2});
    settle();
    BOOST_TEST(small.has_said("expected object_bytes_max of at least 1073741824, found 4096"));
    testing::cut(*two, 1);
    restart(one);
    BOOST_TEST(small.links() == 0U);
    BOOST_TEST(has_default_limit(one));
}

BOOST_FIXTURE_TEST_CASE(a_newcomer_cannot_bring_a_restrictive_member_along, admission_lab) {
    const sim_peer& one = add_node(1);
    add_small_node(2, {});
    const sim_peer& three = add_node(3, {2});
    settle();
    BOOST_TEST(three.is_linked(2));
    three->admin().dial("10.0.0.1:7000");
    settle();
    BOOST_TEST(one.has_said("at one of the members that it brings along"));
    BOOST_TEST(has_default_limit(one));
}

BOOST_FIXTURE_TEST_CASE(members_can_be_upgraded_and_rolled_back_even_if_they_start_alone, admission_lab) {
    sim_peer& one = add_node(1);
    sim_peer& two = add_node(2, {1});
    settle();
    one.add_types = two.add_types = add_second_tally;
    testing::cut(*two, 1);
    restart(one);
    add_text(one, "alone");
    testing::heal(*two, 1);
    settle();
    BOOST_TEST(one.is_linked(2));
    restart(two);
    BOOST_CHECK_NO_THROW(add_to_tally(one));
    two.add_types = nullptr;
    two.options.tuning.delta.frames.object_bytes_max = 4096;
    restart(two);
    BOOST_TEST(two->open<text_set>("texts")->contains("alone"));
}

BOOST_FIXTURE_TEST_CASE(wire_small_limit_loses_write, admission_lab) {
    add_node(1, {2}).options.admits_restrictive_nodes = true;
    sim_peer& two = add_node(2, {1});
    two.options.directory = "/";
    settle();
    sim_peer& small = add_small_node(3, {1, 2});
    settle();
    BOOST_TEST(small.links() == 2U);
    add_text(two, std::string(5000, 'x'));
    BOOST_TEST(!is_durable(two));
    // Nothing is pending any more, and the journal is idle.
    BOOST_TEST(!is_durable(two));
    BOOST_TEST(!is_replicated(two));
    small.options.tuning.delta.frames = {};
    restart(small);
    BOOST_TEST(is_durable(two));
    BOOST_TEST(is_replicated(two));
}

BOOST_FIXTURE_TEST_CASE(a_node_is_no_holder_of_an_object_that_has_outgrown_its_limit, admission_lab) {
    sim_peer& one = add_small_node(1, {});
    one.options.tuning.delta.buffer_bytes_kept = 0;
    const sim_peer& two = add_small_node(2, {1});
    settle();
    for (const char letter : {'a', 'b'}) {
        add_text(one, std::string(3000, letter));
        BOOST_TEST(is_replicated(one));
    }
    restart(two);
    BOOST_TEST(two->open<text_set>("texts")->size() == 0U);
    BOOST_TEST(!is_replicated(one));
}

BOOST_FIXTURE_TEST_CASE(a_write_to_a_new_field_is_confirmed_only_after_the_upgrade, admission_lab) {
    sim_peer& one = add_node(1);
    sim_peer& two = add_node(2, {1});
    one.has_usual_types = two.has_usual_types = false;
    one.add_types = add_first_tally;
    two.add_types = add_second_tally;
    two.options.directory = "/";
    settle();
    two->open<tally>("plain").update([](tally& state, auto& here) {
        tally delta(crdt::grow_counter().increment(here, 1));
        state.join(delta);
        return delta;
    });
    BOOST_TEST(is_durable(two));
    BOOST_TEST(is_replicated(two));
    add_to_tally(two);
    BOOST_TEST(!is_durable(two));
    BOOST_TEST(!is_replicated(two));
    BOOST_CHECK_THROW(static_cast<void>(two->token()), std::system_error);
    one.add_types = add_second_tally;
    one.options.finalizes_upgrades = true;
    restart(one);
    BOOST_TEST(is_durable(two));
    BOOST_TEST(is_replicated(two));
    BOOST_TEST(one->open<tally>("hits")->largest() == 4U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
