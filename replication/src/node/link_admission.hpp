// The node's side of admission: the terms that it offers in a handshake, and the refusals that keep it from opening.
//
// transport/admission.hpp compares the terms of two nodes. With a Raft-managed member list, an admitted link is also held
// back until the member_source opens it. Use the class only on the loop's thread.
#pragma once

#include "cluster/member_source.hpp"
#include "node/backup/restoration.hpp"
#include "shard/shard.hpp"
#include "transport/mesh.hpp"

#include <cstdint>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

class link_admission {
public:
    /// The parts of the node. They must outlive this object.
    struct context {
        net::loop& loop;
        const shard& ordinary;
        member_list& list;
        const mesh& sessions;
        const restoration& restore;
        /// Null unless the member list is Raft-managed.
        member_source* const& source;
        /// True if the node has restored members or changes from its disk.
        const bool& has_past;
    };

    link_admission(const context& node, const node_options& options);

    // --- These implement the functions of mesh_handler that have the same names.

    [[nodiscard]] cluster_origin origin() const {
        return {source_ != nullptr ? source_->list_id() : peers_list_id_, list_.foundings()};
    }

    void join_origin(const cluster_origin& theirs, node_id node);
    [[nodiscard]] codec::admission_terms terms_for(node_id node, handshake::side side,
                                                   bool expects_peers) const;
    [[nodiscard]] std::vector<codec::data_format> offered_formats() const;
    /// Returns true if obstacle() has changed.
    [[nodiscard]] bool mismatched(const greeting& met, const std::string& address);

    // --- Links to members.

    /// Records a peer that has passed all checks. Returns true if its link must be held back.
    [[nodiscard]] bool accept(const session_peer& peer) noexcept;

    void hold_back(link_id link) { held_back_.insert(link); }

    /// Returns false if the link was not held back.
    bool release(link_id link) noexcept { return held_back_.erase(link) > 0; }

    [[nodiscard]] bool is_held_back(link_id link) const noexcept { return held_back_.contains(link); }

    [[nodiscard]] bool is_node_held_back(node_id node) const noexcept;

    /// An ack shows that its sender has accepted this node.
    void ack_received(node_id from) noexcept { refused_by_ = refused_by_ == from ? node_id() : refused_by_; }

    void link_down(const session_peer& peer) noexcept;

    /// Returns the refusal that keeps this node loading; empty if there is none.
    [[nodiscard]] std::string obstacle() const;

    /// Returns the time at which obstacle() lapses by itself.
    [[nodiscard]] net::monotonic_time next_tick() const noexcept {
        return mismatch_ends_ > loop_.now() ? mismatch_ends_ : net::no_deadline;
    }

private:
    [[nodiscard]] const crdt::replica_id& self() const noexcept { return shard_.self(); }

    /// See codec::admission_terms::is_established.
    [[nodiscard]] bool is_established() const noexcept;
    /// True if a node's refusal of this one suggests that the cluster is on that node's side.
    [[nodiscard]] bool has_weight(node_id refuser) const;

    net::loop& loop_;
    const shard& shard_;
    member_list& list_;
    const mesh& mesh_;
    const restoration& restore_;
    member_source* const& source_;
    const bool& has_past_;
    const std::string shared_settings_;
    const bool admits_restrictive_nodes_;
    /// Without `source_`: the list of the first peer that had one. Otherwise, this node could bridge two clusters.
    std::uint64_t peers_list_id_ = 0;
    /// The last refusal that keeps this node loading, and the time at which it lapses unless it is repeated.
    std::string mismatch_;
    net::monotonic_time mismatch_ends_{};
    /// The links that `source_` has not opened yet.
    std::set<link_id> held_back_;
    /// Without `source_`: the last node that has refused this one as a non-member, until it accepts a link; else 0.
    node_id refused_by_ = 0;
};

} // namespace phoenix::replication::detail
