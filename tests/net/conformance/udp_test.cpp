#include <phoenix/net/deadline.hpp>
#include <phoenix/net/udp_socket.hpp>
#include <phoenix/net/when_any.hpp>

#include "child.hpp"
#include "suite.hpp"
#include "talk.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <set>

#include <linux/net_tstamp.h>
#include <netinet/udp.h>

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

socket_hook hook_that_sets(int level, int option, int value) {
    return [=](int descriptor) {
        expect(::setsockopt(descriptor, level, option, &value, sizeof value) == 0,
               "expected the kernel to know an option");
    };
}

void ask_for_transmit_timestamps(int descriptor) {
    hook_that_sets(SOL_SOCKET, SO_TIMESTAMPING,
                   SOF_TIMESTAMPING_TX_SCHED | SOF_TIMESTAMPING_SOFTWARE)(descriptor);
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
        BOOST_TEST((request.destination == address));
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
    BOOST_TEST(request.destination.to_string() == asked.to_string());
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
    BOOST_TEST(error_of([&] { udp_socket(here, own); }).contains("address in use"));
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
        expect(got.destination == group, "expected the group, found " + got.destination.to_string());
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

task<> broadcast(endpoint local, endpoint all) {
    loop& here = co_await this_loop();
    udp_socket quiet(here, local);
    udp_socket loud(here, endpoint::any_v4(0), {.broadcast = true});
    const std::error_code refusal = co_await code_of(quiet.send("refused", all));
    expect(refusal == std::errc::permission_denied, "expected a refusal, found " + refusal.message());
    co_await loud.send("to all", all);
    const datagram got = co_await quiet.receive();
    expect(text_of(got.data) == "to all", "expected the broadcast, found " + text_of(got.data));
    expect(got.destination == all, "expected the broadcast address, found " + got.destination.to_string());
}

task<> bind_to_a_group(endpoint local, endpoint group, std::string interface) {
    loop& here = co_await this_loop();
    udp_socket socket(here, local, {.multicast_interface = interface});
    socket.join(group);
    co_await socket.send("to the group", group);
    const datagram got = co_await socket.receive();
    expect(got.destination == group,
           "expected " + group.to_string() + ", found " + got.destination.to_string());
}

void bind_to_groups(const driver_row& row) {
    const auto world = row.open(loop_options());
    const endpoint link_local = endpoint::parse("[ff02::1234]:7000");
    const endpoint scoped =
        endpoint::parse(row.uses_kernel ? "[ff02::1234%lan]:7000" : "[ff02::1234%2]:7000");
    for (const char* const text : {"239.255.0.1:7000", "[ff05::11]:7000", "[ff02::1234]:7000"}) {
        world->run(bind_to_a_group(endpoint::parse(text), endpoint::parse(text), "lan"));
    }
    world->run(bind_to_a_group(scoped, scoped, ""));
    world->run(bind_to_a_group(scoped, link_local, ""));
    world->run(bind_to_a_group(link_local, scoped, "lan"));
    world->run(bind_to_a_group(endpoint::any_v6(7000), scoped, ""));
    const std::string error = error_of([&] { udp_socket(world->here(), link_local); });
    expect(error.contains("needs its interface"), "expected a refusal, found " + error);
}

/// The stranger has more than a batch to drop before it finds its own datagram.
task<> join_on_two_interfaces(endpoint group) {
    loop& here = co_await this_loop();
    udp_socket member(here, endpoint::any_v6(7000), {.reuse_address = true, .multicast_interface = "lan"});
    udp_socket stranger(here, endpoint::any_v6(7000), {.reuse_address = true, .multicast_interface = "lo"});
    member.join(group);
    stranger.join(group);
    for (int left = 70; left > 0; --left) {
        co_await member.send("on the LAN", group);
        co_await receive_once(member);
    }
    const endpoint newest = endpoint::loopback_v6(7000);
    co_await member.send("unicast", newest);
    const std::string text = co_await receive_text(stranger);
    expect(text == "unicast", "expected no multicast of another interface, found " + text);
}

void use_groups(const driver_row& row, const std::string& interface) {
    const auto world = row.open(loop_options());
    const auto at = &endpoint::parse;
    world->run(multicast(at("0.0.0.0:7000"), at("239.255.0.1:7000"), at("239.255.0.2:7000"), interface));
    world->run(multicast(at("[::]:7000"), at("[ff05::11]:7000"), at("[ff05::12]:7000"), interface));
    world->run(multicast(at("[::]:7000"), at("239.255.0.1:7000"), at("239.255.0.2:7000"), interface));
    const endpoint subnet = at(row.uses_kernel ? "10.9.0.255:7000" : "10.255.255.255:7000");
    for (const endpoint& all : {at("255.255.255.255:7000"), at("127.255.255.255:7000"), subnet}) {
        world->run(broadcast(endpoint::any_v4(7000), all));
        world->run(broadcast(all, all));
    }
}

/// The link is slow, so the socket's buffer is soon full.
task<> fill_the_send_buffer(socket_hook prepare) {
    loop& here = co_await this_loop();
    udp_socket socket(here, endpoint::any_v4(0), {.send_buffer_bytes = 4096, .prepare = prepare});
    const std::vector<std::byte> data(1000);
    const datagram one{data, endpoint::parse("239.255.0.1:7000")};
    const std::vector<datagram> few(12, one);
    const std::vector<datagram> many(10'000, one);
    const monotonic_time began = here.backend().now();
    const std::uint64_t operations = here.statistics().operations;
    co_await when_all(socket.send(few), socket.send(few));
    expect(here.statistics().operations - operations < 300, "expected the senders to sleep while they wait");
    expect(here.backend().now() - began > 50ms, "expected the senders to wait for the link");
    const auto both = co_await when_all(code_of(socket.send(many)), close_later(socket));
    expect(std::get<0>(both) == errc::closed, "expected errc::closed, found " + std::get<0>(both).message());
}

task<> talk_to_one_peer(endpoint local, endpoint loopback) {
    loop& here = co_await this_loop();
    udp_socket server(here, loopback);
    udp_socket stranger(here, loopback);
    udp_socket client(here, local);
    const std::error_code no_peer = co_await code_of(client.send("to nobody"));
    check_code(no_peer, std::errc::destination_address_required);
    BOOST_TEST(error_of([&] { static_cast<void>(client.peer_endpoint()); }).contains("not connected"));
    BOOST_TEST(error_of([&] { client.connect(loopback); }).contains("expected a port"));

    client.connect(server.local_endpoint());
    const endpoint own = client.local_endpoint();
    BOOST_TEST((own.with_port(0) == loopback));
    BOOST_TEST((client.peer_endpoint() == server.local_endpoint()));
    BOOST_TEST(error_of([&] { client.connect(own); }).contains("already connected"));
    co_await stranger.send("forged", own);
    co_await client.send("question");
    const datagram request = co_await server.receive();
    co_await server.send(request);
    const datagram answer = co_await client.receive();
    BOOST_TEST(text_of(answer.data) == "question");
    BOOST_TEST((answer.destination == own));
    co_await client.send(answer);
    co_await receive_once(server);
}

task<> send_until_refused(udp_socket& socket) {
    for (;;) {
        co_await socket.send("anybody?");
        co_await sleep_for(1ms);
    }
}

/// `holder` keeps other programs from taking the port. It is connected elsewhere, so the port is closed for the client.
task<> ask_a_closed_port(endpoint loopback) {
    loop& here = co_await this_loop();
    udp_socket client(here, loopback);
    udp_socket holder(here, loopback);
    const endpoint closed = holder.local_endpoint();
    holder.connect(closed);
    client.connect(closed);
    const auto both = co_await when_all(code_of(receive_once(client)), send_after(client, closed, 3));
    check_code(std::get<0>(both), std::errc::connection_refused);
    std::error_code refusal = co_await code_of(send_until_refused(client));
    check_code(refusal, std::errc::connection_refused);
    co_await client.send("anybody?");
    refusal = co_await code_of(receive_once(client));
    check_code(refusal, std::errc::connection_refused);

    const endpoint own = client.local_endpoint();
    co_await holder.send("still usable", own);
    const std::string text = co_await receive_text(client);
    BOOST_TEST(text == "still usable");
}

task<> share_a_udp_port() {
    loop& here = co_await this_loop();
    udp_socket client(here, endpoint::loopback_v4(0));
    const endpoint shared = endpoint::loopback_v4(7000);
    udp_socket connected(here, shared, {.reuse_address = true});
    connected.connect(client.local_endpoint());
    const udp_socket older(here, shared, {.reuse_address = true});
    udp_socket newest(here, shared, {.reuse_address = true});
    const std::string error = error_of([&] { udp_socket(here, shared, {.reuse_port = true}); });
    expect(error.contains("address in use"), "expected a refusal, found " + error);
    co_await client.send("to the connected one", shared);
    co_await receive_once(connected);
    // The wildcard address stands for the machine itself.
    const endpoint wildcard = endpoint::any_v4(shared.port());
    for (int left = 10; left > 0; --left) {
        udp_socket other(here, endpoint::any_v4(0));
        co_await other.send("to the newest one", wildcard);
        co_await receive_once(newest);
    }
}

/// Checks that a receive sleeps although the error queue has an entry, and leaves that entry to the program.
task<> idle_with_an_error_queue(udp_socket& socket) {
    loop& here = co_await this_loop();
    const endpoint own = socket.local_endpoint();
    for (int round = 0; round < 3; ++round) {
        const std::uint64_t operations = here.statistics().operations;
        const bool has_received = co_await receive_within(socket, 100);
        BOOST_TEST(!has_received);
        BOOST_TEST(here.statistics().operations - operations < 10U);
        co_await when_all(receive_once(socket), send_after(socket, own, 10));
    }
    msghdr entry{};
    BOOST_TEST(::recvmsg(socket.native_descriptor(), &entry, MSG_ERRQUEUE) >= 0);
}

task<> idle_with_timestamps() {
    loop& here = co_await this_loop();
    udp_socket socket(here, endpoint::loopback_v4(0), {.prepare = &ask_for_transmit_timestamps});
    const endpoint own = socket.local_endpoint();
    co_await socket.send("stamped", own);
    co_await receive_once(socket);
    co_await idle_with_an_error_queue(socket);
}

task<> idle_after_a_reported_error() {
    loop& here = co_await this_loop();
    udp_socket socket(here, endpoint::loopback_v4(0), {.prepare = hook_that_sets(IPPROTO_IP, IP_RECVERR, 1)});
    const endpoint closed = endpoint::ipv4("127.0.0.2", socket.local_endpoint().port());
    co_await socket.send("anybody?", closed);
    const std::error_code refusal = co_await code_of(receive_once(socket));
    check_code(refusal, std::errc::connection_refused);
    co_await idle_with_an_error_queue(socket);
}

task<> receive_segments() {
    loop& here = co_await this_loop();
    udp_socket receiver(here, endpoint::loopback_v4(0), {.prepare = hook_that_sets(IPPROTO_UDP, UDP_GRO, 1)});
    udp_socket sender(here, endpoint::loopback_v4(0),
                      {.prepare = hook_that_sets(IPPROTO_UDP, UDP_SEGMENT, 100)});
    const endpoint address = receiver.local_endpoint();
    const std::vector<std::byte> data(1000);
    co_await sender.send(data, address);
    for (std::size_t received = 0; received < data.size();) {
        const datagram got = co_await receiver.receive();
        BOOST_TEST(got.data.size() == 100U);
        received += got.data.size();
    }
}

/// Runs a test in the simulator, or else in a child process that has the interface "lan".
void on_a_lan(const driver_row& row, const std::function<void()>& test) {
    if (!row.uses_kernel) {
        test();
        return;
    }
    BOOST_TEST(in_child([&] {
                   enter_own_lan("pfifo");
                   test();
               }) == "");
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
    on_a_lan(row, [&] { use_groups(row, row.uses_kernel ? "lan" : ""); });
}

CONFORMANCE_CASE(a_socket_can_be_bound_to_its_group, needs_v6 | needs_own_lan) {
    on_a_lan(row, [&] { bind_to_groups(row); });
}

CONFORMANCE_CASE(a_group_is_received_only_on_its_interface, needs_kernel | needs_v6 | needs_own_lan) {
    on_a_lan(row, [&] {
        for (const char* const group : {"239.255.0.1:7000", "[ff05::11]:7000", "[ff02::1234]:7000"}) {
            row.open(loop_options())->run(join_on_two_interfaces(endpoint::parse(group)));
        }
    });
}

CONFORMANCE_CASE(a_shared_port_prefers_a_connected_socket_and_then_the_newest, needs_own_lan) {
    on_a_lan(row, [&] { row.open(loop_options())->run(share_a_udp_port()); });
}

CONFORMANCE_CASE(a_connected_udp_socket_talks_only_to_its_peer, needs_v6) {
    const auto world = row.open(loop_options());
    for (const endpoint& loopback : {endpoint::loopback_v4(0), endpoint::loopback_v6(0)}) {
        world->run(talk_to_one_peer(loopback, loopback));
        world->run(talk_to_one_peer(endpoint::any_v6(0), loopback));
    }
    world->run(talk_to_one_peer(endpoint::any_v4(0), endpoint::loopback_v4(0)));
}

CONFORMANCE_CASE(a_closed_port_refuses_a_connected_udp_socket, needs_v6) {
    row.open(loop_options())->run(ask_a_closed_port(endpoint::loopback_v4(0)));
    row.open(loop_options())->run(ask_a_closed_port(endpoint::loopback_v6(0)));
}

CONFORMANCE_CASE(an_unread_error_queue_does_not_make_a_receive_spin, needs_kernel) {
    row.open(loop_options())->run(idle_with_timestamps());
    row.open(loop_options())->run(idle_after_a_reported_error());
}

CONFORMANCE_CASE(datagrams_are_not_joined_by_receive_offload, needs_kernel) {
    row.open(loop_options())->run(receive_segments());
}

CONFORMANCE_CASE(senders_wait_while_the_send_buffer_is_full, needs_kernel | needs_own_lan) {
    BOOST_TEST(in_child([&] {
                   enter_own_lan("tbf rate 1mbit burst 2k limit 1m");
                   row.open(loop_options())->run(fill_the_send_buffer({}));
                   row.open(loop_options())->run(fill_the_send_buffer(&ask_for_transmit_timestamps));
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
        BOOST_TEST(error.contains(expected), error);
    };
    refusal(any, "10.0.0.1:0", 0, "expected a multicast address");
    refusal(any, "239.255.0.1:0", 1, "expected the socket's port");
    refusal(any, "[ff05::11]:0", 0, "expected a group of the socket's family");
    refusal(shared, "239.255.0.1:0", 0, "expected udp_options::reuse_address");
    refusal(one, "239.255.0.1:0", 0, "expected a socket at 0.0.0.0");
}

} // namespace phoenix::net::conformance
