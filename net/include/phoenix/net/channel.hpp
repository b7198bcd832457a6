// A bounded queue between coroutines of one loop.
//
//   channel<request> requests(128);
//   co_await requests.send(std::move(r));            // waits while 128 are queued
//   const auto next = co_await requests.receive();   // std::optional<request>: empty when closed and drained
//   requests.close();
//
// Senders and receivers wait in first-in first-out order. A cancelled send sends nothing, and a cancelled
// receive leaves the value in the channel. Use a channel only on the loop's thread.
#pragma once

#include <phoenix/net/detail/waiter.hpp>

#include <cstddef>
#include <optional>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::net {

template <class T>
    requires std::is_nothrow_move_constructible_v<T>
class channel {
public:
    class sender;
    class receiver;

    /// Precondition: `capacity` is not 0.
    explicit channel(std::size_t capacity) : slots_(capacity) {
        PHOENIX_ASSERT(capacity > 0, "a channel holds at least one value", capacity);
    }

    channel(const channel&) = delete;
    channel& operator=(const channel&) = delete;

    ~channel() {
        PHOENIX_ASSERT(promised_values_ == 0 && promised_room_ == 0,
                       "a channel was destroyed while coroutines wait for it", promised_values_,
                       promised_room_);
    }

    /// Number of queued values, excluding those that are reserved for woken receivers.
    [[nodiscard]] std::size_t size() const noexcept { return size_ - promised_values_; }

    [[nodiscard]] std::size_t capacity() const noexcept { return slots_.size(); }

    [[nodiscard]] bool is_closed() const noexcept { return closed_; }

    /// Waits until the channel has taken `value`. Throws errc::closed if the channel is closed first.
    [[nodiscard]] sender send(T value) noexcept { return sender(*this, std::move(value)); }

    [[nodiscard]] receiver receive() noexcept { return receiver(*this); }

    /// Returns false if the channel is closed or full, or if a woken sender has not added its value yet.
    /// Moves from `value` only on success.
    [[nodiscard]] bool try_send(T& value) noexcept {
        assert_here();
        if (closed_ || !has_room()) {
            return false;
        }
        push(value);
        return true;
    }

    [[nodiscard]] bool try_send(T&& value) noexcept { return try_send(value); }

    [[nodiscard]] std::optional<T> try_receive() noexcept {
        assert_here();
        if (size() == 0) {
            return std::nullopt;
        }
        return pop();
    }

    /// Receivers still get the queued values, then std::nullopt. Pending and future sends throw errc::closed.
    void close() noexcept {
        assert_here();
        closed_ = true;
        senders_.wake_all();
        end_if_drained();
    }

private:
    void assert_here() const noexcept {
        receivers_.assert_here();
        senders_.assert_here();
    }

    /// True if a new sender need not wait. A woken sender that has not run yet has priority over new senders.
    [[nodiscard]] bool has_room() const noexcept { return promised_room_ == 0 && size_ < slots_.size(); }

    void push(T& value) noexcept {
        PHOENIX_ASSERT(size_ + promised_room_ < slots_.size(), "a value was sent to a full channel", size_,
                       promised_room_, slots_.size());
        slots_[(first_ + size_) % slots_.size()].emplace(std::move(value));
        ++size_;
        promise_values();
    }

    [[nodiscard]] std::optional<T> pop() noexcept {
        PHOENIX_ASSERT(promised_values_ < size_, "a value was taken that is promised to another receiver",
                       promised_values_, size_);
        std::optional<T> taken = std::exchange(slots_[first_], std::nullopt);
        first_ = (first_ + 1) % slots_.size();
        --size_;
        promise_room();
        return taken;
    }

    void promise_values() noexcept {
        while (!receivers_.empty() && promised_values_ < size_) {
            ++promised_values_;
            static_cast<receiver&>(receivers_.front()).was_promised_ = true;
            receivers_.wake_first();
        }
    }

    /// Wakes the waiting receivers if the channel is closed and drained. As long as a value is reserved for a woken
    /// receiver, the other receivers must wait: if the woken one is cancelled, another receiver gets the value.
    void end_if_drained() noexcept {
        if (closed_ && promised_values_ == 0) {
            receivers_.wake_all();
        }
    }

    void promise_room() noexcept {
        while (!senders_.empty() && size_ + promised_room_ < slots_.size()) {
            ++promised_room_;
            static_cast<sender&>(senders_.front()).was_promised_ = true;
            senders_.wake_first();
        }
    }

    std::vector<std::optional<T>> slots_;
    std::size_t first_ = 0;
    std::size_t size_ = 0;
    // Numbers of values and free slots reserved for woken coroutines. A woken coroutine takes or adds its value when
    // it runs, and may be cancelled before that. Invariants: `promised_values_ <= size_` and
    // `size_ + promised_room_ <= capacity()`.
    std::size_t promised_values_ = 0;
    std::size_t promised_room_ = 0;
    bool closed_ = false;
    detail::waiter_list senders_;
    detail::waiter_list receivers_;
};

template <class T>
    requires std::is_nothrow_move_constructible_v<T>
class channel<T>::sender : private detail::waiter {
public:
    [[nodiscard]] bool await_ready() const noexcept { return false; }

    template <task_promise Promise>
    bool await_suspend(std::coroutine_handle<Promise> awaiting) noexcept {
        target_.assert_here();
        if (refuse_stopped(awaiting)) {
            return false;
        }
        was_promised_ = !target_.closed_ && target_.has_room();
        target_.promised_room_ += was_promised_ ? 1 : 0;
        return begin(awaiting, was_promised_ || target_.closed_, target_.senders_);
    }

    void await_resume() {
        if (await_failed()) [[unlikely]] {
            await_failure().raise();
        }
        --target_.promised_room_;
        target_.push(value_);
        target_.promise_room();
    }

    // Without a reservation, do not use `target_`: the channel may have been destroyed after this sender woke.
    [[nodiscard]] bool await_failed() const noexcept {
        return was_stopped() || !was_promised_ || target_.closed_;
    }

    [[nodiscard]] detail::failure await_failure() noexcept {
        if (was_promised_) {
            --target_.promised_room_;
            target_.promise_room();
        }
        return was_stopped() ? cancellation() : detail::failure(errc::closed, "send on a closed channel");
    }

private:
    friend class channel;

    sender(channel& target, T value) noexcept : target_(target), value_(std::move(value)) {}

    channel& target_;
    T value_;
    bool was_promised_ = false;
};

template <class T>
    requires std::is_nothrow_move_constructible_v<T>
class channel<T>::receiver : private detail::waiter {
public:
    [[nodiscard]] bool await_ready() const noexcept { return false; }

    template <task_promise Promise>
    bool await_suspend(std::coroutine_handle<Promise> awaiting) noexcept {
        target_.assert_here();
        if (refuse_stopped(awaiting)) {
            return false;
        }
        was_promised_ = target_.size() > 0;
        target_.promised_values_ += was_promised_ ? 1 : 0;
        const bool is_drained = target_.closed_ && target_.promised_values_ == 0;
        return begin(awaiting, was_promised_ || is_drained, target_.receivers_);
    }

    std::optional<T> await_resume() {
        if (await_failed()) [[unlikely]] {
            await_failure().raise();
        }
        std::optional<T> taken;
        // Without a reservation, do not use `target_`: the channel may have been destroyed after this receiver woke.
        if (was_promised_) {
            --target_.promised_values_;
            taken = target_.pop();
            target_.end_if_drained();
        }
        return taken;
    }

    [[nodiscard]] bool await_failed() const noexcept { return was_stopped(); }

    [[nodiscard]] detail::failure await_failure() noexcept {
        if (was_promised_) {
            --target_.promised_values_;
            target_.promise_values();
            target_.end_if_drained();
        }
        return cancellation();
    }

private:
    friend class channel;

    explicit receiver(channel& target) noexcept : target_(target) {}

    channel& target_;
    bool was_promised_ = false;
};

} // namespace phoenix::net
