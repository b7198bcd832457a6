// A task that runs on its own strand (strand.hpp), so that it can be cancelled independently of its awaiter.
#pragma once

#include <phoenix/net/detail/strand_list.hpp>
#include <phoenix/net/task.hpp>

namespace phoenix::net::detail {

template <class T>
class branch {
public:
    branch(task<T> work, loop& owner) noexcept : strand_(owner), frame_(work.release()) {
        PHOENIX_ASSERT(frame_ && !frame_.promise().was_started(),
                       "a task is started once, and not after it was moved from");
    }

    branch(const branch&) = delete;
    branch& operator=(const branch&) = delete;

    ~branch() {
        PHOENIX_ASSERT(!frame_.promise().was_started() || frame_.done(),
                       "a task was destroyed before its end");
        frame_.destroy();
    }

    /// Starts the task. Returns true if it has ended already; otherwise `at_end` is called when it ends.
    /// `parent` is the strand that awaits the task, if any.
    [[nodiscard]] bool start(completion& at_end, const strand* parent = nullptr) {
        strand_list::add(strand_, parent);
        frame_.promise().run_on(strand_);
        frame_.resume();
        if (frame_.done()) {
            return true;
        }
        frame_.promise().tell_at_end(at_end);
        return false;
    }

    [[nodiscard]] strand& own_strand() noexcept { return strand_; }

    [[nodiscard]] outcome<T>& result() noexcept { return frame_.promise().result(); }

private:
    strand strand_;
    std::coroutine_handle<promise<T>> frame_;
};

/// Awaits a task that runs on its own strand, and keeps its outcome. Stopping the awaiting strand also stops the task.
template <class T>
class branch_awaiter : private completion, private waitable {
public:
    branch_awaiter(task<T> work, loop& owner) noexcept
        : completion(&ended), waitable(&stop), branch_(std::move(work), owner) {}

    [[nodiscard]] bool await_ready() const noexcept { return false; }

    template <task_promise Promise>
    bool await_suspend(std::coroutine_handle<Promise> waiter) {
        waiting_ = &waiter.promise().current_strand();
        if (waiting_->stop_requested()) {
            branch_.own_strand().request_stop();
        }
        if (branch_.start(*this, waiting_)) {
            return false;
        }
        waiter_ = waiter;
        waiting_->wait_for(*this);
        return true;
    }

    void await_resume() const noexcept {}

    [[nodiscard]] strand& own_strand() noexcept { return branch_.own_strand(); }

    [[nodiscard]] outcome<T>& result() noexcept { return branch_.result(); }

private:
    static void ended(completion& self) noexcept {
        auto& here = static_cast<branch_awaiter&>(self);
        here.waiting_->done_waiting();
        here.waiter_.resume();
    }

    static void stop(waitable& self) noexcept {
        static_cast<branch_awaiter&>(self).branch_.own_strand().request_stop();
    }

    branch<T> branch_;
    strand* waiting_ = nullptr;
    std::coroutine_handle<> waiter_;
};

} // namespace phoenix::net::detail
