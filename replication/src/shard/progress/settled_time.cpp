#include "shard/progress/settled_time.hpp"

#include <algorithm>
#include <vector>

namespace phoenix::replication {

std::uint64_t settled_time::here() const noexcept {
    // A node does not know all other nodes until it has finished loading.
    return others_.has_opened() && !objects_.is_time_provisional()
               ? std::min(objects_.wall_time(), others_.earliest_time(&known_peer::joined_us))
               : 0;
}

std::uint64_t settled_time::stable() const noexcept {
    return std::min(here(), others_.earliest_time(&known_peer::stable_us));
}

std::uint64_t settled_time::overlap() const {
    if (!others_.has_opened() || objects_.is_time_provisional()) {
        return 0;
    }
    const member_list& members = others_.members();
    const std::uint64_t now = objects_.wall_time();
    std::vector<node_id> nodes = others_.other_members();
    if (members.is_member(members.self())) {
        nodes.push_back(members.self());
    }
    std::vector<std::uint64_t> times;
    for (const node_id node : nodes) {
        const auto row = members.rows().find(node);
        // Only the counted copies of a placed shard confirm writes (keyspace/shard_quorum.hpp).
        if (!members.is_cluster() && row != members.rows().end() && row->second.standing.step % 4 == 0) {
            continue;
        }
        // An emptied copy may have been part of the majority, and has forgotten that.
        const bool is_emptied =
            members.is_cluster() && row != members.rows().end() && row->second.may_lack_writes();
        const known_peer* const known = others_.find_latest(node);
        const std::uint64_t time = node == members.self() ? now : known != nullptr ? known->joined_us : 0;
        times.push_back(is_emptied ? 0 : std::min(time, now));
    }
    std::ranges::sort(times);
    return times.empty() ? 0 : times[times.size() / 2];
}

bool settled_time::reaches_half() const {
    const std::vector<node_id> nodes = others_.other_members();
    const auto linked = static_cast<std::size_t>(
        std::ranges::count_if(nodes, [this](node_id node) { return others_.is_linked(node); }));
    const std::size_t own = others_.members().is_member(others_.members().self()) ? 1 : 0;
    return 2 * (linked + own) >= nodes.size() + own;
}

} // namespace phoenix::replication
