#include "shard/progress/neighbourhood.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication {

void neighbourhood::set_linked(std::vector<crdt::replica_id> processes) {
    processes_ = std::move(processes);
    linked_.clear();
    for (const crdt::replica_id& each : processes_) {
        linked_.push_back(each.node);
    }
    std::ranges::sort(linked_);
    linked_.erase(std::ranges::unique(linked_).begin(), linked_.end());
    ++revision_;
}

bool neighbourhood::is_linked(node_id node) const noexcept {
    return std::ranges::binary_search(linked_, node);
}

bool neighbourhood::is_present(net::monotonic_time now, const known_peer& known) const {
    const node_id node = known.replica.node;
    return is_linked(node) || (known.relayed && now - *known.relayed < absent_after) ||
           std::ranges::any_of(processes_, [&](const crdt::replica_id& each) {
               const known_peer* const peer = peers_.find(each);
               return peer != nullptr && peer->is_neighbour(node);
           });
}

bool neighbourhood::is_reachable(net::monotonic_time now, node_id node) const {
    const auto leads_further = [this](const crdt::replica_id& process) {
        const known_peer* const peer = peers_.find(process);
        return peer != nullptr && !std::ranges::all_of(peer->neighbours, [this](node_id each) {
                   return each == peers_.self() || is_linked(each);
               });
    };
    const known_peer* const known = peers_.find(node);
    return is_linked(node) ||
           (known != nullptr && is_present(now, *known) && std::ranges::any_of(processes_, leads_further));
}

} // namespace phoenix::replication
