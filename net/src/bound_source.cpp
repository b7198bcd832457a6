#include <phoenix/net/detail/bound_source.hpp>

#include <phoenix/net/error.hpp>

namespace phoenix::net::detail {

bound_source::bound_source(loop& owner, handle& socket) noexcept : arrival_source(owner), socket_(socket) {
    owner.owned_begins();
}

bound_source::~bound_source() {
    loop_.owned_ended();
}

void bound_source::wait_was_cancelled() noexcept {
    // An operation in progress would keep Asio's io_context::run() from returning. Cancelling it loses no arrival.
    cancel_operation();
}

void bound_source::abandon() noexcept {
    loop_.assert_here();
    closing();
    if (!loop_.backend().is_usable()) [[unlikely]] {
        // A forked child leaks this object, since its operations belong to the parent and never complete here.
        loop_.backend().release(socket_, false);
        return;
    }
    loop_.backend().unbind(socket_);
    loop_.linger_begins();
    stop_waiter(make_error_code(errc::closed));
    cancel_operation();
    finish_if_done();
}

void bound_source::finish_if_done() noexcept {
    if (is_stopped() && is_at_rest()) {
        loop_.linger_ended();
        loop_.backend().release(socket_, false);
        delete this;
    }
}

} // namespace phoenix::net::detail
