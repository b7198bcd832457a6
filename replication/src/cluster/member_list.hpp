// The members of the cluster, and the object types that each of them supports.
//
//   member_list members(self, {});                  // every node ever heard of, until it is forgotten
//   members.merge(row);                             // from a peer
//   if (const node_id node = members.find_without(type)) { ... }      // `node` does not know the type yet
//
// New types are used only once every listed node supports them, whether it is linked or not. A node
// whose types are unknown is assumed to support all types.
//
// Each row describes one node. Rows form a lattice: nodes that have received the same rows, in any order, have
// equal lists. A long absence alone never removes a node. Once a Raft-managed list (list_exchange.hpp) is adopted, it
// alone decides who is a member. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/generated/membership.hpp>
#include <phoenix/codec/detail/list_messages.hpp>
#include <phoenix/crdt/replica.hpp>

#include "base/change_log.hpp"
#include "cluster/closing_ledger.hpp"
#include "cluster/format_catalog.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string_view>
#include <vector>

namespace phoenix::replication {

class member_list {
public:
    /// `configured` contains all members' ids. If it is empty, every known node is a member until it is forgotten.
    member_list(node_id self, std::vector<node_id> configured);

    /// Returns a list for the nodes that may have a copy of a placed shard. It shares the formats of `cluster`, which
    /// must outlive it.
    [[nodiscard]] static member_list of_shard(member_list& cluster) {
        member_list made(cluster.self(), {});
        made.cluster_ = &cluster;
        return made;
    }

    /// False for the list of a placed shard.
    [[nodiscard]] bool is_cluster() const noexcept { return cluster_ == nullptr; }

    /// The list of the whole cluster, which may be this one.
    [[nodiscard]] const member_list& cluster() const noexcept { return is_cluster() ? *this : *cluster_; }

    /// Joins a row. Returns true if it contained anything new.
    bool merge(const codec::member& row);

    /// Records in the local node's row that it takes part in a Raft group.
    void add_founding(codec::founding found);

    /// Returns codec::hello::foundings. Rows outlast their nodes' data, so two nodes of one cluster keep having a founding
    /// in common, even if the group is bootstrapped anew while one of them is away.
    [[nodiscard]] std::vector<codec::founding> foundings() const;

    /// Removes a node without banning it, which suffices for the list of a placed shard. Returns false if the members
    /// are configured or Raft-managed, or if the node is the local one, is unknown, or was already removed.
    bool remove_member(node_id node);

    /// Lists a removed node again, unless it is another one, and is banned.
    void restore(node_id node);

    /// Replaces the members by those of a Raft-managed list, which need not contain the local node.
    void adopt(const codec::raft_member_list& list);

    /// The number of the Raft-managed list; 0 if none was adopted.
    [[nodiscard]] std::uint64_t number() const noexcept { return number_; }

    /// The id of the local node.
    [[nodiscard]] node_id self() const noexcept { return self_; }

    [[nodiscard]] bool is_listed(node_id node) const noexcept;

    /// True if the node was removed, and is not known to have started with new data since.
    [[nodiscard]] bool is_banned(node_id node) const noexcept;

    /// The ids of the members that count when majorities are computed, ascending. Configured and Raft-managed members
    /// all count. Otherwise, a node that no other node names as a peer may only have passed through. Such nodes count only
    /// if fewer than three nodes are named, since they are then needed to tell a majority from a minority.
    [[nodiscard]] const std::vector<node_id>& electorate() const;

    /// True if a majority remains without the members in `absent`, which must be ascending.
    [[nodiscard]] bool is_majority_without(const std::vector<node_id>& absent) const;

    /// The ids of all members if they are configured or Raft-managed, ascending; otherwise empty.
    [[nodiscard]] const std::vector<node_id>& configured() const noexcept { return configured_; }

    /// Returns a listed node that does not know a type; 0 if there is none.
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

    /// False if the types of `sender` are known, and no node has announced or skipped this type.
    [[nodiscard]] bool may_send(const crdt::replica_id& sender, std::uint64_t type) const noexcept;

    /// True if the types of a node are known, and do not include this one.
    [[nodiscard]] bool lacks_type(node_id node, std::uint64_t type) const noexcept;

    /// False if `from` has skipped objects or changes of a type that `to` knows. A state transfer between them would
    /// then be incomplete.
    [[nodiscard]] bool has_all_for(node_id from, node_id to) const noexcept;

    /// True if a node, or any listed node, has announced a format_mark.
    [[nodiscard]] bool has_mark(node_id node, std::uint64_t mark) const noexcept;
    [[nodiscard]] bool is_marked_by_any(std::uint64_t mark) const noexcept;

    /// False if some listed nodes run releases that hash equal objects of this declared format differently.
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
    /// Ascending.
    std::vector<node_id> configured_;
    std::map<node_id, codec::member> rows_;
    format_catalog formats_;
    closing_ledger closings_;
    bool is_outdated_ = false;
    change_log<node_id> changes_;
    std::uint64_t arrivals_ = 0;
    std::uint64_t number_ = 0;
    /// The electorate as of this number of changes.
    mutable std::optional<std::uint64_t> electorate_changes_;
    mutable std::vector<node_id> electorate_;
};

} // namespace phoenix::replication
