// A node: the entry point for programs that share objects with other processes.
//
//   net::loop loop;
//   replication::node_options options;
//   options.id = 1;                                          // 1 to 2^64 - 3, unique in the cluster
//   options.cluster = "tea";
//   options.secret = read_secret();                          // the same on all nodes
//   options.listen = "127.0.0.1:7001";
//   options.peers = {"127.0.0.1:7002", "127.0.0.1:7003"};    // all other nodes; a node ignores its own address
//   replication::node self(loop, options);
//   auto hits = self.open<replication::counter>("hits");
//   hits.edit([](auto counter) { counter.increment(); });
//   loop.run(self.run());                                // until the loop stops
//
// Objects are read and changed locally, without waiting. Changes are sent within milliseconds, and reach all other
// nodes, directly or through peers. After a node has started, its reads may miss data of other nodes until
// `co_await self.caught_up()` returns. When a node is stopped, it waits (at most 8 s by default) until a peer has a
// copy of its data. With node_options::directory, a node also keeps its data on disk. Without a directory, a crash
// loses changes that have not reached another node. List all other nodes in `peers` on every node.
//
// A write or a read can also wait for other nodes, and a client can move to another node without missing writes that it
// has seen. CONSISTENCY.md describes both.
//
// If untrusted clients can choose keys, seed the hash function first (crdt/hash_seed.hpp).
//
// Use a node only on its loop's thread. Destroy it before the loop, but only after node::run() has ended. In the
// example, loop::run() waits until node::run() has ended. A program that runs its own asio::io_context must do this
// waiting itself, even if a handler throws: see examples/embed-node.cpp.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/change.hpp>
#include <phoenix/replication/cluster/departure.hpp>
#include <phoenix/replication/cluster/failure_detector_options.hpp>
#include <phoenix/replication/consistency_level.hpp>
#include <phoenix/replication/object.hpp>
#include <phoenix/replication/peer_event.hpp>
#include <phoenix/replication/presence/presence_options.hpp>
#include <phoenix/replication/shard/delta/delta_options.hpp>
#include <phoenix/replication/shard/gc/gc_options.hpp>
#include <phoenix/replication/shard/persistence/durability_options.hpp>
#include <phoenix/replication/shard/progress/progress_options.hpp>
#include <phoenix/replication/shard/repair/repair_options.hpp>
#include <phoenix/replication/shard/store/object_store.hpp>
#include <phoenix/replication/shard/store/type_registry.hpp>
#include <phoenix/replication/telemetry/recording_options.hpp>
#include <phoenix/replication/telemetry/trace_options.hpp>
#include <phoenix/replication/transport/security_options.hpp>
#include <phoenix/replication/transport/session_options.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::codec {
struct client_write;
}

namespace phoenix::crdt {
class buffer_allocator;
}

namespace phoenix::replication {

class causal_token;
template <class T>
class presence;
class presence_registry;
class protocol;
class trace_context;
class update_log;
struct cluster_lag;
struct full_sync_result;
struct logged_update;
struct node_status;
struct trace_event;

namespace telemetry {
class registry;
}

namespace detail {
class node_impl;
}

/// One address or several: `options.listen = "127.0.0.1:7001"`. Invalid text throws net::errc::invalid_endpoint.
class listen_addresses : public std::vector<net::endpoint> {
public:
    using std::vector<net::endpoint>::vector;

    listen_addresses(const net::endpoint& only) : vector{only} {}

    template <std::convertible_to<std::string_view>... Text>
    listen_addresses(const Text&... addresses) : vector{net::endpoint::parse(addresses)...} {}

    listen_addresses(std::vector<net::endpoint> all) noexcept : vector(std::move(all)) {}
};

struct node_options {
    /// Id of this node, unique in the cluster; 1 to 2^64 - 3.
    node_id id = {};
    /// Must increase with each start of the node. The value 0 selects the wall-clock time, in microseconds since 1970.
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
    /// Peers that this node dials, each as "HOST:PORT" or as a name with SRV records, "_phoenix._tcp.example.org". All
    /// addresses of a name are dialled, so one name can stand for all nodes. List all other nodes, since a starting
    /// node waits only for the peers in its list. All nodes may have the same list: a node ignores its own addresses.
    std::vector<std::string> peers = {};
    /// Ids of all nodes of the cluster, this one included. If the list is empty, every node that becomes known is a
    /// member until remove_member() removes it. New object types and higher limits are used once all members support them.
    std::vector<node_id> members = {};
    /// An existing directory for this node's data, not shared with other nodes. If no directory is given, the node
    /// keeps everything in memory, and gets its data from its peers after a restart.
    std::string directory = {};
    /// Memory limit of this node, in bytes: 0 for none, or at least 16 MiB. Each buffer gets a share of the limit, and
    /// the objects get the remainder (node_status::memory). The node cannot measure the size of objects, so your
    /// program must stop adding data at the limit, as phoenix-peer does.
    std::size_t memory_max = 0;
    /// Number of local writes that recent_updates() remembers, at 128 bytes each: 0 for none, at most 100,000.
    std::size_t updates_kept = 1000;
    /// Name and version of the program, shown in the status of peers.
    std::string software = "phoenix";
    /// Admits newcomers that lack a type that all members have, or that have lower limits. Such a node restricts the
    /// writes of all members until it is upgraded or forgotten (BEHAVIOUR.md, "Newcomers").
    bool admits_restrictive_nodes = false;

    session_options session = {};
    store_options store = {};
    delta_options delta = {};
    repair_options repair = {};
    durability_options durability = {};
    gc_options gc = {};
    life_cycle_options life = {};
    trace_options tracing = {};
    failure_detector_options detector = {};
    presence_options presence = {};
    security_options security = {};
    recording_options recording = {};

    /// Throws errc::invalid_options with the name of the invalid field. Does not check addresses and types. Throws
    /// net::tls_errc::invalid_credentials if the TLS credentials are malformed, or are not those of this node.
    void validate() const;
};

class node {
public:
    /// Binds the listen addresses. Sends nothing before run(). Throws std::system_error for an invalid option
    /// (errc::invalid_options, net::errc::invalid_endpoint) or an unavailable address.
    node(net::loop& owner, type_registry types, const node_options& options);

    /// A node with all types that the program opens (type_registry::with_opened_types).
    node(net::loop& owner, const node_options& options)
        : node(owner, type_registry().with_opened_types(), options) {}

    node(const node&) = delete;
    node& operator=(const node&) = delete;
    ~node();

    /// Adds a protocol of your own (core/protocol.hpp), which uses the authenticated links of this node. Nodes without
    /// this protocol skip its frames. Call before run(). `added` must outlive the node. Throws errc::invalid_options if
    /// one of its frame kinds is in use already, or would be refused by peers. If the protocol is also a
    /// telemetry::metric_source, its metrics become part of metrics().
    void add(protocol& added);

    /// Lets clients (CLIENTS.md) change objects of a type; client_writes.hpp does this with the usual handler. `handler`
    /// makes the write, or rejects it by throwing std::system_error before any change. Another exception closes the
    /// client's link. An empty handler makes the type read-only again.
    void set_client_handler(const object_type& type, std::function<void(const codec::client_write&)> handler);

    /// Adds a peer to dial, like node_options::peers, at any time. Returns false if it is dialled already.
    /// Throws net::errc::invalid_endpoint.
    bool dial(const std::string& address);

    /// Stops dialling a peer; an existing link stays up. Returns false if `address` is not dialled.
    bool stop_dialling(std::string_view address);

    /// Listens, dials and synchronizes until loop::stop() or the enclosing scope stops it. From then on, changing an
    /// object throws errc::stopping, and run() waits at most node_options::life.handover_max for a peer to take over
    /// everything that this node has. Throws std::system_error if a listener fails, or if the data in
    /// node_options::directory cannot be used. Call once.
    [[nodiscard]] net::task<> run();

    /// True until this node has caught up or is stopped. Objects can be changed during this time, too. Becomes true
    /// again if the node has missed removals that the other nodes have forgotten (BEHAVIOUR.md). In that case, writes
    /// throw errc::reloading until a peer has all earlier changes of this node.
    [[nodiscard]] bool is_loading() const noexcept;

    /// Waits until this node has everything that its peers had when they were linked. node_options::life limits the
    /// wait for an unreachable peer. Throws errc::stopping if the node stops first. run() must be active.
    [[nodiscard]] net::task<> caught_up();

    /// Returns the cluster time, in microseconds since 1970 (see BEHAVIOUR.md).
    [[nodiscard]] std::uint64_t cluster_time() const;

    /// True until enough members have confirmed cluster_time(), which can still jump in either direction. Meanwhile,
    /// expired objects are hidden but not deleted, and changing one of them may throw errc::provisional_time.
    [[nodiscard]] bool is_time_provisional() const noexcept;

    /// Returns a cluster time such that all earlier changes have reached every member that is not excluded; 0 if unknown.
    /// May decrease when a node restarts or returns.
    [[nodiscard]] std::uint64_t stable_time() const noexcept;

    /// Returns the ids of the unreachable members that keep this node from freeing expired and removed data, ascending.
    [[nodiscard]] std::vector<node_id> absent_members() const;

    /// Sets a function that returns the bytes in use, for a program that enforces node_options::memory_max. Above three
    /// quarters of the limit, a majority then excludes absent members early. A minority leaves it to the program to refuse
    /// writes. The function is called on the loop's thread, about once a second while a member is absent.
    void set_memory_gauge(std::function<std::size_t()> gauge);

    /// Opens an object; types.hpp has the usual types. Throws errc::unknown_type if the node's registry lacks T.
    template <crdt::delta_crdt T>
    [[nodiscard]] object<T> open(std::string key) {
        type_registry::declare_opened<T>();
        return object<T>(objects_, changes_, std::move(key), this);
    }

    /// Opens a room of entries that disappear with the node that made them. Include presence.hpp.
    template <class T>
    [[nodiscard]] presence<T> open_presence(std::string room) {
        return presence<T>(rooms(), std::move(room));
    }

    /// The presence entries of all rooms, with their values as bytes.
    [[nodiscard]] std::shared_ptr<presence_registry> rooms() noexcept;

    [[nodiscard]] object_store& objects() noexcept { return objects_; }

    [[nodiscard]] const object_store& objects() const noexcept { return objects_; }

    /// The allocator for large values (crdt/buffer_builder.hpp). A running node releases unused buffers in steps.
    [[nodiscard]] crdt::buffer_allocator& buffers() noexcept;

    /// Returns a timestamp later than any that this node has issued or accepted. Use it for crdt types that take a
    /// time: `prices.edit([&](auto map) { map.put("tea", 3, self.stamp()); })`. If you used a clock of your own, a
    /// write could get an earlier timestamp than the value that it replaces, and would be lost silently.
    [[nodiscard]] crdt::timestamp stamp() { return objects_.stamp(); }

    /// Calls change(), which may change any number of objects. Other nodes see either all of these changes or none:
    /// `self.batch([&] { from.change(...); to.change(...); })`. However, a partial result can be visible if
    /// the changes together exceed delta_options::group_bytes_max or a member's size limit for objects, or if they
    /// arrive in a state transfer.
    template <class Change>
    void batch(Change&& change) {
        struct keeper {
            ~keeper() { objects.keep_together(); }

            object_store& objects;
        };

        // If change() throws, the changes that it has made are kept together, too.
        const keeper at_end{objects_};
        std::forward<Change>(change)();
    }

    /// Calls change(), and traces its changes as one write: `self.traced(context, [&] { hits.edit(...); })`. The trace
    /// hooks of all nodes are told the steps of this write (telemetry/TRACING.md). Nothing is traced if the context is
    /// not sampled, or if change() changes no object. Propagates the exceptions of change().
    template <class Change>
    void traced(const trace_context& context, Change&& change) {
        trace(context, [&change] { std::forward<Change>(change)(); });
    }

    /// Calls `hook` for each step of a traced write on this node (telemetry/trace_event.hpp). Calls come from traced(),
    /// at the end of a turn, and when the node stops. The hook may use the node. If it throws, the exception is logged.
    [[nodiscard]] subscription on_trace(std::function<void(const trace_event&)> hook);

    /// Calls `callback` for every object that changes, here or on another node.
    [[nodiscard]] subscription on_change(change_callback callback);

    /// Calls `callback` for every object that another node changes, and not for local writes.
    [[nodiscard]] subscription on_remote_change(change_callback callback);

    /// Calls `callback` whenever a link to a peer comes up or goes down.
    [[nodiscard]] subscription on_peer(std::function<void(const peer_event&)> callback);

    /// The identity of this node: its id and current incarnation.
    [[nodiscard]] const crdt::replica_id& self() const noexcept { return objects_.self(); }

    /// The first address of node_options::listen, with the port that the kernel chose; empty if there is none.
    [[nodiscard]] std::optional<net::endpoint> local_endpoint() const;

    /// Sends all local changes without further delay, and returns a mark that identifies them. If one of the changes is
    /// withheld (BEHAVIOUR.md, "Withheld changes"), no other node and no disk ever acknowledges the mark.
    [[nodiscard]] write_mark mark();

    /// Returns the members that are known to have all writes up to `mark`. Include consistency_level.hpp. Copies lost in a restart
    /// do not count, and durable copies count only while their node is linked to this one.
    [[nodiscard]] acknowledgements acknowledged(const write_mark& mark,
                                                const consistency_level& wanted) const;

    /// Waits until the writes up to `mark` meet a level, or until `timeout` has passed. The writes stay in either case.
    /// For a durable level, the nodes sync their disks at once. object::edit() does this for a single write.
    [[nodiscard]] net::task<acknowledgements>
    until_acknowledged(write_mark mark, const consistency_level& wanted, net::nanoseconds timeout);

    /// Like until_acknowledged(mark(), ...), but also waits for all writes that this node has received from others.
    [[nodiscard]] net::task<acknowledgements> write_barrier(const consistency_level& wanted,
                                                            net::nanoseconds timeout);

    /// Waits until this node has everything that enough members had when the wait began, or until `timeout` has passed.
    /// Once consistency_level::majority is met, local reads see every write that a majority had acknowledged before the wait. Nodes
    /// that are loading do not count. Include consistency_level.hpp. Throws errc::invalid_options for a durable level.
    [[nodiscard]] net::task<acknowledgements> read_barrier(const consistency_level& wanted,
                                                           net::nanoseconds timeout);

    /// Returns a token for everything that was written or could be read on this node so far. Include causal_token.hpp.
    /// It covers only ordinary objects: no placed objects, causal operations, presence or Raft groups.
    /// Never call it within batch(). Throws errc::limit_exceeded while a change is too large to be sent,
    /// and errc::unsupported_type while one needs a version of its type that a member lacks.
    [[nodiscard]] causal_token token();

    /// True if this node has everything that `token` names. Throws errc::invalid_token if it is from another cluster.
    [[nodiscard]] bool has_reached(const causal_token& token) const;

    /// Waits until has_reached() is true, and throws the same errors. Throws net::errc::timed_out after `timeout`, with
    /// the name of a node whose writes are missing. These writes may be on their way, or lost for good.
    [[nodiscard]] net::task<> reach(const causal_token& token, net::nanoseconds timeout);

    /// Waits until all changes made here so far would survive a crash of this process and a loss of power. Concurrent
    /// callers share one disk sync. Throws errc::not_durable if the disk is full or fails, and errc::invalid_options if
    /// node_options::directory is empty. In both cases, the changes stay in memory and are sent to the peers.
    /// Also throws errc::not_durable while a change is withheld (BEHAVIOUR.md, "Withheld changes").
    [[nodiscard]] net::task<> until_durable();

    /// True while changes are made faster than the disk can write them. Await until_durable() before making more. Once
    /// the backlog exceeds journal_options::backlog_bytes_max, all changes are refused until the next snapshot.
    [[nodiscard]] bool is_disk_behind() const noexcept;

    /// Compares all objects with those of the linked peers, and repairs differences, without waiting for the next
    /// repair_options::interval. node_status::convergence shows the result within a few seconds.
    void repair_now();

    /// Like repair_now(), but with a single peer. Does nothing and returns false if that peer is not linked.
    /// If objects are repaired, a comparison with all peers follows.
    bool repair_now(node_id peer);

    /// Fetches all ordinary objects of a linked peer and joins them, even if the nodes seem to be equal (BEHAVIOUR.md,
    /// "Full sync"). Local changes are kept, and both nodes go on serving. Failures are results: include
    /// shard/delta/full_sync.hpp. Cancelling the task ends only the wait, not the transfer. The node must outlive the task.
    [[nodiscard]] net::task<full_sync_result> request_full_sync(node_id peer);

    /// Removes a node from the members after it has left the cluster, so that the others no longer wait for it. If the
    /// node returns, it becomes a member again, and may have to reload its data. Returns false if the node is linked to
    /// this node or to a peer, if it is unknown, if it was already removed with the same `options`, or if
    /// node_options::members is set or the list is agreed (member_service.hpp).
    bool remove_member(node_id node, departure kind = departure::for_now);

    /// True if the heartbeats of a node are overdue (cluster/failure_detector.hpp). False if it was never linked.
    [[nodiscard]] bool is_suspected(node_id node) const noexcept;

    /// Uses other TLS credentials for new links. Within security_options::check_interval, links whose peers they revoke
    /// or no longer trust are closed. After a change of the certificate, the links are opened again, one at a time.
    /// Throws like node_options::validate(), and then changes nothing. Watched files undo this call.
    void replace_credentials(const net::tls_credentials& credentials);

    /// Ends the link to a node and refuses new ones until heal(). Simulates a partition.
    void cut(node_id node);

    void heal(node_id node);

    /// True while a later process runs with this node's id. Changing an object then throws errc::overtaken. Give
    /// each process an id of its own.
    [[nodiscard]] bool is_fenced() const noexcept;

    /// Include node_status.hpp to use the result.
    [[nodiscard]] node_status status() const;

    /// Like status(), but stays small if the cluster has had thousands of nodes. It leaves out the version vectors and
    /// peer_status::batches_behind. `peers` has the linked nodes, and a limited number of the other members: first
    /// those whose links ended most recently, then those that started most recently.
    [[nodiscard]] node_status brief_status() const;

    /// Returns how far each member is behind this node, in changes and in seconds. Include cluster_lag.hpp. Like a
    /// token, this covers only ordinary objects.
    [[nodiscard]] cluster_lag lag() const;

    /// Returns the last `count` writes of this node, newest first. Include update_log.hpp.
    [[nodiscard]] std::vector<logged_update> recent_updates(std::size_t count) const;

    /// The log behind recent_updates(). Pass it to an operation_label (update_log.hpp) to name writes.
    [[nodiscard]] update_log& updates() noexcept;

    /// The metrics of this node (telemetry/METRICS.md), to which you can add your own. Include telemetry/registry.hpp.
    [[nodiscard]] telemetry::registry& metrics() noexcept;

private:
    void trace(const trace_context& context, const std::function<void()>& change);

    std::unique_ptr<detail::node_impl> impl_;
    object_store& objects_;
    change_feed& changes_;
};

} // namespace phoenix::replication
