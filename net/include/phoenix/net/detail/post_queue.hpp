// The queue of calls that other threads post to a loop: a bounded ring with many producers and one consumer.
//
// Each slot holds a deferred_call, so posting allocates nothing for small callables. The algorithm is Dmitry Vyukov's
// bounded queue, with a sequence number in each slot. It avoids fences, which ThreadSanitizer does not support.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/net/detail/deferred_call.hpp>

#include <atomic>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

namespace phoenix::net::detail {

class post_queue {
public:
    /// `capacity` must be at least 2, and is rounded up to a power of two.
    explicit post_queue(std::size_t capacity)
        : mask_(std::bit_ceil(capacity) - 1), slots_(std::make_unique<slot[]>(mask_ + 1)) {
        for (std::size_t i = 0; i <= mask_; ++i) {
            slots_[i].sequence.store(i, std::memory_order_relaxed);
        }
    }

    [[nodiscard]] std::size_t capacity() const noexcept { return mask_ + 1; }

    /// Appends a callable from make_deferrable. If the ring is full, returns false and leaves `function` unchanged.
    /// Thread-safe.
    template <class F>
    [[nodiscard]] bool try_push(F& function) noexcept {
        std::uint64_t position = tail_.load(std::memory_order_relaxed);
        slot* index = nullptr;
        for (;;) {
            index = &slots_[position & mask_];
            const std::uint64_t sequence = index->sequence.load(std::memory_order_acquire);
            const auto lag = static_cast<std::int64_t>(sequence - position);
            if (lag == 0) {
                if (tail_.compare_exchange_weak(position, position + 1)) {
                    break;
                }
            } else if (lag < 0) {
                return false;
            } else {
                position = tail_.load(std::memory_order_relaxed);
            }
        }
        index->call.emplace(std::move(function));
        // Sequentially consistent: either the consumer sees this call before it sleeps, or this thread sees that the
        // consumer is asleep.
        index->sequence.store(position + 1, std::memory_order_seq_cst);
        return true;
    }

    /// The number of calls so far, including those that are still being pushed. Thread-safe.
    [[nodiscard]] std::uint64_t pushed() const noexcept { return tail_.load(); }

    /// The number of calls that have begun to run. Only for the consumer.
    [[nodiscard]] std::uint64_t begun() const noexcept { return head_; }

    /// The number of calls, including those that are still being pushed. Only for the consumer.
    [[nodiscard]] std::size_t size() const noexcept { return pushed() - head_; }

    /// True if no call is ready. Only for the consumer.
    [[nodiscard]] bool empty() const noexcept {
        return slots_[head_ & mask_].sequence.load(std::memory_order_seq_cst) != head_ + 1;
    }

    /// Runs the oldest call. Only for the consumer. Precondition: not empty.
    void run_one() {
        slot& index = slots_[head_ & mask_];
        PHOENIX_ASSERT(index.sequence.load(std::memory_order_relaxed) == head_ + 1,
                       "an empty queue of posts was read", index.sequence.load(std::memory_order_relaxed),
                       head_);
        const slot_release release(index, head_ + mask_ + 1);
        ++head_;
        index.call();
    }

private:
    struct alignas(64) slot {
        std::atomic<std::uint64_t> sequence{0};
        deferred_call call;
    };

    // Frees the slot, even if the call throws.
    class slot_release {
    public:
        slot_release(slot& index, std::uint64_t next) noexcept : index_(index), next_(next) {}

        slot_release(const slot_release&) = delete;
        slot_release& operator=(const slot_release&) = delete;

        ~slot_release() { index_.sequence.store(next_, std::memory_order_release); }

    private:
        slot& index_;
        std::uint64_t next_;
    };

    const std::uint64_t mask_;
    const std::unique_ptr<slot[]> slots_;
    alignas(64) std::atomic<std::uint64_t> tail_{0};
    alignas(64) std::uint64_t head_ = 0;
};

} // namespace phoenix::net::detail
