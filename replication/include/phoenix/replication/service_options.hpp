// Options of the Raft groups of a node.
#pragma once

#include <phoenix/codec/compression.hpp>
#include <phoenix/replication/log_options.hpp>
#include <phoenix/replication/raft_options.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>

namespace phoenix::replication::raft {

struct service_options {
    /// An existing directory, used only for the data of this node's groups. By default, the node creates the folder
    /// `raft` in node_options::directory when the first group is opened. Without either directory, groups live in
    /// memory.
    std::string directory = {};
    raft_options group = {};
    log_options log = {};

    /// The time for which all groups together apply entries in one turn of the loop. The last entry may exceed it.
    net::nanoseconds apply_turn_max = std::chrono::milliseconds(2);
    /// A group rejects commands with errc::overloaded while this node would need longer than this to apply the earlier
    /// ones. Keep it below the timeout of the proposals.
    net::nanoseconds apply_backlog_max = std::chrono::seconds(2);

    /// A group saves a snapshot of its state after this many entries, or after this many bytes of entries. If not all
    /// members are linked, both thresholds are 50% higher. To limit the cost of large states, the group also waits
    /// until the entries add up to a quarter of the size of the last snapshot.
    std::uint64_t snapshot_after_entries = 100'000;
    std::uint64_t snapshot_after_bytes = 64UL * 1024 * 1024;
    /// Maximum rate at which this node writes snapshots to the disk and sends them to other members. All groups share
    /// this limit. It counts the bytes before compression.
    std::uint64_t snapshot_bytes_per_second = 100UL * 1000 * 1000;
    /// The algorithm for this node's snapshot files. Members may differ in it. Every build can read zlib.
    codec::compression snapshot_compression = codec::compression::zlib;

    /// The number of groups that get metrics of their own, with the label `group`. Up to the same number of failed or
    /// leaderless groups get such metrics, too. Totals always cover all groups.
    std::size_t metrics_groups_max = 16;

    /// The number of voters, 3 to 7, for the member list and for the groups that follow the members.
    /// Use the same value on all nodes.
    std::size_t voters_max = 5;

    /// If false, the node survives a failure of the groups' disk: it logs `raft_failed`, and its groups refuse all
    /// requests until it is restarted.
    bool failure_stops_node = true;

    /// Throws errc::invalid_options with the name of an invalid field.
    void validate() const;
};

} // namespace phoenix::replication::raft
