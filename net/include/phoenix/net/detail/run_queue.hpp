// An intrusive queue of the functions that a loop is to run.
#pragma once

#include <phoenix/config.hpp>

#include <cstddef>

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

    runnable* next_ = nullptr;
    function run_;
};

/// An intrusive first-in first-out queue. It does not own its items.
class run_queue {
public:
    [[nodiscard]] bool empty() const noexcept { return head_ == nullptr; }

    [[nodiscard]] std::size_t size() const noexcept { return size_; }

    void push(runnable& item) noexcept {
        ++size_;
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
        ++size_;
    }

    void clear() noexcept {
        head_ = nullptr;
        tail_ = &head_;
        size_ = 0;
    }

    runnable& pop() noexcept {
        PHOENIX_ASSERT(head_ != nullptr, "an empty queue was read");
        runnable& item = *head_;
        head_ = item.next_;
        --size_;
        if (head_ == nullptr) {
            tail_ = &head_;
        }
        return item;
    }

private:
    runnable* head_ = nullptr;
    runnable** tail_ = &head_;
    std::size_t size_ = 0;
};

} // namespace phoenix::net
