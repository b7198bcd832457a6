// Lets Boost.Asio code await Phoenix tasks, and Phoenix tasks await Boost.Asio operations. The rules of bridge.hpp
// apply.
//
//   const int answer = co_await co_spawn(l, ask(peer), boost::asio::use_awaitable);     // in a boost::asio::awaitable
//   co_await timer.async_wait(use_task);                                                // in a task
//
// A source that also uses standalone Asio chooses between boost_asio::co_spawn and standalone_asio::co_spawn.
#pragma once

#include <phoenix/net/asio/boost_driver.hpp>
#include <phoenix/net/detail/asio/basic_bridge.hpp>

#include <boost/asio/associated_cancellation_slot.hpp>
#include <boost/asio/associated_executor.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/execution/blocking.hpp>

#include <utility>

namespace phoenix::net {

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

/// Makes `host.call(function, callback)` an asynchronous operation with the signatures of co_spawn(). The host, such as
/// a replication::node_thread, may answer on any thread. The operation cannot be cancelled.
template <class Host, class Function, class Token>
auto async_call(Host& host, Function function, Token&& token) {
    using value = decltype(host.call(std::move(function)).get());
    const auto start = [&host](auto handler, Function called) {
        auto guard = boost::asio::make_work_guard(boost::asio::get_associated_executor(handler));
        host.call(std::move(called),
                  detail::posting_callback<boost::asio::io_context>(std::move(handler), std::move(guard)));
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
