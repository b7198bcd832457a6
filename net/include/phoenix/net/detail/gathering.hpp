// Runs several tasks concurrently: the common part of when_all and when_any.
#pragma once

#include <phoenix/net/detail/branch.hpp>
#include <phoenix/net/detail/failure.hpp>

#include <coroutine>
#include <cstddef>
#include <exception>
#include <utility>

namespace phoenix::net::detail {

class gathering;

/// A task of a when_all or when_any: the part that does not depend on the result type.
class gathered : public completion {
protected:
    explicit gathered(strand& own) noexcept : completion(&ended), own_strand_(own) {}

    virtual ~gathered() = default;

private:
    friend class completion;
    friend class gathering;

    virtual bool start(const strand& parent) = 0;
    virtual std::exception_ptr error() noexcept = 0;

    static void ended(completion& self) noexcept;
    void has_result() noexcept;

    strand& own_strand_;
    gathering* owner_ = nullptr;
    gathered* next_ = nullptr;
    std::size_t index_ = 0;
};

template <class T>
class gathered_task final : private branch<T>, public gathered, public pooled {
public:
    gathered_task(task<T> work, loop& owner) noexcept
        : branch<T>(std::move(work), owner), gathered(branch<T>::own_strand()) {}

    using branch<T>::result;

private:
    bool start(const strand& parent) override { return branch<T>::start(*this, &parent); }

    std::exception_ptr error() noexcept override { return branch<T>::result().error(); }
};

/// Starts its member tasks and waits for all. The first member to fail (when_all) or to end (when_any) decides
/// the result and stops the other members. Members that have not started by then are never started: they could consume
/// data, and that data would be lost when their results are dropped.
class gathering : private waitable {
public:
    enum class goal : bool { all, any };

    explicit gathering(goal aim) noexcept : waitable(&stop), aim_(aim) {}

    void add(gathered& member) noexcept;

    [[nodiscard]] bool await_ready() const noexcept { return first_ == nullptr; }

    template <task_promise Promise>
    bool await_suspend(std::coroutine_handle<Promise> awaiting) {
        waiter_ = awaiting;
        waiting_promise_ = &awaiting.promise();
        return start(awaiting.promise().current_strand());
    }

    void await_resume() const noexcept {}

    /// The index of the member that decided the result.
    [[nodiscard]] std::size_t winner() const noexcept { return winner_; }

    /// True if that member has failed.
    [[nodiscard]] bool has_failed() const noexcept { return failure_ != nullptr; }

    /// Precondition: has_failed().
    [[nodiscard]] failure take_failure() noexcept;

private:
    friend class gathered;

    [[nodiscard]] bool start(strand& waiting);
    void note_end(gathered& member) noexcept;
    void decide(gathered& first) noexcept;
    void stop_all() noexcept;
    static void stop(waitable& self) noexcept;

    const goal aim_;
    gathered* first_ = nullptr;
    gathered* last_ = nullptr;
    std::size_t size_ = 0;
    std::size_t running_ = 0;
    std::size_t winner_ = 0;
    bool decided_ = false;
    bool suspended_ = false;
    std::exception_ptr failure_;
    strand* waiting_ = nullptr;
    promise_base* waiting_promise_ = nullptr;
    std::coroutine_handle<> waiter_;
};

} // namespace phoenix::net::detail
