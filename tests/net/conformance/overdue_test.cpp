// Input that has arrived beats an overdue deadline, and a busy task delays nothing else for long.
#include <phoenix/net/channel.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/line_reader.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/udp_socket.hpp>
#include <phoenix/net/when_any.hpp>

#include "suite.hpp"
#include "talk.hpp"
#include "tls_pair.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <chrono>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include <sys/socket.h>

namespace phoenix::net::conformance::overdue {

namespace {

using namespace std::chrono_literals;

constexpr nanoseconds patience = 2ms;

task<> stand_still(world* around) {
    around->stand_still(3 * patience);
    co_return;
}

/// Starts the waits, each of which has a deadline. Then lets input arrive, and stands still beyond the deadlines. All
/// this happens in one turn, so no deadline can pass before the input.
task<> stand_still_during(world* around, std::vector<task<>> waits, task<> input) {
    waits.push_back(std::move(input));
    waits.push_back(stand_still(around));
    co_await when_all(std::move(waits));
}

std::vector<task<>> only(task<> wait) {
    std::vector<task<>> waits;
    waits.push_back(std::move(wait));
    return waits;
}

task<> limit(task<> wait) {
    co_await with_deadline(std::move(wait), patience);
}

task<> within_deadline(task<> wait) {
    const std::error_code code = co_await code_of(limit(std::move(wait)));
    BOOST_TEST(!code, code.message());
}

task<> before_sleep(task<> wait) {
    const auto first = co_await when_any(sleep_for(patience), std::move(wait));
    BOOST_TEST(first.index() == 1U);
}

task<> before_past_time(task<> wait) {
    loop& here = co_await this_loop();
    const auto first = co_await when_any(sleep_until(here.now()), std::move(wait));
    BOOST_TEST(first.index() == 1U);
}

template <class Stream>
task<> read_bytes(Stream& from, std::size_t size) {
    std::vector<std::byte> message(size);
    co_await from.read_exactly(message);
}

task<std::vector<connection>> connect_pairs(std::size_t count) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    std::vector<connection> pairs;
    while (pairs.size() < count) {
        connection pair = co_await connect_pair(door);
        pairs.push_back(std::move(pair));
    }
    co_return pairs;
}

/// Does not suspend, since small writes are copied.
task<> write_a_byte_to_each(std::vector<connection>& pairs) {
    for (connection& each : pairs) {
        co_await each.client.write("!");
    }
}

task<> read_heartbeats(world* around, std::size_t count, task<> (*limited)(task<>)) {
    std::vector<connection> pairs = co_await connect_pairs(count);
    std::vector<task<>> waits;
    for (connection& each : pairs) {
        waits.push_back(limited(read_once(each.server)));
    }
    co_await stand_still_during(around, std::move(waits), write_a_byte_to_each(pairs));
}

/// Sends before the pause, since a long message may need several sends.
template <class Stream>
task<> send_ahead(Stream& to, std::size_t size) {
    const std::string message(size, 'x');
    co_await to.write(message);
    co_await to.flush();
}

task<> read_long_messages(world* around) {
    constexpr std::size_t size = 5000;
    std::vector<connection> pairs = co_await connect_pairs(100);
    std::vector<task<>> waits;
    for (connection& each : pairs) {
        co_await send_ahead(each.client, size);
        waits.push_back(within_deadline(read_bytes(each.server, size)));
    }
    waits.push_back(stand_still(around));
    co_await when_all(std::move(waits));
}

task<> send_in_halves(world* around, stream& to) {
    co_await send_ahead(to, 10);
    around->stand_still(3 * patience);
}

task<> read_halves(world* around) {
    std::vector<connection> pairs = co_await connect_pairs(1);
    // The first half is there when the read begins, and the second one arrives before the reader has seen the first.
    co_await send_ahead(pairs[0].client, 10);
    co_await when_all(within_deadline(read_bytes(pairs[0].server, 20)),
                      send_in_halves(around, pairs[0].client));
}

task<> read_halves_after_input(world* around, stream& trigger, connection& pair) {
    co_await read_once(trigger);
    BOOST_TEST(around->here().has_overdue_timers());
    co_await when_all(within_deadline(read_bytes(pair.server, 20)), send_in_halves(around, pair.client));
}

task<> sleep_patiently() {
    co_await sleep_for(patience);
}

/// Like read_halves(), but the read begins while other timers wait for input.
task<> read_halves_while_overdue(world* around) {
    std::vector<connection> pairs = co_await connect_pairs(2);
    co_await send_ahead(pairs[0].client, 10);
    std::vector<task<>> waits = only(read_halves_after_input(around, pairs[1].server, pairs[0]));
    waits.push_back(sleep_patiently());
    co_await stand_still_during(around, std::move(waits), write_text(pairs[1].client, "!"));
}

task<> pause_for(world* around, nanoseconds time) {
    around->stand_still(time);
    co_return;
}

task<> read_many_blocks(world* around) {
    constexpr std::size_t size = 40'000;
    std::vector<connection> pairs = co_await connect_pairs(1);
    co_await send_ahead(pairs[0].client, size);
    co_await when_all(within_deadline(read_bytes(pairs[0].server, size)), pause_for(around, 700ms));
}

task<> read_encrypted(world* around) {
    constexpr std::size_t size = 10'000;
    tls_lab lab(around->here());
    co_await lab.greet();
    co_await send_ahead(*lab.client, size);
    co_await when_all(within_deadline(read_bytes(*lab.server, size)), stand_still(around));
}

constexpr std::size_t field_count = 100;

template <class Stream>
task<> send_empty_lines(Stream& to, std::size_t count) {
    const std::string lines(count, '\n');
    co_await to.write(lines);
    co_await to.flush();
}

template <class Stream>
task<> read_fields(Stream& from) {
    for (std::size_t left = field_count; left > 0; --left) {
        co_await read_bytes(from, 1);
    }
}

task<> read_lines(stream& from) {
    line_reader lines(from);
    for (std::size_t left = field_count; left > 0; --left) {
        co_await lines.next();
    }
}

task<> read_in_small_parts(world* around) {
    std::vector<connection> pairs = co_await connect_pairs(2);
    tls_lab lab(around->here());
    co_await lab.greet();
    co_await send_empty_lines(pairs[0].client, field_count);
    co_await send_empty_lines(pairs[1].client, field_count);
    co_await send_empty_lines(*lab.client, field_count);
    co_await when_all(within_deadline(read_fields(pairs[0].server)),
                      within_deadline(read_lines(pairs[1].server)), within_deadline(read_fields(*lab.server)),
                      stand_still(around));
}

task<> receive_one(udp_socket& socket) {
    const datagram received = co_await socket.receive();
    BOOST_TEST(text_of(received.data) == "request");
}

task<> receive_datagram(world* around) {
    udp_socket socket(around->here(), endpoint::loopback_v4(0));
    const endpoint itself = socket.local_endpoint();
    co_await stand_still_during(around, only(within_deadline(receive_one(socket))),
                                socket.send("request", itself));
}

task<> connect_directly(int socket, endpoint door) {
    BOOST_TEST(::connect(socket, door.data(), door.size()) == 0);
    co_return;
}

task<> accept_connection(world* around) {
    listener door(around->here(), endpoint::loopback_v4(0));
    const owned_fd client(::socket(AF_INET, SOCK_STREAM, 0));
    co_await stand_still_during(around, only(within_deadline(accept_and_drop(door))),
                                connect_directly(client.get(), door.local_endpoint()));
}

task<> take_one(channel<int>& from) {
    co_await from.receive();
}

task<> post_from_a_thread(loop& to, channel<int>& values) {
    std::jthread([&] { to.post([&values] { BOOST_TEST(values.try_send(1)); }); }).join();
    co_return;
}

task<> receive_post(world* around) {
    channel<int> values(1);
    co_await stand_still_during(around, only(within_deadline(take_one(values))),
                                post_from_a_thread(around->here(), values));
}

task<> forward(stream& from, channel<int>& to, const event_timer& timeout) {
    co_await read_once(from);
    BOOST_TEST(timeout.is_overdue());
    co_await to.send(1);
}

task<> receive_through_a_channel(world* around) {
    listener door(around->here(), endpoint::loopback_v4(0));
    connection pair = co_await connect_pair(door);
    channel<int> values(1);
    event timed_out;
    event_timer timeout(around->here(), timed_out);
    timeout.set(later(around->here().backend().now(), patience));
    BOOST_TEST(!timeout.is_overdue());
    std::vector<task<>> waits = only(within_deadline(take_one(values)));
    waits.push_back(forward(pair.server, values, timeout));
    co_await stand_still_during(around, std::move(waits), write_text(pair.client, "!"));
    co_await timed_out.wait();
    BOOST_TEST(!timeout.is_overdue());
}

// --- Busy tasks. Each counts its steps, and never ends.

task<> echo_to_itself(std::size_t& steps) {
    loop& here = co_await this_loop();
    udp_socket socket(here, endpoint::loopback_v4(0));
    const endpoint itself = socket.local_endpoint();
    for (int i = 0; i < 100; ++i) {
        co_await socket.send("request", itself);
    }
    for (;;) {
        const auto batch = co_await socket.receive_many();
        steps += batch.size();
        co_await socket.send(batch);
    }
}

task<> send_batches(std::size_t& steps) {
    loop& here = co_await this_loop();
    udp_socket socket(here, endpoint::loopback_v4(0));
    const std::vector<datagram> batch(32, datagram{.data = bytes_of("!"), .peer = socket.local_endpoint()});
    for (;; steps += batch.size()) {
        co_await socket.send(batch);
    }
}

task<> pass_values(std::size_t& steps) {
    channel<int> values(1);
    for (;; ++steps) {
        co_await values.send(1);
        co_await values.receive();
    }
}

task<> post_to_itself(std::size_t& steps) {
    loop& here = co_await this_loop();
    // The last call may outlive this task.
    const auto called = std::make_shared<event>();
    for (;; ++steps) {
        called->reset();
        here.post([called] { called->set(); });
        co_await called->wait();
    }
}

task<> keep_yielding(std::size_t& steps) {
    for (;; ++steps) {
        co_await yield();
    }
}

// These tasks end after this many steps, so that a blocked loop fails the test instead of hanging.
constexpr std::size_t flood_steps = 20'000;

task<> read_many_lines(std::size_t& steps) {
    std::vector<connection> pairs = co_await connect_pairs(1);
    co_await send_empty_lines(pairs[0].client, flood_steps);
    line_reader lines(pairs[0].server);
    for (; steps < flood_steps; ++steps) {
        co_await lines.next();
    }
}

template <bool IsReset>
task<> read_encrypted_bytes(std::size_t& steps) {
    loop& here = co_await this_loop();
    tls_lab lab(here);
    co_await lab.greet();
    if constexpr (IsReset) {
        lab.client->reset();
    } else {
        co_await send_empty_lines(*lab.client, flood_steps);
    }
    std::array<std::byte, 1> one{};
    for (std::error_code code; steps < flood_steps && code != errc::canceled; ++steps) {
        const auto taken = co_await as_result(lab.server->read(one));
        code = taken.error();
    }
}

template <class Stream>
task<> write_after_the_end(Stream& to, std::size_t& steps) {
    co_await to.shutdown_send();
    for (std::error_code code; steps < flood_steps && code != errc::canceled; ++steps) {
        const auto written = co_await as_result(to.write("!"));
        code = written.error();
    }
}

task<> repeat_a_failed_write(std::size_t& steps) {
    std::vector<connection> pairs = co_await connect_pairs(1);
    co_await write_after_the_end(pairs[0].client, steps);
}

task<> repeat_a_failed_encrypted_write(std::size_t& steps) {
    loop& here = co_await this_loop();
    tls_lab lab(here);
    co_await lab.greet();
    co_await write_after_the_end(*lab.client, steps);
}

task<> keep_setting(event_timer& timer) {
    loop& here = co_await this_loop();
    for (;;) {
        timer.set(here.now());
        co_await yield();
    }
}

task<> set_a_timer_again_and_again() {
    loop& here = co_await this_loop();
    event rung;
    event_timer timer(here, rung);
    co_await when_any(rung.wait(), keep_setting(timer));
}

/// The timer is due at once, so the number of steps does not depend on the machine's speed. Only a long pause of the
/// thread allows more.
task<> expect_timer_within(std::size_t budgets, const std::size_t& steps) {
    loop& here = co_await this_loop();
    const monotonic_time start = here.now();
    const std::size_t before = steps;
    co_await sleep_for(1ns);
    if (here.now() - start < 100ms) {
        BOOST_TEST(steps - before <= budgets * here.options().inline_budget);
    }
}

task<> expect_prompt_timers(const std::size_t& steps) {
    for (int left = 20; left > 0 || steps < 1000; --left) {
        co_await expect_timer_within(4, steps);
    }
}

task<> expect_prompt_posts(const std::size_t& steps) {
    loop& here = co_await this_loop();
    channel<int> values(1);
    for (int left = 5; left > 0; --left) {
        const std::size_t before = steps;
        co_await post_from_a_thread(here, values);
        co_await values.receive();
        BOOST_TEST(steps - before <= 3 * here.options().inline_budget);
    }
}

task<> beside(task<> (*busy)(std::size_t&), task<> (*check)(const std::size_t&)) {
    std::size_t steps = 0;
    co_await when_any(busy(steps), check(steps));
}

/// Unlike expect_prompt_timers(), allows for the further reads while the timer is overdue.
task<> expect_timers_between_reads(const std::size_t& steps) {
    while (steps < 3000) {
        co_await expect_timer_within(5, steps);
    }
}

/// The flood must not end first: it would have run without a timer in between.
task<> beside_a_flood(task<> (*flood)(std::size_t&)) {
    std::size_t steps = 0;
    const auto first = co_await when_any(flood(steps), expect_timers_between_reads(steps));
    BOOST_TEST(first.index() == 1U);
    BOOST_TEST(steps < flood_steps);
}

task<> expect_prompt_reads(const std::size_t& steps) {
    loop& here = co_await this_loop();
    std::vector<connection> pairs = co_await connect_pairs(60);
    std::vector<task<>> all;
    for (connection& each : pairs) {
        all.push_back(read_once(each.server));
    }
    all.push_back(write_a_byte_to_each(pairs));
    const std::size_t before = steps;
    co_await when_all(std::move(all));
    BOOST_TEST(steps - before <= 20 * here.options().inline_budget);
}

} // namespace

CONFORMANCE_CASE(data_that_has_arrived_beats_an_overdue_deadline, needs_nothing) {
    for (const auto limited : {&within_deadline, &before_sleep, &before_past_time}) {
        const auto world = row.open(loop_options());
        world->run(read_heartbeats(world.get(), 3, limited));
    }
}

CONFORMANCE_CASE(a_message_that_has_arrived_in_halves_beats_an_overdue_deadline, needs_nothing) {
    const auto world = row.open(loop_options());
    world->run(read_halves(world.get()));
    world->run(read_halves_while_overdue(world.get()));
}

CONFORMANCE_CASE(a_message_of_many_blocks_beats_a_deadline_after_a_long_pause, needs_nothing) {
    const auto world =
        row.open(loop_options{.receive_buffers = 2, .receive_buffer_bytes = 1024, .write_block_bytes = 1024});
    world->run(read_many_blocks(world.get()));
}

// More connections than one poll reports and than there are receive buffers, and messages that need several receives.
CONFORMANCE_CASE(a_pause_times_out_none_of_many_connections, needs_nothing) {
    const auto world = row.open(loop_options{.receive_buffers = 16, .ring_entries = 8});
    world->run(read_heartbeats(world.get(), 300, &within_deadline));
    world->run(read_long_messages(world.get()));
}

CONFORMANCE_CASE(a_tls_record_that_has_arrived_beats_an_overdue_deadline, needs_nothing) {
    const auto world = row.open(loop_options());
    world->run(read_encrypted(world.get()));
}

CONFORMANCE_CASE(a_message_that_takes_many_small_reads_beats_an_overdue_deadline, needs_nothing) {
    const auto world = row.open(loop_options{.inline_budget = 16});
    world->run(read_in_small_parts(world.get()));
}

CONFORMANCE_CASE(a_datagram_that_has_arrived_beats_an_overdue_deadline, needs_nothing) {
    const auto world = row.open(loop_options());
    world->run(receive_datagram(world.get()));
}

CONFORMANCE_CASE(a_connection_that_has_arrived_beats_an_overdue_deadline, needs_kernel) {
    const auto world = row.open(loop_options());
    world->run(accept_connection(world.get()));
}

CONFORMANCE_CASE(a_call_from_another_thread_beats_an_overdue_deadline, needs_kernel) {
    const auto world = row.open(loop_options());
    world->run(receive_post(world.get()));
}

CONFORMANCE_CASE(input_that_another_task_passes_on_beats_an_overdue_deadline, needs_nothing) {
    const auto world = row.open(loop_options());
    world->run(receive_through_a_channel(world.get()));
}

CONFORMANCE_CASE(a_timer_fires_although_it_is_set_in_each_round, needs_nothing) {
    row.open(loop_options())->run(set_a_timer_again_and_again());
}

CONFORMANCE_CASE(a_busy_task_delays_a_timer_by_a_bounded_number_of_steps, needs_nothing) {
    for (const auto busy : {&echo_to_itself, &send_batches, &pass_values, &post_to_itself, &keep_yielding}) {
        row.open(loop_options())->run(beside(busy, &expect_prompt_timers));
    }
}

CONFORMANCE_CASE(reads_from_a_buffer_delay_a_timer_by_a_bounded_number_of_steps, needs_nothing) {
    for (const auto flood : {&read_many_lines, &read_encrypted_bytes<false>}) {
        row.open(loop_options())->run(beside_a_flood(flood));
    }
}

CONFORMANCE_CASE(a_task_that_repeats_a_failed_read_or_write_does_not_block_the_loop, needs_nothing) {
    for (const auto flood :
         {&read_encrypted_bytes<true>, &repeat_a_failed_write, &repeat_a_failed_encrypted_write}) {
        row.open(loop_options())->run(beside_a_flood(flood));
    }
}

CONFORMANCE_CASE(a_busy_task_delays_a_post_by_a_bounded_number_of_steps, needs_kernel) {
    for (const auto busy : {&echo_to_itself, &pass_values, &keep_yielding}) {
        row.open(loop_options())->run(beside(busy, &expect_prompt_posts));
    }
}

// In the simulator, the number of steps depends on the latency of the network.
CONFORMANCE_CASE(a_busy_task_delays_many_sockets_by_less_than_a_budget_each, needs_kernel) {
    row.open(loop_options())->run(beside(&keep_yielding, &expect_prompt_reads));
}

} // namespace phoenix::net::conformance::overdue
