#include <phoenix/replication/status.hpp>
#include <phoenix/replication/type_registry.hpp>

#include <algorithm>
#include <chrono>

namespace phoenix::replication {

std::vector<logged_update> update_log::last(std::size_t count, node_id node,
                                            const crdt::version_vector& joined, net::monotonic_time now,
                                            std::uint64_t cluster_time) const {
    std::vector<logged_update> found(std::min<std::uint64_t>({count, count_, entries_.size()}));
    std::uint64_t number = count_;
    const entry* later = nullptr;
    // Closing a batch takes all pending changes. So a write is covered by the next higher `last_batch` among later
    // entries, or by the newest batch if there is none.
    std::uint64_t covering = 0;
    for (logged_update& each : found) {
        const entry& kept = entries_[(number - 1) % entries_.size()];
        each.number = number--;
        each.origin = {node, kept.incarnation};
        if (later == nullptr || later->incarnation != kept.incarnation) {
            covering = joined.at(each.origin);
        } else if (later->last_batch != kept.last_batch) {
            covering = later->last_batch;
        }
        later = &kept;
        each.batch = covering > kept.last_batch ? covering : 0;
        each.operation = !kept.operation.empty() ? kept.operation : kept.is_removal ? "remove" : "change";
        each.type = kept.type->name();
        each.key.assign(kept.key.data(), std::min<std::size_t>(kept.key_bytes, key_bytes_max));
        each.key_bytes = kept.key_bytes;
        each.time_us =
            cluster_time - static_cast<std::uint64_t>((now - kept.time) / std::chrono::microseconds(1));
    }
    return found;
}

} // namespace phoenix::replication
