// The options of a node. Most programs set only these five:
//
//   replication::node_options options;
//   options.id = 1;
//   options.cluster = "tea";
//   options.secret = read_secret();
//   options.listen = "127.0.0.1:7001";
//   options.peers = {"127.0.0.1:7002", "127.0.0.1:7003"};
//
// node_options is at the end of this file, after its groups of fields. docs/reference/options.md says when to change
// each field, and links to its guide.
#pragma once

#include <phoenix/codec/compression.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/net/tls/context.hpp>
#include <phoenix/replication/detail/tuning.hpp>

#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

// --- Links.

/// One address or several: `options.listen = "127.0.0.1:7001"`. Invalid text throws net::errc::invalid_endpoint.
class listen_addresses : public std::vector<net::endpoint> {
public:
    using std::vector<net::endpoint>::vector;

    listen_addresses(const net::endpoint& only) : vector{only} {}

    template <std::convertible_to<std::string_view>... Text>
    listen_addresses(const Text&... addresses) : vector{parse(addresses)...} {}

    listen_addresses(std::vector<net::endpoint> all) noexcept : vector(std::move(all)) {}

private:
    [[nodiscard]] static net::endpoint parse(std::string_view address);
};

/// `zlib` and the values after it select a fixed method, which this build must support. If the peer does not,
/// frames are not packed. All values but `none` also use the compact form of acks.
enum class link_compression : std::uint8_t {
    automatic, ///< whichever method delivers data fastest, often no compression
    none,      ///< every payload, in both directions, is a plain FlatBuffer
    zlib,
    lz4,
    snappy,
    zstd,
};

/// Returns the choice with this name: "auto", "none" or the name of a method. Returns nothing for other names.
[[nodiscard]] std::optional<link_compression> link_compression_of(std::string_view name) noexcept;

/// The links to other nodes.
struct link_options {
    /// How this node compresses the frames that it sends. Each peer chooses the method for its own frames, but with
    /// `none`, peers do not compress their frames to this node either.
    link_compression compression = link_compression::automatic;
    /// A link ends if nothing arrives from the peer for this time. It must be above the interval of pings, 1 s. On a
    /// long link, the node waits at least for the next ping and four round trips.
    net::nanoseconds silence_max = std::chrono::seconds(5);
    /// Time limit for authenticating a new connection.
    net::nanoseconds handshake_deadline = std::chrono::seconds(5);
};

// --- Security: TLS, or else encryption with keys from the secret. docs/operating/security.md is the guide.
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

/// Applies to links without TLS. Such a link is encrypted unless both of its ends waive that.
enum class link_encryption : std::uint8_t {
    off,       ///< waives encryption: anyone between two such ends can read their data
    preferred, ///< also accepts peers that cannot encrypt, such as clients that were written for an earlier release
    required, ///< such peers are refused
};

/// Applies to links that are not encrypted.
enum class frame_authentication : std::uint8_t {
    off,       ///< waives encryption, too: anyone between two such ends can read and change their data
    preferred, ///< used unless the peer has turned it off
    required,  ///< such peers are refused
};

/// The protection of links.
struct security_options {
    frame_authentication frames = frame_authentication::preferred;
    tls_mode tls = tls_mode::off;
    /// This node's identity, and the authorities that certify peers. If there is a second identity, the node dials with
    /// that one, and accepts with the first. Must be empty if `tls` is off.
    net::tls_credentials credentials = {};
    /// If this names files, they are read each second, and replace `credentials` whenever they differ. After an error,
    /// which is logged, the present credentials stay.
    net::tls_files watched_files = {};
    /// A node that has a secret normally demands it of all peers, even with TLS. If this is true, the node also accepts
    /// a certified peer that has no secret. This lets a cluster give up its secret, or adopt one, node by node.
    bool is_secret_optional = false;
    link_encryption encryption = link_encryption::required;
    /// A node reads this file each second, if one is named. It has one secret on each line: node_options::secret, and
    /// then the fallbacks. A change takes effect, and closes the links whose secret is gone. After an error, which is
    /// logged, the present secrets stay.
    std::string watched_secret_file = {};

    /// Throws errc::invalid_options with the name of the invalid field, as a part of the struct `owner`. Does not parse
    /// the credentials.
    void validate(const char* owner = "node_options") const;
};

/// Returns a key that a client can use in place of `secret`. Its holder can be neither a member nor an admin client,
/// and cannot find the secret.
[[nodiscard]] std::string client_key_of(std::string_view secret);

/// Returns the URI that the certificate of a node needs: "phoenix://CLUSTER/node/ID". It ends in "/guest" for all
/// guests, in "/admin" for codec::admin_node, and in "/client" for codec::client_node. All bytes of the cluster's name
/// but letters, digits and "-._~" are percent-encoded.
[[nodiscard]] std::string certified_name(std::string_view cluster, node_id node);

// --- Objects.

/// The meaning of a data directory that is a copy of another one (docs/operating/disks.md).
enum class copied_data : std::uint8_t {
    /// node::run() throws errc::invalid_options, and changes no file.
    refuse,
    /// The copy replaces the original, which has not run since and never runs again. The node keeps its votes.
    moved,
    /// The copy starts a cluster of its own, which needs another name. The node keeps the data, forgets the other
    /// members, and becomes the only voter of its Raft groups.
    separate,
};

/// The start and the stop of a node (docs/internals/life-cycle.md).
struct start_stop_options {
    /// Lets a node without data of its own finish loading after 10 s, even if its peers have not answered. It may then
    /// serve an empty state in place of the cluster's data, and confirms no majority until it belongs to a cluster. Such a
    /// start is logged and counted.
    bool starts_leniently = false;
    /// Maximum time for which node::run(service) keeps the node working while the cancelled service ends.
    net::nanoseconds stop_grace = std::chrono::seconds(5);
    /// Maximum time that a stopping node waits for a peer to take over its data.
    net::nanoseconds handover_max = std::chrono::seconds(8);
};

/// The treatment of linked peers that fall behind (docs/guides/scaling.md).
struct slow_peer_options {
    /// Once batches have waited this long for a peer, the peer gets the changed objects instead, provided that these
    /// are at most half as large. With `nanoseconds::max()`, it gets all batches that the log keeps.
    net::nanoseconds transfer_after = std::chrono::seconds(1);
    /// The lag of a linked peer at which node::throttle() makes writers wait; zero for no limit. Keep it above the
    /// longest round trip. Peers that are loading, or are catching up after an absence, do not count. A peer that
    /// hangs holds up the writers for up to 10 s.
    net::nanoseconds lag_max{0};
};

/// The way in which two nodes find the differing objects, once the roots of their Merkle trees differ.
enum class repair_method : std::uint8_t {
    /// Sketches resolve subtrees where that is cheaper than descending. Objects are hashed by XXH3.
    tree_and_sketches,
    /// The nodes only descend the tree. Objects are hashed by SHA-256, so the root is a cryptographic hash of them all.
    tree,
};

/// The periodic comparison of all objects with those of the peers.
struct anti_entropy_options {
    /// Time between two comparisons with all peers. All nodes compare at the same cluster times, which are multiples of
    /// this interval. So use the same value on all nodes. If 0, this node starts no periodic comparisons.
    net::nanoseconds interval = std::chrono::seconds(30);
    /// Use the same value on all nodes: two nodes with different methods cannot compare their objects.
    repair_method method = repair_method::tree_and_sketches;
};

/// The data that garbage collection must keep (docs/internals/garbage-collection.md, "Absent members").
struct retention_options {
    /// The size of the removed and expired objects, in bytes, that a node keeps for absent members. Beyond that, it
    /// frees them, and these members need a complete state transfer on their return. 0 stands for a quarter of
    /// node_options::memory_max or, without that limit, for the size of the live data, but at least 64 MiB.
    std::size_t pinned_bytes_max = 0;
    /// The time for which the cluster still accepts copied directories and causal tokens of an incarnation that has
    /// ended. It covers up to 256 incarnations of this node. The latest 64 are accepted at any age. An append_log
    /// reports a gap for this long, so an empty one keeps a little memory until then.
    net::nanoseconds incarnation_retention = std::chrono::days(30);
};

// --- Members and Raft groups.

/// The part of a node in the member list (docs/operating/membership.md).
struct member_options {
    /// An existing directory for the file `members`, which holds the latest list. By default, it is that of the node,
    /// or else that of its Raft groups. Without any directory, the node gets the list from its peers after each start.
    std::string directory = {};
    /// If set, leave() first awaits this function with its timeout, so that other services can hand over their duties,
    /// such as votes in Raft groups that do not follow the members. A result that is not empty rejects the call.
    std::function<net::task<std::string>(net::nanoseconds)> before_leaving = {};
    /// If false, this node never votes on the list. Otherwise, it can vote if it keeps its Raft groups on disk,
    /// or if no member does.
    bool may_vote = true;
};

namespace raft {

/// The Raft groups of a node (docs/guides/raft.md).
struct hosting_options {
    /// An existing directory, used only for the data of this node's groups. By default, the node creates the folder
    /// `raft` in node_options::directory when the first group is opened. Without either directory, groups live in
    /// memory.
    std::string directory = {};
    /// The number of voters, 3 to 7, for the member list and for the groups that follow the members.
    /// Use the same value on all nodes.
    std::size_t voters_max = 5;
    /// If false, the node survives a failure of the groups' disk: it logs `raft_failed`, and its groups refuse all
    /// requests until it is restarted.
    bool failure_stops_node = true;
};

/// The elections of all Raft groups. Use the same values on all nodes.
struct election_options {
    /// A follower starts an election if it has not heard from the leader for this long, plus a random delay of up to
    /// half this time. A leader steps down if it has not heard from a quorum for this long. At least 4 ms.
    net::nanoseconds election_timeout = std::chrono::milliseconds(200);
    /// On long links, the election timeout grows to four round trips to the farthest voter, but not beyond this limit;
    /// 0 to 1 h. If the limit is not above `election_timeout`, the timeout is fixed. Leases never grow.
    net::nanoseconds election_timeout_max = std::chrono::seconds(5);
    /// Lets a leader answer reads without sending messages, as long as a quorum has promised not to elect another
    /// leader. Such a read can be stale if the leader's monotonic clock stood still because its virtual machine was
    /// paused. A suspension does no harm.
    bool uses_leases = false;
};

} // namespace raft

// --- Services.

/// The clients that a node serves (docs/guides/writing-a-peer.md).
struct serving_options {
    /// Maximum number of clients (client.hpp) that a node serves at a time; may be 0. Further clients are refused.
    std::size_t clients_max = 4096;
    /// Memory for all clients together: half for unacknowledged frames, and half for recent deltas and erasures. Each
    /// client may have at least 16 KiB in flight.
    std::size_t client_bytes_max = 32UL * 1024 * 1024;
};

/// Presence (docs/guides/messages.md).
struct presence_options {
    /// Entries are hidden once their owner has been silent for this long: 100 ms to 1 h, and the same on all
    /// nodes. Outages of less than three fifths of this time hide nothing.
    net::nanoseconds timeout = std::chrono::seconds(5);
    /// Memory limit for the entries of this node. An entry takes the size of its room and value, plus 320 bytes.
    std::size_t own_bytes_max = 16UL * 1024 * 1024;
    /// Memory limit for the entries of all other nodes. If the entries of a node do not fit, none of them are shown.
    std::size_t others_bytes_max = 256UL * 1024 * 1024;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

/// Publish and subscribe (docs/guides/messages.md).
struct pubsub_options {
    /// Further messages for a node are dropped while this many bytes wait to be sent to it. A node drops its oldest
    /// messages from one publisher while this many wait for the writes that preceded them. At least 64 KiB.
    std::size_t backlog_bytes_max = 32UL * 1024 * 1024;
    /// The time for which an arrived message still waits for those writes once its publisher's link has ended. It is
    /// dropped then. At most 10 s. pubsub::until_subscribed() waits twice as long for a silent node.
    net::nanoseconds wait_max = std::chrono::milliseconds(500);

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

namespace agents {

/// The tier `cache` (docs/guides/agents.md). The values may differ between nodes.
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

} // namespace agents

// --- Diagnosis.

/// The recording of the frames of a node's links to a file (docs/operating/admin.md).
struct recording_options {
    /// The file, in an existing directory; empty for no recording. The node also uses this path with the endings ".1",
    /// ".previous" and ".previous.1". If it cannot write the file, it logs a warning and keeps trying.
    std::string path = {};
    /// Maximum size of each of these four files; at least 64 KiB.
    std::uint64_t file_bytes_max = 128UL * 1024 * 1024;
    /// Also records the hashes of repairs. A reader of the file can then test guesses of the cluster's secret.
    bool includes_hashes = false;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

// --- The node.

struct node_options {
    // Identity and peers.

    /// Id of this node, unique in the cluster: 1 to 2^64 - 3, except for the 201 ids from 9e15 on, which belong to
    /// guests. Leave it 0 for a guest.
    node_id id = {};
    /// Must increase with each start of the node; at most 4.2e15. The value 0 selects the wall-clock time, in
    /// microseconds since 1970.
    std::uint64_t incarnation = 0;
    /// Name of the cluster, not empty. Nodes of other clusters are refused.
    std::string cluster = {};
    /// Secret that all nodes of the cluster share: at least 16 bytes, preferably 32 random ones. May be empty if
    /// `security` requires TLS.
    std::string secret = {};
    /// Additional secrets, at most 15. Peers may authenticate with them, and this node tries them if a peer rejects
    /// `secret`. To change the secret without an outage, add the new secret here on all nodes, then swap it with
    /// `secret` on all nodes, then remove the old secret.
    std::vector<std::string> secret_fallbacks = {};
    /// Addresses at which other nodes can dial this one; may be empty. Port 0 lets the kernel choose.
    listen_addresses listen = {};
    /// The address at which the other members dial this node, as "HOST:PORT"; an empty text if they cannot. By default,
    /// it is the first address in `listen` that other machines can reach, or else the first one. A wildcard stands for
    /// the interface of the first link. Set this behind address translation.
    std::optional<std::string> address = {};
    /// Peers that this node dials, each as "HOST:PORT" or as a name with SRV records, "_phoenix._tcp.example.org". All
    /// addresses of a name are dialled, so one name can stand for all nodes. List all other nodes, since a starting
    /// node waits only for the peers in its list. All nodes may have the same list: a node ignores its own addresses.
    std::vector<std::string> peers = {};
    /// Makes this node a guest: a process without an id or a directory, which never becomes a member
    /// (docs/guides/guests.md). It needs only `cluster`, `secret`, and the address of one member in `peers`.
    bool is_guest = false;
    /// On a member: the time after which it removes a guest to which no member has had a link.
    net::nanoseconds guest_absence_max = std::chrono::minutes(10);
    /// The founders of the cluster, this node included. If the list is not empty, no other node becomes a member while this
    /// node leads the member list. Taking an id out of it removes no member.
    std::vector<node_id> members = {};
    /// The name of this node's rack or data centre, at most 200 bytes. The replicas of a keyspace's shard are spread
    /// over as many zones as possible. Without a name, the node counts as a zone of its own.
    std::string zone = {};

    // Disk and memory.

    /// An existing directory for this node's data, not shared with other nodes. If no directory is given, the node
    /// keeps everything in memory, and gets its data from its peers after a restart.
    std::string directory = {};
    /// Applies to the first start on a copy of `directory`, and has no effect otherwise.
    copied_data on_copy = copied_data::refuse;
    /// The path of a backup (backup.hpp) from which a new cluster is to start; empty for none. Give the same backup to
    /// all of its first nodes, whose number may differ from that of the old cluster. They are loading until all data is
    /// there, so open the saved keyspaces and bootstrap the saved groups without waiting for node::caught_up(). After
    /// an interruption, start them in the same way again. Remove the option once the restore is complete.
    ///
    /// node::run() throws like verify_backup(); errc::unknown_type or errc::schema_mismatch unless the program has the
    /// saved types and tiers; and errc::invalid_options if the directory has other data, or if `shared_settings` or the
    /// number of a keyspace's shards differ from those of the backup.
    std::string restore_from = {};
    /// The algorithm for new snapshots of objects and of Raft groups; nodes may differ in it. Every build can read
    /// zlib. The others take less time, but only a build that has them can open the directory.
    codec::compression snapshot_compression = codec::compression::zlib;
    /// Memory limit of this node, in bytes: 0 for none, or at least 16 MiB. Each buffer gets a share of the limit, and
    /// the objects get the remainder (node_status::memory). While they exceed it, local writes that may add data
    /// throw errc::memory_full.
    std::size_t memory_max = 0;
    /// Maximum average rate at which this node receives the shards of all keyspaces, in bytes per second; at least 1.
    /// The node pauses between shards; a shard that has begun to move is not slowed down.
    std::size_t move_bytes_per_second_max = 64UL * 1024 * 1024;
    /// Number of local writes that recent_updates() remembers, at 128 bytes each: 0 for none, at most 100,000.
    std::size_t updates_kept = 1000;

    // Compatibility between nodes.

    /// Name and version of the program, shown in the status of peers.
    std::string software = "phoenix";
    /// The settings of your program that must be equal on all nodes, as a readable text of at most 4,096 bytes. Nodes
    /// with different texts refuse each other, and log both. An empty text is not compared. The text is not stored.
    std::string shared_settings = {};
    /// Admits newcomers that lack a type that all members have. Such a node restricts the
    /// writes of all members until it is upgraded or forgotten (docs/internals/life-cycle.md, "Newcomers").
    bool admits_restrictive_nodes = false;
    /// Calls node_admin::finalize_upgrade() as soon as all members run the new release, which leaves no time for a
    /// rollback. Requires `peers` or `members`; a single node lists its own id in `members`.
    bool finalizes_upgrades = false;
    /// The number of shards for the fields of agents, for each replication factor: 1 to 4096. It must be equal on all
    /// nodes, and cannot change later.
    std::uint32_t field_shards = 256;

    // The founding of the cluster, and the creation of Raft groups.

    /// Empty for the defaults. See node_admin::members().
    std::optional<member_options> raft_members = {};
    /// If not 0, and `members` is empty, the nodes with the ids 1 to this number (at most 32) found the cluster. Without
    /// both, all nodes that have met do. A single node that listens needs 1. That many members, those with the lowest
    /// ids, also create each Raft group that no member has. Use the same value on all nodes. With 0, call
    /// node_admin::bootstrap() for the groups.
    std::size_t bootstrap_expect = 0;
    /// The wait before a founding without `members`. If the founders have merely lost their disks, the other members dial
    /// them meanwhile. So the delay must exceed the time between two such attempts (up to 2 s, plus 5 s for connecting).
    net::nanoseconds bootstrap_delay = std::chrono::seconds(5);

    // The groups above. Their defaults suit a LAN.

    link_options links = {};
    security_options security = {};
    start_stop_options life = {};
    slow_peer_options slow_peers = {};
    anti_entropy_options repair = {};
    retention_options gc = {};
    raft::hosting_options raft = {};
    raft::election_options elections = {};
    serving_options clients = {};
    presence_options presence = {};
    pubsub_options pubsub = {};
    /// Validated only by a node with agents.
    agents::cache_options cache = {};
    recording_options recording = {};

    /// Unstable: internal sizes and intervals, for tests and experiments. Any release may change these fields.
    node_tuning tuning = {};

    /// Throws errc::invalid_options with the name of the invalid field. Does not check addresses and types. Throws
    /// net::tls_errc::invalid_credentials if the TLS credentials are malformed, or are not those of this node.
    void validate() const;
};

} // namespace phoenix::replication
