#include <phoenix/replication/shard/gc/expiry_sweeper.hpp>

#include <algorithm>
#include <limits>
#include <new>

namespace phoenix::replication {

namespace {

constexpr std::uint64_t never = std::numeric_limits<std::uint64_t>::max();
constexpr std::size_t expired_per_turn = 512;

} // namespace

expiry_sweeper::expiry_sweeper(forgetting_context& with) : with_(with) {
    if (std::ranges::any_of(with_.objects.types().all(), &object_type::is_expirable)) {
        with_.objects.add_observer(*this);
    }
}

expiry_sweeper::~expiry_sweeper() {
    with_.objects.remove_observer(*this);
}

void expiry_sweeper::note(const stored_object& object) noexcept {
    if (!object.type().is_expirable()) {
        return;
    }
    try {
        if (const std::uint64_t deadline = object.deadline(); deadline != never && !object.is_removed()) {
            waiting_.set(object.place(), deadline);
        } else {
            waiting_.erase(object.place());
        }
    } catch (const std::bad_alloc&) {
        // The object is still hidden at its deadline, but it is removed only after its next change.
    }
}

net::monotonic_time expiry_sweeper::serve(net::monotonic_time now) {
    if (waiting_.size() == 0 || now < due_) {
        return waiting_.size() == 0 ? net::no_deadline : due_;
    }
    due_ = net::later(now, with_.options.interval);
    if (!with_.is_first_member()) {
        return due_;
    }
    object_store& objects = with_.objects;
    const std::uint64_t settled = with_.delta.reports().settled_until();
    for (std::size_t left = expired_per_turn; left > 0; --left) {
        const std::optional<std::size_t> place = waiting_.pop(settled);
        if (!place) {
            return due_;
        }
        // A repair replaces states without notifying the sweeper, so the object at this place may be gone by now.
        const stored_object* const object = objects.table().find_at(*place);
        if (object == nullptr || object->is_removed()) {
            continue;
        }
        if (object->deadline() > settled) {
            note(*object);
        } else if (objects.can_change(object->type(), object->key())) {
            objects.remove(*place);
        } else {
            waiting_.set(*place, settled + 1);
        }
    }
    return due_ = now;
}

} // namespace phoenix::replication
