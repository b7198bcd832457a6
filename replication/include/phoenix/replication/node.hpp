// A node: the entry point for programs that share objects with other processes.
//
//   net::loop loop;
//   replication::node_options options;
//   options.id = 1;                                          // 1 to 2^64 - 3, unique in the cluster
//   options.cluster = "tea";
//   options.secret = read_secret();                          // the same on all nodes
//   options.listen = "127.0.0.1:7001";
//   options.peers = {"127.0.0.1:7002", "127.0.0.1:7003"};    // all other nodes; a node ignores its own address
//   replication::node node(loop, options);
//   auto hits = node.open<replication::counter>("hits");
//   hits.update([](auto counter) { counter.increment(); });
//   loop.run(node.run());                                // until the loop stops
//
// Objects are read and changed locally, without waiting. Changes are sent within milliseconds, and reach all other
// nodes, directly or through peers. After a node has started, its reads may miss data of other nodes until
// `co_await node.caught_up()` returns. When a node is stopped, it waits (at most 8 s by default) until a peer has a
// copy of its data. With node_options::directory, a node also keeps its data on disk. Without a directory, a crash
// loses changes that have not reached another node. List all other nodes in `peers` on every node.
//
// A write or a read can also wait for other nodes, and a client can move to another node without missing writes that it
// has seen. docs/guides/consistency.md describes both.
//
// If untrusted clients can choose keys, seed the hash function first (crdt/hash_seed.hpp).
//
// Use a node only on its loop's thread. Destroy it before the loop, but only after node::run() has ended. In the
// example, loop::run() waits until node::run() has ended. A program that runs its own asio::io_context must do this
// waiting itself, even if a handler throws: see examples/basics/embed-node.cpp.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/events.hpp>
#include <phoenix/replication/keyspace.hpp>
#include <phoenix/replication/object.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/presence.hpp>
#include <phoenix/replication/pubsub.hpp>
#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/raft/kv.hpp>
#include <phoenix/replication/raft/state_machine.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/rpc.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/telemetry.hpp>
#include <phoenix/replication/type_registry.hpp>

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

namespace agents {
template <class State>
class agent;
class agent_service;
class schema;
} // namespace agents

namespace causal {
class causal_service;
class handler;
} // namespace causal

namespace detail {
struct client_access;
class node_impl;
class service_host;
class view_host;
} // namespace detail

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
    /// member until remove_member() removes it. New object types and higher limits are used once all members support
    /// them.
    std::vector<node_id> members = {};
    /// The name of this node's rack or data centre, at most 200 bytes. The replicas of a keyspace's shard are spread over
    /// as many zones as possible. Without a name, the node counts as a zone of its own.
    std::string zone = {};
    /// An existing directory for this node's data, not shared with other nodes. If no directory is given, the node
    /// keeps everything in memory, and gets its data from its peers after a restart.
    std::string directory = {};
    /// Applies to the first start on a copy of `directory`, and has no effect otherwise.
    copied_data on_copy = copied_data::refuse;
    /// Memory limit of this node, in bytes: 0 for none, or at least 16 MiB. Each buffer gets a share of the limit, and
    /// the objects get the remainder (node_status::memory). While they exceed it, local writes that may add data
    /// throw errc::memory_full.
    std::size_t memory_max = 0;
    /// Number of local writes that recent_updates() remembers, at 128 bytes each: 0 for none, at most 100,000.
    std::size_t updates_kept = 1000;
    /// Name and version of the program, shown in the status of peers.
    std::string software = "phoenix";
    /// The settings of your program that must be equal on all nodes, as a readable text of at most 4,096 bytes. Nodes
    /// with different texts refuse each other, and log both. An empty text is not compared. The text is not stored.
    std::string shared_settings = {};
    /// Admits newcomers that lack a type that all members have, or that have lower limits. Such a node restricts the
    /// writes of all members until it is upgraded or forgotten (docs/reference/guarantees.md, "Newcomers").
    bool admits_restrictive_nodes = false;
    /// Calls node::finalize_upgrade() as soon as all members run the new release, which leaves no time for a rollback.
    bool finalizes_upgrades = false;
    /// Set this for a member list on which the nodes agree: see node::members().
    std::optional<member_options> raft_members = {};
    /// If not 0, the nodes with the ids 1 to this number (at most 32) create that list and every Raft group, as soon as
    /// they are linked to each other and have all opened the group. They never create a group again while one of them
    /// keeps its directory. Use the same value on all nodes. With 0, call node::bootstrap().
    std::size_t bootstrap_expect = 0;
    /// The wait before an automatic bootstrap, and before any bootstrap of the member list. If the nodes have merely
    /// lost their disks, the other members dial them meanwhile. So the delay must exceed the time between two such
    /// attempts (session_options::longest_pause plus connect_deadline).
    net::nanoseconds bootstrap_delay = std::chrono::seconds(5);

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
    pubsub_options pubsub = {};
    security_options security = {};
    recording_options recording = {};
    raft::service_options raft = {};
    /// The next three are validated only by a node that uses them.
    agents::cache_options cache = {};
    placement::placement_options placement = {};
    causal::causal_options causal = {};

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

    /// Constructs a node with agents. Also throws errc::invalid_options with the field's name if a policy needs a disk
    /// and `options` has no directory, or if it needs more nodes than `options.members` lists.
    node(net::loop& owner, const node_options& options, const agents::schema& schema);

    node(const node&) = delete;
    node& operator=(const node&) = delete;
    ~node();

    /// Adds a service (protocol.hpp) or a protocol (protocol.hpp) of your own, which uses the authenticated
    /// links of this node. Nodes without a protocol skip its frames. Throws errc::invalid_options if run() has begun,
    /// or if one of the frame kinds is in use already, or would be refused by peers. The node releases `added` last, so
    /// its destructor must not use the node. The same holds for state machines and handlers.
    void add(const std::shared_ptr<service>& added);

    /// Like the function above, but the caller owns `added`, which must outlive the node.
    void add(service& added);

    /// Remote procedure calls between this node and the other members.
    [[nodiscard]] replication::rpc& rpc() noexcept;

    /// Lets clients (docs/guides/clients.md) change objects of a type; client.hpp does this with the usual
    /// handler. `handler` makes the write, or rejects it by throwing std::system_error before any change. Another
    /// exception closes the client's link. An empty handler makes the type read-only again.
    void set_client_handler(const object_type& type, std::function<void(const codec::client_write&)> handler);

    /// Adds a peer to dial, like node_options::peers, at any time. Returns false if it is dialled already.
    /// Throws net::errc::invalid_endpoint.
    bool dial(const std::string& address);

    /// Stops dialling a peer; an existing link stays up. Returns false if `address` is not dialled.
    bool stop_dialling(std::string_view address);

    /// Listens, dials and synchronizes until loop::stop() or the enclosing scope stops it. From then on, changing an
    /// object throws errc::stopping, and run() waits at most node_options::life.handover_max for a peer to take over
    /// everything that this node has. Throws std::system_error if a listener fails, or if the data in
    /// node_options::directory cannot be used. Also runs all services, and throws their errors, such as
    /// errc::not_durable if the disk of the Raft groups fails. Call once.
    [[nodiscard]] net::task<> run();

    /// Creates the member list (node_options::raft_members) and the open Raft groups, as far as no node has them. The
    /// other members then join by themselves. Any number of nodes may call this at any time, but only the lowest node
    /// that can vote creates the list. Throws errc::unavailable with the reason if run() is not active, if the list
    /// cannot be created, or if a peer or a member does not confirm that it lacks a group. `timeout` applies to each
    /// group.
    [[nodiscard]] net::task<> bootstrap(net::nanoseconds timeout = raft::default_timeout);

    /// Switches the cluster to the new versions of all types, fields and open Raft groups (docs/guides/upgrading.md).
    /// Afterwards, the previous release is refused. Call this on any node, any number of times. The outcome is
    /// - `ok` once all members have converted their data, so that the next release needs no conversion;
    /// - `rejected` if a member lacks a new version (errc::unsupported_type) or does not answer, or if this node is not ready;
    /// - `unconfirmed` if the upgrade is finalized, but the conversion takes longer than `timeout`. It goes on by itself.
    [[nodiscard]] net::task<result<>> finalize_upgrade(net::nanoseconds timeout = std::chrono::minutes(1));

    /// True until this node has caught up or is stopped. Objects can be changed during this time, too. Becomes true
    /// again if the node has missed removals that the other nodes have collected (docs/reference/guarantees.md). In
    /// that case, writes throw errc::reloading until a peer has all earlier changes of this node.
    [[nodiscard]] bool is_loading() const noexcept;

    /// Says whom a loading node waits for without a time limit, and what to do about it, as in "it has no data of its
    /// own, and waits for ...". Empty if there is no such obstacle.
    [[nodiscard]] std::string loading_obstacle() const;

    /// Waits until this node has everything that its peers had when they were linked. node_options::life limits the
    /// wait for an unreachable peer. But a node without data of its own waits until it has the data of a peer that has
    /// loaded, or until all peers say that they are empty, too (loading_options::is_lenient turns that off). Throws
    /// errc::stopping if the node stops first. run() must be active.
    [[nodiscard]] net::task<> caught_up();

    /// Waits until a node with a new directory, or without one, has the state of its open Raft groups and its votes
    /// again. Await this after caught_up(), before the program reports that it is ready. Otherwise, a rolling
    /// replacement can take the next voter away too early. Gives up on a group if no leader adds this node within 15
    /// election timeouts, and on all groups after `timeout`.
    [[nodiscard]] net::task<> until_rejoined(net::nanoseconds timeout = std::chrono::minutes(10));

    /// Returns the cluster time, in microseconds since 1970 (see docs/reference/guarantees.md).
    [[nodiscard]] std::uint64_t cluster_time() const;

    /// True until enough members have confirmed cluster_time(), which can still jump in either direction. Meanwhile,
    /// expired objects are hidden but not deleted, and changing one of them may throw errc::provisional_time.
    [[nodiscard]] bool is_time_provisional() const noexcept;

    /// Returns a cluster time such that all earlier changes have reached every member that is not excluded; 0 if
    /// unknown. May decrease when a node restarts or returns.
    [[nodiscard]] std::uint64_t stable_time() const noexcept;

    /// Returns the ids of the unreachable members that keep this node from freeing expired and removed data, ascending.
    [[nodiscard]] std::vector<node_id> absent_members() const;

    /// Sets a function that returns the bytes in use, for a program that enforces node_options::memory_max. Above three
    /// quarters of the limit, a majority then excludes absent members early. A minority leaves it to the program to
    /// refuse writes. The function is called on the loop's thread, about once a second while a member is absent.
    /// With such a function, the node itself never throws errc::memory_full.
    void set_memory_gauge(std::function<std::size_t()> gauge);

    /// Opens an object; types.hpp has the usual types. Throws errc::unknown_type if the node's registry lacks T.
    template <detail::checked_crdt T>
    [[nodiscard]] object<T> open(std::string key) {
        type_registry::declare_opened<T>();
        return object<T>(objects_, changes_, std::move(key), this);
    }

    /// Returns up to `limit` keys that begin with `prefix`, of objects of type T that are neither removed nor expired.
    /// `cursor` is 0, or key_page::next of the previous page. The order is arbitrary. An object that exists during the
    /// whole listing appears exactly once. A listing examines all objects of the node, some thousands in each turn.
    /// Throws like open(), and errc::invalid_options if `limit` is 0.
    template <detail::checked_crdt T>
    [[nodiscard]] net::task<key_page> list(std::string_view prefix, std::uint64_t cursor = 0,
                                           std::size_t limit = 1000) {
        return list_keys(&type_of<T>(), std::string(prefix), cursor, limit);
    }

    /// Opens a room of entries that disappear with the node that made them.
    template <class T>
    [[nodiscard]] presence<T> open_presence(std::string room) {
        return presence<T>(rooms(), std::move(room));
    }

    /// Publish and subscribe, with patterns and counts.
    [[nodiscard]] pubsub& channels() noexcept;
    /// Sends a message to the present subscribers of a channel, on all nodes: see pubsub::publish().
    std::size_t publish(std::string_view channel, std::string_view payload);
    /// Calls `handler` for each message of a channel: see pubsub::subscribe().
    subscription subscribe(std::string_view channel, pubsub::callback handler);

    /// Opens the agent with this id, which may be any text of 1 to 256 bytes. Needs no other node. Destroy the agent
    /// before the node. Throws errc::unknown_type if State is not in the schema, and errc::invalid_options for an
    /// invalid id or a node without a schema.
    template <class State>
    [[nodiscard]] agents::agent<State> open_agent(std::string_view id) {
        return agents::agent<State>(agents(), id);
    }

    /// Opens a Raft group, before or during run(). It stays open as long as the node exists. Open it on all members,
    /// with machines in the same initial state. Until then, a node keeps the group's data on disk, but counts as a
    /// member that is down. Throws errc::invalid_options if the group is open already.
    /// Throws errc::schema_mismatch if the cluster is known to use a snapshot version that the machine lacks.
    [[nodiscard]] raft::group open_group(const std::string& name,
                                         const std::shared_ptr<raft::state_machine>& machine);

    /// Opens a Raft group that holds a map of strings. Like open_group(), but may be called again for the same name.
    [[nodiscard]] raft::kv open_kv(const std::string& name);

    /// Opens a keyspace, before or during run(). It lives as long as the node. Open it on all members, with equal layouts.
    /// Until then, a node keeps the keyspace's data, but counts as a member that is down. Throws errc::invalid_options if
    /// an option is invalid, if the name is in use, or if the node has restored objects with another number of shards.
    [[nodiscard]] placement::keyspace& open_keyspace(const placement::space_options& layout);

    /// Opens the causal broadcast (causal.hpp), which lives as long as the node. Call this once, before
    /// run(), on all members. Throws errc::invalid_options otherwise, or if node_options::causal is invalid.
    causal::causal_service& open_causal(const std::shared_ptr<causal::handler>& handler);

    /// Like the function above, for a causal::pure_store. The optional argument is a causal::pure_callbacks.
    template <class Store, class... Callbacks>
    [[nodiscard]] Store& open_causal(Callbacks... callbacks) {
        const auto store = std::make_shared<Store>(options().causal, std::move(callbacks)...);
        add(std::shared_ptr<service>(store, &store->service()));
        return *store;
    }

    /// The member list on which the nodes agree; null unless node_options::raft_members is set.
    [[nodiscard]] member_service* members() noexcept;

    /// The conflicts, the cache and the Raft group of all agents. Throws errc::invalid_options without a schema.
    [[nodiscard]] agents::agent_service& agents();

    /// The options that the constructor was given.
    [[nodiscard]] const node_options& options() const noexcept;

    /// The presence entries of all rooms, with their values as bytes.
    [[nodiscard]] std::shared_ptr<presence_registry> rooms() noexcept;

    [[nodiscard]] object_store& objects() noexcept { return objects_; }

    [[nodiscard]] const object_store& objects() const noexcept { return objects_; }

    /// The allocator for large values (crdt/detail/buffer_builder.hpp). A running node releases unused buffers in steps.
    [[nodiscard]] crdt::buffer_allocator& buffers() noexcept;

    /// Returns a timestamp later than any that this node has issued or accepted. Use it for crdt types that take a
    /// time: `prices.update([&](auto map) { map.put("tea", 3, node.stamp()); })`. If you used a clock of your own, a
    /// write could get an earlier timestamp than the value that it replaces, and would be lost silently.
    [[nodiscard]] crdt::timestamp stamp() { return objects_.stamp(); }

    /// Calls change(), which may change any number of objects. Other nodes see either all of these changes or none:
    /// `node.batch([&] { from.update(...); to.update(...); })`. However, a partial result can be visible if
    /// the changes together exceed delta_options::atomic_batch_bytes_max or a member's size limit for objects, or if
    /// a peer needs a state transfer, because its batches are no longer kept.
    template <class Change>
    void batch(Change&& change) {
        // The memory limit must not stop a batch halfway.
        const bool allowed = objects_.allow_excess(!objects_.is_memory_full());
        // If change() throws, the changes that it has made are kept together, too.
        const scope_exit at_end([this, allowed] {
            objects_.allow_excess(allowed);
            objects_.keep_together();
        });
        std::forward<Change>(change)();
    }

    /// Calls change(), and traces its changes as one write: `node.traced(context, [&] { hits.update(...); })`. The
    /// trace hooks of all nodes are told the steps of this write (docs/guides/tracing.md). Nothing is traced if the
    /// context is not sampled, or if change() changes no object. Propagates the exceptions of change().
    ///
    /// A write to a keyspace or a field is traced if change() creates its task. If change() returns a task, so does this.
    template <class Change>
    auto traced(const trace_context& context, Change&& change) {
        using returned = decltype(std::forward<Change>(change)());
        if constexpr (net::detail::is_task<returned>) {
            std::optional<returned> write;
            trace(context, [&] { write.emplace(std::forward<Change>(change)()); });
            return std::move(write).value();
        } else {
            trace(context, [&change] { std::forward<Change>(change)(); });
        }
    }

    /// Calls `hook` for each step of a traced write on this node (telemetry.hpp). Calls come from traced(),
    /// at the end of a turn, and when the node stops. The hook may use the node. If it throws, the exception is logged.
    [[nodiscard]] subscription on_trace(std::function<void(const trace_event&)> hook);

    /// Calls callback(value, change_event) for the objects of type T whose keys begin with `prefix`: first with
    /// change_kind::added for each present object, and then like object::on_change(). Calls `on_loaded`, if given, once
    /// the present objects have all been reported. The subscription keeps a copy of the objects. Throws like open().
    template <detail::checked_crdt T, class Callback>
    [[nodiscard]] subscription on_change(std::string prefix, Callback callback,
                                         std::function<void()> on_loaded = {}) {
        return detail::watch_prefix<stored_type<T>>(changes_, type_of<T>(), std::move(prefix),
                                                    std::move(callback), std::move(on_loaded));
    }

    /// Calls `callback` for every object that expires or changes, here or on another node.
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
    /// withheld (docs/reference/guarantees.md, "Withheld changes"), no other node and no disk ever acknowledges the
    /// mark.
    [[nodiscard]] write_mark mark();

    /// Returns the members that are known to have all writes up to `mark`. Copies lost in a restart
    /// do not count, and durable copies count only while their node is linked to this one.
    [[nodiscard]] result<acknowledgements> acknowledged(const write_mark& mark,
                                                        const consistency_level& wanted) const;

    /// Waits until the writes up to `mark` meet a level, or until `timeout` has passed. The writes stay in either case.
    /// For a durable level, the nodes sync their disks at once. object::update() does this for a single write.
    [[nodiscard]] net::task<result<acknowledgements>>
    until_acknowledged(write_mark mark, const consistency_level& wanted, net::nanoseconds timeout);

    /// Like until_acknowledged(mark(), ...), but also waits for all writes that this node has received from others.
    [[nodiscard]] net::task<result<acknowledgements>> write_barrier(const consistency_level& wanted,
                                                                    net::nanoseconds timeout);

    /// Waits until this node has everything that enough members had when the wait began, or until `timeout` has passed.
    /// Once consistency_level::majority is met, local reads see every write that a majority had acknowledged before the
    /// wait. Nodes that are loading do not count. Throws errc::invalid_options for a durable level.
    [[nodiscard]] net::task<result<acknowledgements>> read_barrier(const consistency_level& wanted,
                                                                   net::nanoseconds timeout);

    /// Returns a token for everything that was written or could be read on this node so far.
    /// It covers only ordinary objects. Requests to a keyspace extend a token by themselves (request_options).
    /// Never call it within batch(). Throws errc::limit_exceeded while a change is too large to be sent,
    /// and errc::unsupported_type while one needs a version of its type that a member lacks.
    [[nodiscard]] causal_token token();

    /// True if this node has everything that `token` names. Throws errc::invalid_token if it is from another cluster.
    [[nodiscard]] bool has_reached(const causal_token& token) const;

    /// Waits until has_reached() is true. Otherwise, the result is `rejected`: with errc::invalid_token, or with
    /// net::errc::timed_out and a node whose writes are missing. These writes may be on their way, or lost for good.
    [[nodiscard]] net::task<result<>> reach(const causal_token& token, net::nanoseconds timeout);

    /// Waits until all changes made here so far would survive a crash of this process and a loss of power. Concurrent
    /// callers share one disk sync. The result is `unconfirmed` with errc::not_durable if the disk is full or fails, or
    /// while a change is withheld (docs/reference/guarantees.md, "Withheld changes"). The changes then stay in memory.
    /// Throws errc::invalid_options if node_options::directory is empty.
    [[nodiscard]] net::task<result<>> until_durable();

    /// True while changes are made faster than the disk can write them. Await until_durable() before making more. Once
    /// the backlog exceeds journal_options::backlog_bytes_max, all changes are refused until the next snapshot.
    [[nodiscard]] bool is_disk_behind() const noexcept;

    /// True while a linked peer is further behind this node's writes than delta_options::lag_max allows.
    [[nodiscard]] bool is_throttled() const noexcept;

    /// Waits until is_throttled() is false. Writers that await this between their writes keep the peers' lag near
    /// delta_options::lag_max. Returns at once without that option.
    [[nodiscard]] net::task<> throttle();

    /// Compares all objects with those of the linked peers, and repairs differences, without waiting for the next
    /// repair_options::interval. node_status::convergence shows the result within a few seconds.
    /// This includes the node's copies of shards. Other shards are compared by their replicas, at the next interval.
    void repair_now();

    /// Like repair_now(), but with a single peer. Does nothing and returns false if that peer is not linked.
    /// If objects are repaired, a comparison with all peers follows.
    bool repair_now(node_id peer);

    /// Fetches the objects of a linked peer and joins them, even if the nodes seem to be equal
    /// (docs/reference/guarantees.md, "Full sync"). First come the ordinary objects. Then comes each shard of a
    /// keyspace, and so of the agents' fields, of which both nodes are replicas or have copies. Other shards are left
    /// out, and so are Raft groups and consensus fields, which their logs keep equal.
    ///
    /// Local changes are kept, and both nodes go on serving. The value counts the objects that have arrived; they stay
    /// joined after a failure, whose outcome is then `unknown`. The first shard that fails ends the call, and is named
    /// in the reason. The errors are errc::not_linked, `busy`, `not_ready`, `stale`, `incomplete`, `closed` and
    /// `interrupted`. If the task is cancelled, the present transfer goes on, but no other begins. The node must
    /// outlive the task.
    [[nodiscard]] net::task<result<transfer_status>> request_full_sync(node_id peer);

    /// Forgets a node that is down, so that the others no longer wait for it. This is member_service::remove() for
    /// clusters without a Raft-managed list, and has the same checks and errors. In addition, a majority of the members
    /// must answer (errc::unavailable), so that both sides of a partition cannot forget each other. The outcome is `ok`
    /// or `rejected`. Also rejected if the node was already removed in this way. With node_options::members, only a node
    /// that is no longer in that list can be forgotten, and only for good. This node must outlive the task.
    [[nodiscard]] net::task<result<>>
    remove_member(node_id node, departure kind = departure::for_now,
                  net::nanoseconds timeout = member_service::default_timeout,
                  removal_mode mode = removal_mode::checked);

    /// True once this node has learned that it was removed for good. It then has no links to other nodes, and stays in
    /// the phase `loading`. Changing an object throws errc::banned. To join again, restart it with an empty directory.
    [[nodiscard]] bool is_banned() const noexcept;

    /// True if the heartbeats of a node are overdue (cluster/failure_detector.hpp). False if it was never linked.
    [[nodiscard]] bool is_suspected(node_id node) const noexcept;

    /// Uses other TLS credentials for new links. Within security_options::check_interval, links whose peers they revoke
    /// or no longer trust are closed. After a change of the certificate, the links are opened again, one at a time.
    /// Throws like node_options::validate(), and then changes nothing. Watched files undo this call.
    void replace_credentials(const net::tls_credentials& credentials);

    /// Ends the link to a node and refuses new ones until heal(). Simulates a partition.
    void cut(node_id node);

    void heal(node_id node);

    /// True while a later process runs with this node's id. Changing an object then throws errc::fenced. Give
    /// each process an id of its own.
    [[nodiscard]] bool is_fenced() const noexcept;

    /// Returns the state of this node, of its links and of its peers.
    [[nodiscard]] node_status status() const;

    /// Like status(), but stays small if the cluster has had thousands of nodes. It leaves out the version vectors and
    /// peer_status::batches_behind. `peers` has the linked nodes, and a limited number of the other members: first
    /// those whose links ended most recently, then those that started most recently.
    [[nodiscard]] node_status brief_status() const;

    /// Returns how far each member is behind this node, in changes and in seconds. This covers the ordinary objects
    /// and this node's copies of shards, but no Raft groups.
    [[nodiscard]] cluster_lag lag() const;

    /// Returns the last `count` writes of this node, newest first.
    [[nodiscard]] std::vector<logged_update> recent_updates(std::size_t count) const;

    /// The log behind recent_updates(). Pass it to an operation_label (status.hpp) to name writes.
    [[nodiscard]] update_log& updates() noexcept;

    /// The metrics of this node (docs/reference/metrics.md), to which you can add your own.
    [[nodiscard]] telemetry::registry& metrics() noexcept;

private:
    friend class detail::view_host;
    friend struct detail::client_access;

    template <class T>
    [[nodiscard]] const object_type& type_of() const {
        type_registry::declare_opened<T>();
        return objects_.types().at<stored_type<T>>();
    }

    [[nodiscard]] net::task<key_page> list_keys(const object_type* type, std::string prefix,
                                                std::uint64_t cursor, std::size_t limit) const;
    friend net::task<result<acknowledgements>>
    detail::acknowledge_writes(node*, std::uint64_t, bool, const consistency_level&, net::nanoseconds);
    friend net::task<result<>> detail::acquire_rights(node*, const object_type&, std::string, std::int64_t,
                                                      net::nanoseconds);

    void trace(const trace_context& context, const std::function<void()>& change);

    /// Declared first, because `impl_` refers to the services until it is destroyed.
    std::unique_ptr<detail::service_host> services_;
    std::unique_ptr<detail::node_impl> impl_;
    object_store& objects_;
    change_feed& changes_;
};

} // namespace phoenix::replication
