// Bounds the memory that absent members can pin.
//
//   absences.recheck();                             // the links or the members have changed
//   const net::monotonic_time due = absences.serve(now, out);
//
// Expired and removed data stays in memory until all members have confirmed it. Once that data exceeds its bound
// (gc_options::pinned_bytes_max) in all shards of the node together, the cluster's monitor requests a barrier, whose
// answers name the members to which each node has no link. If the nodes that answer are a majority, they *exclude* the
// members that none of them can reach: expiry and garbage collection no longer wait for these. An excluded node remains
// a member, and its first link ends the exclusion. Without a majority, or with
// absence_policy::refuse_writes, the node refuses writes instead. A member must have been away for `absence_min`, but
// when memory is short, neither that time nor the bound need be reached.
//
// The monitor of a placed shard takes no vote: it follows the cluster's exclusions, even if its copy is the only one
// left. Two majorities of the cluster need not share a copy, though, so two copies could go on without each other in
// turn, and bring back what the other has removed. Two rules prevent that (tests/models/absence.py):
//
// 1. A copy follows an exclusion only after a barrier of the cluster. A majority then knows of the exclusion, and this
//    node knows whether it was excluded itself.
// 2. A copy that is new, or whose node was excluded or removed, excludes nobody until it has caught up with the other
//    copies. If it cannot, its shard refuses writes once memory is short, or above the bound if there is no limit.
//
// Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/status.hpp>

#include "cluster/member_exchange.hpp"
#include "shard/gc/memory_census.hpp"
#include "shard/progress/barriers.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

class absence_monitor {
public:
    /// The arguments must outlive the monitor.
    absence_monitor(object_store& objects, ack_exchange& acks, member_exchange& exchange, barriers& rounds,
                    memory_census& census, const gc_options& options) noexcept
        : objects_(objects), acks_(acks), exchange_(exchange), members_(exchange.list()), barriers_(rounds),
          census_(census), options_(options) {}

    /// Holds expiry back while this node dials more nodes than it has ever heard of, within the bound on pinned data.
    /// Call it after reading the disk: such a node may have joined meanwhile, and be the only one that has a renewal.
    /// `named_nodes` returns the number of other nodes that the configured peers may stand for.
    void await_unknown_nodes(std::function<std::size_t()> named_nodes) noexcept;

    /// Makes this the monitor of a placed shard. `cluster` must outlive it.
    void follow(absence_monitor& cluster) noexcept { cluster_ = &cluster; }

    /// Sets the linked nodes that have no data of this placed shard, such as former replicas. The cluster never excludes
    /// a linked node, so above the bound, the shard goes on without these by itself.
    void set_nodes_without_data(std::vector<node_id> nodes) noexcept { without_data_ = std::move(nodes); }

    /// True if this copy of a placed shard may go on without other copies (rule 2).
    [[nodiscard]] bool has_caught_up() const;
    /// The same for the copy on another node, as far as this one knows.
    [[nodiscard]] bool has_caught_up(node_id node) const;

    /// Makes the next serve() look for absent members.
    void recheck() noexcept { check_due_ = {}; }

    /// Does a small part of the work. Returns the latest time for the next call.
    net::monotonic_time serve(net::monotonic_time now, protocol_output& out);

    /// Starts over, and lets the node accept writes.
    void reset() noexcept;

    /// The ids of the absent members that are not excluded, ascending.
    [[nodiscard]] std::vector<node_id> absent() const;

    /// Continues the census, even if no member is absent. Returns true if the pinned data takes too much memory.
    [[nodiscard]] bool measure_excess(net::monotonic_time now);

    /// True if the pinned data calls for an exclusion, and a majority is within reach.
    [[nodiscard]] bool needs_exclusion() const noexcept { return needs_exclusion_; }

    void describe(net::monotonic_time now, gc_status& status) const;

    /// The node's gc_options::pinned_bytes_max, which follows its memory limit.
    [[nodiscard]] std::size_t pinned_bytes_max() const noexcept {
        return (cluster_ != nullptr ? *cluster_ : *this).options_.pinned_bytes_max;
    }

private:
    /// A barrier that shows something only as long as a counter of the cluster's list has the value `subject`.
    struct evidence {
        std::uint64_t subject = 0;
        std::uint64_t request = 0;
        bool is_second = false;
    };

    void check_unknown_nodes(protocol_output& out);
    void find_absent(net::monotonic_time now);
    void judge(net::monotonic_time now, protocol_output& out);
    /// True if this shard has pinned data, and that of the node exceeds the bound.
    [[nodiscard]] bool is_above_bound();
    [[nodiscard]] bool is_above_bound(std::size_t pinned);
    /// Returns the size of the node's pinned data, and of the changes that its placed shards keep for absent copies.
    [[nodiscard]] std::size_t kept_bytes() const noexcept;
    [[nodiscard]] bool is_short_of_memory() const;
    void refuse_writes(std::string_view obstacle, protocol_output& out);

    // --- Only for the cluster.

    [[nodiscard]] bool has_majority() const;
    void count_answers(net::monotonic_time now, protocol_output& out);
    /// True if shards may follow the present exclusions. Otherwise, requests the barrier that this takes.
    [[nodiscard]] bool confirm_exclusions();

    // --- Only for a placed shard.

    /// Returns the value of codec::member::caught_up that allows a node's copy to exclude members.
    [[nodiscard]] std::uint32_t required_catch_up(node_id node) const;
    /// True if the answers to a barrier have brought all removals that any copy may have collected.
    [[nodiscard]] bool has_heard_of_all_removals(std::uint64_t request) const;
    void catch_up();
    /// Excludes the absent members that this copy may go on without. Returns true if the others may follow soon.
    [[nodiscard]] bool follow_cluster(net::monotonic_time now, bool is_needed);

    object_store& objects_;
    ack_exchange& acks_;
    member_exchange& exchange_;
    const member_list& members_;
    barriers& barriers_;
    memory_census& census_;
    const gc_options& options_;
    /// Null unless this is the monitor of a placed shard.
    absence_monitor* cluster_ = nullptr;
    std::vector<node_id> without_data_;
    /// The barrier of confirm_exclusions(), or of catch_up().
    evidence evidence_;
    /// Set only while expiry waits for unknown nodes.
    std::function<std::size_t()> named_nodes_;
    /// The absent members that are not excluded, and the times at which their absences began.
    std::map<node_id, net::monotonic_time> absent_;
    net::monotonic_time check_due_{};
    /// While memory is short, a tick from this time on makes a check that is planned for later.
    net::monotonic_time hurried_check_due_{};
    /// The time since which the pinned data has exceeded its bound.
    net::monotonic_time exceeded_since_ = net::no_deadline;
    /// The barrier whose answers are awaited; 0 if none.
    std::uint64_t request_ = 0;
    bool needs_exclusion_ = false;
    bool is_refusing_ = false;
};

} // namespace phoenix::replication
