// The driver for Boost.Asio: a loop inside a boost::asio::io_context. The rules of asio_driver.hpp apply.
//
//   boost::asio::io_context context;
//   loop l(make_asio_driver(context));
//   l.spawn(serve());
//   context.run();
//
// A source that also uses standalone Asio chooses between boost_asio::asio_context and standalone_asio::asio_context.
#pragma once

#include <phoenix/net/detail/asio/basic_reactor.hpp>

#include <boost/asio/version.hpp>

#if BOOST_ASIO_VERSION < 102200
#error "Phoenix needs Boost 1.78 or newer to run inside an io_context of Boost.Asio"
#endif

#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/generic/stream_protocol.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/system/system_error.hpp>

#include <memory>

namespace phoenix::net {

template <>
struct detail::asio_traits<boost::asio::io_context> {
    static constexpr const char* context_name = "boost::asio::io_context";
    static constexpr auto eof = boost::asio::error::eof;
    using error_code = boost::system::error_code;
    using system_error = boost::system::system_error;
    using protocol = boost::asio::generic::stream_protocol;
    using const_buffer = boost::asio::const_buffer;
    using mutable_buffer = boost::asio::mutable_buffer;
    using steady_timer = boost::asio::steady_timer;
    using cancellation_signal = boost::asio::cancellation_signal;
    using cancellation_slot = boost::asio::cancellation_slot;
    using cancellation_type = boost::asio::cancellation_type;
    template <class Executor>
    using work_guard = boost::asio::executor_work_guard<Executor>;
};

inline namespace boost_asio {

/// Creates a driver that runs inside `host`. Throws std::system_error if the process is out of descriptors.
[[nodiscard]] inline std::unique_ptr<driver> make_asio_driver(boost::asio::io_context& host) {
    return detail::make_reactor_driver(
        std::make_unique<detail::basic_reactor<boost::asio::io_context>>(&host));
}

/// Returns the io_context that was passed to make_asio_driver(). Throws errc::not_supported for any other loop.
[[nodiscard]] inline boost::asio::io_context& asio_context(loop& guest) {
    return detail::basic_reactor<boost::asio::io_context>::context_of(guest);
}

} // namespace boost_asio
} // namespace phoenix::net
