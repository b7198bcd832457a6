// A Raft group is bootstrapped once: by an operator, or by the nodes 1 to N.
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/status.hpp>

#include "service_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <optional>
#include <set>
#include <vector>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_founding)

namespace {

using node_ids = std::vector<node_id>;

/// The initial members begin one second after the lab is constructed.
[[nodiscard]] lab_options expecting(std::size_t initial_members, lab_options options = {}) {
    options.is_bootstrapped = false;
    options.bootstrap_expect = initial_members;
    options.adjust = [](service_options& service) {
        service.voters_max = 3;
    };
    return options;
}

[[nodiscard]] bool has_group(service_lab& here, node_id id) {
    return here.status(id).members.cluster_id != 0;
}

[[nodiscard]] node_ids nodes_of(const std::vector<member>& members) {
    node_ids nodes;
    for (const member& each : members) {
        nodes.push_back(each.id.node);
    }
    return nodes;
}

void empty_disks(service_lab& here, const node_ids& nodes) {
    for (const node_id id : nodes) {
        here.kill(id);
    }
    for (const node_id id : nodes) {
        here.restart(id, disk_image());
    }
}

[[nodiscard]] net::task<std::string> try_to_found(raft::group group) {
    try {
        co_await group.bootstrap();
    } catch (const std::system_error& e) {
        co_return std::string(e.what());
    }
    co_return std::string("bootstrapped");
}

/// Nodes 1 and 2 have made their promises. Node 3 is still writing its own.
struct promising_lab : service_lab {
    promising_lab() : service_lab(expecting(3)) {
        await([this] { return at(3)->admin().members()->status().number != 0; });
        world.stall_disk(machine(3), 2s);
        world.run_for(1s);
        BOOST_TEST_REQUIRE(mentions(propose(1, "tea").reason, "node 3 has not agreed yet"));
    }
};

} // namespace

// --- By an operator.

BOOST_AUTO_TEST_CASE(raft_founded_twice) {
    for (const bool is_cut_off : {false, true}) {
        service_lab here;
        here.write(2, "ann has the lock");
        here.kill(1);
        if (is_cut_off) {
            here.world.isolate(here.machine(1));
        }
        here.restart(1, disk_image());
        here.world.run_for(is_cut_off ? 11s : 0s);
        const std::string said = here.await(1, try_to_found(here.group(1)));
        BOOST_TEST(mentions(said, is_cut_off ? "not founded yet" : "exists already"), said);
        here.world.rejoin(here.machine(1));
        BOOST_TEST(here.has_converged());
    }
}

BOOST_AUTO_TEST_CASE(if_all_nodes_found_a_group_at_once_one_succeeds) {
    for (net::nanoseconds gap = 0us; gap < 600us; gap += 75us) {
        service_lab here({.is_bootstrapped = false});
        std::array<std::optional<std::string>, 3> said;
        for (const node_id id : {3, 1, 2}) {
            here.spawn(here[id], try_to_found(here.group(id)), &said.at(id - 1));
            here.world.run_for(gap);
        }
        here.world.run_for(1s);
        const auto count = [&](std::string_view text) {
            return std::ranges::count_if(said,
                                         [&](const auto& each) { return mentions(each.value_or(""), text); });
        };
        BOOST_TEST(count("bootstrapped") == 1);
        BOOST_TEST(count("exists already") == 2);
    }
}

BOOST_AUTO_TEST_CASE(founding_needs_the_word_of_a_member_that_is_no_peer_or_has_not_opened_the_group) {
    service_lab here({.is_bootstrapped = false});
    here.await(3, here.group(3).bootstrap());
    here.kill(3);
    here[1].options.peers = {"10.0.0.2:7000"};
    here.restart(1);
    BOOST_TEST(mentions(here.await(1, try_to_found(here.group(1))), "no link to node 3"));

    here.groups_at_start[3] = 0;
    // A node lists its directory before it links. With a slow disk, it links before it has read its log.
    here.world.change_disk(here.machine(3), {.operation = 200ms});
    here.world.start(here.machine(3));
    here.await([&] { return here[3].links() == 2; });
    here.world.stall_disk(here.machine(3), 7s);
    here.world.change_disk(here.machine(3), {});
    BOOST_TEST(mentions(here.await(1, try_to_found(here.group(1))), "node 3 has not said"));
    BOOST_TEST(mentions(here.await(1, try_to_found(here.group(1))), "exists already, on node 3"));
}

// --- By the nodes 1 to N.

BOOST_AUTO_TEST_CASE(the_founders_found_every_group_and_the_voters_follow_the_members) {
    for (const std::size_t initial_members : {1, 2, 3, 4}) {
        service_lab here(expecting(initial_members, {.nodes = 4, .groups = 2}));
        here.world.run_for(4s);
        here.write(4, "tea");
        BOOST_TEST(nodes_of(here.group(4, 1).status().members.voters) == (node_ids{1, 2, 3}));
        here.kill(1);
        here.world.run_for(2s);
        BOOST_TEST(nodes_of(here.status(4).members.voters) == (node_ids{1, 2, 3}));
        BOOST_TEST(here.forget(here[2], 1).is_ok());
        here.world.run_for(2s);
        BOOST_TEST(nodes_of(here.status(4).members.voters) == (node_ids{2, 3, 4}));
    }
}

BOOST_AUTO_TEST_CASE(the_founders_wait_for_each_other_and_for_equal_options_but_for_nobody_else) {
    service_lab here(expecting(3, {.nodes = 4}));
    here.kill(3);
    here.kill(4);
    for (const node_id id : {1, 2, 3}) {
        here[id].options.members = {1, 2, 3};
    }
    here.restart(1);
    here.restart(2);
    here.world.run_for(12s);
    BOOST_TEST(here[1].has_event("waits for a link to node 3"));
    here[3].options.bootstrap_expect = 2;
    here.restart(3);
    here.world.run_for(3s);
    BOOST_TEST(mentions(here.propose(1, "tea").reason, "found 2 on node 3"));
    here[3].options.bootstrap_expect = 3;
    here.restart(3);
    here.world.run_for(2s);
    here.write(1, "tea");
}

BOOST_AUTO_TEST_CASE(emptied_founders_found_no_second_group) {
    for (const auto& [initial_members, emptied] :
         std::vector<std::pair<std::size_t, node_ids>>{{1, {1}}, {3, {1, 2}}, {3, {1, 2, 3}}}) {
        service_lab here(expecting(initial_members, {.nodes = 4}));
        here.world.run_for(4s);
        here.write(4, "tea");
        if (initial_members == 1) {
            here.world.isolate(here.machine(1));
        }
        empty_disks(here, emptied);
        here.world.run_for(3s);
        here.kill(4);
        here.world.run_for(12s);
        BOOST_TEST(!has_group(here, 1));
    }
}

BOOST_AUTO_TEST_CASE(emptied_founders_whose_network_comes_up_late_still_wait_for_other_members) {
    service_lab here(expecting(3, {.nodes = 4}));
    here.world.run_for(4s);
    here.write(4, "tea");
    here.kill(4);
    for (const node_id id : {1, 2, 3}) {
        here.world.isolate(here.machine(id));
    }
    empty_disks(here, {1, 2, 3});
    here.world.run_for(10s);
    for (const node_id id : {1, 2, 3}) {
        here.world.rejoin(here.machine(id));
    }
    const auto is_linked = [&](node_id id) {
        return here[id]->status().links.size() == 2;
    };
    here.await([&] { return is_linked(1) && is_linked(2); }, 30s);
    here.world.run_for(700ms);
    here.restart(4);
    here.world.run_for(5s);
    BOOST_TEST(!has_group(here, 1));
}

BOOST_AUTO_TEST_CASE(a_promise_is_replaced_if_one_disk_is_lost) {
    promising_lab here;
    empty_disks(here, {3});
    BOOST_TEST(here.has_converged());
    here.write(3, "tea");
}

BOOST_AUTO_TEST_CASE(a_promise_alone_prevents_a_second_group) {
    promising_lab here;
    // Node 1 answers the last question of node 3, and loses its power before the group reaches its disk.
    here.world.stall_disk(here.machine(1), 5s);
    here.world.run_for(3s);
    here.world.lose_power(here.machine(1));
    here.write(2, "tea");
    empty_disks(here, {2, 3});
    here.restart(1);
    here.world.run_for(12s);
    BOOST_TEST(here[1].has_event("may have committed commands"));
    BOOST_TEST(!has_group(here, 2));
    BOOST_TEST(mentions(here.await(2, try_to_found(here.group(2))), "exists already"));
}

BOOST_AUTO_TEST_CASE(a_crash_at_any_moment_of_the_founding_leaves_one_group) {
    std::set<int> started;
    for (std::uint64_t seed = 1; seed <= 48; ++seed) {
        BOOST_TEST_INFO_SCOPE("seed " << seed);
        service_lab here(expecting(3, {.seed = seed, .latency = 5ms}));
        for (const node_id id : {1, 2, 3}) {
            here.world.change_disk(here.machine(id), {.sync = 20ms * static_cast<int>(id)});
        }
        here.world.run_for(1s + 20ms * static_cast<int>(seed));
        started.insert(int{has_group(here, 1)} + int{has_group(here, 2)} + int{has_group(here, 3)});
        const node_ids crashed = seed % 4 < 2 ? node_ids{1, 2, 3} : node_ids{node_id(1 + seed % 3)};
        for (const node_id id : crashed) {
            here.world.lose_power(here.machine(id));
        }
        for (const node_id id : crashed) {
            here.world.change_disk(here.machine(id), {});
            here.restart(id,
                         seed % 2 == 0 && id == 1 + seed % 3 ? std::optional(disk_image()) : std::nullopt);
        }
        here.world.run_for(10s);
        BOOST_TEST_REQUIRE(here.leader() != 0U);
        here.write(here.leader(), "milk");
        BOOST_TEST(here.has_converged());
    }
    BOOST_TEST(started == (std::set{0, 1, 2, 3}));
}

BOOST_AUTO_TEST_CASE(an_operator_and_the_founders_never_found_two_groups) {
    std::set<bool> outcomes;
    for (net::nanoseconds delay = 950ms; delay < 1200ms; delay += 20ms) {
        service_lab here(expecting(3, {.latency = 10ms}));
        here.world.run_for(delay);
        outcomes.insert(here.await(2, try_to_found(here.group(2))) == "bootstrapped");
        BOOST_TEST(here.has_converged());
        here.write(1, "tea");
        BOOST_TEST(here.has_converged());
    }
    BOOST_TEST(outcomes.size() == 2U);
}

// --- Rejoining.

BOOST_AUTO_TEST_CASE(a_group_survives_if_each_node_is_emptied_as_soon_as_the_previous_one_has_rejoined) {
    for (const bool has_disks : {true, false}) {
        service_lab here({.has_disks = has_disks, .snapshot_after = has_disks ? 10U : 0U, .latency = 5ms});
        here.write(1, "tea", 30);
        for (const node_id id : {1, 2, 3, 2, 1}) {
            empty_disks(here, {id});
            here.await(id, here[id]->caught_up());
            here.await(id, here[id]->admin().until_rejoined());
        }
        BOOST_TEST(here.has_converged());
    }
}

BOOST_AUTO_TEST_CASE(a_node_does_not_wait_long_for_a_group_that_cannot_add_it) {
    for (const bool is_bootstrapped : {false, true}) {
        service_lab here({.is_bootstrapped = is_bootstrapped});
        empty_disks(here, {1, 2});
        here.await(1, here[1]->caught_up());
        const auto waited = here.time_of([&] { here.await(1, here[1]->admin().until_rejoined()); });
        BOOST_TEST((waited < (is_bootstrapped ? 5s : 1s)));
        BOOST_TEST(here[1].has_event("no leader has made this node a member") == is_bootstrapped);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
