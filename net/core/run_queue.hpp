// Intrusive queues of the functions that a loop is to run.
#pragma once

#include <phoenix/config.hpp>

#include <atomic>
#include <utility>

namespace phoenix::net {

/// A function that can be put into a run_queue.
class runnable {
public:
    using function = void (*)(runnable&) noexcept;

    explicit runnable(function run) noexcept : run_(run) {}

    runnable(const runnable&) = delete;
    runnable& operator=(const runnable&) = delete;

    void run() noexcept { run_(*this); }

protected:
    ~runnable() = default;

private:
    friend class run_queue;
    friend class concurrent_run_queue;

    runnable* next_ = nullptr;
    function run_;
};

/// An intrusive first-in first-out queue. It does not own its items.
class run_queue {
public:
    [[nodiscard]] bool empty() const noexcept { return head_ == nullptr; }

    void push(runnable& item) noexcept {
        item.next_ = nullptr;
        *tail_ = &item;
        tail_ = &item.next_;
    }

    void push_front(runnable& item) noexcept {
        if (empty()) {
            tail_ = &item.next_;
        }
        item.next_ = head_;
        head_ = &item;
    }

    void clear() noexcept {
        head_ = nullptr;
        tail_ = &head_;
    }

    runnable& pop() noexcept {
        PHOENIX_ASSERT(head_ != nullptr, "an empty queue was read");
        runnable& item = *head_;
        head_ = item.next_;
        if (head_ == nullptr) {
            tail_ = &head_;
        }
        return item;
    }

private:
    runnable* head_ = nullptr;
    runnable** tail_ = &head_;
};

/// A run_queue with many producers and one consumer. Its accesses are sequentially consistent.
class concurrent_run_queue {
public:
    [[nodiscard]] bool empty() const noexcept { return newest_.load() == nullptr; }

    void push(runnable& item) noexcept {
        runnable* newest = newest_.load();
        do {
            item.next_ = newest;
        } while (!newest_.compare_exchange_weak(newest, &item));
    }

    /// Appends all items to `target`, the oldest first.
    void move_to(run_queue& target) noexcept {
        run_queue ordered;
        for (runnable* item = newest_.exchange(nullptr); item != nullptr;) {
            ordered.push_front(*std::exchange(item, item->next_));
        }
        while (!ordered.empty()) {
            target.push(ordered.pop());
        }
    }

private:
    std::atomic<runnable*> newest_{nullptr};
};

} // namespace phoenix::net
