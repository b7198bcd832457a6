#include "shard/gc/expiry_sweeper.hpp"

#include <algorithm>
#include <limits>
#include <new>

namespace phoenix::replication {

namespace {

constexpr std::uint64_t never = std::numeric_limits<std::uint64_t>::max();
constexpr std::size_t expired_per_turn = 512;

} // namespace

expiry_sweeper::expiry_sweeper(gc_context& context) : context_(context) {
    if (std::ranges::any_of(context_.objects.types().all(), &object_type::is_expirable)) {
        context_.objects.add_observer(*this);
    }
}

expiry_sweeper::~expiry_sweeper() {
    context_.objects.remove_observer(*this);
}

void expiry_sweeper::note(const stored_object& object) noexcept {
    if (!object.type().is_expirable()) {
        return;
    }
    try {
        if (const std::uint64_t deadline = object.deadline(); deadline != never && !object.is_removed()) {
            waiting_.set(object.index(), deadline);
        } else {
            waiting_.erase(object.index());
        }
    } catch (const std::bad_alloc&) {
        // The object is still hidden at its deadline, but it is removed only after its next change.
    }
}

net::monotonic_time expiry_sweeper::serve(net::monotonic_time now) {
    if (waiting_.size() == 0 || now < due_) {
        return waiting_.size() == 0 ? net::no_deadline : due_;
    }
    due_ = net::later(now, context_.options.interval);
    const bool may_sleep = context_.delta.acks().sleeps_when_idle();
    if (!context_.is_first_member()) {
        return may_sleep ? net::no_deadline : due_;
    }
    object_store& objects = context_.objects;
    const std::uint64_t settled = context_.delta.acks().stable_time();
    for (std::size_t left = expired_per_turn; left > 0; --left) {
        const std::optional<std::size_t> index = waiting_.pop(settled);
        if (!index) {
            return may_sleep ? await_deadline(now) : due_;
        }
        // A repair replaces states without notifying the sweeper, so the object at this index may be gone by now.
        const stored_object* const object = objects.table().find_at(*index);
        if (object == nullptr || object->is_removed()) {
            continue;
        }
        if (object->deadline() > settled) {
            note(*object);
        } else if (objects.can_change(object->type(), object->key())) {
            objects.remove(*index);
            ++expired_;
        } else {
            waiting_.set(*index, settled + 1);
        }
    }
    return due_ = now;
}

net::monotonic_time expiry_sweeper::await_deadline(net::monotonic_time now) {
    if (waiting_.size() == 0) {
        return net::no_deadline;
    }
    const std::uint64_t time = context_.objects.wall_time();
    if (waiting_.earliest() < time) {
        context_.delta.acks().request_times(now);
        return std::min(due_, context_.delta.acks().next_due());
    }
    // The cluster time may be corrected meanwhile.
    constexpr std::uint64_t rest_max_us = 60'000'000;
    const std::chrono::microseconds rest(std::min(waiting_.earliest() - time, rest_max_us));
    return std::max(due_, net::later(now, rest));
}

} // namespace phoenix::replication
