// The parts of bridge.hpp and boost_bridge.hpp that are the same for standalone Asio and Boost.Asio.
#pragma once

#include <phoenix/net/asio/frame_allocator.hpp>
#include <phoenix/net/core/branch.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>

#include <atomic>
#include <cerrno>
#include <coroutine>
#include <exception>
#include <memory>
#include <optional>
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

/// Passes the result to `handler`, on the handler's executor, and releases the work guard of that executor.
template <class Context, class T, class Handler, class WorkGuard>
void post_result(Handler handler, WorkGuard guard, outcome<T>& result) {
    const auto executor = guard.get_executor();
    const auto post = [&](auto... arguments) {
        bridge_traits<Context>::post(executor, [handler = std::move(handler), guard = std::move(guard),
                                                values = std::tuple(std::move(arguments)...)]() mutable {
            std::apply(std::move(handler), std::move(values));
        });
    };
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

/// An Asio executor that runs functions on a loop, and never inside execute().
template <class Context>
class loop_executor {
    using blocking = typename bridge_traits<Context>::blocking;

public:
    explicit loop_executor(loop& target) noexcept : loop_(&target) {}

    template <class F>
    void execute(F function) const {
        loop_->call_from_any_thread(std::move(function));
    }

    [[nodiscard]] static constexpr blocking query(blocking) noexcept { return typename blocking::never_t(); }

    [[nodiscard]] loop_executor require(typename blocking::never_t) const noexcept { return *this; }

    friend bool operator==(const loop_executor& left, const loop_executor& right) noexcept = default;

private:
    loop* loop_;
};

/// The executor for the intermediate steps of an operation, and so for its cancellation. It is the task's loop, except
/// for asio::co_spawn: a coroutine stays on its own executor, and older versions of Asio cancel it on the calling thread.
template <class Context, class Initiation, class... Results>
auto executor_of_steps(const Initiation& initiation, loop& owner) {
    using first_result = std::tuple_element_t<0, std::tuple<Results..., void>>;
    if constexpr (std::is_same_v<first_result, std::exception_ptr> &&
                  requires { initiation.get_executor(); }) {
        return initiation.get_executor();
    } else {
        return loop_executor<Context>(owner);
    }
}

template <class Context, class Initiation, class Arguments, class... Results>
class asio_awaiter : private waitable, private runnable {
    using traits = bridge_traits<Context>;
    using executor = decltype(executor_of_steps<Context, Initiation, Results...>(std::declval<Initiation>(),
                                                                                 std::declval<loop&>()));

public:
    asio_awaiter(Initiation initiation, Arguments arguments)
        : waitable(&stop), runnable(&resume), initiation_(std::move(initiation)),
          arguments_(std::move(arguments)) {}

    [[nodiscard]] bool await_ready() const noexcept { return false; }

    template <task_promise Promise>
    [[nodiscard]] bool await_suspend(std::coroutine_handle<Promise> awaiting) {
        strand_ = &awaiting.promise().current_strand();
        if (strand_->stop_requested()) {
            return false;
        }
        waiting_ = awaiting;
        Initiation initiation = std::move(initiation_);
        executor_.emplace(executor_of_steps<Context, Initiation, Results...>(initiation, strand_->owner()));
        // One reference for the handler, and one for this call. If the initiation throws, the count never reaches 0.
        references_ = 2;
        std::apply(
            [&](auto&&... arguments) {
                std::move(initiation)(handler(*this), std::forward<decltype(arguments)>(arguments)...);
            },
            std::move(arguments_));
        release()(this);
        strand_->wait_for(*this);
        return true;
    }

    auto await_resume() {
        if (!results_) {
            throw_error(errc::canceled, waiting_ ? "an Asio operation dropped its handler"
                                                 : "an Asio operation was not started");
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

private:
    struct release {
        void operator()(asio_awaiter* owner) const noexcept {
            if (--owner->references_ == 0) {
                // The executor's context may be shutting down, and may be gone when the task resumes.
                owner->cancellation_.slot().clear();
                owner->executor_.reset();
                owner->strand_->owner().make_ready_from_any_thread(*owner);
            }
        }
    };

    using reference = std::unique_ptr<asio_awaiter, release>;

    /// Any thread may call or destroy the handler.
    class handler {
    public:
        using allocator_type = frame_allocator<void>;
        using cancellation_slot_type = typename traits::cancellation_slot;
        using executor_type = executor;

        explicit handler(asio_awaiter& owner) : owner_(&owner), executor_(*owner.executor_) {}

        [[nodiscard]] allocator_type get_allocator() const noexcept { return {}; }

        [[nodiscard]] executor_type get_executor() const noexcept { return executor_; }

        [[nodiscard]] cancellation_slot_type get_cancellation_slot() const noexcept {
            return owner_ != nullptr ? owner_->cancellation_.slot() : cancellation_slot_type();
        }

        void operator()(Results... results) {
            const reference owner = std::move(owner_);
            owner->results_.emplace(std::move(results)...);
        }

    private:
        reference owner_;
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

    static auto unpack(std::tuple<std::decay_t<Results>...> results) {
        return std::apply([](auto... values) { return give(std::move(values)...); }, std::move(results));
    }

    template <class Error, class... Values>
        requires std::is_same_v<Error, std::error_code> || std::is_same_v<Error, typename traits::error_code>
    static auto give(Error error, Values... values) {
        if (error) {
            throw_error(translate(error), "an Asio operation");
        }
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

    void emit_cancellation() noexcept {
        // A handler that was called or dropped has released its reference.
        if (references_ > 1) {
            cancellation_.emit(traits::cancellation_type::terminal);
        }
    }

    static void stop(waitable& self) noexcept {
        auto& here = static_cast<asio_awaiter&>(self);
        int count = here.references_;
        do {
            if (count == 0) {
                return;
            }
        } while (!here.references_.compare_exchange_weak(count, count + 1));
        reference held(&here);
        if constexpr (std::is_same_v<executor, loop_executor<Context>>) {
            here.emit_cancellation();
        } else {
            const executor target = *here.executor_;
            traits::post(target, [owner = std::move(held)] { owner->emit_cancellation(); });
        }
    }

    static void resume(runnable& self) noexcept {
        auto& here = static_cast<asio_awaiter&>(self);
        here.strand_->done_waiting();
        here.waiting_.resume();
    }

    Initiation initiation_;
    Arguments arguments_;
    std::optional<executor> executor_;
    typename traits::cancellation_signal cancellation_;
    std::optional<std::tuple<std::decay_t<Results>...>> results_;
    strand* strand_ = nullptr;
    std::coroutine_handle<> waiting_;
    // Counts await_suspend(), the handler and a pending cancellation. The task resumes when all three have ended.
    std::atomic<int> references_{0};
};

/// The base of Asio's async_result for use_task.
template <class Context, class... Results>
class task_result {
public:
    template <class Initiation, class... Arguments>
    static auto initiate(Initiation&& initiation, use_task_t, Arguments&&... arguments) {
        using stored_arguments = std::tuple<std::decay_t<Arguments>...>;
        return asio_awaiter<Context, std::decay_t<Initiation>, stored_arguments, Results...>(
            std::forward<Initiation>(initiation), stored_arguments(std::forward<Arguments>(arguments)...));
    }
};

} // namespace detail
} // namespace phoenix::net
