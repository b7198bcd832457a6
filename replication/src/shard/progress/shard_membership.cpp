#include "shard/progress/shard_membership.hpp"

#include <algorithm>
#include <functional>
#include <iterator>
#include <limits>
#include <ranges>

namespace phoenix::replication {

void shard_membership::set_phase(codec::node_phase phase) noexcept {
    phase_ = phase;
    has_opened_ = phase == codec::node_phase::open || (has_opened_ && phase != codec::node_phase::loading);
}

bool shard_membership::knows_members() const {
    return members_.is_cluster() ? members_.number() != 0 : has_opened_;
}

bool shard_membership::is_counted(node_id node) const noexcept {
    return node != members_.self() && !codec::is_guest(node) && members_.is_known(node);
}

std::vector<node_id> shard_membership::other_nodes() const {
    std::vector<node_id> all;
    std::ranges::copy(std::views::keys(members_.rows()), std::back_inserter(all));
    std::ranges::copy(std::views::keys(peers_.all()), std::back_inserter(all));
    std::erase_if(all, [this](node_id node) { return !is_counted(node); });
    std::ranges::sort(all);
    all.erase(std::ranges::unique(all).begin(), all.end());
    return all;
}

std::uint64_t shard_membership::incarnation_of(node_id node) const noexcept {
    const known_peer* const known = peers_.find(node);
    return known != nullptr ? known->replica.incarnation : 0;
}

bool shard_membership::has_joined(node_id node, const batch_vector& batches) const noexcept {
    const known_peer* const known = find_latest(node);
    return known != nullptr && batches.leq(known->has);
}

bool shard_membership::is_linked(node_id node) const noexcept {
    const known_peer* const known = peers_.find(node);
    return known != nullptr && known->links > 0;
}

bool shard_membership::has_later_row(const crdt::replica_id& process) const noexcept {
    const auto row = members_.rows().find(process.node);
    return row != members_.rows().end() && row->second.incarnation > process.incarnation;
}

bool shard_membership::is_replaced(const crdt::replica_id& process) const noexcept {
    return incarnation_of(process.node) > process.incarnation || has_later_row(process);
}

const known_peer* shard_membership::find_latest(node_id node) const noexcept {
    // Only the member list shows a restart until the new process is linked.
    const known_peer* const known = peers_.find(node);
    return known != nullptr && !has_later_row(known->replica) ? known : nullptr;
}

bool shard_membership::has_applied_all(node_id node, std::uint64_t awaited) const noexcept {
    const auto found = members_.rows().find(node);
    const auto is_missing = [&](std::uint64_t skipped) {
        const object_type* const type = objects_.types().find(skipped);
        const std::vector<std::uint64_t>& known = found->second.types;
        return type != nullptr && (std::ranges::binary_search(known, skipped) ||
                                   ((awaited == 0 || awaited == type->id()) &&
                                    !std::ranges::binary_search(known, type->previous_id())));
    };
    return found == members_.rows().end() || std::ranges::none_of(found->second.skipped, is_missing);
}

template <class Value>
std::uint64_t shard_membership::lowest_of(Value value) const noexcept {
    const auto has_silent = [&](const auto& ascending) {
        auto next = peers_.all().begin();
        return std::ranges::any_of(ascending, [&](node_id node) {
            next = std::find_if(next, peers_.all().end(),
                                [node](const auto& each) { return each.first >= node; });
            return (next == peers_.all().end() || next->first != node) && is_counted(node);
        });
    };
    if (has_silent(std::views::keys(members_.rows()))) {
        return 0;
    }
    std::uint64_t lowest = std::numeric_limits<std::uint64_t>::max();
    for (const auto& [node, known] : peers_.all()) {
        const std::uint64_t own = has_later_row(known.replica) ? 0 : std::invoke(value, known);
        if (own < lowest && is_counted(node)) {
            lowest = own;
        }
    }
    return lowest;
}

std::uint64_t shard_membership::held_by_members(const crdt::replica_id& origin) const noexcept {
    // An absent member may have crashed, and lost the last batches that it had reported.
    return lowest_of([&](const known_peer& each) { return each.links > 0 ? each.has.at(origin) : 0; });
}

std::uint64_t shard_membership::earliest_time(std::uint64_t known_peer::* time) const noexcept {
    return lowest_of(time);
}

} // namespace phoenix::replication
