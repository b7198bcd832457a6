// The copies of one view, and the patches that some of them still lack.
//
//   view.begin(std::move(first));
//   view.complete();
//   view.add(patch);
//   view.publish(now, announced);      // brings a spare copy up to date, and makes it current
//
// Only the publisher may use the members that view_state does not have, on one thread at a time.
#pragma once

#include <phoenix/replication/view.hpp>

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <vector>

namespace phoenix::replication::detail {

class published_view : public view_state {
public:
    using clock = std::chrono::steady_clock;
    /// The hazard pointers, collected after the last call of publish().
    using pins = std::span<const view_copy* const>;

    explicit published_view(std::shared_ptr<view_domain> shared) noexcept { domain = std::move(shared); }

    // --- As in view_sink. After an exception from any function, call abandon().
    void begin(std::unique_ptr<view_copy> first);
    void add(shared_patch patch);

    /// Returns false if the view is abandoned.
    [[nodiscard]] bool complete() noexcept { return is_complete_ = loading_ != nullptr; }

    /// Ignores patches until the next begin(). Readers keep the current copy.
    void abandon() noexcept;

    /// Shows all patches to the readers. Returns false if it waits for a reader, and must be called again soon.
    [[nodiscard]] bool publish(clock::time_point now, pins announced);

    /// Frees the copies and patches that were not needed for a while. Returns false if it must be called again later.
    [[nodiscard]] bool trim(clock::time_point now, pins announced);

    /// True if a reader announces one of the copies.
    [[nodiscard]] bool has_pins() const;

    /// The estimated size of the copies, as of a recent trim(). Any thread may call this.
    [[nodiscard]] std::size_t bytes() const noexcept { return bytes_.load(std::memory_order_relaxed); }

private:
    /// The number of patches so far, and of those that readers see.
    [[nodiscard]] std::uint64_t added() const noexcept { return first_ + log_.size(); }

    [[nodiscard]] std::uint64_t shown() const noexcept {
        return copies_.empty() ? added() : copies_.front().applied;
    }

    [[nodiscard]] std::size_t copies() const noexcept { return copies_.size() + retired_.size(); }

    struct version {
        std::unique_ptr<view_copy> copy;
        /// The number of patches in the copy.
        std::uint64_t applied;
        /// The time at which it became current.
        clock::time_point used;
    };

    /// Returns false if it is too early for that.
    [[nodiscard]] bool measure(clock::time_point now);
    void add_spare(clock::time_point now);
    void catch_up(version& spare);
    void retire_oldest() noexcept;
    void drop_applied() noexcept;

    /// The current copy, and then the spares, newest first. Empty while the view is abandoned or loading. Aligned, since
    /// readers use the cache line of the base class.
    alignas(false_sharing_bytes) std::vector<version> copies_;
    /// Copies that get no more patches, but may have readers. Its capacity suffices for all of `copies_`, too.
    std::vector<std::unique_ptr<view_copy>> retired_;
    std::unique_ptr<view_copy> loading_;
    bool is_complete_ = false;

    /// Invariant: each of `copies_` has applied at least `first_` patches.
    std::deque<shared_patch> log_;
    std::uint64_t first_ = 0;

    std::atomic<std::size_t> bytes_{0};
    clock::time_point measure_due_;
    clock::duration clone_time_{};
    std::optional<clock::time_point> waiting_since_;
};

} // namespace phoenix::replication::detail
