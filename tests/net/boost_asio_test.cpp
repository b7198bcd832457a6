// All uses of Boost.Asio in the tests of net. The headers of Boost 1.91 and standalone Asio cannot share a source.
#include <phoenix/net/asio/boost_bridge.hpp>

#include "conformance/hosted_world.hpp"

#include <boost/asio/awaitable.hpp>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/co_spawn.hpp>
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

namespace phoenix::net::conformance {

std::unique_ptr<world> open_in_boost_asio(const loop_options& options) {
    return std::make_unique<hosted_world<asio::io_context, make_asio_driver>>(options);
}

} // namespace phoenix::net::conformance
