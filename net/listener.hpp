// Accepts connections.
//
//   listener door(co_await this_loop(), endpoint::loopback_v4(7000));
//   stream peer = co_await door.accept();
//
// With port 0, the kernel chooses a port: see local_endpoint(). One coroutine at a time may accept. A cancelled accept
// loses no connection. A listener must not outlive its loop, and is used only on the loop's thread.
#pragma once

#include <phoenix/net/core/listener_core.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/socket_options.hpp>
#include <phoenix/net/stream.hpp>

#include <utility>

namespace phoenix::net {

class listener {
public:
    class accept_awaiter;

    /// Binds and listens. Throws std::system_error if the address is in use (see until_free.hpp) or not available, or
    /// if an option is invalid.
    listener(loop& owner, const endpoint& local, const listener_options& options = {});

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
    /// listener with `reuse_address` can use the address immediately. The path of a Unix socket is not removed.
    void close() noexcept {
        if (core_ != nullptr) {
            std::exchange(core_, nullptr)->abandon();
        }
    }

    [[nodiscard]] bool is_open() const noexcept { return core_ != nullptr; }

    /// Throws errc::closed if the listener is not open.
    [[nodiscard]] endpoint local_endpoint() const;

private:
    detail::listener_core* core_;
};

class listener::accept_awaiter : public detail::arrival_awaiter<detail::listener_core> {
public:
    explicit accept_awaiter(detail::listener_core* core) noexcept : arrival_awaiter(core) {}

    [[nodiscard]] stream await_resume();
};

inline listener::accept_awaiter listener::accept() noexcept {
    return accept_awaiter(core_);
}

} // namespace phoenix::net
