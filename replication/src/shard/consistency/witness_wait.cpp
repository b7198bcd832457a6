#include "shard/consistency/witness_wait.hpp"

#include <phoenix/replication/detail/identity.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <vector>

namespace phoenix::replication::detail {

[[gnu::cold]] std::string witness_wait::ask_missing() {
    acknowledgements found = reads_.count(poll_);
    // An emptied member may have confirmed the same writes, and have loaded from one that lacks them.
    for (const auto& [node, row] : delta_.members().rows()) {
        if (row.may_lack_writes() && node != delta_.self().node && std::erase(found.nodes, node) > 0) {
            found.missing.insert(std::ranges::lower_bound(found.missing, node), node);
            --found.others;
        }
    }
    // A write may have been confirmed by this node and any half of the members. With three members, that takes both
    // of the others: the one that answers first may be the one that never got the write.
    if (found.others > 0 && 2 * found.others >= found.nodes.size() + found.missing.size()) {
        is_hopeless_ = false;
        return {};
    }
    reads_.ask_linked(poll_);
    std::erase(found.missing, delta_.self().node);
    is_hopeless_ = !found.missing.empty() && std::ranges::all_of(found.missing, [this](node_id node) {
        return is_linked_in_doubt(node);
    });
    return found.missing.empty() ? "a peer" : describe_nodes(found.missing);
}

[[gnu::cold]] bool witness_wait::is_linked_in_doubt(node_id node) const {
    const auto& rows = delta_.members().rows();
    const auto row = rows.find(node);
    const bool may_lack_writes = row != rows.end() && row->second.may_lack_writes();
    return std::ranges::any_of(delta_.acks().links(), [&](const auto& each) {
        return each.second.peer.node == node && (may_lack_writes || each.second.empty_hops > 0);
    });
}

[[gnu::cold]] std::string witness_wait::explain(std::string_view damage, std::string_view awaited) const {
    if (is_hopeless_) {
        return fmt::format(
            "its data is damaged ({}), and too few members are intact to show that no confirmed write is "
            "lost. No member is absent, so waiting will not help. To accept a possible loss, stop this node, "
            "and repair the directory (repair_directory, or phoenix-admin). New, emptied or damaged: {}",
            damage, awaited);
    }
    return fmt::format(
        "its data is damaged ({}), and it waits for intact data from {}. To go on without that, "
        "repair the directory (repair_directory, or phoenix-admin)",
        damage, awaited);
}

} // namespace phoenix::replication::detail
