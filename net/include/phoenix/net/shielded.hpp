// Shields a task from cancellation: the task is only notified of a stop, so it can finish its work.
//
//   event stopping;
//   co_await shielded(serve_and_drain(stopping), stopping);
//
// If the awaiting coroutine is stopped, `stopping` is set, and the shielded task continues to its end. loop::run() and
// every enclosing scope wait for this task, so it must end soon. Children in the shielded task's own scopes are
// shielded, too. A shielded task is cancelled only if its operations can no longer complete, such as when a simulated
// process is killed.
#pragma once

#include <phoenix/net/detail/branch.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/task.hpp>

#include <coroutine>
#include <optional>
#include <utility>

namespace phoenix::net {

template <class T>
class [[nodiscard]] shielded_awaiter : private detail::completion, private waitable {
public:
    shielded_awaiter(task<T> work, event& stop_requested) noexcept
        : completion(&ended), waitable(&stop), work_(std::move(work)), stop_requested_(stop_requested) {}

    [[nodiscard]] bool await_ready() const noexcept { return false; }

    template <task_promise Promise>
    bool await_suspend(std::coroutine_handle<Promise> awaiting) {
        waiting_ = &awaiting.promise().current_strand();
        branch_.emplace(std::move(work_), waiting_->owner());
        if (waiting_->stop_requested()) {
            stop_requested_.set();
        }
        waiting_->owner().shield_begins(branch_->own_strand());
        if (branch_->start(*this, waiting_)) {
            return false;
        }
        waiter_ = awaiting;
        waiting_->wait_for(*this);
        return true;
    }

    T await_resume() { return branch_->result().take(); }

    [[nodiscard]] bool await_failed() noexcept { return !branch_->result().has_value(); }

    [[nodiscard]] std::exception_ptr await_failure() noexcept { return branch_->result().error(); }

private:
    static void ended(detail::completion& self) noexcept {
        auto& here = static_cast<shielded_awaiter&>(self);
        here.waiting_->done_waiting();
        here.waiter_.resume();
    }

    static void stop(waitable& self) noexcept { static_cast<shielded_awaiter&>(self).stop_requested_.set(); }

    task<T> work_;
    event& stop_requested_;
    std::optional<detail::branch<T>> branch_;
    strand* waiting_ = nullptr;
    std::coroutine_handle<> waiter_;
};

/// Returns the result of `work`. `stop_requested` must outlive the await.
template <class T>
shielded_awaiter<T> shielded(task<T> work, event& stop_requested) noexcept {
    return shielded_awaiter<T>(std::move(work), stop_requested);
}

} // namespace phoenix::net
