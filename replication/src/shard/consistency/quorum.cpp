#include "shard/consistency/quorum.hpp"

#include <algorithm>
#include <vector>

namespace phoenix::replication::detail {

acknowledgements quorum::count(bool has_self,
                               const std::function<bool(const known_peer&)>& has_acknowledged) const {
    acknowledgements found;
    for (const node_id node : others_.other_members()) {
        const known_peer* const known = others_.find_latest(node);
        (known != nullptr && has_acknowledged(*known) ? found.nodes : found.missing).push_back(node);
    }
    found.others = found.nodes.size();

    has_self = has_self && counts_self_;
    const node_id self = others_.members().self();
    std::vector<node_id>& list = has_self ? found.nodes : found.missing;
    list.insert(std::ranges::lower_bound(list, self), self);

    found.knows_members = others_.knows_members();
    return found;
}

} // namespace phoenix::replication::detail
