// The sending half of a stream: a queue of output, and the coroutines that wait until their output has been sent.
//
// Small writes are copied into pooled blocks and sent together at the end of the loop's turn. A write is not copied if
// it is large or the queue has no room. The writing coroutine then waits until the kernel has taken the data. Data is
// sent in the order of the writes. If no coroutine waits, the driver may report the end of a send late (see
// send_op::eager).
#pragma once

#include <phoenix/net/detail/socket_waiter.hpp>
#include <phoenix/net/detail/waiter.hpp>
#include <phoenix/net/driver.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <span>
#include <system_error>

#include <sys/uio.h>

namespace phoenix::net::detail {

class stream_core;

/// Like memcpy, but copies small messages word by word. The caller has usually just stored the fields one by one. A
/// wide load that spans several stores cannot use store forwarding, and stalls until those stores reach the cache.
inline void copy_message(std::byte* to, const std::byte* from, std::size_t size) noexcept {
    constexpr std::size_t word = sizeof(std::uint64_t);
    if (size < word || size > 16 * word) {
        std::memcpy(to, from, size);
        return;
    }
    const auto copy_word = [&](std::size_t at) {
        std::uint64_t value;
        std::memcpy(&value, from + at, word);
        std::memcpy(to + at, &value, word);
    };
    std::size_t at = 0;
    // Unrolling increases the rate of 64-byte writes by a fifth.
    for (; at + 4 * word < size; at += 4 * word) {
        copy_word(at);
        copy_word(at + word);
        copy_word(at + 2 * word);
        copy_word(at + 3 * word);
    }
    for (; at + word < size; at += word) {
        copy_word(at);
    }
    copy_word(size - word);
}

/// Output in the queue: a pooled block, which the queue owns, or the data of a waiting writer.
class output_segment {
public:
    output_segment(const output_segment&) = delete;
    output_segment& operator=(const output_segment&) = delete;

protected:
    explicit output_segment(bool is_block) noexcept : is_block_(is_block) {}

    ~output_segment() = default;

private:
    friend class stream_sender;

    output_segment* next_ = nullptr;
    const std::byte* data_ = nullptr;
    std::size_t size_ = 0;
    const bool is_block_;
};

/// A coroutine that waits until the kernel has taken its data.
class direct_write : public output_segment, protected socket_waiter {
public:
    explicit direct_write(stream_core* core, std::span<const std::byte> data) noexcept
        : output_segment(false), socket_waiter(&stop), core_(core), data_(data) {}

protected:
    ~direct_write() = default;

    [[nodiscard]] bool begin(strand& waiting, std::coroutine_handle<> awaiting) noexcept;

private:
    friend class stream_sender;

    static void stop(waitable& self) noexcept;

    stream_core* core_;
    std::span<const std::byte> data_;
    bool cancel_wanted_ = false;
};

/// A coroutine that waits in flush() until the queue is empty or the connection has failed.
class flush_waiter : public waiter {
protected:
    explicit flush_waiter(stream_core* core) noexcept : core_(core) {}

    ~flush_waiter() = default;

    stream_core* core_;
    std::error_code error_;

private:
    friend class stream_sender;
};

class stream_sender {
public:
    stream_sender(stream_core& core, loop& owner, handle& target, std::size_t limit_bytes) noexcept;

    ~stream_sender();

    /// Copies `data` into the queue. Returns false if a direct_write is needed, or if the stream can no longer send.
    [[nodiscard]] bool try_copy(std::span<const std::byte> data) {
        // If `data` is empty, the subtraction wraps around, and the write takes the slow path.
        if (data.size() - 1 < static_cast<std::size_t>(room_end_ - cursor_)) [[likely]] {
            copy_message(cursor_, data.data(), data.size());
            cursor_ += data.size();
            return true;
        }
        return try_copy_slow(data);
    }

    /// Copies `data` into the queue, even beyond its limit. Does nothing if the stream can no longer send.
    void copy(std::span<const std::byte> data);

    [[nodiscard]] bool can_send() const noexcept { return !closed_ && !error_; }

    /// The error of a write that begins now; an empty code if can_send().
    [[nodiscard]] std::error_code refusal() const noexcept {
        return closed_ && !error_ ? make_error_code(errc::closed) : error_;
    }

    [[nodiscard]] std::size_t limit_bytes() const noexcept { return limit_bytes_; }

    /// The error after which nothing can be sent, or an empty code.
    [[nodiscard]] std::error_code error() const noexcept { return error_; }

    /// The negative errno of the send that found the connection broken, or 0. EPIPE is not recorded.
    [[nodiscard]] int broken_by() const noexcept { return broken_by_; }

    [[nodiscard]] bool empty() const noexcept { return first_ == nullptr; }

    /// Number of copied bytes that the kernel has not taken yet.
    [[nodiscard]] std::size_t queued_bytes() const noexcept {
        return copied_bytes_ + static_cast<std::size_t>(cursor_ - counted_);
    }

    /// Number of bytes that the kernel has taken since the stream was created.
    [[nodiscard]] std::uint64_t sent_bytes() const noexcept { return sent_bytes_; }

    void append(direct_write& writer) noexcept;
    void cancel(direct_write& writer) noexcept;

    [[nodiscard]] waiter_list& flushers() noexcept { return flushers_; }

    /// Makes the driver report the end of an eager send soon. Needed whenever something waits for that send.
    void expedite() noexcept;

    /// Makes later writes fail with errc::closed. Queued output is still sent.
    void close() noexcept;

    void reopen() noexcept { closed_ = static_cast<bool>(error_); }

    /// Drops the queued output. Waiting writers fail with `reason`, or with the connection's earlier error.
    void abort(std::error_code reason) noexcept;

    /// True if the queue is empty, and neither the driver nor the loop refers to this sender.
    [[nodiscard]] bool is_done() const noexcept { return empty() && send_.is_settled() && !scheduled_; }

private:
    class block;

    class send_part : public send_op {
    public:
        explicit send_part(stream_sender& owner) noexcept : send_op(&stream_sender::sent), owner(owner) {}

        stream_sender& owner;
    };

    class gather_part : public runnable {
    public:
        explicit gather_part(stream_sender& owner) noexcept
            : runnable(&stream_sender::gather), owner(owner) {}

        stream_sender& owner;
    };

    static constexpr std::size_t most_pieces = 16;
    // The number of sent bytes is reported as an int, so a send must stay below 2 GiB.
    static constexpr std::size_t most_bytes_a_send = std::size_t{1} << 30;

    static void sent(runnable& self) noexcept;
    static void gather(runnable& self) noexcept;

    /// Updates `copied_bytes_` and the size of the last block. Must be called before either value is read.
    void count_copied() noexcept {
        const auto bytes = static_cast<std::size_t>(cursor_ - counted_);
        if (bytes > 0) {
            copied_bytes_ += bytes;
            last_->size_ += bytes;
            counted_ = cursor_;
        }
    }

    void schedule() noexcept {
        if (!scheduled_) {
            scheduled_ = true;
            loop_.at_end_of_turn(gather_);
        }
    }

    [[nodiscard]] bool try_copy_slow(std::span<const std::byte> data);
    /// Precondition: `data` fits into an empty block, and count_copied() was called.
    void append_copy(std::span<const std::byte> data);
    void append_segment(output_segment& added) noexcept;
    void submit(bool may_be_eager) noexcept;
    void note_sent(int result) noexcept;
    void consume(std::size_t bytes) noexcept;
    void pop_first() noexcept;
    void drop_cancelled() noexcept;
    void fail(std::error_code reason) noexcept;
    void wake_flushers() noexcept;
    void finish_writer(direct_write& writer, std::error_code error) noexcept;
    void cut_tail() noexcept;

    stream_core& core_;
    loop& loop_;
    const std::size_t limit_bytes_;

    // Positions in the block that takes small writes; null if there is none. A small write is copied to `cursor_`,
    // which then advances. `copied_bytes_` and the block's size do not yet include the bytes from `counted_` to
    // `cursor_`. `room_end_` is the end of the block, or the position at which the queue reaches its limit. At the end
    // of a turn, `room_end_` moves to `cursor_`, so that the next write takes the slow path, which schedules a send.
    // Invariant: `counted_ <= cursor_ <= room_end_ <= block_end_`.
    std::byte* cursor_ = nullptr;
    std::byte* room_end_ = nullptr;
    std::byte* counted_ = nullptr;
    std::byte* block_end_ = nullptr;
    std::size_t copied_bytes_ = 0;
    std::uint64_t sent_bytes_ = 0;
    output_segment* first_ = nullptr;
    output_segment* last_ = nullptr;
    std::uint32_t direct_writers_ = 0;
    bool scheduled_ = false;
    bool first_is_partly_sent_ = false;
    bool cancel_wanted_ = false;
    bool closed_ = false;
    std::error_code error_;
    int broken_by_ = 0;
    waiter_list flushers_;

    send_part send_;
    gather_part gather_;
    std::uint32_t pieces_in_flight_ = 0;
    iovec pieces_[most_pieces];
};

} // namespace phoenix::net::detail
