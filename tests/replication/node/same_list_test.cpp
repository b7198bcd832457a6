// Nodes that all have the same list of peers, as in a shared configuration. They run in simulated time.
#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/status.hpp>

#include <boost/test/unit_test.hpp>

#include <array>
#include <chrono>
#include <string>
#include <vector>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(same_list_test)

namespace {

using namespace std::chrono_literals;

net::task<> run_node(net::sim::node& self, const node*& running) {
    type_registry types;
    types.add<crdt::grow_counter>("counter");
    node_options options;
    options.id = self.number();
    options.cluster = "same list";
    options.secret = "a secret of some length";
    options.listen = {net::endpoint::any_v4(7000)};
    options.peers = {"10.0.0.1:7000", "10.0.0.2:7000", "10.0.0.3:7000"};
    node peer(self.here(), types, options);
    running = &peer;
    co_await peer.run();
}

} // namespace

BOOST_AUTO_TEST_CASE(nodes_with_the_same_list_of_peers_are_linked_and_ignore_their_own_addresses) {
    std::vector<std::string> complaints;
    net::loop_options options;
    options.log.level = net::log_level::warning;
    options.log.sink = [&complaints](const net::log_record& said) {
        complaints.emplace_back(said.message);
    };
    std::array<const node*, 3> nodes{};
    net::sim::world all(1);
    for (const node*& each : nodes) {
        all.add_node([&each](net::sim::node& self) { return run_node(self, each); }, options);
    }
    all.run_for(60s);
    for (const node* each : nodes) {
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
    BOOST_TEST(complaints == std::vector<std::string>(), boost::test_tools::per_element());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
