#include "shard/consistency/quorum.hpp"

#include <algorithm>
#include <vector>

namespace phoenix::replication::detail {

acknowledgements quorum::count(consistency_level wanted, bool has_self,
                               const std::function<bool(const known_peer&)>& has_acknowledged) const {
    const member_list& list = others_.members();
    const bool needs_members = wanted.depends_on_members();
    acknowledgements found;
    for (const node_id node : needs_members ? others_.other_members() : others_.other_nodes()) {
        // Only the majorities of neighbouring generations overlap. A peer in another one may be part of a majority that
        // this node would miss.
        const known_peer* const known = others_.find_latest(node);
        const bool counts = known != nullptr && (!needs_members || list.shares_generation(known->replica)) &&
                            has_acknowledged(*known);
        (counts ? found.nodes : found.missing).push_back(node);
    }
    found.others = found.nodes.size();
    const bool is_counted =
        needs_members ? list.is_member(list.self())
                      : !codec::is_guest(list.self()) || wanted.which() == consistency_level::kind::local;
    if (is_counted) {
        std::vector<node_id>& side = has_self && counts_self_ ? found.nodes : found.missing;
        side.insert(std::ranges::lower_bound(side, list.self()), list.self());
    }
    found.knows_members = others_.knows_members();
    return found;
}

} // namespace phoenix::replication::detail
