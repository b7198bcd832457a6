#include <phoenix/net/core/listener_core.hpp>

#include <phoenix/net/detail/op_awaiter.hpp>
#include <phoenix/net/error.hpp>

#include <cerrno>
#include <utility>

namespace phoenix::net::detail {

namespace {

/// True for errors that do not stop the listener: one connection was lost, or the call was interrupted.
bool is_of_one_connection(int result) noexcept {
    switch (-result) {
    case ECONNABORTED:
    case EINTR:
    case EAGAIN:
    case EPROTO:
    case EPERM:
    case ENETDOWN:
    case EHOSTDOWN:
    case EHOSTUNREACH:
    case ENETUNREACH:
    case ENOPROTOOPT:
    case ENONET:
        return true;
    default:
        return false;
    }
}

} // namespace

listener_core::listener_core(loop& owner, handle& source, const stream_options& accepted_options)
    : arrival_source(owner), source_(source), accepted_options_(accepted_options), accept_(*this, source) {
    owner.owned_begins();
}

handle& listener_core::take() {
    if (accepted_ == nullptr) {
        throw_error(result_error(std::exchange(failure_, 0)), "accept");
    }
    return *std::exchange(accepted_, nullptr);
}

void listener_core::wait_was_cancelled() noexcept {
    // An operation in progress would keep Asio's io_context::run() from returning. Cancelling it loses no connection.
    cancel_operation();
}

void listener_core::request_more() noexcept {
    if (can_request()) {
        accept_.accepted = nullptr;
        submit(accept_);
    }
}

void listener_core::take_result(const op& ended) noexcept {
    if (ended.result >= 0) {
        PHOENIX_ASSERT(accepted_ == nullptr, "a listener accepts again only after its connection was taken");
        accepted_ = accept_.accepted;
        if (is_stopped()) {
            drop_accepted();
        }
    } else if (ended.result != -ECANCELED && !is_of_one_connection(ended.result)) {
        failure_ = ended.result;
    }
}

void listener_core::drop_accepted() noexcept {
    if (accepted_ != nullptr) {
        loop_.backend().release(*std::exchange(accepted_, nullptr), false);
    }
}

void listener_core::abandon() noexcept {
    loop_.assert_here();
    if (!loop_.backend().is_usable()) [[unlikely]] {
        // A forked child leaks this object, since its operations belong to the parent and never complete here.
        drop_accepted();
        loop_.backend().release(source_, false);
        return;
    }
    loop_.backend().stop_listening(source_);
    loop_.linger_begins();
    stop_waiter(make_error_code(errc::closed));
    drop_accepted();
    cancel_operation();
    finish_if_done();
}

void listener_core::finish_if_done() noexcept {
    if (is_stopped() && is_at_rest()) {
        loop_.linger_ended();
        loop_.owned_ended();
        loop_.backend().release(source_, false);
        delete this;
    }
}

} // namespace phoenix::net::detail
