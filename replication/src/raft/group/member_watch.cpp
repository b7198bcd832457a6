#include "raft/group/member_watch.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication::raft {

std::vector<node_id> member_watch::observe(net::monotonic_time now, const group_status& group) {
    if (std::exchange(term_, group.term) != group.term) {
        records_.clear();
    }
    // A node is listed twice while it rejoins with a new directory. One of the two members is enough.
    std::map<node_id, std::optional<log_index>> stored;
    for (const group_status::follower& each : group.followers) {
        std::optional<log_index>& last = stored[each.id.node];
        if (each.state == replication_state::replicating) {
            last = std::max(last.value_or(log_index()), each.matched);
        }
    }
    std::erase_if(records_, [&](const auto& each) { return !stored.contains(each.first); });
    std::vector<node_id> lost;
    for (const auto& [node, last] : stored) {
        record& seen = records_.try_emplace(node, record{group.committed}).first->second;
        if (last && *last >= seen.mark) {
            seen.mark = group.committed;
            seen.behind_since.reset();
        } else if (!seen.behind_since) {
            seen.behind_since = now;
        } else if (now - *seen.behind_since >= patience) {
            if (!is_lost(node)) {
                lost.push_back(node);
            }
            seen.lost_at = now;
        }
    }
    now_ = now;
    return lost;
}

bool member_watch::keeps_up(node_id node) const noexcept {
    const auto found = records_.find(node);
    return found != records_.end() && !found->second.behind_since;
}

bool member_watch::is_lost(node_id node) const noexcept {
    const auto found = records_.find(node);
    return found != records_.end() && found->second.behind_since && found->second.lost_at == now_;
}

bool member_watch::was_lost(node_id node) const noexcept {
    const auto found = records_.find(node);
    return found != records_.end() && found->second.lost_at && now_ - *found->second.lost_at < patience;
}

} // namespace phoenix::replication::raft
