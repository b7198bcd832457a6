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
        const std::size_t kept = options_.incarnations_kept;
        retire({find_surplus(objects_.self(), kept, options_.incarnation_retention)}, kept);
        if (closings_.is_latest_closer()) {
            retire_guests();
        }
    }
}

void incarnation_pruner::retire_guests() {
    // There are many of these ids, and each is used often. Their processes leave no directories, so only tokens need
    // their entries.
    const std::size_t kept = (options_.incarnations_kept + 1) / 2;
    const auto retention = std::min<net::nanoseconds>(options_.incarnation_retention, std::chrono::hours(1));
    std::vector<surplus> found;
    for (const auto& [node, row] : delta_.members().guest_rows()) {
        found.push_back(find_surplus({node, row.incarnation}, kept, retention));
    }
    retire(found, kept / 8);
}

incarnation_pruner::surplus incarnation_pruner::find_surplus(const crdt::replica_id& latest, std::size_t kept,
                                                             net::nanoseconds retention) const {
    const auto find = [this](const crdt::replica_id& origin) {
        return std::ranges::lower_bound(delta_.joined(), origin, {}, &batch_vector::entry::replica);
    };
    const auto former = static_cast<std::size_t>(find(latest) - find({latest.node, 0}));
    if (former > kept && retention > net::nanoseconds(0)) {
        // An incarnation is the time of a start. The last one before `since` may have ended after that time.
        constexpr std::size_t retained_max = 256;
        const std::uint64_t now = incarnation_at(objects_.wall_time());
        const auto retention_us = static_cast<std::uint64_t>(retention / std::chrono::microseconds(1));
        const std::uint64_t since = std::min(now - std::min(now, retention_us), latest.incarnation);
        const auto recent = static_cast<std::size_t>(find(latest) - find({latest.node, since}));
        kept = std::max(kept, std::min(recent + 1, retained_max));
    }
    surplus found;
    for (; found.entries + kept < former; ++found.entries) {
        const crdt::replica_id next = find({latest.node, 0})[found.entries].replica;
        if (!closings_.settled().ended.is_closed(next)) {
            break;
        }
        found.last = next;
    }
    return found;
}

void incarnation_pruner::retire(const std::vector<surplus>& found, std::size_t tolerated) {
    // Each retirement costs every node a snapshot, so it takes many entries at once.
    if (std::ranges::none_of(found, [tolerated](const surplus& each) { return each.entries > tolerated; })) {
        return;
    }
    for (const surplus& each : found) {
        if (each.entries > 1) {
            delta_.rejoin().retired().adopt(procedure_.now(),
                                            {each.last, delta_.joined().summarize(each.last)});
        }
    }
    procedure_.request_tick();
}

} // namespace phoenix::replication
