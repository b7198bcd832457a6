// A bounded list of refused nodes, with the latest reason for each.
#include "transport/refusal_list.hpp"

#include <boost/test/unit_test.hpp>

#include <cstdint>
#include <string>
#include <utility>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(refusal_list_test)

namespace {

refusal_status refused(node_id node, std::string reason = "a reason") {
    return {node, "10.0.0.1:5000", std::move(reason), {}};
}

bool has(const refusal_list& list, node_id node) {
    for (const refusal_status& each : list.all()) {
        if (each.node == node) {
            return true;
        }
    }
    return false;
}

} // namespace

BOOST_AUTO_TEST_CASE(add_returns_false_for_a_node_that_is_listed_with_the_same_reason) {
    refusal_list list;
    BOOST_TEST(list.add(refused(3, "40 s of silence"), close_reason::too_slow, true));
    BOOST_TEST(!list.add(refused(3, "41 s of silence"), close_reason::too_slow, true));
    BOOST_TEST(list.add(refused(2), close_reason::too_slow, true));
    BOOST_TEST(list.add(refused(3, "another type"), close_reason::restrictive, true));
    BOOST_TEST_REQUIRE(list.all().size() == 2U);
    BOOST_TEST(list.all()[0].node == 2U);
    BOOST_TEST(list.all()[1].reason == "another type");
    list.erase(3);
    BOOST_TEST(list.all().size() == 1U);
}

BOOST_AUTO_TEST_CASE(strangers_do_not_displace_nodes_that_know_the_secret) {
    refusal_list list;
    list.add(refused(1), close_reason::too_slow, true);
    for (node_id stranger = 100; stranger < 1000; ++stranger) {
        list.add(refused(stranger), close_reason::wrong_proof, false);
    }
    BOOST_TEST(list.all().size() == refusal_list::size_max);
    BOOST_TEST(has(list, 1));
    BOOST_TEST(has(list, 999));
    BOOST_TEST(!has(list, 100));
    for (node_id node = 2; node <= 100; ++node) {
        list.add(refused(node), close_reason::too_slow, true);
    }
    BOOST_TEST(list.all().size() == refusal_list::size_max);
    BOOST_TEST(!has(list, 1));
    BOOST_TEST(has(list, 100));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
