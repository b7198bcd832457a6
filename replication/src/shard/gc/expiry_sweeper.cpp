#include "shard/gc/expiry_sweeper.hpp"

#include <algorithm>
#include <limits>
#include <new>

namespace phoenix::replication {

namespace {

constexpr std::uint64_t never = std::numeric_limits<std::uint64_t>::max();
constexpr std::size_t steps_per_removal = 4;
/// Expired objects are removed well within this time, unless something holds the stable time back.
constexpr std::uint64_t overdue_us = 30'000'000;

} // namespace

expiry_sweeper::expiry_sweeper(object_store& objects, ack_exchange& acks, const settled_time& times,
                               const barriers& rounds, memory_census& census, const gc_options& options)
    : objects_(objects), acks_(acks), times_(times), barriers_(rounds), census_(census), options_(options),
      restarts_(objects, acks, times) {
    if (std::ranges::any_of(objects_.types().all(), &object_type::is_expirable)) {
        objects_.add_observer(*this);
    }
}

expiry_sweeper::~expiry_sweeper() {
    objects_.remove_observer(*this);
}

void expiry_sweeper::note(const stored_object& object) noexcept {
    if (!object.type().is_expirable()) {
        return;
    }
    try {
        const std::uint64_t deadline = object.deadline();
        // A plain change leaves the restarts as they are.
        if (!object.has_plain_change() && object.has_restarts()) [[unlikely]] {
            restarts_.note(static_cast<const unpacked_object&>(object));
        } else if (deadline != never && !object.is_removed()) {
            waiting_.set(object.index(), deadline);
        } else if (waiting_.size() > 0) {
            waiting_.erase(object.index());
        }
    } catch (const std::bad_alloc&) {
        // The object is still hidden at its deadline, but it is removed only after its next change.
    }
}

std::uint64_t expiry_sweeper::due_time() const {
    // All members have all changes from before this time. Going by the clock could miss a renewal that is under way.
    const std::uint64_t stable = times_.stable();
    if (!census_.frees_early()) {
        return stable;
    }
    // Members that are linked and answer in time are worth the wait.
    const std::uint64_t early = times_.overlap();
    const auto patience = static_cast<std::uint64_t>(options_.interval / std::chrono::microseconds(1));
    return acks_.can_ask_for_times() && early < stable + patience ? stable : std::max(stable, early);
}

bool expiry_sweeper::hurry(net::monotonic_time now) {
    return acks_.hurry_times(now, census_.hurried_pause(), census_.frees_early());
}

net::monotonic_time expiry_sweeper::serve(net::monotonic_time now) {
    if (restarts_.is_idle()) [[likely]] {
        return sweep(now);
    }
    const net::monotonic_time due =
        restarts_.serve(now, [this](const stored_object& object) { note(object); });
    return std::min(due, sweep(now));
}

net::monotonic_time expiry_sweeper::sweep(net::monotonic_time now) {
    if (waiting_.size() == 0) {
        return net::no_deadline;
    }
    const bool is_short = census_.is_short() || census_.has_excess_expired();
    if (now < next_.due(is_short)) {
        return next_.due(is_short);
    }
    next_.set(now, options_.interval, census_.hurried_pause());
    const bool may_sleep = acks_.sleeps_when_idle();
    // All members may be linked to this node, and still lack a link to each other.
    if (const std::uint64_t time = objects_.wall_time();
        time - std::min(time, waiting_.earliest()) > overdue_us) {
        census_.note_overdue();
    }
    if (!is_short && !barriers_.is_first_member()) {
        return may_sleep ? net::no_deadline : next_.usual;
    }
    const std::uint64_t stable = times_.stable();
    const std::uint64_t settled = due_time();
    net::background_slice slice = objects_.background();
    do {
        const std::optional<std::size_t> index = waiting_.pop(settled);
        if (!index) {
            return may_sleep || is_short ? await_deadline(now, is_short) : next_.usual;
        }
        // A repair replaces states without notifying the sweeper, so the object at this index may be gone by now.
        const stored_object* const object = objects_.table().find_at(*index);
        // An object with a restart comes back here once that is settled.
        if (object == nullptr || object->is_removed() || object->has_restarts()) {
            continue;
        }
        if (object->deadline() > settled) {
            note(*object);
        } else if (objects_.can_change(object->type(), object->key())) {
            expired_early_ += object->deadline() > stable ? 1 : 0;
            objects_.remove(*index);
            ++expired_;
        } else {
            waiting_.set(*index, settled + 1);
        }
    } while (!slice.spend(steps_per_removal));
    next_ = {now, now};
    return now;
}

net::monotonic_time expiry_sweeper::await_deadline(net::monotonic_time now, bool is_short) {
    if (waiting_.size() == 0) {
        return net::no_deadline;
    }
    const std::uint64_t time = objects_.wall_time();
    if (waiting_.earliest() < time) {
        if (!is_short || !hurry(now)) {
            acks_.request_times(now);
        }
        // A write to another shard can press the memory at any moment, and causes no tick here.
        return std::min(next_.due(is_short), acks_.next_due());
    }
    // The cluster time may be corrected meanwhile.
    constexpr std::uint64_t rest_max_us = 60'000'000;
    const std::chrono::microseconds rest(std::min(waiting_.earliest() - time, rest_max_us));
    return std::max(next_.due(is_short), net::later(now, rest));
}

} // namespace phoenix::replication
