// A strand: a chain of coroutines, each awaiting the next. The whole chain is stopped together.
//
// Every spawned task has its own strand, and the tasks that it awaits run on the same strand. So a strand waits for at
// most one thing at a time. request_stop() cancels that wait. Each later wait ends immediately with errc::canceled.
//
// Strands matter only to authors of awaiters:
//
//   template <task_promise Promise>
//   bool await_suspend(std::coroutine_handle<Promise> waiter) {
//       strand& self = waiter.promise().current_strand();
//       if (self.stop_requested()) { ... return false; }
//       self.wait_for(*this);          // *this is a waitable, whose cancel function is called on a stop
//       return true;                   // call self.done_waiting() before resuming the coroutine
//   }
//
// Without wait_for(), a stop cannot cancel the wait, and loop::dump_tasks() shows the task as running.
#pragma once

#include <phoenix/config.hpp>

#include <cstdint>
#include <type_traits>

namespace phoenix::net {

class loop;

namespace detail {
class promise_base;
class relay;
class strand_list;
struct coroutine_record;
} // namespace detail

/// The promise of a task. An awaiter that accepts only these promises must resume the task on the task's loop. Any other
/// awaiter counts as foreign, and may resume its handle on any thread (task.hpp). An awaiter that passes its
/// handle to one of Phoenix's needs this constraint too.
template <class Promise>
concept task_promise = std::is_base_of_v<detail::promise_base, Promise>;

/// Something that a strand can wait for. The cancel function asks the wait to end. That function must not resume the
/// coroutine: the loop does that later, exactly once.
class waitable {
public:
    using cancel_function = void (*)(waitable&) noexcept;

    explicit waitable(cancel_function cancel) noexcept : cancel_(cancel) {}

    waitable(const waitable&) = delete;
    waitable& operator=(const waitable&) = delete;

    void cancel() noexcept { cancel_(*this); }

protected:
    ~waitable() = default;

private:
    cancel_function cancel_;
};

class strand {
public:
    explicit strand(loop& owner) noexcept : loop_(&owner) {}

    strand(const strand&) = delete;
    strand& operator=(const strand&) = delete;

    ~strand() {
        if (link_ != nullptr) {
            *link_ = next_;
        }
        if (next_ != nullptr) {
            next_->link_ = link_;
        }
    }

    [[nodiscard]] loop& owner() const noexcept { return *loop_; }

    /// True after request_stop(). Awaiters call this at the start of each wait. Once a task is stopped, each wait ends
    /// immediately, so a task that keeps retrying would block the loop. An assertion detects this.
    [[nodiscard]] bool stop_requested() const noexcept {
        if (stop_requested_) [[unlikely]] {
            ++waits_since_;
            PHOENIX_ASSERT(waits_since_ < waits_after_stop_max,
                           "a stopped task has tried to wait a million times: let it end on errc::canceled",
                           waits_since_);
        }
        return stop_requested_;
    }

    /// Stops the strand and cancels its wait. Idempotent.
    void request_stop() noexcept {
        if (stop_requested_) {
            return;
        }
        stop_requested_ = true;
        if (waiting_for_ != nullptr) {
            waiting_for_->cancel();
        }
    }

    void wait_for(waitable& target) noexcept {
        PHOENIX_ASSERT(waiting_for_ == nullptr, "a strand waits for one thing at a time");
        waiting_for_ = &target;
        if (stop_requested_) [[unlikely]] {
            // The strand was stopped while this wait was being set up.
            target.cancel();
        }
    }

    void done_waiting() noexcept {
        PHOENIX_ASSERT(waiting_for_ != nullptr, "a strand continues once after each wait");
        waiting_for_ = nullptr;
    }

private:
    friend class loop;
    friend class detail::promise_base;
    friend class detail::relay;
    friend class detail::strand_list;

    static constexpr std::uint32_t waits_after_stop_max = 1'000'000;

    loop* loop_;
    waitable* waiting_for_ = nullptr;
    // The last coroutine of the chain; null before the task starts and after it has ended.
    const detail::coroutine_record* innermost_ = nullptr;
    // The strand that awaits this one, or null.
    const strand* parent_ = nullptr;
    // The loop's strand_list. `link_` is the pointer that points to this strand; null outside the list.
    strand* next_ = nullptr;
    strand** link_ = nullptr;
    // A foreign awaiter leaves `waiting_for_` null, since a stop cannot cancel it.
    bool awaits_foreign_ = false;
    // Valid only during strand_list::dump().
    mutable bool has_branch_ = false;
    bool is_shielded_ = false;
    bool stop_requested_ = false;
    mutable std::uint32_t waits_since_ = 0;
};

} // namespace phoenix::net
