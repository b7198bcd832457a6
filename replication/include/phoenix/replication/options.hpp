// The options of the parts of a node.
#pragma once

#include <phoenix/codec/compression.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/socket_options.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/net/tls/context.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace phoenix::replication {

// Options for the acknowledgement of batches, and time limits for starting and stopping a node.

struct ack_options {
    /// Delay between joining a batch and reporting it to peers. The batch's sender gets the ack earlier on request,
    /// or when this node sends it a batch.
    net::nanoseconds interval = std::chrono::milliseconds(20);

    /// A node repeats its whole version vector in pages of 1024 entries. This is the interval between two pages.
    net::nanoseconds repeat_interval = std::chrono::seconds(5);

    /// A node with more links than this reports to its peers in turns, except to the sender of a batch. A round of n
    /// turns takes n^2 times `interval`, and at most `repeat_interval`.
    std::size_t links_per_turn = 8;
    /// Maximum number of other nodes. If a peer reports more nodes, its link is closed.
    std::size_t nodes_max = 1024UL * 1024;

    /// Maximum number of replicas (incarnations of nodes) that have ever made a batch. If a peer reports more replicas,
    /// its link is closed.
    std::size_t origins_max = 1024UL * 1024;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

/// The time limits let a node finish loading without some of its peers. A node without data of its own also needs
/// evidence, however long that takes (docs/reference/guarantees.md, "Starting and stopping").
struct loading_options {
    /// Maximum time to wait for links to all configured peers.
    net::nanoseconds links_max = std::chrono::seconds(10);
    /// Used instead of `links_max` if a linked peer is open (not loading or stopping), or if no peers are configured.
    net::nanoseconds links_max_beside_open = std::chrono::seconds(3);
    /// Maximum time to wait for a linked peer that makes no progress: it sends no ack, no answer, or none of the
    /// batches that it has reported.
    net::nanoseconds stall_max = std::chrono::seconds(10);
    /// Used instead of `stall_max` for a peer that has reported, as long as no open peer has delivered its data. Keep
    /// it above twice delta_options::stall_max, which a transfer can take to start.
    net::nanoseconds stall_max_of_source = std::chrono::seconds(30);
    /// Lets a node without data of its own finish loading without evidence, after the time limits above. It may then
    /// serve an empty state in place of the cluster's data. Such a start is logged and counted.
    bool is_lenient = false;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

struct life_cycle_options {
    loading_options loading;
    /// Maximum time that a stopping node waits for a peer to take over its data.
    net::nanoseconds handover_max = std::chrono::seconds(8);

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

// Limits of delta synchronization: sizes and times.

struct delta_options {
    /// Limits of the log of recent batches (batch_log.hpp). A peer that needs an evicted batch gets a state transfer.
    std::size_t buffer_bytes_max = 64UL * 1024 * 1024;
    std::size_t buffer_batches_max = 64UL * 1024;

    /// When it exceeds this size, the log evicts batches that all members have joined. Only a new or restarted node
    /// could still need them. A node with data on disk ignores this size: its peers probably have disks too, and a peer
    /// that crashes needs the batches that it had joined but not yet saved.
    std::size_t buffer_bytes_kept = 4UL * 1024 * 1024;

    /// Maximum number of unacknowledged batch bytes on one link. A larger batch is sent alone. A slow link
    /// gets a smaller window, which follows its rate and its round trip.
    std::size_t window_bytes = 4UL * 1024 * 1024;

    /// A state transfer pauses while this many of its bytes are in flight. Also the maximum size of an atomic transfer,
    /// which keeps the changes of node::batch() together, and takes one turn at each end.
    std::size_t transfer_window_bytes = 1024UL * 1024;

    /// Bytes of a large delta or a state transfer that are encoded per link in one tick, rounded up to whole frames. A
    /// delta counts as large if it exceeds this size and needs several frames (large_delta.hpp).
    std::size_t step_bytes = 256UL * 1024;

    /// Minimum time between two batches of this node while changes are frequent and the earlier batch is
    /// unacknowledged. Changes are frequent if at least four are made in this time. node::mark() does not wait. Zero
    /// gives the lowest latency, but costs more processor time above about 16,000 changes per second.
    net::nanoseconds batch_interval_min = std::chrono::microseconds(250);

    /// Maximum time that a batch stays open to collect changes. Reached when a peer has a backlog of earlier batches.
    net::nanoseconds batch_interval_max = std::chrono::milliseconds(5);

    /// Number of changes after which a batch is always closed. Larger batches would not fit into the inner CPU caches.
    std::size_t batch_changes_max = 1024;

    /// Number of changed objects at which a node closes a batch as soon as the writing task suspends, instead of at the
    /// end of the turn. The objects are then encoded while they are still in the CPU cache.
    std::size_t batch_objects_max = 256;

    /// Maximum total size of an atomic batch, which other nodes apply in one step (object_store::keep_together). The
    /// lowest `frames.object_bytes_max` in the cluster is a further limit. If the total exceeds either limit, the
    /// changes are applied batch by batch, so that a single step does not block a node for long.
    std::size_t atomic_batch_bytes_max = 16UL * 1024 * 1024;

    /// A node takes the batches of each origin from one peer. It chooses another one if that peer falls silent or stays
    /// behind for this long, plus a few round trips (source_selector.hpp). The delay is multiplied by the number of
    /// turns (ack_options::links_per_turn).
    net::nanoseconds switch_delay = std::chrono::milliseconds(100);
    /// Once batches have waited this long for a peer, the peer gets the changed objects instead, provided that these
    /// are at most half as large (backlog_watch.hpp). With `nanoseconds::max()`, it gets all batches that the log keeps.
    net::nanoseconds transfer_after = std::chrono::seconds(1);
    /// The lag of a linked peer at which node::throttle() makes writers wait; zero for no limit. Keep it above the
    /// longest round trip. Peers that are loading, or are catching up after an absence, do not count.
    net::nanoseconds lag_max{0};
    /// A link is closed if data is in flight and nothing is acknowledged for this long. A transfer is cancelled if it
    /// makes no progress for this long.
    net::nanoseconds stall_max = std::chrono::seconds(10);

    ack_options acks;

    /// Limits of frames and objects that this node accepts. This node's own batches stay within the lowest limits of
    /// all members, since batches are forwarded unchanged. Limits can therefore be raised one node at a time. Lower
    /// them only if no object or key exceeds the new limits.
    codec::limits frames;

    /// Maximum size of frames that carry changes or objects. A lower `frames.frame_bytes_max` takes precedence. A frame
    /// must be transmitted within `stall_max`, so with the defaults a link needs at least 13 KB/s.
    std::uint32_t filled_frame_bytes = 128 * 1024;

    /// Returns `bounds` with `frame_bytes_max` lowered to at most `filled_frame_bytes`.
    [[nodiscard]] codec::limits filled(const codec::limits& bounds) const noexcept;

    /// Returns the size of the batches and transfer frames that can be in flight on one link (protocol::bulk_window).
    [[nodiscard]] std::uint64_t bulk_window() const noexcept;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

// Options for the garbage collection of removed data and former incarnations.

/// The reaction to absent members that pin too much memory.
enum class absence_policy : std::uint8_t {
    /// A majority goes on without them. If only they have seen the renewal of a deadline, the object expires anyway.
    exclude,
    /// Local changes throw errc::members_absent until the members return or are removed. No renewal is lost.
    refuse_writes,
};

struct gc_options {
    /// If false, this node neither forgets nor folds anything. It still lets the other nodes do so.
    bool is_enabled = true;

    /// Minimum time between two collections of removed objects.
    net::nanoseconds interval = std::chrono::seconds(1);

    /// Time between two searches of existing objects for records of removed data. A search also runs after
    /// counters were folded. Each search checks only the objects that have changed since the previous search.
    net::nanoseconds search_interval = std::chrono::seconds(60);

    /// A search copies the states that it finds, and pauses when the copies reach this size, in bytes.
    std::size_t copies_bytes_max = 4UL * 1024 * 1024;
    /// Bound on the expired and removed data that absent members may keep in memory, in bytes. 0 stands for a quarter
    /// of node_options::memory_max or, without that limit, for the size of the live data, but at least 64 MiB.
    std::size_t pinned_bytes_max = 0;
    /// The reaction above that bound. Use the same policy on all nodes.
    absence_policy on_absence = absence_policy::exclude;
    /// A shorter absence, such as a restart, causes no reaction unless the memory is nearly full.
    net::nanoseconds absence_min = std::chrono::seconds(5);

    /// The number of this node's former incarnations that keep their own entries in the version vector; at least 1.
    /// Above twice as many, the older ones are retired. Copied directories and causal tokens from their time are then refused by
    /// the running cluster (docs/reference/guarantees.md).
    std::size_t incarnations_kept = 64;

    /// Up to 256 incarnations also keep their entries for this long after their end, so that a crash loop does not
    /// outdate recent copies and tokens.
    net::nanoseconds incarnation_retention = std::chrono::days(30);

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

// Options of a journal.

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

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

// Options of a node that keeps its objects on disk.

struct durability_options {
    /// A snapshot is written when the journal has grown by this size or by the size of the last snapshot, whichever is
    /// larger. Both sizes are without compression. With keyspaces, the snapshots of all shards count together, and
    /// this size is scaled by the share of the shards that the node holds, down to an eighth.
    std::uint64_t snapshot_after_bytes = 64UL * 1024 * 1024;

    journal_options journal = {};

    /// The algorithm for new snapshots. Every build can read zlib. The others take less time, but only a build that has
    /// them can open the directory.
    codec::compression snapshot_compression = codec::compression::zlib;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

// Options of anti-entropy: how often nodes compare their objects, and how fast they repair differences.

/// The way in which two nodes find the differing objects, once the roots of their Merkle trees differ.
enum class repair_method : std::uint8_t {
    /// Sketches resolve subtrees where that is cheaper than descending. Objects are hashed by XXH3.
    tree_and_sketches,
    /// The nodes only descend the tree. Objects are hashed by SHA-256, so the root is a cryptographic hash of them all.
    tree,
};

struct repair_options {
    /// Time between two comparisons with all peers. All nodes compare at the same cluster times, which are multiples of
    /// this interval. So use the same value on all nodes. If 0, this node starts no periodic comparisons.
    net::nanoseconds interval = std::chrono::seconds(30);

    /// Duration of one background scan, which checks the memory of every object; 0 turns the scan off.
    net::nanoseconds scrub_interval = std::chrono::hours(24);

    /// If more than this fraction of a subtree's objects differs, a node lists their hashes instead of sending a
    /// sketch.
    double divergence_threshold = 0.4;

    /// Maximum rate at which this node requests objects from each peer for repairs, in bytes per second.
    std::size_t bytes_per_second_max = 32UL * 1024 * 1024;
    /// Use the same value on all nodes: two nodes with different methods cannot compare their objects.
    repair_method method = repair_method::tree_and_sketches;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication

// The compression of a link: its setting, and statistics of the frames that this node has compressed.

namespace phoenix::codec {
enum class compression : std::uint8_t; // codec/frame.hpp
}

namespace phoenix::replication {

/// `zlib` and the values after it select a fixed method. If the peer does not support it, frames are not packed.
/// All values but `none` also use the short forms of small batches and reports (codec/detail/frame_shortener.hpp).
enum class link_compression : std::uint8_t {
    automatic, ///< whichever method delivers data fastest, often no compression (compression_choice.hpp)
    none,      ///< every payload, in both directions, is a plain FlatBuffer
    zlib,
    lz4,
    snappy,
    zstd,
};

/// Returns the choice with this name: "auto", "none" or the name of a method. Returns nothing for other names.
[[nodiscard]] std::optional<link_compression> link_compression_of(std::string_view name) noexcept;

/// Statistics of the frames that a session has packed. A short form counts with its own size in `raw_bytes`.
struct compression_figures {
    /// The current method; at first `none`.
    codec::compression method{};
    std::uint64_t raw_bytes = 0;
    std::uint64_t compressed_bytes = 0;
    /// The time spent on compression.
    net::nanoseconds time{0};
};

// Options of sessions: timeouts, limits for peers that have not authenticated, and pauses between attempts to dial.

/// The component name in log records about sessions, and about attempts to open them.
inline constexpr std::string_view session_component = "replication.session";

/// The time after which a node first checks whether a name or an address has led it to the right peer. The network can
/// misdirect a connection, and DNS can be wrong. Later checks follow at intervals that double.
inline constexpr net::nanoseconds first_recheck = std::chrono::seconds(2);

struct session_options {
    net::nanoseconds handshake_deadline = std::chrono::seconds(5);

    /// Maximum number of accepted connections whose handshakes are in progress. Accepting one more closes the oldest.
    std::size_t unauthenticated_max = 128;

    net::nanoseconds ping_interval = std::chrono::seconds(1);

    /// A session ends if nothing arrives from the peer for this time. Must be more than `ping_interval`. On a long
    /// link, the session waits at least for the next ping and four round trips.
    net::nanoseconds silence_max = std::chrono::seconds(5);

    /// If this is not zero, it is the time within which a link recovers from a short outage, that is, one of less than
    /// three fifths of this time. TCP alone cannot guarantee that: it doubles the time between retransmissions, and so
    /// may stall for twice the length of an outage. Instead, a session ends after a silence of two fifths of this time.
    /// The peer is then redialled at short intervals, for as long as `recovery_time`. A node sets this option to
    /// presence_options::timeout once the cluster uses presence.
    net::nanoseconds recovery_time{0};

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

    net::nanoseconds connect_deadline = std::chrono::seconds(5);

    /// Pauses between attempts to dial a peer. They double from `first_pause` to `longest_pause`. Each pause is
    /// shortened at random, by up to a half, so that nodes do not all dial at the same time.
    net::nanoseconds first_pause = std::chrono::milliseconds(50);
    net::nanoseconds longest_pause = std::chrono::seconds(2);

    /// Longest interval at which an address is dialled again if it led to this node itself, or to a node that is also
    /// reached in another way. Whenever a different node answers, the interval restarts at `first_recheck`, or at
    /// `first_pause` if the node that answered before is missing. A node with more than 16 links waits up to 5 times
    /// this interval longer if the peer has answered at no other address.
    net::nanoseconds recheck_interval = std::chrono::minutes(1);

    /// Longest interval at which a name is resolved again while the peers at all its addresses are linked. The interval
    /// starts at `first_recheck`. While a peer is missing, it is between `first_pause` and `longest_pause`.
    net::nanoseconds resolve_interval = std::chrono::seconds(10);

    /// How this node compresses the frames that it sends. Each peer chooses the method for its own frames, but with
    /// `none`, peers do not compress their frames to this node either.
    link_compression compression = link_compression::automatic;

    /// Size of the compression window: how far back in the stream the compressor can refer. Must be 4 KiB to 8 MiB.
    /// Each direction of a link has its own window. If the options of the two nodes differ, the smaller size is used.
    /// compressor.hpp states how much memory this needs.
    std::uint32_t compression_window_bytes = 64 * 1024;

    /// The close timeout is short, so that an unreachable peer hardly delays the end of the process.
    net::stream_options stream{.close_timeout = std::chrono::seconds(1)};

    /// Maximum number of clients (client.hpp) that a node serves at a time; may be 0. Further clients are refused.
    std::size_t clients_max = 4096;

    /// Memory for all clients together: half for unacknowledged frames, and half for recent deltas and erasures. Each
    /// client may have at least 16 KiB in flight.
    std::size_t client_bytes_max = 32UL * 1024 * 1024;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

// The protection of the links between nodes: TLS, or else the authentication of frames. docs/operating/security.md is
// the guide.
//
//   const net::tls_files files{{{"node1.crt", "node1.key"}}, "authority.crt"};
//   options.security.tls = tls_mode::required;
//   options.security.credentials = co_await net::read_credentials(files);
//   options.security.watched_files = files;                    // picks up renewed certificates
//
// The certificate of node 1 in the cluster "tea" needs the URI phoenix://tea/node/1 among its alternative names.

/// Maximum number of fallback secrets. It is low because any unauthenticated peer can make an acceptor compute one HMAC
/// per secret.
inline constexpr std::size_t secret_fallbacks_max = 15;

/// Two nodes can link if their modes are equal or neighbours. A node never falls back to a connection without TLS.
enum class tls_mode : std::uint8_t {
    off,       ///< dials and accepts without TLS
    allowed,   ///< dials without TLS, and accepts connections with and without it
    preferred, ///< dials with TLS, and accepts connections with and without it
    required,  ///< dials and accepts with TLS
};

/// Applies to links without TLS. It costs 24 bytes for each frame, and for each further 16 KiB of a large one.
enum class frame_authentication : std::uint8_t {
    off,       ///< a relay between two nodes can change their data
    preferred, ///< used unless the peer has turned it off
    required,  ///< such peers are refused
};

enum class link_protection : std::uint8_t { none, authenticated, tls };

/// Returns the enumerator's name.
[[nodiscard]] std::string_view to_string(link_protection protection) noexcept;

struct security_options {
    frame_authentication frames = frame_authentication::preferred;
    tls_mode tls = tls_mode::off;
    /// This node's identity, and the authorities that certify peers. If there is a second identity, the node dials with
    /// that one, and accepts with the first. Must be empty if `tls` is off.
    net::tls_credentials credentials = {};
    /// If this names files, they replace `credentials` whenever they differ. After an error, which is logged, the
    /// present credentials stay.
    net::tls_files watched_files = {};
    /// A node that has a secret normally demands it of all peers, even with TLS. If this is true, the node also accepts
    /// a certified peer that has no secret. This lets a cluster give up its secret, or adopt one, node by node.
    bool is_secret_optional = false;
    /// Interval at which the files are read, and links with an outdated certificate are closed; 1 ms to 1 h.
    net::nanoseconds check_interval = std::chrono::seconds(1);
    /// The node logs a warning each hour if its certificate, an authority above it, or their revocation list expires
    /// within this time; at most a year.
    net::nanoseconds expiry_warning = std::chrono::hours(7 * 24);

    /// Throws errc::invalid_options with the name of the invalid field. Does not parse the credentials.
    void validate() const;
};

/// Returns the URI that the certificate of a node needs: "phoenix://CLUSTER/node/ID", or "phoenix://CLUSTER/visitor"
/// for codec::admin_node, or "phoenix://CLUSTER/client" for codec::client_node. All bytes of the cluster's name but
/// letters, digits and "-._~" are percent-encoded.
[[nodiscard]] std::string certified_name(std::string_view cluster, node_id node);

// Options of the failure detector (failure_detector.hpp).

struct failure_detector_options {
    /// A node is suspected while its phi is at least this value: 1 to 100.
    double threshold = 8;

    /// A lower limit on the standard deviation of the intervals between heartbeats. Without it, a peer with very
    /// regular heartbeats would be suspected after a delay of a few milliseconds.
    net::nanoseconds deviation_min = std::chrono::milliseconds(150);

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

// Options for recording the frames of a node's links to a file (docs/operating/admin.md).

struct recording_options {
    /// The file, in an existing directory; empty for no recording. The node also uses this path with the endings ".1",
    /// ".previous" and ".previous.1". If it cannot write the file, it logs a warning and keeps trying.
    std::string path = {};
    /// Maximum size of each of these four files; at least 64 KiB.
    std::uint64_t file_bytes_max = 128UL * 1024 * 1024;
    /// Memory for frames that wait for the disk; at least 4 KiB. One half is filled while the other is written. Frames
    /// that do not fit are left out of the recording.
    std::size_t buffer_bytes_max = 16UL * 1024 * 1024;
    /// Also records the hashes of repairs. A reader of the file can then test guesses of the cluster's secret.
    bool includes_hashes = false;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

// Limits of the tracing of writes (docs/guides/tracing.md).

struct trace_options {
    /// Maximum number of writes, local and remote, that a node traces at a time; at most 1,000,000. The value 0 turns
    /// tracing off: the node reports no events, and peers send it no contexts.
    std::size_t writes_max = 1024;

    /// Maximum duration of a span; 1 ms to 24 h. A context is kept this long for members that lack its batch.
    net::nanoseconds timeout = std::chrono::seconds(60);

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication

namespace phoenix::replication::raft {

// Options of a Raft group.

struct raft_options {
    net::nanoseconds heartbeat_interval = std::chrono::milliseconds(50);
    /// A follower starts an election if it has not heard from the leader for this long, plus a random delay of up to
    /// half this time. A leader steps down if it has not heard from a quorum for this long.
    net::nanoseconds election_timeout = std::chrono::milliseconds(200);
    /// On long links, the election timeout grows to four round trips to the farthest voter, but not beyond this limit;
    /// 0 to 1 h. If the limit is not above `election_timeout`, the timeout is fixed. Leases never grow.
    net::nanoseconds election_timeout_max = std::chrono::seconds(5);
    /// A leader whose disk has not completed a write for this long hands over to another member.
    net::nanoseconds disk_timeout = std::chrono::seconds(1);

    /// Lets a leader answer reads without sending messages, as long as a quorum has promised not to elect another
    /// leader. Such a read can be stale if the leader's monotonic clock stopped because its machine was suspended or
    /// its virtual machine was paused.
    bool uses_leases = false;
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
    /// After a snapshot, the latest entries stay in the log for slow followers, up to this number and this total size.
    std::size_t trailing_entries = 10'000;
    std::size_t trailing_bytes_max = 16UL * 1024 * 1024;

    /// If a follower is catching up or receiving a snapshot, the leader keeps more entries for it, up to this total
    /// size in bytes.
    std::size_t retained_bytes_max = 1024UL * 1024 * 1024;

    /// A group stops sending heartbeats once it has been idle for this long.
    net::nanoseconds quiet_after = std::chrono::seconds(2);

    /// Throws errc::invalid_options with the name of an invalid field.
    void validate() const;
};

// Options of the write-ahead log that the Raft groups of a node share.

/// The component name in the log messages of Raft groups.
inline constexpr std::string_view raft_component = "replication.raft";

struct log_options {
    /// The backlog limit can be high, since entries that are waiting for the disk are in memory anyway.
    journal_options journal = {.backlog_bytes_max = 1024UL * 1024 * 1024};

    /// The log is shortened by a checkpoint whenever it has grown by this many bytes.
    std::uint64_t checkpoint_after_bytes = 64UL * 1024 * 1024;
};

// Options of the Raft groups of a node.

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

namespace phoenix::replication::agents {

// Options of the cache (docs/guides/agents.md). They may differ between nodes.

struct cache_options {
    /// The longest lease that this node grants or uses on short links: 10 ms to 1 h. An update waits up to one lease
    /// for a holder that does not answer.
    net::nanoseconds lease = std::chrono::seconds(1);

    /// On long links, leases grow to six round trips to the farthest peer, but not beyond this limit; 0 to 1 h. If the
    /// limit is not above `lease`, they are fixed. A new process waits this long before it owns keys.
    net::nanoseconds lease_max = std::chrono::milliseconds(1800);

    /// The longest lease of this node's previous process, if its options allowed longer ones. A new process waits until
    /// such leases have ended.
    net::nanoseconds previous_lease{0};

    /// The fraction by which the rates of two nodes' monotonic clocks may differ: 0 to 0.5. A holder shortens each
    /// lease and each TTL by this fraction.
    double clock_drift = 0.05;

    /// Limit on the number of own entries, copies and lease records together.
    std::size_t entries_max = 65'536;

    /// Limit on their memory. Each counts with its key and its value, plus 256 bytes. Lease records take at most half
    /// of either limit.
    std::size_t bytes_max = 64UL * 1024 * 1024;

    /// Limit on the size of a value: at most half of `bytes_max`, less 768 bytes. A value must also fit into a frame.
    std::size_t value_bytes_max = 256UL * 1024;

    /// Limit on the unanswered requests to each peer, and on the updates that wait for holders at this node.
    std::size_t requests_max = 256;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication::agents

namespace phoenix::replication::causal {

// The bounds and timeouts of causal delivery.
//
//   causal::causal_options options;
//   options.log_bytes_max = 256 * 1024 * 1024;
//   causal::causal_service ordered(posts, options);
//
// The sizes of queues and of the log include an estimate of the bookkeeping for each operation.

struct causal_options {
    /// Capacity for queued operations of this node. If it is exhausted, publish() throws instead of queueing.
    std::size_t queue_bytes_max = 1024UL * 1024;
    /// Capacity for received operations that wait for their dependencies. If it is exhausted, such operations are
    /// discarded, and fetched later.
    std::size_t pending_bytes_max = 4UL * 1024 * 1024;
    /// Capacity for delivered operations that are not stable yet. If it is exhausted, the oldest are evicted, and a
    /// node that lacks them gets the state.
    std::size_t log_bytes_max = 16UL * 1024 * 1024;
    /// This node stops pushing operations to a peer while the unacknowledged ones have reached this size.
    std::size_t window_bytes = 1024UL * 1024;
    /// Size of the largest state that this node sends or receives. The node holds at most one outgoing and one incoming
    /// state at a time.
    std::size_t state_bytes_max = 64UL * 1024 * 1024;

    /// Time after which a queued operation is dropped, since the only holder of a dependency may have died.
    net::nanoseconds queue_timeout = std::chrono::seconds(30);
    /// Time for which a node that has caught up (node::caught_up) still waits for a peer that has loaded.
    net::nanoseconds load_timeout = std::chrono::seconds(3);
    /// Shortest time between two progress reports on a link.
    net::nanoseconds report_interval = std::chrono::milliseconds(20);
    /// Time to wait before fetching a missing operation, if its origin is linked and may still push it. The wait begins
    /// again while earlier operations arrive. It doubles, up to `fetch_timeout`, if a fetch has only overtaken a push.
    net::nanoseconds fetch_delay = std::chrono::milliseconds(50);
    /// Time after which another peer is asked if a fetch has no answer.
    net::nanoseconds fetch_timeout = std::chrono::seconds(1);
    /// Time after which a state transfer without progress is abandoned, and a failed one is repeated.
    net::nanoseconds state_timeout = std::chrono::seconds(10);

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication::causal

namespace phoenix::replication::placement {

// Options of placement: the layout of a keyspace, and the limits and timeouts of a node.

/// All fields but `is_cache` must be equal on all nodes. To change `shards` or `factor`, add a keyspace with a new name.
struct space_options {
    /// 1 to 200 bytes.
    std::string name = {};
    /// The number of shards, 1 to 4096. With about ten shards for each node, the nodes get similar amounts of data.
    std::uint32_t shards = 64;
    /// The replication factor: the number of nodes that hold each shard, 1 to 64.
    std::uint32_t factor = 3;
    /// Returns the part of a key that decides its shard; an empty text stands for the whole key. If it finds a tag in a
    /// prefix, all keys with that prefix must have the same tag. By default, the tag is the text between the first `{`
    /// and the next `}`, as in Redis Cluster.
    std::string_view (*tag_of)(std::string_view key) = nullptr;
    /// If true, misses are preferred to errors. A shard whose holders cannot be reached then opens after
    /// placement_options::load_timeout with the data that it has, and a majority read may miss a confirmed write. Data
    /// that was removed meanwhile can return with those holders. See space_counters::opened_without_evidence.
    bool is_cache = false;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

struct placement_options {
    /// The number of shards for the fields of agents, for each replication factor: 1 to 4096. It must be equal on all
    /// nodes, and cannot change later.
    std::uint32_t field_shards = 256;
    /// The time for which a restarted copy with an intact disk waits for absent members before it opens. An empty copy
    /// waits without a limit, except in a cache (space_options::is_cache).
    net::nanoseconds load_timeout = std::chrono::seconds(3);

    /// Maximum number of shards of one keyspace that this node receives at the same time.
    std::size_t moves_max = 4;
    /// Maximum average rate at which this node receives the shards of all keyspaces, in bytes per second. The node
    /// pauses between shards; a shard that has begun to move is not slowed down.
    std::size_t move_bytes_per_second_max = 64UL * 1024 * 1024;

    /// Maximum size of each shard's log of batches (delta_options::buffer_bytes_max). It is raised to the size of a
    /// frame.
    std::size_t log_bytes_max = 1024UL * 1024;

    /// Maximum number of unanswered requests on one link. Further requests wait, or go to another holder. Use the same
    /// value on all nodes.
    std::size_t requests_max = 256;

    /// A read without a result after this time is repeated at another holder. The time doubles with each attempt.
    net::nanoseconds read_retry_interval = std::chrono::milliseconds(250);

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

} // namespace phoenix::replication::placement
