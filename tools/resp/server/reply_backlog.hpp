// Backlogs of unsent replies, for clients that send requests faster than they read the replies.
//
//   backlog_pool pool(1024UL * 1024 * 1024);
//   reply_backlog waiting(pool, 256UL * 1024 * 1024);
//   waiting.push(reply.bytes());
//   while (!waiting.empty()) {
//       const std::string_view part = waiting.front();
//       co_await peer.write(part);                    // `part` stays in place while more is pushed
//       waiting.pop(part.size());
//   }
//
// Each client has a limit, and the pool has a limit for all clients together. If is_full() returns true, the caller
// decides which client to disconnect. Each block of memory is returned to the system as soon as its content has been
// sent. Not thread-safe.
#pragma once

#include <phoenix/replication/unstable.hpp>

#include <cstddef>
#include <deque>
#include <list>
#include <memory>
#include <span>
#include <string_view>

namespace resp {

class reply_backlog;

/// The backlogs of all clients of a server.
class backlog_pool {
public:
    explicit backlog_pool(std::size_t bytes_max) noexcept : bytes_max_(bytes_max) {}

    backlog_pool(const backlog_pool&) = delete;
    backlog_pool& operator=(const backlog_pool&) = delete;
    ~backlog_pool();

    void set_limit(std::size_t bytes_max) noexcept { bytes_max_ = bytes_max; }

    [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

    /// The sum of reply_backlog::mapped_bytes().
    [[nodiscard]] std::size_t mapped_bytes() const noexcept { return mapped_bytes_; }

    [[nodiscard]] const std::list<reply_backlog*>& backlogs() const noexcept { return all_; }

    [[nodiscard]] bool is_full() const noexcept { return bytes_ > bytes_max_; }

    /// True if the other backlogs alone exceed the limit.
    [[nodiscard]] bool is_full_without(const reply_backlog& one) const noexcept;

    /// The backlog with the most bytes. Precondition: there is a backlog.
    [[nodiscard]] reply_backlog& largest() const noexcept;

private:
    friend reply_backlog;

    std::size_t bytes_max_;
    std::size_t bytes_ = 0;
    std::size_t mapped_bytes_ = 0;
    std::list<reply_backlog*> all_;
};

/// The replies that wait to be sent to one client, in order. The pool must outlive the backlog.
class reply_backlog {
public:
    reply_backlog(backlog_pool& pool, std::size_t bytes_max)
        : pool_(&pool), bytes_max_(bytes_max), index_(pool.all_.insert(pool.all_.end(), this)) {}

    reply_backlog(const reply_backlog&) = delete;
    reply_backlog& operator=(const reply_backlog&) = delete;

    ~reply_backlog() { leave_pool(); }

    /// Appends a copy of `replies`, even if the backlog then exceeds a limit. Throws std::bad_alloc.
    void push(std::string_view replies);

    /// Like the overload above, for replies with large values. These are shared, but count as if they were copied.
    void push(std::string_view replies, std::span<const phoenix::crdt::byte_rope::insertion> values);

    /// The next bytes to be sent, at most `block_bytes`; valid until they are popped. Precondition: not empty.
    [[nodiscard]] std::string_view front() const noexcept;

    /// Drops the first `bytes` bytes of front(), after they were sent.
    void pop(std::size_t bytes) noexcept;

    [[nodiscard]] bool empty() const noexcept { return bytes_ == 0; }

    [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

    [[nodiscard]] bool is_full() const noexcept { return bytes_ > bytes_max_; }

    /// The resident memory of the blocks. The heap's statistics do not count it.
    [[nodiscard]] std::size_t mapped_bytes() const noexcept { return mapped_bytes_; }

    /// Stops counting towards the pool's limit, and drops all replies behind front(). For a backlog that is about to be
    /// destroyed, but whose front() may still be in use.
    void leave_pool() noexcept;

    [[nodiscard]] bool is_in_pool() const noexcept { return pool_ != nullptr; }

    static constexpr std::size_t block_bytes = 256UL * 1024;

private:
    /// Unmaps a block. Blocks come from mmap(), since malloc would not return their memory to the system.
    struct unmap {
        void operator()(char* block) const noexcept;
    };

    struct shared_value {
        /// The value is sent once `popped_` has reached this number.
        std::size_t after;
        phoenix::crdt::shared_bytes bytes;
        std::size_t sent = 0;
    };

    [[nodiscard]] bool is_value_next() const noexcept {
        return !values_.empty() && values_.front().after == popped_;
    }

    /// Updates the counts, after `begin_` and `copied_` have changed.
    void set_bytes(std::size_t bytes) noexcept;

    backlog_pool* pool_;
    const std::size_t bytes_max_;
    const std::list<reply_backlog*>::iterator index_;
    std::size_t bytes_ = 0;
    std::size_t mapped_bytes_ = 0;
    std::deque<std::unique_ptr<char, unmap>> blocks_;
    /// Position of the first byte in the first block.
    std::size_t begin_ = 0;
    /// The number of bytes in the blocks, and the number of bytes that have left them.
    std::size_t copied_ = 0;
    std::size_t popped_ = 0;
    std::list<shared_value> values_;
};

} // namespace resp
