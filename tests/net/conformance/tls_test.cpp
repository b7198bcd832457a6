// A tls_stream behaves like a stream, on every driver. ../tls_handshake_test.cpp tests certificates and options.
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/when_any.hpp>

#include "suite.hpp"
#include "tls_pair.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>

#include <sys/socket.h>

namespace phoenix::net::conformance {

namespace {

using namespace std::chrono_literals;

task<> write_encrypted(tls_stream& to, std::string_view text) {
    co_await to.write(text);
}

task<> read_within(tls_stream& from, std::size_t size, nanoseconds timeout) {
    co_await with_deadline(read_text(from, size), timeout);
}

task<> send_and_end(tls_stream& to, const std::string& text) {
    // Sizes around that of a record, so that gathered and whole records alternate.
    constexpr std::size_t sizes[] = {1, 0, 100, 16'383, 16'384, 16'385, 7, 32'768, 200'000};
    for (std::size_t at = 0, count = 0; at < text.size(); ++count) {
        const std::string_view part = std::string_view(text).substr(at, sizes[count % std::size(sizes)]);
        co_await to.write(part);
        at += part.size();
    }
    co_await to.shutdown_send();
}

task<> both_send_much() {
    loop& here = co_await this_loop();
    tls_options options;
    options.records_per_key = 32;
    listener_options sockets = narrow_listener();
    sockets.accepted.write_limit_bytes = 50'000;
    tls_lab lab(here, options, sockets);
    co_await lab.connect();
    const std::string up = text_of(pattern(600'000, 1));
    const std::string down = text_of(pattern(300'000, 2));
    std::string arrived_up;
    std::string arrived_down;
    co_await when_all(send_and_end(*lab.client, up), send_and_end(*lab.server, down),
                      read_to_end(*lab.server, arrived_up), read_to_end(*lab.client, arrived_down));
    BOOST_TEST((arrived_up == up));
    BOOST_TEST((arrived_down == down));
    const std::error_code late = co_await code_of(write_encrypted(*lab.client, "late"));
    check_code(late, errc::closed);
}

task<> small_writes_share_a_record() {
    loop& here = co_await this_loop();
    tls_lab lab(here);
    co_await lab.greet();
    // The completion of the greeting's send may arrive after the answer.
    co_await lab.client->flush();
    for (int count = 0; count < 100; ++count) {
        BOOST_TEST(lab.client->try_write(bytes_of("0123456789")));
    }
    BOOST_TEST(lab.client->socket().queued_bytes() == 0U);
    const std::string text = co_await read_text(*lab.server, 1000);
    BOOST_TEST(text.ends_with("890123456789"));
    BOOST_TEST(!lab.server->try_read_some());
}

task<> small_writes_stop_at_the_limit() {
    loop& here = co_await this_loop();
    listener_options sockets = narrow_listener();
    sockets.accepted.write_limit_bytes = 20'000;
    tls_lab lab(here, tls_options(), sockets);
    co_await lab.greet();
    for (int count = 0; count < 1'000'000 && lab.client->try_write(bytes_of("0123456789")); ++count) {
    }
    BOOST_TEST(lab.client->queued_bytes() <= 20'000U);
    BOOST_TEST(lab.client->queued_bytes() > 19'990U);
}

task<> small_write_waits_for_an_earlier_one(std::size_t limit) {
    loop& here = co_await this_loop();
    listener_options sockets = narrow_listener();
    sockets.accepted.write_limit_bytes = limit;
    tls_lab lab(here, tls_options(), sockets);
    co_await lab.greet();
    const std::string large = text_of(pattern(100'000, 6));
    const std::string end = "end";
    std::string arrived;
    co_await when_all(write_encrypted(*lab.client, "first"), write_encrypted(*lab.client, large),
                      send_and_end(*lab.client, end), read_to_end(*lab.server, arrived));
    BOOST_TEST((arrived == "first" + large + end));
}

task<> end_and_write(tls_stream& to, bool closes) {
    co_await to.write("first");
    // Without a budget, each await lets the other task run.
    loop& here = co_await this_loop();
    while (here.take_inline_budget()) {
    }
    task<> end = closes ? to.close() : to.shutdown_send();
    const auto results = co_await when_all(code_of(std::move(end)), code_of(write_encrypted(to, "late")));
    const auto& [ending, late] = results;
    BOOST_TEST(!ending);
    check_code(late, errc::closed);
}

task<> read_and_close(tls_stream& from, std::string& into) {
    co_await read_to_end(from, into);
    co_await from.close();
}

task<> small_write_after_the_end(bool closes) {
    loop& here = co_await this_loop();
    tls_lab lab(here);
    co_await lab.greet();
    std::string arrived;
    co_await when_all(end_and_write(*lab.client, closes), read_and_close(*lab.server, arrived));
    BOOST_TEST(arrived == "first");
}

task<> small_write_after_a_failed_read() {
    loop& here = co_await this_loop();
    tls_lab lab(here);
    co_await lab.greet();
    co_await lab.server->write("ab");
    co_await lab.server->flush();
    const std::string forged = std::string("\x17\x03\x03\x00\x20", 5) + std::string(32, 'x');
    BOOST_TEST(::send(lab.server->socket().native_descriptor(), forged.data(), forged.size(), 0) > 0);
    co_await sleep_for(10ms);
    co_await read_text(*lab.client, 1);
    // The rest of the input has arrived already, so all of this happens in one turn.
    co_await lab.client->write("x");
    const std::error_code reading = co_await code_of(read_within(*lab.client, 2, 10s));
    const std::error_code writing = co_await code_of(write_encrypted(*lab.client, "x"));
    check_code(reading, tls_errc::corrupt_record);
    check_code(writing, tls_errc::corrupt_record);
}

task<> small_writes_follow_a_move() {
    loop& here = co_await this_loop();
    tls_lab lab(here);
    co_await lab.greet();
    tls_stream writer = std::move(*lab.client);
    tls_stream first_reader = std::move(*lab.server);
    co_await lab.greet();
    co_await writer.write("to the first");
    co_await lab.client->write("to the ");
    writer = std::move(*lab.client);
    co_await writer.write("second");
    const std::error_code moved_from = co_await code_of(write_encrypted(*lab.client, "lost"));
    check_code(moved_from, errc::closed);
    std::string first;
    const std::error_code replaced = co_await code_of(read_to_end(first_reader, first));
    check_code(replaced, tls_errc::truncated);
    first_reader.reset();
    // By now, the first connection has been freed.
    co_await sleep_for(20ms);
    co_await writer.write(" again");
    co_await writer.shutdown_send();
    std::string second;
    co_await read_to_end(*lab.server, second);
    BOOST_TEST(first == "to the first");
    BOOST_TEST(second == "to the second again");
}

task<> destroyed_stream_delivers() {
    loop& here = co_await this_loop();
    tls_lab lab(here);
    co_await lab.connect();
    co_await lab.client->write("last words");
    lab.client.peer.reset();
    std::string arrived;
    const std::error_code code = co_await code_of(read_to_end(*lab.server, arrived));
    check_code(code, tls_errc::truncated);
    BOOST_TEST(arrived == "last words");
}

task<> end_without_close_notify(bool cuts_a_record) {
    loop& here = co_await this_loop();
    tls_lab lab(here, {.requires_close_notify = false});
    co_await lab.greet();
    co_await lab.client->write("whole");
    co_await lab.client->flush();
    if (cuts_a_record) {
        BOOST_TEST(::send(lab.client->socket().native_descriptor(), "\x17\x03", 2, 0) == 2);
    }
    lab.client.peer.reset();
    std::string arrived;
    const std::error_code code = co_await code_of(read_to_end(*lab.server, arrived));
    BOOST_TEST((code == (cuts_a_record ? make_error_code(tls_errc::truncated) : std::error_code())));
    BOOST_TEST(arrived == "whole");
}

task<> send_and_vanish(task<tls_stream> handshake) {
    tls_stream peer = co_await std::move(handshake);
    co_await peer.write("last words");
    co_await peer.close();
}

/// The data arrives together with the end of the handshake, and the server's ticket meets a closed socket.
task<> client_leaves_before_its_ticket() {
    loop& here = co_await this_loop();
    tls_lab lab(here);
    const stream_options abrupt{.close_timeout = 0ms};
    connection ends = co_await connect_pair(lab.door, abrupt);
    co_await when_all(
        send_and_vanish(tls_stream::connect(std::move(ends.client), *lab.client_context, "server.test")),
        settle(tls_stream::accept(std::move(ends.server), *lab.server_context), lab.server));
    co_await turns(5);
    std::string arrived;
    co_await read_to_end(*lab.server, arrived);
    BOOST_TEST(arrived == "last words");
}

task<> upload_and_close(tls_stream& to, const std::string& text) {
    co_await to.write(text);
    co_await to.close();
}

/// Sends a message that the peer does not expect, and reads only afterwards.
task<> interject_and_read(tls_stream& from, std::string& into) {
    co_await sleep_for(10ms);
    co_await from.write("unexpected");
    co_await sleep_for(10ms);
    co_await read_to_end(from, into);
    co_await from.close();
}

task<> maybe_read(tls_stream& from, bool reads) {
    std::string unused;
    if (reads) {
        co_await code_of(read_to_end(from, unused));
    }
}

task<> unread_input_loses_no_output(bool has_reader) {
    loop& here = co_await this_loop();
    tls_lab lab(here, tls_options(), narrow_listener());
    // The kernel takes the whole upload, but can send only a little of it before the client closes.
    lab.client_socket = stream_options();
    lab.client_socket.send_buffer_bytes = 200'000;
    co_await lab.connect();
    const std::string text = text_of(pattern(60'000, 3));
    std::string arrived;
    co_await when_all(maybe_read(*lab.client, has_reader), upload_and_close(*lab.client, text),
                      interject_and_read(*lab.server, arrived));
    BOOST_TEST((arrived == text));
    BOOST_TEST(!lab.client->is_open());
}

task<> echo_until_end(tls_stream& peer, std::size_t& echoed) {
    for (;;) {
        const std::span<const std::byte> data = co_await peer.read_some();
        if (data.empty()) {
            break;
        }
        echoed += data.size();
        co_await peer.write(data);
    }
    co_await peer.close();
}

task<> reads_continue_while_close_flushes() {
    loop& here = co_await this_loop();
    listener_options sockets = narrow_listener();
    sockets.accepted.write_limit_bytes = 1;
    tls_lab lab(here, tls_options(), sockets);
    lab.client_socket = narrow();
    co_await lab.greet();
    const std::string text(500'000, 'x');
    std::size_t echoed = 0;
    co_await when_all(maybe_read(*lab.client, true), upload_and_close(*lab.client, text),
                      echo_until_end(*lab.server, echoed));
    BOOST_TEST(echoed == text.size());
}

task<> cut_connection_is_truncated() {
    loop& here = co_await this_loop();
    tls_lab lab(here);
    co_await lab.greet();
    co_await lab.client->write("half of");
    co_await lab.client->flush();
    ::shutdown(lab.client->socket().native_descriptor(), SHUT_WR);
    std::string arrived;
    const std::error_code code = co_await code_of(read_to_end(*lab.server, arrived));
    check_code(code, tls_errc::truncated);
    BOOST_TEST(arrived == "half of");
    BOOST_TEST((retry_advice(code) == retry::later));
}

task<> cancelled_read_loses_nothing() {
    loop& here = co_await this_loop();
    tls_lab lab(here);
    co_await lab.greet();
    co_await lab.client->write("abcd");
    const std::string first = co_await read_text(*lab.server, 1);
    for (int attempt = 0; attempt < 2; ++attempt) {
        const std::error_code code = co_await code_of(read_within(*lab.server, 6, 1ms));
        check_code(code, errc::timed_out);
    }
    co_await lab.client->write("efg");
    const std::string rest = co_await read_text(*lab.server, 6);
    BOOST_TEST(first + rest == "abcdefg");
}

task<> write_within(tls_stream& to, std::string_view text, nanoseconds timeout) {
    co_await with_deadline(to.write(text), timeout);
}

task<> cancelled_write_fails() {
    loop& here = co_await this_loop();
    listener_options sockets = narrow_listener();
    sockets.accepted.write_limit_bytes = 20'000;
    tls_lab lab(here, tls_options(), sockets);
    co_await lab.greet();
    const std::string begun = text_of(pattern(400'000, 4));
    const std::error_code writing = co_await code_of(write_within(*lab.client, begun, 20ms));
    check_code(writing, errc::timed_out);
    // The driver may still have to give up a send.
    co_await code_of(lab.client->flush());
    BOOST_TEST(lab.client->queued_bytes() == 0U);
    const std::error_code ending = co_await code_of(lab.client->shutdown_send());
    check_code(ending, errc::closed);
    lab.client.peer.reset();
    std::string arrived;
    const std::error_code reading = co_await code_of(read_to_end(*lab.server, arrived));
    check_code(reading, tls_errc::truncated);
    BOOST_TEST(begun.starts_with(arrived));
}

task<> waiting_write_is_cancelled() {
    loop& here = co_await this_loop();
    listener_options sockets = narrow_listener();
    sockets.accepted.write_limit_bytes = 20'000;
    tls_lab lab(here, tls_options(), sockets);
    co_await lab.greet();
    const std::string begun = text_of(pattern(100'000, 4));
    scope writer(here);
    writer.spawn(write_encrypted(*lab.client, begun));
    std::string arrived = co_await read_text(*lab.server, 1);
    const std::error_code waiting = co_await code_of(write_within(*lab.client, "never", 1ms));
    check_code(waiting, errc::timed_out);
    const std::string end = "end";
    co_await when_all(send_and_end(*lab.client, end), read_to_end(*lab.server, arrived));
    co_await writer.join();
    BOOST_TEST((arrived == begun + end));
}

task<> abandoned_write_fails_the_stream() {
    loop& here = co_await this_loop();
    tls_lab lab(here, tls_options(), narrow_listener());
    co_await lab.greet();
    const std::string text(20'000'000, 'x');
    const std::error_code writing = co_await code_of(write_within(*lab.client, text, 1ms));
    check_code(writing, errc::timed_out);
    const std::error_code next = co_await code_of(write_encrypted(*lab.client, "more"));
    check_code(next, errc::closed);
    const std::error_code closing = co_await code_of(lab.client->close());
    check_code(closing, errc::closed);
}

task<> destroy_soon(tls_end& which) {
    co_await turns(5);
    which.peer.reset();
}

task<> interrupted_write_is_no_clean_end() {
    loop& here = co_await this_loop();
    listener_options sockets = narrow_listener();
    sockets.accepted.write_limit_bytes = 20'000;
    tls_lab lab(here, tls_options(), sockets);
    co_await lab.greet();
    const std::string text = text_of(pattern(4'000'000, 5));
    std::string unused;
    std::string arrived;
    const auto results = co_await when_all(
        code_of(write_encrypted(*lab.client, text)), code_of(read_to_end(*lab.client, unused)),
        destroy_soon(lab.client), code_of(read_to_end(*lab.server, arrived)));
    const auto& [writing, reading, ending, other_end] = results;
    check_code(writing, errc::closed);
    check_code(reading, errc::closed);
    check_code(other_end, tls_errc::truncated);
    BOOST_TEST(text.starts_with(arrived));
}

} // namespace

CONFORMANCE_CASE(tls_carries_data_in_both_directions_at_once_and_renews_its_keys, needs_nothing) {
    row.open(loop_options())->run(both_send_much());
}

CONFORMANCE_CASE(small_tls_writes_are_encrypted_together_at_the_end_of_the_turn, needs_nothing) {
    row.open(loop_options())->run(small_writes_share_a_record());
}

CONFORMANCE_CASE(small_tls_writes_keep_to_the_limit_and_to_the_order_of_writers, needs_nothing) {
    row.open(loop_options())->run(small_writes_stop_at_the_limit());
    // Below and above the size of a record.
    row.open(loop_options())->run(small_write_waits_for_an_earlier_one(4000));
    row.open(loop_options())->run(small_write_waits_for_an_earlier_one(20'000));
}

CONFORMANCE_CASE(a_small_tls_write_fails_in_the_turn_in_which_its_stream_has_ended, needs_nothing) {
    row.open(loop_options())->run(small_write_after_the_end(false));
    row.open(loop_options())->run(small_write_after_the_end(true));
}

CONFORMANCE_CASE(a_small_tls_write_fails_in_the_turn_in_which_a_record_was_forged, needs_kernel) {
    row.open(loop_options())->run(small_write_after_a_failed_read());
}

CONFORMANCE_CASE(small_tls_writes_go_to_the_connection_that_was_moved_into_the_stream, needs_nothing) {
    row.open(loop_options())->run(small_writes_follow_a_move());
}

CONFORMANCE_CASE(a_destroyed_tls_stream_delivers_its_data_but_no_clean_end, needs_nothing) {
    row.open(loop_options())->run(destroyed_stream_delivers());
}

CONFORMANCE_CASE(an_option_lets_a_peer_omit_close_notify_but_not_cut_a_record, needs_nothing) {
    row.open(loop_options())->run(end_without_close_notify(false));
    row.open(loop_options())->run(end_without_close_notify(row.uses_kernel));
}

CONFORMANCE_CASE(a_tls_server_gets_the_data_of_a_client_that_has_not_waited_for_its_ticket, needs_nothing) {
    row.open(loop_options())->run(client_leaves_before_its_ticket());
}

CONFORMANCE_CASE(input_that_arrives_after_a_tls_stream_was_closed_does_not_cost_its_output, needs_nothing) {
    row.open(loop_options())->run(unread_input_loses_no_output(false));
    row.open(loop_options())->run(unread_input_loses_no_output(true));
}

CONFORMANCE_CASE(a_tls_stream_can_be_read_while_its_close_flushes, needs_nothing) {
    row.open(loop_options())->run(reads_continue_while_close_flushes());
}

CONFORMANCE_CASE(after_a_tls_write_was_abandoned_halfway_nothing_reports_success, needs_nothing) {
    row.open(loop_options())->run(abandoned_write_fails_the_stream());
}

CONFORMANCE_CASE(a_tls_connection_that_ends_without_close_notify_is_truncated, needs_kernel) {
    row.open(loop_options())->run(cut_connection_is_truncated());
}

CONFORMANCE_CASE(a_cancelled_tls_read_loses_nothing, needs_nothing) {
    row.open(loop_options())->run(cancelled_read_loses_nothing());
}

CONFORMANCE_CASE(a_cancelled_tls_write_has_no_effect_or_ends_the_sending_side, needs_nothing) {
    row.open(loop_options())->run(waiting_write_is_cancelled());
    row.open(loop_options())->run(cancelled_write_fails());
}

CONFORMANCE_CASE(a_tls_stream_that_is_destroyed_within_a_write_ends_as_truncated, needs_nothing) {
    row.open(loop_options())->run(interrupted_write_is_no_clean_end());
}

} // namespace phoenix::net::conformance
