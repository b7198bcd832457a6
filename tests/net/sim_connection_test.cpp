#include <phoenix/net/connect.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/stream.hpp>

#include <boost/test/unit_test.hpp>

#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <system_error>

BOOST_AUTO_TEST_SUITE(sim_connection_test)

namespace {

using namespace phoenix::net;
using namespace std::chrono_literals;

constexpr std::uint16_t port = 7000;

struct side {
    std::size_t bytes = 0;
    /// Unset while the connection is open. An error code of 0 means a normal end.
    std::optional<std::error_code> ended;
};

stream_options impatient(std::chrono::milliseconds patience = 500ms) {
    stream_options options;
    options.user_timeout = patience;
    return options;
}

task<> read_to_end(stream& peer, side& own) {
    try {
        for (;;) {
            const auto data = co_await peer.read_some();
            if (data.empty()) {
                break;
            }
            own.bytes += data.size();
        }
        own.ended = std::error_code();
    } catch (const std::system_error& e) {
        own.ended = e.code();
    }
}

task<> accept_and_read(sim::node& self, endpoint at, side& own) {
    listener door(self.here(), at);
    stream peer = co_await door.accept();
    co_await read_to_end(peer, own);
}

task<> dial(endpoint to, side& own) {
    try {
        const stream made = co_await connect(to);
        own.ended = std::error_code();
    } catch (const std::system_error& e) {
        own.ended = e.code();
    }
}

task<> reset_soon(endpoint to) {
    stream peer = co_await connect(to);
    co_await sleep_for(10ms);
    peer.reset();
}

task<> end_soon_and_read(endpoint to, side& own) {
    stream peer = co_await connect(to);
    co_await sleep_for(10ms);
    co_await peer.shutdown_send();
    co_await read_to_end(peer, own);
}

task<> dial_and_read(endpoint to, stream_options options, side& own) {
    stream peer = co_await connect(to, options);
    co_await read_to_end(peer, own);
}

task<> say_and_read(endpoint to, stream_options options, side& own) {
    stream peer = co_await connect(to, options);
    co_await sleep_for(10ms);
    co_await peer.write("is anybody there?");
    co_await read_to_end(peer, own);
}

task<> say_and_stay(endpoint to, stream_options options, side& own) {
    stream peer = co_await connect(to, options);
    co_await sleep_for(10ms);
    co_await peer.write("is anybody there?");
    co_await read_to_end(peer, own);
    co_await sleep_for(24h);
}

task<> say_and_reset_late(endpoint to, stream_options options, side& own) {
    stream peer = co_await connect(to, options);
    co_await sleep_for(10ms);
    co_await peer.write("is anybody there?");
    co_await read_to_end(peer, own);
    co_await sleep_for(1s);
    peer.reset();
}

task<> say_again_and_again(stream& peer, side& own) {
    try {
        for (;;) {
            co_await peer.write("here");
            co_await peer.flush();
            co_await sleep_for(100ms);
        }
    } catch (const std::system_error& e) {
        own.ended = e.code();
    }
}

task<> accept_and_write(sim::node& self, side& own) {
    listener door(self.here(), endpoint::any_v4(port));
    stream peer = co_await door.accept();
    co_await say_again_and_again(peer, own);
}

task<> dial_and_write(endpoint to, stream_options options, side& own) {
    stream peer = co_await connect(to, options);
    co_await say_again_and_again(peer, own);
}

task<> write_in_pieces(endpoint to, int pieces) {
    stream peer = co_await connect(to);
    const std::string text(1'000, 'x');
    for (; pieces > 0; --pieces) {
        co_await peer.write(text);
        co_await peer.flush();
    }
}

task<> write_once(endpoint to, std::size_t bytes) {
    stream peer = co_await connect(to);
    const std::string text(bytes, 'x');
    co_await peer.write(text);
    co_await sleep_for(24h);
}

task<> write_and_reset(endpoint to, std::size_t bytes, nanoseconds after) {
    stream peer = co_await connect(to);
    const std::string text(bytes, 'x');
    co_await peer.write(text);
    co_await sleep_for(after);
    peer.reset();
}

task<> write_until_refused(endpoint to, stream_options options, side& own) {
    stream peer = co_await connect(to, options);
    const std::string text(1'000, 'x');
    try {
        for (;;) {
            co_await peer.write(text);
            co_await peer.flush();
        }
    } catch (const std::system_error& e) {
        own.ended = e.code();
    }
}

task<> answer_late_and_end(sim::node& self, side& own) {
    listener door(self.here(), endpoint::any_v4(port));
    stream peer = co_await door.accept();
    const auto question = co_await peer.read_some();
    own.bytes = question.size();
    co_await sleep_for(1500ms);
    co_await peer.write("yes");
    co_await peer.shutdown_send();
    co_await sleep_for(24h);
}

task<> say_and_read_late(endpoint to, stream_options options, side& own) {
    stream peer = co_await connect(to, options);
    co_await sleep_for(10ms);
    co_await peer.write("is anybody there?");
    co_await sleep_for(5s);
    co_await read_to_end(peer, own);
}

/// Writes and reads after the peer has reset the connection.
task<> write_then_read(sim::node& self, side& own) {
    listener door(self.here(), endpoint::any_v4(port));
    stream peer = co_await door.accept();
    co_await sleep_for(10ms);
    co_await peer.write("thanks");
    co_await sleep_for(2us);
    co_await read_to_end(peer, own);
}

task<> write_on(endpoint to) {
    stream peer = co_await connect(to);
    const std::string text(1'000, 'x');
    for (;;) {
        co_await peer.write(text);
    }
}

sim::plan steady() {
    sim::plan options;
    options.jitter = 0ns;
    options.tail_rate = 0;
    return options;
}

/// A world of two nodes: `server` accepts one connection and reads from it, and `client` has no program.
struct two {
    explicit two(const sim::plan& options = steady(), endpoint at = endpoint::any_v4(port))
        : all(1, options),
          server(all.add_node([this, at](sim::node& self) { return accept_and_read(self, at, reader); })),
          client(all.add_node()) {
        all.run_for(1ms);
    }

    [[nodiscard]] endpoint to() const { return server.address().with_port(port); }

    side reader;
    side dialler;
    sim::world all;
    sim::node& server;
    sim::node& client;
};

} // namespace

BOOST_AUTO_TEST_CASE(connecting_times_out_if_the_answer_is_lost) {
    sim::plan options = steady();
    options.latency = 1s;
    options.connect_timeout = 10s;
    two here(options);
    here.client.here().spawn(dial(here.to(), here.dialler));
    here.all.run_for(1500ms);
    here.all.cut(here.server, here.client);
    here.all.run_for(8s);
    BOOST_TEST(!here.dialler.ended.has_value());
    here.all.run_for(1s);
    BOOST_TEST((here.dialler.ended == make_error(ETIMEDOUT)));
}

BOOST_AUTO_TEST_CASE(killing_a_writer_ends_its_connection_like_a_normal_close) {
    sim::plan options = steady();
    options.connection_bytes = 1'000;
    two here(options);
    here.client.here().spawn(write_on(here.to()));
    here.all.run_for(10ms);
    here.all.kill(here.client);
    here.all.run_for(1s);
    BOOST_TEST(here.reader.bytes > 1'000U);
    BOOST_TEST((here.reader.ended == std::error_code()));
}

BOOST_AUTO_TEST_CASE(a_loopback_listener_accepts_only_its_own_machine) {
    two here(steady(), endpoint::loopback_v4(port));
    here.client.here().spawn(dial(here.to(), here.dialler));
    here.all.run_for(1s);
    BOOST_TEST((here.dialler.ended == make_error(ECONNREFUSED)));
    side within;
    here.server.here().spawn(dial(endpoint::loopback_v4(port), within));
    here.all.run_for(1s);
    BOOST_TEST((within.ended == std::error_code()));
}

BOOST_AUTO_TEST_CASE(a_reset_lost_in_a_cut_is_not_resent) {
    two here;
    here.client.here().spawn(reset_soon(here.to()));
    here.all.run_for(5ms);
    here.all.cut(here.server, here.client);
    here.all.run_for(1s);
    here.all.heal(here.server, here.client);
    here.all.run_for(1h);
    // The server sends nothing, so it never learns that the client has reset the connection.
    BOOST_TEST(!here.reader.ended.has_value());
}

BOOST_AUTO_TEST_CASE(a_reset_delayed_by_a_clog_arrives_when_the_clog_ends) {
    two here;
    here.client.here().spawn(reset_soon(here.to()));
    here.all.run_for(5ms);
    here.all.clog(here.client, here.server);
    here.all.run_for(1s);
    BOOST_TEST(!here.reader.ended.has_value());
    here.all.unclog(here.client, here.server);
    here.all.run_for(1ms);
    BOOST_TEST((here.reader.ended == make_error(ECONNRESET)));
}

BOOST_AUTO_TEST_CASE(closing_one_side_of_a_connection_that_the_peer_has_forgotten_causes_a_reset) {
    two here;
    here.client.here().spawn(end_soon_and_read(here.to(), here.dialler));
    here.all.run_for(5ms);
    here.all.lose_power(here.server);
    here.all.run_for(1s);
    here.all.start(here.server);
    here.all.run_for(10s);
    BOOST_TEST((here.dialler.ended == make_error(ECONNRESET)));
}

BOOST_AUTO_TEST_CASE(a_user_timeout_ends_a_connection_without_acknowledgements) {
    two here;
    here.client.here().spawn(say_and_read(here.to(), impatient(), here.dialler));
    here.all.run_for(5ms);
    here.all.cut(here.server, here.client);
    here.all.run_for(500ms);
    BOOST_TEST(!here.dialler.ended.has_value());
    here.all.run_for(10ms);
    BOOST_TEST((here.dialler.ended == make_error(ETIMEDOUT)));
}

BOOST_AUTO_TEST_CASE(a_user_timeout_applies_if_only_the_acknowledgements_are_lost) {
    two here;
    here.client.here().spawn(say_and_read(here.to(), impatient(), here.dialler));
    here.all.run_for(5ms);
    here.all.cut_one_way(here.server, here.client);
    here.all.run_for(500ms);
    BOOST_TEST(here.reader.bytes > 0U);
    BOOST_TEST(!here.dialler.ended.has_value());
    here.all.run_for(10ms);
    BOOST_TEST((here.dialler.ended == make_error(ETIMEDOUT)));
}

BOOST_AUTO_TEST_CASE(a_connection_that_timed_out_does_not_end_cleanly_later) {
    side writer;
    side reader;
    sim::world all(1, steady());
    sim::node& server =
        all.add_node([&writer](sim::node& self) { return answer_late_and_end(self, writer); });
    sim::node& client = all.add_node();
    all.run_for(1ms);
    client.here().spawn(say_and_read_late(server.address().with_port(port), impatient(), reader));
    all.run_for(5ms);
    all.cut_one_way(server, client);
    all.run_for(1s);
    all.heal_one_way(server, client);
    all.run_for(10s);
    BOOST_TEST(writer.bytes > 0U);
    BOOST_TEST((reader.ended == make_error(ETIMEDOUT)));
}

BOOST_AUTO_TEST_CASE(a_reader_is_not_disconnected_for_missing_acknowledgements) {
    side writer;
    side reader;
    sim::plan options = steady();
    options.connection_bytes = 100;
    sim::world all(1, options);
    sim::node& server = all.add_node([&writer](sim::node& self) { return accept_and_write(self, writer); });
    sim::node& client = all.add_node();
    all.run_for(1ms);
    client.here().spawn(dial_and_read(server.address().with_port(port), impatient(), reader));
    all.run_for(5ms);
    all.cut_one_way(client, server);
    all.run_for(10s);
    BOOST_TEST(!reader.ended.has_value());
    const std::size_t before = reader.bytes;
    all.heal_one_way(client, server);
    all.run_for(10s);
    BOOST_TEST(reader.bytes > before + 100);
}

BOOST_AUTO_TEST_CASE(a_reset_is_never_reported_as_a_clean_end) {
    for (std::uint64_t seed = 1; seed <= 300; ++seed) {
        sim::plan options = steady();
        options.late_rate = 500'000;
        sim::world all(seed, options);
        side reader;
        sim::node& server =
            all.add_node([&reader](sim::node& self) { return write_then_read(self, reader); });
        all.add_node().here().spawn(write_and_reset(server.address().with_port(port), 10, 1ms));
        all.run_for(1s);
        BOOST_TEST((reader.ended == make_error(ECONNRESET)), "seed " << seed);
    }
}

BOOST_AUTO_TEST_CASE(an_acknowledgement_before_the_user_timeout_keeps_the_connection) {
    two here;
    here.client.here().spawn(say_and_read(here.to(), impatient(), here.dialler));
    here.all.run_for(5ms);
    here.all.cut_one_way(here.server, here.client);
    here.all.run_for(400ms);
    here.all.heal_one_way(here.server, here.client);
    here.all.run_for(1ms);
    here.all.cut_one_way(here.server, here.client);
    here.all.run_for(10s);
    BOOST_TEST(!here.dialler.ended.has_value());
}

BOOST_AUTO_TEST_CASE(a_machine_resets_a_forgotten_connection_when_it_can_reach_the_peer_again) {
    for (const bool is_clog : {false, true}) {
        two here;
        here.client.here().spawn(say_and_read(here.to(), {}, here.dialler));
        here.all.run_for(5ms);
        here.all.lose_power(here.server);
        here.all.start(here.server);
        here.all.run_for(1ms);
        (here.all.*(is_clog ? &sim::world::clog : &sim::world::cut_one_way))(here.server, here.client);
        here.all.run_for(1s);
        BOOST_TEST(!here.dialler.ended.has_value());
        (here.all.*(is_clog ? &sim::world::unclog : &sim::world::heal_one_way))(here.server, here.client);
        here.all.run_for(2s);
        BOOST_TEST((here.dialler.ended == make_error(ECONNRESET)), "clog: " << is_clog);
    }
}

BOOST_AUTO_TEST_CASE(keepalive_detects_a_dead_peer) {
    stream_options options;
    options.keepalive = keepalive_options{.idle = 10s, .interval = 2s, .count = 3};
    const auto ended_after = [&options](nanoseconds time, auto befalls) {
        two here;
        here.client.here().spawn(dial_and_read(here.to(), options, here.dialler));
        here.all.run_for(5ms);
        befalls(here);
        here.all.run_for(time);
        return here.dialler.ended;
    };
    const auto silence = [](two& here) {
        BOOST_TEST(here.all.silence_connection(here.client, here.server));
    };
    BOOST_TEST(!ended_after(15'900ms, silence).has_value());
    BOOST_TEST((ended_after(16s, silence) == make_error(ETIMEDOUT)));
    // A restarted machine answers the first keepalive probe with a reset.
    const auto restart = [](two& here) {
        here.all.lose_power(here.server);
        here.all.start(here.server);
    };
    BOOST_TEST(!ended_after(9'900ms, restart).has_value());
    BOOST_TEST((ended_after(10s, restart) == make_error(ECONNRESET)));
    BOOST_TEST(!ended_after(1h, [](two&) {}).has_value());
    BOOST_TEST(!ended_after(1h, [](two& here) {
                    here.all.cut(here.client, here.server);
                    here.all.run_for(13s);
                    here.all.heal(here.client, here.server);
                }).has_value());
    // As described in tcp(7), a user timeout overrides the number of keepalive probes.
    options.user_timeout = 13s;
    BOOST_TEST(!ended_after(13'900ms, silence).has_value());
    BOOST_TEST((ended_after(14s, silence) == make_error(ETIMEDOUT)));
}

BOOST_AUTO_TEST_CASE(sending_on_a_connection_that_the_peer_has_given_up_causes_a_reset) {
    side writer;
    side reader;
    sim::world all(1, steady());
    sim::node& server = all.add_node([&writer](sim::node& self) { return accept_and_write(self, writer); });
    sim::node& client = all.add_node();
    all.run_for(1ms);
    client.here().spawn(say_and_stay(server.address().with_port(port), impatient(), reader));
    all.run_for(5ms);
    all.cut(client, server);
    all.run_for(1s);
    BOOST_TEST((reader.ended == make_error(ETIMEDOUT)));
    BOOST_TEST(!writer.ended.has_value());
    all.heal(client, server);
    all.run_for(10s);
    BOOST_TEST((writer.ended == make_error(ECONNRESET)));
}

BOOST_AUTO_TEST_CASE(a_reset_drops_unsent_data) {
    sim::plan options = steady();
    options.bytes_per_second = 1'000;
    two here(options);
    here.client.here().spawn(write_and_reset(here.to(), 10'000, 500ms));
    here.all.run_for(600ms);
    BOOST_TEST(here.reader.bytes > 400U);
    BOOST_TEST(here.reader.bytes < 600U);
    BOOST_TEST((here.reader.ended == make_error(ECONNRESET)));
}

BOOST_AUTO_TEST_CASE(a_peer_that_does_not_read_is_disconnected_after_the_user_timeout) {
    sim::plan options = steady();
    options.connection_bytes = 1'000;
    stream_options patience = impatient(1s);
    const auto ended_after = [&](nanoseconds time, nanoseconds pause) {
        two here(options);
        here.client.here().spawn(write_until_refused(here.to(), patience, here.dialler));
        here.all.run_for(5ms);
        here.all.pause(here.server, pause);
        here.all.run_for(time);
        return here.dialler.ended;
    };
    BOOST_TEST(!ended_after(10s, 900ms).has_value());
    BOOST_TEST(!ended_after(990ms, 10s).has_value());
    BOOST_TEST((ended_after(1010ms, 10s) == make_error(ETIMEDOUT)));
    patience.user_timeout = 0s;
    BOOST_TEST(!ended_after(1h, 2h).has_value());
}

BOOST_AUTO_TEST_CASE(connecting_is_retried_if_the_accepting_machine_restarts) {
    sim::plan options = steady();
    options.latency = 100ms;
    two here(options);
    here.client.here().spawn(dial(here.to(), here.dialler));
    here.all.run_for(150ms);
    here.all.cut(here.server, here.client);
    here.all.run_for(1s);
    here.all.lose_power(here.server);
    here.all.start(here.server);
    here.all.heal(here.server, here.client);
    here.all.run_for(5s);
    BOOST_TEST((here.dialler.ended == std::error_code()));
}

BOOST_AUTO_TEST_CASE(a_loss_of_power_drops_unsent_data) {
    sim::plan options = steady();
    options.bytes_per_second = 1'000;
    const auto read_after = [&options](bool loses_power) {
        two here(options);
        here.client.here().spawn(write_once(here.to(), 10'000));
        here.all.run_for(500ms);
        if (loses_power) {
            here.all.lose_power(here.client);
        }
        here.all.run_for(20s);
        return here.reader.bytes;
    };
    BOOST_TEST(read_after(false) == 10'000U);
    BOOST_TEST(read_after(true) < 1'000U);
}

BOOST_AUTO_TEST_CASE(further_writes_do_not_extend_the_user_timeout) {
    two here;
    here.client.here().spawn(dial_and_write(here.to(), impatient(), here.dialler));
    here.all.run_for(5ms);
    here.all.cut(here.server, here.client);
    here.all.run_for(800ms);
    BOOST_TEST((here.dialler.ended == make_error(ETIMEDOUT)));
}

BOOST_AUTO_TEST_CASE(a_connection_that_recovers_before_the_user_timeout_continues) {
    two here;
    here.client.here().spawn(say_and_read(here.to(), impatient(), here.dialler));
    here.all.run_for(5ms);
    here.all.cut(here.server, here.client);
    here.all.run_for(400ms);
    here.all.heal(here.server, here.client);
    here.all.run_for(10s);
    BOOST_TEST(here.reader.bytes > 0U);
    BOOST_TEST(!here.dialler.ended.has_value());
}

BOOST_AUTO_TEST_CASE(a_connection_that_timed_out_cannot_be_reset_any_more) {
    two here;
    here.client.here().spawn(say_and_reset_late(here.to(), impatient(), here.dialler));
    here.all.run_for(5ms);
    here.all.cut(here.server, here.client);
    here.all.run_for(1s);
    BOOST_TEST((here.dialler.ended == make_error(ETIMEDOUT)));
    here.all.heal(here.server, here.client);
    here.all.run_for(1h);
    // The server sends nothing, so it never learns that the client has given up the connection.
    BOOST_TEST(!here.reader.ended.has_value());
}

BOOST_AUTO_TEST_CASE(new_messages_do_not_delay_earlier_ones) {
    sim::plan options = steady();
    options.latency = 250ms;
    two here(options);
    here.client.here().spawn(dial_and_write(here.to(), {}, here.dialler));
    here.all.run_for(800ms);
    BOOST_TEST(here.reader.bytes > 0U);
}

BOOST_AUTO_TEST_CASE(data_sent_before_a_reset_arrives_before_it) {
    sim::plan options = steady();
    options.latency = 100ms;
    two here(options);
    here.client.here().spawn(write_and_reset(here.to(), 10, 50ms));
    here.all.run_for(320ms);
    BOOST_TEST(here.reader.bytes == 10U);
    BOOST_TEST(!here.reader.ended.has_value());
    here.all.run_for(40ms);
    BOOST_TEST((here.reader.ended == make_error(ECONNRESET)));
}

BOOST_AUTO_TEST_CASE(data_on_a_slow_link_still_arrives_after_the_sender_has_closed) {
    sim::plan options = steady();
    options.connection_bytes = 10'000;
    options.bytes_per_second = 10'000;
    two here(options);
    here.client.here().spawn(write_in_pieces(here.to(), 10));
    here.all.run_for(5s);
    BOOST_TEST(here.reader.bytes == 10'000U);
    BOOST_TEST((here.reader.ended == std::error_code()));
}

BOOST_AUTO_TEST_CASE(reset_connection_resets_both_ends_immediately) {
    for (const bool is_quiet : {true, false}) {
        two here;
        here.client.here().spawn(dial_and_read(here.to(), {}, here.dialler));
        here.all.run_for(5ms);
        if (!is_quiet) {
            here.all.after(500ms, [] {});
        }
        BOOST_TEST(here.all.reset_connection(here.client, here.server));
        const nanoseconds begun = here.all.elapsed();
        BOOST_TEST(here.all.run_until(
            [&here] { return here.dialler.ended.has_value() && here.reader.ended.has_value(); }, 1s));
        BOOST_TEST((here.all.elapsed() - begun < 1ms));
        BOOST_TEST((here.dialler.ended == make_error(ECONNRESET)));
        BOOST_TEST((here.reader.ended == make_error(ECONNRESET)));
    }
}

BOOST_AUTO_TEST_SUITE_END()
