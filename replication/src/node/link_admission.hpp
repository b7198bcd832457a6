// The node's side of admission: the terms that it offers in a handshake, and the refusals that keep it from opening.
//
// transport/admission.hpp compares the terms of two nodes.  Use the class only on the loop's thread.
#pragma once

#include "node/backup/restoration.hpp"
#include "node/cluster_identity.hpp"
#include "shard/shard.hpp"
#include "transport/mesh.hpp"

#include <cstdint>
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
        const cluster_identity& identity;
        /// True if the node has restored members or changes from its disk.
        const bool& has_past;
    };

    link_admission(const context& node, const node_options& options);

    // --- These implement the functions of mesh_handler that have the same names.

    [[nodiscard]] codec::admission_terms terms_for(node_id node, handshake::side side,
                                                   bool expects_peers) const;
    [[nodiscard]] std::vector<codec::data_format> offered_formats() const;
    /// Returns true if obstacle() has changed.
    [[nodiscard]] bool mismatched(const greeting& met, const std::string& address);

    /// Records that a peer has passed all checks.
    void accept() noexcept { mismatch_ends_ = {}; }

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
    const cluster_identity& identity_;
    const bool& has_past_;
    const std::string shared_settings_;
    const bool admits_restrictive_nodes_;
    /// The last refusal that keeps this node loading, and the time at which it lapses unless it is repeated.
    std::string mismatch_;
    net::monotonic_time mismatch_ends_{};
};

} // namespace phoenix::replication::detail
