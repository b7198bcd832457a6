#include "services/causal/delivery_order.hpp"

#include <phoenix/config.hpp>

#include <limits>
#include <utility>

namespace phoenix::replication::causal::detail {

void delivery_order::publish(std::vector<std::byte> payload) {
    ++shared_.counters.published;
    deliver({shared_.self, delivered_, std::move(payload)});
}

void delivery_order::receive(link_id from, operation received) {
    const crdt::dot id = received.id();
    const std::size_t bytes = memory_bytes(received);
    if (contains(delivered_, id) || pending_.contains(id)) {
        ++shared_.counters.duplicate;
    } else if (is_ready(received)) {
        // An operation that is ready needs no room, so a full queue never stops delivery.
        deliver(std::move(received));
        deliver_pending();
    } else if (bytes > shared_.options.pending_bytes_max - pending_bytes_) {
        ++shared_.counters.overflowed;
    } else {
        pending_.emplace(id, pending_operation{std::move(received), from});
        pending_bytes_ += bytes;
    }
}

bool delivery_order::is_ready(const operation& candidate) const noexcept {
    return candidate.past.leq(delivered_);
}

void delivery_order::deliver(operation ready) {
    const std::uint64_t number = delivered_.tick(ready.origin);
    PHOENIX_ASSERT(number == ready.id().counter, "an origin's operations are delivered without gaps", number,
                   ready.id().counter);
    ++shared_.counters.delivered;
    if (!stable_.leq(ready.past)) {
        ++shared_.counters.late;
        shared_.log(net::log_level::warning, "causal_late_operation",
                    "an operation of " + to_string(ready.origin) +
                        " is concurrent with operations that were announced as stable");
    }
    shared_.call_handler("deliver()", [&] { shared_.receiver.deliver(ready); });
    shared_.counters.evicted += log_.append(std::move(ready));
}

void delivery_order::deliver_pending() {
    // Only the first pending operation of each origin can be ready. A delivery can make that of any origin ready.
    auto first = pending_.begin();
    while (first != pending_.end()) {
        const bool is_covered = contains(delivered_, first->first);
        if (!is_covered && !is_ready(first->second.waiting)) {
            first = pending_.upper_bound({first->first.replica, std::numeric_limits<std::uint64_t>::max()});
            continue;
        }
        operation taken = std::move(pending_.extract(first).mapped().waiting);
        pending_bytes_ -= memory_bytes(taken);
        if (!is_covered) {
            deliver(std::move(taken));
        }
        first = pending_.begin();
    }
}

void delivery_order::merge_state(std::span<const std::byte> state, const crdt::version_vector& covered) {
    if (covered.leq(delivered_)) {
        return;
    }
    shared_.receiver.merge_state(state, covered);
    delivered_.merge(covered);
    ++shared_.counters.states_merged;
    deliver_pending();
}

void delivery_order::link_down(link_id link) noexcept {
    std::erase_if(pending_, [&](const auto& each) {
        const bool is_orphan = each.second.from == link;
        pending_bytes_ -= is_orphan ? memory_bytes(each.second.waiting) : 0;
        return is_orphan;
    });
}

void delivery_order::stabilize(const crdt::version_vector& stable) {
    if (stable.leq(stable_)) {
        return;
    }
    stable_.merge(stable);
    log_.trim(stable_);
    shared_.call_handler("stabilize()", [&] { shared_.receiver.stabilize(stable_); });
}

void delivery_order::check() const noexcept {
    PHOENIX_ASSERT(stable_.leq(delivered_), "only delivered operations are stable");
    PHOENIX_ASSERT(pending_bytes_ <= shared_.options.pending_bytes_max &&
                       pending_.empty() == (pending_bytes_ == 0),
                   "the pending queue stays within its capacity", pending_bytes_, pending_.size());
    PHOENIX_ASSERT(log_.usage().bytes <= shared_.options.log_bytes_max, "the log stays within its capacity",
                   log_.usage().bytes);
}

} // namespace phoenix::replication::causal::detail
