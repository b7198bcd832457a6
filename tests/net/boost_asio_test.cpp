// All uses of Boost.Asio in the tests of net. The headers of Boost 1.91 and standalone Asio cannot share a source.
#include <phoenix/net/asio/boost.hpp>

#include "conformance/hosted_world.hpp"

#include <boost/asio/any_completion_handler.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/local/connect_pair.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/strand.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/asio/use_future.hpp>

namespace asio = boost::asio;

#define BRIDGE_SUITE boost_bridge_test
#include "bridge_cases.hpp"

// Asio 1.22 lacks these features.
BOOST_AUTO_TEST_SUITE(boost_bridge_test)

BOOST_AUTO_TEST_CASE(a_task_awaits_deferred_operations_and_those_that_erase_their_handler) {
    asio::thread_pool pool(1);
    net::loop l;
    const auto erase = [&](asio::any_completion_handler<void()> handler) {
        asio::post(pool, std::move(handler));
    };
    BOOST_CHECK_NO_THROW(l.run(await_custom(erase)));
    const auto await_deferred = [](asio::thread_pool& target) -> net::task<pid_t> {
        auto operation = asio::co_spawn(target, thread_of_coroutine(), asio::deferred);
        co_return co_await std::move(operation)(net::use_task);
    };
    BOOST_TEST(l.run(await_deferred(pool)) != ::gettid());
}

BOOST_AUTO_TEST_SUITE_END()

namespace phoenix::net::conformance {

std::unique_ptr<world> open_in_boost_asio(const loop_options& options) {
    return std::make_unique<hosted_world<asio::io_context, make_asio_driver>>(options);
}

} // namespace phoenix::net::conformance
