#include "shard/consistency/quorum.hpp"

#include "shard/progress/progress_queries.hpp"

#include <algorithm>
#include <vector>

namespace phoenix::replication::detail {

acknowledgements quorum::count(bool has_self,
                               const std::function<bool(const known_peer&)>& has_acknowledged) const {
    acknowledgements found;
    for (const node_id node : acks_.other_members()) {
        const known_peer* const known = find_latest(node);
        (known != nullptr && has_acknowledged(*known) ? found.nodes : found.missing).push_back(node);
    }
    found.others = found.nodes.size();

    has_self = has_self && counts_self_;
    const node_id self = acks_.members().self();
    std::vector<node_id>& list = has_self ? found.nodes : found.missing;
    list.insert(std::ranges::lower_bound(list, self), self);

    found.knows_members = acks_.knows_members();
    return found;
}

const known_peer* quorum::find_latest(node_id node) const {
    // The member list is relayed at once, and reports only at intervals. So the list may be the first to show a
    // restart.
    const known_peer* const known = acks_.peers().find(node);
    const auto& rows = acks_.members().rows();
    const auto row = rows.find(node);
    const bool is_former =
        known != nullptr && row != rows.end() && row->second.incarnation > known->replica.incarnation;
    return is_former ? nullptr : known;
}

} // namespace phoenix::replication::detail
