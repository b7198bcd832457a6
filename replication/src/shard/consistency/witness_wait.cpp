#include "shard/consistency/witness_wait.hpp"

#include <phoenix/replication/detail/identity.hpp>

#include <algorithm>
#include <vector>

namespace phoenix::replication::detail {

[[gnu::cold]] damaged_start witness_wait::ask() {
    acknowledgements found = reads_.count(poll_);
    // An emptied member may have confirmed the same writes, and have loaded from one that lacks them.
    for (const auto& [node, row] : delta_.members().rows()) {
        if (row.may_lack_writes() && node != delta_.self().node && std::erase(found.nodes, node) > 0) {
            found.missing.insert(std::ranges::lower_bound(found.missing, node), node);
            --found.others;
        }
    }
    reads_.ask_linked(poll_);
    std::erase(found.missing, delta_.self().node);
    const auto in_doubt =
        std::ranges::count_if(found.missing, [this](node_id node) { return is_linked_in_doubt(node); });
    return {found.others, std::move(found.missing), static_cast<std::size_t>(in_doubt)};
}

[[gnu::cold]] bool witness_wait::is_linked_in_doubt(node_id node) const {
    const auto& rows = delta_.members().rows();
    const auto row = rows.find(node);
    const bool may_lack_writes = row != rows.end() && row->second.may_lack_writes();
    return std::ranges::any_of(delta_.acks().links(), [&](const auto& each) {
        return each.second.peer.node == node && (may_lack_writes || each.second.is_empty);
    });
}

} // namespace phoenix::replication::detail
