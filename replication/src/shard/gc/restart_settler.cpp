#include "shard/gc/restart_settler.hpp"

#include <phoenix/crdt/detail/deadlines.hpp>

#include "cluster/clock_rules.hpp"

#include <algorithm>
#include <chrono>
#include <limits>

namespace phoenix::replication {

namespace {

/// The time for which a node leaves a restart to its writer.
constexpr std::uint64_t precedence_us = 10'000'000;
/// Writes to an object are slower while it has a restart, so the node asks for its peers' times this often.
constexpr net::nanoseconds short_pause = std::chrono::milliseconds(50);
constexpr net::nanoseconds long_pause = std::chrono::seconds(1);
constexpr std::size_t steps_per_object = 16;

[[nodiscard]] bool is_ahead(const object_store& objects, std::uint64_t time) {
    return time > objects.wall_time() + static_cast<std::uint64_t>(clock_tolerance.count());
}

} // namespace

restart_settler::restart_settler(object_store& objects, ack_exchange& acks, const settled_time& times)
    : objects_(objects), acks_(acks), times_(times) {
    crdt::detail::writer_facts& facts = objects_.facts();
    facts.now = [this] {
        // Unlike a provisional wall time, this is never far ahead.
        return objects_.stamp_time(objects_.wall_time());
    };
    facts.settled = [this] {
        // No member can renew the objects of a node that has never been in a cluster.
        const member_list& members = acks_.others().members();
        return members.is_cluster() && members.closings().is_fresh()
                   ? std::numeric_limits<std::uint64_t>::max()
                   : times_.overlap();
    };
    facts.may_have_spread = [this](std::uint64_t time) {
        return time <= last_link_us_ || times_.reaches_half();
    };
}

restart_settler::~restart_settler() {
    crdt::detail::writer_facts& facts = objects_.facts();
    facts.now = facts.settled = nullptr;
    facts.may_have_spread = nullptr;
}

void restart_settler::note(const unpacked_object& object) {
    for (const crdt::detail::restart_view& each : object.deadlines()->restarts()) {
        const bool is_own = each.by.replica == objects_.self();
        waiting_.set(object.index(), (is_ahead(objects_, each.time) ? objects_.wall_time()
                                                                    : std::max<std::uint64_t>(each.time, 1)) +
                                         (is_own ? 0 : precedence_us));
    }
    // The shard may be asleep.
    objects_.alert();
}

net::monotonic_time restart_settler::serve(net::monotonic_time now,
                                           const std::function<void(const stored_object&)>& settled) {
    if (now < next_turn_) {
        return next_turn_;
    }
    const std::uint64_t time = objects_.facts().settled();
    for (net::background_slice slice = objects_.background();
         const std::optional<std::size_t> index = waiting_.pop(time);) {
        const stored_object* const object = objects_.table().find_at(*index);
        if (object == nullptr || !object->has_restarts()) {
            continue;
        }
        if (!objects_.can_change(object->type(), object->key())) {
            waiting_.set(*index, objects_.wall_time() + precedence_us);
            break;
        }
        // A restart from the future was made under a provisional time, and so before this node noted it.
        const std::uint64_t latest =
            static_cast<const unpacked_object*>(object)->deadlines()->latest_restart();
        objects_.settle_restarts(*index, is_ahead(objects_, latest) ? latest : time);
        settled(objects_.at(*index));
        if (slice.spend(steps_per_object)) {
            return now;
        }
    }
    const bool is_due = !is_idle() && waiting_.earliest() <= objects_.wall_time() && times_.reaches_half();
    const bool is_asking = is_due && acks_.hurry_times(now, short_pause, /*is_for_overlap=*/true);
    next_turn_ = net::later(now, short_pause);
    return is_idle()   ? net::no_deadline
           : is_asking ? std::min(next_turn_, acks_.next_due())
                       : net::later(now, long_pause);
}

} // namespace phoenix::replication
