// A running loop reads the clock once in each turn (iteration), so now() is out of date after a long computation.
// Sleeps and timeouts must still start at the time of the call. When the loop is not running, now() is up to date.
#include <phoenix/net/asio/asio_driver.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>

#include "on_each_driver.hpp"
#include "stream_pair.hpp"

#include <asio/io_context.hpp>
#include <asio/post.hpp>
#include <boost/test/unit_test.hpp>

#include <chrono>
#include <span>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include <sys/socket.h>

BOOST_AUTO_TEST_SUITE(fresh_time_test)

namespace {

using namespace phoenix::net;
using namespace phoenix::net::testing;
using namespace std::chrono_literals;

/// Simulates a long computation. Calls now() first, so that the loop keeps this old time for the rest of the turn.
void compute(loop& here, nanoseconds duration) {
    static_cast<void>(here.now());
    const monotonic_time begun = here.backend().now();
    while (here.backend().now() - begun < duration) {
    }
}

task<> sleep_after_computing() {
    loop& here = co_await this_loop();
    compute(here, 30ms);
    const monotonic_time asked = here.backend().now();
    co_await sleep_for(20ms);
    BOOST_TEST((here.backend().now() - asked >= 20ms));
}

task<> reach(monotonic_time when) {
    co_await sleep_until(when);
}

task<> bound_after_computing() {
    loop& here = co_await this_loop();
    compute(here, 60ms);
    co_await with_deadline(reach(here.backend().now() + 5ms), 50ms);
}

task<> read_all(stream& from, std::span<std::byte> into) {
    co_await from.read_exactly(into);
}

task<> drop_after_computing() {
    constexpr std::size_t size = 200'000;
    loop& here = co_await this_loop();
    stream_options options;
    options.close_timeout = 150ms;
    stream_pair ends(here, options);
    // With small kernel buffers, the data is not sent immediately.
    const int bytes = 4096;
    BOOST_TEST(::setsockopt(ends.left.native_descriptor(), SOL_SOCKET, SO_SNDBUF, &bytes, sizeof bytes) == 0);
    const std::string text(1000, 'x');
    for (std::size_t left = size; left > 0; left -= text.size()) {
        co_await ends.left.write(text);
    }
    compute(here, 200ms);
    const monotonic_time dropped = here.backend().now();
    {
        const stream gone = std::move(ends.left);
    }
    std::vector<std::byte> received(size);
    const std::error_code code = co_await error_of(read_all(ends.right, received));
    // On a busy machine, the timeout may really pass.
    BOOST_TEST((!code || here.backend().now() - dropped >= options.close_timeout), code.message());
}

task<> look_at_the_time() {
    loop& here = co_await this_loop();
    static_cast<void>(here.now());
}

void expect_time_to_move(loop& here) {
    const monotonic_time first = here.now();
    compute(here, 1us);
    BOOST_TEST((here.now() > first));
}

} // namespace

ON_EACH_DRIVER(the_duration_of_a_sleep_counts_from_the_call) {
    loop l(options_on(driver));
    l.run(sleep_after_computing());
}

ON_EACH_DRIVER(the_duration_of_a_deadline_counts_from_the_call) {
    loop l(options_on(driver));
    l.run(bound_after_computing());
}

ON_EACH_DRIVER(the_close_timeout_of_a_stream_counts_from_its_destructor) {
    loop l(options_on(driver));
    l.run(drop_after_computing());
}

ON_EACH_DRIVER(the_time_advances_while_the_loop_does_not_run) {
    loop l(options_on(driver));
    expect_time_to_move(l);
    l.run(look_at_the_time());
    expect_time_to_move(l);
}

BOOST_AUTO_TEST_CASE(the_time_of_a_hosted_loop_advances_during_a_handler_of_the_host) {
    asio::io_context context;
    loop guest(make_asio_driver(context));
    guest.spawn(look_at_the_time());
    context.run();
    context.restart();
    asio::post(context, [&guest] { expect_time_to_move(guest); });
    context.run();
}

BOOST_AUTO_TEST_SUITE_END()
