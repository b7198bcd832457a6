#include <phoenix/net/detail/listener_core.hpp>

#include <phoenix/net/error.hpp>

#include "kernel/op_awaiter.hpp"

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

listener_core::listener_core(loop& owner, handle& socket, const stream_options& accepted_options,
                             bool configures)
    : bound_source(owner, socket), accepted_options_(accepted_options), configures_(configures),
      accept_(*this, socket) {}

failure listener_core::take_failure() noexcept {
    return {result_error(std::exchange(failure_, 0)), "accept"};
}

handle& listener_core::take() {
    if (has_failed()) {
        take_failure().raise();
    }
    return *std::exchange(accepted_, nullptr);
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
            closing();
        }
    } else if (ended.result != -ECANCELED && !is_of_one_connection(ended.result)) {
        failure_ = ended.result;
    }
}

void listener_core::closing() noexcept {
    if (accepted_ != nullptr) {
        loop_.backend().release(*std::exchange(accepted_, nullptr), false);
    }
}

} // namespace phoenix::net::detail
