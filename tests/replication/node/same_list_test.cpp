// Nodes that all have the same list of peers, as in a shared configuration. They run in simulated time.
#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/status.hpp>

#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(same_list_test)

using namespace std::chrono_literals;

BOOST_AUTO_TEST_CASE(nodes_with_the_same_list_of_peers_are_linked_and_ignore_their_own_addresses) {
    testing::test_cluster cluster;
    for (testing::test_node& each : cluster.add_mesh(3)) {
        each.types = {};
        each.types.add<crdt::grow_counter>("counter");
    }
    cluster.world.run_for(60s);
    for (const testing::test_node& each : cluster.nodes()) {
        BOOST_TEST(each.warnings == 0U);
        const node_status now = each->status();
        BOOST_TEST(now.links.size() == 2U);
        BOOST_TEST_REQUIRE(now.targets.size() == 3U);
        for (node_id id = 1; id <= 3; ++id) {
            const target_status& target = now.targets[id - 1];
            BOOST_TEST(target.is_self == (id == now.self.node));
            BOOST_TEST(target.is_linked == (id != now.self.node));
            BOOST_TEST(target.node == (id != now.self.node ? id : node_id()));
            BOOST_TEST(target.failure == "");
        }
    }
}

BOOST_AUTO_TEST_CASE(nodes_with_the_same_list_settle_only_once_all_have_the_writes_of_a_partition) {
    replication::testing::test_cluster cluster;
    cluster.add_mesh(3);
    cluster.settle();
    cluster.partition({1});
    cluster.world.run_for(std::chrono::seconds(10));
    cluster[1]->open<crdt::grow_counter>("hits").update([](auto hits) { hits.increment(); });
    cluster.settle();
    BOOST_TEST(cluster[3]->open<crdt::grow_counter>("hits")->value() == 0U);
    cluster.heal();
    cluster.await([&] { return cluster[1].links() == 2; });
    cluster.settle();
    BOOST_TEST(cluster[3]->open<crdt::grow_counter>("hits")->value() == 1U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
