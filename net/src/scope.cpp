#include <phoenix/net/scope.hpp>

#include <phoenix/net/detail/branch.hpp>
#include <phoenix/net/loop.hpp>

#include <memory>

namespace phoenix::net {

class scope::child final : public runnable, public detail::completion, public detail::pooled {
public:
    child(scope& owner, task<> work) noexcept
        : runnable(&start), completion(&ended), owner_(owner), branch_(std::move(work), owner.loop_) {}

    [[nodiscard]] std::exception_ptr error() noexcept { return branch_.result().error(); }

    [[nodiscard]] strand& own_strand() noexcept { return branch_.own_strand(); }

    child* previous = nullptr;
    child* next = nullptr;

private:
    static void start(runnable& self) noexcept {
        auto& here = static_cast<child&>(self);
        if (here.branch_.start(here)) {
            here.owner_.child_ended(here);
        }
    }

    static void ended(completion& self) noexcept {
        auto& here = static_cast<child&>(self);
        here.owner_.child_ended(here);
    }

    scope& owner_;
    detail::branch<void> branch_;
};

void scope::spawn(task<> work) {
    loop_.assert_here();
    auto* const added = new child(*this, std::move(work));
    added->next = first_;
    if (first_ != nullptr) {
        first_->previous = added;
    }
    first_ = added;
    ++size_;
    if (cancelled_) {
        added->own_strand().request_stop();
    }
    loop_.make_ready(*added);
}

void scope::cancel() noexcept {
    loop_.assert_here();
    cancelled_ = true;
    // No coroutine resumes here, so the list does not change.
    for (child* each = first_; each != nullptr; each = each->next) {
        each->own_strand().request_stop();
    }
}

void scope::child_ended(child& ended) noexcept {
    const std::exception_ptr error = ended.error();
    if (ended.previous != nullptr) {
        ended.previous->next = ended.next;
    } else {
        first_ = ended.next;
    }
    if (ended.next != nullptr) {
        ended.next->previous = ended.previous;
    }
    // Destroys the arguments of the task before the waiting coroutine continues.
    delete &ended;
    PHOENIX_ASSERT(size_ > 0, "each child of a scope ends once", size_);
    --size_;
    PHOENIX_ASSERT((size_ == 0) == (first_ == nullptr), "the number of children matches their list", size_);
    if (error != nullptr) [[unlikely]] {
        const bool expected = cancelled_ && loop::is_cancellation(error);
        if (is_root_) {
            if (!expected) {
                loop_.root_failed(error);
            }
        } else if (!expected && failure_ == nullptr) {
            failure_ = error;
            cancel();
            if (body_ != nullptr) {
                body_->request_stop();
            }
        }
    }
    if (size_ == 0) {
        if (is_root_) {
            loop_.roots_emptied();
        }
        if (joiner_ != nullptr) {
            loop_.make_ready(*std::exchange(joiner_, nullptr));
        }
    }
}

void scope::join_awaiter::suspend(strand& waiting) noexcept {
    PHOENIX_ASSERT(!target_.empty(), "a coroutine waits only for a scope with children", target_.size());
    PHOENIX_ASSERT(target_.joiner_ == nullptr, "one coroutine at a time waits for a scope");
    waiting_ = &waiting;
    target_.joiner_ = this;
    if (waiting.stop_requested()) {
        target_.cancel();
    }
    waiting.wait_for(*this);
}

void scope::join_awaiter::stop(waitable& self) noexcept {
    static_cast<join_awaiter&>(self).target_.cancel();
}

void scope::join_awaiter::resume(runnable& self) noexcept {
    auto& here = static_cast<join_awaiter&>(self);
    if (!here.target_.empty()) {
        // A new child was spawned after the scope had become empty, so keep waiting.
        here.target_.joiner_ = &here;
        return;
    }
    here.waiting_->done_waiting();
    here.waiter_.resume();
}

void scope::join_awaiter::await_resume() {
    if (await_failed()) {
        std::rethrow_exception(await_failure());
    }
}

} // namespace phoenix::net
