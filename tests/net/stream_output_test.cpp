#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/when_all.hpp>

#include "on_each_driver.hpp"
#include "random_seed.hpp"
#include "stream_pair.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <random>
#include <string>
#include <utility>

BOOST_AUTO_TEST_SUITE(stream_output_test)

namespace {

using namespace phoenix::net;
using namespace phoenix::net::testing;
using namespace std::chrono_literals;

std::string text_of(std::span<const std::byte> data) {
    return std::string(reinterpret_cast<const char*>(data.data()), data.size());
}

task<std::string> read_to_end(stream& from) {
    std::string all;
    for (;;) {
        const auto data = co_await from.read_some();
        if (data.empty()) {
            co_return all;
        }
        all += text_of(data);
    }
}

task<> write(stream& to, std::string text) {
    co_await to.write(text);
}

task<> write_and_close(stream& to, std::string text) {
    co_await to.write(text);
    co_await to.close();
}

task<> count_what_is_queued() {
    loop& here = co_await this_loop();
    stream_pair ends(here);
    BOOST_TEST(ends.left.queued_bytes() == 0u);
    std::string all;
    std::size_t queued = 0;
    // The data fills several output blocks, and some pieces cross the boundary between two blocks.
    for (std::size_t i = 0; i < 700; ++i) {
        const std::string piece(1 + i % 300, static_cast<char>('a' + i % 26));
        co_await ends.left.write(piece);
        all += piece;
        queued += piece.size();
        BOOST_TEST_REQUIRE(ends.left.queued_bytes() == queued);
    }
    co_await ends.left.write("");
    BOOST_TEST(ends.left.queued_bytes() == queued);
    const auto both = co_await when_all(read_to_end(ends.right), write_and_close(ends.left, "end"));
    BOOST_TEST((std::get<0>(both) == all + "end"));
}

task<> stop_at_the_limit(std::size_t limit) {
    loop& here = co_await this_loop();
    stream_options options;
    options.write_limit_bytes = limit;
    stream_pair ends(here, options);
    const std::string piece(100, 'x');
    for (std::size_t written = 0; written + piece.size() <= limit; written += piece.size()) {
        co_await ends.left.write(piece);
    }
    const std::size_t queued = ends.left.queued_bytes();
    BOOST_TEST(queued == limit / piece.size() * piece.size());
    // The next write waits, even if the current output block still has room.
    scope children(here);
    children.spawn(write(ends.left, piece));
    co_await yield();
    BOOST_TEST(ends.left.queued_bytes() <= queued);
    co_await children.join();
    co_await ends.left.flush();
    BOOST_TEST(ends.left.queued_bytes() == 0u);
    co_await ends.left.write(piece);
    BOOST_TEST(ends.left.queued_bytes() == piece.size());
}

/// Queues a large write between two small writes, and cancels the large write before any data is sent.
task<> cancel_between_small_writes() {
    loop& here = co_await this_loop();
    stream_pair ends(here);
    scope children(here);
    co_await ends.left.write("before ");
    children.spawn(write(ends.left, std::string(100'000, 'x')));
    co_await yield();
    co_await ends.left.write("after");
    BOOST_TEST(ends.left.queued_bytes() == 12u);
    co_await children.close();
    co_await ends.left.write("wards");
    BOOST_TEST(ends.left.queued_bytes() == 17u);
    const auto both = co_await when_all(read_to_end(ends.right), write_and_close(ends.left, "."));
    BOOST_TEST(std::get<0>(both) == "before afterwards.");
}

task<> write_nothing_and_close(stream& to) {
    co_await to.write("");
    co_await to.write(".");
    co_await to.close();
}

task<> write_nothing_beyond_the_limit() {
    constexpr std::size_t large = 8'000'000;
    loop& here = co_await this_loop();
    stream_pair ends(here);
    ends.left.enqueue(std::vector<std::byte>(large));
    BOOST_TEST(ends.left.queued_bytes() > stream_options().write_limit_bytes);
    const auto both = co_await when_all(read_to_end(ends.right), write_nothing_and_close(ends.left));
    BOOST_TEST(std::get<0>(both).size() == large + 1);
}

task<> write_randomly(stream& to, std::string& all, std::uint64_t seed) {
    std::mt19937_64 random(seed);
    for (int i = 0; i < 3000; ++i) {
        const std::size_t size = random() % 20 == 0 ? random() % 40'000 : random() % 200;
        const std::string piece(size, static_cast<char>('a' + random() % 26));
        all += piece;
        co_await to.write(piece);
        if (random() % 10 == 0) {
            co_await yield();
        } else if (random() % 50 == 0) {
            co_await to.flush();
            BOOST_TEST(to.queued_bytes() == 0u);
        }
    }
    co_await to.close();
}

task<> write_in_any_sizes(std::size_t limit, std::uint64_t seed) {
    loop& here = co_await this_loop();
    stream_options options;
    options.write_limit_bytes = limit;
    stream_pair ends(here, options);
    std::string all;
    const auto both = co_await when_all(read_to_end(ends.right), write_randomly(ends.left, all, seed));
    BOOST_TEST((std::get<0>(both) == all), "limit " << limit);
}

} // namespace

ON_EACH_DRIVER(queued_bytes_counts_each_write_immediately) {
    loop l(options_on(driver));
    l.run(count_what_is_queued());
}

ON_EACH_DRIVER(a_small_write_waits_at_the_limit) {
    for (const std::size_t limit : {1000U, 1050U, 200'000U}) {
        loop l(options_on(driver));
        l.run(stop_at_the_limit(limit));
    }
}

ON_EACH_DRIVER(cancelling_a_write_does_not_affect_the_writes_around_it) {
    loop l(options_on(driver));
    l.run(cancel_between_small_writes());
}

ON_EACH_DRIVER(an_empty_write_beyond_the_limit_does_nothing) {
    loop l(options_on(driver));
    l.run(write_nothing_beyond_the_limit());
}

ON_EACH_DRIVER(writes_of_any_size_arrive_in_order) {
    const std::uint64_t seed = random_seed();
    BOOST_TEST_CONTEXT("PHOENIX_TEST_SEED=" << seed) {
        for (const std::size_t limit : {1U, 5000U, 100'000U, 512U * 1024U}) {
            loop l(options_on(driver));
            l.run(write_in_any_sizes(limit, seed));
        }
    }
}

BOOST_AUTO_TEST_SUITE_END()
