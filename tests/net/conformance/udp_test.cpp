#include <phoenix/net/deadline.hpp>
#include <phoenix/net/udp_socket.hpp>
#include <phoenix/net/when_any.hpp>

#include "child.hpp"
#include "suite.hpp"
#include "talk.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <set>

namespace phoenix::net::conformance {

namespace {

using namespace std::chrono_literals;

task<std::string> receive_text(udp_socket& from) {
    const datagram got = co_await from.receive();
    co_return text_of(got.data);
}

task<> receive_once(udp_socket& from) {
    co_await receive_text(from);
}

template <class Action>
std::string error_of(Action action) {
    try {
        action();
    } catch (const std::system_error& error) {
        return error.what();
    }
    return "no error";
}

task<> echo_sizes(endpoint local, std::size_t largest) {
    loop& here = co_await this_loop();
    udp_socket server(here, local);
    udp_socket client(here, local);
    const endpoint address = server.local_endpoint();
    for (const std::size_t size : {std::size_t{1}, std::size_t{0}, std::size_t{1472}, largest}) {
        const std::vector<std::byte> data = pattern(size, size);
        auto both = co_await when_all(server.receive(), client.send(data, address));
        const datagram& request = std::get<0>(both);
        BOOST_TEST((request.peer == client.local_endpoint()));
        co_await server.send(request);
        const datagram answer = co_await client.receive();
        BOOST_TEST(std::ranges::equal(answer.data, data));
        BOOST_TEST(answer.truncated_bytes == 0U);
    }
    const std::vector<std::byte> too_long(largest + 1);
    const std::error_code refusal = co_await code_of(client.send(too_long, address));
    check_code(refusal, std::errc::message_size);
}

task<> truncate() {
    loop& here = co_await this_loop();
    udp_socket socket(here, endpoint::loopback_v4(0), {.datagram_bytes_max = 5});
    const endpoint own = socket.local_endpoint();
    for (const std::string_view text : {"hello, world", "hello", "hello!"}) {
        co_await socket.send(text, own);
        const datagram got = co_await socket.receive();
        BOOST_TEST(text_of(got.data) == "hello");
        BOOST_TEST(got.truncated_bytes == text.size() - 5);
    }
}

task<> send_a_batch_with_bad_addresses() {
    loop& here = co_await this_loop();
    udp_socket socket(here, endpoint::loopback_v4(0));
    std::vector<std::string> texts;
    std::vector<datagram> batch;
    texts.reserve(70);
    for (int i = 0; i < 70; ++i) {
        texts.push_back(std::to_string(i));
        const bool is_bad = i == 0 || i == 40;
        batch.push_back(
            {bytes_of(texts.back()), is_bad ? endpoint::loopback_v4(0) : socket.local_endpoint()});
    }
    const std::error_code refusal = co_await code_of(socket.send(batch));
    check_code(refusal, std::errc::invalid_argument);
    std::set<std::string> arrived;
    int receives = 0;
    for (; arrived.size() < 68; ++receives) {
        const auto some = co_await socket.receive_many();
        for (const datagram& each : some) {
            BOOST_TEST(arrived.insert(text_of(each.data)).second);
        }
    }
    BOOST_TEST((!arrived.contains("0") && !arrived.contains("40")));
    BOOST_TEST((receives < 20 || here.driver_name() == "sim"));
}

/// Without datagram::local, the answer would come from 127.0.0.1.
task<> ask_a_second_address(endpoint wildcard) {
    loop& here = co_await this_loop();
    // The kernel puts the control messages of these options before the one with the address.
    const auto ask_for_more = [](int descriptor) {
        const int on = 1;
        ::setsockopt(descriptor, SOL_SOCKET, SO_TIMESTAMP, &on, sizeof on);
#ifdef SO_RCVMARK // since Linux 5.19
        ::setsockopt(descriptor, SOL_SOCKET, SO_RCVMARK, &on, sizeof on);
#endif
    };
    udp_socket server(here, wildcard, {.prepare = ask_for_more});
    udp_socket client(here, endpoint::loopback_v4(0));
    const endpoint asked = endpoint::ipv4("127.0.0.2", server.local_endpoint().port());
    co_await client.send("question", asked);
    const datagram request = co_await server.receive();
    BOOST_TEST(request.peer.to_string() == client.local_endpoint().to_string());
    co_await server.send(request);
    const datagram answer = co_await client.receive();
    BOOST_TEST(answer.peer.to_string() == asked.to_string());
}

task<> close_later(udp_socket& socket) {
    loop& here = co_await this_loop();
    co_await turns(3);
    const endpoint own = socket.local_endpoint();
    socket.close();
    const udp_socket successor(here, own);
}

task<> close_and_bind_again() {
    loop& here = co_await this_loop();
    udp_socket socket(here, endpoint::loopback_v4(0));
    const endpoint own = socket.local_endpoint();
    BOOST_TEST(error_of([&] { udp_socket(here, own); }).find("address in use") != std::string::npos);
    const auto both = co_await when_all(code_of(receive_once(socket)), close_later(socket));
    check_code(std::get<0>(both), errc::closed);
    const std::error_code late = co_await code_of(socket.send("late", own));
    check_code(late, errc::closed);
    socket = udp_socket(here, own);
    co_await socket.send("again", own);
    const std::string text = co_await receive_text(socket);
    BOOST_TEST(text == "again");
}

task<> send_after(udp_socket& from, endpoint to, int count) {
    co_await turns(count);
    co_await from.send("raced", to);
}

task<bool> receive_within(udp_socket& socket, int count) {
    const auto first = co_await when_any(socket.receive(), turns(count));
    co_return first.index() == 0;
}

task<> cancel_receives() {
    loop& here = co_await this_loop();
    udp_socket socket(here, endpoint::loopback_v4(0));
    const endpoint own = socket.local_endpoint();
    for (int round = 0; round < 40; ++round) {
        const auto both =
            co_await when_all(receive_within(socket, round % 8), send_after(socket, own, round / 8));
        if (!std::get<0>(both)) {
            const std::string text = co_await receive_text(socket);
            BOOST_TEST(text == "raced");
        }
    }
}

task<> feed_itself(udp_socket& socket) {
    const endpoint own = socket.local_endpoint();
    co_await socket.send("again and again", own);
    for (;;) {
        const auto batch = co_await socket.receive_many();
        co_await socket.send(batch);
    }
}

task<> time_out_under_a_flood() {
    loop& here = co_await this_loop();
    udp_socket socket(here, endpoint::loopback_v4(0));
    const auto first = co_await when_any(feed_itself(socket), sleep_for(2ms));
    BOOST_TEST(first.index() == 1U);
}

/// Throws on errors, since it also runs in a child process.
task<> multicast(endpoint wildcard, endpoint group, endpoint other_group, std::string interface) {
    loop& here = co_await this_loop();
    const udp_options options{.reuse_address = true, .multicast_interface = interface};
    udp_socket first(here, wildcard, options);
    udp_socket second(here, wildcard, options);
    first.join(group);
    first.join(group);
    second.join(group);
    second.join(other_group);
    co_await first.send("to both", group);
    for (udp_socket* const each : {&first, &second}) {
        const datagram got = co_await each->receive();
        expect(text_of(got.data) == "to both", "expected each member to get the multicast");
    }
    second.leave(group);
    second.leave(group);
    co_await first.send("to the second", other_group);
    std::string text = co_await receive_text(second);
    expect(text == "to the second", "expected the other group's datagram, found " + text);
    co_await second.send("to the first", group);
    const datagram got = co_await first.receive();
    expect(text_of(got.data) == "to the first", "expected no datagram of a group that was not joined");
    first.close();
    const datagram answer{bytes_of("an answer"), got.peer, got.local};
    co_await second.send(answer);
    text = co_await receive_text(second);
    expect(text == "an answer", "expected no datagram of a group that was left, found " + text);
}

task<> broadcast() {
    loop& here = co_await this_loop();
    const endpoint all = endpoint::parse("255.255.255.255:7000");
    udp_socket quiet(here, endpoint::any_v4(7000));
    udp_socket loud(here, endpoint::any_v4(0), {.broadcast = true});
    const std::error_code refusal = co_await code_of(quiet.send("refused", all));
    expect(refusal == std::errc::permission_denied, "expected a refusal, found " + refusal.message());
    co_await loud.send("to all", all);
    const std::string text = co_await receive_text(quiet);
    expect(text == "to all", "expected the broadcast, found " + text);
}

void use_groups(const driver_row& row, const std::string& interface) {
    const auto world = row.open(loop_options());
    const auto at = &endpoint::parse;
    world->run(multicast(at("0.0.0.0:7000"), at("239.255.0.1:7000"), at("239.255.0.2:7000"), interface));
    world->run(multicast(at("[::]:7000"), at("[ff05::11]:7000"), at("[ff05::12]:7000"), interface));
    world->run(multicast(at("[::]:7000"), at("239.255.0.1:7000"), at("239.255.0.2:7000"), interface));
    world->run(broadcast());
}

/// The link is slow, so the socket's buffer is soon full.
task<> fill_the_send_buffer() {
    loop& here = co_await this_loop();
    udp_socket socket(here, endpoint::any_v4(0), {.send_buffer_bytes = 4096});
    const std::vector<std::byte> data(1000);
    const datagram one{data, endpoint::parse("239.255.0.1:7000")};
    const std::vector<datagram> few(12, one);
    const std::vector<datagram> many(10'000, one);
    const monotonic_time began = here.backend().now();
    co_await when_all(socket.send(few), socket.send(few));
    expect(here.backend().now() - began > 50ms, "expected the senders to wait for the link");
    const auto both = co_await when_all(code_of(socket.send(many)), close_later(socket));
    expect(std::get<0>(both) == errc::closed, "expected errc::closed, found " + std::get<0>(both).message());
}

} // namespace

CONFORMANCE_CASE(datagrams_of_any_size_are_echoed_over_ipv4, needs_nothing) {
    row.open(loop_options())->run(echo_sizes(endpoint::loopback_v4(0), 65'507));
}

CONFORMANCE_CASE(datagrams_of_any_size_are_echoed_over_ipv6, needs_v6) {
    row.open(loop_options())->run(echo_sizes(endpoint::loopback_v6(0), 65'527));
}

CONFORMANCE_CASE(a_truncated_datagram_says_how_much_is_missing, needs_nothing) {
    row.open(loop_options())->run(truncate());
}

CONFORMANCE_CASE(a_refused_datagram_does_not_hold_back_the_rest_of_its_batch, needs_nothing) {
    row.open(loop_options())->run(send_a_batch_with_bad_addresses());
}

CONFORMANCE_CASE(an_answer_comes_from_the_address_that_was_asked, needs_v6) {
    row.open(loop_options())->run(ask_a_second_address(endpoint::any_v4(0)));
    row.open(loop_options())->run(ask_a_second_address(endpoint::any_v6(0)));
}

CONFORMANCE_CASE(a_closed_udp_socket_ends_its_waits_and_frees_its_port, needs_nothing) {
    row.open(loop_options())->run(close_and_bind_again());
}

CONFORMANCE_CASE(a_cancelled_receive_does_not_lose_a_datagram, needs_nothing) {
    row.open(loop_options())->run(cancel_receives());
}

CONFORMANCE_CASE(a_flood_of_datagrams_does_not_block_the_loop, needs_nothing) {
    row.open(loop_options())->run(time_out_under_a_flood());
}

CONFORMANCE_CASE(multicasts_and_broadcasts_reach_only_their_receivers, needs_v6 | needs_own_lan) {
    if (!row.uses_kernel) {
        use_groups(row, "");
    } else {
        BOOST_TEST(in_child([&] {
                       enter_own_lan("pfifo");
                       use_groups(row, "lan");
                   }) == "");
    }
}

CONFORMANCE_CASE(senders_wait_while_the_send_buffer_is_full, needs_kernel | needs_own_lan) {
    BOOST_TEST(in_child([&] {
                   enter_own_lan("tbf rate 1mbit burst 2k limit 1m");
                   row.open(loop_options())->run(fill_the_send_buffer());
               }) == "");
}

CONFORMANCE_CASE(a_group_that_could_never_be_heard_is_refused, needs_nothing) {
    const auto world = row.open(loop_options());
    udp_socket any(world->here(), endpoint::any_v4(0));
    udp_socket one(world->here(), endpoint::loopback_v4(0));
    udp_socket shared(world->here(), endpoint::any_v4(0), {.reuse_port = true});
    const auto refusal = [](udp_socket& socket, const char* group, int shift, const char* expected) {
        const auto port = static_cast<std::uint16_t>(socket.local_endpoint().port() + shift);
        const std::string error = error_of([&] { socket.join(endpoint::parse(group).with_port(port)); });
        BOOST_TEST(error.find(expected) != std::string::npos, error);
    };
    refusal(any, "10.0.0.1:0", 0, "expected a multicast address");
    refusal(any, "239.255.0.1:0", 1, "expected the socket's port");
    refusal(any, "[ff05::11]:0", 0, "expected a group of the socket's family");
    refusal(shared, "239.255.0.1:0", 0, "expected udp_options::reuse_address");
    refusal(one, "239.255.0.1:0", 0, "expected a socket at 0.0.0.0");
}

} // namespace phoenix::net::conformance
