// Nodes that compress their links, on simulated machines.
#include <phoenix/codec/detail/compressor.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/unstable.hpp>

#include "sim_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(compression_test)

namespace {

using namespace std::chrono_literals;
using texts = crdt::or_set<std::string>;

constexpr std::size_t objects = 20'000;

struct course {
    std::array<link_compression, 2> compression;
    /// The running nodes.
    std::array<node*, 2> nodes{};
    std::size_t arrived = 0;
    /// The time from the start of node 2 until it has all objects.
    net::nanoseconds time{0};
    /// The compression figures of each node's only link.
    std::array<compression_figures, 2> packing{};
};

[[nodiscard]] std::string some_json(std::size_t number) {
    return R"({"id":)" + std::to_string(number * 7919 % 100'003) + R"(,"email":"user)" +
           std::to_string(number) +
           R"(@example.org","country":"NO","active":true,"currency":"EUR","tags":["new","trial"],"text":")" +
           std::string(300, static_cast<char>('a' + number % 26)) + R"("})";
}

/// Runs node 1, which has many objects, or node 2, which dials node 1.
net::task<> run_compressing_node(net::sim::node& self, course& its) {
    type_registry types;
    types.add<texts>("texts");
    node_options options;
    options.id = self.number();
    options.cluster = "compressed";
    options.secret = "a secret of some length";
    options.listen = {net::endpoint::any_v4(7000)};
    options.links.compression = its.compression.at(options.id - 1);
    if (options.id == 2) {
        options.peers = {"10.0.0.1:7000"};
    }
    node peer(self.here(), std::move(types), options);
    for (std::size_t at = 0; options.id == 1 && at < objects; ++at) {
        peer.open<texts>(std::to_string(at)).update([at](auto set) { set.add(some_json(at)); });
    }
    its.nodes.at(options.id - 1) = &peer;
    const net::monotonic_time begun = self.here().now();
    const subscription watching = peer.on_change(
        [&](const change&) {
            its.arrived = unstable::objects(peer).size();
            its.time = self.here().now() - begun;
        },
        change_source::remote);
    co_await peer.run();
}

[[nodiscard]] course join_over(std::uint64_t bytes_per_second, link_compression first,
                               link_compression second) {
    course its{.compression = {first, second}};
    net::sim::plan options;
    options.bytes_per_second = bytes_per_second;
    net::sim::world all(1, options);
    for (int each = 0; each < 2; ++each) {
        all.add_node([&its](net::sim::node& self) { return run_compressing_node(self, its); });
    }
    BOOST_TEST_REQUIRE(all.run_until([&] { return its.arrived == objects; }, 10min));
    for (std::size_t each = 0; each < 2; ++each) {
        its.packing.at(each) = its.nodes.at(each)->status().links.at(0).packing;
    }
    return its;
}

} // namespace

BOOST_AUTO_TEST_CASE(each_side_chooses_the_compression_of_its_own_frames) {
    const course seen = join_over(10'000'000, link_compression::zlib, link_compression::automatic);
    BOOST_TEST((seen.packing[0].method == codec::compression::zlib));
    BOOST_TEST(3 * seen.packing[0].compressed_bytes < seen.packing[0].raw_bytes);
    BOOST_TEST(seen.packing[1].raw_bytes == 0U);
}

BOOST_AUTO_TEST_CASE(a_node_without_compression_gets_no_compressed_frames) {
    testing::sim_lab lab;
    testing::sim_peer& one = lab.add(testing::sim_lab::options(1));
    testing::sim_peer& two = lab.add(testing::sim_lab::options(2, {"10.0.0.1:7000"}));
    one.options.links.compression = link_compression::zlib;
    two.options.links.compression = link_compression::none;
    lab.all.run_for(1s);
    BOOST_TEST(one->status().links.at(0).packing.raw_bytes == 0U);
    BOOST_TEST(!two.has_said("compression"));
}

BOOST_AUTO_TEST_CASE(the_automatic_compression_shortens_the_start_of_a_node_on_a_slow_network) {
    const course plain = join_over(4'000'000, link_compression::none, link_compression::none);
    const course automatic = join_over(4'000'000, link_compression::automatic, link_compression::automatic);
    BOOST_TEST_MESSAGE("simulated ms without compression: " << plain.time / 1ms
                                                            << ", with: " << automatic.time / 1ms);
    BOOST_TEST(2 * automatic.time < plain.time);
    // Simulated time does not pass while a node computes, so each run takes the same time.
    const course again = join_over(4'000'000, link_compression::automatic, link_compression::automatic);
    BOOST_TEST((again.time == automatic.time));
}

BOOST_AUTO_TEST_CASE(without_compression_the_size_of_a_batch_does_not_reveal_similar_values) {
    // Returns the bytes that a node sends for `guess`, directly after it has sent a secret.
    const auto bytes_for = [](link_compression compression, const std::string& guess) {
        testing::sim_lab lab;
        node_options options = testing::sim_lab::options(1);
        options.links.compression = compression;
        testing::sim_peer& one = lab.add(options);
        lab.add(testing::sim_lab::options(2, {"10.0.0.1:7000"}));
        lab.all.run_for(2500ms);
        one->open<texts>("a").update([](auto set) { set.add(std::string(32, 's')); });
        lab.all.run_for(1ms);
        const std::uint64_t before = one->status().links.at(0).sent_bytes;
        one->open<texts>("b").update([&](auto set) { set.add(guess); });
        lab.all.run_for(1ms);
        return one->status().links.at(0).sent_bytes - before;
    };
    const std::string right(32, 's');
    const std::string wrong(32, 'w');
    BOOST_TEST(bytes_for(link_compression::none, right) == bytes_for(link_compression::none, wrong));
    BOOST_TEST(bytes_for(link_compression::automatic, right) < bytes_for(link_compression::automatic, wrong));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
