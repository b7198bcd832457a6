#include <phoenix/net/core/stream_core.hpp>

#include <phoenix/net/error.hpp>

namespace phoenix::net::detail {

void stream_core::abandon(bool reset) noexcept {
    loop_.assert_here();
    if (!loop_.backend().is_usable()) [[unlikely]] {
        // A forked child leaks this object, since its operations, waiters and output belong to the parent.
        loop_.backend().release(connection_, false);
        return;
    }
    PHOENIX_ASSERT(!abandoned_, "a stream is closed once");
    const std::error_code closed = make_error_code(errc::closed);
    abandoned_ = true;
    loop_.linger_begins();
    receiver_.stop(closed);
    sender_.close();
    // If output is dropped, the peer must see a reset instead of the end of the stream.
    reset_ = reset || sender_.error() || (close_timeout_ == nanoseconds(0) && !sender_.is_done());
    if (reset_) {
        sender_.abort(closed);
    } else if (!sender_.is_done()) {
        // Reads the driver's clock. The loop's cached time may be stale, and would then shorten the timeout.
        loop_.arm(*this, loop_.backend().now() + close_timeout_);
    }
    finish_if_done();
}

void stream_core::close_timed_out(timer& self) noexcept {
    auto& here = static_cast<stream_core&>(self);
    here.reset_ = true;
    here.sender_.abort(make_error_code(errc::closed));
    here.finish_if_done();
}

void stream_core::destroy() noexcept {
    loop_.disarm(*this);
    loop_.linger_ended();
    loop_.owned_ended();
    loop_.backend().release(connection_, reset_ || sender_.error());
    delete this;
}

} // namespace phoenix::net::detail
