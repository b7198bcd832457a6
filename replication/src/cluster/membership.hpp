// A node's knowledge of the other nodes, for all of its protocols. Implemented by shard_membership. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/crdt/replica.hpp>

#include "base/batch_vector.hpp"
#include "cluster/member_list.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <tuple>

namespace phoenix::replication {

class membership {
public:
    using version_type = std::tuple<std::uint64_t, std::uint64_t, std::size_t, codec::node_phase, bool>;

    virtual ~membership() = default;

    /// The batches that this node has joined.
    [[nodiscard]] virtual const batch_vector& joined() const noexcept = 0;

    /// The phase of this node.
    [[nodiscard]] virtual codec::node_phase phase() const noexcept = 0;

    /// The number of other nodes that have had a link to this process.
    [[nodiscard]] virtual std::size_t known_nodes() const noexcept = 0;

    /// The members, and what each of them supports.
    [[nodiscard]] virtual const member_list& members() const noexcept = 0;

    /// False while there may be members of which this node has not heard. Unless the members are configured or
    /// Raft-managed, this is so while the node is loading, and while it dials other nodes but has never met one.
    [[nodiscard]] virtual bool knows_members() const = 0;

    /// True once this node has finished loading. Stays false if the node stops while it is loading.
    [[nodiscard]] virtual bool has_opened() const noexcept = 0;

    /// Returns the ids of all other members, ascending.
    [[nodiscard]] virtual std::vector<node_id> other_members() const = 0;

    /// Returns the ids of the other members and of this node, ascending.
    [[nodiscard]] std::vector<node_id> members_and_self() const {
        std::vector<node_id> all = other_members();
        all.insert(std::ranges::lower_bound(all, members().self()), members().self());
        return all;
    }

    /// Returns a value that changes whenever the members, phase() or knows_members() do.
    [[nodiscard]] version_type version() const {
        return {members().changes().count(), members().number(), known_nodes(), phase(), knows_members()};
    }

    /// Returns the ids of the other members that count when majorities are computed, ascending.
    [[nodiscard]] std::vector<node_id> quorum_members() const {
        std::vector<node_id> all = other_members();
        std::erase_if(all, [this](node_id node) {
            return members().rows().contains(node) &&
                   !std::ranges::binary_search(members().electorate(), node);
        });
        return all;
    }

    /// Returns the latest incarnation of another node that has been linked; 0 if there is none.
    [[nodiscard]] virtual std::uint64_t incarnation_of(node_id node) const noexcept = 0;

    /// True if another node has acknowledged all of these batches.
    [[nodiscard]] virtual bool has_joined(node_id node, const batch_vector& batches) const noexcept = 0;
};

} // namespace phoenix::replication
