// The verdict in situations that are hard to hold still on real peers. tests/tools/admin/verdict.py has the others.
#include "node/health_rules.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdint>
#include <string>

namespace {

namespace verdicts = phoenix::replication;

/// The reports of the nodes 1 to `size`, which form a full mesh, and are all voters of a group that node 1 leads.
verdicts::detail::health_reports healthy_reports(std::uint64_t size) {
    verdicts::detail::health_report report{.disk = verdicts::disk_health::ok};
    report.groups.push_back({.name = "locks", .leader = 1, .term = 1, .can_vote = true});
    for (std::uint64_t node = 1; node <= size; ++node) {
        report.members.push_back({.node = phoenix::node_id(node), .address = "host:" + std::to_string(node)});
        report.groups[0].voters.push_back(report.members.back().node);
    }
    verdicts::detail::health_reports reports;
    for (const auto& each : report.members) {
        reports[each.node] = report;
        for (const auto& other : report.members) {
            if (other.node != each.node) {
                reports[each.node].links.push_back({.peer = other.node});
            }
        }
    }
    return reports;
}

/// Lets `relay` carry the link between two nodes.
void relay_link(verdicts::detail::health_reports& reports, phoenix::node_id one, phoenix::node_id other,
                phoenix::node_id relay) {
    std::ranges::find(reports[one].links, other, &verdicts::detail::link_report::peer)->relay = relay;
    std::ranges::find(reports[other].links, one, &verdicts::detail::link_report::peer)->relay = relay;
}

/// Returns a letter for each member: `y` if it may stop, otherwise `n`.
std::string stop_permissions(const verdicts::detail::health_reports& reports) {
    std::string letters;
    for (const auto& each : judge_health(1, reports).members) {
        letters += each.may_stop() ? 'y' : 'n';
    }
    return letters;
}

} // namespace

BOOST_AUTO_TEST_SUITE(health_verdict)

BOOST_AUTO_TEST_CASE(a_full_disk_comes_before_its_lag_and_only_that_voter_may_stop) {
    auto reports = healthy_reports(3);
    BOOST_TEST(judge_health(1, reports).tolerated_failures == 1U);
    reports[3].groups[0].obstacle = "a disk is too slow";
    BOOST_TEST(judge_health(1, reports).tolerated_failures == 0U);
    BOOST_TEST(stop_permissions(reports) == "nny");
    BOOST_TEST(to_string(judge_health(1, reports).level) == "degraded");
    reports[3].groups[0].fails_requests = true;
    BOOST_TEST(to_string(judge_health(1, reports).level) == "down");
    reports[3].problems.push_back({.text = "cannot save its data"});
    BOOST_TEST(judge_health(1, reports)
                   .summary.starts_with("node 3 cannot save its data; the Raft group locks does not"));
}

BOOST_AUTO_TEST_CASE(nodes_that_all_want_to_stop_do_not_take_their_majority_for_lost) {
    auto reports = healthy_reports(3);
    for (auto& [node, report] : reports) {
        report.claims_stop = true;
    }
    BOOST_TEST(stop_permissions(reports) == "nnn");
}

BOOST_AUTO_TEST_CASE(a_majority_is_not_lost_because_a_linked_voter_has_missed_the_deadline) {
    auto reports = healthy_reports(3);
    reports.erase(2);
    reports.erase(3);
    reports[1].links.clear();
    BOOST_TEST(stop_permissions(reports).front() == 'y');
    reports[1].links.push_back({.peer = 2});
    BOOST_TEST(stop_permissions(reports).front() == 'n');
}

BOOST_AUTO_TEST_CASE(the_majority_of_a_shard_refers_to_its_factor) {
    auto reports = healthy_reports(3);
    for (auto& [node, report] : reports) {
        report.keyspaces.push_back({"carts", 5, 0, {{verdicts::shard_role::holding, {1, 2, 3}}}});
    }
    BOOST_TEST(judge_health(1, reports).tolerated_failures == 0U);
}

BOOST_AUTO_TEST_CASE(a_node_without_its_directory_may_stop_only_if_a_majority_of_its_shard_serves) {
    auto reports = healthy_reports(3);
    for (auto& [node, report] : reports) {
        report.keyspaces.push_back({"carts", 3, 0, {{verdicts::shard_role::holding, {1, 2, 3}}}});
    }
    reports[1].disk = reports[2].disk = verdicts::disk_health::lost;
    BOOST_TEST(stop_permissions(reports) == "yyn");
    reports[3].keyspaces[0].shards[0].role = verdicts::shard_role::loading;
    BOOST_TEST(stop_permissions(reports) == "nnn");
}

BOOST_AUTO_TEST_CASE(the_last_copy_of_a_group_may_stop_only_if_it_is_on_a_disk) {
    auto reports = healthy_reports(2);
    reports[1].groups[0].is_in_memory = true;
    BOOST_TEST(stop_permissions(reports) == "yy");
    reports[2].groups[0] = {.name = "locks", .is_in_memory = true};
    BOOST_TEST(stop_permissions(reports) == "ny");
    reports[1].groups[0].is_in_memory = false;
    BOOST_TEST(stop_permissions(reports) == "yy");
}

BOOST_AUTO_TEST_CASE(a_pair_can_be_restarted_but_not_while_one_is_loading) {
    auto reports = healthy_reports(2);
    BOOST_TEST(to_string(judge_health(1, reports).level) == "ok");
    BOOST_TEST(stop_permissions(reports) == "yy");
    reports[2].phase = verdicts::node_phase::loading;
    BOOST_TEST(stop_permissions(reports) == "ny");
}

BOOST_AUTO_TEST_CASE(a_former_replica_keeps_the_last_copy_until_the_new_one_has_loaded) {
    auto reports = healthy_reports(3);
    for (auto& [node, report] : reports) {
        report.keyspaces.push_back({"carts", 1, 0, {{verdicts::shard_role::none, {2}}}});
    }
    reports[2].keyspaces[0].shards[0].role = verdicts::shard_role::loading;
    reports[3].keyspaces[0].shards[0].role = verdicts::shard_role::leaving;
    BOOST_TEST(stop_permissions(reports) == "yyn");
}

BOOST_AUTO_TEST_CASE(the_only_voter_that_reaches_both_others_may_not_stop) {
    for (const std::uint64_t size : {3U, 5U}) {
        auto reports = healthy_reports(size);
        reports[3].silent_peers = {2};
        BOOST_TEST(stop_permissions(reports) == (size == 3 ? "nyy" : "yyyyy"));
        BOOST_TEST(judge_health(1, reports).tolerated_failures == (size == 3 ? 0U : 2U));
    }
}

BOOST_AUTO_TEST_CASE(a_relayed_link_is_a_warning_and_its_only_relay_may_not_stop) {
    auto reports = healthy_reports(3);
    relay_link(reports, 2, 3, 1);
    const verdicts::cluster_health health = judge_health(1, reports);
    BOOST_TEST(to_string(health.level) == "degraded");
    BOOST_TEST(health.summary == "node 2 reaches node 3 only through node 1");
    BOOST_TEST(health.tolerated_failures == 0U);
    BOOST_TEST(to_json(health).contains(R"("relay":1)"));
    BOOST_TEST(stop_permissions(reports) == "nyy");
    BOOST_TEST(health.members[0].stop_obstacle.contains("between nodes 2 and 3"));
}

BOOST_AUTO_TEST_CASE(a_relay_may_stop_if_another_node_can_take_over) {
    auto reports = healthy_reports(5);
    relay_link(reports, 4, 5, 1);
    relay_link(reports, 3, 5, 1);
    BOOST_TEST(stop_permissions(reports) == "yyyyy");
    reports[2].claims_stop = true;
    BOOST_TEST(stop_permissions(reports) == "nyyyy");
    reports[2].claims_stop = false;
    // A relayed link cannot carry another one.
    relay_link(reports, 2, 5, 1);
    BOOST_TEST(stop_permissions(reports) == "nyyyy");
}

BOOST_AUTO_TEST_CASE(a_member_without_an_address_is_no_relay) {
    auto reports = healthy_reports(4);
    relay_link(reports, 1, 2, 3);
    BOOST_TEST(stop_permissions(reports) == "yyyy");
    for (auto& [node, report] : reports) {
        report.members[3].address.clear();
    }
    BOOST_TEST(stop_permissions(reports) == "yyny");
}

BOOST_AUTO_TEST_CASE(any_member_can_relay_between_the_replicas_of_a_shard) {
    auto reports = healthy_reports(5);
    for (auto& [node, report] : reports) {
        const auto role = node <= 3 ? verdicts::shard_role::holding : verdicts::shard_role::none;
        report.keyspaces.push_back({"carts", 3, 0, {{role, {1, 2, 3}}}});
    }
    relay_link(reports, 1, 2, 3);
    BOOST_TEST(judge_health(1, reports).tolerated_failures == 1U);
}

BOOST_AUTO_TEST_CASE(a_member_that_only_others_are_linked_to_is_named_as_unreachable) {
    auto reports = healthy_reports(3);
    reports.erase(3);
    reports[1].links.pop_back();
    BOOST_TEST(judge_health(1, reports).summary ==
               "node 3 is unreachable from node 1, but linked to other members");
    BOOST_TEST(stop_permissions(reports).starts_with("nn"));
}

BOOST_AUTO_TEST_CASE(one_of_two_hubs_may_not_stop_while_the_other_is_away) {
    auto reports = healthy_reports(5);
    reports[3].links = reports[4].links = reports[5].links = {{.peer = 1}, {.peer = 2}};
    BOOST_TEST(stop_permissions(reports) == "yyyyy");
    reports[2].claims_stop = true;
    BOOST_TEST(stop_permissions(reports) == "nyyyy");
    reports.erase(2);
    BOOST_TEST(stop_permissions(reports) == "nyyyy");
}

BOOST_AUTO_TEST_CASE(the_only_copy_of_a_shard_may_stop_only_with_a_disk_or_as_a_cache) {
    for (const bool is_cache : {false, true}) {
        auto reports = healthy_reports(3);
        for (auto& [node, report] : reports) {
            const auto role = node == 2 ? verdicts::shard_role::holding : verdicts::shard_role::none;
            report.keyspaces.push_back({"carts", 1, 0, {{role, {2}}}, is_cache});
        }
        BOOST_TEST(stop_permissions(reports) == "yyy");
        reports[2].disk = verdicts::disk_health::none;
        BOOST_TEST(stop_permissions(reports) == (is_cache ? "yyy" : "yny"));
    }
}

BOOST_AUTO_TEST_CASE(a_node_that_is_cut_off_may_stop_only_with_a_disk_that_works) {
    auto reports = healthy_reports(2);
    reports.erase(2);
    reports[1].links.clear();
    BOOST_TEST(stop_permissions(reports).front() == 'y');
    for (const auto disk : {verdicts::disk_health::none, verdicts::disk_health::behind}) {
        reports[1].disk = disk;
        BOOST_TEST(stop_permissions(reports).front() == 'n');
    }
}

BOOST_AUTO_TEST_CASE(a_node_without_its_directory_may_not_stop_while_it_links_the_others) {
    auto reports = healthy_reports(3);
    reports[1].disk = verdicts::disk_health::lost;
    BOOST_TEST(stop_permissions(reports).front() == 'y');
    reports[2].links.pop_back();
    reports[3].links.pop_back();
    BOOST_TEST(stop_permissions(reports).front() == 'n');
}

BOOST_AUTO_TEST_SUITE_END()
