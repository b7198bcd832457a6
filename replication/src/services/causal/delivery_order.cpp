#include "services/causal/delivery_order.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>

namespace phoenix::replication::causal::detail {

crdt::version_vector delivery_order::dependencies_for(const crdt::replica_id& self) const {
    crdt::version_vector direct;
    for (const auto& [origin, number] : delivered_) {
        if (origin != self && number > implied_.at(origin)) {
            direct.advance(origin, number);
        }
    }
    return direct;
}

operation delivery_order::take(const crdt::dot& id, const log_entry& entry) {
    const std::uint64_t number = delivered_.tick(id.replica);
    PHOENIX_ASSERT(number == id.counter, "an origin's operations are delivered once, and without gaps",
                   number, id.counter);
    const auto payload = key_bytes_of(entry.payload);
    operation taken{id.replica, entry.dependencies, {payload.begin(), payload.end()}};
    if (number == 1) {
        add_predecessors(id.replica, entry.dependencies);
    } else {
        taken.past.advance(id.replica, number - 1);
    }
    // Predecessors precede their origin in the map, so one pass from its end also finds theirs.
    for (auto each = predecessors_.rbegin(); each != predecessors_.rend(); ++each) {
        if (taken.past.at(each->first) > 0) {
            for (const auto& [earlier, last] : each->second) {
                taken.past.advance(earlier, last);
            }
        }
    }
    return taken;
}

void delivery_order::put_back(const crdt::dot& id) {
    PHOENIX_ASSERT(delivered_.at(id.replica) == id.counter, "only the last operation is put back",
                   id.counter);
    crdt::version_vector before;
    for (const auto& [origin, number] : delivered_) {
        if (const std::uint64_t kept = origin == id.replica ? number - 1 : number; kept > 0) {
            before.advance(origin, kept);
        }
    }
    delivered_ = std::move(before);
    if (id.counter == 1 && predecessors_.erase(id.replica) > 0) {
        implied_ = {};
        for (const auto& [origin, earlier] : predecessors_) {
            implied_.merge(earlier);
        }
    }
}

void delivery_order::merge(const checkpoint& saved) {
    delivered_.merge(saved.covered);
    for (const auto& [origin, earlier] : saved.predecessors) {
        add_predecessors(origin, earlier);
    }
}

void delivery_order::add_predecessors(const crdt::replica_id& origin,
                                      const crdt::version_vector& dependencies) {
    for (const auto& [earlier, last] : dependencies) {
        if (earlier.node == origin.node && earlier.incarnation < origin.incarnation) {
            predecessors_[origin].advance(earlier, last);
            implied_.advance(earlier, last);
        }
    }
}

} // namespace phoenix::replication::causal::detail
