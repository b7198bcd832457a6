// A coroutine that waits in a first-in first-out list, such as that of an event or a semaphore.
#pragma once

#include <phoenix/net/detail/failure.hpp>
#include <phoenix/net/detail/strand.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>

#include <coroutine>
#include <memory>

namespace phoenix::net::detail {

class waiter_list;

class waiter : public waitable, public runnable {
protected:
    waiter() noexcept : waitable(&stop), runnable(&resume) {}

    ~waiter() = default;

    /// Returns true if the coroutine must suspend. If `ready` is false, the coroutine waits in `list`. If `ready` is
    /// true, it suspends only if loop_options::inline_budget is used up, so that other coroutines run first.
    template <class Promise>
    [[nodiscard]] bool begin(std::coroutine_handle<Promise> awaiting, bool ready,
                             waiter_list& list) noexcept {
        strand_ = &awaiting.promise().current_strand();
        waiting_ = awaiting;
        return suspend(ready, list);
    }

    /// Returns true if the strand was stopped. Must be called before a value or permit is reserved for this waiter.
    template <class Promise>
    [[nodiscard]] bool refuse_stopped(std::coroutine_handle<Promise> awaiting) noexcept {
        canceled_ = awaiting.promise().current_strand().stop_requested();
        return canceled_;
    }

    /// True if the wait ended because the strand was stopped. False if the waiter was woken before the stop.
    [[nodiscard]] bool was_canceled() const noexcept { return canceled_; }

    void throw_if_canceled() const {
        if (canceled_) [[unlikely]] {
            throw_canceled();
        }
    }

    /// True if the strand was stopped, before or after the wake-up. A channel then throws and transfers no value.
    [[nodiscard]] bool was_stopped() const noexcept { return canceled_ || strand_->stop_requested(); }

    [[nodiscard]] static failure cancellation() noexcept;

    [[noreturn]] static void throw_canceled();

private:
    friend class waiter_list;

    bool suspend(bool ready, waiter_list& list) noexcept;
    static void stop(waitable& self) noexcept;
    static void resume(runnable& self) noexcept;

    waiter* previous_ = nullptr;
    waiter* next_ = nullptr;
    waiter_list* list_ = nullptr;
    strand* strand_ = nullptr;
    std::coroutine_handle<> waiting_;
    bool canceled_ = false;
};

class waiter_list {
public:
    waiter_list() = default;
    waiter_list(const waiter_list&) = delete;
    waiter_list& operator=(const waiter_list&) = delete;

    ~waiter_list() { PHOENIX_ASSERT(empty(), "an object was destroyed while coroutines wait for it"); }

    [[nodiscard]] bool empty() const noexcept { return first_ == nullptr; }

    /// Asserts that the caller runs on the thread of the loop that uses this list.
    void assert_here() const noexcept {
        if (loop_ != nullptr && *loop_ != nullptr) {
            (*loop_)->assert_here();
        }
    }

    [[nodiscard]] waiter& front() const noexcept {
        PHOENIX_ASSERT(first_ != nullptr, "no coroutine waits in this list");
        return *first_;
    }

    void wake_first() noexcept;

    void wake_all() noexcept {
        while (!empty()) {
            wake_first();
        }
    }

    /// Like wake_all(), but the waiters overtake all coroutines that are ready already.
    void wake_all_urgently() noexcept;

private:
    friend class waiter;

    void append(waiter& added) noexcept;
    void remove(waiter& removed) noexcept;

    waiter* first_ = nullptr;
    waiter* last_ = nullptr;
    // The loop whose coroutines use this list (loop::lifeline). `*loop_` is null once that loop is destroyed.
    std::shared_ptr<const loop*> loop_;
};

} // namespace phoenix::net::detail
