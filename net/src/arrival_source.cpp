#include <phoenix/net/detail/arrival_source.hpp>

namespace phoenix::net::detail {

bool arrival_source::wait(arrival_waiter& waiter) noexcept {
    PHOENIX_ASSERT(
        waiter_ == nullptr,
        "only one coroutine at a time may read from a stream, accept from a listener, or receive datagrams");
    do {
        request_more();
    } while (is_settled() && !is_ready());
    if (is_ready()) {
        return false;
    }
    waiter_ = &waiter;
    return true;
}

void arrival_source::wait_for_turn(arrival_waiter& waiter) noexcept {
    PHOENIX_ASSERT(
        waiter_ == nullptr,
        "only one coroutine at a time may read from a stream, accept from a listener, or receive datagrams");
    waiter_ = &waiter;
    wake_waiter();
}

void arrival_source::cancel_wait() noexcept {
    waiter_->error_ = make_error_code(errc::canceled);
    wake_waiter();
    wait_was_cancelled();
}

void arrival_source::submit(op& operation) noexcept {
    PHOENIX_ASSERT(operation_ == nullptr || operation_->is_settled(),
                   "a stream or listener has at most one operation in progress", operation_->kind,
                   operation_->state);
    operation.state = op_state::idle;
    operation_ = &operation;
    if (loop_.submit(operation)) {
        take_result(operation);
    }
}

void arrival_source::has_arrived() noexcept {
    if (is_full() && !pause_is_scheduled_) {
        // Receiving pauses at the end of the turn, unless the coroutine has made room in the queue by then.
        pause_is_scheduled_ = true;
        loop_.at_end_of_turn(*this);
    }
    wake_waiter();
}

void arrival_source::pause(runnable& self) noexcept {
    auto& here = static_cast<arrival_source&>(self);
    here.pause_is_scheduled_ = false;
    if (here.is_full() && here.operation_->state == op_state::in_flight) {
        here.loop_.cancel(*here.operation_);
    }
    here.finish_if_done();
}

void arrival_source::operation_ended(const op& ended) noexcept {
    PHOENIX_ASSERT(&ended == operation_, "an operation ended that was not in progress", ended.kind,
                   operation_->kind);
    take_result(ended);
    while (waiter_ != nullptr && !waiter_is_woken_ && is_settled() && !is_ready()) {
        request_more();
    }
    if (is_ready()) {
        wake_waiter();
    }
    finish_if_done();
}

void arrival_source::wake_waiter() noexcept {
    if (waiter_ != nullptr && !waiter_is_woken_) {
        waiter_is_woken_ = true;
        loop_.make_ready(*waiter_);
    }
}

void arrival_source::stop_waiter(std::error_code reason) noexcept {
    stopped_ = true;
    dismiss_waiter(reason);
}

void arrival_source::dismiss_waiter(std::error_code reason) noexcept {
    if (waiter_ != nullptr) {
        // This source may be destroyed before the coroutine resumes, so the waiter stores the reason.
        waiter_->error_ = reason;
        waiter_->source_ = nullptr;
        wake_waiter();
        waiter_resumed();
    }
}

bool arrival_waiter::begin(strand& waiting, std::coroutine_handle<> awaiting) noexcept {
    if (!admit(waiting, awaiting, source_ != nullptr ? &source_->owner() : nullptr)) {
        return false;
    }
    if (source_->is_ready()) {
        if (source_->owner().take_read_budget()) {
            return false;
        }
        // This turn has used up loop_options::inline_budget, so other coroutines run first.
        source_->wait_for_turn(*this);
    } else if (!source_->wait(*this)) {
        return false;
    }
    waiting.wait_for(*this);
    return true;
}

void arrival_waiter::cancel(waitable& self) noexcept {
    auto& here = static_cast<arrival_waiter&>(self);
    if (here.source_ != nullptr) {
        here.source_->cancel_wait();
    }
}

void arrival_waiter::resume(runnable& self) noexcept {
    auto& here = static_cast<arrival_waiter&>(self);
    if (here.source_ != nullptr) {
        here.source_->waiter_resumed();
    }
    socket_waiter::resume(self);
}

} // namespace phoenix::net::detail
