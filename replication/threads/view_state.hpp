// The memory that the readers of a view (view.hpp) share with the thread that updates it.
//
// A reader announces the copy that it uses in a hazard pointer. The publisher changes only copies that are neither
// current nor announced. Libraries for deferred reclamation do not fit here: the publisher needs a particular copy back
// within microseconds, and must not wait for the readers of other copies.
#pragma once

#include <phoenix/replication/shard/store/object_patch.hpp>

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

namespace phoenix::replication {
class node;
}

namespace phoenix::replication::detail {

/// Data that different threads write is this far apart. Processors fetch cache lines of 64 bytes in pairs.
inline constexpr std::size_t false_sharing_bytes = 128;

[[nodiscard]] std::uint64_t assign_thread_number() noexcept;

/// Returns a number above 0 that no other thread of the process has had. Consecutive threads get consecutive numbers.
[[nodiscard]] inline std::uint64_t thread_number() noexcept {
    constinit thread_local std::uint64_t number = 0;
    if (number == 0) [[unlikely]] {
        number = assign_thread_number();
    }
    return number;
}

/// One copy of the data of a view.
struct view_copy {
    view_copy() = default;
    view_copy(const view_copy&) = delete;
    view_copy& operator=(const view_copy&) = delete;
    virtual ~view_copy() = default;

    [[nodiscard]] virtual std::unique_ptr<view_copy> clone() const = 0;
    virtual void apply(const object_patch& patch) = 0;

    /// For a single object: its value, and the result of end_of().
    const void* value = nullptr;
    std::uint64_t end = 0;
};

/// Hazard pointers for any number of threads, which need not register. Thread-safe.
class hazard_table {
public:
    using slot = std::atomic<const view_copy*>;

    hazard_table() = default;
    hazard_table(const hazard_table&) = delete;
    hazard_table& operator=(const hazard_table&) = delete;

    ~hazard_table() { delete overflow_.load(); }

    /// Stores `copy` in a free slot. Storing null frees the slot again.
    [[nodiscard]] slot& claim(const view_copy* copy) {
        slot& first = lines_[thread_number() % lines_.size()].slots[0];
        const view_copy* expected = nullptr;
        return first.compare_exchange_strong(expected, copy) ? first : claim_any(copy);
    }

    /// Appends the copies in all slots.
    void collect(std::vector<const view_copy*>& announced) const;

private:
    struct alignas(false_sharing_bytes) line {
        std::array<slot, 4> slots{};
    };

    [[nodiscard]] slot& claim_any(const view_copy* copy);

    std::array<line, 64> lines_;
    std::atomic<hazard_table*> overflow_{nullptr};
};

/// The part that all views of a node have in common.
struct view_domain {
    hazard_table hazards;
    /// The cluster time minus the machine's steady time, in microseconds and modulo 2^64.
    alignas(false_sharing_bytes) std::atomic<std::uint64_t> clock_offset{0};
};

struct view_state {
    /// Returns the cluster time.
    [[nodiscard]] std::uint64_t now() const noexcept;

    std::shared_ptr<view_domain> domain;
    /// Never null once readers have the view.
    std::atomic<const view_copy*> current{nullptr};
};

/// Protects the copy that was current at its construction.
class pin {
public:
    // Each side stores and then loads, in sequentially consistent order. So either the publisher sees the slot, or this
    // thread sees that the copy is no longer current.
    explicit pin(const view_state& state)
        : copy_(state.current.load(std::memory_order_relaxed)), slot_(&state.domain->hazards.claim(copy_)) {
        for (const view_copy* latest = state.current.load(); latest != copy_; latest = state.current.load()) {
            copy_ = latest;
            slot_->store(copy_);
        }
    }

    pin(pin&& other) noexcept : copy_(other.copy_), slot_(std::exchange(other.slot_, nullptr)) {}

    pin& operator=(pin other) noexcept {
        std::swap(copy_, other.copy_);
        std::swap(slot_, other.slot_);
        return *this;
    }

    ~pin() {
        if (slot_ != nullptr) {
            slot_->store(nullptr, std::memory_order_release);
        }
    }

    [[nodiscard]] const view_copy& operator*() const noexcept { return *copy_; }

    [[nodiscard]] const view_copy* operator->() const noexcept { return copy_; }

private:
    const view_copy* copy_;
    hazard_table::slot* slot_;
};

/// Takes the data of one view on the node's thread: first a copy, then patches. Readers see nothing of it before
/// complete(), and from then on the state at the end of each round of the change_feed.
class view_sink {
public:
    virtual ~view_sink() = default;

    virtual void begin(std::unique_ptr<view_copy> first) = 0;
    virtual void add(shared_patch patch) = 0;
    virtual void complete() = 0;
};

/// Feeds a sink until the subscription ends. Called on the node's thread, and again if the view must start anew.
using view_source = std::function<subscription(node&, change_feed&, view_sink&)>;

} // namespace phoenix::replication::detail
