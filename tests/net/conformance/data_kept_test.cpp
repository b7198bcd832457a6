// If an operation is cancelled or loses a when_any() race, it consumes no bytes, connections, values or permits.
#include <phoenix/net/channel.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/line_reader.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>

#include "machine.hpp"
#include "suite.hpp"
#include "talk.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <variant>
#include <vector>

namespace phoenix::net::conformance {

namespace {

using namespace std::chrono_literals;

using numbers = std::vector<int>;

numbers first_numbers(int count) {
    numbers all;
    for (int i = 0; i < count; ++i) {
        all.push_back(i);
    }
    return all;
}

task<> write_parts(stream& to, std::string text, std::size_t part) {
    for (std::size_t at = 0; at < text.size(); at += part) {
        co_await to.write(std::string_view(text).substr(at, part));
        co_await sleep_for(3ms);
    }
}

/// Reads messages of `size` bytes. The deadlines are so short that some of them expire.
task<std::string> read_with_deadlines(stream& from, std::size_t size, std::size_t all, int& late) {
    std::string read;
    std::vector<std::byte> message(size);
    while (read.size() < all) {
        std::error_code code;
        try {
            co_await with_deadline(from.read_exactly(message), 2ms);
        } catch (const std::system_error& e) {
            code = e.code();
        }
        if (!code) {
            read += text_of(message);
        } else {
            check_code(code, errc::timed_out);
            std::fill(message.begin(), message.end(), std::byte('?'));
            ++late;
        }
    }
    co_return read;
}

task<> read_exactly_late() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    connection pair = co_await connect_pair(door);
    const std::string text = "the first message, the second message and the third message";
    int late = 0;
    const auto both = co_await when_all(write_parts(pair.client, text, 5),
                                        read_with_deadlines(pair.server, text.size(), text.size(), late));
    BOOST_TEST(std::get<1>(both) == text);
    BOOST_TEST(late > 0);
}

task<> read_what_a_failed_read_left() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    connection pair = co_await connect_pair(door);
    std::vector<std::byte> message(8);
    co_await pair.client.write("HEAD");
    const auto read = [](stream& from, std::span<std::byte> into, nanoseconds patience) -> task<> {
        co_await with_deadline(from.read_exactly(into), patience);
    };
    std::error_code code = co_await code_of(read(pair.server, message, 2ms));
    check_code(code, errc::timed_out);
    // Other read functions first return the data that arrived before the timeout, and then later data.
    std::array<std::byte, 3> three{};
    co_await pair.client.write("tail");
    const std::size_t taken = co_await pair.server.read(three);
    BOOST_TEST(taken == 3u);
    BOOST_TEST(text_of(three) == "HEA");
    co_await pair.client.close();
    code = co_await code_of(read(pair.server, message, 30s));
    check_code(code, errc::end_of_stream);
    const std::string rest = co_await read_to_end(pair.server);
    BOOST_TEST(rest == "Dtail");
}

task<> read_large_with_cancels(stream& from, std::span<std::byte> into, int& cancels) {
    auto random = seeded(60);
    while (true) {
        const auto first = co_await when_any(from.read_exactly(into), turns(static_cast<int>(random() % 4)));
        if (first.index() == 0) {
            co_return;
        }
        ++cancels;
    }
}

task<> write_and_rest(stream& to, std::span<const std::byte> data) {
    while (!data.empty()) {
        const std::size_t size = std::min<std::size_t>(20'000, data.size());
        co_await to.write(data.first(size));
        data = data.subspan(size);
        co_await turns(2);
    }
}

task<> read_exactly_cancelled_often() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    connection pair = co_await connect_pair(door);
    const std::vector<std::byte> data = pattern(1'000'000, 61);
    std::vector<std::byte> read(data.size());
    int cancels = 0;
    co_await when_all(write_and_rest(pair.client, data), read_large_with_cancels(pair.server, read, cancels));
    BOOST_TEST((read == data));
    BOOST_TEST(cancels > 10);
}

task<> fill_at_once(std::deque<channel<int>>& all, int rounds) {
    for (int i = 0; i < rounds; ++i) {
        for (channel<int>& each : all) {
            int value = i;
            BOOST_TEST(each.try_send(value));
        }
        co_await yield();
        co_await yield();
        co_await yield();
    }
    for (channel<int>& each : all) {
        each.close();
    }
}

template <class Receive>
task<> race_channels(std::size_t count, Receive receive) {
    loop& here = co_await this_loop();
    constexpr int rounds = 50;
    std::deque<channel<int>> all;
    for (std::size_t i = 0; i < count; ++i) {
        all.emplace_back(std::size_t{rounds});
    }
    scope children(here);
    children.spawn(fill_at_once(all, rounds));
    std::vector<numbers> received(count);
    for (;;) {
        const std::pair<std::size_t, std::optional<int>> one = co_await receive(all);
        if (!one.second) {
            break;
        }
        received[one.first].push_back(*one.second);
    }
    co_await children.join();
    for (std::size_t i = 0; i < count; ++i) {
        while (const auto rest = all[i].try_receive()) {
            received[i].push_back(*rest);
        }
        BOOST_TEST(received[i] == first_numbers(rounds), boost::test_tools::per_element());
    }
}

using found = std::pair<std::size_t, std::optional<int>>;

task<found> either_of_two(std::deque<channel<int>>& all) {
    const auto first = co_await when_any(all[0].receive(), all[1].receive());
    co_return found(first.index(), first.index() == 0 ? std::get<0>(first) : std::get<1>(first));
}

task<std::optional<int>> receive_from(channel<int>& from) {
    co_return co_await from.receive();
}

task<found> one_of_many(std::deque<channel<int>>& all) {
    std::vector<task<std::optional<int>>> works;
    for (channel<int>& each : all) {
        works.push_back(receive_from(each));
    }
    co_return co_await when_any(std::move(works));
}

/// Receives from one of three channels. The inner when_any() may have a winner before the third receive starts.
task<found> race_within_a_race(std::deque<channel<int>>& all) {
    const auto first =
        co_await when_any(when_any(all[0].receive(), all[1].receive()), with_deadline(all[2].receive(), 1h));
    if (first.index() == 1) {
        co_return found(2, std::get<1>(first));
    }
    const auto& inner = std::get<0>(first);
    co_return found(inner.index(), inner.index() == 0 ? std::get<0>(inner) : std::get<1>(inner));
}

task<> deadline_with_the_value() {
    loop& here = co_await this_loop();
    channel<int> values(1);
    const auto receive = [](channel<int>& from, numbers& received) -> task<> {
        const auto value = co_await from.receive();
        received.push_back(*value);
    };
    numbers received;
    scope children(here);
    children.spawn(receive(values, received));
    co_await yield();
    int value = 7;
    BOOST_TEST(values.try_send(value));
    // The receiver is stopped after it was woken, but before it resumes.
    co_await children.close();
    BOOST_TEST(received.empty());
    BOOST_TEST((values.try_receive() == 7));
}

task<> send_in_a_race() {
    loop& here = co_await this_loop();
    channel<int> values(1);
    channel<int> other(1);
    co_await values.send(0);
    const auto offer = [](channel<int>& to, channel<int>& stop, std::size_t& winner) -> task<> {
        const auto first = co_await when_any(stop.receive(), to.send(1));
        winner = first.index();
    };
    std::size_t winner = 9;
    scope children(here);
    children.spawn(offer(values, other, winner));
    co_await yield();
    // These two calls let the receive and the send complete in one turn. The receive wins, so nothing may be sent.
    int value = 5;
    BOOST_TEST(other.try_send(value));
    BOOST_TEST((values.try_receive() == 0));
    co_await children.join();
    BOOST_TEST(winner == 0u);
    BOOST_TEST(values.size() == 0u);
    BOOST_TEST(!values.try_receive().has_value());
    BOOST_TEST(values.try_send(value));
}

task<> write_numbers(stream& to, std::string letters) {
    for (const char letter : letters) {
        co_await to.write(std::string(40, letter) + '\n');
        co_await yield();
    }
    co_await to.close();
}

/// Reads from two streams with when_any(). Usually, both streams have data.
task<> race_streams() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    connection left = co_await connect_pair(door);
    connection right = co_await connect_pair(door);
    const std::string letters = "abcdefghijklmnopqrstuvwxyzabcdefghijklmnopqrstuvwxyz";
    scope children(here);
    children.spawn(write_numbers(left.client, letters));
    children.spawn(write_numbers(right.client, letters));
    std::array<std::string, 2> read;
    for (;;) {
        const auto first = co_await when_any(left.server.read_some(), right.server.read_some());
        const auto data = first.index() == 0 ? std::get<0>(first) : std::get<1>(first);
        read[first.index()] += text_of(data);
        if (data.empty()) {
            break;
        }
    }
    const std::string left_rest = co_await read_to_end(left.server);
    const std::string right_rest = co_await read_to_end(right.server);
    co_await children.join();
    read[0] += left_rest;
    read[1] += right_rest;
    std::string expected;
    for (const char letter : letters) {
        expected += std::string(40, letter) + '\n';
    }
    BOOST_TEST(read[0] == expected);
    BOOST_TEST(read[1] == expected);
}

task<> race_lines() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    connection left = co_await connect_pair(door);
    connection right = co_await connect_pair(door);
    const std::string letters = "abcdefghijklmnopqrstuvwxyz";
    scope children(here);
    children.spawn(write_numbers(left.client, letters));
    children.spawn(write_numbers(right.client, letters));
    line_reader left_lines(left.server);
    line_reader right_lines(right.server);
    std::array<std::string, 2> read;
    while (read[0].size() + read[1].size() < 2 * letters.size()) {
        const auto first = co_await when_any(left_lines.next(), right_lines.next());
        const auto line = first.index() == 0 ? std::get<0>(first) : std::get<1>(first);
        if (line) {
            BOOST_TEST(line->size() == 40u);
            read[first.index()] += line->front();
        } else {
            // One stream has ended, so the other one continues alone.
            line_reader& other = first.index() == 0 ? right_lines : left_lines;
            const auto next = co_await other.next();
            read[1 - first.index()] += next->front();
        }
    }
    co_await children.join();
    BOOST_TEST(read[0] == letters);
    BOOST_TEST(read[1] == letters);
}

task<> dial_many(endpoint where, std::size_t count, std::vector<stream>& clients) {
    for (std::size_t i = 0; i < count; ++i) {
        stream made = co_await connect(where);
        clients.push_back(std::move(made));
    }
}

task<> race_accepts() {
    constexpr std::size_t count = 40;
    loop& here = co_await this_loop();
    listener left(here, endpoint::loopback_v4(0));
    listener right(here, endpoint::loopback_v4(0));
    std::vector<stream> clients;
    scope children(here);
    children.spawn(dial_many(left.local_endpoint(), count, clients));
    children.spawn(dial_many(right.local_endpoint(), count, clients));
    std::array<std::size_t, 2> accepted{};
    std::vector<stream> servers;
    while (accepted[0] < count || accepted[1] < count) {
        if (accepted[0] == count || accepted[1] == count) {
            const std::size_t other = accepted[0] == count ? 1 : 0;
            listener& door = other == 0 ? left : right;
            stream one = co_await door.accept();
            servers.push_back(std::move(one));
            ++accepted[other];
            continue;
        }
        auto first = co_await when_any(accept_one(left), accept_one(right));
        ++accepted[first.index()];
        servers.push_back(first.index() == 0 ? std::move(std::get<0>(first)) : std::move(std::get<1>(first)));
    }
    co_await children.join();
    // No connection was lost in a race: each accepted stream receives data from its client.
    for (stream& each : clients) {
        co_await each.write("x");
    }
    for (stream& each : servers) {
        const std::string text = co_await read_text(each, 1);
        BOOST_TEST(text == "x");
    }
}

task<> race_permits() {
    loop& here = co_await this_loop();
    semaphore left(1);
    semaphore right(1);
    const auto take_either = [](semaphore& a, semaphore& b) -> task<> {
        const auto first = co_await when_any(a.acquire(), b.acquire());
    };
    scope children(here);
    {
        const auto left_permit = co_await left.acquire();
        const auto right_permit = co_await right.acquire();
        children.spawn(take_either(left, right));
        co_await yield();
    }
    co_await children.join();
    BOOST_TEST(left.available() == 1u);
    BOOST_TEST(right.available() == 1u);
}

task<> cut_a_message() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0), narrow_listener());
    connection pair = co_await connect_pair(door, narrow());
    const std::vector<std::byte> first = pattern(3'000'000, 62);
    const auto write = [](stream& to, std::span<const std::byte> data) -> task<> {
        co_await with_deadline(to.write(data), 3ms);
    };
    scope writer(here);
    writer.spawn(write_all(pair.client, first));
    co_await read_once(pair.server);
    // No part of this message has been sent when its deadline passes, so it has no effect.
    const std::error_code late = co_await code_of(write(pair.client, first));
    check_code(late, errc::timed_out);
    BOOST_TEST(!pair.client.write_error());
    co_await writer.close();
    BOOST_TEST(pair.client.queued_bytes() == 0U);
    const std::error_code next = co_await code_of(write_text(pair.client, "end"));
    check_code(next, errc::closed);
    const std::error_code ending = co_await code_of(pair.client.shutdown_send());
    check_code(ending, errc::closed);
    co_await pair.server.write("answer");
    const std::string answer = co_await read_text(pair.client, 6);
    BOOST_TEST(answer == "answer");
    const std::error_code closing = co_await code_of(pair.client.close());
    check_code(closing, errc::closed);
    const auto rest = co_await as_result(read_to_end(pair.server));
    check_code(rest.error(), std::errc::connection_reset);
}

task<> end_too_late() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0), narrow_listener());
    connection pair = co_await connect_pair(door, narrow());
    const std::string piece(3000, 'x');
    for (int left = 20; left > 0; --left) {
        co_await pair.client.write(piece);
    }
    const auto end = [](stream& which) -> task<> {
        co_await with_deadline(which.shutdown_send(), 3ms);
    };
    const std::error_code code = co_await code_of(end(pair.client));
    check_code(code, errc::timed_out);
    // shutdown_send() timed out before it took effect, so more data can be written.
    const auto finish = [](stream& to) -> task<> {
        co_await to.write("end");
        co_await to.shutdown_send();
    };
    auto both = co_await when_all(read_to_end(pair.server), finish(pair.client));
    BOOST_TEST(std::get<0>(both).size() == 60'003u);
    BOOST_TEST(std::get<0>(both).ends_with("end"));
}

} // namespace

// A cancelled read must not lose data.
CONFORMANCE_CASE(trap_cancel_loses_data, needs_nothing) {
    const auto world = row.open(loop_options());
    world->run(read_exactly_late());
    world->run(read_what_a_failed_read_left());
    world->run(read_exactly_cancelled_often());
}

// The loser of a race must not take a value from its channel.
CONFORMANCE_CASE(trap_race_loses_value, needs_nothing) {
    const auto world = row.open(loop_options());
    world->run(race_channels(2, either_of_two));
    world->run(race_channels(5, one_of_many));
    world->run(race_channels(3, race_within_a_race));
    world->run(deadline_with_the_value());
    world->run(send_in_a_race());
}

CONFORMANCE_CASE(when_any_does_not_lose_received_data, needs_nothing) {
    const auto world = row.open(loop_options());
    world->run(race_streams());
    world->run(race_lines());
}

CONFORMANCE_CASE(when_any_does_not_lose_connections, needs_nothing) {
    row.open(loop_options())->run(race_accepts());
}

CONFORMANCE_CASE(when_any_does_not_lose_semaphore_permits, needs_nothing) {
    row.open(loop_options())->run(race_permits());
}

CONFORMANCE_CASE(the_peer_cannot_take_a_message_that_was_cut_short_for_a_whole_one, needs_nothing) {
    const auto world = row.open(loop_options());
    world->run(cut_a_message());
    world->run(end_too_late());
}

} // namespace phoenix::net::conformance
