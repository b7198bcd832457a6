// as_result(), and the exceptions that the library does not throw.
#include <phoenix/net/channel.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/net/udp_socket.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>

#include "../exception_count.hpp"
#include "folder.hpp"
#include "suite.hpp"
#include "talk.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <chrono>
#include <memory>
#include <stdexcept>
#include <string>

namespace phoenix::net::conformance {

namespace {

using namespace std::chrono_literals;
using testing::exception_count;

void expect_no_exceptions(exception_count& count) {
    const std::size_t thrown = count.stop();
    BOOST_TEST((thrown == 0 || !testing::examines_without_throwing), count.report());
}

/// Returns the message of the exception that value() throws.
template <class T>
std::string thrown_by_value(const result<T>& failed) {
    try {
        failed.value();
    } catch (const std::system_error& e) {
        BOOST_TEST((e.code() == failed.error()));
        return e.what();
    }
    return "nothing";
}

task<> lose_races() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    connection pair = co_await connect_pair(door);
    udp_socket socket(here, endpoint::loopback_v4(0));
    event never;
    semaphore none(0);
    channel<int> empty(1);
    channel<int> full(1);
    BOOST_TEST(full.try_send(1));
    std::array<std::byte, 4> buffer{};
    exception_count count;
    for (int round = 0; round < 3; ++round) {
        const auto io = co_await when_any(pair.client.read_some(), pair.server.read(buffer), door.accept(),
                                          socket.receive(), yield());
        BOOST_TEST(io.index() == 4U);
        const auto wait = co_await when_any(sleep_for(1h), never.wait(), none.acquire(), empty.receive(),
                                            full.send(2), yield());
        BOOST_TEST(wait.index() == 5U);
        const auto nested = co_await when_any(with_deadline(with_deadline(socket.receive_many(), 1h), 1h),
                                              when_all(never.wait(), when_any(sleep_for(1h))), yield());
        BOOST_TEST(nested.index() == 2U);
    }
    expect_no_exceptions(count);
    BOOST_TEST((full.try_receive() == 1 && full.size() == 0));
}

task<> fail_on_sockets() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    const endpoint address = door.local_endpoint();
    connection pair = co_await connect_pair(door);
    exception_count count;

    const auto silence = co_await as_result(with_deadline(pair.client.read_some(), 1ms));
    check_code(silence.error(), errc::timed_out);
    const auto written = co_await as_result(pair.server.write("x"));
    BOOST_TEST(written.has_value());
    const auto data = co_await as_result(with_deadline(pair.client.read_some(), 1h));
    BOOST_TEST((data && !data.error() && data->size() == 1 && text_of(*data) == "x"));

    pair.server.reset();
    const auto reset = co_await as_result(pair.client.read_some());
    check_code(reset.error(), std::errc::connection_reset);
    // The sending side learns of the reset when it sends.
    [[maybe_unused]] const auto queued = co_await as_result(pair.client.write("x"));
    const auto unflushed = co_await as_result(pair.client.flush());
    const auto unwritten = co_await as_result(pair.client.write("x"));
    BOOST_TEST((!unflushed && !unwritten));

    door.close();
    const auto unaccepted = co_await as_result(door.accept());
    check_code(unaccepted.error(), errc::closed);
    const auto refused = co_await as_result(connect(address));
    check_code(refused.error(), std::errc::connection_refused);
    const auto refused_by_text = co_await as_result(with_deadline(connect_to(address.to_string()), 1h));
    check_code(refused_by_text.error(), std::errc::connection_refused);
    expect_no_exceptions(count);

    BOOST_TEST(thrown_by_value(silence).starts_with("the deadline passed: "));
    BOOST_TEST(thrown_by_value(reset).starts_with("receive: "));
    BOOST_TEST(thrown_by_value(unaccepted).starts_with("accept: "));
    BOOST_TEST(thrown_by_value(refused).starts_with("connect to " + address.to_string() + ": "));
}

task<> connect_after_stop(endpoint address) {
    const result<stream> connected = co_await as_result(connect(address));
    check_code(connected.error(), errc::canceled);
}

task<> fail_in_combinators() {
    loop& here = co_await this_loop();
    const endpoint unused = listener(here, endpoint::loopback_v4(0)).local_endpoint();
    channel<int> closed(1);
    closed.close();
    event stopping;
    const auto connect_in_scope = [unused](scope&) {
        return connect(unused);
    };
    exception_count count;
    const auto all = co_await as_result(when_all(sleep_for(1h), closed.send(1)));
    check_code(all.error(), errc::closed);
    const auto any = co_await as_result(when_any(sleep_for(1h), with_deadline(sleep_for(1h), 1ms)));
    check_code(any.error(), errc::timed_out);
    const auto inner = co_await when_any(as_result(closed.send(1)), sleep_for(1h));
    check_code(std::get<0>(inner).error(), errc::closed);
    const auto scoped = co_await as_result(with_scope(connect_in_scope));
    check_code(scoped.error(), std::errc::connection_refused);
    const auto guarded = co_await as_result(shielded(connect(unused), stopping));
    check_code(guarded.error(), std::errc::connection_refused);
    scope children(here);
    children.spawn(connect_after_stop(unused));
    const auto joined = co_await as_result(children.close());
    BOOST_TEST(joined.has_value());
    expect_no_exceptions(count);
}

task<> open_missing_file(std::string path) {
    exception_count count;
    const auto opened = co_await as_result(file::open(path));
    const auto removed = co_await as_result(remove_file(path));
    expect_no_exceptions(count);
    check_code(opened.error(), std::errc::no_such_file_or_directory);
    check_code(removed.error(), std::errc::no_such_file_or_directory);
}

/// Has std::system_error at an offset from its own address.
class derived_error : public std::nested_exception, public std::system_error {
public:
    derived_error() : std::system_error(errc::queue_full, "derived") {}
};

template <class Exception>
task<int> throw_later(Exception thrown) {
    co_await yield();
    throw thrown;
}

task<std::unique_ptr<int>> boxed(int value) {
    co_return std::make_unique<int>(value);
}

task<int&> refer_to(int& target) {
    co_return target;
}

task<> use_own_tasks() {
    auto box = co_await as_result(boxed(7));
    const std::unique_ptr<int> taken = std::move(box).value();
    BOOST_TEST(*taken == 7);
    int target = 1;
    const auto reference = co_await as_result(refer_to(target));
    BOOST_TEST(&*reference == &target);
    const auto foreign = co_await as_result(std::suspend_never());
    BOOST_TEST(foreign.has_value());

    task<int> failing = throw_later(derived_error());
    exception_count count;
    const result<int> failed = co_await as_result(std::move(failing));
    BOOST_TEST(count.stop() == (testing::examines_without_throwing ? 1U : 2U));
    check_code(failed.error(), errc::queue_full);
    BOOST_TEST(failed.value_or(3) == 3);
    BOOST_CHECK_THROW(failed.value(), derived_error);

    bool has_passed = false;
    task<int> mistaken = throw_later(std::logic_error("a bug"));
    try {
        [[maybe_unused]] const auto lost = co_await as_result(std::move(mistaken));
    } catch (const std::logic_error&) {
        has_passed = true;
    }
    BOOST_TEST(has_passed);
}

} // namespace

BOOST_AUTO_TEST_CASE(exception_count_sees_each_kind_of_throw) {
    exception_count count;
    try {
        try {
            try {
                throw std::runtime_error("first");
            } catch (const std::exception&) {
                std::rethrow_exception(std::current_exception());
            }
        } catch (const std::exception&) {
            throw;
        }
    } catch (const std::exception&) {
        BOOST_TEST(count.stop() == 3U);
    }
}

CONFORMANCE_CASE(the_losers_of_when_any_cost_no_exception, needs_nothing) {
    row.open(loop_options())->run(lose_races());
}

CONFORMANCE_CASE(a_timeout_a_reset_and_a_refusal_are_values_without_an_exception, needs_nothing) {
    row.open(loop_options())->run(fail_on_sockets());
}

CONFORMANCE_CASE(combinators_pass_a_failure_on_without_an_exception, needs_nothing) {
    row.open(loop_options())->run(fail_in_combinators());
}

CONFORMANCE_CASE(a_missing_file_is_a_value_without_an_exception, needs_files) {
    const folder scratch(row);
    row.open(loop_options())->run(open_missing_file(scratch / "missing"));
}

CONFORMANCE_CASE(as_result_takes_any_task_and_lets_other_exceptions_pass, needs_nothing) {
    row.open(loop_options())->run(use_own_tasks());
}

} // namespace phoenix::net::conformance
