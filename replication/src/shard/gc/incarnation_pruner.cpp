#include "shard/gc/incarnation_pruner.hpp"

#include "base/number_max.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace phoenix::replication {

net::monotonic_time incarnation_pruner::serve(net::monotonic_time now) {
    replicator& delta = context_.delta;
    if (!summary_) {
        if (std::exchange(origins_seen_, delta.joined().size()) != delta.joined().size()) {
            summary_ = find_summary();
            request_ = summary_ ? context_.barrier.ask() : 0;
            arrivals_ = delta.acks().members().arrivals();
        }
        return net::no_deadline;
    }
    if (!context_.barrier.has_passed(request_) || !delta.is_covered()) {
        return net::no_deadline;
    }
    if (summary_ == find_summary() && arrivals_ == delta.acks().members().arrivals()) {
        delta.retired().adopt(now, *summary_);
    }
    reset();
    return now;
}

std::optional<batch_vector::entry> incarnation_pruner::find_summary() const {
    const ack_exchange& acks = context_.delta.acks();
    const crdt::replica_id& self = context_.objects.self();
    const auto find = [&](const crdt::replica_id& origin) {
        return std::ranges::lower_bound(acks.joined(), origin, {}, &batch_vector::entry::replica);
    };
    const auto former = static_cast<std::size_t>(find(self) - find({self.node, 0}));
    const gc_options& options = context_.options;
    std::size_t kept = options.incarnations_kept;
    if (former > kept && options.incarnation_retention > net::nanoseconds(0)) {
        // An incarnation is the time of a start. The last one before `since` may have ended after that time.
        constexpr std::size_t retained_max = 256;
        const std::uint64_t now = incarnation_at(context_.objects.wall_time());
        const auto retention =
            static_cast<std::uint64_t>(options.incarnation_retention / std::chrono::microseconds(1));
        const std::uint64_t since = std::min(now - std::min(now, retention), self.incarnation);
        const auto recent = static_cast<std::size_t>(find(self) - find({self.node, since}));
        kept = std::max(kept, std::min(recent + 1, retained_max));
    }
    // Each retirement costs every node a snapshot, so it takes many entries at once.
    if (former <= kept || former - kept <= options.incarnations_kept || !acks.knows_members() ||
        acks.members().find_absent() != 0) {
        return std::nullopt;
    }
    const crdt::replica_id last = (find(self) - kept - 1)->replica;
    return batch_vector::entry{last, acks.joined().summarize(last)};
}

} // namespace phoenix::replication
