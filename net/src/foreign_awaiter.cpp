#include <phoenix/net/detail/foreign_awaiter.hpp>

#include <phoenix/net/detail/remote_queue.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>

namespace phoenix::net::detail {

namespace {

relay::coroutine empty_coroutine() {
    co_return;
}

} // namespace

relay::promise::~promise() {
    if (owner_ != nullptr) {
        current_strand().owner().remote_ready()->push(*owner_);
    }
}

relay::handle relay::open(strand& waiter, std::coroutine_handle<> task) {
    const handle opened = empty_coroutine().frame;
    opened.promise().owner_ = this;
    strand_ = &waiter;
    strand_->awaits_foreign_ = true;
    task_ = task;
    was_dropped_ = true;
    return opened;
}

void relay::close(handle unused) noexcept {
    strand_->awaits_foreign_ = false;
    was_dropped_ = false;
    unused.promise().owner_ = nullptr;
    unused.destroy();
}

void relay::resume(runnable& item) noexcept {
    auto& here = static_cast<relay&>(item);
    here.strand_->awaits_foreign_ = false;
    here.task_.resume();
}

void relay::throw_if_dropped() const {
    if (was_dropped_) {
        throw_error(errc::canceled, "an awaiter destroyed its coroutine handle instead of resuming it");
    }
}

} // namespace phoenix::net::detail
