// The work that other threads hand to the thread of a node (node_thread.hpp).
#pragma once

#include <phoenix/net/detail/as_task.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/node.hpp>

#include <chrono>
#include <cstdint>
#include <exception>
#include <future>
#include <limits>
#include <optional>
#include <stop_token>
#include <string>
#include <type_traits>
#include <utility>

namespace phoenix::replication::detail {

/// A call of a function. Its owner runs it at most once, and then answers it exactly once.
class call_job {
public:
    virtual ~call_job() = default;

    [[nodiscard]] virtual bool returns_task() const noexcept = 0;

    /// Returns the rest of the work, if the function has returned a task. The job must outlive the task.
    [[nodiscard]] virtual std::optional<net::task<>> run(node& owner) = 0;

    /// `error` is null if the work has succeeded.
    virtual void answer(std::exception_ptr error) = 0;

    /// The caller's means of cancelling the call.
    std::stop_token stop;
    /// True for node_thread::spawn().
    bool is_background = false;
};

template <class Returned>
struct awaited : std::remove_cvref<Returned> {};

template <class T>
struct awaited<net::task<T>> : std::type_identity<T> {};

template <net::detail::fresh_awaitable Awaitable>
struct awaited<Awaitable> : std::remove_cvref<net::detail::awaited_t<Awaitable>> {};

template <class T>
inline constexpr bool is_object = false;

template <class Value, class T>
inline constexpr bool is_object<object<Value, T>> = true;

/// Gives advice if node_thread::call() cannot run `Function` (advice.hpp).
template <class Function>
struct check_call {
    static constexpr bool takes_node = std::is_invocable_v<Function&, node&>;
    using returned = typename std::conditional_t<takes_node, std::invoke_result<Function&, node&>,
                                                 std::type_identity<void>>::type;
    using value_type = typename awaited<returned>::type;
    static constexpr bool is_runnable = !net::detail::fresh_awaitable<returned>;

    static_assert(takes_node,
                  "call() expects a function that takes the node: write [](replication::node& n)");
    static_assert(is_runnable, "call() cannot run this awaitable: return a net::task, from a coroutine that "
                               "awaits when_any(), sleep_for() or the like");
    static constexpr bool may_leave_thread = !is_object<value_type>;
    static_assert(may_leave_thread, "an object must stay on the node's thread: return a copy of its "
                                    "value, or use node_thread::view_of()");
    static_assert(!std::is_same_v<value_type, subscription>,
                  "a node's subscription must stay on its thread: use node_thread::subscribe()");
};

/// The value with which a call of `Function` is answered.
template <class Function>
using call_value = typename check_call<Function>::value_type;

template <class Receiver, class Value>
concept call_receiver = std::is_same_v<Receiver, std::promise<Value>> ||
                        (std::is_void_v<Value> && std::is_invocable_v<Receiver&, std::exception_ptr>) ||
                        (!std::is_void_v<Value> && std::is_invocable_v<Receiver&, std::exception_ptr, Value>);

/// `Receiver` is a std::promise, or a callback as in node_thread::call().
template <class Function, class Receiver>
class typed_call final : public call_job {
    using value_type = call_value<Function>;
    static constexpr bool is_task = net::detail::is_task<std::invoke_result_t<Function&, node&>>;
    static constexpr bool is_void = std::is_void_v<value_type>;

public:
    typed_call(Function function, Receiver receiver)
        : function_(std::move(function)), receiver_(std::move(receiver)) {}

    [[nodiscard]] bool returns_task() const noexcept override { return is_task; }

    [[nodiscard]] std::optional<net::task<>> run(node& owner) override {
        if constexpr (is_task) {
            return await((*function_)(owner));
        } else if constexpr (is_void) {
            (*function_)(owner);
        } else {
            value_.emplace((*function_)(owner));
        }
        return std::nullopt;
    }

    void answer(std::exception_ptr error) override {
        // The captures may refer to variables that the caller destroys as soon as it has the answer.
        function_.reset();
        if constexpr (std::is_same_v<Receiver, std::promise<value_type>>) {
            if (error != nullptr) {
                receiver_.set_exception(std::move(error));
            } else if constexpr (is_void) {
                receiver_.set_value();
            } else {
                receiver_.set_value(*std::move(value_));
            }
        } else if constexpr (is_void) {
            receiver_(std::move(error));
        } else {
            receiver_(std::move(error), value_ ? *std::move(value_) : value_type());
        }
    }

private:
    [[nodiscard]] net::task<> await(net::task<value_type> work) {
        if constexpr (is_void) {
            co_await std::move(work);
        } else {
            value_type value = co_await std::move(work);
            value_.emplace(std::move(value));
        }
    }

    std::optional<Function> function_;
    Receiver receiver_;
    std::optional<std::conditional_t<is_void, bool, value_type>> value_;
};

/// A write for which no thread waits.
class write_job {
public:
    explicit write_job(std::string key) noexcept : key(std::move(key)) {}

    virtual ~write_job() = default;

    virtual void run(node& owner) = 0;

    const std::string key;
};

/// Calls write(node, key).
template <class Write>
class typed_write final : public write_job {
public:
    typed_write(std::string key, Write write) : write_job(std::move(key)), write_(std::move(write)) {}

    void run(node& owner) override { write_(owner, key); }

private:
    Write write_;
};

inline constexpr std::chrono::microseconds no_lifetime = std::chrono::microseconds::max();

struct increment {
    void (*apply)(node& owner, const std::string& key, const increment& added);
    std::int64_t amount;
    std::chrono::microseconds lifetime;
};

template <class Counter>
void apply_increment(node& owner, const std::string& key, const increment& added) {
    object<Counter> target = owner.open<Counter>(key);
    target.update([amount = added.amount](auto editor) {
        if constexpr (requires { editor.decrement(); }) {
            if (amount < 0 && amount != std::numeric_limits<std::int64_t>::min()) {
                editor.decrement(-amount);
                return;
            }
        }
        editor.increment(amount);
    });
    if constexpr (expirable<stored_type<Counter>>) {
        if (added.lifetime != no_lifetime && !target.deadline()) {
            target.expire_after(added.lifetime);
        }
    }
}

} // namespace phoenix::replication::detail
