#include <phoenix/replication/keyspace/rendezvous.hpp>

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/core/identity.hpp>

#include <algorithm>
#include <array>
#include <functional>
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
                                 std::size_t factor) {
    std::vector<std::pair<std::uint64_t, node_id>> scored;
    scored.reserve(members.size());
    for (const node_id node : members) {
        scored.emplace_back(score_of(space, shard, node), node);
    }
    std::ranges::sort(scored, std::greater<>());
    std::vector<node_id> replicas;
    for (const auto& [score, node] : std::span(scored).first(std::min(factor, scored.size()))) {
        replicas.push_back(node);
    }
    std::ranges::sort(replicas);
    return replicas;
}

} // namespace phoenix::replication::placement
