// Hostile or broken peers cannot disturb other links, and the memory that they can use is bounded.
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/net/connect.hpp>
#include <phoenix/net/stream.hpp>

#include "node_lab.hpp"
#include "relay.hpp"
#include "transport/handshake.hpp"

#include <random>
#include <span>
#include <system_error>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(strangers)

namespace {

using namespace std::chrono_literals;

std::vector<std::byte> bytes_of(const codec::frame& frame) {
    return {frame.bytes().begin(), frame.bytes().end()};
}

codec::hello hello_of_a_stranger() {
    codec::hello mine;
    mine.cluster = "lab";
    mine.node = 99;
    mine.incarnation = 1;
    mine.nonce.fill(std::byte{7});
    mine.features = codec::hello_feature::encryption;
    return mine;
}

/// Sends bytes, and waits until the node closes the connection. Returns its last `bye`, with code 999 if it sent none.
net::task<codec::bye> say(net::endpoint where, std::vector<std::byte> words) {
    net::stream talk = co_await net::connect(where);
    codec::bye heard{999, {}, 0};
    codec::frame_reader reader{codec::limits{}};
    try {
        co_await talk.write(words);
        for (;;) {
            const auto data = co_await talk.read_some();
            if (data.empty()) {
                break;
            }
            reader.feed(data, [&](const codec::received_frame& frame) {
                if (frame.kind() == codec::frame_kind::bye) {
                    heard = codec::decode<codec::bye>(frame.payload(), {});
                }
            });
        }
    } catch (const std::system_error& e) {
        if (net::is_canceled(e.code())) {
            throw;
        }
        // A reset also counts as closing the connection.
    }
    co_return heard;
}

constexpr net::nanoseconds short_deadline = 100ms;

/// Like say(), but repeats an exchange that has outlasted the node's handshake deadline, as it may on a busy machine.
net::task<codec::bye> say_in_time(net::endpoint where, std::vector<std::byte> words) {
    net::loop& here = co_await net::this_loop();
    for (int attempts_left = 10;; --attempts_left) {
        const net::monotonic_time began = here.backend().now();
        codec::bye heard = co_await say(where, words);
        if (here.backend().now() - began < short_deadline || attempts_left == 1) {
            co_return heard;
        }
    }
}

/// Returns the options of a node that soon gives up on a silent peer.
node_options impatient_node(node_id id) {
    node_options options = options_of_node(id);
    options.links.handshake_deadline = short_deadline;
    options.links.silence_max = 200ms;
    return options;
}

void check_reason(const codec::bye& heard, close_reason why) {
    BOOST_TEST(heard.code == static_cast<std::uint16_t>(why), heard.code << ": " << heard.text);
}

net::task<> wrong_words(node_lab& here, node_log& log) {
    node_options options = options_of_node(1);
    options.links.handshake_deadline = short_deadline;
    loopback_node& a = here.start(options);
    loopback_node& b = here.start(2, {&a});
    here.expect("linked", [&] { return a.links() == 1 && b.links() == 1; });
    co_await here.expected();
    const net::endpoint door = *a->local_endpoint();

    std::vector<std::byte> noise(1000);
    std::mt19937 random(1);
    for (std::byte& each : noise) {
        each = static_cast<std::byte>(random());
    }
    codec::bye heard = co_await say_in_time(door, noise);
    check_reason(heard, close_reason::protocol_violation);

    const std::vector<std::byte> hello = bytes_of(codec::encode(hello_of_a_stranger()));
    std::vector<std::byte> wrong_crc = hello;
    wrong_crc.back() ^= std::byte{1};
    wrong_crc[20] ^= std::byte{1};
    heard = co_await say_in_time(door, wrong_crc);
    check_reason(heard, close_reason::protocol_violation);

    // A frame of 1 GiB is refused as soon as its header has arrived.
    std::vector<std::byte> long_header = hello;
    long_header.resize(16);
    codec::frame_header header = codec::frame_header::read(long_header.data());
    header.length = 1U << 30;
    header.raw_length = 1U << 30;
    header.write(long_header.data());
    heard = co_await say_in_time(door, long_header);
    check_reason(heard, close_reason::protocol_violation);

    const std::vector<std::byte> truncated(hello.begin(), hello.end() - 8);
    heard = co_await say(door, truncated);
    check_reason(heard, close_reason::too_slow);
    const std::vector<std::byte> nothing;
    heard = co_await say(door, nothing);
    check_reason(heard, close_reason::too_slow);
    heard = co_await say(door, hello);
    check_reason(heard, close_reason::too_slow);

    codec::hello later = hello_of_a_stranger();
    later.wire_min = codec::wire_version_max + 1;
    later.wire_max = later.wire_min;
    heard = co_await say_in_time(door, bytes_of(codec::encode(later)));
    check_reason(heard, close_reason::wire_version);
    codec::hello elsewhere = hello_of_a_stranger();
    elsewhere.cluster = "coffee";
    heard = co_await say_in_time(door, bytes_of(codec::encode(elsewhere)));
    check_reason(heard, close_reason::other_cluster);
    codec::hello same = hello_of_a_stranger();
    same.node = 1;
    heard = co_await say_in_time(door, bytes_of(codec::encode(same)));
    check_reason(heard, close_reason::own_node);

    std::vector<std::byte> guessed = hello;
    const std::vector<std::byte> proof = bytes_of(codec::encode(codec::proof{}));
    guessed.insert(guessed.end(), proof.begin(), proof.end());
    heard = co_await say_in_time(door, guessed);
    check_reason(heard, close_reason::wrong_proof);
    // The stranger sends a report before it has proved that it knows the secret.
    std::vector<std::byte> impatient = hello;
    const std::vector<std::byte> report = bytes_of(codec::encode(codec::ack{}));
    impatient.insert(impatient.end(), report.begin(), report.end());
    heard = co_await say_in_time(door, impatient);
    check_reason(heard, close_reason::protocol_violation);

    BOOST_TEST(a.links() == 1U);
    b.count();
    here.expect("a change arrives over the link", [&] { return a.counted() == 1; });
    co_await here.expected();
    BOOST_TEST(a->status().sessions.refused >= 9U);
    BOOST_TEST(log.has("wrong proof"));
    BOOST_TEST(log.has("no common version"));
}

net::task<> slow_strangers(node_lab& here, node_log&) {
    node_options options = options_of_node(1);
    options.tuning.session.unauthenticated_max = 8;
    options.links.handshake_deadline = 1min;
    loopback_node& a = here.start(options);
    std::vector<net::stream> silent;
    for (int i = 0; i < 100; ++i) {
        net::stream one = co_await net::connect(*a->local_endpoint());
        silent.push_back(std::move(one));
    }
    loopback_node& b = here.start(2, {&a});
    here.expect("a peer is linked despite the silent connections", [&] { return b.links() == 1; });
    co_await here.expected();
    BOOST_TEST(a->status().sessions.evicted >= 92U);
    // The node has closed the oldest connections.
    for (net::stream& each : std::span(silent).first(92)) {
        try {
            for (;;) {
                const auto data = co_await each.read_some();
                if (data.empty()) {
                    break;
                }
            }
        } catch (const std::system_error&) {
            // The node has reset the connection.
        }
    }
    BOOST_TEST(b.links() == 1U);
}

net::task<> wrong_secret(node_lab& here, node_log& log) {
    loopback_node& a = here.start(1);
    node_options options = options_of_node(2);
    options.peers = {a.address()};
    options.secret = "another secret of length";
    loopback_node& b = here.start(options);
    here.expect("refused", [&] { return log.has("does not accept the secret"); });
    co_await here.expected();
    BOOST_TEST(a.links() == 0U);
    BOOST_TEST(b.links() == 0U);
}

net::task<> replayed(node_lab& here, node_log&) {
    loopback_node& a = here.start(1);
    relay between(here.loop(), *a->local_endpoint());
    node_options options = options_of_node(2);
    options.peers = {between.address()};
    loopback_node& b = here.start(options);
    b.count();
    here.expect("linked", [&] { return a.counted() == 1; });
    co_await here.expected();
    const std::vector<std::byte> recorded = between.said().at(0);
    const codec::bye heard = co_await say(*a->local_endpoint(), recorded);
    check_reason(heard, close_reason::wrong_proof);
    BOOST_TEST(a.links() == 1U);
    co_await between.stop();
}

net::task<> half_open(node_lab& here, node_log& log) {
    node_options options = impatient_node(1);
    options.members = {1}; // a later founding would replace the link
    loopback_node& a = here.start(options);
    relay between(here.loop(), *a->local_endpoint());
    options = impatient_node(2);
    options.peers = {between.address()};
    loopback_node& b = here.start(options);
    here.expect("linked", [&] { return a.links() == 1 && b.links() == 1; });
    co_await here.expected();
    between.swallow(true);
    a.count(1);
    b.count(10);
    here.expect("both nodes have closed the dead link", [&] { return a.links() == 0 && b.links() == 0; });
    co_await here.expected();
    BOOST_TEST(log.has("nothing came from the peer"));
    between.swallow(false);
    here.expect("healed", [&] { return a.counted() == 11 && b.counted() == 11; });
    co_await here.expected();
    co_await between.stop();
}

net::task<> slow_reader(node_lab& here, node_log&) {
    node_options first = impatient_node(1);
    // Node 2 must have no other way than through `between`.
    first.address = "";
    first.tuning.session.splices_max = 0;
    first.tuning.session.stream.send_buffer_bytes = 4096;
    first.tuning.delta.frames.frame_bytes_max = 128U * 1024;
    first.tuning.delta.window_bytes = 256UL * 1024;
    first.tuning.delta.transfer_window_bytes = 128UL * 1024;
    first.tuning.delta.buffer_bytes_max = 1024UL * 1024;
    loopback_node& a = here.start(first);
    relay between(here.loop(), *a->local_endpoint());
    node_options options = impatient_node(2);
    options.peers = {between.address()};
    options.address = "";
    options.tuning.delta = first.tuning.delta;
    loopback_node& b = here.start(options);
    node_options third = options_of_node(3);
    third.peers = {a.address()};
    third.address = "";
    third.tuning.delta = first.tuning.delta;
    loopback_node& c = here.start(third);
    here.expect("linked", [&] { return a.links() == 2 && b.links() == 1; });
    co_await here.expected();
    between.swallow(true);
    std::size_t queued_most = 0;
    for (int i = 0; i < 300; ++i) {
        a.add(std::to_string(i) + std::string(20'000, 'x'));
        co_await net::yield();
        for (const link_status& each : a->status().links) {
            queued_most = std::max(queued_most, each.queued_bytes);
        }
    }
    // The limit is far below the six megabytes that were written.
    BOOST_TEST(queued_most <= first.tuning.delta.window_bytes + first.tuning.delta.transfer_window_bytes +
                                  2 * first.tuning.delta.frames.frame_bytes_max);
    here.expect("node 3 has received everything, and the link to node 2 was closed",
                [&] { return c->open<names>("guests")->size() == 300 && a.links() == 1; });
    co_await here.expected();
    between.swallow(false);
    here.expect("node 2 receives everything once its link works again",
                [&] { return b->open<names>("guests")->size() == 300; });
    co_await here.expected();
    co_await between.stop();
}

} // namespace

BOOST_AUTO_TEST_CASE(invalid_input_ends_the_connection_with_a_reason_and_does_not_disturb_other_links) {
    on_each_driver(wrong_words);
}

BOOST_AUTO_TEST_CASE(slow_strangers_do_not_keep_a_peer_from_connecting) {
    on_each_driver(slow_strangers);
}

BOOST_AUTO_TEST_CASE(a_node_with_a_different_secret_is_refused) {
    on_each_driver(wrong_secret);
}

BOOST_AUTO_TEST_CASE(a_replayed_handshake_is_refused) {
    on_each_driver(replayed);
}

BOOST_AUTO_TEST_CASE(trap_half_open_a_peer_that_vanished_is_noticed_by_deadline) {
    on_each_driver(half_open);
}

BOOST_AUTO_TEST_CASE(trap_slow_reader_costs_a_bounded_amount_of_memory) {
    on_each_driver(slow_reader);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
