// The rule by which a node that has caught up with its linked peers opens, or keeps loading.
#include "shard/progress/opening_rules.hpp"

#include <boost/test/unit_test.hpp>

#include <optional>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(opening_rules_test)

namespace {

struct situation {
    const char* name;
    opening_facts facts;
    /// Empty if the node opens.
    std::optional<opening_obstacle> obstacle = {};
};

void check_all(const std::vector<situation>& table) {
    for (const situation& each : table) {
        const opening_verdict verdict = may_open(each.facts);
        const bool is_expected = verdict ? !each.obstacle : each.obstacle == verdict.error();
        BOOST_TEST(is_expected, each.name);
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(a_node_with_data_opens_unless_it_is_refused) {
    check_all({
        {"alone", {}},
        {"refused", {.is_refused = true}, awaited::acceptance()},
        {"refused, and lenient", {.is_refused = true, .starts_leniently = true}, awaited::acceptance()},
        {"refused by one peer, and accepted by an open one", {.is_refused = true, .is_beside_open = true}},
    });
}

BOOST_AUTO_TEST_CASE(an_unfounded_node_opens_only_after_its_wait_and_if_it_hides_no_cluster) {
    using enum founding_stage;
    check_all({
        {"alone, and early", {.founding = alone, .emptiness = empty_start()}, awaited::founding()},
        {"alone", {.founding = alone, .has_waited = true, .emptiness = empty_start()}},
        {"others are expected",
         {.founding = pending, .has_waited = true, .emptiness = empty_start{.has_source = true}},
         awaited::founding()},
        {"lenient, and early",
         {.founding = pending, .starts_leniently = true, .emptiness = empty_start()},
         awaited::founding()},
        {"lenient",
         {.founding = pending, .has_waited = true, .starts_leniently = true, .emptiness = empty_start()}},
        {"with the data of a former cluster", {.founding = pending, .has_waited = true}},
    });
}

BOOST_AUTO_TEST_CASE(an_empty_node_needs_a_source_or_the_word_of_all_nodes) {
    check_all({
        {"all are empty", {.emptiness = empty_start()}},
        {"one source is enough",
         {.emptiness = empty_start{.has_source = true, .unfinished = {2}, .absent = {4}, .undecided = {3}}}},
        {"a source has more", {.emptiness = empty_start{.unfinished = {2}}}, awaited::sources{{2}}},
        {"a peer is silent", {.emptiness = empty_start{.absent = {4}}}, awaited::absent_nodes{{4}}},
        {"a peer is loading", {.emptiness = empty_start{.undecided = {3}}}, awaited::loading_peers{{3}}},
        {"the node with the data may be the one that refuses",
         {.is_refused = true, .is_beside_open = true, .emptiness = empty_start()},
         awaited::acceptance()},
        {"lenient", {.starts_leniently = true, .emptiness = empty_start{.absent = {4}}}},
    });
}

BOOST_AUTO_TEST_CASE(a_guest_needs_the_data_of_a_majority) {
    check_all({
        {"no list yet", {.has_waited = true, .guest = guest_start()}, awaited::majority()},
        {"one of three",
         {.emptiness = empty_start{.has_source = true}, .guest = guest_start{3, 1}},
         awaited::majority{{3, 1}}},
        {"two of three", {.emptiness = empty_start{.absent = {3}}, .guest = guest_start{3, 2}}},
        {"two of four", {.guest = guest_start{4, 2}}, awaited::majority{{4, 2}}},
    });
}

BOOST_AUTO_TEST_CASE(a_damaged_node_needs_half_of_all_members_as_witnesses) {
    check_all({
        {"the only member", {.damage = damaged_start()}, awaited::witnesses()},
        {"one of two", {.damage = damaged_start{.witnesses = 1}}},
        {"one of three", {.damage = damaged_start{.witnesses = 1, .missing = {3}}}, awaited::witnesses{{3}}},
        {"two of three", {.damage = damaged_start{.witnesses = 2}}},
        {"two of four", {.damage = damaged_start{.witnesses = 2, .missing = {4}}}},
        {"the last member is damaged, too",
         {.damage = damaged_start{.witnesses = 1, .missing = {3}, .in_doubt = 1}},
         awaited::witnesses{{3}, true}},
        {"a source is no witness",
         {.emptiness = empty_start{.has_source = true}, .damage = damaged_start{.missing = {2}}},
         awaited::witnesses{{2}}},
        {"lenient", {.starts_leniently = true, .damage = damaged_start{.missing = {2}}}},
    });
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
