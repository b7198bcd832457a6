// Automatic compression on simulated networks: it must help where the network is slow, and cost nothing elsewhere.
#include <phoenix/codec/detail/compressor.hpp>

#include "transport/compression_choice.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(compression_choice_test)

namespace {

using namespace std::chrono_literals;

constexpr double mb = 1e6;
constexpr net::nanoseconds step = 1ms;

/// A model of a node that always has data to send, and of its network. All speeds are in bytes per second.
struct connection {
    double network = 0;
    /// The speed at which the node makes frames, without and with compression.
    double plain = 0;
    double packing = 0;
    double ratio = 4;

    compression_choice choice{link_compression::automatic, ~0U, 64 * 1024};
    net::monotonic_time now{1h};
    double raw = 0;
    transport_progress progress = {};
    net::nanoseconds packed_time{0};
    net::nanoseconds observed_every{0};
    net::monotonic_time observed{};

    void run_for(net::nanoseconds time) {
        for (const net::monotonic_time end = now + time; now < end; now += step) {
            pass_step();
        }
    }

    [[nodiscard]] bool is_compressing() const noexcept { return choice.method() != codec::compression::none; }

private:
    void pass_step() {
        const double seconds = std::chrono::duration<double>(step).count();
        const double shrinks = is_compressing() ? ratio : 1;
        const double made = is_compressing() ? packing : plain;
        const double sent = std::min(made / shrinks, network) * seconds;
        packed_time += is_compressing() ? step : 0ms;
        raw += sent * shrinks;
        progress.delivered_bytes += static_cast<std::uint64_t>(sent);
        progress.waiting_bytes = made / shrinks > network ? 100'000 : 0;
        progress.written_bytes = progress.delivered_bytes + progress.waiting_bytes;
        progress.bytes_a_second = static_cast<std::uint64_t>(network);
        const auto raw_bytes = static_cast<std::uint64_t>(raw);
        if (now - observed >= observed_every && choice.is_due(now, raw_bytes)) {
            observed = now;
            choice.observe(now, raw_bytes, progress);
            if (choice.wants_sample()) {
                choice.try_methods(sample(), [this] { return now; });
            }
        }
    }

    [[nodiscard]] static std::span<const std::byte> sample() {
        static const std::string text = [] {
            std::string made;
            for (int number = 0; made.size() < 60'000; ++number) {
                made += R"({"id":)" + std::to_string(number * 7919 % 100'003) +
                        R"(,"country":"NO","active":true})";
            }
            return made;
        }();
        return std::as_bytes(std::span(text));
    }
};

} // namespace

BOOST_AUTO_TEST_CASE(a_slow_network_gets_compressed_frames_within_a_tenth_of_a_second) {
    connection slow{.network = 12 * mb, .plain = 300 * mb, .packing = 200 * mb};
    slow.run_for(100ms);
    BOOST_TEST(slow.is_compressing());
    slow.run_for(900ms);
    BOOST_TEST(slow.raw > 40 * mb);
    // From now on, all frames are compressed.
    slow.packed_time = {};
    slow.run_for(10s);
    BOOST_TEST((slow.packed_time == 10s));
}

BOOST_AUTO_TEST_CASE(a_network_that_is_faster_than_the_node_gets_plain_frames) {
    connection fast{.network = 1200 * mb, .plain = 300 * mb, .packing = 200 * mb};
    fast.run_for(10s);
    BOOST_TEST((fast.packed_time == 0s));
}

BOOST_AUTO_TEST_CASE(methods_that_bring_no_gain_cost_less_than_two_percent) {
    // The peer is busy, so compression is slower in practice than the trials on sample data predict.
    connection misleading{.network = 100 * mb, .plain = 300 * mb, .packing = 60 * mb};
    misleading.run_for(20s);
    BOOST_TEST(misleading.packed_time > 0s);
    BOOST_TEST(misleading.raw > 0.98 * 100 * mb * 20);
}

BOOST_AUTO_TEST_CASE(compression_ends_when_the_network_is_no_longer_busy) {
    connection link{.network = 12 * mb, .plain = 300 * mb, .packing = 200 * mb};
    link.run_for(1s);
    BOOST_TEST(link.is_compressing());
    link.plain = link.packing = 1 * mb;
    link.run_for(1s);
    BOOST_TEST(!link.is_compressing());
    // Compression also ends after a pause.
    link.plain = link.packing = 300 * mb;
    link.run_for(1s);
    BOOST_TEST(link.is_compressing());
    link.now += 10s;
    link.run_for(step);
    BOOST_TEST(!link.is_compressing());
}

BOOST_AUTO_TEST_CASE(a_network_that_becomes_faster_is_measured_again) {
    connection link{.network = 12 * mb, .plain = 300 * mb, .packing = 200 * mb};
    link.run_for(1s);
    BOOST_TEST(link.is_compressing());
    link.network = 1200 * mb;
    link.run_for(3s);
    BOOST_TEST(!link.is_compressing());
}

BOOST_AUTO_TEST_CASE(a_network_with_slow_writes_is_not_mistaken_for_an_idle_one) {
    connection link{.network = 0.5 * mb, .plain = 300 * mb, .packing = 200 * mb};
    link.observed_every = 700ms;
    link.run_for(5s);
    BOOST_TEST(link.is_compressing());
}

BOOST_AUTO_TEST_CASE(a_forced_method_is_used_if_the_peer_has_it) {
    const std::uint32_t zlib_alone = 1U << static_cast<unsigned>(codec::compression::zlib);
    const auto method_of = [](link_compression method, std::uint32_t methods) {
        return compression_choice(method, methods, 64 * 1024).method();
    };
    BOOST_TEST((method_of(link_compression::zlib, zlib_alone) == codec::compression::zlib));
    BOOST_TEST((method_of(link_compression::snappy, ~0U) == codec::compression::snappy));
    BOOST_TEST((method_of(link_compression::zstd, zlib_alone) == codec::compression::none));
    BOOST_TEST((method_of(link_compression::none, ~0U) == codec::compression::none));
}

BOOST_AUTO_TEST_CASE(snappy_is_never_chosen_automatically) {
    connection slow{.network = 12 * mb, .plain = 300 * mb, .packing = 200 * mb};
    slow.choice = compression_choice(link_compression::automatic,
                                     1U << static_cast<unsigned>(codec::compression::snappy), 64 * 1024);
    slow.run_for(5s);
    BOOST_TEST(!slow.is_compressing());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
