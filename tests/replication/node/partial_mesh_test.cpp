// Nodes that reach each other only through other nodes; how far they are behind; and the log of their writes.
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"
#include "base/part_options.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(partial_mesh_test)

namespace {

using namespace std::chrono_literals;

/// For each node from 1 on, the nodes that it dials. No other nodes can reach each other.
using dial_lists = std::vector<std::vector<std::size_t>>;

const dial_lists pair_of_nodes{{2}, {1}};
const dial_lists star_of_four{{2}, {}, {2}, {2}};
const dial_lists chain_of_five{{2}, {1, 3}, {2, 4}, {3, 5}, {4}};
const dial_lists tree_of_seven{{2, 3}, {1, 4, 5}, {1, 6, 7}, {2}, {2}, {3}, {3}};
/// Node 4 is three hops from node 1, over node 3 and over node 5.
const dial_lists ring_of_six{{2}, {3}, {4}, {5}, {6}, {1}};

void refuse_to_relay(node_options& options) {
    options.tuning.session.splices_max = 0;
}

class partial_mesh : public test_cluster {
public:
    explicit partial_mesh(const dial_lists& dialled, void (*adjust)(node_options&) = nullptr) {
        for (const auto& peers : dialled) {
            test_node& added = add_dialling(peers);
            if (adjust != nullptr) {
                adjust(added.options);
            }
        }
        cut_unnamed_links();
        world.run_for(15s);
    }

    void count(node_id id, const std::string& key = "hits") const {
        at(id)->open<crdt::grow_counter>(key).update(
            [](auto& state, auto& here) { return state.increment(here, 1); });
    }

    [[nodiscard]] std::uint64_t hits(node_id id) const {
        return at(id)->open<crdt::grow_counter>("hits")->value();
    }

    /// Returns the time that an increment at one node takes to reach another.
    net::nanoseconds deliver(node_id from, node_id to) {
        const net::nanoseconds began = world.elapsed();
        const std::uint64_t before = hits(to);
        count(from);
        await([&] { return hits(to) > before; }, 10s);
        const net::nanoseconds took = world.elapsed() - began;
        world.run_for(200ms);
        return took;
    }

    [[nodiscard]] std::uint64_t total(std::uint64_t delta_counters::* counter) const {
        std::uint64_t sum = 0;
        for (const test_node& each : nodes()) {
            sum += each->status(status_scope::brief).delta.*counter;
        }
        return sum;
    }

    [[nodiscard]] std::string outcome(node_id id, net::task<result<acknowledgements>> work) {
        const result<acknowledgements> found = await(at(id), std::move(work), 10s);
        return found ? "level met: " + to_string(found.value) : found.reason;
    }
};

} // namespace

// --- Forwarding.

BOOST_AUTO_TEST_CASE(each_node_of_a_ring_gets_each_batch_only_once) {
    partial_mesh lab(ring_of_six, refuse_to_relay);
    lab.deliver(1, 4);
    BOOST_TEST(lab.total(&delta_counters::batches_sent) == 5U);
    lab.deliver(1, 4);
    const std::uint64_t before = lab.total(&delta_counters::batches_sent);
    for (int round = 0; round < 10; ++round) {
        BOOST_TEST((lab.deliver(1, 4) < delta_options().switch_delay));
    }
    BOOST_TEST(lab.total(&delta_counters::batches_sent) - before == 10U * 5U);
}

BOOST_AUTO_TEST_CASE(another_source_takes_over_after_one_delay_if_the_first_path_stalls) {
    int delayed = 0;
    for (const node_id stalled : {2U, 6U}) {
        partial_mesh lab(ring_of_six, refuse_to_relay);
        lab.deliver(1, 4);
        lab.world.pause(lab.machine(stalled), 2s);
        const net::nanoseconds first = lab.deliver(1, 4);
        delayed += first >= delta_options().switch_delay ? 1 : 0;
        BOOST_TEST((first < 2 * delta_options().switch_delay));
        BOOST_TEST((lab.deliver(1, 4) < delta_options().switch_delay));
    }
    BOOST_TEST(delayed == 1);
}

BOOST_AUTO_TEST_CASE(a_stream_of_batches_over_two_equally_fast_paths_keeps_its_source) {
    partial_mesh lab(ring_of_six, refuse_to_relay);
    for (std::uint64_t written = 1; written <= 1500; ++written) {
        lab.count(1);
        lab.world.run_for(100us);
        BOOST_TEST_REQUIRE(written - lab.hits(4) < 400U);
    }
    BOOST_TEST(lab.total(&delta_counters::source_switches) == 0U);
}

// --- Loading, stopping, levels and forgetting.

BOOST_AUTO_TEST_CASE(the_end_of_a_chain_hands_over_when_it_stops_and_loads_everything_when_it_returns) {
    partial_mesh lab(chain_of_five);
    lab.deliver(1, 5);
    lab.count(5);
    lab.world.stop(lab.machine(5));
    BOOST_TEST(lab.world.run_until([&] { return !lab.machine(5).is_up(); }, 1s));
    BOOST_TEST(!lab[5].has_said("no linked peer has"));
    lab.deliver(1, 4);
    BOOST_TEST(lab.hits(1) == 3U);
    lab.world.start(lab.machine(5));
    lab.await([&] { return lab[5].is_running() && !lab[5]->is_loading(); }, 1s);
    BOOST_TEST(lab.hits(5) == 3U);
    BOOST_TEST(lab[5]->admin().lag().members.size() == 4U);
}

BOOST_AUTO_TEST_CASE(the_root_of_a_tree_loads_from_both_halves_and_joins_them_again) {
    partial_mesh lab(tree_of_seven);
    lab.world.kill(lab.machine(1));
    lab.deliver(4, 5);
    lab.deliver(7, 6);
    lab.world.start(lab.machine(1));
    lab.await([&] { return lab[1].is_running() && !lab[1]->is_loading(); }, 1s);
    BOOST_TEST(lab.hits(1) == 2U);
    lab.world.run_for(5s);
    BOOST_TEST(lab.hits(4) == 2U);
    BOOST_TEST(lab[1]->admin().lag().has_converged(), to_string(lab[1]->admin().lag()));
}

BOOST_AUTO_TEST_CASE(levels_count_the_leaves_of_a_tree_that_one_relay_reaches) {
    partial_mesh lab(tree_of_seven);
    const auto write = [&](node_id id, const consistency_level& wanted) {
        lab.count(id);
        return lab.outcome(id, lab[id]->until_acknowledged(lab[id]->mark(), call_options(wanted, 200ms)));
    };
    BOOST_TEST(write(1, consistency_level::all).starts_with("level met"));
    BOOST_TEST(write(4, consistency_level::all) ==
               "level not met: acknowledged by 1, 2, 4, 5; missing 3, 6, 7");
    BOOST_TEST(lab.hits(7) == 2U);
    lab.world.cut(lab.machine(3), lab.machine(7));
    BOOST_TEST(write(1, consistency_level::all) ==
               "level not met: acknowledged by 1, 2, 3, 4, 5, 6; missing 7");
    BOOST_TEST(write(1, consistency_level::majority).starts_with("level met"));
}

BOOST_AUTO_TEST_CASE(a_removal_reaches_the_far_end_of_a_chain_after_an_absence) {
    partial_mesh lab(chain_of_five);
    auto names = lab[1]->open<crdt::or_set<std::string>>("names");
    names.update([](auto set) { set.add("ann"); });
    lab.world.run_for(1s);
    lab.world.cut(lab.machine(4), lab.machine(5));
    names.remove();
    lab.world.run_for(15s);
    BOOST_TEST(unstable::objects(*lab[3]).size() == 1U);
    BOOST_TEST(lab[3]->status().gc.blocked_by == 5U);
    lab.world.heal(lab.machine(4), lab.machine(5));
    lab.await([&] { return unstable::objects(*lab[3]).size() == 0; }, 30s);
    for (const test_node& each : lab.nodes()) {
        BOOST_TEST(!each->open<crdt::or_set<std::string>>("names")->contains("ann"));
    }
}

// --- Lag.

BOOST_AUTO_TEST_CASE(the_lag_counts_the_changes_of_all_nodes_and_the_age_of_the_oldest) {
    partial_mesh lab(star_of_four, refuse_to_relay);
    lab.world.clog(lab.machine(2), lab.machine(4));
    lab[1]->batch([&] {
        lab.count(1, "a");
        lab.count(1, "b");
    });
    BOOST_TEST(lab[1]->admin().lag().members.at(0).changes == 2U);
    lab.world.run_for(1s);
    for (const char* const key : {"a", "a", "b", "c"}) {
        lab.count(3, key);
    }
    lab.world.run_for(2450ms);
    BOOST_TEST(to_string(lab[2]->admin().lag()) == "2 of 3 other members have everything that node 2 has\n"
                                                   "node 1 is up to date\n"
                                                   "node 3 is up to date\n"
                                                   "node 4 is 5 changes and 3.4 s behind\n");
    BOOST_TEST(lab[2]->status().peers.back().lag.changes == 5U);
    BOOST_TEST(!lab[2]->admin().lag().has_converged());
    lab.world.unclog(lab.machine(2), lab.machine(4));
    lab.world.run_for(1s);
    BOOST_TEST(lab[2]->admin().lag().has_converged());
}

BOOST_AUTO_TEST_CASE(the_lag_includes_evicted_batches_and_members_that_were_never_seen) {
    partial_mesh lab({{2}, {1}, {1, 2}},
                     [](node_options& options) { options.tuning.delta.buffer_batches_max = 4; });
    // The new process of node 1 hears of node 3 only from the list.
    lab.world.kill(lab.machine(3));
    lab.restart(lab[1]);
    lab.world.run_for(5s);
    for (int batch = 0; batch < 20; ++batch) {
        lab.count(2, "a");
        lab.count(2, "b");
        lab.world.run_for(100ms);
    }
    BOOST_TEST(lab[1]->status().evicted_batches == 16U);
    const member_lag absent = lab[1]->admin().lag().members.at(1);
    BOOST_TEST(absent.changes == 40U);
    BOOST_TEST((absent.age > 1s));
    BOOST_TEST(to_string(absent).ends_with("behind (unreachable)"));
}

BOOST_AUTO_TEST_CASE(a_dead_member_of_a_full_mesh_is_unreachable_at_once) {
    partial_mesh lab({{2, 3}, {1, 3}, {1, 2}});
    lab.deliver(3, 1);
    testing::cut(*lab[1], 3);
    lab.world.run_for(1s);
    lab.deliver(3, 1);
    BOOST_TEST(to_string(lab[1]->admin().lag().members.at(1)) == "node 3 is up to date (no direct link)");
    lab.world.kill(lab.machine(3));
    lab.world.run_for(1s);
    BOOST_TEST(to_string(lab[1]->admin().lag().members.at(1)) == "node 3 may be behind (unreachable)");
    BOOST_TEST(!lab[1]->admin().lag().has_converged());
}

BOOST_AUTO_TEST_CASE(a_node_that_is_loading_has_not_converged) {
    net::loop owner;
    node_options options;
    options.id = 1;
    options.cluster = "lab";
    options.secret = "a secret of some length";
    BOOST_TEST(!node(owner, {}, options).admin().lag().has_converged());
}

// cloudnative-pg issue 2003 and tarantool issue 2976: an idle cluster showed a lag.
BOOST_AUTO_TEST_CASE(idle_nodes_have_no_lag_and_stay_reachable_while_another_member_is_down) {
    partial_mesh lab(star_of_four);
    lab.deliver(1, 4);
    lab.world.kill(lab.machine(4));
    lab.world.jump_clock(lab.machine(3), 1h);
    lab.world.run_for(90s);
    BOOST_TEST(to_string(lab[1]->admin().lag().members.at(1)) == "node 3 is up to date (no direct link)");
    BOOST_TEST(to_string(lab[1]->admin().lag().members.at(2)) == "node 4 may be behind (unreachable)");
    BOOST_TEST(!lab[1]->admin().lag().has_converged());
}

BOOST_AUTO_TEST_CASE(a_distant_node_has_no_lag_after_a_long_absence) {
    // When its link to node 3 ends, node 2 retires the absent node 4, but node 1 does not.
    partial_mesh lab(star_of_four);
    lab.deliver(3, 4);
    lab.world.cut(lab.machine(2), lab.machine(4));
    lab.world.run_for(70s);
    BOOST_TEST_REQUIRE(lab.world.reset_connection(lab.machine(2), lab.machine(3)));
    lab.world.run_for(1s);
    lab.world.heal(lab.machine(2), lab.machine(4));
    lab.world.run_for(30s);
    BOOST_TEST(lab[1]->admin().lag().has_converged(), to_string(lab[1]->admin().lag()));
}

// --- The log of updates.

BOOST_AUTO_TEST_CASE(an_update_has_its_operation_its_time_and_the_batch_that_covers_it) {
    partial_mesh lab(pair_of_nodes);
    auto names = lab[1]->open<crdt::or_set<std::string>>("names");
    const std::uint64_t began = lab[1]->cluster_time();
    {
        const operation_label label(*lab[1], "visit");
        lab.count(1, std::string(100, 'k'));
    }
    names.update([](auto set) { set.add("ann"); });
    lab.deliver(2, 1);
    const std::uint64_t later = lab[1]->cluster_time();
    names.remove();
    std::vector<std::string> lines;
    for (const logged_update& each : lab[1]->admin().recent_updates(10)) {
        lines.push_back(std::to_string(each.number) + " " + each.operation + " " + each.type + " " +
                        each.key + " " + std::to_string(each.key_bytes) + " in batch " +
                        std::to_string(each.batch));
        const std::uint64_t expected = each.number == 3 ? later : began;
        BOOST_TEST((each.time_us >= expected && each.time_us <= expected + 1));
        BOOST_TEST((each.origin == lab[1]->self()));
    }
    const std::vector<std::string> expected{
        "3 remove set names 5 in batch 0", "2 change set names 5 in batch 1",
        "1 visit counter " + std::string(update_log::key_bytes_max, 'k') + " 100 in batch 1"};
    BOOST_TEST(lines == expected, boost::test_tools::per_element());
    const write_mark mark = lab[1]->mark();
    BOOST_TEST(lab[1]->admin().recent_updates(1).at(0).batch == mark.number);
    BOOST_TEST(lab[1]->admin().recent_updates(2).at(1).batch == 1U);
}

BOOST_AUTO_TEST_CASE(the_log_keeps_the_last_thousand_updates_unless_it_is_turned_off) {
    partial_mesh lab(pair_of_nodes,
                     [](node_options& options) { options.updates_kept *= options.id == 1 ? 1 : 0; });
    for (int write = 1; write <= 2500; ++write) {
        lab.count(1, std::to_string(write));
    }
    lab.count(2);
    const std::vector<logged_update> kept = lab[1]->admin().recent_updates(5000);
    BOOST_TEST_REQUIRE(kept.size() == 1000U);
    BOOST_TEST(kept.front().key == "2500");
    BOOST_TEST(kept.back().key == "1501");
    BOOST_TEST(lab[2]->admin().recent_updates(10).empty());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
