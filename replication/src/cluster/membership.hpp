// A node's knowledge of the other nodes, for all of its protocols. Implemented by shard_membership. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/codec/detail/session_messages.hpp>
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

    /// False until the cluster is founded. For a placed shard, false while the copy is loading.
    [[nodiscard]] virtual bool knows_members() const = 0;

    /// True once this node has finished loading. Stays false if the node stops while it is loading.
    [[nodiscard]] virtual bool has_opened() const noexcept = 0;

    /// Returns the ids of all other known nodes (member_list.hpp) but the guests, ascending.
    [[nodiscard]] virtual std::vector<node_id> other_nodes() const = 0;

    /// Like other_nodes(), but includes this node unless it is a guest.
    [[nodiscard]] std::vector<node_id> all_nodes() const {
        std::vector<node_id> all = other_nodes();
        if (!codec::is_guest(members().self())) {
            all.insert(std::ranges::lower_bound(all, members().self()), members().self());
        }
        return all;
    }

    /// Returns a value that changes whenever the members, phase() or knows_members() do.
    [[nodiscard]] version_type version() const {
        return {members().changes().count(), members().number(), known_nodes(), phase(), knows_members()};
    }

    /// Returns the ids of the other members, ascending.
    [[nodiscard]] std::vector<node_id> other_members() const {
        std::vector<node_id> all = other_nodes();
        std::erase_if(all, [this](node_id node) { return !members().is_member(node); });
        return all;
    }

    /// Returns the latest incarnation of another node that has been linked; 0 if there is none.
    [[nodiscard]] virtual std::uint64_t incarnation_of(node_id node) const noexcept = 0;

    /// True if another node has acknowledged all of these batches.
    [[nodiscard]] virtual bool has_joined(node_id node, const batch_vector& batches) const noexcept = 0;
};

} // namespace phoenix::replication
