// Base class of the read, write and accept awaiters. It holds the coroutine that waits for a socket, and resumes it.
#pragma once

#include <phoenix/net/detail/failure.hpp>
#include <phoenix/net/detail/strand.hpp>
#include <phoenix/net/driver.hpp>
#include <phoenix/net/error.hpp>

#include <coroutine>
#include <system_error>

namespace phoenix::net::detail {

class socket_waiter : public waitable, public runnable {
protected:
    explicit socket_waiter(cancel_function cancel, function run = &resume) noexcept
        : waitable(cancel), runnable(run) {}

    ~socket_waiter() = default;

    /// `owner` is the socket's loop, or null if the socket was closed. Returns true if the coroutine may
    /// wait. Sets `error_` and returns false if the socket was closed or the coroutine's strand was stopped.
    [[nodiscard]] bool admit(strand& waiting, std::coroutine_handle<> awaiting, const loop* owner) noexcept;

    static void resume(runnable& self) noexcept;

    void throw_if_failed(const char* what) const {
        if (error_) [[unlikely]] {
            throw_error(error_, what);
        }
    }

    std::error_code error_;

private:
    strand* strand_ = nullptr;
    std::coroutine_handle<> waiting_;
};

} // namespace phoenix::net::detail
