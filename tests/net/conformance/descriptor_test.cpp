// Descriptors from outside the loop: waits for them, sockets that are adopted and released, and sockets that the
// program prepares.
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/descriptor.hpp>
#include <phoenix/net/udp_socket.hpp>
#include <phoenix/net/when_any.hpp>

#include "../temporary_folder.hpp"
#include "suite.hpp"
#include "talk.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <chrono>
#include <fstream>
#include <thread>

#include <fcntl.h>
#include <netinet/tcp.h>
#include <sys/inotify.h>
#include <unistd.h>

namespace phoenix::net::conformance {

namespace {

using namespace std::chrono_literals;

struct pipe_ends {
    explicit pipe_ends(int flags) {
        std::array<int, 2> ends{};
        BOOST_REQUIRE(::pipe2(ends.data(), flags) == 0);
        out = owned_fd(ends[0]);
        in = owned_fd(ends[1]);
    }

    owned_fd out;
    owned_fd in;
};

int option_of(int descriptor, int level, int option) {
    int value = -1;
    socklen_t size = sizeof value;
    BOOST_TEST(::getsockopt(descriptor, level, option, &value, &size) == 0);
    return value;
}

task<> expect_to_wait(task<> waiting) {
    const auto first = co_await when_any(std::move(waiting), turns(5));
    BOOST_TEST(first.index() == 1U);
}

task<> call_later(std::function<void()> action) {
    co_await turns(3);
    action();
}

task<> wait_for_a_pipe() {
    pipe_ends ends(0);
    const int out = ends.out.get();
    co_await expect_to_wait(readable(out));
    const std::function<void()> write = [&] {
        BOOST_TEST(::write(ends.in.get(), "x", 1) == 1);
    };
    co_await when_all(readable(out), readable(out), call_later(write));
    co_await readable(out); // the byte is still there
    BOOST_TEST((::fcntl(out, F_GETFL) & O_NONBLOCK) == 0);
    char byte = 0;
    BOOST_TEST(::read(out, &byte, 1) == 1);
    co_await expect_to_wait(readable(out));
    const std::function<void()> close = [&] {
        ends.in.reset();
    };
    co_await when_all(readable(out), call_later(close));
    BOOST_TEST(::read(out, &byte, 1) == 0);
}

task<> wait_for_room() {
    pipe_ends ends(O_NONBLOCK);
    std::array<char, 4096> page{};
    while (::write(ends.in.get(), page.data(), page.size()) > 0) {
    }
    co_await expect_to_wait(writable(ends.in.get()));
    const std::function<void()> read = [&] {
        BOOST_TEST(::read(ends.out.get(), page.data(), page.size()) == 4096);
    };
    co_await when_all(writable(ends.in.get()), call_later(read));
}

task<> wait_for_room_after_a_half_close() {
    loop& here = co_await this_loop();
    std::array<int, 2> ends{};
    BOOST_REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()) == 0);
    const owned_fd own(ends[0]);
    stream peer = stream::adopt(here, {owned_fd(ends[1])});
    const std::array<char, 4096> page{};
    while (::write(own.get(), page.data(), page.size()) > 0) {
    }
    co_await peer.shutdown_send();
    co_await expect_to_wait(writable(own.get()));
    co_await when_any(read_to_end(peer), writable(own.get()));
}

/// The first pipe stays open through a copy, and becomes readable after its descriptor was given to the second.
task<> wait_for_a_reused_descriptor() {
    pipe_ends first(0);
    pipe_ends second(0);
    const owned_fd copy(::dup(first.out.get()));
    const int reused = first.out.get();
    co_await expect_to_wait(readable(reused));
    BOOST_REQUIRE(::dup2(second.out.get(), reused) == reused);
    BOOST_TEST(::write(first.in.get(), "x", 1) == 1);
    co_await expect_to_wait(readable(reused));
    const std::function<void()> write = [&] {
        BOOST_TEST(::write(second.in.get(), "x", 1) == 1);
    };
    std::vector<task<>> all;
    for (int left = 600; left > 0; --left) {
        all.push_back(readable(reused));
    }
    all.push_back(call_later(write));
    co_await when_all(std::move(all));
}

task<> wait_for_other_kinds() {
    const testing::temporary_folder folder;
    const std::string path = folder.path() + "/new";
    const owned_fd watch(::inotify_init1(IN_CLOEXEC));
    BOOST_REQUIRE(::inotify_add_watch(watch.get(), folder.path().c_str(), IN_CREATE) >= 0);
    const std::function<void()> create = [&] {
        std::ofstream(path) << "text";
    };
    co_await when_all(readable(watch.get()), call_later(create));
    for (const char* const name : {path.c_str(), "/dev/null"}) {
        const owned_fd file(::open(name, O_RDWR));
        co_await readable(file.get());
        co_await writable(file.get());
    }
    for (const int closed : {-1, 1'000'000}) {
        const std::error_code code = co_await code_of(readable(closed));
        check_code(code, std::errc::bad_file_descriptor);
    }
}

/// Sends a text, and releases the server's side `after_turns` later, while some data is unread.
task<> release_in_mid_talk(int after_turns, released_stream& server, released_stream& client) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    connection pair = co_await connect_pair(door);
    co_await pair.client.write("one two ");
    const std::string first = co_await read_text(pair.server, 4);
    BOOST_TEST(first == "one ");
    co_await pair.client.write("three ");
    co_await pair.server.write("before ");
    co_await turns(after_turns);
    server = co_await pair.server.release();
    BOOST_TEST(!pair.server.is_open());
    co_await pair.client.write("four");
    client = co_await pair.client.release();
}

task<> go_on_talking(released_stream released_server, released_stream released_client, std::string& heard) {
    loop& here = co_await this_loop();
    stream server = stream::adopt(here, std::move(released_server));
    stream client = stream::adopt(here, std::move(released_client));
    co_await client.shutdown_send();
    heard = co_await read_to_end(server);
    co_await server.write(" after");
    co_await server.close();
    const std::string answer = co_await read_to_end(client);
    heard += answer;
}

task<> release_stream(stream& from) {
    const released_stream gone = co_await from.release();
}

task<> release_under_a_read() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    connection pair = co_await connect_pair(door);
    const auto both = co_await when_all(code_of(read_once(pair.server)), release_stream(pair.server));
    check_code(std::get<0>(both), errc::closed);

    connection broken = co_await connect_pair(door);
    broken.client.reset();
    co_await code_of(read_once(broken.server));
    const std::error_code failure = co_await code_of(release_stream(broken.server));
    check_code(failure, std::errc::connection_reset);
}

task<> read_ten_bytes(stream& from) {
    co_await read_text(from, 10);
}

task<> send_in_parts(stream& to) {
    for (const char* const part : {"01", "23", "45"}) {
        co_await to.write(part);
        co_await turns(2);
    }
}

task<> release_after(stream& from, int count, int yields, released_stream& released) {
    co_await turns(count);
    for (int left = yields; left > 0; --left) {
        co_await yield();
    }
    released = co_await from.release();
}

/// The reader has taken some bytes, and must put them back, also if it was just woken.
task<> release_under_a_partial_read(int after_turns, int yields) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    connection pair = co_await connect_pair(door);
    released_stream released;
    co_await when_all(code_of(read_ten_bytes(pair.server)), send_in_parts(pair.client),
                      release_after(pair.server, after_turns, yields, released));
    co_await pair.client.close();
    stream adopted = stream::adopt(here, std::move(released));
    const std::string arrived = co_await read_to_end(adopted);
    BOOST_TEST(arrived == "012345");
}

task<> accept_and_keep(listener& door, std::vector<stream>& accepted) {
    stream next = co_await door.accept();
    accepted.push_back(std::move(next));
}

task<> release_later(listener& door, int after_turns, released_listener& released) {
    co_await turns(after_turns);
    released = door.release();
}

/// The listener is released at each point between a client's request and its acceptance.
task<> release_a_listener(int after_turns) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0), {.accepted = {.nodelay = false}});
    const endpoint address = door.local_endpoint();
    std::vector<stream> accepted;
    released_listener released;
    auto all = co_await when_all(code_of(accept_and_keep(door, accepted)), connect(address),
                                 release_later(door, after_turns, released));
    door = listener::adopt(here, std::move(released));
    if (accepted.empty()) {
        co_await accept_and_keep(door, accepted);
        BOOST_TEST(option_of(accepted.back().native_descriptor(), IPPROTO_TCP, TCP_NODELAY) == 1);
    }
    BOOST_TEST((accepted.back().peer_endpoint() == std::get<1>(all).local_endpoint()));
}

/// Like systemd, the test keeps a copy of the socket for the next process.
task<> close_an_activated_listener() {
    loop& here = co_await this_loop();
    const owned_fd kept = listener(here, endpoint::loopback_v4(0)).release().socket;
    for (int left = 2; left > 0; --left) {
        listener door = listener::adopt(here, {owned_fd(::dup(kept.get()))});
        co_await connect_pair(door);
    }
}

task<> connect_from_a_source() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    stream_options options{.source = endpoint::parse("127.0.0.3:0")};
    const connection pair = co_await connect_pair(door, options);
    BOOST_TEST((pair.server.peer_endpoint().with_port(0) == *options.source));

    options.source = endpoint::parse("192.0.2.1:0");
    std::error_code refusal = co_await code_of(dial(door.local_endpoint(), options));
    check_code(refusal, std::errc::address_not_available);
    options.source = endpoint::loopback_v6(0);
    refusal = co_await code_of(dial(door.local_endpoint(), options));
    check_code(refusal, errc::invalid_options);
}

task<> prepare_sockets() {
    loop& here = co_await this_loop();
    int calls = 0;
    const socket_hook mark = [&calls](int descriptor) {
        sockaddr_in own{};
        socklen_t size = sizeof own;
        ::getsockname(descriptor, reinterpret_cast<sockaddr*>(&own), &size);
        BOOST_TEST(own.sin_port == 0); // not bound yet
        const int hops = 7;
        ::setsockopt(descriptor, IPPROTO_IP, IP_TTL, &hops, sizeof hops);
        ++calls;
    };
    listener door(here, endpoint::loopback_v4(0), {.prepare = mark});
    const udp_socket socket(here, endpoint::loopback_v4(0), {.prepare = mark});
    stream_options options{.prepare = mark};
    const connection pair = co_await connect_pair(door, options);
    BOOST_TEST(calls == 3);
    for (const int each : {door.native_descriptor(), socket.native_descriptor(),
                           pair.client.native_descriptor(), pair.server.native_descriptor()}) {
        BOOST_TEST(option_of(each, IPPROTO_IP, IP_TTL) == 7);
    }
    options.prepare = [](int) {
        throw_error(make_error(EPERM), "the hook");
    };
    const std::error_code refusal = co_await code_of(dial(door.local_endpoint(), options));
    check_code(refusal, std::errc::operation_not_permitted);
}

template <class Socket>
void expect_refusal(loop& here, int descriptor, std::string_view expected) {
    std::string found = "no error";
    try {
        static_cast<void>(Socket::adopt(here, {owned_fd(::dup(descriptor))}));
    } catch (const std::system_error& error) {
        found = error.what();
    }
    BOOST_TEST(found.contains(expected), found);
}

} // namespace

CONFORMANCE_CASE(a_task_can_wait_for_input_of_a_pipe, needs_kernel) {
    row.open(loop_options())->run(wait_for_a_pipe());
}

CONFORMANCE_CASE(a_task_can_wait_for_room_in_a_pipe, needs_kernel) {
    row.open(loop_options())->run(wait_for_room());
}

CONFORMANCE_CASE(a_full_socket_is_not_writable_because_its_peer_has_ended_its_side, needs_kernel) {
    row.open(loop_options())->run(wait_for_room_after_a_half_close());
}

CONFORMANCE_CASE(many_tasks_can_wait_for_a_descriptor_that_had_another_file, needs_kernel) {
    row.open(loop_options())->run(wait_for_a_reused_descriptor());
}

CONFORMANCE_CASE(a_task_can_wait_for_any_kind_of_descriptor, needs_kernel) {
    row.open(loop_options())->run(wait_for_other_kinds());
}

CONFORMANCE_CASE(a_connection_moves_to_another_loop_without_losing_data, needs_kernel) {
    for (int after_turns = 0; after_turns < 5; ++after_turns) {
        released_stream server;
        released_stream client;
        const auto first = row.open(loop_options());
        first->run(release_in_mid_talk(after_turns, server, client));
        std::string heard;
        std::thread([&] {
            row.open(loop_options())->run(go_on_talking(std::move(server), std::move(client), heard));
        }).join();
        BOOST_TEST(heard == "two three fourbefore  after");
    }
}

CONFORMANCE_CASE(a_release_ends_a_read_and_hides_no_failure, needs_kernel) {
    row.open(loop_options())->run(release_under_a_read());
}

CONFORMANCE_CASE(a_release_loses_no_bytes_of_an_unfinished_read, needs_kernel) {
    for (int point = 0; point < 30; ++point) {
        row.open(loop_options())->run(release_under_a_partial_read(point / 3, point % 3));
    }
}

CONFORMANCE_CASE(a_released_listener_loses_no_connection, needs_kernel) {
    for (int after_turns = 0; after_turns < 6; ++after_turns) {
        row.open(loop_options())->run(release_a_listener(after_turns));
    }
}

CONFORMANCE_CASE(closing_an_adopted_listener_leaves_other_copies_listening, needs_kernel) {
    row.open(loop_options())->run(close_an_activated_listener());
}

CONFORMANCE_CASE(the_wrong_kind_of_descriptor_is_not_adopted, needs_kernel) {
    const auto world = row.open(loop_options());
    loop& here = world->here();
    const pipe_ends ends(0);
    const listener door(here, endpoint::loopback_v4(0));
    const udp_socket socket(here, endpoint::loopback_v4(0));
    const owned_fd unconnected(::socket(AF_INET, SOCK_STREAM, 0));
    expect_refusal<stream>(here, ends.out.get(), "readable() takes any kind");
    expect_refusal<stream>(here, socket.native_descriptor(), "not a stream socket");
    expect_refusal<stream>(here, door.native_descriptor(), "found a listener");
    expect_refusal<listener>(here, unconnected.get(), "expected a socket that listens");
}

CONFORMANCE_CASE(a_connection_comes_from_its_source_address, needs_nothing) {
    row.open(loop_options())->run(connect_from_a_source());
}

CONFORMANCE_CASE(a_program_sets_its_own_options_before_bind_and_connect, needs_kernel) {
    row.open(loop_options())->run(prepare_sockets());
}

} // namespace phoenix::net::conformance
