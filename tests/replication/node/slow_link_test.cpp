// Two nodes with a slow link, in simulated time. The link is closed only if nothing is acknowledged for ten seconds.
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/node.hpp>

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

struct course {
    delta_options delta;
    std::size_t arrived = 0;
};

/// Runs one of the two nodes. Node 1 first writes all objects. Node 2 dials node 1.
net::task<> run_node(net::sim::node& self, course& its) {
    type_registry types;
    types.add<texts>("texts");
    node_options options;
    options.id = self.number();
    options.cluster = "slow";
    options.secret = "a secret of some length";
    options.listen = {net::endpoint::any_v4(7000)};
    testing::set_options(options, its.delta);
    if (options.id == 2) {
        options.peers = {"10.0.0.1:7000"};
    }
    node peer(self.here(), std::move(types), options);
    for (std::size_t at = 0; options.id == 1 && at < objects; ++at) {
        peer.open<texts>(std::to_string(at)).update([](auto set) {
            set.add(std::string(object_bytes, 'x'));
        });
    }
    const subscription watching =
        peer.on_change([&](const change&) { ++its.arrived; }, change_source::remote);
    co_await peer.run();
}

bool gets_through(const delta_options& delta) {
    course its{.delta = delta};
    net::sim::plan options;
    options.bytes_per_second = link_bytes_per_second;
    net::sim::world all(1, options);
    for (int each = 0; each < 2; ++each) {
        all.add_node([&its](net::sim::node& self) { return run_node(self, its); });
    }
    return all.run_until([&] { return its.arrived == objects; }, patience);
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
