// Lets Asio code await Phoenix tasks, and Phoenix tasks await Asio operations.
//
// Asio code awaits a Phoenix task, with any completion token:
//
//   const int answer = co_await co_spawn(l, ask(peer), asio::use_awaitable);     // in an asio::awaitable
//   co_spawn(l, ask(peer), [](std::exception_ptr error, int answer) { ... });    // with a callback
//
// A Phoenix task awaits any Asio operation:
//
//   asio::steady_timer timer(context, 10ms);
//   co_await timer.async_wait(use_task);
//   const std::size_t n = co_await socket.async_read_some(asio::buffer(data), use_task);
//
// With use_task, an error code is thrown as std::system_error, and an exception is rethrown unchanged. Any other
// arguments of the completion handler become the result: nothing, a value or a tuple. If the task is cancelled, so is
// the operation (terminal cancellation). The await then throws errc::canceled, as it does if the operation destroys
// its handler without calling it.
//
// The operation may run on other threads, and the loop may use any driver. The task always continues on its own loop:
//
//   const image small = co_await asio::co_spawn(asio::make_strand(pool), shrink(large), use_task);
//
// As everywhere in Asio, a coroutine that may be cancelled needs a strand if its executor has several threads.
//
// Asio 1.22 needs ASIO_HAS_CO_AWAIT=1 for asio::awaitable with clang and libstdc++. Its adapters hide the executor of
// co_spawn, so write as_tuple(bind_executor(strand, use_task)) if the coroutine runs on another thread. In that version
// and in Boost 1.81, redirect_error does not accept use_task: use as_tuple to get an error code.
//
// Phoenix's co_spawn needs a loop inside an io_context, and must be called on the thread that runs that context. To
// cancel the task, bind a cancellation slot to the completion token. For Boost.Asio, see boost.hpp.
#pragma once

#include <phoenix/net/asio/asio_driver.hpp>
#include <phoenix/net/detail/asio/basic_bridge.hpp>

#include <asio/associated_cancellation_slot.hpp>
#include <asio/associated_executor.hpp>
#include <asio/async_result.hpp>
#include <asio/bind_executor.hpp>
#include <asio/execution/blocking.hpp>

#include <utility>

namespace phoenix::net {

template <>
struct detail::bridge_traits<asio::io_context> : asio_traits<asio::io_context> {
    using blocking = asio::execution::blocking_t;

    static bool is_errno(const error_code& error) noexcept {
        return error.category() == asio::error::get_system_category();
    }

    static void post(const auto& executor, auto function) { asio::post(executor, std::move(function)); }
};

inline namespace standalone_asio {

/// Runs `work` on `guest`, a loop inside an io_context, then completes `token` on the handler's associated executor.
/// The signature is `void(std::exception_ptr)` or `void(std::exception_ptr, T)`. `T` must be default-constructible.
template <class T, class Token>
auto co_spawn(loop& guest, task<T> work, Token&& token) {
    const auto host = standalone_asio::asio_context(guest).get_executor();
    const auto start = [&guest, host](auto handler, task<T> started) {
        const auto executor = asio::get_associated_executor(handler, host);
        const auto slot = asio::get_associated_cancellation_slot(handler);
        detail::spawn_for_handler<asio::io_context>(guest, std::move(started), std::move(handler), executor,
                                                    slot);
    };
    return asio::async_initiate<Token, typename detail::spawn_signature<T>::type>(
        detail::initiation_on(host, start), token, std::move(work));
}

/// Makes `host.call(function, callback, stop_token)` an asynchronous operation with the signatures of co_spawn(). The
/// host, such as a replication::node_thread, may answer on any thread. A terminal cancellation requests the stop. The
/// operation still completes only with the host's answer, so `function` may refer to the caller's variables.
template <class Host, class Function, class Token>
auto async_call(Host& host, Function function, Token&& token) {
    using value = decltype(host.call(std::move(function)).get());
    const auto start = [&host](auto handler, Function called) {
        auto guard = asio::make_work_guard(asio::get_associated_executor(handler));
        std::stop_token stop = detail::stop_token_of(asio::get_associated_cancellation_slot(handler),
                                                     asio::cancellation_type::terminal);
        host.call(std::move(called),
                  detail::posting_callback<asio::io_context>(std::move(handler), std::move(guard)),
                  std::move(stop));
    };
    return asio::async_initiate<Token, typename detail::spawn_signature<value>::type>(start, token,
                                                                                      std::move(function));
}

} // namespace standalone_asio
} // namespace phoenix::net

template <class... Results>
class asio::async_result<phoenix::net::use_task_t, void(Results...)>
    : public phoenix::net::detail::task_result<asio::io_context, Results...> {};

template <class Executor, class... Results>
class asio::async_result<asio::executor_binder<phoenix::net::use_task_t, Executor>, void(Results...)>
    : public phoenix::net::detail::task_result<asio::io_context, Results...> {};
