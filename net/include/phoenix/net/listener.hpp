// Accepts connections.
//
//   listener door(co_await this_loop(), endpoint::loopback_v4(7000));
//   stream peer = co_await door.accept();
//
// With port 0, the kernel chooses a port: see local_endpoint(). One coroutine at a time may accept. A cancelled accept
// loses no connection. A listener must not outlive its loop, and is used only on the loop's thread.
#pragma once

#include <phoenix/net/descriptor.hpp>
#include <phoenix/net/detail/listener_core.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/socket_options.hpp>
#include <phoenix/net/stream.hpp>

#include <chrono>
#include <system_error>
#include <utility>

namespace phoenix::net {

/// Calls `open` every 20 ms until it succeeds. Retries only on `address_in_use`, and for at most `patience`.
///
///   std::optional<listener> door;
///   co_await until_free([&] { door.emplace(here, endpoint::any_v4(7000)); });
///
/// `kill` returns before the process has ended, and a process with much memory takes a while to end. A program that is
/// started without waiting for that end finds its address in use.
template <class Open>
task<> until_free(Open open, nanoseconds patience = std::chrono::seconds(2)) {
    loop& here = co_await this_loop();
    const monotonic_time until = later(here.now(), patience);
    for (;;) {
        try {
            open();
            co_return;
        } catch (const std::system_error& e) {
            if (e.code() != std::errc::address_in_use || here.now() >= until) {
                throw;
            }
        }
        co_await sleep_for(std::chrono::milliseconds(20));
    }
}

/// A listening socket that belongs to no loop, and may move to another thread. New connections wait in its backlog.
struct released_listener {
    owned_fd socket;
    /// A connection that was taken from the backlog, but not returned by accept(). Usually empty.
    owned_fd accepted = {};
};

class listener {
public:
    class accept_awaiter;

    /// Binds and listens. Throws std::system_error if the address is in use (see until_free) or not available, or
    /// if an option is invalid.
    listener(loop& owner, const endpoint& local, const listener_options& options = {});

    /// Takes over a listening socket: the result of release(), or one from elsewhere, such as `{owned_fd(3)}` from
    /// systemd. Makes it nonblocking and close-on-exec. Its connections get the options `accepted`. Throws
    /// std::system_error, and closes the socket, if it is not a listening stream socket, or if the loop is simulated.
    [[nodiscard]] static listener adopt(loop& owner, released_listener released,
                                        const stream_options& accepted = {});

    listener(listener&& other) noexcept : core_(std::exchange(other.core_, nullptr)) {}

    listener& operator=(listener&& other) noexcept {
        if (this != &other) {
            close();
            core_ = std::exchange(other.core_, nullptr);
        }
        return *this;
    }

    ~listener() { close(); }

    /// Waits for the next connection. Can throw errc::canceled or errc::closed. Throws EMFILE or ENFILE if no
    /// descriptor is free. In that case, pause and retry: the connection stays in the kernel's backlog.
    [[nodiscard]] accept_awaiter accept() noexcept;

    /// Stops listening, and closes connections that were not accepted. A coroutine in accept() gets errc::closed. A new
    /// listener with `reuse_address` can use the address immediately. The path of a Unix socket is not removed. If
    /// another process has a copy of the descriptor, as systemd does, the socket goes on listening there.
    void close() noexcept {
        if (core_ != nullptr) {
            std::exchange(core_, nullptr)->abandon();
        }
    }

    /// Closes this listener but not its socket, which another loop can adopt(). A coroutine in accept() gets
    /// errc::closed. Throws errc::closed, EMFILE, or errc::not_supported in a simulation, and then has no effect.
    [[nodiscard]] released_listener release();

    [[nodiscard]] bool is_open() const noexcept { return core_ != nullptr; }

    /// Throws errc::closed if the listener is not open.
    [[nodiscard]] endpoint local_endpoint() const;

    /// The kernel's descriptor, or -1 if there is none.
    [[nodiscard]] int native_descriptor() const noexcept;

private:
    explicit listener(detail::listener_core* core) noexcept : core_(core) {}

    detail::listener_core* core_;
};

class listener::accept_awaiter : public detail::arrival_awaiter<detail::listener_core> {
public:
    explicit accept_awaiter(detail::listener_core* core) noexcept : arrival_awaiter(core) {}

    [[nodiscard]] stream await_resume();

    [[nodiscard]] detail::failure await_failure() const noexcept { return take_failure("accept"); }
};

inline listener::accept_awaiter listener::accept() noexcept {
    return accept_awaiter(core_);
}

} // namespace phoenix::net
