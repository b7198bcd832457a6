// Phoenix inside Boost.Asio: a loop in a boost::asio::io_context, and tasks and operations that await each other.
//
//   boost::asio::io_context context;
//   loop l(make_asio_driver(context));
//   l.spawn(serve());
//   context.run();
//
//   const int answer = co_await co_spawn(l, ask(peer), boost::asio::use_awaitable);     // in a boost::asio::awaitable
//   co_await timer.async_wait(use_task);                                                // in a task
//
// The rules of asio_driver.hpp and bridge.hpp apply. A source that also uses standalone Asio chooses between the
// functions in the namespaces boost_asio and standalone_asio. The two bridges have separate headers, since some versions
// of these libraries cannot share a source (tests/findings/boost-asio-clashes-with-standalone-asio.sh).
#pragma once

#include <phoenix/net/detail/asio/basic_bridge.hpp>
#include <phoenix/net/detail/asio/basic_reactor.hpp>

#include <boost/asio/version.hpp>

#if BOOST_ASIO_VERSION < 102200
#error "Phoenix needs Boost 1.78 or newer to run inside an io_context of Boost.Asio"
#endif

#include <boost/asio/associated_cancellation_slot.hpp>
#include <boost/asio/associated_executor.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/execution/blocking.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/generic/stream_protocol.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/system/system_error.hpp>

#include <memory>
#include <utility>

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

template <>
struct detail::bridge_traits<boost::asio::io_context> : asio_traits<boost::asio::io_context> {
    using blocking = boost::asio::execution::blocking_t;

    static bool is_errno(const error_code& error) noexcept {
        return error.category() == boost::asio::error::get_system_category();
    }

    static void post(const auto& executor, auto function) {
        boost::asio::post(executor, std::move(function));
    }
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

/// Runs `work` on `guest`, a loop inside an io_context, then completes `token` on the handler's associated executor.
/// The signature is `void(std::exception_ptr)` or `void(std::exception_ptr, T)`. `T` must be default-constructible.
template <class T, class Token>
auto co_spawn(loop& guest, task<T> work, Token&& token) {
    const auto host = boost_asio::asio_context(guest).get_executor();
    const auto start = [&guest, host](auto handler, task<T> started) {
        const auto executor = boost::asio::get_associated_executor(handler, host);
        const auto slot = boost::asio::get_associated_cancellation_slot(handler);
        detail::spawn_for_handler<boost::asio::io_context>(guest, std::move(started), std::move(handler),
                                                           executor, slot);
    };
    return boost::asio::async_initiate<Token, typename detail::spawn_signature<T>::type>(
        detail::initiation_on(host, start), token, std::move(work));
}

/// Makes `host.call(function, callback, stop_token)` an asynchronous operation with the signatures of co_spawn(). The
/// host, such as a replication::node_thread, may answer on any thread. A terminal cancellation requests the stop. The
/// operation still completes only with the host's answer, so `function` may refer to the caller's variables.
template <class Host, class Function, class Token>
auto async_call(Host& host, Function function, Token&& token) {
    using value = decltype(host.call(std::move(function)).get());
    const auto start = [&host](auto handler, Function called) {
        auto guard = boost::asio::make_work_guard(boost::asio::get_associated_executor(handler));
        std::stop_token stop = detail::stop_token_of(boost::asio::get_associated_cancellation_slot(handler),
                                                     boost::asio::cancellation_type::terminal);
        host.call(std::move(called),
                  detail::posting_callback<boost::asio::io_context>(std::move(handler), std::move(guard)),
                  std::move(stop));
    };
    return boost::asio::async_initiate<Token, typename detail::spawn_signature<value>::type>(
        start, token, std::move(function));
}

} // namespace boost_asio
} // namespace phoenix::net

template <class... Results>
class boost::asio::async_result<phoenix::net::use_task_t, void(Results...)>
    : public phoenix::net::detail::task_result<boost::asio::io_context, Results...> {};

template <class Executor, class... Results>
class boost::asio::async_result<boost::asio::executor_binder<phoenix::net::use_task_t, Executor>,
                                void(Results...)>
    : public phoenix::net::detail::task_result<boost::asio::io_context, Results...> {};
