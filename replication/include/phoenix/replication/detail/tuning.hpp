// UNSTABLE: the internal sizes and intervals of a node (node_options::tuning) and of a client. Tests change them to
// reach rare cases quickly. Any release may rename or remove a field, and the guarantees assume the defaults.
//
// A value belongs here only if a test or a program sets it. Decisions of users are in options.hpp, and all other numbers
// are constants.
#pragma once

#include <phoenix/codec/limits.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/net/socket_options.hpp>
#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace phoenix::replication {

struct session_tuning {
    /// Maximum number of accepted connections whose handshakes are in progress. Accepting one more closes the oldest.
    std::size_t unauthenticated_max = 128;
    net::nanoseconds ping_interval = std::chrono::seconds(1);

    /// Maximum number of links between other nodes that this node relays. Pairs of guests get at most half.
    std::size_t splices_max = 256;

    /// Time limit for connecting to a peer.
    net::nanoseconds connect_deadline = std::chrono::seconds(5);

    /// Time limit for telling the peer why this node closes a session.
    net::nanoseconds close_timeout = std::chrono::seconds(1);

    /// Maximum backlog of control frames. A session with a larger backlog ends. Each new peer is sent this node's whole
    /// version vector, so allow for `ack_options::origins_max` entries of 24 bytes each.
    std::size_t control_bytes_max = 64UL * 1024 * 1024;

    /// Maximum backlog of bulk frames, in addition to the windows of the protocols (protocol::bulk_window). A session
    /// with a larger backlog ends. This stops a peer that keeps sending requests, but does not read the answers.
    std::size_t bulk_bytes_max = 64UL * 1024 * 1024;

    /// The time that bulk data should spend in queues where control frames cannot overtake it, such as those of sockets
    /// and routers; 1 ms to 10 s. Further bulk data waits in the session. Zero turns this limit off.
    net::nanoseconds bulk_delay = std::chrono::milliseconds(5);

    /// Pauses between attempts to dial a peer. They double from `first_pause` to `longest_pause`. Each pause is
    /// shortened at random, by up to a half, so that nodes do not all dial at the same time.
    net::nanoseconds first_pause = std::chrono::milliseconds(50);
    net::nanoseconds longest_pause = std::chrono::seconds(2);

    /// Size of the compression window: how far back in the stream the compressor can refer. Must be 4 KiB to 8 MiB.
    /// Each direction of a link has its own window. If the options of the two nodes differ, the smaller size is used.
    /// compressor.hpp states how much memory this needs.
    std::uint32_t compression_window_bytes = 64 * 1024;

    /// The close timeout is short, so that an unreachable peer hardly delays the end of the process.
    net::stream_options stream{.close_timeout = std::chrono::seconds(1)};
};

struct store_options {
    /// Local changes of objects with longer keys are refused.
    std::size_t key_bytes_max = 64UL * 1024;
    crdt::hybrid_clock_options clock = {};

    /// Limits for the number of recently used objects that stay unpacked (docs/guides/scaling.md). Between them, the
    /// number grows if that avoids conversions. A store with at most `unpacked_objects_min` objects packs none. Unless
    /// the two are equal, objects that cannot be changed in place also stay unpacked while they are being changed.
    std::size_t unpacked_objects_min = 2048;
    std::size_t unpacked_objects_max = 32UL * 1024;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

/// The acknowledgement of batches.
struct ack_options {
    /// Delay between joining a batch and reporting it to the peers that depend on the report (ack_exchange.hpp). The
    /// batch's sender gets the ack earlier on request, or when this node sends it a batch.
    net::nanoseconds interval = std::chrono::milliseconds(20);

    /// A node repeats its whole version vector in pages of 1024 entries. This is the interval between two pages.
    net::nanoseconds repeat_interval = std::chrono::seconds(5);

    /// A node with more links than this reports to its peers in turns, except to the sender of a batch. A round of n
    /// turns takes n^2 times `interval`, and at most `repeat_interval`.
    std::size_t links_per_turn = 8;

    /// Maximum number of other nodes. A link that would exceed it is closed.
    std::size_t nodes_max = 1024UL * 1024;

    /// Maximum number of replicas (incarnations of nodes) that have ever made a batch. If a peer reports more replicas,
    /// its link is closed.
    std::size_t origins_max = 1024UL * 1024;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

struct delta_tuning {
    /// Limits of the log of recent batches (batch_log.hpp). A peer that needs an evicted batch gets a state transfer.
    std::size_t buffer_bytes_max = 64UL * 1024 * 1024;
    std::size_t buffer_batches_max = 64UL * 1024;

    /// When it exceeds this size, the log evicts batches that all members have joined, and that those with disks have
    /// saved. Only a node that starts empty, or with damaged or older data, could still need them. Such batches
    /// are also evicted after twelve hours.
    std::size_t buffer_bytes_kept = 4UL * 1024 * 1024;

    /// Maximum number of unacknowledged batch bytes on one link. A larger batch is sent alone. A slow link
    /// gets a smaller window, which follows its rate and its round trip.
    std::size_t window_bytes = 4UL * 1024 * 1024;

    /// A state transfer pauses while this many of its bytes are in flight. A transfer with changes of node::batch() is
    /// read in one turn if it has at most this size.
    std::size_t transfer_window_bytes = 1024UL * 1024;

    /// Bytes of a large delta that are encoded per link in one tick, rounded up to whole frames. A delta counts as large
    /// if it exceeds this size and needs several frames (large_delta.hpp).
    std::size_t step_bytes = 256UL * 1024;

    /// The time for which a batch collects changes under sustained load, which is more than eight changes in this time.
    /// node::mark() does not wait. Zero gives the lowest latency, but costs more processor time above 32,000 changes
    /// per second. If the load is spread over many shards of keyspaces, their batches collect for up to eight times as
    /// long.
    net::nanoseconds batch_interval_min = std::chrono::microseconds(250);

    /// Maximum time that a batch stays open to collect changes. Reached when a peer has a backlog of earlier batches.
    net::nanoseconds batch_interval_max = std::chrono::milliseconds(5);

    /// Number of changes after which a batch is always closed. Larger batches would not fit into the inner CPU caches.
    std::size_t batch_changes_max = 1024;

    /// Number of changed objects at which a node closes a batch as soon as the writing task suspends, instead of at the
    /// end of the turn. The objects are then encoded while they are still in the CPU cache.
    std::size_t batch_objects_max = 256;

    /// Maximum size of a node::batch(), or of a state transfer with such changes, that a node applies in one step.
    /// `frames.object_bytes_max` is a further limit. Larger ones are applied as they come, so that a single step does
    /// not block the node for long, and the node is not ready meanwhile.
    std::size_t atomic_batch_bytes_max = 16UL * 1024 * 1024;

    /// A node takes the batches of each origin from one peer. It chooses another one if that peer falls silent or stays
    /// behind for this long, plus a few round trips (source_selector.hpp). The delay is multiplied by the number of
    /// turns (ack_options::links_per_turn).
    net::nanoseconds switch_delay = std::chrono::milliseconds(100);

    /// A link is closed if data is in flight and nothing is acknowledged for this long. A transfer is cancelled if it
    /// makes no progress for this long.
    net::nanoseconds stall_max = std::chrono::seconds(10);
    ack_options acks = {};

    /// Must be equal on all members (docs/internals/replication.md, "Large values").
    codec::limits frames = {};

    /// Maximum size of frames that carry changes or objects. A lower `frames.frame_bytes_max` takes precedence. A frame
    /// must be transmitted within `stall_max`, so with the defaults a link needs at least 13 KB/s.
    std::uint32_t filled_frame_bytes = 128 * 1024;
};

/// The time limits let a node finish loading without some of its peers. A node without data of its own also needs
/// evidence, however long that takes (docs/internals/life-cycle.md).
struct loading_options {
    /// Maximum time to wait for links to all configured peers.
    net::nanoseconds links_max = std::chrono::seconds(10);

    /// Used instead of `links_max` if a linked peer is open (not loading or stopping), or if no peers are configured.
    net::nanoseconds links_max_beside_open = std::chrono::seconds(3);

    /// Maximum time to wait for a linked peer that makes no progress: it sends no ack, no answer, or none of the
    /// batches that it has reported.
    net::nanoseconds stall_max = std::chrono::seconds(10);

    /// Used instead of `stall_max` for a peer that has reported, as long as no open peer has delivered its data. Keep
    /// it above twice delta_tuning::stall_max, which a transfer can take to start.
    net::nanoseconds stall_max_of_source = std::chrono::seconds(30);

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

struct repair_tuning {
    /// Duration of one background scan, which checks the memory of every object; 0 turns the scan off.
    net::nanoseconds scrub_interval = std::chrono::hours(24);
};

struct gc_tuning {
    /// If false, this node neither forgets nor folds anything. It still lets the other nodes do so.
    bool is_enabled = true;

    /// Minimum time between two collections of removed objects.
    net::nanoseconds interval = std::chrono::seconds(1);

    /// Time between two searches of existing objects for records of removed data. Each search checks only the
    /// objects that have changed since the previous one. While memory is short, searches follow each other closely.
    net::nanoseconds search_interval = std::chrono::seconds(60);

    /// A search copies the states that it finds, and pauses when the copies reach this size, in bytes.
    std::size_t copies_bytes_max = 4UL * 1024 * 1024;

    /// The number of this node's former incarnations that keep their own entries in the version vector; at least 1.
    /// Above twice as many, the older ones are retired. Copied directories and causal tokens from their time are
    /// then refused by the running cluster (docs/internals/garbage-collection.md).
    std::size_t incarnations_kept = 64;
};

struct journal_options {
    /// Full size of a segment file, in bytes; at least 4 KiB. A larger record gets a segment of its own.
    std::uint64_t segment_bytes = 16UL * 1024 * 1024;

    /// Interval at which records are synced if no caller is waiting for them.
    net::nanoseconds sync_interval = std::chrono::seconds(1);

    /// Maximum size of the unwritten records, in bytes. If a full or slow disk makes the backlog exceed this, the
    /// journal is interrupted (journal.hpp).
    std::size_t backlog_bytes_max = 64UL * 1024 * 1024;

    /// Size of the first segments, in bytes; at least 4 KiB. As they fill, later ones double up to `segment_bytes`.
    std::uint64_t first_segment_bytes = 512UL * 1024;

    /// Throws errc::invalid_options with the name of the invalid field, which begins with `path`.
    void validate(const char* path = "journal.") const;
};

struct durability_tuning {
    /// A snapshot is written when the journal has grown by this size or by the size of the last snapshot, whichever is
    /// larger. Both sizes are without compression. With keyspaces, the snapshots of all shards count together, and
    /// this size is scaled by the share of the shards that the node holds, down to an eighth.
    std::uint64_t snapshot_after_bytes = 64UL * 1024 * 1024;
    journal_options journal = {};
};

namespace raft {

struct group_tuning {
    /// Maximum difference between the rates of the members' monotonic clocks, in percent. Leases are shortened by this
    /// percentage.
    unsigned clock_drift_percent = 5;

    /// Limits for each follower. An entry larger than `append_bytes_max` is still sent.
    std::size_t append_bytes_max = 64UL * 1024;
    std::size_t in_flight_messages_max = 256;
    std::size_t in_flight_bytes_max = 4UL * 1024 * 1024;

    /// A follower pauses forwarding when this many bytes of its forwarded proposals have not been applied yet. Without
    /// this limit, the follower's replies to the leader would queue behind too many proposals.
    std::size_t forwarded_bytes_max = 256UL * 1024;

    /// A leader refuses further proposals while at least this many bytes are uncommitted. A follower takes no
    /// further entries while this many bytes wait for its state machine.
    std::size_t uncommitted_bytes_max = 64UL * 1024 * 1024;

    /// After a snapshot, the latest entries stay in the log for slow followers, up to this number and 16 MiB.
    std::size_t trailing_entries = 10'000;

    /// A group stops sending heartbeats once it has been idle for this long.
    net::nanoseconds quiet_after = std::chrono::seconds(2);
};

/// The write-ahead log that the Raft groups of a node share.
struct log_options {
    /// The backlog limit can be high, since entries that are waiting for the disk are in memory anyway.
    journal_options journal = {.backlog_bytes_max = 1024UL * 1024 * 1024};

    /// The log is shortened by a checkpoint whenever it has grown by this many bytes.
    std::uint64_t checkpoint_after_bytes = 64UL * 1024 * 1024;
};

struct service_tuning {
    log_options log = {};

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

    /// The number of groups that get metrics of their own, with the label `group`. Up to the same number of failed or
    /// leaderless groups get such metrics, too. Totals always cover all groups.
    std::size_t metrics_groups_max = 16;
};

} // namespace raft

struct keyspace_tuning {
    /// The time for which a restarted copy with an intact disk waits for absent members before it opens. An empty copy
    /// waits without a limit, except in a cache (keyspace_options::is_cache).
    net::nanoseconds load_timeout = std::chrono::seconds(3);

    /// Maximum number of shards of one keyspace that this node receives at the same time.
    std::size_t moves_max = 4;

    /// Maximum size of each shard's log of batches (delta_tuning::buffer_bytes_max). It is raised to the size of a
    /// frame.
    std::size_t log_bytes_max = 1024UL * 1024;

    /// Maximum number of unanswered requests on one link. Further requests wait, or go to another holder. Use the same
    /// value on all nodes.
    std::size_t requests_max = 256;

    /// Maximum total size of the arguments and results that this node keeps for other nodes while they travel in
    /// pieces, in bytes. This concerns those that are larger than half a frame.
    std::size_t large_bytes_max = 256UL * 1024 * 1024;

    /// Maximum number of one node's subscriptions and views in a keyspace. Use the same value on all nodes.
    std::size_t watches_max = 1'000'000;

    /// A replica drops the subscriptions of a node that has not renewed them for this time. While nothing changes, a
    /// node renews them twice in this time, with one request for each watched shard.
    net::nanoseconds watch_lease = std::chrono::seconds(60);

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

namespace causal {

/// The sizes of the queue and of the log include an estimate of the bookkeeping for each operation.
struct causal_options {
    /// Capacity for queued operations of this node. If it is exhausted, publish() throws instead of queueing.
    std::size_t queue_bytes_max = 1024UL * 1024;

    /// Capacity of the log for delivered operations, beyond the size of its checkpoints. A checkpoint replaces stable
    /// operations once they have a sixteenth of this size, and others only if the log keeps growing.
    std::size_t log_bytes_max = 16UL * 1024 * 1024;

    /// Time after which a queued operation is dropped, since the only holder of a dependency may have died.
    net::nanoseconds queue_timeout = std::chrono::seconds(30);

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace causal

struct node_tuning {
    session_tuning session = {};
    store_options store = {};
    delta_tuning delta = {};
    loading_options loading = {};
    repair_tuning repair = {};
    gc_tuning gc = {};
    durability_tuning durability = {};
    raft::service_tuning raft = {};
    raft::group_tuning raft_group = {};
    /// The next two are validated only by a node that uses them.
    keyspace_tuning keyspaces = {};
    causal::causal_options causal = {};

    /// Memory for recorded frames that wait for the disk; at least 4 KiB. One half is filled while the other is written.
    /// Frames that do not fit are left out of the recording.
    std::size_t recording_buffer_bytes_max = 16UL * 1024 * 1024;
};

struct client_tuning {
    session_tuning session = {};
};

} // namespace phoenix::replication
