// Nodes that compress their links, on simulated machines.
#include <phoenix/codec/detail/compressor.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"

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

/// Node 1 has many objects. Node 2 dials it.
[[nodiscard]] course join_over(std::uint64_t bytes_per_second, link_compression first,
                               link_compression second) {
    course its;
    net::sim::plan network;
    network.bytes_per_second = bytes_per_second;
    testing::test_cluster cluster(1, network);
    for (const link_compression compression : {first, second}) {
        testing::test_node& added = cluster.add();
        added.options.cluster = "compressed";
        added.options.links.compression = compression;
        added.types = {};
        added.types.add<texts>("texts");
        added.on_start = [&added, &its](node& peer) {
            for (std::size_t at = 0; added.options.id == 1 && at < objects; ++at) {
                peer.open<texts>(std::to_string(at)).update([at](auto set) { set.add(some_json(at)); });
            }
            const auto measure = [&added, &its, begun = added.machine().here().now()](const change&) {
                its.arrived = unstable::objects(*added).size();
                its.time = added.machine().here().now() - begun;
            };
            added.keep<subscription>(peer.on_any_change(measure, change_source::remote));
        };
    }
    cluster.await([&] { return its.arrived == objects; }, 10min);
    its.packing = {cluster[1]->status().links.at(0).packing, cluster[2]->status().links.at(0).packing};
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
    testing::test_cluster lab;
    testing::test_node& one = lab.add(testing::test_cluster::options(1));
    testing::test_node& two = lab.add(testing::test_cluster::options(2, {"10.0.0.1:7000"}));
    one.options.links.compression = link_compression::zlib;
    two.options.links.compression = link_compression::none;
    lab.world.run_for(1s);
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

BOOST_AUTO_TEST_CASE(on_a_fast_network_the_size_of_a_batch_does_not_reveal_similar_values) {
    const std::string right = "Zq7kW2xbN9vHs4LpT6mYc1RfD8gJe3Ua";
    const std::string wrong = "o5XiB0nKtE7wQz2MhV9yAr4SdG1lPu6C";
    // Returns the bytes that a node sends for `guess`, directly after it has sent a secret.
    const auto bytes_for = [&](link_compression compression, const std::string& guess) {
        testing::test_cluster lab;
        node_options options = testing::test_cluster::options(1);
        options.links.compression = compression;
        testing::test_node& one = lab.add(options);
        lab.add(testing::test_cluster::options(2, {"10.0.0.1:7000"}));
        lab.world.run_for(2500ms);
        one->open<texts>("a").update([&](auto set) { set.add(right); });
        lab.world.run_for(1ms);
        const std::uint64_t before = one->status().links.at(0).sent_bytes;
        one->open<texts>("b").update([&](auto set) { set.add(guess); });
        lab.world.run_for(1ms);
        return one->status().links.at(0).sent_bytes - before;
    };
    BOOST_TEST(bytes_for(link_compression::none, right) == bytes_for(link_compression::none, wrong));
    BOOST_TEST(bytes_for(link_compression::automatic, right) ==
               bytes_for(link_compression::automatic, wrong));
    BOOST_TEST(bytes_for(link_compression::zlib, right) < bytes_for(link_compression::zlib, wrong));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
