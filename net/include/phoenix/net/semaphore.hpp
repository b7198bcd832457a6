// Limits the number of coroutines that do something at the same time.
//
//   semaphore slots(64);
//   const auto slot = co_await slots.acquire();     // first in, first out
//   ...                                             // the permit is returned when `slot` is destroyed
//
// A cancelled wait throws errc::canceled and takes no permit. Use a semaphore only on the loop's thread.
#pragma once

#include <phoenix/net/detail/waiter.hpp>

#include <cstddef>
#include <optional>
#include <utility>

namespace phoenix::net {

class semaphore {
public:
    /// A permit, which returns to the semaphore on destruction. The semaphore must outlive it.
    class [[nodiscard]] permit {
    public:
        permit(permit&& other) noexcept : owner_(std::exchange(other.owner_, nullptr)) {}

        permit& operator=(permit&& other) noexcept {
            if (this != &other) {
                give_back();
                owner_ = std::exchange(other.owner_, nullptr);
            }
            return *this;
        }

        ~permit() { give_back(); }

    private:
        friend class semaphore;

        explicit permit(semaphore& owner) noexcept : owner_(&owner) {}

        void give_back() noexcept {
            if (owner_ != nullptr) {
                std::exchange(owner_, nullptr)->release();
            }
        }

        semaphore* owner_;
    };

    class awaiter : private detail::waiter {
    public:
        explicit awaiter(semaphore& target) noexcept : target_(target) {}

        [[nodiscard]] bool await_ready() const noexcept { return false; }

        template <task_promise Promise>
        bool await_suspend(std::coroutine_handle<Promise> awaiting) noexcept {
            return !refuse_stopped(awaiting) && begin(awaiting, target_.take_if_free(), target_.waiters_);
        }

        permit await_resume() const {
            throw_if_canceled();
            return permit(target_);
        }

        [[nodiscard]] bool await_failed() const noexcept { return was_canceled(); }

        [[nodiscard]] detail::failure await_failure() const noexcept { return cancellation(); }

    private:
        semaphore& target_;
    };

    explicit semaphore(std::size_t permits) noexcept : permits_(permits), free_(permits) {}

    [[nodiscard]] std::size_t available() const noexcept { return free_; }

    [[nodiscard]] awaiter acquire() noexcept { return awaiter(*this); }

    [[nodiscard]] std::optional<permit> try_acquire() noexcept {
        return take_if_free() ? std::optional<permit>(permit(*this)) : std::nullopt;
    }

private:
    [[nodiscard]] bool take_if_free() noexcept {
        waiters_.assert_here();
        if (free_ == 0) {
            return false;
        }
        --free_;
        return true;
    }

    void release() noexcept {
        waiters_.assert_here();
        PHOENIX_ASSERT(free_ < permits_, "each permit of a semaphore is returned once", free_, permits_);
        PHOENIX_ASSERT(waiters_.empty() || free_ == 0, "coroutines wait only while no permit is free", free_);
        // The permit goes directly to the coroutine that has waited longest, so that a newcomer cannot take it.
        if (waiters_.empty()) {
            ++free_;
        } else {
            waiters_.wake_first();
        }
    }

    const std::size_t permits_;
    std::size_t free_;
    detail::waiter_list waiters_;
};

} // namespace phoenix::net
