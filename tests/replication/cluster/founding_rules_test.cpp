// The rules by which a cluster is founded.
#include "cluster/founding_rules.hpp"

#include <boost/test/unit_test.hpp>

#include <optional>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(founding_rules_test)

namespace {

struct founding_case {
    const char* name;
    founding_facts facts;
    /// The linked nodes that report the same founders.
    std::vector<node_id> agreeing = {};
    /// Empty if the node founds the cluster.
    std::optional<founding_obstacle> obstacle = {};
};

void check_foundings(const std::vector<founding_case>& table) {
    for (founding_case each : table) {
        for (const node_id node : each.agreeing) {
            each.facts.reports[node] = founding_report(each.facts);
        }
        const founding_verdict verdict = may_found(each.facts);
        const bool is_expected = verdict ? !each.obstacle : each.obstacle == verdict.error();
        BOOST_TEST(is_expected, each.name);
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(without_options_all_known_nodes_found_the_cluster) {
    check_foundings({
        {"all agree", {.self = 1, .known = {1, 2, 3}}, {2, 3}},
        {"another is lower", {.self = 2, .known = {1, 2}}, {1}, unfounded::lower_node{1}},
        {"one is only heard of", {.self = 1, .known = {1, 2, 3}}, {2}, unfounded::absence{{3}}},
        {"one misses a peer", {.self = 1, .known = {1, 2}, .reports = {{2, 0}}}, {}, unfounded::dissent{{2}}},
        {"one knows a further node",
         {.self = 1, .known = {1, 2}, .reports = {{2, 7}}},
         {},
         unfounded::dissent{{2}}},
        {"an address is silent",
         {.self = 1, .known = {1, 2}, .silent = "a:1"},
         {2},
         unfounded::silence{"a:1"}},
    });
}

BOOST_AUTO_TEST_CASE(a_lone_node_founds_only_if_it_is_meant_to_be_alone) {
    check_foundings({
        {"a seed", {.self = 1, .known = {1}}, {}, unfounded::solitude()},
        {"a seed of three", {.self = 1, .bootstrap_expect = 3, .known = {1}}, {}, unfounded::absence{{2, 3}}},
        {"a seed with members", {.self = 1, .members = {1, 5}, .known = {1}}, {}, unfounded::absence{{5}}},
        {"one is expected", {.self = 1, .bootstrap_expect = 1, .known = {1}}},
        {"another one is expected",
         {.self = 2, .bootstrap_expect = 1, .known = {2}},
         {},
         unfounded::absence{{1}}},
        {"the only member", {.self = 2, .members = {2}, .known = {2}}},
        {"out of reach", {.self = 1, .known = {1}, .may_be_alone = true}},
    });
}

BOOST_AUTO_TEST_CASE(silence_matters_unless_the_founders_are_complete) {
    check_foundings({
        {"expected",
         {.self = 1, .bootstrap_expect = 2, .known = {1, 2}, .silent = "a:1"},
         {2},
         unfounded::silence{"a:1"}},
        {"members", {.self = 1, .members = {1, 2}, .known = {1, 2, 3}, .silent = "a:1"}, {2}},
        {"a former cluster", {.self = 1, .known = {1, 2}, .is_former = true, .silent = "a:1"}, {2}},
    });
}

BOOST_AUTO_TEST_CASE(a_former_cluster_needs_all_of_its_nodes_that_were_not_removed) {
    check_foundings({
        {"a later member",
         {.self = 1, .bootstrap_expect = 2, .known = {1, 2, 7}, .is_former = true},
         {2},
         unfounded::absence{{7}}},
        {"a retired founder",
         {.self = 2, .bootstrap_expect = 2, .known = {2, 7}, .removed = {1}, .is_former = true},
         {7}},
        {"a removed member",
         {.self = 1, .members = {1, 2, 3}, .known = {1, 2}, .removed = {3}, .is_former = true},
         {2}},
    });
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
