// The queue through which other threads hand finished work back to a loop.
//
// Unlike the queue of loop::post(), it is never full, since each item belongs to a task that waits for it. It may also
// outlive its loop: a foreign operation can have helpers, such as timers, that end after the operation.
#pragma once

#include <phoenix/net/detail/run_queue.hpp>

#include <atomic>
#include <mutex>

namespace phoenix::net {
class loop;
}

namespace phoenix::net::detail {

class remote_queue {
public:
    explicit remote_queue(loop& owner) noexcept : loop_(&owner) {}

    /// Makes the loop run `item`. Returns false if the loop is gone. Thread-safe.
    bool push(runnable& item) noexcept;

    [[nodiscard]] bool empty() const noexcept { return !has_items_.load(); }

    /// Appends all items to `target`, the oldest first.
    void move_to(run_queue& target) noexcept;

    /// Refuses further items. Waits for calls of push() that still use the loop.
    void close() noexcept;

private:
    std::mutex mutex_;
    loop* loop_;
    run_queue items_;
    // Sequentially consistent: either the loop sees an item before it sleeps, or push() sees that the loop is asleep.
    std::atomic<bool> has_items_{false};
};

} // namespace phoenix::net::detail
