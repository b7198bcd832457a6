// A long command as a coroutine that pauses regularly, so that other clients are served in between.
//
//   steps count_all(call c) {            // the request and the client to which `c` refers stay valid
//       for (std::size_t index = 0; index < c.keys().indices(); ++index) {
//           ...
//           if (index % indices_per_step == 0) {
//               co_await steps::pause();
//           }
//       }
//       c.reply.integer(count);
//   }
//
// Keys may change during a pause.
#pragma once

#include <coroutine>
#include <exception>
#include <utility>

namespace resp {

class steps {
public:
    struct promise_type {
        [[nodiscard]] steps get_return_object() noexcept {
            return steps(std::coroutine_handle<promise_type>::from_promise(*this));
        }

        [[nodiscard]] std::suspend_always initial_suspend() const noexcept { return {}; }

        [[nodiscard]] std::suspend_always final_suspend() const noexcept { return {}; }

        void return_void() const noexcept {}

        void unhandled_exception() noexcept { failure = std::current_exception(); }

        std::exception_ptr failure;
    };

    steps() = default;

    steps(steps&& other) noexcept : handle_(std::exchange(other.handle_, nullptr)) {}

    steps& operator=(steps&& other) noexcept {
        std::swap(handle_, other.handle_);
        return *this;
    }

    ~steps() {
        if (handle_) {
            handle_.destroy();
        }
    }

    /// Lets other clients be served before the command continues.
    [[nodiscard]] static std::suspend_always pause() noexcept { return {}; }

    /// Runs the command to its next pause or its end. Returns true if it has paused. Throws the command's exceptions.
    [[nodiscard]] bool resume() {
        handle_.resume();
        if (handle_.promise().failure) {
            std::rethrow_exception(handle_.promise().failure);
        }
        return !handle_.done();
    }

private:
    explicit steps(std::coroutine_handle<promise_type> handle) noexcept : handle_(handle) {}

    std::coroutine_handle<promise_type> handle_;
};

} // namespace resp
