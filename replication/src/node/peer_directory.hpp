// Connects the addresses that a node dials with its member list, and says which peers the node still waits for.
//
// Use the class only on the loop's thread.
#pragma once

#include <phoenix/codec/detail/list_messages.hpp>

#include "shard/shard.hpp"
#include "transport/mesh.hpp"

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

class peer_directory {
public:
    /// The references must outlive this object.
    peer_directory(const shard& ordinary, member_exchange& members, mesh& sessions) noexcept
        : shard_(ordinary), members_(members), list_(members.list()), mesh_(sessions) {}

    /// Must be called when a target or a session has changed.
    void invalidate() noexcept { targets_.reset(); }

    /// Announces this node's address, and lets the mesh dial the other members, unless this node `stays_out`.
    void update_routes(bool stays_out);

    /// Returns the number of other nodes that this node dials. An address that has never answered counts as one node.
    [[nodiscard]] std::size_t named_nodes() const;

    /// See shard_host::expected_peers().
    [[nodiscard]] named_peers expected_peers() const;

    /// Names the dialled addresses at which no other node answers; empty if there are none.
    [[nodiscard]] std::string silent_peers() const;

    /// True if this node may be dialling another one.
    [[nodiscard]] bool expects_peers() const;

    /// See member_host::describe_dialling().
    void describe_dialling(node_id peer, codec::list_status& into) const;

private:
    [[nodiscard]] const crdt::replica_id& self() const noexcept { return shard_.self(); }

    /// Returns mesh::targets(), which is too slow for each turn. Valid until invalidate().
    [[nodiscard]] const std::vector<target_status>& targets() const;

    const shard& shard_;
    member_exchange& members_;
    const member_list& list_;
    mesh& mesh_;
    mutable std::optional<std::vector<target_status>> targets_;
};

} // namespace phoenix::replication::detail
