// The condition of a node and of its parts, as node::status() reports it, and the probes for readiness and liveness.
//
//   const node_status now = node.status();
//   if (now.gc.blocked_by != 0) { ... }                      // garbage collection waits for that node
//   std::cout << to_string(node.admin().lag());
//   for (const logged_update& each : node.admin().recent_updates(10)) { ... }
//
// node_status comes after the structs of its parts. The lag of the members, the log of updates and the probes follow.
#pragma once

#include <phoenix/codec/detail/generated/common.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/sha256.hpp>
#include <phoenix/replication/detail/store/stored_object.hpp>
#include <phoenix/replication/options.hpp>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

/// `loading` while a node may lack state, `stopping` once it accepts no more writes, and otherwise `open`.
using node_phase = codec::node_phase;

// --- Garbage collection.

/// The estimated memory of the objects of one type, including removed ones and the entries in the node's indexes.
struct type_memory {
    std::string type;
    std::size_t objects = 0;
    std::size_t bytes = 0;
};

/// How much garbage a node has collected, and which node keeps it from collecting more.
struct gc_status {
    /// The batches whose removals this node may have forgotten. A peer that lacks any of them, and needs a state
    /// transfer, gets all objects.
    crdt::version_vector watermark;

    /// The number of objects that are removed but not yet collected. `pinned_bytes` is a lower bound on the memory used
    /// by these objects and by the states that the present collections have copied. While a member is absent, it also
    /// includes the expired objects.
    std::size_t removed_objects = 0;
    std::size_t pinned_bytes = 0;

    /// The node for which a collection waits; 0 if there is none. This is the local node's own id in three
    /// cases: the node is sending or receiving a state transfer, its disk lags behind, or its version of a type
    /// cannot hold some changes.
    node_id blocked_by = 0;

    /// The time since that collection began. A collection usually takes some milliseconds.
    net::nanoseconds waiting{0};

    /// The node that delays the folding of counters, or the takeover of their rights; 0 if there is none.
    node_id fold_blocked_by = 0;

    /// Ids of the members that cannot be reached, ascending.
    std::vector<node_id> absent;

    /// Counters since the start of the process.
    std::uint64_t collected_objects = 0;
    std::uint64_t folded_objects = 0;

    /// Collections that went on without some member, because there was no room for their tombstones.
    std::uint64_t early_collections = 0;

    /// Objects that this node has removed after their deadlines. One member does this on behalf of all, and so
    /// does any that is short of memory. The early ones were removed before all members had been heard.
    std::uint64_t expired_objects = 0;
    std::uint64_t early_expirations = 0;

    /// Renewals of deadlines that arrived after their objects had been removed.
    std::uint64_t late_renewals = 0;
};

// --- Convergence.

enum class agreement : std::uint8_t {
    unknown, ///< not compared yet, or not comparable while members use different secrets, methods or type versions
    equal,     ///< equal, except for changes in flight
    different, ///< differences were found, and are not repaired yet
};

struct peer_convergence {
    crdt::replica_id peer;
    /// `different` if this node has found a difference in any shard. Otherwise `unknown` unless the ordinary objects
    /// and all shards that the peer should have were found equal.
    agreement state = agreement::unknown;
    /// Number of differing objects that the last comparison has found.
    std::uint64_t differing_objects = 0;
    /// `differing_objects` divided by convergence_status::objects.
    double differing_ratio = 0;
    /// The cluster time of the comparison that last changed `state`, in microseconds since 1970; 0 if unknown.
    std::uint64_t since_us = 0;

    /// Adds the result for one more shard.
    void add(const peer_convergence& shard) noexcept {
        differing_objects += shard.differing_objects;
        if (shard.state == state) {
            // The peer has been equal since its last shard was, or different since its first shard was.
            since_us = state == agreement::equal ? std::max(since_us, shard.since_us)
                                                 : std::min(since_us, shard.since_us);
        } else if (state == agreement::equal || shard.state == agreement::different) {
            state = shard.state;
            since_us = shard.since_us;
        }
    }
};

/// The result of comparing this node's objects with those of its peers.
///
/// The status of a node covers its ordinary objects and all shards of the keyspaces that it has opened, including those
/// of the agents' fields. For a shard of which this node has no copy, each replica reports the result of its own
/// comparisons. Raft groups, and so consensus fields, are not covered: their logs keep them equal, and
/// raft::group::status() shows their progress.
struct convergence_status {
    /// One row for each linked peer that supports comparisons.
    std::vector<peer_convergence> peers;
    /// Number of objects with content on this node, as of the last comparison of each shard.
    std::uint64_t objects = 0;
    /// The root of the Merkle tree of the ordinary objects (see to_hex()); zero before the first comparison.
    digest256 root{};
    /// The cluster time of the last comparison of the ordinary objects; 0 before the first.
    std::uint64_t compared_us = 0;
    /// Number of repairs since the start. An object that is repaired with the copies of two peers counts twice.
    std::uint64_t repaired = 0;
    /// The time that the node's thread has spent on hashing, comparing and repairing ordinary objects.
    net::nanoseconds busy{0};
    /// Number of members apart from this node, including absent ones.
    std::uint64_t other_members = 0;
    /// Number of these members that are linked, and whose row in `peers` is `equal`.
    std::uint64_t converged_members = 0;
    /// Number of shards in all keyspaces, including those of which this node has no copy.
    std::uint64_t shards = 0;
    /// Number of these shards whose replicas are all linked, and were equal at their last comparison.
    std::uint64_t converged_shards = 0;

    /// Returns the share of the other members that have converged, from 0 to 1. A node without any has the only
    /// copy of all data, and returns 1.
    [[nodiscard]] double converged_ratio() const noexcept {
        return other_members == 0
                   ? 1
                   : static_cast<double>(converged_members) / static_cast<double>(other_members);
    }
};

// --- Keyspaces.

/// A node's relation to a shard.
enum class shard_role : std::uint8_t {
    none,    ///< the node is not a replica, and has no copy
    loading, ///< the node is a replica, but does not count towards levels yet
    holding, ///< the node is a replica, has caught up, and counts towards levels
    leaving, ///< the node is no longer a replica, and keeps its copy until the replicas have acknowledged it
};

/// A shard whose data this node is receiving.
struct shard_move {
    std::uint32_t shard = 0;
    node_id source = 0;
    /// The size of the frames and the number of objects that have arrived.
    std::uint64_t bytes = 0;
    std::uint64_t objects = 0;
    /// The number of objects at the source; 0 while it is unknown.
    std::uint64_t objects_expected = 0;
};

struct shard_status {
    shard_role role = shard_role::none;
    /// The ids of the replicas according to this node's member list, ascending.
    std::vector<node_id> replicas;
    /// The number of objects in this node's copy, including removed ones.
    std::size_t objects = 0;
    /// True if the copy has stopped its periodic acks and comparisons.
    bool is_idle = false;
    /// Collection, expiry and repair in this node's copy. The counters begin at the creation of the copy.
    gc_status gc = {};
    convergence_status convergence = {};
    /// The nodes that may store data of the shard, ascending.
    std::vector<node_id> holders = {};
    /// The nodes that should have an open copy, but lack one or are not linked to this node; ascending.
    std::vector<node_id> missing = {};
    /// If all copies are lost, the node that had the last one; otherwise 0. The shard answers with errors until that
    /// node is removed with departure::with_loss.
    node_id lost_with = 0;
};

/// Numbers of events since the keyspace was added.
struct keyspace_counters {
    /// The outcomes of this node's calls.
    std::uint64_t writes_applied = 0;
    std::uint64_t writes_rejected = 0;
    std::uint64_t writes_unknown = 0;
    std::uint64_t reads_answered = 0;
    std::uint64_t reads_failed = 0;
    /// Requests that were sent to other nodes, including retries.
    std::uint64_t forwarded = 0;
    /// Copies that have caught up, and copies that were freed.
    std::uint64_t loaded = 0;
    std::uint64_t dropped = 0;
    /// Bytes of the frames that this node has received for copies that were still waiting for their first data.
    std::uint64_t moved_bytes = 0;
    /// The sums of the counters in shard_status, over the present and former copies of this node.
    std::uint64_t collected_objects = 0;
    std::uint64_t expired_objects = 0;
    std::uint64_t repaired_objects = 0;
    std::uint64_t early_collections = 0;
    std::uint64_t early_expirations = 0;
    std::uint64_t late_renewals = 0;
    /// Copies of a cache (keyspace_options::is_cache) that have opened although an absent holder may have more data.
    std::uint64_t opened_without_evidence = 0;
};

/// The condition of a keyspace on one node.
///
///   const keyspace_status now = carts.status();
///   if (now.is_settled()) { ... }                   // the next node may be restarted
struct keyspace_status {
    std::string name;
    /// False until the node has caught up with its peers, and thus knows the members.
    bool has_started = false;
    /// The number of shards in each role.
    std::size_t loading = 0;
    std::size_t holding = 0;
    std::size_t leaving = 0;
    /// The number of objects in all copies of this node.
    std::size_t objects = 0;
    /// Ids of the members that are not linked, lack this keyspace, or have a different member list; ascending.
    std::vector<node_id> awaited;
    keyspace_counters counters;
    /// The loading shards that are receiving data. The others wait for their turn, or for other members.
    std::vector<shard_move> moves = {};
    /// The number of idle copies, and of those that differed from another copy at their last comparison.
    std::size_t idle = 0;
    std::size_t differing = 0;
    /// The sums of these fields of gc_status over all copies.
    std::size_t removed_objects = 0;
    std::size_t pinned_bytes = 0;
    /// For each node that holds up collection, expiry or the folding of counters, the number of affected copies.
    std::map<node_id, std::size_t> blocked_by = {};
    /// Among all shards of the keyspace, the number with missing copies (shard_status::missing), and the number of
    /// which neither this node nor a linked one serves a copy.
    std::size_t degraded = 0;
    std::size_t unavailable = 0;
    /// The absent holders for which this node's loading copies wait, ascending.
    std::vector<node_id> awaited_holders = {};

    /// True if this node has exactly the shards that it should have, no shard lacks a copy, and all members agree on
    /// the member list.
    [[nodiscard]] bool is_settled() const noexcept {
        return has_started && loading == 0 && leaving == 0 && degraded == 0 && awaited.empty();
    }
};

// --- How far a peer is behind this node, and why.

/// The reason why a node is sending no batches to a peer at this moment. If several apply, the last in this list wins.
enum class lag_reason : std::uint8_t {
    idle,               ///< the peer has acknowledged everything
    awaiting_ack,       ///< everything was sent, but not yet acknowledged
    other_source,       ///< the peer gets the batches from another node, and has not reported them yet
    pacing,             ///< local changes are being collected into a batch (tuning.delta.batch_interval_min)
    receiving_transfer, ///< nothing holds this node up, but it is receiving a state transfer from the peer
    window_full,        ///< the peer acknowledges too slowly (tuning.delta.window_bytes)
    socket_full,        ///< the network is too slow, or the peer does not read
    needs_transfer, ///< the peer lacks batches that cannot be sent, and has not requested a transfer from this node
    sending_transfer, ///< the peer is receiving a state transfer from this node
    awaiting_report,  ///< the link is new, and the peer has not said yet which batches it has
    peer_silent, ///< nothing has arrived for two ping intervals: the peer hangs, or the network drops packets

    // --- There is no link.

    never_linked,       ///< the peer is known only from other nodes, or from the disk
    connection_lost,    ///< the connection failed, or was closed without a reason
    peer_left,          ///< the peer was stopped
    timed_out,          ///< one side closed the link, because the other was silent or too slow
    protocol_violation, ///< one side closed the link, because the other sent an invalid frame
    refused,            ///< a handshake failed; node_status::refusals has the reason
    cut,                ///< one side called testing::cut()
};

/// Returns the enumerator's name.
[[nodiscard]] std::string_view to_string(lag_reason reason) noexcept;

/// The backlog of a peer: all batches at this node that the peer has not acknowledged, whether or not they were sent.
/// If there is no link to the peer, only the batches that this process has made are counted. Batches that the peer gets
/// from a third node count only once its report is overdue (member_lag::is_report_pending).
struct lag_status {
    lag_reason reason = lag_reason::idle;
    std::uint64_t batches = 0;
    /// The size of the backlog, and the time since its oldest batch was made or arrived here. The size leaves out
    /// batches that were evicted from the log. If there are any, the age may be too low: by a second or so at first,
    /// and by more in an outage of hours.
    std::uint64_t bytes = 0;
    net::nanoseconds age{0};
    /// The deltas in these batches: one for each object that a batch changes. Writes to the same object in quick
    /// succession share a delta. A lower bound if some of the batches are not in the log.
    std::uint64_t changes = 0;
};

// --- Delta synchronization.

/// Counters of delta synchronization since the start of the node.
struct delta_counters {
    std::uint64_t batches_made = 0;
    std::uint64_t batches_joined = 0;
    std::uint64_t batches_redundant = 0;
    std::uint64_t batches_sent = 0;
    std::uint64_t bytes_sent = 0;
    /// Times that this node has replaced a linked source of batches, because it was late.
    std::uint64_t source_switches = 0;
    std::uint64_t transfers_sent = 0;
    std::uint64_t transfers_joined = 0;
    /// Objects whose whole state was sent in a batch of this node.
    std::uint64_t objects_published = 0;
    /// Received timestamps that were ignored because they were too far ahead of this node's time.
    std::uint64_t stamps_refused = 0;
};

/// The progress of a state transfer, at its sender or at its receiver.
struct transfer_status {
    /// The number of objects sent or received so far, and the total size of their frames.
    std::uint64_t objects = 0;
    std::uint64_t bytes = 0;
    /// The number of objects that the sender had at the start; at the receiver, 0 until this number has arrived. The
    /// transfer has fewer objects if the receiver needs only those that have changed.
    std::uint64_t objects_expected = 0;
    /// The time since the transfer was requested.
    net::nanoseconds elapsed{0};
};

// --- The disk.

/// The state of a node's data on disk.
struct durability_status {
    /// Size of the journal and of the last snapshots of all shards, in bytes.
    std::uint64_t journal_bytes = 0;
    std::uint64_t snapshot_bytes = 0;
    std::uint64_t snapshots = 0;
    /// Number of times that the journal was interrupted: by a disk error, or because too many changes
    /// were waiting for a full or slow disk.
    std::uint64_t interruptions = 0;
    /// False while the disk is full or has failed. The node then refuses changes that must be durable.
    bool accepts_changes = false;
    /// True if a part of the data could not be read when the node started, and no peer has replaced it yet.
    bool is_damaged = false;
    /// True while changes are made faster than the disk can write them (node_admin::is_disk_behind).
    bool is_behind = false;
};

// --- Connections.

/// The state of an address that a node dials.
struct target_status {
    /// The name or address that was given to mesh::dial(). A name can stand for several addresses. For a
    /// service name, this is the target of one of its SRV records, with the port.
    std::string name;
    /// Empty if no address of the name is known.
    std::string address;
    /// The node that last answered at this address; 0 if none has answered, or if the dialling node itself did.
    node_id node = 0;
    /// True if the address leads to the dialling node itself.
    bool is_self = false;
    /// True if the process that answered the last attempt has a session with this node, whichever side dialled. Also
    /// true if the member at this address is linked through a relay.
    bool is_linked = false;
    /// True if there is no link to this address, but its node is presumably reached over the other IP version. Two
    /// conditions must hold: the name has at least as many addresses of the other version as of this one, and each
    /// address of the other version is linked or leads to the dialling node.
    bool is_spare = false;
    /// True if `is_self` is set, and the address belongs to this node's machine. Otherwise, the connection came back
    /// through the network: by address translation, or because it was misdirected.
    bool is_local = false;
    /// Reason why there is no link; empty if there is one, and before the first failure.
    std::string failure;

    [[nodiscard]] std::string text() const {
        return address.empty() || address == name ? name : name + " (" + address + ")";
    }

    /// True if a peer is expected at this address but not linked.
    [[nodiscard]] bool is_missing() const noexcept { return !is_linked && !is_self && !is_spare; }
};

/// A connection from another node that did not become a session, because one side refused the other.
struct refusal_status {
    /// The id that the node claimed; 0 if TLS failed before that.
    node_id node = 0;
    std::string address;
    std::string reason;
    net::wall_time at{};
};

/// Counters of all sessions with one node since this process started. They never decrease, even if that node restarts.
struct link_totals {
    std::uint64_t sessions = 0;
    std::uint64_t received_bytes = 0;
    std::uint64_t sent_bytes = 0;
    /// For the frames that this node has compressed: their size before and after, and the time spent compressing.
    std::uint64_t raw_bytes = 0;
    std::uint64_t compressed_bytes = 0;
    net::nanoseconds compression_time{0};
};

/// Counters of connections and sessions since the start of the node.
struct mesh_counters {
    std::uint64_t accepted = 0;
    std::uint64_t dialled = 0;
    std::uint64_t sessions = 0;
    /// Connections that did not become sessions, except for harmless ones, such as a second connection to a peer.
    std::uint64_t refused = 0;
    /// Connections that were closed during their handshake, to make room for others.
    std::uint64_t evicted = 0;
    /// The number of links between other members that this node carries at present.
    std::uint64_t relaying = 0;
    /// Total traffic of the sessions that have ended, in bytes. If a new session with the same peer continues the
    /// counters of an ended one, the bytes of the ended session are subtracted from these totals.
    std::uint64_t ended_received_bytes = 0;
    std::uint64_t ended_sent_bytes = 0;
};

// --- The node: its links, its peers and its buffers.

enum class link_protection : std::uint8_t { none, authenticated, tls, encrypted };

/// Returns the enumerator's name.
[[nodiscard]] std::string_view to_string(link_protection protection) noexcept;

/// Statistics of the frames that a session has packed. A compact ack counts with its own size in `raw_bytes`.
struct compression_figures {
    /// The current method; at first `none`.
    codec::compression method{};
    std::uint64_t raw_bytes = 0;
    std::uint64_t compressed_bytes = 0;
    /// The time spent on compression.
    net::nanoseconds time{0};
};

struct link_status {
    crdt::replica_id peer;
    std::string software;
    std::string address;
    /// True if this node dialled the peer, false if the peer dialled this node.
    bool dialled = false;
    /// The member that carries this link, because the two nodes cannot reach each other; 0 for a direct link.
    node_id relay = 0;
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
    /// True if the link was cut by testing::cut().
    bool is_cut = false;
    bool is_member = true;
    /// The verdict of the failure detector.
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

/// The guests that have an id, including the node that counts if it is one.
struct guest_counts {
    std::size_t linked = 0;
    /// Those without a link to that node: they are starting, cut off or paused, or have crashed.
    std::size_t absent = 0;
};

struct buffer_status {
    /// The limit and the present size, in bytes.
    std::size_t share = 0;
    std::size_t used = 0;
};

/// Estimates of the memory that has no share of its own, in bytes. It takes room from the objects.
struct auxiliary_memory {
    /// The logs of the placed shards.
    std::size_t shard_logs = 0;
    /// The slices of large collections that are still arriving.
    std::size_t transfers = 0;
    /// The entries that the Raft groups keep until their next snapshots.
    std::size_t raft_logs = 0;
    /// The copies for views (view.hpp).
    std::size_t views = 0;
    /// Local fields of agents that have a deadline, but no handle.
    std::size_t local_fields = 0;

    [[nodiscard]] std::size_t total() const noexcept {
        return shard_logs + transfers + raft_logs + views + local_fields;
    }
};

/// How node_options::memory_max is divided. If that limit is 0, each buffer is limited only by its own option.
struct memory_status {
    std::size_t limit = 0;
    /// The log of recent batches.
    buffer_status batches;
    /// The backlog of changes not yet written to disk. The share is 0 without node_options::directory.
    buffer_status journal;
    /// Temporary copies of objects, made in order to drop their tombstones.
    buffer_status gc;
    /// The rest of the limit, less the buffer of a recording, for the objects and `auxiliary`; 0 without a limit.
    std::size_t objects_share = 0;
    /// One row for each registered type, and the sum of their bytes. Both are counted in the background.
    std::vector<type_memory> types;
    std::size_t objects_used = 0;
    auxiliary_memory auxiliary;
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
    /// The maximum number of unlinked members in the result of node::status(status_scope::brief).
    static constexpr std::size_t brief_unlinked_max = 32;

    crdt::replica_id self;
    std::string cluster;
    /// The name of the event loop's driver, such as "uring".
    std::string driver;
    /// The listen addresses, with the ports that the kernel chose.
    std::vector<net::endpoint> listens;
    /// Phase of the node's life cycle.
    node_phase phase = node_phase::loading;
    /// See node_admin::loading_obstacle().
    std::string loading_obstacle;
    /// The number of times that the node has opened without evidence (node_options::life.starts_leniently).
    std::uint64_t lenient_starts = 0;
    bool is_fenced = false;
    /// In microseconds since 1970.
    std::uint64_t cluster_time = 0;
    /// See node_admin::is_time_provisional().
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
    /// `peer_counts` leaves the guests out.
    guest_counts guests;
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
    /// The conversions of this release that the cluster still needs, by name (node_admin::finalize_upgrade).
    std::vector<upgrade_status> upgrades;
    /// The keyspaces of this node, by name. Of the fields above, only `memory` and `convergence` cover them.
    std::vector<keyspace_status> keyspaces;
};

// --- The lag of the members.

enum class member_route : std::uint8_t {
    linked,
    relayed,     ///< linked through a third node (link_status::relay)
    unreachable, ///< neither of these
};

struct member_lag {
    node_id node = 0;
    member_route reached = member_route::unreachable;
    /// The number of changes at this node that the member has not acknowledged, as in lag_status::changes. For an
    /// unreachable member, this may be only the changes that were made here.
    std::uint64_t changes = 0;
    /// The time since the oldest of these changes was made or arrived here.
    net::nanoseconds age{0};
    /// Objects that differed at the last comparison (peer_convergence). Only linked members are compared.
    std::uint64_t differing_objects = 0;
    /// True if the member has yet to report changes that it gets from a third node. In a full mesh, such reports may
    /// take 5 s. These changes count in `changes` and `age` only once their report is overdue.
    bool is_report_pending = false;

    /// False for an unreachable member, since this node may not know which changes that member has.
    [[nodiscard]] bool is_up_to_date() const noexcept {
        return changes == 0 && differing_objects == 0 && !is_report_pending &&
               reached != member_route::unreachable;
    }
};

/// How far each member is behind a node, in changes and in seconds.
///
///   const cluster_lag lag = node.admin().lag();
///   std::cout << to_string(lag);
///   // 2 of 3 other members have everything that node 1 has
///   // node 2 is up to date
///   // node 3 is up to date (no direct link)
///   // node 4 is 12 changes and 3.4 s behind (unreachable)
///
/// The figures come from the reports that nodes exchange anyway, so a member looks behind until its report has arrived:
/// about 20 ms. An idle cluster has no lag, and no clock of another machine is used. If a report is pending
/// (member_lag::is_report_pending), node_admin::lag() asks for it, so that a later call has the answer.
struct cluster_lag {
    /// The id of the node from which the cluster is seen.
    node_id self = 0;
    /// All other members, sorted by id.
    std::vector<member_lag> members = {};
    /// Batches that members have reported and this node lacks. This node cannot know how many changes they contain.
    std::uint64_t missing_batches = 0;
    /// True until this node has caught up, and while the first report of a peer is missing.
    bool is_incomplete = false;

    /// The number of other members that are up to date.
    [[nodiscard]] std::size_t up_to_date() const noexcept;

    /// True if all members are known to have the same changes. An unreachable member may have made further ones, so the
    /// result is false while there is such a member.
    [[nodiscard]] bool has_converged() const noexcept;
};

/// Returns the enumerator's name.
[[nodiscard]] std::string_view to_string(member_route route) noexcept;

/// Returns one line, without a line break.
[[nodiscard]] std::string to_string(const member_lag& lag);

/// Returns a summary and a line for each member. Each line ends with a line break.
[[nodiscard]] std::string to_string(const cluster_lag& lag);

// --- The log of updates.

struct logged_update {
    /// Counts the writes of this process, from 1.
    std::uint64_t number = 0;
    /// The text of the operation_label. Without a label, "remove" if the write left the object empty, otherwise
    /// "change".
    std::string operation;
    /// The name under which the object's type is registered.
    std::string type;
    /// The first update_log::key_bytes_max bytes of the object's key, and the size of the whole key.
    std::string key;
    std::size_t key_bytes = 0;
    /// The cluster time of the turn in which the write was made, in microseconds since 1970.
    std::uint64_t time_us = 0;
    /// The logical clock: a node has this write once the entry for `origin` in its version vector has reached `batch`.
    /// Together, `origin` and `batch` form a write_mark. `batch` is 0 as long as the write is in no batch.
    crdt::replica_id origin;
    std::uint64_t batch = 0;
};

/// The last writes of a node, each with its operation, its time and its logical clock.
///
///   {
///       const operation_label label(node, "checkout");      // optional
///       basket.update(...);
///   }
///   for (const logged_update& each : node.admin().recent_updates(10)) {
///       std::cout << each.operation << ' ' << each.key << ' ' << each.time_us << ' ' << each.batch << '\n';
///   }
///
/// The log is a ring of node_options::updates_kept entries in memory. Adding an entry allocates nothing. Each node logs
/// only its own edits, including those that threw, and keeps no values. Use the log only on the loop's thread.
class update_log {
public:
    static constexpr std::size_t key_bytes_max = 72;

    /// A capacity of 0 turns the log off.
    explicit update_log(std::size_t capacity) : entries_(capacity) {}

    update_log(const update_log&) = delete;
    update_log& operator=(const update_log&) = delete;

    [[nodiscard]] bool is_enabled() const noexcept { return !entries_.empty(); }

    /// Records a write to `object`, and overwrites the oldest entry if the log is full. `last_batch` is the last batch
    /// that the incarnation made before the write. Precondition: is_enabled().
    void add(const stored_object& object, net::monotonic_time now, std::uint64_t incarnation,
             std::uint64_t last_batch) noexcept {
        entry& added = *next_;
        if (++next_ == entries_.end()) {
            next_ = entries_.begin();
        }
        ++count_;
        const std::string_view key = object.key();
        added.operation = operation_;
        added.type = &object.type();
        added.time = now;
        added.incarnation = incarnation;
        added.last_batch = last_batch;
        added.key_bytes = static_cast<std::uint32_t>(key.size());
        added.is_removal = object.is_removed();
        key.copy(added.key.data(), key_bytes_max);
    }

    /// Returns the last `count` writes, newest first. `node` and `joined` are the id and the version vector of the
    /// node. `now` and `cluster_time` are the same moment on two clocks.
    [[nodiscard]] std::vector<logged_update> last(std::size_t count, node_id node,
                                                  const crdt::version_vector& joined, net::monotonic_time now,
                                                  std::uint64_t cluster_time) const;

private:
    friend class operation_label;

    struct entry {
        std::string_view operation;
        const object_type* type = nullptr;
        net::monotonic_time time;
        std::uint64_t incarnation = 0;
        std::uint64_t last_batch = 0;
        std::uint32_t key_bytes = 0;
        bool is_removal = false;
        std::array<char, key_bytes_max> key{};
    };

    /// Never resized. Write number n is at the index (n - 1) modulo the size.
    std::vector<entry> entries_;
    std::vector<entry>::iterator next_ = entries_.begin();
    std::uint64_t count_ = 0;
    std::string_view operation_;
};

class node;

/// Names the operation of all writes that are made while the label exists. Labels can be nested. A label must not live
/// across a co_await, since it would also name the writes of other tasks.
class operation_label {
public:
    /// `operation` is not copied, and must live as long as the node: use a string literal.
    operation_label(node& writer, std::string_view operation) noexcept;

    /// Like the constructor above, for unstable::updates().
    operation_label(update_log& log, std::string_view operation) noexcept
        : log_(log), outer_(std::exchange(log.operation_, operation)) {}

    operation_label(const operation_label&) = delete;
    operation_label& operator=(const operation_label&) = delete;

    ~operation_label() { log_.operation_ = outer_; }

private:
    update_log& log_;
    std::string_view outer_;
};

// --- The readiness and the liveness of a node, for a load balancer or a supervisor.
//
//   replication::readiness_probe probe(loop, node);          // once, when the node starts
//   const replication::readiness now = probe.check();        // on the loop's thread
//   reply(now.is_ready() ? 200 : 503, to_string(now));
//
//   replication::liveness_probe watch(loop, 2s);
//   reply(watch.check(time_since_start()) ? 200 : 503);      // on another thread
//
// Readiness must decide only where clients go. Nodes need each other in order to become ready, so they must be able to
// find and dial each other before that.

/// A reason why a node should get no clients.
enum class unready_reason : std::uint8_t {
    loading,          ///< see node::is_loading()
    receiving_shards, ///< the node has not loaded its shards of keyspaces since it started
    fenced,           ///< see node_admin::is_fenced()
    not_member,       ///< the node is leaving the member list, or has left it
    stopping,
    banned, ///< see node_admin::is_banned()
};

struct readiness {
    std::vector<unready_reason> reasons = {};
    /// See node_admin::loading_obstacle().
    std::string loading_obstacle = {};

    [[nodiscard]] bool is_ready() const noexcept { return reasons.empty(); }
};

/// Returns "ready", or the names of the reasons, as in "loading, not_member". A colon and the obstacle may follow.
[[nodiscard]] std::string to_string(const readiness& state);

/// Use a probe only on the loop's thread. The loop and the node must outlive it.
///
/// Shards count only until a check has found them loaded. Later moves can affect all nodes at once, as when a member
/// leaves, and the nodes forward requests meanwhile. Once the node has caught up, missing peers and Raft groups without
/// a leader never count.
class readiness_probe {
public:
    /// The probe stops waiting for shards that make no progress for `stall_max` while a member is missing. Otherwise,
    /// a supervisor that starts one node after the other could wait for ever.
    readiness_probe(net::loop& owner, node& watched,
                    net::nanoseconds stall_max = std::chrono::seconds(30)) noexcept
        : loop_(owner), node_(watched), stall_max_(stall_max) {}

    /// Costs about as much as node::status(status_scope::brief).
    [[nodiscard]] readiness check();

private:
    [[nodiscard]] bool awaits_shards(const node_status& status);

    net::loop& loop_;
    node& node_;
    net::nanoseconds stall_max_;
    /// False until awaits_shards() has returned false for a node that has caught up.
    bool has_shards_ = false;
    /// A number that grows while shards arrive, and the time at which a check first saw its present value.
    std::optional<std::uint64_t> progress_;
    net::monotonic_time progress_time_;
};

/// Tells other threads whether a loop is stuck. A node that is loading, fenced or cut off is alive, since a restart
/// would not help it. The loop must outlive the probe.
class liveness_probe {
public:
    liveness_probe(net::loop& watched, net::nanoseconds timeout) : loop_(watched), timeout_(timeout) {}

    /// Posts a call to the loop, unless one is waiting there. Returns false if that call has waited for the timeout, or
    /// if the loop's queue is full. So the first check of a stuck loop still passes. `now` is the time on a monotonic
    /// clock of your choice. Thread-safe, and never blocks.
    [[nodiscard]] bool check(net::nanoseconds now);

private:
    static constexpr net::nanoseconds no_call = net::nanoseconds::min();

    net::loop& loop_;
    net::nanoseconds timeout_;
    /// The time at which the waiting call was posted. That call may run after the probe is gone.
    std::shared_ptr<std::atomic<net::nanoseconds>> posted_ =
        std::make_shared<std::atomic<net::nanoseconds>>(no_call);
};

} // namespace phoenix::replication
