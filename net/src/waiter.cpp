#include <phoenix/net/detail/waiter.hpp>

namespace phoenix::net::detail {

bool waiter::suspend(bool ready, waiter_list& list) noexcept {
    if (ready) {
        if (strand_->owner().take_inline_budget()) {
            return false;
        }
        strand_->owner().make_ready(*this);
        strand_->wait_for(*this);
        return true;
    }
    list.append(*this);
    strand_->wait_for(*this);
    return true;
}

failure waiter::cancellation() noexcept {
    return {errc::canceled, "the wait was cancelled"};
}

void waiter::throw_canceled() {
    cancellation().raise();
}

void waiter::stop(waitable& self) noexcept {
    auto& here = static_cast<waiter&>(self);
    // A waiter that is in no list has already been woken, and continues normally.
    if (here.list_ != nullptr) {
        here.list_->remove(here);
        here.canceled_ = true;
        here.strand_->owner().make_ready(here);
    }
}

void waiter::resume(runnable& self) noexcept {
    auto& here = static_cast<waiter&>(self);
    here.strand_->done_waiting();
    here.waiting_.resume();
}

void waiter_list::wake_first() noexcept {
    waiter& woken = front();
    remove(woken);
    woken.strand_->owner().make_ready(woken);
}

void waiter_list::wake_all_urgently() noexcept {
    while (!empty()) {
        waiter& woken = *last_;
        remove(woken);
        woken.strand_->owner().make_ready_first(woken);
    }
}

void waiter_list::append(waiter& added) noexcept {
    const std::shared_ptr<const loop*>& here = added.strand_->owner().lifeline();
    if (loop_ != here) {
        assert_here();
        loop_ = here;
    }
    PHOENIX_ASSERT(added.list_ == nullptr, "a coroutine waits in one list at a time");
    added.list_ = this;
    added.previous_ = last_;
    added.next_ = nullptr;
    (last_ != nullptr ? last_->next_ : first_) = &added;
    last_ = &added;
}

void waiter_list::remove(waiter& removed) noexcept {
    PHOENIX_ASSERT(removed.list_ == this, "a coroutine leaves the list in which it waits");
    (removed.previous_ != nullptr ? removed.previous_->next_ : first_) = removed.next_;
    (removed.next_ != nullptr ? removed.next_->previous_ : last_) = removed.previous_;
    removed.list_ = nullptr;
}

} // namespace phoenix::net::detail
