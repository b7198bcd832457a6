// The voters of the groups that follow the members, and of the member list: zones, and the replacement of lost voters.
#include <phoenix/replication/admin.hpp>

#include "raft/group/member_plan.hpp"
#include "service_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_voters)

namespace {

using voter_ids = std::vector<node_id>;

/// Nodes with a group beside that of the list. The nodes 1 to 3 are the initial members.
struct voter_lab : service_lab {
    /// `layout` has a letter for the zone of each node, or a dot for none. Starts the first `started` nodes.
    voter_lab(std::string_view layout, std::size_t started, std::size_t voters_max = 5)
        : service_lab({.nodes = layout.size(), .is_bootstrapped = false, .bootstrap_expect = 3}),
          zones(layout) {
        for (node_id id = 1; id <= zones.size(); ++id) {
            kill(id);
            node_options& options = at(id).options;
            options.zone = zones[id - 1] != '.' ? zones.substr(id - 1, 1) : "";
            options.peers.resize(3);
            options.links.silence_max = session_options().silence_max;
            options.raft.voters_max = voters_max;
            options.raft_members = {.directory = "/"};
        }
        for (node_id id = 1; id <= started; ++id) {
            restart(id, disk_image());
        }
        world.run_for(7s);
    }

    /// Returns the voters of the group, and those of the list.
    [[nodiscard]] std::vector<voter_ids> voters() {
        const node_id leading = leader();
        BOOST_TEST_REQUIRE(leading != 0U);
        std::vector<voter_ids> both(2);
        for (const member& each : status(leading).members.voters) {
            both[0].push_back(each.id.node);
        }
        for (node_id id = 1; id <= zones.size(); ++id) {
            if (has_started(id) && members(id).status().leader == id) {
                both[1] = members(id).status().voters;
            }
        }
        return both;
    }

    void expect_voters(const voter_ids& wanted) {
        for (const voter_ids& each : voters()) {
            BOOST_TEST(each == wanted, boost::test_tools::per_element());
        }
    }

    /// Checks the numbers of voters in the zones, in descending order: "221".
    void expect_spread(std::string_view wanted) {
        for (const voter_ids& each : voters()) {
            std::string counts = "000";
            for (const node_id node : each) {
                ++counts.at(zones[node - 1] - 'a');
            }
            std::ranges::sort(counts, std::greater<>());
            BOOST_TEST(counts == wanted);
        }
    }

    [[nodiscard]] member_service& members(node_id id) { return *at(id)->admin().members(); }

    [[nodiscard]] bool has_said(std::string_view text) {
        for (node_id id = 1; id <= zones.size(); ++id) {
            if (at(id).has_event(text)) {
                return true;
            }
        }
        return false;
    }

    const std::string zones;
};

/// The view of node 1, which leads the voters 1 to 3, and is linked to all nodes that are not `down`.
struct planning_lab {
    explicit planning_lab(std::size_t learners) {
        for (node_id id = 1; id <= 3 + learners; ++id) {
            (id <= 3 ? group.members.voters : group.members.learners).push_back({{id, id}});
            wanted.linked.push_back({id});
            if (id != 1) {
                group.followers.push_back({{id, id}, replication_state::replicating, {}});
            }
        }
        group.self = {1, 1};
    }

    void take_down(node_id id) {
        std::erase_if(wanted.linked, [id](const auto& each) { return each.node == id; });
        group.followers.at(id - 2).state = replication_state::probing;
    }

    [[nodiscard]] std::vector<member_change> plan_after(net::nanoseconds time) {
        watch.observe(now, group);
        now = net::later(now, time);
        watch.observe(now, group);
        return plan_member_changes(group, wanted, watch);
    }

    group_status group;
    wanted_members wanted{.is_former = [](node_id /*node*/) { return false; }, .voters_max = 3};
    member_watch watch;
    net::monotonic_time now;
};

} // namespace

BOOST_AUTO_TEST_CASE(no_zone_keeps_a_majority_once_the_other_zones_have_joined) {
    voter_lab here("aaabbbccc", 6);
    here.expect_spread("320");
    for (const node_id id : {7, 8, 9}) {
        here.restart(id);
    }
    here.world.run_for(5s);
    here.expect_spread("221");
    for (const node_id id : {1, 2, 3}) {
        here.kill(id);
    }
    here.world.run_for(2s);
    here.write(4, "tea");
    BOOST_TEST(here.await(4, here.members(4).remove(1)).is_ok());
    here.world.run_for(12s);
    here.expect_spread("320");
}

BOOST_AUTO_TEST_CASE(seven_nodes_survive_three_failures_in_turn_and_the_former_voters_return_as_learners) {
    voter_lab here(".......", 7);
    // The two learners that catch up first get the further votes.
    for (const voter_ids& each : here.voters()) {
        BOOST_TEST((each.size() == 5 && std::ranges::includes(each, voter_ids{1, 2, 3})));
    }
    voter_ids dead;
    while (dead.size() < 3) {
        // Each falls silent, without closing its links.
        dead.push_back(here.leader());
        here.world.isolate(here.machine(dead.back()));
        here.kill(dead.back());
        here.world.run_for(20s);
        here.write(7, "tea");
    }
    const auto expect_survivors_and_one_more = [&] {
        for (const voter_ids& each : here.voters()) {
            BOOST_TEST(each.size() == 5U);
            BOOST_TEST(std::ranges::count_if(
                           dead, [&](node_id id) { return std::ranges::count(each, id) > 0; }) == 1);
        }
    };
    expect_survivors_and_one_more();

    // The three are a majority of the first voters, and at first reach only each other.
    for (const node_id id : dead) {
        here.world.rejoin(here.machine(id));
    }
    here.partition({dead.begin(), dead.end()});
    for (const node_id id : dead) {
        here.restart(id);
    }
    here.world.run_for(3s);
    BOOST_TEST(!here.await(dead[0], here.group(dead[0]).catch_up()).is_ok());
    const term unchanged = here.status(7).term;
    here.heal();
    here.world.run_for(15s);
    expect_survivors_and_one_more();
    BOOST_TEST(here.status(7).term.value == unchanged.value);
    here.write(dead[0], "milk");
    BOOST_TEST(here.state(dead[0]).all() == here.written);
}

BOOST_AUTO_TEST_CASE(a_restart_moves_no_vote_and_a_failing_node_loses_its_vote_only_once) {
    voter_lab here("abca", 4, 3);
    here.kill(3);
    here.world.run_for(7s);
    here.expect_voters({1, 2, 3});
    here.restart(3);
    here.world.run_for(5s);
    here.expect_voters({1, 2, 3});
    for (int round = 0; round < 2; ++round) {
        here.kill(3);
        here.world.run_for(13s);
        here.expect_voters({1, 2, 4});
        here.restart(3);
        here.world.run_for(5s);
        here.expect_voters({1, 2, 4});
    }
    here.world.run_for(8s);
    here.expect_spread("111");
}

BOOST_AUTO_TEST_CASE(lost_voters_keep_their_votes_until_they_are_removed) {
    voter_lab here(".......", 5);
    here.kill(4);
    here.kill(5);
    here.world.run_for(15s);
    here.expect_voters({1, 2, 3, 4, 5});
    BOOST_TEST(here.has_said("node 4 has not followed the log for 10 s"));
    here.restart(6);
    here.restart(7);
    here.world.run_for(4s);
    here.expect_voters({1, 2, 3, 4, 5});
    for (const node_id gone : {4, 5}) {
        BOOST_TEST(here.await(1, here.members(1).remove(gone)).is_ok());
    }
    here.world.run_for(6s);
    here.expect_voters({1, 2, 3, 6, 7});
}

BOOST_AUTO_TEST_CASE(a_leader_that_was_cut_off_replaces_nobody_else) {
    voter_lab here("....", 4, 3);
    const node_id former = here.leader();
    for (node_id id = 1; id <= 3; ++id) {
        here.world.isolate(here.machine(id));
    }
    here.world.run_for(20s);
    here.world.rejoin(here.machine(former));
    here.world.rejoin(here.machine(node_id(former % 3 + 1)));
    here.await([&] { return here.status(4).leader.node != 0; }, 20s);
    here.world.run_for(2s);
    here.expect_voters({1, 2, 3});
}

BOOST_AUTO_TEST_CASE(initial_members_that_have_lost_their_votes_and_their_disks_found_no_second_group) {
    voter_lab here("......", 6, 3);
    const std::uint64_t cluster_id = here.status(1).members.cluster_id;
    for (const node_id id : {1, 2, 3}) {
        here.kill(id);
        here.world.run_for(13s);
    }
    here.expect_voters({4, 5, 6});
    here.write(4, "tea");
    for (const node_id id : {1, 2, 3}) {
        here.restart(id, disk_image());
    }
    here.world.run_for(8s);
    here.expect_voters({4, 5, 6});
    BOOST_TEST(here.state(1).all() == here.written);

    // Their new disks know both groups, so they do not even need the others as witnesses.
    for (node_id id = 1; id <= 6; ++id) {
        here.kill(id);
    }
    for (const node_id id : {1, 2, 3}) {
        here.restart(id);
    }
    here.world.run_for(8s);
    for (const node_id id : {1, 2, 3}) {
        BOOST_TEST(here.status(id).members.cluster_id == cluster_id);
        BOOST_TEST(here.members(id).status().voters.empty());
    }
}

// --- The plan alone.

BOOST_AUTO_TEST_CASE(a_voter_whose_disk_hangs_trades_places_with_a_learner_that_keeps_up) {
    planning_lab here(2);
    here.group.committed = log_index(9);
    here.group.followers[0].matched = here.group.followers[3].matched = log_index(9);
    BOOST_TEST(here.plan_after(9s).empty());
    const std::vector<member_change> changes = here.plan_after(1s);
    BOOST_TEST_REQUIRE(changes.size() == 1U);
    BOOST_TEST((changes[0].node == 5 && changes[0].replaced == 3));

    here.group.term = here.group.term.next();
    BOOST_TEST(here.plan_after(9s).empty());
}

BOOST_AUTO_TEST_CASE(a_node_without_a_disk_succeeds_a_voter_only_if_no_node_has_one) {
    planning_lab here(1);
    here.take_down(3);
    here.wanted.linked.back().has_disk = false;
    BOOST_TEST(here.plan_after(10s).empty());
    here.wanted.linked[0].has_disk = here.wanted.linked[1].has_disk = false;
    BOOST_TEST(here.plan_after(0s).at(0).replaced == 3U);
}

BOOST_AUTO_TEST_CASE(a_learner_that_is_lost_before_its_promotion_frees_the_vote) {
    planning_lab here(2);
    here.wanted.voters_max = 4;
    here.group.members.learners[0].is_joining = true;
    here.take_down(4);
    const std::vector<member_change> changes = here.plan_after(10s);
    BOOST_TEST_REQUIRE(changes.size() == 1U);
    BOOST_TEST((changes[0].node == 4 && changes[0].kind == member_kind::learner));
}

BOOST_AUTO_TEST_CASE(every_member_of_a_large_cluster_can_write) {
    constexpr std::size_t size = 40;
    service_lab here({.nodes = size, .has_disks = false, .is_bootstrapped = false, .bootstrap_expect = 3});
    here.await_in_steps(1s, [&] { return here.status(1).members.all().size() == size; }, 10s);
    for (node_id id = 1; id <= size; ++id) {
        BOOST_TEST(here.propose(id, "tea").is_ok());
    }
    BOOST_TEST(here.state(node_id(size)).all().size() == size);
}

BOOST_AUTO_TEST_CASE(a_full_group_makes_room_for_a_member_of_another_zone_once_that_zone_is_known) {
    planning_lab here(configuration::learners_max - 1);
    here.wanted.linked.push_back({999});
    std::optional<std::uint64_t> zone;
    here.wanted.zone_of = [&zone](node_id node) {
        return node == 999 ? zone : std::optional<std::uint64_t>(1);
    };
    here.take_down(7);
    BOOST_TEST(here.plan_after(10s).empty());
    zone = 3;
    const std::vector<member_change> changes = here.plan_after(0s);
    BOOST_TEST_REQUIRE(changes.size() == 2U);
    BOOST_TEST((changes[0].node == 7 && !changes[0].kind));
    BOOST_TEST((changes[1].node == 999 && changes[1].kind == member_kind::learner));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
