#include <phoenix/net/detail/socket_waiter.hpp>

namespace phoenix::net::detail {

bool socket_waiter::admit(strand& waiting, std::coroutine_handle<> awaiting, const loop* owner) noexcept {
    if (owner == nullptr) {
        error_ = make_error_code(errc::closed);
        return false;
    }
    if (waiting.stop_requested()) {
        error_ = make_error_code(errc::canceled);
        return false;
    }
    PHOENIX_ASSERT(&waiting.owner() == owner,
                   "a coroutine uses a stream or a listener that belongs to another loop");
    strand_ = &waiting;
    waiting_ = awaiting;
    return true;
}

void socket_waiter::resume(runnable& self) noexcept {
    auto& here = static_cast<socket_waiter&>(self);
    here.strand_->done_waiting();
    here.waiting_.resume();
}

} // namespace phoenix::net::detail
