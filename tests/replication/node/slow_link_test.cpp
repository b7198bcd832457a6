// Two nodes with a slow link, in simulated time. The link is closed only if nothing is acknowledged for ten seconds.
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/replication/node.hpp>

#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"
#include "set_options.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(slow_link_test)

namespace {

using namespace std::chrono_literals;
using texts = crdt::or_set<std::string>;

constexpr std::uint64_t link_bytes_per_second = 30'000;
constexpr std::size_t objects = 50;
constexpr std::size_t object_bytes = 20'000;
/// Twice the time that the link needs to transfer all objects.
constexpr net::nanoseconds patience =
    2 * std::chrono::seconds(objects * object_bytes / link_bytes_per_second);

/// Node 1 first writes all objects. Node 2 dials node 1.
bool gets_through(const delta_options& delta) {
    std::size_t arrived = 0;
    net::sim::plan network;
    network.bytes_per_second = link_bytes_per_second;
    testing::test_cluster cluster(1, network);
    for (const node_id id : {1, 2}) {
        testing::test_node& added = cluster.add();
        added.options.cluster = "slow";
        testing::set_options(added.options, delta);
        added.types = {};
        added.types.add<texts>("texts");
        added.on_start = [&added, &arrived, id](node& peer) {
            for (std::size_t at = 0; id == 1 && at < objects; ++at) {
                peer.open<texts>(std::to_string(at)).update([](auto set) {
                    set.add(std::string(object_bytes, 'x'));
                });
            }
            added.keep<subscription>(
                peer.on_any_change([&arrived](const change&) { ++arrived; }, change_source::remote));
        };
    }
    return cluster.world.run_until([&] { return arrived == objects; }, patience);
}

} // namespace

BOOST_AUTO_TEST_CASE(batches_arrive_over_a_slow_link) {
    BOOST_TEST(gets_through({}));
}

BOOST_AUTO_TEST_CASE(a_state_transfer_completes_over_a_slow_link) {
    delta_options delta;
    delta.buffer_batches_max = 1;
    BOOST_TEST(gets_through(delta));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
