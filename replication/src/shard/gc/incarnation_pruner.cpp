#include "shard/gc/incarnation_pruner.hpp"

#include <phoenix/config.hpp>

#include "base/number_max.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>

namespace phoenix::replication {

net::task<> incarnation_pruner::run() {
    for (;;) {
        if (const std::optional<batch_vector::entry> summary = find_summary()) {
            co_await retire(*summary);
        } else {
            co_await until_changed();
        }
    }
}

net::task<> incarnation_pruner::retire(batch_vector::entry summary) {
    const auto is_covered = [this] {
        return delta_.is_covered();
    };
    const std::uint64_t arrivals = members_.arrivals();
    std::uint64_t request = 0;
    co_await barriers_.pass(request);
    co_await procedure_.until(is_covered);
    // A node with other entries would refuse the summary. If the barrier has changed none of this node's entries, and
    // no member has missed it, all members have the same ones, also on their disks.
    if (summary == find_summary() && arrivals == members_.arrivals()) {
        PHOENIX_ASSERT(barriers_.has_passed(request), "all members have the retired entries", request);
        delta_.rejoin().retired().adopt(procedure_.now(), summary);
        procedure_.request_tick();
    }
}

net::task<> incarnation_pruner::until_changed() {
    const std::size_t origins = delta_.joined().size();
    const std::uint64_t changes = members_.changes().count();
    const auto has_changed = [this, origins, changes] {
        return delta_.joined().size() != origins || members_.changes().count() != changes;
    };
    co_await procedure_.until(has_changed);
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
    // A node that the barrier skips may return with other entries.
    if (!acks.knows_members() || members_.find_skipped() != 0) {
        return std::nullopt;
    }
    const crdt::replica_id last = (find(self) - kept - 1)->replica;
    return batch_vector::entry{last, acks.joined().summarize(last)};
}

} // namespace phoenix::replication
