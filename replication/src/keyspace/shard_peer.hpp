// A node's knowledge of the other copies of one shard.
#pragma once

#include <phoenix/codec/detail/keyspace_messages.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/protocol.hpp>

#include <cstdint>
#include <map>
#include <optional>
#include <utility>

namespace phoenix::replication::detail {

struct shard_peer {
    node_id node = 0;
    /// The last announcement in each direction.
    codec::announced_copy theirs = {};
    codec::announced_copy announced = {};
    /// This node's offer of a channel (shard_copy.hpp); 0 for none. A peer without a copy answers by repeating it.
    std::uint64_t offer = 0;
    /// The incarnation and the listing of the peer among the copy's members when such an answer was asked for.
    std::optional<std::pair<std::uint64_t, std::uint64_t>> asked_at = {};

    [[nodiscard]] bool has_copy() const noexcept { return theirs.stage >= codec::copy_stage::empty; }

    [[nodiscard]] bool has_data() const noexcept { return theirs.stage >= codec::copy_stage::loading; }

    [[nodiscard]] bool is_loaded_replica() const noexcept {
        return theirs.stage == codec::copy_stage::loaded && theirs.is_assigned;
    }
};

/// An entry for each link.
using shard_peers = std::map<link_id, shard_peer>;

} // namespace phoenix::replication::detail
