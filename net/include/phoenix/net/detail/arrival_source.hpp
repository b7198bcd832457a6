// The base of all that receives from a socket. An "arrival" is a piece of data, a datagram or an accepted connection.
//
// Arrivals wait in a queue. The source owns the operation that receives them; the waiting coroutine does not. So a
// cancelled wait loses nothing. With some drivers, one operation delivers many pieces of data. Such an operation is
// cancelled when the queue is full, and submitted again when a coroutine waits.
#pragma once

#include <phoenix/net/detail/socket_waiter.hpp>
#include <phoenix/net/driver.hpp>
#include <phoenix/net/loop.hpp>

#include <coroutine>
#include <system_error>

namespace phoenix::net::detail {

class arrival_waiter;

class arrival_source : private runnable {
public:
    [[nodiscard]] loop& owner() const noexcept { return loop_; }

    /// True if the next arrival, the end of the stream or a failure can be taken without waiting.
    [[nodiscard]] virtual bool is_ready() const noexcept = 0;

    /// Waits for the next arrival, and starts an operation if none is in progress. Returns false if the
    /// source is ready at once, so that the coroutine need not wait.
    [[nodiscard]] bool wait(arrival_waiter& waiter) noexcept;

    /// Suspends the coroutine although the source is ready, so that other coroutines run first.
    void wait_for_turn(arrival_waiter& waiter) noexcept;

    /// Ends the wait with errc::canceled. Arrivals stay in the queue, even those that have woken the coroutine.
    void cancel_wait() noexcept;

    /// Ends the wait with `reason`, if a coroutine waits. Another coroutine may wait at once.
    void dismiss_waiter(std::error_code reason) noexcept;

    void waiter_resumed() noexcept {
        PHOENIX_ASSERT(waiter_ != nullptr && waiter_is_woken_,
                       "a waiting coroutine resumes only after it was woken");
        waiter_ = nullptr;
        waiter_is_woken_ = false;
    }

protected:
    template <class Operation>
    class own : public Operation {
    public:
        template <class... Arguments>
        explicit own(arrival_source& source, handle& target, Arguments... arguments) noexcept
            : Operation(&ended, arguments...), source(source) {
            this->target = &target;
        }

        arrival_source& source;

    private:
        static void ended(runnable& self) noexcept {
            auto& here = static_cast<own&>(self);
            here.source.operation_ended(here);
        }
    };

    explicit arrival_source(loop& owner) noexcept : runnable(&pause), loop_(owner) {}

    ~arrival_source() = default;

    /// Submits an operation, unless one is in progress or the source is stopped.
    virtual void request_more() noexcept = 0;
    virtual void take_result(const op& ended) noexcept = 0;
    virtual void wait_was_cancelled() noexcept = 0;

    /// Matters only to sources that call has_arrived().
    [[nodiscard]] virtual bool is_full() const noexcept { return false; }

    /// Deletes this object if it is closed and no longer in use. Called after each operation, and by pause().
    virtual void finish_if_done() noexcept = 0;

    [[nodiscard]] bool can_request() const noexcept { return is_settled() && !stopped_; }

    void submit(op& operation) noexcept;

    void has_arrived() noexcept;

    /// Ends the wait with `reason`, and submits no more operations. The derived class must drop later arrivals.
    void stop_waiter(std::error_code reason) noexcept;

    void cancel_operation() noexcept {
        if (!is_settled()) {
            loop_.cancel(*operation_);
        }
    }

    [[nodiscard]] bool is_settled() const noexcept {
        return operation_ == nullptr || operation_->is_settled();
    }

    [[nodiscard]] bool is_stopped() const noexcept { return stopped_; }

    /// True if neither the driver nor the loop refers to this source.
    [[nodiscard]] bool is_at_rest() const noexcept {
        return is_settled() && !pause_is_scheduled_ && waiter_ == nullptr;
    }

    loop& loop_;

private:
    static void pause(runnable& self) noexcept;

    void operation_ended(const op& ended) noexcept;
    void wake_waiter() noexcept;

    /// The operation that was submitted last.
    op* operation_ = nullptr;
    arrival_waiter* waiter_ = nullptr;
    bool waiter_is_woken_ = false;
    bool pause_is_scheduled_ = false;
    bool stopped_ = false;
};

class arrival_waiter : public socket_waiter {
protected:
    explicit arrival_waiter(arrival_source* source) noexcept
        : socket_waiter(&cancel, &resume), source_(source) {}

    ~arrival_waiter() = default;

    [[nodiscard]] bool begin(strand& waiting, std::coroutine_handle<> awaiting) noexcept;

    /// Null after the stream or listener was closed.
    arrival_source* source_;

private:
    friend class arrival_source;

    static void cancel(waitable& self) noexcept;
    static void resume(runnable& self) noexcept;
};

/// Base of the read and accept awaiters, which add await_resume() and await_failure().
template <class Source>
class arrival_awaiter : private arrival_waiter {
public:
    [[nodiscard]] bool await_ready() const noexcept {
        return source_ != nullptr && source().is_ready() && source().owner().take_inline_budget();
    }

    template <task_promise Promise>
    [[nodiscard]] bool await_suspend(std::coroutine_handle<Promise> awaiting) noexcept {
        return begin(awaiting.promise().current_strand(), awaiting);
    }

    [[nodiscard]] bool await_failed() const noexcept { return error_ || source().has_failed(); }

protected:
    explicit arrival_awaiter(Source* source) noexcept : arrival_waiter(source) {}

    ~arrival_awaiter() = default;

    /// Returns the source, which has become ready. Throws if the wait failed.
    [[nodiscard]] Source& finish(const char* what) const {
        throw_if_failed(what);
        return source();
    }

    /// Returns the failure of the wait, or else that of the source.
    [[nodiscard]] failure take_failure(const char* what) const noexcept {
        return error_ ? failure(error_, what) : source().take_failure();
    }

private:
    [[nodiscard]] Source& source() const noexcept { return static_cast<Source&>(*source_); }
};

} // namespace phoenix::net::detail
