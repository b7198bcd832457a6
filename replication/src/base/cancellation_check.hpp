// An event ignores a cancellation that comes after its wake-up. A coroutine that goes on to take a value checks first,
// or the value would be lost to a caller that has given up, as in net::when_any().
#pragma once

#include <phoenix/net/error.hpp>
#include <phoenix/net/task.hpp>

#include <coroutine>

namespace phoenix::replication {

/// Throws errc::canceled if the task was cancelled. Never suspends.
class cancellation_check {
public:
    [[nodiscard]] bool await_ready() const noexcept { return false; }

    template <net::task_promise Promise>
    bool await_suspend(std::coroutine_handle<Promise> awaiting) noexcept {
        is_canceled_ = awaiting.promise().current_strand().stop_requested();
        return false;
    }

    void await_resume() const {
        if (is_canceled_) {
            net::throw_error(net::errc::canceled, "the wait was cancelled");
        }
    }

private:
    bool is_canceled_ = false;
};

} // namespace phoenix::replication
