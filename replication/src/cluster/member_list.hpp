// The known nodes, the object types that each of them supports, and which of them are members.
//
//   member_list nodes(self);
//   nodes.merge(row);                               // from a peer
//   nodes.adopt(list);                              // from the founder, or from Raft
//   if (const node_id node = nodes.find_without(type)) { ... }        // `node` does not know the type yet
//
// A node is *known* from its first link until it is removed. It exchanges data, and garbage collection waits for it. New
// types are used only once every known node supports them, whether it is linked or not. A node whose types are unknown is
// assumed to support all types. Each row describes one node. Rows form a lattice: nodes that have received the same rows,
// in any order, know the same nodes. A long absence alone never removes a node.
//
// The *members* are those of the numbered list (list_exchange.hpp). Only they count for majorities, hold shards and vote.
// Without such a list, as among the copies of a placed shard, all known nodes are members.
//
// A *guest* has a row, too, and is known from its loan until it is banned (node/guest_registry.hpp). It is never a
// member, and barriers do not wait for it. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/generated/membership.hpp>
#include <phoenix/codec/detail/list_messages.hpp>
#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/crdt/replica.hpp>

#include "base/change_log.hpp"
#include "cluster/closing_ledger.hpp"
#include "cluster/format_catalog.hpp"

#include <cstdint>
#include <map>
#include <ranges>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

/// Guests leave barriers and repairs to their links with members, so that these costs do not grow with their square.
[[nodiscard]] constexpr bool are_both_guests(node_id one, node_id other) noexcept {
    return codec::is_guest(one) && codec::is_guest(other);
}

class member_list {
public:
    using row_range = std::ranges::subrange<std::map<node_id, codec::member>::const_iterator>;

    explicit member_list(node_id self) noexcept : self_(self) {}

    /// Returns a list for the nodes that may have a copy of a placed shard. It shares the formats of `cluster`, which
    /// must outlive it.
    [[nodiscard]] static member_list of_shard(member_list& cluster) {
        member_list made(cluster.self());
        made.cluster_ = &cluster;
        return made;
    }

    /// False for the list of a placed shard.
    [[nodiscard]] bool is_cluster() const noexcept { return cluster_ == nullptr; }

    /// The list of the whole cluster, which may be this one.
    [[nodiscard]] const member_list& cluster() const noexcept { return is_cluster() ? *this : *cluster_; }

    /// Joins a row. Returns true if it contained anything new.
    bool merge(const codec::member& row);

    /// Removes a node without banning it, which suffices for the list of a placed shard. Returns false if the node is the
    /// local one, is unknown, or was already removed.
    bool remove_member(node_id node);

    /// Lists a removed node again, unless it is another one, and is banned.
    void restore(node_id node);

    /// Replaces the members, which need not include the local node. Bans the nodes that the list has removed.
    void adopt(const codec::raft_member_list& list);

    /// The number of the adopted list; 0 until the cluster is founded.
    [[nodiscard]] std::uint64_t number() const noexcept { return number_; }

    /// See codec::list_status::generation.
    [[nodiscard]] std::uint64_t generation() const noexcept { return generation_; }

    /// Records the generation that a process has announced last; 0 while that is unknown.
    void set_generation_of(const crdt::replica_id& process, std::uint64_t generation);

    /// True if the answers of a process count for the majorities of this node.
    [[nodiscard]] bool shares_generation(const crdt::replica_id& process) const noexcept;

    /// The number of changes in the results of that function.
    [[nodiscard]] std::uint64_t generation_changes() const noexcept { return generation_changes_; }

    /// The id of the local node.
    [[nodiscard]] node_id self() const noexcept { return self_; }

    /// False only if the node was removed. A node without a row may be known to others.
    [[nodiscard]] bool is_known(node_id node) const noexcept;

    [[nodiscard]] bool is_member(node_id node) const noexcept;

    /// Returns the ids of the members, ascending.
    [[nodiscard]] std::vector<node_id> member_ids() const;

    /// True if the node was removed, and is not known to have started with new data since.
    [[nodiscard]] bool is_banned(node_id node) const noexcept;

    /// Returns the processes of the known guests, ascending.
    [[nodiscard]] std::vector<crdt::replica_id> guests() const;
    [[nodiscard]] bool has_guest(const crdt::replica_id& process) const noexcept;
    /// The rows of all ids that were ever lent.
    [[nodiscard]] row_range guest_rows() const noexcept;

    /// True if a majority remains without the members in `absent`, which must be ascending.
    [[nodiscard]] bool is_majority_without(const std::vector<node_id>& absent) const;

    /// Returns a known node that does not know a type; 0 if there is none.
    [[nodiscard]] node_id find_without(std::uint64_t type) const noexcept;

    /// Returns the nodes outside `heard` (ascending) if they may be the only ones with a write that a majority has
    /// confirmed; otherwise none. The majority may have included nodes that have lost the write since:
    /// those that codec::member::may_lack_writes(), and `doubted`, which need not be a member.
    [[nodiscard]] std::vector<node_id> find_sole_holders(const std::vector<node_id>& heard,
                                                         node_id doubted = {}) const;

    /// Returns a *view*: a hash of these nodes, which must be ascending, with their incarnations and listings. Never 0.
    [[nodiscard]] std::uint64_t view_of(const std::vector<node_id>& nodes) const noexcept;

    /// The number of times that a node was added, removed or restored, or got a later incarnation.
    [[nodiscard]] std::uint64_t arrivals() const noexcept { return arrivals_; }

    /// The same without guests.
    [[nodiscard]] std::uint64_t resident_arrivals() const noexcept { return arrivals_ - guest_arrivals_; }

    /// False if the types of `sender` are known, and no node has announced or skipped this type.
    [[nodiscard]] bool may_send(const crdt::replica_id& sender, std::uint64_t type) const noexcept;

    /// True if the types of a node are known, and do not include this one.
    [[nodiscard]] bool lacks_type(node_id node, std::uint64_t type) const noexcept;

    /// False if `from` has skipped objects or changes of a type that `to` knows. A state transfer between them would
    /// then be incomplete.
    [[nodiscard]] bool has_all_for(node_id from, node_id to) const noexcept;

    /// True if a node, or any known node, has announced a format_mark.
    [[nodiscard]] bool has_mark(node_id node, std::uint64_t mark) const noexcept;
    [[nodiscard]] bool is_marked_by_any(std::uint64_t mark) const noexcept;

    /// False if some known nodes run releases that hash equal objects of this declared format differently.
    [[nodiscard]] bool hash_alike(std::string_view format) const;

    [[nodiscard]] format_catalog& formats() noexcept { return is_cluster() ? formats_ : cluster_->formats_; }

    [[nodiscard]] const format_catalog& formats() const noexcept { return cluster().formats_; }

    /// The closings among these members. They are saved with the rows.
    [[nodiscard]] closing_ledger& closings() noexcept { return closings_; }

    [[nodiscard]] const closing_ledger& closings() const noexcept { return closings_; }

    /// Records that this copy has missed a closing. That concerns the whole node, whose directory is from the past.
    void mark_outdated() noexcept { (is_cluster() ? *this : *cluster_).is_outdated_ = true; }

    [[nodiscard]] bool is_outdated() const noexcept { return cluster().is_outdated_; }

    [[nodiscard]] const std::map<node_id, codec::member>& rows() const noexcept { return rows_; }

    [[nodiscard]] const change_log<node_id>& changes() const noexcept { return changes_; }

private:
    void check() const noexcept;

    node_id self_;
    member_list* cluster_ = nullptr;
    /// The members of the adopted list, ascending.
    std::vector<node_id> members_;
    std::map<node_id, codec::member> rows_;
    format_catalog formats_;
    closing_ledger closings_;
    bool is_outdated_ = false;
    change_log<node_id> changes_;
    std::uint64_t arrivals_ = 0;
    std::uint64_t guest_arrivals_ = 0;
    std::uint64_t number_ = 0;
    std::uint64_t generation_ = 0;
    /// For each node, its latest process that was linked, and the generation of that process.
    std::map<node_id, std::pair<std::uint64_t, std::uint64_t>> generations_;
    std::uint64_t generation_changes_ = 0;
};

} // namespace phoenix::replication
