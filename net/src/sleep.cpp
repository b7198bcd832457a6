#include <phoenix/net/sleep.hpp>

namespace phoenix::net {

bool sleep_awaiter::suspend() {
    if (strand_->stop_requested()) {
        canceled_ = true;
        return false;
    }
    loop& owner = strand_->owner();
    if (duration_ > nanoseconds(0)) {
        until_ = later(owner.backend().now(), duration_);
    }
    // Even a time in the past needs a timer, so that input that has arrived wins a when_any() against the sleep.
    if (duration_ == nanoseconds(0)) {
        owner.make_ready(*this);
    } else {
        owner.arm(*this, until_);
    }
    strand_->wait_for(*this);
    return true;
}

detail::failure sleep_awaiter::await_failure() noexcept {
    return {errc::canceled, "the sleep was cancelled"};
}

void sleep_awaiter::throw_canceled() {
    await_failure().raise();
}

void sleep_awaiter::fire(timer& self) noexcept {
    auto& here = static_cast<sleep_awaiter&>(self);
    here.strand_->done_waiting();
    here.waiting_.resume();
}

void sleep_awaiter::stop(waitable& self) noexcept {
    auto& here = static_cast<sleep_awaiter&>(self);
    here.canceled_ = true;
    if (here.is_armed()) {
        here.strand_->owner().disarm(here);
        here.strand_->owner().make_ready(here);
    }
}

void sleep_awaiter::resume(runnable& self) noexcept {
    fire(static_cast<sleep_awaiter&>(self));
}

} // namespace phoenix::net
