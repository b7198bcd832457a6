// A closed stream delivers what was written, although its peer still sends.
#include <phoenix/net/when_all.hpp>

#include "../heap_in_use.hpp"
#include "child.hpp"
#include "machine.hpp"
#include "suite.hpp"
#include "talk.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <optional>
#include <thread>

#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

namespace phoenix::net::conformance {

namespace {

using namespace std::chrono_literals;

constexpr std::size_t answer_bytes = 200'000;

task<> answer_and_close(stream& open, bool calls_close) {
    stream server = std::move(open);
    co_await server.write(std::string(answer_bytes, 'a'));
    if (calls_close) {
        co_await server.close();
    }
}

/// Sends a heartbeat before each read. Returns the number of bytes up to the end of the stream.
task<std::size_t> read_with_heartbeats(stream& client) {
    for (std::size_t total = 0;;) {
        co_await client.write("PING\n");
        co_await turns(2);
        const auto data = co_await client.read_some();
        if (data.empty()) {
            co_return total;
        }
        total += data.size();
    }
}

task<> close_under_heartbeats(bool calls_close) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    connection pair = co_await connect_pair(door, narrow());
    const auto both =
        co_await when_all(read_with_heartbeats(pair.client), answer_and_close(pair.server, calls_close));
    BOOST_TEST(std::get<0>(both) == answer_bytes);
}

/// The client reads only after its whole request was taken, as most clients of HTTP do.
task<> refuse_an_upload(bool moves) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    connection pair = co_await connect_pair(door);
    co_await pair.server.write("too large");
    if (moves) {
        released_stream released = co_await pair.server.release();
        pair.server = stream::adopt(here, std::move(released));
    }
    co_await pair.server.close();
    co_await pair.client.write(std::string(8 << 20, 'u'));
    const std::string answer = co_await read_to_end(pair.client);
    BOOST_TEST(answer == "too large");
}

task<> close_before_a_peer_that_never_ends() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0), {.accepted = {.close_timeout = 30ms}});
    connection pair = co_await connect_pair(door);
    co_await pair.server.write("bye");
    const monotonic_time began = here.now();
    co_await pair.server.close();
    while (!pair.client.write_error()) {
        co_await pair.client.write("PING\n");
        co_await sleep_for(2ms);
    }
    BOOST_TEST((here.now() - began >= 30ms));
}

task<> close_before_a_peer_that_only_writes() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0), {.accepted = {.close_timeout = 1h}});
    connection pair = co_await connect_pair(door);
    co_await pair.server.write("bye");
    co_await pair.server.close();
    for (int left = 100; left > 0 && !pair.client.write_error(); --left) {
        co_await pair.client.write("a line for the log\n");
        co_await sleep_for(10ms);
    }
    BOOST_TEST(static_cast<bool>(pair.client.write_error()));
}

/// Returns clients whose servers were destroyed with `bytes` of output each, after that had time to stall.
task<std::vector<stream>> close_with_backlogs(std::size_t count, std::size_t bytes) {
    loop& here = co_await this_loop();
    listener_options patient = narrow_listener();
    patient.accepted.close_timeout = 1h;
    listener door(here, endpoint::loopback_v4(0), patient);
    const std::vector<std::byte> answer(bytes);
    std::vector<stream> clients;
    while (clients.size() < count) {
        connection pair = co_await connect_pair(door, narrow());
        pair.server.enqueue(answer);
        clients.push_back(std::move(pair.client));
    }
    for (int left = 10; left > 0; --left) {
        co_await sleep_for(2ms);
    }
    co_return clients;
}

task<> close_with_too_much_output() {
    const std::size_t before = testing::heap_in_use_bytes();
    std::vector<stream> clients = co_await close_with_backlogs(9, 9 << 20);
    // The limit of 32 MiB, the stream that exceeds it, and the spare blocks of the loop.
    BOOST_TEST_REQUIRE(testing::heap_in_use_bytes() < before + (64 << 20));
    loop& here = co_await this_loop();
    BOOST_TEST(here.lingering_streams() == 4U);
}

/// Runs in a child process that may have 320 descriptors.
task<> close_too_many_with_output() {
    const std::size_t before = open_descriptors();
    const std::vector<stream> clients = co_await close_with_backlogs(60, 100'000);
    for (int left = 200; open_descriptors() > before + clients.size() + 320 / 16; --left) {
        expect(left > 0, "expected closed streams to keep at most a sixteenth of the descriptors");
        co_await sleep_for(5ms);
    }
}

/// The server closes with 2 MB of output, and a close timeout of 2 s.
task<> close_before_a_slow_reader(std::size_t bytes_a_second, std::size_t& total) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0),
                  {.accepted = {.write_limit_bytes = 2'000'000, .close_timeout = 2s}});
    connection pair = co_await connect_pair(door, narrow());
    pair.server.enqueue(pattern(2'000'000, 1));
    {
        const stream gone = std::move(pair.server);
    }
    for (auto data = bytes_of("x"); !data.empty();) {
        data = co_await pair.client.read_some();
        total += data.size();
        co_await sleep_for(nanoseconds(1s) * data.size() / bytes_a_second);
    }
}

/// Runs in a child process that may have 1,024 descriptors.
task<> close_before_peers_that_never_end() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0), {.accepted = {.close_timeout = 1h}});
    std::vector<connection> pairs;
    while (pairs.size() < 100) {
        connection pair = co_await connect_pair(door);
        co_await pair.server.write("bye");
        pairs.push_back(std::move(pair));
    }
    const std::size_t expected = open_descriptors() - pairs.size() + 32;
    for (connection& each : pairs) {
        const stream closed = std::move(each.server);
    }
    while (open_descriptors() > expected) {
        co_await sleep_for(5ms);
    }
    expect(open_descriptors() == expected, "expected 32 streams to go on lingering");
    for (connection& each : pairs) {
        const std::string last = co_await read_to_end(each.client);
        expect(last == "bye", "expected the last words, found " + last);
    }
}

/// Runs in a child process that may have 320 descriptors.
task<> close_before_peers_that_never_read() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0), {.accepted = {.close_timeout = 1h}});
    std::vector<stream> clients;
    const std::string answer(40'000, 'a');
    const std::size_t before = open_descriptors();
    while (clients.size() < 60) {
        connection pair = co_await connect_pair(door, narrow());
        co_await pair.server.write(answer);
        clients.push_back(std::move(pair.client));
    }
    while (open_descriptors() >
           before + clients.size() + 320 / 16 + 1) { // the listener may have a second one
        co_await sleep_for(5ms);
    }
    // These clients send nothing more, so the kernel delivers the rest.
    for (stream& each : clients) {
        const std::string arrived = co_await read_to_end(each);
        expect(arrived == answer, "expected the whole answer");
    }
}

std::string run_with_limit(const driver_row& row, rlim_t descriptors, task<> (*work)()) {
    return in_child([&] {
        const rlimit few{descriptors, descriptors};
        expect(::setrlimit(RLIMIT_NOFILE, &few) == 0, "expected to lower the limit");
        row.open({.log = {.level = log_level::error}})->run(work());
    });
}

task<> answer_one(listener& door, std::size_t bytes) {
    stream server = co_await door.accept();
    co_await server.write(std::string(bytes, 'a'));
}

/// Connects a blocking socket with a small receive buffer.
int connect_blocking(const endpoint& where) {
    const int client = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const int small = 4096;
    ::setsockopt(client, SOL_SOCKET, SO_RCVBUF, &small, sizeof small);
    BOOST_REQUIRE(::connect(client, where.data(), where.size()) == 0);
    return client;
}

std::size_t read_blocking_with_heartbeats(int client) {
    std::size_t total = 0;
    char part[4096];
    for (ssize_t size = 0; (size = ::read(client, part, sizeof part)) > 0;) {
        total += static_cast<std::size_t>(size);
        ::send(client, "PING\n", 5, MSG_NOSIGNAL);
    }
    return total;
}

} // namespace

CONFORMANCE_CASE(a_close_delivers_all_output_although_the_peer_still_sends, needs_nothing) {
    row.open(loop_options())->run(close_under_heartbeats(true));
    row.open(loop_options())->run(close_under_heartbeats(false));
}

CONFORMANCE_CASE(a_closed_stream_takes_input_until_the_peer_is_ready_to_read, needs_nothing) {
    row.open(loop_options())->run(refuse_an_upload(false));
    row.open(loop_options())->run(refuse_an_upload(row.uses_kernel));
}

CONFORMANCE_CASE(a_closed_stream_takes_input_only_until_its_timeout, needs_nothing) {
    row.open(loop_options())->run(close_before_a_peer_that_never_ends());
}

CONFORMANCE_CASE(the_close_timeout_spares_a_steady_reader_but_not_a_trickle, needs_nothing) {
    if (row.uses_kernel) {
        return; // takes 20 s of real time
    }
    std::size_t total = 0;
    row.open(loop_options())->run(close_before_a_slow_reader(100'000, total));
    BOOST_TEST(total == 2'000'000U);
    BOOST_CHECK_THROW(row.open(loop_options())->run(close_before_a_slow_reader(10'000, total)),
                      std::system_error);
}

CONFORMANCE_CASE(peers_that_never_close_keep_only_a_few_descriptors_open, needs_kernel) {
    BOOST_TEST(run_with_limit(row, 1024, &close_before_peers_that_never_end) == "");
}

CONFORMANCE_CASE(peers_that_never_read_cannot_use_up_the_descriptors, needs_kernel) {
    BOOST_TEST(run_with_limit(row, 320, &close_before_peers_that_never_read) == "");
    BOOST_TEST(run_with_limit(row, 320, &close_too_many_with_output) == "");
}

CONFORMANCE_CASE(peers_that_never_read_cannot_use_up_the_memory, needs_nothing) {
    row.open({.log = {.level = log_level::error}})->run(close_with_too_much_output());
}

CONFORMANCE_CASE(a_peer_that_only_writes_soon_learns_that_the_stream_was_closed, needs_nothing) {
    row.open(loop_options())->run(close_before_a_peer_that_only_writes());
}

CONFORMANCE_CASE(the_end_of_a_loop_waits_for_delivery_but_not_for_the_peers_end, needs_kernel) {
    auto world = row.open(loop_options());
    const listener_options patient{.accepted = {.close_timeout = 1h}};
    std::optional<listener> door(std::in_place, world->here(), endpoint::loopback_v4(0), patient);
    const int client = connect_blocking(door->local_endpoint());
    std::size_t total = 0;
    std::jthread reader([&] { total = read_blocking_with_heartbeats(client); });
    world->run(answer_one(*door, answer_bytes));
    door.reset();
    world.reset();
    reader.join();
    ::close(client);
    BOOST_TEST(total == answer_bytes);
}

} // namespace phoenix::net::conformance
