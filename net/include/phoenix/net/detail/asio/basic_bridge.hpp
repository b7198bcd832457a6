// The parts of bridge.hpp and boost.hpp that are the same for standalone Asio and Boost.Asio.
#pragma once

#include <phoenix/net/detail/asio/frame_allocator.hpp>
#include <phoenix/net/detail/branch.hpp>
#include <phoenix/net/detail/failure.hpp>
#include <phoenix/net/detail/remote_queue.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>

#include <cerrno>
#include <coroutine>
#include <exception>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <system_error>
#include <tuple>
#include <type_traits>
#include <utility>

namespace phoenix::net {

struct use_task_t {
    constexpr use_task_t() noexcept = default;
};

/// The completion token with which a task awaits an Asio operation.
inline constexpr use_task_t use_task;

namespace detail {

/// asio_traits, and the further names that the bridge needs.
template <class Context>
struct bridge_traits;

template <class T>
struct spawn_signature {
    static_assert(!std::is_reference_v<T>, "a task that Asio awaits must not return a reference");
    using type = void(std::exception_ptr, T);
};

template <>
struct spawn_signature<void> {
    using type = void(std::exception_ptr);
};

/// State that lets the token's cancellation slot stop the task, even before the task runs.
struct stoppable {
    strand* running = nullptr;
    bool stop_wanted = false;
};

/// Returns a token that is stopped by a cancellation of the type `wanted`. The slot need not be cleared, which would
/// race with a cancellation on another thread: a late one has no effect.
template <class Slot, class Type>
[[nodiscard]] std::stop_token stop_token_of(Slot slot, Type wanted) {
    if (!slot.is_connected()) {
        return {};
    }
    std::stop_source source;
    slot.assign([source, wanted](Type type) mutable {
        if ((type & wanted) != Type::none) {
            source.request_stop();
        }
    });
    return source.get_token();
}

/// Returns a callback that any thread may call once, and that passes its arguments to `handler` on the guard's executor.
template <class Context, class Handler, class WorkGuard>
auto posting_callback(Handler handler, WorkGuard guard) {
    return [handler = std::move(handler), guard = std::move(guard)](auto... arguments) mutable {
        const auto target = guard.get_executor();
        bridge_traits<Context>::post(target, [handler = std::move(handler), guard = std::move(guard),
                                              values = std::tuple(std::move(arguments)...)]() mutable {
            std::apply(std::move(handler), std::move(values));
        });
    };
}

/// Passes the result to `handler`, on the handler's executor, and releases the work guard of that executor.
template <class Context, class T, class Handler, class WorkGuard>
void post_result(Handler handler, WorkGuard guard, outcome<T>& result) {
    auto post = posting_callback<Context>(std::move(handler), std::move(guard));
    if constexpr (std::is_void_v<T>) {
        post(result.error());
    } else {
        post(result.error(), result.has_value() ? result.take() : T());
    }
}

template <class Context, class T, class Handler, class WorkGuard, class Slot>
task<> run_for_handler(task<T> work, Handler handler, WorkGuard guard, Slot slot,
                       std::shared_ptr<stoppable> target) {
    loop& here = co_await this_loop();
    branch_awaiter<T> running(std::move(work), here);
    target->running = &running.own_strand();
    if (target->stop_wanted) {
        running.own_strand().request_stop();
    }
    co_await running;
    target->running = nullptr;
    slot.clear();
    post_result<Context>(std::move(handler), std::move(guard), running.result());
}

template <class Context, class T, class Handler, class Executor, class Slot>
void spawn_for_handler(loop& guest, task<T> work, Handler handler, const Executor& executor, Slot slot) {
    using traits = bridge_traits<Context>;
    auto target = std::make_shared<stoppable>();
    if (slot.is_connected()) {
        slot.assign([target](typename traits::cancellation_type) {
            target->stop_wanted = true;
            if (target->running != nullptr) {
                target->running->request_stop();
            }
        });
    }
    guest.spawn(run_for_handler<Context>(std::move(work), std::move(handler),
                                         typename traits::template work_guard<Executor>(executor), slot,
                                         std::move(target)));
}

/// An initiation that names its executor, which tokens such as asio::cancel_after need.
template <class Executor, class Function>
struct initiation_on : Function {
    using executor_type = Executor;

    initiation_on(Executor given, Function function)
        : Function(std::move(function)), executor(std::move(given)) {}

    [[nodiscard]] executor_type get_executor() const noexcept { return executor; }

    Executor executor;
};

/// An Asio executor that runs functions on a loop, and never inside execute(). It drops them if the loop is gone.
template <class Context>
class loop_executor {
    using blocking = typename bridge_traits<Context>::blocking;

public:
    loop_executor() = default;

    explicit loop_executor(loop& target) noexcept : loop_(&target), queue_(target.remote_ready()) {}

    // No moves: Asio may use the executor of a handler that it has moved from.
    loop_executor(const loop_executor&) noexcept = default;
    loop_executor& operator=(const loop_executor&) noexcept = default;

    template <class F>
    void execute(F function) const {
        auto call = std::make_unique<loop::queued_call<F>>(std::move(function), loop_);
        if (queue_->push(*call)) {
            static_cast<void>(call.release());
        }
    }

    [[nodiscard]] static constexpr blocking query(blocking) noexcept { return typename blocking::never_t(); }

    [[nodiscard]] loop_executor require(typename blocking::never_t) const noexcept { return *this; }

    friend bool operator==(const loop_executor& left, const loop_executor& right) noexcept = default;

private:
    loop* loop_ = nullptr;
    std::shared_ptr<remote_queue> queue_;
};

/// Awaits an operation whose intermediate steps, and so its cancellation, run on `Executor`.
template <class Context, class Executor, class Initiation, class Arguments, class... Results>
class asio_awaiter : private waitable, private runnable {
    using traits = bridge_traits<Context>;
    static constexpr bool runs_on_loop = std::is_same_v<Executor, loop_executor<Context>>;

public:
    asio_awaiter(Executor executor, Initiation initiation, Arguments arguments)
        : waitable(&stop), runnable(&resume), executor_(std::move(executor)),
          initiation_(std::move(initiation)), arguments_(std::move(arguments)) {}

    [[nodiscard]] bool await_ready() const noexcept { return false; }

    template <task_promise Promise>
    [[nodiscard]] bool await_suspend(std::coroutine_handle<Promise> awaiting) {
        strand_ = &awaiting.promise().current_strand();
        if (strand_->stop_requested()) {
            return false;
        }
        if constexpr (runs_on_loop) {
            executor_ = Executor(strand_->owner());
        }
        const auto started = std::allocate_shared<operation>(frame_allocator<operation>(), *this);
        operation_ = started;
        try {
            std::apply(
                [&](auto&&... arguments) {
                    Initiation initiation = std::move(initiation_);
                    std::move(initiation)(handler(started), std::forward<decltype(arguments)>(arguments)...);
                },
                std::move(arguments_));
        } catch (...) {
            started->finish(nullptr);
            throw;
        }
        strand_->wait_for(*this);
        const std::lock_guard lock(started->mutex);
        waiting_ = awaiting;
        if (started->awaiter == nullptr) {
            // The handler was called or dropped already. Even then, the task resumes from the ready queue.
            strand_->owner().make_ready(*this);
        }
        return true;
    }

    auto await_resume() {
        if (await_failed()) {
            await_failure().raise();
        }
        try {
            return unpack(std::move(*results_));
        } catch (const typename traits::system_error& e) {
            // An Asio coroutine reports its cancellation by an exception, which deadlines and scopes must recognize.
            if (strand_->stop_requested() && traits::is_errno(e.code()) && e.code().value() == ECANCELED) {
                throw_error(errc::canceled, "an Asio operation");
            }
            throw;
        }
    }

    /// An exception of an Asio coroutine does not count: await_resume() throws it again.
    [[nodiscard]] bool await_failed() const noexcept { return !results_ || reported_error(); }

    [[nodiscard]] failure await_failure() const noexcept {
        if (results_) {
            return {reported_error(), "an Asio operation"};
        }
        return {errc::canceled,
                waiting_ ? "an Asio operation dropped its handler" : "an Asio operation was not started"};
    }

private:
    using result_tuple = std::tuple<std::decay_t<Results>...>;

    template <class T>
    static constexpr bool is_error_code =
        std::is_same_v<T, std::error_code> || std::is_same_v<T, typename traits::error_code>;

    /// Returns the error code with which the results begin, if any.
    [[nodiscard]] std::error_code reported_error() const noexcept {
        if constexpr (is_error_code<std::tuple_element_t<0, std::tuple<std::decay_t<Results>..., void>>>) {
            if (std::get<0>(*results_)) {
                return translate(std::get<0>(*results_));
            }
        }
        return {};
    }

    /// The state that other threads share. It belongs to the handler, so it does not outlive the executor's context.
    struct operation {
        explicit operation(asio_awaiter& owner) : awaiter(&owner), executor(std::move(owner.executor_)) {}

        /// `results` is null if the handler was dropped. Only the first call has an effect.
        void finish(result_tuple* results) {
            const std::lock_guard lock(mutex);
            if (awaiter == nullptr) {
                return;
            }
            if (results != nullptr) {
                awaiter->results_.emplace(std::move(*results));
            }
            if (awaiter->waiting_) {
                awaiter->strand_->owner().remote_ready()->push(*awaiter);
            }
            awaiter = nullptr;
        }

        void cancel() {
            const std::lock_guard lock(mutex);
            if (awaiter != nullptr) {
                cancellation.emit(traits::cancellation_type::terminal);
            }
        }

        /// Guards `awaiter` and its `waiting_`. Recursive, because a cancellation may call the handler.
        std::recursive_mutex mutex;
        asio_awaiter* awaiter;
        const Executor executor;
        typename traits::cancellation_signal cancellation;
    };

    /// Any thread may call or destroy the handler.
    class handler {
    public:
        using allocator_type = frame_allocator<void>;
        using cancellation_slot_type = typename traits::cancellation_slot;
        using executor_type = Executor;

        explicit handler(std::shared_ptr<operation> started)
            : operation_(std::move(started)), executor_(operation_->executor) {}

        handler(handler&&) noexcept = default;

        ~handler() {
            if (operation_ != nullptr) {
                operation_->finish(nullptr);
            }
        }

        [[nodiscard]] allocator_type get_allocator() const noexcept { return {}; }

        [[nodiscard]] executor_type get_executor() const noexcept { return executor_; }

        [[nodiscard]] cancellation_slot_type get_cancellation_slot() const noexcept {
            return operation_ != nullptr ? operation_->cancellation.slot() : cancellation_slot_type();
        }

        void operator()(Results... results) {
            result_tuple values(std::move(results)...);
            operation_->finish(&values);
        }

    private:
        std::shared_ptr<operation> operation_;
        executor_type executor_;
    };

    static std::error_code translate(const typename traits::error_code& error) noexcept {
        if (error == traits::eof) {
            return errc::end_of_stream;
        }
        if (traits::is_errno(error)) {
            return error.value() == ECANCELED ? make_error_code(errc::canceled) : make_error(error.value());
        }
        return error;
    }

    static auto unpack(result_tuple results) {
        return std::apply([](auto... values) { return give(std::move(values)...); }, std::move(results));
    }

    template <class Error, class... Values>
        requires is_error_code<Error>
    static auto give(Error /*success*/, Values... values) {
        return give_values(std::move(values)...);
    }

    template <class... Values>
    static auto give(std::exception_ptr error, Values... values) {
        if (error != nullptr) {
            std::rethrow_exception(error);
        }
        return give_values(std::move(values)...);
    }

    template <class... Values>
    static auto give(Values... values) {
        return give_values(std::move(values)...);
    }

    static void give_values() {}

    template <class Value>
    static Value give_values(Value value) {
        return value;
    }

    template <class First, class Second, class... Rest>
    static std::tuple<First, Second, Rest...> give_values(First first, Second second, Rest... rest) {
        return {std::move(first), std::move(second), std::move(rest)...};
    }

    static void stop(waitable& self) noexcept {
        const std::shared_ptr<operation> running = static_cast<asio_awaiter&>(self).operation_.lock();
        if (running == nullptr) {
            return;
        }
        if constexpr (runs_on_loop) {
            running->cancel();
        } else {
            traits::post(running->executor, [running] { running->cancel(); });
        }
    }

    static void resume(runnable& self) noexcept {
        auto& here = static_cast<asio_awaiter&>(self);
        here.strand_->done_waiting();
        here.waiting_.resume();
    }

    Executor executor_;
    Initiation initiation_;
    Arguments arguments_;
    std::weak_ptr<operation> operation_;
    std::optional<result_tuple> results_;
    strand* strand_ = nullptr;
    std::coroutine_handle<> waiting_;
};

/// Returns the executor for the steps of an operation: the one that is bound to the token, or else the task's loop. But
/// the coroutine of asio::co_spawn stays on its own executor, and Asio does not always send a cancellation there
/// (tests/findings/asio-co-spawn-cancels-on-another-thread.sh).
template <class Context, class... Results>
auto executor_of_steps(const auto& initiation, const auto& token) {
    using first_result = std::tuple_element_t<0, std::tuple<Results..., void>>;
    if constexpr (requires { token.get_executor(); }) {
        return token.get_executor();
    } else if constexpr (std::is_same_v<first_result, std::exception_ptr> &&
                         requires { initiation.get_executor(); }) {
        return initiation.get_executor();
    } else {
        return loop_executor<Context>();
    }
}

/// The base of Asio's async_result for use_task, and for use_task with a bound executor.
template <class Context, class... Results>
class task_result {
public:
    template <class Initiation, class Token, class... Arguments>
    static auto initiate(Initiation&& initiation, const Token& token, Arguments&&... arguments)
        -> asio_awaiter<Context, decltype(executor_of_steps<Context, Results...>(initiation, token)),
                        std::decay_t<Initiation>, std::tuple<std::decay_t<Arguments>...>, Results...> {
        auto executor = executor_of_steps<Context, Results...>(initiation, token);
        return {std::move(executor), std::forward<Initiation>(initiation),
                std::tuple<std::decay_t<Arguments>...>(std::forward<Arguments>(arguments)...)};
    }
};

} // namespace detail
} // namespace phoenix::net
