// An awaiter for an operation of the driver, such as a read. It contains the operation, so it allocates no memory.
#pragma once

#include <phoenix/net/detail/strand.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>

#include <cerrno>
#include <coroutine>
#include <utility>

namespace phoenix::net::detail {

/// An operation that is submitted when awaited. A cancelled task waits until the driver has completed the operation.
template <class Op>
class op_awaiter : public Op, private waitable {
public:
    template <class... Args>
    explicit op_awaiter(Args&&... args) noexcept
        : Op(&completed, std::forward<Args>(args)...), waitable(&stop) {}

    [[nodiscard]] bool await_ready() const noexcept { return false; }

    template <task_promise Promise>
    bool await_suspend(std::coroutine_handle<Promise> awaiting) noexcept {
        strand_ = &awaiting.promise().current_strand();
        waiting_ = awaiting;
        if (strand_->stop_requested()) {
            this->result = -ECANCELED;
            return false;
        }
        if (strand_->owner().submit(*this)) {
            return false;
        }
        strand_->wait_for(*this);
        return true;
    }

    [[nodiscard]] int await_resume() const noexcept { return this->result; }

private:
    static void completed(runnable& self) noexcept {
        auto& here = static_cast<op_awaiter&>(self);
        here.strand_->done_waiting();
        here.waiting_.resume();
    }

    static void stop(waitable& self) noexcept {
        auto& here = static_cast<op_awaiter&>(self);
        if (!here.is_settled()) {
            here.strand_->owner().cancel(here);
        }
    }

    strand* strand_ = nullptr;
    std::coroutine_handle<> waiting_;
};

[[nodiscard]] inline std::error_code result_error(int result) noexcept {
    return result == -ECANCELED ? make_error_code(errc::canceled) : make_error(-result);
}

} // namespace phoenix::net::detail
