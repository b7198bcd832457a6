#include <phoenix/replication/keyspace/rendezvous.hpp>

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/core/identity.hpp>

#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <utility>

namespace phoenix::replication::placement {

std::uint64_t space_id(const std::string& name) {
    return crdt::bytes_hash(name);
}

std::uint32_t shard_of(std::string_view key, std::uint32_t shards) noexcept {
    return static_cast<std::uint32_t>(crdt::hash_bytes(key_bytes_of(key)) % shards);
}

std::uint64_t score_of(std::uint64_t space, std::uint32_t shard, node_id node) noexcept {
    const std::array<std::uint64_t, 3> words{space, shard, node};
    return crdt::hash_bytes(std::as_bytes(std::span(words)));
}

std::vector<node_id> replicas_of(std::uint64_t space, std::uint32_t shard, std::span<const node_id> members,
                                 std::size_t factor, std::span<const std::uint64_t> zones) {
    struct candidate {
        std::pair<std::uint64_t, node_id> score;
        std::uint64_t zone = 0;
        /// The number of members in the same zone that have higher scores.
        std::size_t rank = 0;
    };

    std::vector<candidate> all;
    all.reserve(members.size());
    for (const node_id node : members) {
        all.push_back({{score_of(space, shard, node), node}, zones.empty() ? 0 : zones[all.size()]});
    }
    std::ranges::sort(all, std::greater<>(), &candidate::score);
    std::map<std::uint64_t, std::size_t> ranks;
    for (candidate& each : all) {
        each.rank = each.zone != 0 ? ranks[each.zone]++ : 0;
    }
    std::ranges::sort(all, [](const candidate& a, const candidate& b) {
        return a.rank != b.rank ? a.rank < b.rank : a.score > b.score;
    });
    std::vector<node_id> replicas;
    for (const candidate& each : std::span(all).first(std::min(factor, all.size()))) {
        replicas.push_back(each.score.second);
    }
    std::ranges::sort(replicas);
    return replicas;
}

} // namespace phoenix::replication::placement
