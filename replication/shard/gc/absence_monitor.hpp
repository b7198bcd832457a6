// Bounds the memory that absent members can pin.
//
//   absence_monitor absences(context, census);
//   absences.recheck();                             // the links or the members have changed
//   const net::monotonic_time due = absences.serve(now, out);
//
// Expired and removed data stays in memory until all members have confirmed it. Once that data exceeds its bound
// (gc_options::pinned_bytes_max), the monitor requests a barrier, whose answers name the members to which each
// node has no link. If the nodes that answer are a majority, they *exclude* the members that none of them can reach:
// expiry and garbage collection no longer wait for these. An excluded node remains a member, and its first link ends
// the exclusion. Without a majority, the node refuses writes instead. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/shard/gc/gc_context.hpp>
#include <phoenix/replication/shard/gc/gc_status.hpp>
#include <phoenix/replication/shard/gc/memory_census.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <utility>
#include <vector>

namespace phoenix::replication {

class absence_monitor {
public:
    absence_monitor(gc_context& context, memory_census& census) noexcept
        : context_(context), census_(census) {}

    /// Holds expiry back while this node dials more nodes than it has ever heard of, within the bound on pinned data.
    /// Call it after reading the disk: such a node may have joined meanwhile, and be the only one that has a renewal.
    /// `named_nodes` returns the number of other nodes that the configured peers may stand for.
    void await_unknown_nodes(std::function<std::size_t()> named_nodes) noexcept;

    /// The replicas of a placed shard exclude nobody while they are cut off from the majority of the cluster, which may
    /// have given the shard to other nodes.
    void set_in_minority(bool is_in_minority) noexcept { is_in_minority_ = is_in_minority; }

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

private:
    void check_unknown_nodes(protocol_output& out);
    void find_absent(net::monotonic_time now);
    void judge(net::monotonic_time now, protocol_output& out);
    [[nodiscard]] bool is_above_bound();
    [[nodiscard]] bool is_above_bound(std::size_t pinned);
    /// True if the changes that placed shards keep for absent copies take the pinned data above its bound.
    [[nodiscard]] bool keeps_too_many_changes();
    [[nodiscard]] bool is_short_of_memory() const;
    void count_answers(net::monotonic_time now, protocol_output& out);
    void refuse_writes(protocol_output& out);

    gc_context& context_;
    memory_census& census_;
    /// Set only while expiry waits for unknown nodes.
    std::function<std::size_t()> named_nodes_;
    /// The absent members that are not excluded, and the times at which their absences began.
    std::map<node_id, net::monotonic_time> absent_;
    net::monotonic_time check_due_{};
    /// The time since which the pinned data has exceeded its bound.
    net::monotonic_time exceeded_since_ = net::no_deadline;
    /// The barrier whose answers are awaited; 0 if none.
    std::uint64_t request_ = 0;
    bool needs_exclusion_ = false;
    bool is_refusing_ = false;
    bool is_in_minority_ = false;
};

} // namespace phoenix::replication
