#include <phoenix/net/core/listener_core.hpp>

#include <phoenix/net/detail/op_awaiter.hpp>
#include <phoenix/net/error.hpp>

#include <cerrno>
#include <utility>

namespace phoenix::net::detail {

namespace {

// The listener stops accepting once this many connections are queued. Further ones wait in the kernel's backlog.
constexpr std::size_t most_queued_connections = 64;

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
    : arrival_source(owner), source_(source), accepted_options_(accepted_options),
      stream_(*this, source, &arrived), once_(*this, source) {
    owner.owned_begins();
}

handle& listener_core::take() {
    if (queue_.empty()) {
        throw_error(result_error(std::exchange(failure_, 0)), "accept");
    }
    handle& connection = *queue_.front();
    queue_.pop_front();
    return connection;
}

void listener_core::wait_was_cancelled() noexcept {
    // An operation in progress would keep Asio's io_context::run() from returning. Cancelling it loses no connection.
    cancel_operation();
}

bool listener_core::is_full() const noexcept {
    return queue_.size() >= most_queued_connections;
}

void listener_core::request_more() noexcept {
    if (!can_request()) {
        return;
    }
    if (loop_.backend().capabilities().accept_stream) {
        submit(stream_);
        return;
    }
    once_.accepted = nullptr;
    submit(once_);
}

void listener_core::take_result(const op& ended) noexcept {
    if (ended.kind == op_kind::accept && ended.result >= 0) {
        add(*once_.accepted);
    } else if (ended.result < 0 && ended.result != -ECANCELED && !is_of_one_connection(ended.result)) {
        failure_ = ended.result;
    }
}

void listener_core::add(handle& connection) noexcept {
    if (is_stopped()) {
        loop_.backend().release(connection, false);
        return;
    }
    queue_.push_back(&connection);
    has_arrived();
}

void listener_core::arrived(accept_stream_op& self, handle& connection) noexcept {
    static_cast<listener_core&>(static_cast<own<accept_stream_op>&>(self).source).add(connection);
}

void listener_core::abandon() noexcept {
    loop_.assert_here();
    if (!loop_.backend().is_usable()) [[unlikely]] {
        // A forked child leaks this object, since its operations belong to the parent and never complete here.
        for (handle* const each : queue_) {
            loop_.backend().release(*each, false);
        }
        loop_.backend().release(source_, false);
        return;
    }
    loop_.backend().stop_listening(source_);
    loop_.linger_begins();
    stop_waiter(make_error_code(errc::closed));
    while (!queue_.empty()) {
        loop_.backend().release(*queue_.front(), false);
        queue_.pop_front();
    }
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
