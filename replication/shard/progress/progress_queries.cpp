#include <phoenix/replication/shard/progress/progress_queries.hpp>

#include <algorithm>
#include <iterator>
#include <limits>
#include <ranges>

namespace phoenix::replication {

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

bool is_held_by_members(const peer_table& peers, const member_list& members, const crdt::replica_id& origin,
                        std::uint64_t number) noexcept {
    const auto holds = [&](node_id node) {
        const known_peer* const known = peers.find(node);
        return node == members.self() || !members.is_listed(node) ||
               (known != nullptr && known->has.at(origin) >= number);
    };
    const auto row_holds = [&](const auto& row) {
        return holds(node_id(row.first));
    };
    // A member may be configured, known from the member list, or known from acks.
    return std::ranges::all_of(members.configured(), holds) &&
           std::ranges::all_of(members.rows(), row_holds) && std::ranges::all_of(peers.all(), row_holds);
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

std::vector<node_id> awaited_members(const peer_table& peers, const member_list& members) {
    std::vector<node_id> all = other_members(peers, members);
    std::erase_if(all, [&](node_id node) { return std::ranges::binary_search(members.excluded(), node); });
    return all;
}

std::uint64_t held_in_every_majority(const peer_table& peers, const member_list& members,
                                     const crdt::replica_id& origin) {
    std::vector<std::uint64_t> numbers;
    for (const node_id node : members.electorate()) {
        if (const known_peer* const known = peers.find(node); node != members.self()) {
            numbers.push_back(known != nullptr ? known->has.at(origin) : 0);
        }
    }
    // The worst majority consists of the nodes that have the least.
    std::ranges::sort(numbers);
    const std::size_t best = members.electorate().size() / 2;
    return best < numbers.size() ? numbers[best] : std::numeric_limits<std::uint64_t>::max();
}

std::uint64_t earliest_time(const peer_table& peers, const member_list& members,
                            std::uint64_t known_peer::* time) noexcept {
    std::uint64_t earliest = std::numeric_limits<std::uint64_t>::max();
    const auto include = [&](node_id node) {
        if (node != members.self() && members.is_awaited(node)) {
            const known_peer* const known = peers.find(node);
            earliest = std::min(earliest, known != nullptr ? known->*time : 0);
        }
    };
    std::ranges::for_each(members.configured(), include);
    std::ranges::for_each(std::views::keys(peers.all()), include);
    std::ranges::for_each(std::views::keys(members.rows()), include);
    return earliest;
}

} // namespace phoenix::replication
