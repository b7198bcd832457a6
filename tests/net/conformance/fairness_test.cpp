// A loop shares its time evenly, keeps its timers, and is idle when it has nothing to do.
#include <phoenix/net/with_scope.hpp>

#include "machine.hpp"
#include "suite.hpp"
#include "talk.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <fstream>
#include <numeric>
#include <thread>

#include <sys/socket.h>
#include <sys/utsname.h>

namespace phoenix::net::conformance {

namespace {

using namespace std::chrono_literals;

task<> count_bytes(stream& from, std::size_t& count) {
    for (;;) {
        const auto data = co_await from.read_some();
        count += data.size();
    }
}

/// One thread runs both ends, so the machine's load does not change the shares.
task<> share_among_bulk_senders(scope& readers, std::vector<connection>& pairs,
                                std::array<std::size_t, 8>& received) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    pairs.reserve(received.size());
    for (std::size_t& count : received) {
        connection pair = co_await connect_pair(door);
        pairs.push_back(std::move(pair));
        readers.spawn(count_bytes(pairs.back().server, count));
    }
    const std::string data(1 << 18, 'x');
    for (const std::size_t total : {32U << 20, 64U << 20}) { // a warm-up, then the measurement
        received = {};
        while (std::reduce(received.begin(), received.end()) < total) {
            for (const connection& each : pairs) {
                while (::send(each.client.native_descriptor(), data.data(), data.size(), MSG_NOSIGNAL) > 0) {
                }
            }
            co_await next_turn();
        }
    }
}

/// A busy machine lengthens some sleeps, but hardly all of them.
task<> expect_a_short_sleep() {
    loop& here = co_await this_loop();
    int precise = 0;
    for (int left = 1000; left > 0 && precise < 50; --left) {
        const monotonic_time began = here.backend().now();
        co_await sleep_for(200us);
        const nanoseconds slept = here.backend().now() - began;
        BOOST_TEST(slept.count() >= 200'000);
        precise += slept < 900us ? 1 : 0;
    }
    BOOST_TEST(precise == 50);
}

task<> write_and_flush(stream& to, std::size_t writes, std::size_t bytes) {
    const std::string data(bytes, 'x');
    for (std::size_t left = writes; left > 0; --left) {
        co_await to.write(data);
    }
    co_await to.flush();
    co_await to.shutdown_send();
}

task<> expect_rest_then_read(stream& client, std::size_t bytes) {
    loop& here = co_await this_loop();
    // A spinning loop would never come to rest.
    for (std::uint64_t before = 0; before != here.statistics().operations;) {
        before = here.statistics().operations;
        co_await sleep_for(20ms);
    }
    const std::string arrived = co_await read_to_end(client);
    BOOST_TEST(arrived.size() == bytes);
}

task<> stall_after_a_half_close(std::size_t writes, std::size_t bytes) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0), narrow_listener());
    connection pair = co_await connect_pair(door, narrow());
    co_await pair.client.shutdown_send();
    co_await when_all(write_and_flush(pair.server, writes, bytes),
                      expect_rest_then_read(pair.client, writes * bytes));
}

/// Returns the number of the machine's threads that wait for I/O.
int threads_in_io_wait() {
    std::ifstream lines("/proc/stat");
    std::string word;
    while (lines >> word && word != "procs_blocked") {
    }
    int count = 0;
    lines >> count;
    return count;
}

bool can_opt_out_of_io_wait() {
    utsname machine{};
    ::uname(&machine);
    char* rest = nullptr;
    const long major = std::strtol(machine.release, &rest, 10);
    return std::pair(major, std::strtol(rest + 1, nullptr, 10)) >= std::pair(6L, 15L);
}

} // namespace

CONFORMANCE_CASE(bulk_senders_get_equal_shares, needs_kernel) {
    const auto world = row.open(loop_options());
    std::vector<connection> pairs;
    std::array<std::size_t, 8> received{};
    world->run(with_scope(share_among_bulk_senders, std::ref(pairs), std::ref(received)));
    const auto [least, most] = std::ranges::minmax(received);
    BOOST_TEST(most < 2 * least);
    for (connection& each : pairs) {
        each.client.reset();
    }
}

CONFORMANCE_CASE(a_loop_rests_while_a_peer_that_has_ended_its_side_does_not_read, needs_nothing) {
    row.open(loop_options())->run(stall_after_a_half_close(150, 1000));
    row.open(loop_options())->run(stall_after_a_half_close(1, 150'000));
}

CONFORMANCE_CASE(timers_are_not_rounded_up_to_milliseconds, needs_nothing) {
    row.open(loop_options())->run(expect_a_short_sleep());
}

CONFORMANCE_CASE(an_idle_loop_does_not_count_as_waiting_for_a_disk, needs_kernel) {
    if (row.has_ring && !can_opt_out_of_io_wait()) {
        return;
    }
    // The kernel's count covers the whole machine. So there are more loops than other programs have waiting threads.
    constexpr int loops = 16;
    std::vector<std::jthread> threads;
    std::atomic<int> ended = 0;
    while (threads.size() < loops) {
        threads.emplace_back([&] {
            const auto world = row.open(loop_options{.receive_buffers = 2, .ring_entries = 8});
            world->run([]() -> task<> {
                co_await sleep_for(200ms);
            }());
            ++ended;
        });
    }
    int all = 0;
    int blocked = 0;
    for (; ended < loops; ++all) {
        blocked += threads_in_io_wait() >= loops ? 1 : 0;
    }
    BOOST_TEST(blocked <= all / 10);
}

} // namespace phoenix::net::conformance
