// Sessions that compress their frames: peers get the same frames in the same order, and control frames stay fast.
#include <phoenix/codec/detail/compressor.hpp>
#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>

#include "lone_session.hpp"
#include "simulated.hpp"
#include "transport/frame_compressor.hpp"
#include "transport/session.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstddef>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(frame_compression_test)

namespace {

using namespace std::chrono_literals;

[[nodiscard]] session_options packing_with(link_compression method) {
    session_options made;
    made.compression = method;
    return made;
}

[[nodiscard]] std::vector<link_compression> forced_methods() {
    std::vector<link_compression> made;
    for (const auto each :
         {link_compression::zlib, link_compression::lz4, link_compression::snappy, link_compression::zstd}) {
        if (codec::is_supported(static_cast<codec::compression>(static_cast<int>(each) - 1))) {
            made.push_back(each);
        }
    }
    return made;
}

/// Returns the texts of the next frames. Long texts are shortened to their first character and their size.
net::task<std::string> next_texts(lone_session& one, int count) {
    std::string found;
    for (; count > 0; --count) {
        const codec::frame sent = co_await one.next_sent();
        const std::string text = sent.empty() ? "nothing" : text_of(sent);
        found += (text.size() < 20 ? text : text.substr(0, 1) + std::to_string(text.size())) + " ";
    }
    co_return found;
}

net::task<> compress(net::loop& here) {
    for (const link_compression method : forced_methods()) {
        lone_session one(here, packing_with(method), 1 << 20, codec::supported_compressions());
        one.peer().accept_compressed(session_options().compression_window_bytes);
        one->send(bulk("1"));
        one->send(bulk(std::string(300'000, 'x')));
        one->send(bulk("2"));
        one->send(control("ack"));
        const std::string texts = co_await next_texts(one, 4);
        BOOST_TEST(texts == "ack 1 x300000 2 ");
        BOOST_TEST(one.peer().decompressed_bytes() > 300'000U);
        BOOST_TEST(one->packing().raw_bytes == one.peer().decompressed_bytes());
        BOOST_TEST(10 * one->packing().compressed_bytes < one->packing().raw_bytes);
        BOOST_TEST(one->queued_bytes() == 0U);
        co_await one.stop();
    }
}

net::task<> send_plain(net::loop& here) {
    // The peer accepts no compression, or was built without this method.
    for (const std::uint32_t peers : {0U, 1U << static_cast<unsigned>(codec::compression::snappy)}) {
        lone_session one(here, packing_with(link_compression::zlib), 1 << 20, peers);
        one->send(bulk("plain"));
        const codec::frame sent = co_await one.next_sent();
        BOOST_TEST((sent.kind() == codec::frame_kind::batch));
        BOOST_TEST(text_of(sent) == "plain");
        BOOST_TEST(one->packing().raw_bytes == 0U);
        co_await one.stop();
    }
}

/// The transport is full, so the rest of a large frame waits.
net::task<> overtake_rest(net::loop& here) {
    lone_session one(here, packing_with(link_compression::snappy), 100, codec::supported_compressions());
    one.peer().accept_compressed(session_options().compression_window_bytes);
    one->send(bulk(std::string(1'000'000, 'x')));
    one->send(bulk("next"));
    co_await net::sleep_for(1ms);
    one->send(control("urgent"));
    const std::string texts = co_await next_texts(one, 3);
    BOOST_TEST(texts == "urgent x1000000 next ");
    co_await one.stop();
}

net::task<> keep_control_order(net::loop& here) {
    lone_session one(here, packing_with(link_compression::zlib), 1 << 20, codec::supported_compressions());
    one.peer().accept_compressed(session_options().compression_window_bytes);
    one->send(control(std::string(100'000, 'x')));
    one->send(control("next"));
    const std::string texts = co_await next_texts(one, 2);
    BOOST_TEST(texts == "x100000 next ");
    co_await one.stop();
}

net::task<> negotiate_compact_acks(net::loop& here) {
    codec::ack report;
    for (std::uint64_t node = 1; node <= 10; ++node) {
        report.has.push_back({{node, 1}, 1});
    }
    for (const link_compression own : {link_compression::automatic, link_compression::none}) {
        for (const std::uint32_t peers : {codec::compact_acks_bit, codec::supported_compressions()}) {
            lone_session one(here, packing_with(own), 1 << 20, peers);
            one->send(codec::encode(report));
            const codec::frame sent = co_await one.next_sent();
            const bool is_agreed = own != link_compression::none && peers == codec::compact_acks_bit;
            BOOST_TEST(codec::to_string(sent.kind()) == (is_agreed ? "compact_ack" : "ack"));
            co_await one.stop();
        }
    }
}

net::task<> expect_bye(net::loop& here, link_compression own, codec::frame wrong, const char* reason) {
    lone_session one(here, packing_with(own));
    co_await one.peer().write(wrong);
    const codec::frame sent = co_await one.next_sent();
    BOOST_TEST_REQUIRE((!sent.empty() && sent.kind() == codec::frame_kind::bye), reason);
    const auto bye = codec::decode<codec::bye>(sent.payload(), {});
    BOOST_TEST((close_reason{bye.code} == close_reason::protocol_violation));
    BOOST_TEST(bye.text.contains(reason), bye.text);
    const std::exception_ptr end = co_await one.ended();
    BOOST_TEST(failure_as<session_closed>(end).has_value());
    BOOST_TEST(one.received_texts.empty());
}

net::task<> refuse_compressed(net::loop& here) {
    frame_compressor packer(codec::compression_window_min, 4096);
    packer.add(control("a text that repeats"));
    const codec::frame first = packer.pack(codec::compression::zlib);
    packer.add(control("a text that repeats"));
    const codec::frame second = packer.pack(codec::compression::zlib);
    const codec::frame compact = frame_of(codec::frame_kind::compact_ack, "3");
    co_await expect_bye(here, link_compression::automatic, second, "compressed with zlib");
    co_await expect_bye(here, link_compression::automatic, compact, "compact_ack.phase");
    co_await expect_bye(here, link_compression::none, first, "found a frame of kind packed");
    co_await expect_bye(here, link_compression::none, compact, "found a frame of kind compact_ack");
}

net::task<> say_goodbye(net::loop& here) {
    lone_session one(here, packing_with(link_compression::zlib), 100, codec::supported_compressions());
    one.peer().accept_compressed(session_options().compression_window_bytes);
    one->send(bulk(std::string(1'000'000, 'x')));
    co_await net::sleep_for(1ms);
    one->end(session_closed(close_reason::leaving, "enough"));
    const codec::frame sent = co_await one.next_sent();
    BOOST_TEST_REQUIRE(!sent.empty());
    BOOST_TEST((sent.kind() == codec::frame_kind::bye));
    BOOST_TEST(codec::decode<codec::bye>(sent.payload(), {}).text == "enough");
    const std::exception_ptr end = co_await one.ended();
    BOOST_TEST((end != nullptr));
}

net::task<> receive_packed(net::loop& here) {
    lone_session one(here);
    frame_compressor packer(codec::compression_window_min, 4096);
    packer.add(control("a"));
    packer.add(bulk(std::string(10'000, 'b')));
    while (!packer.empty()) {
        const codec::frame packed = packer.pack(codec::compression::zlib);
        co_await one.peer().write(packed);
    }
    co_await net::sleep_for(1ms);
    BOOST_TEST((one.received_texts == std::vector<std::string>{"a", std::string(10'000, 'b')}));
    co_await one.stop();
}

/// Until a peer has proved that it knows the secret, it cannot make this node decompress anything.
net::task<> pack_too_early(net::loop& /*here*/) {
    auto [near, far] = memory_transport::connect(1 << 20);
    frame_stream sender(std::move(near), codec::limits());
    frame_stream stranger(std::move(far), codec::limits());
    frame_compressor packer(codec::compression_window_min, 4096);
    packer.add(control("a"));
    const codec::frame packed = packer.pack(codec::compression::zlib);
    co_await sender.write(packed);
    const auto received = co_await stranger.read();
    BOOST_TEST_REQUIRE(received.has_value());
    BOOST_TEST((received->kind() == codec::frame_kind::packed));
    BOOST_TEST(stranger.decompressed_bytes() == 0U);
}

} // namespace

BOOST_AUTO_TEST_CASE(compression_does_not_change_the_order_of_frames) {
    run_simulated(&compress);
}

BOOST_AUTO_TEST_CASE(frames_are_not_compressed_for_a_peer_that_lacks_the_method) {
    run_simulated(&send_plain);
}

BOOST_AUTO_TEST_CASE(control_frames_overtake_the_rest_of_a_large_frame) {
    if (codec::is_supported(codec::compression::snappy)) {
        run_simulated(&overtake_rest);
    }
}

BOOST_AUTO_TEST_CASE(a_control_frame_does_not_overtake_the_rest_of_another) {
    run_simulated(&keep_control_order);
}

BOOST_AUTO_TEST_CASE(compact_acks_are_used_only_if_both_sides_allow_them) {
    run_simulated(&negotiate_compact_acks);
}

BOOST_AUTO_TEST_CASE(a_frame_that_cannot_be_decompressed_gets_a_bye_with_the_reason) {
    run_simulated(&refuse_compressed);
}

BOOST_AUTO_TEST_CASE(a_session_that_ends_within_a_large_frame_still_sends_the_reason) {
    run_simulated(&say_goodbye);
}

BOOST_AUTO_TEST_CASE(packed_frames_of_the_peer_reach_the_receiver) {
    run_simulated(&receive_packed);
}

BOOST_AUTO_TEST_CASE(frames_are_not_decompressed_before_the_handshake_is_complete) {
    run_simulated(&pack_too_early);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
