// Connects the addresses that a node dials with its member list, and says which peers the node still waits for.
//
// Use the class only on the loop's thread.
#pragma once

#include "node/link_admission.hpp"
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
    peer_directory(const shard& ordinary, member_exchange& members, mesh& sessions,
                   const link_admission& admission, const node_options& options) noexcept
        : shard_(ordinary), members_(members), list_(members.list()), mesh_(sessions), admission_(admission),
          initial_members_(options.bootstrap_expect) {}

    /// Must be called when a target or a session has changed.
    void invalidate() noexcept { targets_.reset(); }

    /// Sets codec::member::is_named for the members that have answered at a dialled address.
    void mark_named_members();
    /// Announces this node's address, and lets the mesh dial the other members, unless this node `stays_out`.
    void update_routes(bool stays_out);

    /// Returns the number of other nodes that this node dials. An address that has never answered counts as one node.
    [[nodiscard]] std::size_t named_nodes() const;

    // --- These implement the functions of shard_host that have the same names.

    [[nodiscard]] named_peers expected_peers() const;
    [[nodiscard]] std::string unheard_peers() const;
    [[nodiscard]] bool expects_peers() const;

private:
    [[nodiscard]] const crdt::replica_id& self() const noexcept { return shard_.self(); }

    /// Returns mesh::targets(), which is too slow for each turn. Valid until invalidate().
    [[nodiscard]] const std::vector<target_status>& targets() const;

    const shard& shard_;
    member_exchange& members_;
    const member_list& list_;
    mesh& mesh_;
    const link_admission& admission_;
    /// See node_options::bootstrap_expect.
    const std::size_t initial_members_;
    mutable std::optional<std::vector<target_status>> targets_;
};

} // namespace phoenix::replication::detail
