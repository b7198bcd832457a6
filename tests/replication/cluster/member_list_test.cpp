// The member list: its rows may arrive in any order, and it decides which types and limits can be used.
#include "cluster/member_list.hpp"
#include "list_of.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdint>
#include <random>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(member_list_test)

namespace {

codec::member row(node_id node, std::vector<std::uint64_t> types) {
    codec::member made{.node = node, .incarnation = 10};
    made.types = std::move(types);
    return made;
}

} // namespace

BOOST_AUTO_TEST_CASE(a_type_cannot_be_used_until_every_member_knows_it) {
    member_list members(1);
    members.merge(row(1, {5, 6}));
    BOOST_TEST(members.find_without(6) == 0U);
    members.merge(row(2, {5}));
    BOOST_TEST(members.find_without(5) == 0U);
    BOOST_TEST(members.find_without(6) == 2U);
    // Node 2 restarts with the new type.
    codec::member later = row(2, {5, 6});
    later.incarnation = 11;
    BOOST_TEST(members.merge(later));
    BOOST_TEST(members.find_without(6) == 0U);
}

BOOST_AUTO_TEST_CASE(a_node_does_not_block_new_types_while_it_is_forgotten) {
    member_list members(1);
    members.merge(row(1, {5, 6}));
    members.merge(row(2, {5}));
    BOOST_TEST(members.remove_member(2));
    BOOST_TEST(!members.remove_member(2));
    BOOST_TEST(!members.remove_member(1));
    BOOST_TEST(!members.remove_member(3));
    BOOST_TEST(!members.is_known(2));
    BOOST_TEST(members.find_without(6) == 0U);
    // A peer sends the row of node 2 again, because the peer does not know yet that node 2 was forgotten.
    BOOST_TEST(!members.merge(row(2, {5})));
    BOOST_TEST(!members.is_known(2));
    members.restore(2);
    BOOST_TEST(members.is_known(2));
    BOOST_TEST(members.find_without(6) == 2U);
}

BOOST_AUTO_TEST_CASE(a_known_node_holds_new_types_back_but_counts_for_no_majority) {
    member_list members(1);
    members.merge(row(1, {5, 6}));
    members.merge(row(2, {5}));
    members.merge(row(4, {5, 6}));
    members.adopt(list_of({1, 3}));
    BOOST_TEST(members.find_without(6) == 2U);
    BOOST_TEST((members.member_ids() == std::vector<node_id>{1, 3}));
    BOOST_TEST(!members.is_majority_without({3}));
    BOOST_TEST(members.is_majority_without({2, 4}));
}

BOOST_AUTO_TEST_CASE(a_process_counts_only_while_it_has_the_same_members) {
    member_list members(1);
    members.adopt(list_of({1, 2}));
    BOOST_TEST(!members.shares_generation({2, 10}));
    members.set_generation_of({2, 10}, members.generation());
    BOOST_TEST(members.shares_generation({2, 10}));
    BOOST_TEST(!members.shares_generation({2, 11}));
    members.adopt(list_of({1, 2}, 2));
    BOOST_TEST(members.shares_generation({2, 10}));
    members.adopt(list_of({1, 2, 3}, 3));
    BOOST_TEST(!members.shares_generation({2, 10}));
}

BOOST_AUTO_TEST_CASE(skipped_changes_make_a_node_incomplete_only_for_peers_that_know_the_type) {
    member_list members(1);
    codec::member old = row(1, {5});
    old.skipped = {6};
    members.merge(old);
    members.merge(row(2, {5, 6}));
    members.merge(row(3, {5}));
    BOOST_TEST(!members.has_all_for(1, 2));
    BOOST_TEST(members.has_all_for(1, 3));
    BOOST_TEST(members.has_all_for(2, 1));
}

BOOST_AUTO_TEST_CASE(rows_in_any_order_give_equal_lists) {
    std::mt19937_64 random(7);
    const auto below = [&](std::uint64_t end) {
        return random() % end;
    };
    for (int round = 0; round < 200; ++round) {
        std::vector<codec::member> rows;
        for (int each = 0; each < 12; ++each) {
            codec::member made{.node = 1 + below(3), .incarnation = below(3), .listing = 2 * below(3)};
            // All rows of one incarnation have the same types, or none if the sender of the row does not know them.
            if (below(3) > 0) {
                made.types = {made.node, 10 + made.incarnation};
            }
            if (below(3) == 0) {
                made.skipped = {below(3)};
            }
            rows.push_back(made);
        }
        member_list first(9);
        member_list second(9);
        std::ranges::for_each(rows, [&](const auto& each) { first.merge(each); });
        std::ranges::shuffle(rows, random);
        std::ranges::for_each(rows, [&](const auto& each) { second.merge(each); });
        BOOST_TEST_REQUIRE((first.rows() == second.rows()), "round " << round);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
