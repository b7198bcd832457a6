#include "shard/progress/progress_queries.hpp"

#include <algorithm>
#include <functional>
#include <iterator>
#include <limits>
#include <ranges>

namespace phoenix::replication {

namespace {

/// Returns the lowest value among the other members. A node that has never reported has the value 0.
template <class Value>
[[nodiscard]] std::uint64_t lowest_of(const peer_table& peers, const member_list& members,
                                      Value value) noexcept {
    const auto is_counted = [&](node_id node) {
        return node != members.self() && members.is_listed(node);
    };
    const auto has_silent = [&](const auto& ascending) {
        auto next = peers.all().begin();
        return std::ranges::any_of(ascending, [&](node_id node) {
            next = std::find_if(next, peers.all().end(),
                                [node](const auto& each) { return each.first >= node; });
            return (next == peers.all().end() || next->first != node) && is_counted(node);
        });
    };
    // A member may be configured, known from the member list, or known from acks.
    if (has_silent(members.configured()) || has_silent(std::views::keys(members.rows()))) {
        return 0;
    }
    std::uint64_t lowest = std::numeric_limits<std::uint64_t>::max();
    for (const auto& [node, known] : peers.all()) {
        if (const std::uint64_t own = std::invoke(value, known); own < lowest && is_counted(node)) {
            lowest = own;
        }
    }
    return lowest;
}

} // namespace

bool has_skipped_none(const member_list& members, node_id node, const type_registry& types,
                      std::uint64_t awaited) noexcept {
    const auto found = members.rows().find(node);
    const auto is_missing = [&](std::uint64_t skipped) {
        const object_type* const type = types.find(skipped);
        const std::vector<std::uint64_t>& known = found->second.types;
        return type != nullptr && (std::ranges::binary_search(known, skipped) ||
                                   ((awaited == 0 || awaited == type->id()) &&
                                    !std::ranges::binary_search(known, type->previous_id())));
    };
    return found == members.rows().end() || std::ranges::none_of(found->second.skipped, is_missing);
}

std::uint64_t held_by_members(const peer_table& peers, const member_list& members,
                              const crdt::replica_id& origin) noexcept {
    return lowest_of(peers, members, [&](const known_peer& each) { return each.has.at(origin); });
}

std::vector<node_id> other_members(const peer_table& peers, const member_list& members) {
    std::vector<node_id> all = members.configured();
    std::ranges::copy(std::views::keys(members.rows()), std::back_inserter(all));
    std::ranges::copy(std::views::keys(peers.all()), std::back_inserter(all));
    std::erase_if(all, [&](node_id node) { return node == members.self() || !members.is_listed(node); });
    std::ranges::sort(all);
    all.erase(std::ranges::unique(all).begin(), all.end());
    return all;
}

std::uint64_t earliest_time(const peer_table& peers, const member_list& members,
                            std::uint64_t known_peer::* time) noexcept {
    return lowest_of(peers, members, time);
}

} // namespace phoenix::replication
