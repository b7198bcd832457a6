#include <phoenix/net/detail/gathering.hpp>

namespace phoenix::net::detail {

void gathered::ended(completion& self) noexcept {
    auto& here = static_cast<gathered&>(self);
    here.owner_->note_end(here);
}

void gathered::has_result() noexcept {
    if (owner_->aim_ == gathering::goal::any && !owner_->decided_) {
        owner_->decide(*this);
    }
}

void completion::decided() noexcept {
    if (done_ == &gathered::ended) {
        static_cast<gathered&>(*this).has_result();
    }
}

void promise_base::announce_result() noexcept {
    // Stored in `completion_` to mark that the result was announced before tell_at_end() set a completion.
    class unset_completion final : public completion {
    public:
        constexpr unset_completion() noexcept : completion([](completion&) noexcept {}) {}
    };

    static constinit unset_completion not_yet;
    if (completion_ != nullptr) {
        completion_->decided();
    } else {
        completion_ = &not_yet;
    }
}

void gathering::add(gathered& member) noexcept {
    PHOENIX_ASSERT(member.owner_ == nullptr, "a branch belongs to one combinator", member.index_);
    member.owner_ = this;
    member.index_ = size_++;
    (last_ != nullptr ? last_->next_ : first_) = &member;
    last_ = &member;
}

bool gathering::start(strand& waiting) {
    waiting_ = &waiting;
    if (waiting.stop_requested()) {
        stop_all();
    }
    running_ = size_;
    for (gathered* each = first_; each != nullptr; each = each->next_) {
        if (decided_) {
            --running_;
        } else if (each->start(waiting)) {
            note_end(*each);
        }
    }
    if (running_ == 0) {
        return false;
    }
    suspended_ = true;
    waiting.wait_for(*this);
    return true;
}

failure gathering::take_failure() noexcept {
    return failure(std::move(failure_));
}

void gathering::note_end(gathered& member) noexcept {
    PHOENIX_ASSERT(running_ > 0 && running_ <= size_, "each branch ends once", running_, size_);
    const std::exception_ptr error = member.error();
    if (!decided_ && (aim_ == goal::any || error != nullptr)) {
        decide(member);
    }
    if (decided_ && member.index_ == winner_) {
        failure_ = error;
    }
    if (--running_ == 0 && suspended_) {
        waiting_->done_waiting();
        waiter_.resume();
    }
}

void gathering::decide(gathered& first) noexcept {
    decided_ = true;
    winner_ = first.index_;
    stop_all();
    if (aim_ == goal::any) {
        // If the awaiting task is itself a member of an outer when_any, the task must win that when_any at once.
        // Otherwise, another member of the outer when_any could win while the stopped tasks are still ending.
        waiting_promise_->announce_result();
    }
}

void gathering::stop_all() noexcept {
    for (gathered* each = first_; each != nullptr; each = each->next_) {
        each->own_strand_.request_stop();
    }
}

void gathering::stop(waitable& self) noexcept {
    static_cast<gathering&>(self).stop_all();
}

} // namespace phoenix::net::detail
