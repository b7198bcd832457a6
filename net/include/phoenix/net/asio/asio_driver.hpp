// The Asio driver: a loop inside an asio::io_context, on Asio's sockets.
//
//   asio::io_context context;                     // may have other users
//   loop l(make_asio_driver(context));
//   l.spawn(serve());
//   context.run();                                // runs its other handlers, and the loop's tasks
//
// context.run() does not return while the loop has spawned tasks. Only one thread at a time may run the context. The
// context must outlive the loop. The loop's destructor cancels any running tasks and runs the context until they have
// ended. To await Asio operations in tasks, or to await tasks in Asio code, see bridge.hpp.
//
// After a fork, each process must call asio::io_context::notify_fork before it uses or destroys the loop. Only one of
// the processes may run the loop. loop::stop() must not be called from a signal handler; use asio::signal_set.
//
// This header uses the program's own Asio, with the program's macros. For Boost.Asio, see boost.hpp.
#pragma once

#include <phoenix/net/detail/asio/basic_reactor.hpp>

#include <asio/version.hpp>

#if ASIO_VERSION < 102200
#error "Phoenix needs Asio 1.22 or newer to run inside an io_context"
#endif

#include <asio/cancellation_signal.hpp>
#include <asio/error.hpp>
#include <asio/executor_work_guard.hpp>
#include <asio/generic/stream_protocol.hpp>
#include <asio/io_context.hpp>
#include <asio/post.hpp>
#include <asio/steady_timer.hpp>
#include <asio/system_error.hpp>

#include <memory>

namespace phoenix::net {

template <>
struct detail::asio_traits<asio::io_context> {
    static constexpr const char* context_name = "asio::io_context";
    static constexpr auto eof = asio::error::eof;
    using error_code = asio::error_code;
    using system_error = asio::system_error;
    using protocol = asio::generic::stream_protocol;
    using const_buffer = asio::const_buffer;
    using mutable_buffer = asio::mutable_buffer;
    using steady_timer = asio::steady_timer;
    using cancellation_signal = asio::cancellation_signal;
    using cancellation_slot = asio::cancellation_slot;
    using cancellation_type = asio::cancellation_type;
    template <class Executor>
    using work_guard = asio::executor_work_guard<Executor>;
};

inline namespace standalone_asio {

/// Creates a driver that runs inside `host`. Throws std::system_error if the process is out of descriptors.
[[nodiscard]] inline std::unique_ptr<driver> make_asio_driver(asio::io_context& host) {
    return detail::make_reactor_driver(std::make_unique<detail::basic_reactor<asio::io_context>>(&host));
}

/// Returns the io_context that was passed to make_asio_driver(). Throws errc::not_supported for any other loop.
[[nodiscard]] inline asio::io_context& asio_context(loop& guest) {
    return detail::basic_reactor<asio::io_context>::context_of(guest);
}

} // namespace standalone_asio
} // namespace phoenix::net
