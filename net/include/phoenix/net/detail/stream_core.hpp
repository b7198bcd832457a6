// The state of a stream. It outlives the stream object until the output is delivered.
//
// The kernel answers input for a closed socket with a reset, and drops the output that the peer has not acknowledged.
// So a stream closes in stages (RFC 9112, section 9.6): it sends its output, ends its sending side, and discards the
// input until the peer ends its side too, or has had time to read the output.
#pragma once

#include <phoenix/net/detail/frame_pool.hpp>
#include <phoenix/net/detail/stream_receiver.hpp>
#include <phoenix/net/detail/stream_sender.hpp>
#include <phoenix/net/detail/timer_queue.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/socket_options.hpp>

#include <cstdint>

namespace phoenix::net::detail {

enum class close_mode : std::uint8_t {
    deliver, ///< closes in stages
    reset,   ///< drops the output, and resets the connection
    detach   ///< leaves the connection to another descriptor
};

class stream_core final : private timer, public pooled {
public:
    stream_core(loop& owner, handle& connection, const stream_options& options) noexcept
        : timer(&check_delivery), loop_(owner), connection_(connection),
          close_timeout_(options.close_timeout), receiver_(*this, owner, connection),
          sender_(*this, owner, connection, options.write_limit_bytes) {
        owner.owned_begins();
    }

    [[nodiscard]] loop& owner() noexcept { return loop_; }

    [[nodiscard]] handle& connection() noexcept { return connection_; }

    [[nodiscard]] stream_receiver& receiver() noexcept { return receiver_; }

    [[nodiscard]] stream_sender& sender() noexcept { return sender_; }

    /// Makes the stream close in stages even if it writes nothing itself, since a previous owner may have written.
    void assume_output() noexcept { has_inherited_output_ = true; }

    /// See stream::set_incomplete().
    void set_incomplete(bool is_incomplete) noexcept;

    /// True if no output is queued, and neither the driver nor the loop refers to this object.
    [[nodiscard]] bool is_at_rest() const noexcept { return receiver_.is_done() && sender_.is_done(); }

    /// Waits until is_at_rest() may have changed, or until abandon() is called.
    [[nodiscard]] event::awaiter next_change() noexcept;

    /// Called when the stream object lets go of this one, which deletes itself once the connection is closed.
    void abandon(close_mode mode) noexcept;

    /// Called after each operation. May delete this object, so the caller must not use it afterwards.
    void finish_if_done() noexcept {
        if (phase_ != phase::open) [[unlikely]] {
            advance();
        }
    }

private:
    enum class phase : std::uint8_t {
        open,
        watched,   ///< open, and a coroutine waits in next_change()
        sending,   ///< abandoned, with queued output
        lingering, ///< the kernel has all output, and the sending side has ended unless it is incomplete
        ending     ///< the socket is closed as soon as this object is at rest
    };

    ~stream_core() = default;

    void advance() noexcept;
    void end(bool reset) noexcept;
    void set_held_bytes(std::size_t bytes) noexcept;
    [[nodiscard]] bool must_give_way(bool is_delivered) noexcept;
    static void check_delivery(timer& self) noexcept;

    loop& loop_;
    handle& connection_;
    const nanoseconds close_timeout_;
    phase phase_ = phase::open;
    bool reset_ = false;
    bool has_inherited_output_ = false;
    bool is_incomplete_ = false;
    // The number of checks that have found the output delivered and input discarded.
    std::uint8_t discarding_checks_ = 0;
    stream_receiver receiver_;
    stream_sender sender_;
    event changed_;

    // Used after abandon(): when to give up, the time between two calls of check_delivery(), and the number of
    // delivered bytes that postpones the deadline.
    monotonic_time deadline_;
    nanoseconds check_interval_{0};
    std::uint64_t milestone_ = 0;
    // This stream's part of loop::lingering_bytes().
    std::size_t held_bytes_ = 0;
};

} // namespace phoenix::net::detail
