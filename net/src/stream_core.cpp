#include <phoenix/net/detail/stream_core.hpp>

#include <phoenix/net/error.hpp>

#include "kernel/socket.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace phoenix::net::detail {

namespace {

// The kernel has no event for acknowledgements, so a closed stream checks them at growing intervals.
constexpr nanoseconds first_check = std::chrono::milliseconds(1);
constexpr nanoseconds longest_check = std::chrono::milliseconds(100);

// A peer that takes this much gets more time. With less, a hostile peer could hold the stream almost for ever.
constexpr std::uint64_t progress_bytes = std::uint64_t{64} * 1024;

// Peers that do not read must not use up the descriptors. If closed streams hold more than this part of them, they
// give up. The kernel still delivers the output that it has, unless some is missing or the peer sends more. A stream
// whose output is acknowledged lingers only for the sake of a peer that sends before it reads, so it gives way at half
// of that number.
constexpr std::size_t descriptor_share = 16;

// Nor must they use up the memory: a closed stream no longer counts towards any limit of its owner.
constexpr std::size_t lingering_bytes_max = std::size_t{32} << 20;

// Once the output is acknowledged, input is discarded for this many of the longest intervals. That lets a peer finish a
// request before it reads the answer. A peer that never reads learns only from the reset that its data is lost.
constexpr std::uint8_t discarding_checks_max = 4;

} // namespace

event::awaiter stream_core::next_change() noexcept {
    PHOENIX_ASSERT(phase_ <= phase::watched, "only an open stream is watched", phase_);
    phase_ = phase::watched;
    changed_.reset();
    return changed_.wait();
}

void stream_core::set_incomplete(bool is_incomplete) noexcept {
    const int descriptor = loop_.backend().native_descriptor(connection_);
    if (std::exchange(is_incomplete_, is_incomplete) != is_incomplete && descriptor >= 0) {
        reset_on_close(descriptor, is_incomplete);
    }
}

void stream_core::abandon(close_mode mode) noexcept {
    loop_.assert_here();
    driver& backend = loop_.backend();
    if (!backend.is_usable()) [[unlikely]] {
        // A forked child leaks this object, since its operations, waiters and output belong to the parent.
        backend.release(connection_, false);
        return;
    }
    PHOENIX_ASSERT(phase_ <= phase::watched, "a stream is closed once", phase_);
    PHOENIX_ASSERT(mode != close_mode::detach || is_at_rest(), "a stream is detached only at rest");
    loop_.linger_begins();
    changed_.set();
    sender_.close();
    const bool has_output = !sender_.is_done() || sender_.sent_bytes() > 0 || has_inherited_output_;
    if (mode != close_mode::deliver || !has_output || close_timeout_ == nanoseconds(0)) {
        end(mode == close_mode::reset);
    } else {
        phase_ = phase::sending;
        ++loop_.lingering_streams();
        // Reads the driver's clock. The loop's cached time may be stale, and would then shorten the timeout.
        const monotonic_time now = backend.now();
        deadline_ = now + close_timeout_;
        check_interval_ = first_check;
        milestone_ = progress_bytes;
        loop_.arm(*this, now + first_check);
    }
    advance();
}

void stream_core::advance() noexcept {
    if (phase_ == phase::watched) {
        phase_ = phase::open;
        changed_.set();
        return;
    }
    if (phase_ != phase::ending) {
        // Input is discarded from the start, since the peer may not read before it has sent everything.
        receiver_.discard();
        // The reset that ends an incomplete stream would drop the kernel's output, so it waits for the delivery.
        if (sender_.error() || (sender_.is_done() && receiver_.has_ended() && !is_incomplete_)) {
            end(false);
        } else if (sender_.is_done() && phase_ == phase::sending) {
            phase_ = phase::lingering;
            set_held_bytes(0);
            if (!is_incomplete_ && loop_.backend().shutdown_send(connection_) != 0) {
                end(false);
            }
        }
    }
    if (phase_ == phase::ending && is_at_rest()) {
        loop_.linger_ended();
        loop_.owned_ended();
        loop_.backend().release(connection_, reset_);
        delete this;
    }
}

void stream_core::end(bool reset) noexcept {
    if (phase_ == phase::sending || phase_ == phase::lingering) {
        --loop_.lingering_streams();
    }
    phase_ = phase::ending;
    set_held_bytes(0);
    loop_.disarm(*this);
    receiver_.stop(make_error_code(errc::closed));
    // If output is dropped, the peer must see a reset instead of the end of the stream.
    reset_ = reset || is_incomplete_ || sender_.error() || !sender_.is_done();
    if (reset_) {
        sender_.abort(make_error_code(errc::closed));
    }
}

void stream_core::set_held_bytes(std::size_t bytes) noexcept {
    loop_.lingering_bytes() -= std::exchange(held_bytes_, bytes);
    loop_.lingering_bytes() += bytes;
}

bool stream_core::must_give_way(bool is_delivered) noexcept {
    const bool is_sending = phase_ == phase::sending;
    // At the first check, the driver may not have reported yet that the kernel has taken the output.
    if (is_sending && check_interval_ == first_check) {
        return false;
    }
    const std::size_t streams_max =
        loop_.backend().descriptor_limit() / descriptor_share / (is_delivered ? 2 : 1);
    if (loop_.lingering_streams() > streams_max) {
        if (!is_delivered) {
            loop_.log(
                log_level::warning, "net.stream", "too_many_closing",
                "too many closed streams wait for their peers, so output may be lost: raise RLIMIT_NOFILE");
        }
        return true;
    }
    // The stream's own output does not count, since its write limit may be larger.
    if (is_sending && loop_.lingering_bytes() - held_bytes_ > lingering_bytes_max) {
        loop_.log(log_level::warning, "net.stream", "too_much_closing",
                  "closed streams hold too much output for their peers, so some is dropped: await close()");
        return true;
    }
    return false;
}

void stream_core::check_delivery(timer& self) noexcept {
    auto& here = static_cast<stream_core&>(self);
    driver& backend = here.loop_.backend();
    const monotonic_time now = backend.now();
    const std::uint64_t sent = here.sender_.sent_bytes();
    const std::uint64_t unacknowledged = backend.unacknowledged_bytes(here.connection_);
    if (here.loop_.has_tasks() && sent >= here.milestone_ + unacknowledged) {
        here.milestone_ = sent - unacknowledged + progress_bytes;
        here.deadline_ = now + here.close_timeout_;
    }
    // The peer's kernel delays the acknowledgement of the stream's end, which counts as one byte.
    const bool is_delivered =
        here.phase_ == phase::lingering && unacknowledged <= (here.is_incomplete_ ? 0U : 1U);
    if (here.phase_ == phase::sending) {
        // The last block is only partly filled.
        here.set_held_bytes(here.sender_.queued_bytes() + here.loop_.options().write_block_bytes);
    }
    if (is_delivered && here.receiver_.has_dropped_input() && here.check_interval_ == longest_check) {
        ++here.discarding_checks_;
    }
    if ((is_delivered && (here.is_incomplete_ || !here.loop_.has_tasks())) ||
        here.discarding_checks_ == discarding_checks_max || here.must_give_way(is_delivered) ||
        now >= here.deadline_ || !backend.runs_here()) {
        here.end(false);
    } else {
        here.check_interval_ = std::min(2 * here.check_interval_, longest_check);
        here.loop_.arm(here, std::min(now + here.check_interval_, here.deadline_));
    }
    here.advance();
}

} // namespace phoenix::net::detail
