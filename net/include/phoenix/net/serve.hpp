// Runs a task for each connection of a listener. net/tls/serve.hpp does the same with TLS.
//
//   task<> echo(stream peer);                  // the handler; its exceptions end only its own connection
//
//   task<> server(endpoint address) {
//       loop& here = co_await this_loop();
//       listener door(here, address);
//       co_await serve(door, echo);            // until it is stopped, or the listener is closed
//   }
//
// serve() leaves the last quarter of the process's descriptors, up to 256, to the rest of the program, so that idle clients
// cannot keep it from opening files. Only its first four connections may use these, so that a health check gets through.
//
// If a connection cannot be accepted because descriptors or memory have run out, serve() logs a warning, pauses, and
// tries again. New connections wait in the kernel's backlog meanwhile. An exception from a handler never ends the
// program: serve() only logs a warning. If the client merely disconnected (errc::end_of_stream, a reset), the message
// has the level `debug`. To end the program after a failure such as a disk error, see examples/net/durable-log.cpp.
//
// serve() ends only after all handlers have ended. If serve() is stopped, it cancels the handlers and throws
// errc::canceled. If the listener fails, serve() cancels the handlers and throws the listener's error. If the listener
// is closed, serve() waits for the handlers and returns. The listener must outlive the await.
#pragma once

#include <phoenix/net/error.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>

#include <chrono>
#include <concepts>
#include <cstddef>
#include <exception>
#include <functional>
#include <optional>
#include <system_error>
#include <type_traits>
#include <utility>

namespace phoenix::net {

struct serve_options {
    /// Maximum number of concurrent handlers; 1 to 10'000'000. Further connections wait to be accepted.
    std::size_t max_connections = 1'000'000;
    /// Pause after a temporary failure of accept; 1 us to 1 min. Doubles with each consecutive failure.
    nanoseconds first_pause = std::chrono::milliseconds(5);
    /// Maximum pause; `first_pause` to 1 h.
    nanoseconds longest_pause = std::chrono::seconds(1);

    /// Throws errc::invalid_options with the field, its value and the accepted values.
    void validate() const;
};

namespace detail {

/// The part of serve() that does not depend on the type of the handler.
class server {
public:
    server(loop& owner, listener& door, const serve_options& options);

    /// Returns the next connection, or std::nullopt if the listener was closed. Retries after temporary errors.
    [[nodiscard]] task<std::optional<stream>> next();

    void handler_failed(const std::exception_ptr& error);

    scope connections;
    semaphore slots;

private:
    /// True if another connection would take a descriptor that is left to the rest of the program.
    [[nodiscard]] bool would_take_reserve();
    [[nodiscard]] nanoseconds pause_after(const std::error_code& refusal);

    loop& loop_;
    listener& door_;
    const serve_options options_;
    nanoseconds pause_;
    /// The first descriptor of the reserve, and the highest one that a connection has had.
    int reserve_from_;
    int highest_ = -1;
};

/// Awaits a task, and returns its exception or null, without throwing it.
class exception_of : public owning_awaiter<void> {
public:
    explicit exception_of(task<>& work) : owning_awaiter(work) {}

    [[nodiscard]] std::exception_ptr await_resume() const noexcept { return await_failure(); }
};

template <class Handler>
task<> serve_one(server& owner, Handler& handler, stream peer, semaphore::permit) {
    std::exception_ptr error;
    try {
        task<> talk = std::invoke(handler, std::move(peer));
        error = co_await exception_of(talk);
    } catch (...) {
        error = std::current_exception();
    }
    if (error) {
        owner.handler_failed(error);
    }
}

} // namespace detail

template <class Handler>
concept connection_handler = std::same_as<std::invoke_result_t<Handler&, stream>, task<>>;

/// Runs `handler(peer)` for each connection. The await throws errc::invalid_options if an option is invalid.
template <connection_handler Handler>
task<> serve(listener& door, Handler handler, serve_options options) {
    loop& here = co_await this_loop();
    detail::server state(here, door, options);
    std::optional<detail::failure> failure;
    try {
        for (;;) {
            auto slot = co_await as_result(state.slots.acquire());
            if (!slot) {
                failure = detail::failure_of(slot);
                break;
            }
            auto accepted = co_await as_result(state.next());
            if (!accepted) {
                failure = detail::failure_of(accepted);
                break;
            }
            std::optional<stream>& peer = *accepted;
            if (!peer) {
                break;
            }
            state.connections.spawn(
                detail::serve_one<Handler>(state, handler, std::move(*peer), std::move(*slot)));
        }
    } catch (...) {
        failure.emplace(std::current_exception());
    }
    if (failure) {
        state.connections.cancel();
    }
    co_await state.connections.drain();
    if (failure) {
        co_return co_await detail::fail_with(*failure);
    }
}

template <connection_handler Handler>
task<> serve(listener& door, Handler handler) {
    return serve(door, std::move(handler), serve_options());
}

template <class Handler>
    requires(!connection_handler<Handler>)
task<> serve(listener& /*door*/, Handler /*handler*/, serve_options /*options*/ = {}) {
    static_assert(false, "serve expects a handler that takes its connection by value and returns a task: "
                         "`task<> talk(stream peer)`");
    co_return;
}

} // namespace phoenix::net
