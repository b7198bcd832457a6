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
// copy of its data. With node_options::directory, a node also keeps its data on disk, and its objects can be used only
// after `co_await node.until_directory_read()`. Without a directory, a crash loses changes that have not reached
// another node. List all other nodes in `peers` on every node.
//
// A write or a read can also wait for other nodes, and a client can move to another node without missing writes that it
// has seen. docs/guides/consistency.md describes both.
//
// Use a node only on its loop's thread. Destroy it before the loop, but only after node::run() has ended. In the
// example, loop::run() waits until node::run() has ended. A program that runs its own asio::io_context must do this
// waiting itself, even if a handler throws: see examples/embed/embed-node.cpp.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/call_options.hpp>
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

namespace raft {
class kv;
}

namespace detail {
struct client_access;
struct node_access;
class node_impl;
class service_host;
class view_host;
} // namespace detail

enum class change_source : std::uint8_t {
    any,
    /// Only changes by other nodes. Local writes and deadlines then cost the subscriber nothing.
    remote,
};

enum class status_scope : std::uint8_t {
    full,
    /// Stays small if the cluster has had thousands of nodes. It leaves out the version vectors and
    /// peer_status::batches_behind. `peers` has the linked nodes, and a limited number of the other members: first
    /// those whose links ended most recently, then those that started most recently. Guests are only counted.
    brief,
};

/// Returns `options` with an id and an incarnation that a member has lent, or unchanged if they are not those of a guest.
///
///   node guest(loop, co_await borrow_identity({.cluster = "tea", .secret = secret, .peers = {address}, .is_guest = true}));
///
/// The result is good for one node. Unless `listen` or `address` is set, that node listens for other guests on the
/// interface that leads to the member. node_thread and run_daemon() call this function by themselves. Throws
/// errc::unavailable if no member with a majority has answered in time, errc::refused if all refuse this process,
/// errc::limit_exceeded if the cluster has 200 guests, and like node_options::validate().
[[nodiscard]] net::task<node_options> borrow_identity(node_options options,
                                                      net::nanoseconds timeout = std::chrono::minutes(1));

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

    /// Remote procedure calls between this node and the other members.
    [[nodiscard]] replication::rpc& rpc() noexcept;

    /// Listens, dials and synchronizes until loop::stop() or the enclosing scope stops it. From then on, changing an
    /// object throws errc::stopping, and run() waits at most node_options::life.handover_max for a peer to take over
    /// everything that this node has. Throws std::system_error if a listener fails, or if the data in
    /// node_options::directory cannot be used. Also runs all services, and throws their errors, such as
    /// errc::not_durable if the disk of the Raft groups fails. Throws errc::banned on a guest that the members have
    /// removed; stop_result() then says whether it had unconfirmed writes. Call once.
    [[nodiscard]] net::task<> run();

    /// Runs the node and a task that uses it, until that task ends or the call is stopped. The node then turns unready,
    /// and cancels the task. It stops only once the task has ended, or after node_options::life.stop_grace. So destructors
    /// and requests under net::shielded() can still write. Throws the first exception of either. Call it in place of run().
    [[nodiscard]] net::task<> run(net::task<> service);

    /// Waits until run() has read node_options::directory, which needs no peer. Returns at once without a directory.
    /// Before that, the objects may be older than the disk. So their functions, stamp() and token() throw
    /// errc::not_ready, subscribers get no events, and list(), reach() and the barriers wait within their timeouts.
    /// A guest takes no writes until it has loaded, so it waits like caught_up(). Throws errc::stopping if the node
    /// stops first.
    [[nodiscard]] net::task<> until_directory_read();

    /// True until this node has caught up or is stopped. Once the directory is read, objects can be changed during this
    /// time, too. Becomes true again if the node is taken off the member list, and while it has a part of a batch().
    [[nodiscard]] bool is_loading() const noexcept;

    /// Waits until this node has everything that its peers had when they were linked, and all of each batch() that it
    /// has a part of. node_options::life limits the wait for an unreachable peer. But a node without data of its own
    /// waits until it has the data of a peer that has loaded, or until all peers say that they are empty, too
    /// (life.starts_leniently turns that off). Throws errc::stopping if the node stops first. run() must be active.
    [[nodiscard]] net::task<> caught_up();

    /// Returns the cluster time, in microseconds since 1970 (docs/internals/cluster-time.md).
    [[nodiscard]] std::uint64_t cluster_time() const;

    /// Opens an object; types.hpp has the usual types. Throws errc::unknown_type if the node's registry lacks T.
    template <detail::checked_crdt T>
    [[nodiscard]] object<T> open(std::string_view key) {
        type_registry::declare_opened<T>();
        return object<T>(objects_, changes_, key, this);
    }

    /// Returns up to `limit` keys that begin with `prefix`, of objects of type T that are neither removed nor expired.
    /// They ascend by their bytes, and are above `after`: pass key_page::next of the previous page, from any node. An
    /// object that exists during the whole listing appears exactly once. The first use of a prefix with T sorts the
    /// keys of T, in short steps; from then on, a page costs in proportion to its keys (docs/guides/events.md).
    /// With a level, each page follows a read_barrier(), and fails like it. Throws like open(), and
    /// errc::invalid_options if `limit` is 0.
    template <detail::checked_crdt T>
    [[nodiscard]] net::task<result<key_page>>
    list(std::string_view prefix, std::optional<std::string> after = std::nullopt, std::size_t limit = 1000,
         const call_options& options = {}) {
        return list_keys(&type_of<T>(), std::string(prefix), std::move(after), limit, options);
    }

    /// Opens a room of entries that disappear with the node that made them.
    template <class T>
    [[nodiscard]] presence<T> open_presence(std::string room) {
        return presence<T>(rooms(), std::move(room));
    }

    /// Publish and subscribe, with patterns and counts.
    [[nodiscard]] pubsub& channels();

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

    /// Opens a Raft group that holds a map of strings; include raft/kv.hpp for it. Like open_group(), but may be called
    /// again for the same name.
    [[nodiscard]] raft::kv open_kv(const std::string& name);

    /// Opens a keyspace, before or during run(). It lives as long as the node. Open it on all members, with equal
    /// layouts. Until then, a node keeps the keyspace's data, but counts as a member that is down. Throws
    /// errc::invalid_options if an option is invalid, if the name is in use, or if the node has restored objects with
    /// another number of shards.
    [[nodiscard]] keyspace& open_keyspace(const keyspace_options& layout);

    /// Opens the causal broadcast (causal.hpp), which lives as long as the node. Call this once, before
    /// run(), on all members. Throws errc::invalid_options otherwise, or if node_options::tuning.causal is invalid.
    causal::causal_service& open_causal(const std::shared_ptr<causal::handler>& handler);

    /// Like the function above, for a causal::pure_store. The optional argument is a causal::pure_callbacks.
    template <class Store, class... Callbacks>
    [[nodiscard]] Store& open_causal(Callbacks... callbacks) {
        const auto store = std::make_shared<Store>(std::move(callbacks)...);
        store->service_ = &open_causal(std::shared_ptr<causal::handler>(store, &store->objects_));
        return *store;
    }

    /// The conflicts, the cache and the Raft group of all agents. Throws errc::invalid_options without a schema.
    [[nodiscard]] agents::agent_service& agents();

    /// Returns a timestamp later than any that this node has issued or accepted. Use it for crdt types that take a
    /// time: `prices.update([&](auto map) { map.put("tea", 3, node.stamp()); })`. If you used a clock of your own, a
    /// write could get an earlier timestamp than the value that it replaces, and would be lost silently.
    [[nodiscard]] crdt::timestamp stamp() {
        objects_.check_read();
        return objects_.stamp();
    }

    /// Calls change(), which may change any number of objects. A ready node shows all of these changes or none:
    /// `node.batch([&] { from.update(...); to.update(...); })`. It applies up to 16 MiB in one step, whether they come
    /// as a batch or as a state transfer. Beyond that size, is_loading() is true there until it has all of them.
    template <class Change>
    void batch(Change&& change) {
        const object_store::open_batch together(objects_);
        std::forward<Change>(change)();
    }

    /// Calls callback(value, change_event) for the objects of type T whose keys begin with `prefix`: first with
    /// change_kind::added for each present object, and then like object::on_change(). Calls `on_loaded`, if given, once
    /// the present objects have all been reported. Throws like open().
    template <detail::checked_crdt T, class Callback>
    [[nodiscard]] subscription on_change_prefix(std::string prefix, Callback callback,
                                                std::function<void()> on_loaded = {}) {
        return detail::report(changes_,
                              detail::events_of<stored_type<T>>(type_of<T>(), std::move(prefix), true,
                                                                std::move(callback), std::move(on_loaded)));
    }

    /// Calls `callback` for every object of any type that expires or changes from now on. An object that the node has
    /// yet to read from its directory counts as changed by another node.
    [[nodiscard]] subscription on_any_change(change_callback callback,
                                             change_source source = change_source::any);

    /// The identity of this node: its id and current incarnation.
    [[nodiscard]] const crdt::replica_id& self() const noexcept { return objects_.self(); }

    /// The first address of node_options::listen, with the port that the kernel chose; empty if there is none.
    [[nodiscard]] std::optional<net::endpoint> local_endpoint() const;

    /// Sends all local changes without further delay, and returns a mark that identifies them.
    [[nodiscard]] write_mark mark();

    // The next three functions need a level, and take no token.

    /// Waits until the writes up to `mark` meet a level, or until the timeout. The writes stay in either case.
    /// For a durable level, the nodes sync their disks at once. object::update() does this for a single write.
    [[nodiscard]] net::task<result<acknowledgements>> until_acknowledged(write_mark mark,
                                                                         const call_options& options);

    /// Like until_acknowledged(mark(), ...), but also waits for all writes that this node has received from others.
    [[nodiscard]] net::task<result<acknowledgements>> write_barrier(const call_options& options);

    /// Waits until this node has everything that enough members had when the wait began, or until the timeout.
    /// Once consistency_level::majority is met, local reads see every write that a majority had acknowledged before the
    /// wait. Nodes that are loading do not count. Throws errc::invalid_options for a durable level.
    [[nodiscard]] net::task<result<acknowledgements>> read_barrier(const call_options& options);

    /// Returns a token for everything that was written or could be read on this node so far.
    /// It covers only ordinary objects. Requests to a keyspace extend a token by themselves (call_options::token).
    /// Throws errc::invalid_request inside batch() or an update(), like mark() and write_barrier().
    [[nodiscard]] causal_token token();

    /// True if this node has everything that `token` names. Throws errc::invalid_token if it is from another cluster.
    [[nodiscard]] bool has_reached(const causal_token& token) const;

    /// Waits until has_reached() is true. Otherwise, the result is `rejected`: with errc::invalid_token, or with
    /// net::errc::timed_out and a node whose writes are missing. These writes may be on their way, or lost for good.
    [[nodiscard]] net::task<result<>> reach(const causal_token& token, const call_options& options = {});

    /// Waits until all changes made here so far would survive a crash of this process and a loss of power. Concurrent
    /// callers share one disk sync. The result is `unconfirmed` with errc::not_durable if the disk is full or fails.
    /// The changes then stay in memory. Throws errc::invalid_options if node_options::directory is empty.
    [[nodiscard]] net::task<result<>> until_durable();

    /// Waits until node_admin::is_throttled() is false. Writers that await this between their writes keep the peers'
    /// lag near slow_peer_options::lag_max. Returns at once without that option.
    [[nodiscard]] net::task<> throttle();

    /// Returns the state of this node, of its links and of its peers.
    [[nodiscard]] node_status status(status_scope scope = status_scope::full) const;

    /// The administration of this node: bootstrap, members, links, upgrades, repair, health and metrics (admin.hpp).
    [[nodiscard]] node_admin& admin() noexcept { return admin_; }

    [[nodiscard]] const node_admin& admin() const noexcept { return admin_; }

private:
    friend class node_admin;
    friend struct unstable;
    friend struct detail::node_access;
    friend class detail::view_host;
    friend struct detail::client_access;

    template <class T>
    [[nodiscard]] const object_type& type_of() const {
        type_registry::declare_opened<T>();
        return objects_.types().at<stored_type<T>>();
    }

    [[nodiscard]] net::task<result<key_page>> list_keys(const object_type* type, std::string prefix,
                                                        std::optional<std::string> after, std::size_t limit,
                                                        call_options options);
    friend net::task<result<acknowledgements>> detail::acknowledge_writes(node*, std::uint64_t, bool,
                                                                          const call_options&);
    friend net::task<result<>> detail::acquire_rights(node*, const object_type&, std::string, std::int64_t,
                                                      net::nanoseconds);

    [[nodiscard]] std::shared_ptr<presence_registry> rooms();
    void set_client_handler(const object_type& type, std::function<void(const codec::client_write&)> handler);

    /// Declared first, because `impl_` refers to the services until it is destroyed.
    std::unique_ptr<detail::service_host> services_;
    std::unique_ptr<detail::node_impl> impl_;
    object_store& objects_;
    change_feed& changes_;
    node_admin admin_{*this};
};

/// The private parts of a node that Phoenix's own templates and libraries need.
struct detail::node_access {
    [[nodiscard]] static node_impl& impl(node& owner) noexcept { return *owner.impl_; }

    [[nodiscard]] static object_store& objects(node& owner) noexcept { return owner.objects_; }

    [[nodiscard]] static const object_store& objects(const node& owner) noexcept { return owner.objects_; }

    [[nodiscard]] static std::shared_ptr<presence_registry> rooms(node& owner) { return owner.rooms(); }

    /// Sets auxiliary_memory::views.
    static void set_view_bytes(node& owner, std::size_t bytes) noexcept;

    static void set_client_handler(node& owner, const object_type& type,
                                   std::function<void(const codec::client_write&)> handler) {
        owner.set_client_handler(type, std::move(handler));
    }
};

} // namespace phoenix::replication
