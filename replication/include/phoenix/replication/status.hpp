// The status of a node: its links, how far its peers are behind, and its buffers.
#pragma once

#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/convergence.hpp>
#include <phoenix/replication/delta_status.hpp>
#include <phoenix/replication/durability_status.hpp>
#include <phoenix/replication/gc_status.hpp>
#include <phoenix/replication/lag_status.hpp>
#include <phoenix/replication/link_compression.hpp>
#include <phoenix/replication/mesh_status.hpp>
#include <phoenix/replication/placement_status.hpp>
#include <phoenix/replication/security_options.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication {

struct link_status {
    crdt::replica_id peer;
    std::string software;
    std::string address;
    /// True if this node dialled the peer, false if the peer dialled this node.
    bool dialled = false;
    net::nanoseconds round_trip{0};
    /// Byte counters. They are not reset if a new connection to the same process replaces the previous one.
    std::uint64_t received_bytes = 0;
    std::uint64_t sent_bytes = 0;
    std::size_t queued_bytes = 0;
    /// Compression statistics for the frames that this node has sent.
    compression_figures packing;
    /// Totals over all links to the peer's node id, including links to its earlier incarnations.
    link_totals totals;
    /// The send window: the size of the batches that were sent and are not acknowledged yet, and its limit.
    std::size_t unacknowledged_bytes = 0;
    std::uint64_t window_bytes = 0;
    lag_status lag;
    bool sends_transfer = false;
    /// The state transfers to and from the peer; empty if there is none.
    std::optional<transfer_status> outgoing_transfer;
    std::optional<transfer_status> incoming_transfer;
    link_protection protection = link_protection::none;
};

struct peer_status {
    crdt::replica_id replica;
    bool is_linked = false;
    /// True if the link was cut by node::cut().
    bool is_cut = false;
    bool is_member = true;
    /// The verdict of the failure detector (cluster/failure_detector.hpp).
    double phi = 0;
    bool is_suspected = false;
    /// Number of batches that this node has and the peer may lack.
    std::uint64_t batches_behind = 0;
    crdt::version_vector has;
    lag_status lag;
};

/// The number of other nodes that a node knows.
struct peer_counts {
    std::size_t linked = 0;
    /// Members without a link.
    std::size_t unlinked = 0;
    /// Nodes without a link that are not members any more.
    std::size_t former = 0;
};

struct buffer_status {
    /// The limit and the present size, in bytes.
    std::size_t share = 0;
    std::size_t used = 0;
};

/// How node_options::memory_max is divided. If that limit is 0, each buffer is limited only by its own option.
struct memory_status {
    std::size_t limit = 0;
    /// The log of recent batches.
    buffer_status batches;
    /// The backlog of changes not yet written to disk. The share is 0 without node_options::directory.
    buffer_status journal;
    /// Temporary copies of objects, made in order to drop their tombstones (shard/gc/tombstone_collector.hpp).
    buffer_status gc;
    /// The rest of the limit, less the buffer of a recording, for the objects and the links; 0 without a limit.
    std::size_t objects_share = 0;
    /// One row for each registered type, and the sum of their bytes. Both are counted in the background.
    std::vector<type_memory> types;
    std::size_t objects_used = 0;
    /// True while writes that may add data throw errc::memory_full.
    bool is_full = false;
};

/// The clients (client.hpp) of a node.
struct client_counts {
    std::size_t linked = 0;
    /// Counters since the start of the process.
    std::uint64_t applied_writes = 0;
    std::uint64_t rejected_writes = 0;
};

/// The progress of an upgrade to a new version of the program's data (docs/guides/upgrading.md).
struct upgrade_status {
    /// Such as "type flags", "field worker.settings" or "group ledger".
    std::string name;
    /// The new version.
    std::uint32_t version = 0;
    /// False while the previous version is written, and the upgrade can be rolled back.
    bool is_finalized = false;
    /// The members that lack the new version, ascending. Once the upgrade is finalized, those that have not yet
    /// reported that their data is converted.
    std::vector<node_id> awaited = {};
};

struct node_status {
    /// The maximum number of unlinked members in the result of node::brief_status().
    static constexpr std::size_t brief_unlinked_max = 32;

    crdt::replica_id self;
    std::string cluster;
    /// The name of the event loop's driver, such as "uring".
    std::string driver;
    /// The listen addresses, with the ports that the kernel chose.
    std::vector<net::endpoint> listens;
    /// Phase of the node's life cycle (shard/progress/life_cycle.hpp).
    codec::node_phase phase = codec::node_phase::loading;
    /// See node::loading_obstacle().
    std::string loading_obstacle;
    /// The number of times that the node has opened without evidence (loading_options::is_lenient).
    std::uint64_t lenient_starts = 0;
    bool is_fenced = false;
    /// In microseconds since 1970.
    std::uint64_t cluster_time = 0;
    /// See node::is_time_provisional().
    bool is_time_provisional = false;
    /// The cluster time minus the machine's wall time.
    std::chrono::microseconds clock_offset{0};
    std::size_t objects = 0;
    /// Objects with local changes that are in no batch yet.
    std::size_t pending_objects = 0;
    /// The joined batches. A number above 2^62 stands for all batches of a node up to a retired incarnation.
    crdt::version_vector has;
    std::vector<link_status> links;
    /// One row for each known node except this one, sorted by id.
    std::vector<peer_status> peers;
    replication::peer_counts peer_counts;
    std::vector<target_status> targets;
    /// The latest refused connection of each node, whichever side refused it. Removed once that node is linked.
    std::vector<refusal_status> refusals;
    /// Size of the log from which peers get the recent batches that they lack. A peer that needs an evicted batch gets
    /// a state transfer.
    std::size_t buffered_bytes = 0;
    std::size_t buffered_batches = 0;
    std::uint64_t evicted_batches = 0;
    bool receives_transfer = false;
    convergence_status convergence;
    gc_status gc;
    memory_status memory;
    /// Empty without node_options::directory.
    std::optional<durability_status> durability;
    delta_counters delta;
    mesh_counters sessions;
    client_counts clients;
    /// The conversions of this release that the cluster still needs, by name (node::finalize_upgrade).
    std::vector<upgrade_status> upgrades;
    /// The keyspaces of this node, by name. Of the fields above, only `memory` and `convergence` cover them.
    std::vector<placement::space_status> keyspaces;
};

} // namespace phoenix::replication
