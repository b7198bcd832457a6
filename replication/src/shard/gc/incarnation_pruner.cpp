#include "shard/gc/incarnation_pruner.hpp"

#include "base/number_max.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>

namespace phoenix::replication {

net::task<> incarnation_pruner::run() {
    codec::closing_id seen;
    const auto has_new_closing = [this, &seen] {
        const closing& last = closings_.completed();
        return last.id != seen && last.horizon.leq(delta_.joined()) && delta_.is_covered();
    };
    for (;;) {
        co_await procedure_.until(has_new_closing);
        seen = closings_.completed().id;
        if (const std::optional<batch_vector::entry> summary = find_summary()) {
            delta_.rejoin().retired().adopt(procedure_.now(), *summary);
            procedure_.request_tick();
        }
    }
}

std::optional<batch_vector::entry> incarnation_pruner::find_summary() const {
    const ack_exchange& acks = delta_.acks();
    const crdt::replica_id& self = objects_.self();
    const auto find = [&](const crdt::replica_id& origin) {
        return std::ranges::lower_bound(acks.joined(), origin, {}, &batch_vector::entry::replica);
    };
    const auto former = static_cast<std::size_t>(find(self) - find({self.node, 0}));
    std::size_t kept = options_.incarnations_kept;
    if (former > kept && options_.incarnation_retention > net::nanoseconds(0)) {
        // An incarnation is the time of a start. The last one before `since` may have ended after that time.
        constexpr std::size_t retained_max = 256;
        const std::uint64_t now = incarnation_at(objects_.wall_time());
        const auto retention =
            static_cast<std::uint64_t>(options_.incarnation_retention / std::chrono::microseconds(1));
        const std::uint64_t since = std::min(now - std::min(now, retention), self.incarnation);
        const auto recent = static_cast<std::size_t>(find(self) - find({self.node, since}));
        kept = std::max(kept, std::min(recent + 1, retained_max));
    }
    // Each retirement costs every node a snapshot, so it takes many entries at once.
    if (former <= kept || former - kept <= options_.incarnations_kept) {
        return std::nullopt;
    }
    const crdt::replica_id last = (find(self) - kept - 1)->replica;
    if (!closings_.completed().ended.is_closed(last)) {
        return std::nullopt;
    }
    return batch_vector::entry{last, acks.joined().summarize(last)};
}

} // namespace phoenix::replication
