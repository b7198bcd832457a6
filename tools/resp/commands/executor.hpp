// Executes the requests of clients on a keyspace. Needs no sockets.
//
//   executor run(keys, peers);                 // a keyspace, and access to the node (class cluster)
//   client_state client = ...;
//   const outcome done = run.execute(client, request, reply);
//
// execute() appends the reply to `reply`. The outcome tells the caller what to do next, such as closing the connection.
#pragma once

#include <phoenix/net/metrics.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/presence.hpp>
#include <phoenix/replication/pubsub.hpp>
#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/status.hpp>

#include <resp/commands/access_control.hpp>
#include <resp/commands/steps.hpp>
#include <resp/commands/subscriptions.hpp>
#include <resp/commands/transaction.hpp>
#include <resp/keyspace/key_prefixes.hpp>
#include <resp/keyspace/keyspace.hpp>
#include <resp/protocol/command_error.hpp>
#include <resp/protocol/protocol.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace resp {

namespace net = phoenix::net;
namespace replication = phoenix::replication;

struct command;

/// The name and the value of an entry of PHOENIX.PRESENCE.
using named_value = std::pair<std::string, std::string>;
/// The entries that a connection or the peer holds, by room and name.
using presence_entries =
    std::map<std::pair<std::string, std::string>, replication::presence_handle<named_value>>;

/// The functions of replication::node that commands use, and this peer's uptime.
class cluster {
public:
    virtual ~cluster() = default;

    [[nodiscard]] virtual replication::node_status status() const = 0;

    [[nodiscard]] virtual replication::node_status brief_status() const { return status(); }

    [[nodiscard]] virtual replication::cluster_lag lag() const = 0;
    [[nodiscard]] virtual std::vector<replication::logged_update> recent_updates(std::size_t count) const = 0;
    [[nodiscard]] virtual replication::update_log& updates() noexcept = 0;

    virtual void cut(node_id node) = 0;
    virtual void heal(node_id node) = 0;
    virtual void repair_now() = 0;
    virtual bool repair_now(node_id peer) = 0;
    virtual bool dial(const std::string& address) = 0;
    virtual bool stop_dialling(std::string_view address) = 0;
    [[nodiscard]] virtual replication::write_mark mark() = 0;
    [[nodiscard]] virtual replication::causal_token token() = 0;
    [[nodiscard]] virtual net::nanoseconds uptime() const = 0;

    /// True as long as this peer lacks keys that other peers have. A loading peer refuses PING, WAIT and all commands
    /// on ordinary keys.
    [[nodiscard]] virtual bool is_loading() const noexcept = 0;

    /// Returns the text of the error -LOADING, without that code.
    [[nodiscard]] virtual std::string describe_loading() const {
        return "Redis is loading the dataset in memory";
    }

    /// See raft_frontend::may_have_keys().
    [[nodiscard]] virtual bool may_have_consensus_keys() const { return false; }

    /// Returns the number of bytes that the process has allocated. The value may be some milliseconds old.
    [[nodiscard]] virtual std::size_t used_memory() = 0;

    /// Calls node_admin::set_memory_max().
    virtual void set_memory_max(std::size_t /*bytes*/) {}

    /// Calls net::loop::measure_turns() for this peer's loop. Null ends the measurement.
    virtual void measure_turns(net::histogram* /*into*/) {}

    /// Calls net::loop::log(), which limits the rate of messages with the same `event`.
    virtual void log(net::log_level /*level*/, std::string_view /*event*/, std::string_view /*message*/) {}

    /// Returns null if this server has no presence.
    [[nodiscard]] virtual std::shared_ptr<replication::presence_registry> rooms() { return nullptr; }

    /// Returns null if this server has no channels.
    [[nodiscard]] virtual replication::pubsub* channels() { return nullptr; }

    /// Returns the Raft section of the reply to INFO.
    [[nodiscard]] virtual std::string describe_group() const { return {}; }

    /// Returns the Placement section of the reply to INFO.
    [[nodiscard]] virtual std::string describe_placement() const { return {}; }
};

/// The memory of the connections, which their server manages.
class client_buffers {
public:
    virtual ~client_buffers() = default;

    /// The size of the large requests that are arriving, and of the replies that wait outside the heap.
    [[nodiscard]] virtual std::size_t request_bytes() const noexcept = 0;
    [[nodiscard]] virtual std::size_t reply_bytes() const noexcept = 0;
    /// Called when executor_options::memory_max has changed.
    virtual void limit_changed() noexcept = 0;
};

/// Figures that the server maintains for INFO.
struct connection_stats {
    std::uint64_t received_bytes = 0;
    std::uint64_t sent_bytes = 0;
    /// The clients that wait in WAIT, WAITAOF or PHOENIX.REACH.
    std::size_t blocked_clients = 0;
    std::size_t clients_max = 0;
};

/// The state of one connection.
struct client_state {
    std::uint64_t id = 0;
    int protocol = 2;
    std::string address;
    std::string name;
    std::string library;
    std::string library_version;
    /// The values of cluster::uptime() when the client connected, and when its last request arrived.
    net::nanoseconds connected{0};
    net::nanoseconds heard{0};
    /// The last command; null before the first.
    const command* last = nullptr;
    /// Identifies the writes that the client made before its most recent WAIT.
    replication::write_mark mark;
    /// True if the client has written since `mark` was taken.
    bool has_written = false;
    /// True if a write since `mark` was taken has had no effect, or only a partial one. Its outcome then rests on
    /// the writes of other peers.
    bool has_skipped_write = false;
    /// True if `mark` stands for such a write. WAIT then waits for all data of this peer.
    bool needs_barrier = false;
    /// A log entry at or after the client's last write to consensus keys; 0 if there was none.
    replication::raft::log_index last_raft_write;
    /// That write, if its outcome is unknown.
    std::optional<replication::raft::operation_id> unsettled_raft_write;
    /// True if the client's last write was to placed keys.
    bool is_last_write_placed = false;
    /// True if the client has written since its last replies were sent.
    bool needs_commit = false;
    /// True if the reply to a write is still to be sent. It waits while the node is throttled (--lag-max).
    bool has_unanswered_write = false;
    /// The requests queued since MULTI; null outside a block.
    std::unique_ptr<transaction> block;
    /// True while a block runs.
    bool runs_block = false;
    /// True after READONLY: reads of consensus keys may be stale.
    bool allows_stale_reads = false;
    /// True from a refused SELECT until SELECT 0 or RESET. The client may believe that it uses another database.
    bool has_wrong_database = false;
    /// A command that has paused, and the offset of its reply in the reply buffer.
    steps under_way;
    std::size_t reply_begin = 0;
    /// The buffers of the current request's large arguments. If null, commands copy such arguments.
    const large_arguments* large = nullptr;
    /// The argument of the PHOENIX.REACH that is being answered.
    replication::causal_token awaited;
    presence_entries presence;
    /// Null until the first command on subscriptions.
    std::unique_ptr<client_subscriptions> subscriptions;
    /// Called after a message was added to `subscriptions`. May end them all.
    std::function<void()> on_message;
    client_login login;

    [[nodiscard]] bool has_subscriptions() const noexcept {
        return subscriptions != nullptr && !subscriptions->empty();
    }

    /// True if only the commands on subscriptions are allowed, since messages would look like replies.
    [[nodiscard]] bool is_only_listening() const noexcept { return has_subscriptions() && protocol < 3; }
};

/// Returns a line of CLIENT LIST, without its end. `now` is cluster::uptime().
[[nodiscard]] std::string describe_client(const client_state& client, net::nanoseconds now);

struct outcome {
    enum class kind : std::uint8_t {
        done,
        close,   ///< the connection is closed once the reply is sent
        foreign, ///< the client speaks HTTP: its connection is closed without a reply
        pause,   ///< the command has paused: the caller serves other clients, then calls resume()
        /// The caller waits until `nodes` other nodes have the writes that `mark` identifies, or until `at_most` has
        /// passed. It then replies with the number of nodes that have these writes.
        wait,
        /// Like `wait`, but for copies on disk, including this node's copy if `needs_local` is set. The reply has two
        /// numbers: whether this node has the writes on disk (1 or 0), and how many other nodes do.
        wait_durable,
        /// The caller waits until this node has reached client_state::awaited, or until `at_most` has passed.
        reach,
        sync,  ///< the caller fetches all keys of `peer`, and replies with their number
        agree, ///< the caller passes the request to answer_consensus() or raft_frontend
        place, ///< the caller passes the request to placed_connection
        login, ///< the caller waits for login_throttle::delay, then passes the request to answer_login()
    };

    kind what = kind::done;
    replication::write_mark mark = {};
    std::size_t nodes = 0;
    net::nanoseconds at_most{0};
    bool needs_local = false;
    node_id peer = 0;
};

enum class key_kind : std::uint8_t { ordinary, consensus, placed };

struct executor_options {
    /// Refuses SET with NX and an expiry. Clients use that command as a lock, but it may succeed at two peers at once.
    /// Otherwise, its first use logs a warning.
    bool strict_nx = false;
    /// Refuses commands that add data while cluster::used_memory() exceeds this number of bytes; 0 for no limit.
    std::size_t memory_max = 0;
    /// Maximum size of a MULTI block, in bytes. All other clients wait while a block runs.
    std::size_t multi_bytes_max = transaction::default_bytes_max;
    /// The keys that the Raft group stores.
    key_prefixes consensus_prefixes{std::vector<std::string>{"raft:"}};
    /// The keys that only the replicas of their shard store, unless they are consensus keys.
    key_prefixes placed_prefixes = {};

    [[nodiscard]] key_kind kind_of(std::string_view key) const noexcept {
        return consensus_prefixes.matches(key) ? key_kind::consensus
               : placed_prefixes.matches(key)  ? key_kind::placed
                                               : key_kind::ordinary;
    }
};

class executor {
public:
    /// `keys` and `peers` must outlive the executor.
    executor(keyspace& keys, cluster& peers, const executor_options& options = {})
        : keys_(&keys), peers_(peers), updates_(peers.updates()), options_(options) {}

    executor(const executor&) = delete;
    executor& operator=(const executor&) = delete;
    ~executor();

    /// Adds a connection to clients(). `client` must keep its address until remove() is called.
    void add(client_state& client);

    void remove(client_state& client) noexcept { clients_.erase(client.id); }

    /// Throws only std::bad_alloc: other errors become the reply. An empty request has no reply.
    [[nodiscard]] outcome execute(client_state& client, std::span<const std::string_view> request,
                                  reply_writer& reply) {
        return execute(client, look_up(client, request), request, reply);
    }

    /// Like the overload above, for a caller that has the result of look_up() already.
    [[nodiscard]] outcome execute(client_state& client, const command* named,
                                  std::span<const std::string_view> request, reply_writer& reply);

    /// Returns the command that a request names; null if it is unknown, or if the request is empty.
    [[nodiscard]] static const command* look_up(const client_state& client,
                                                std::span<const std::string_view> request) noexcept;

    /// Continues a request that has paused. The request must still be valid, and `reply` must be the same object.
    [[nodiscard]] outcome resume(client_state& client, reply_writer& reply);

    /// Runs a request of a MULTI block without pausing.
    void run_queued(client_state& client, std::span<const std::string_view> request, reply_writer& reply);

    /// Runs a request on ordinary keys without pausing, for a caller that has no connection and needs no login.
    void run_trusted(std::span<const std::string_view> request, reply_writer& reply);

    /// Runs a request on a placed key without pausing. Errors become the reply. Precondition: `what` accepts it.
    void run_on_shard(keyspace& shard, const command& what, std::span<const std::string_view> request,
                      reply_writer& reply);

    /// True during run_on_shard().
    [[nodiscard]] bool is_on_shard() const noexcept { return is_on_shard_; }

    /// Applies executor_options::strict_nx to a SET with NX and an expiry.
    void check_lock_attempt(std::string_view key);

    /// Disconnects one of clients(). If that is `caller`, it is left to get its reply first.
    void disconnect(std::uint64_t id, const client_state& caller);

    [[nodiscard]] access_control& access() noexcept { return access_; }

    [[nodiscard]] bool is_loading() const noexcept { return peers_.is_loading(); }

    void prefetch(std::span<const std::span<const std::string_view>> group) { keys_->prefetch(group); }

    /// Returns the ordinary keys or, during run_on_shard(), those of the shard.
    [[nodiscard]] keyspace& keys() noexcept { return *keys_; }

    [[nodiscard]] cluster& peers() noexcept { return peers_; }

    /// The presence entries that outlive their connections.
    [[nodiscard]] presence_entries& presence() noexcept { return presence_; }

    [[nodiscard]] const executor_options& options() const noexcept { return options_; }

    /// Changes the memory limit of the executor, of its server and of its node. Precondition: the limit is valid.
    void set_memory_max(std::size_t bytes);

    /// Null while no server runs.
    [[nodiscard]] const client_buffers* buffers() const noexcept { return buffers_; }

    void set_buffers(client_buffers* buffers) noexcept { buffers_ = buffers; }

    [[nodiscard]] const std::map<std::uint64_t, client_state*>& clients() const noexcept { return clients_; }

    [[nodiscard]] std::uint64_t connections() const noexcept { return connections_; }

    /// A command needs a permit to pause while it holds a copy of a large value. This bounds the memory of such copies.
    [[nodiscard]] net::semaphore& paused_copies() noexcept { return paused_copies_; }

    /// Starts or restarts measuring the CPU time of each turn (iteration) of the event loop.
    void start_measuring();

    /// Ends the measurement, and returns the CPU times of the turns in nanoseconds; none if there was no measurement.
    net::histogram_snapshot stop_measuring();

    [[nodiscard]] std::uint64_t executed_commands() const noexcept { return executed_commands_; }

    [[nodiscard]] connection_stats& traffic() noexcept { return traffic_; }

    /// Returns another number at each call.
    [[nodiscard]] std::uint64_t next_sample() noexcept { return ++samples_; }

    /// Estimates, from above, the number of bytes that a request adds to the unsent change of any one key.
    [[nodiscard]] std::uint64_t estimate_delta(const command& what,
                                               std::span<const std::string_view> request) const;

    /// Throws command_error with the error code `code` if a write is too large. The store would refuse only the large
    /// value itself, after the command has made its other changes.
    void expect_writable_size(std::uint64_t bytes, std::string_view code) const;

private:
    /// Returns the command that a request names. Throws command_error if there is none, or if the number of
    /// arguments is wrong.
    [[nodiscard]] const command& find(const client_state& client,
                                      std::span<const std::string_view> request) const;
    /// Throws command_error if this peer is loading, unless the command is allowed then.
    void refuse_if_loading(const command& what) const;
    void refuse_if_full(const command& what);
    outcome refuse_request(client_state& client, std::span<const std::string_view> request,
                           std::string_view why, reply_writer& reply);
    /// Calls the command's handler; an error becomes the reply.
    outcome run(client_state& client, const command& what, std::span<const std::string_view> request,
                reply_writer& reply);
    /// Like run(), but never pauses.
    void run_to_end(client_state& client, const command& what, std::span<const std::string_view> request,
                    reply_writer& reply);
    /// Calls act(), which writes a reply. If act() throws, the error replaces all of `reply` from offset `begin` on.
    template <class Act>
    outcome reply_from(std::size_t begin, reply_writer& reply, Act&& act);

    /// Never null.
    keyspace* keys_;
    bool is_on_shard_ = false;
    cluster& peers_;
    replication::update_log& updates_;
    executor_options options_;
    client_buffers* buffers_ = nullptr;
    std::map<std::uint64_t, client_state*> clients_;
    std::uint64_t connections_ = 0;
    std::uint64_t samples_ = 0;
    net::semaphore paused_copies_{4};
    presence_entries presence_;
    /// Null unless turns are being measured.
    std::unique_ptr<net::histogram> turn_times_;
    access_control access_;
    std::uint64_t executed_commands_ = 0;
    connection_stats traffic_;
    bool has_warned_of_lock_ = false;
};

} // namespace resp
