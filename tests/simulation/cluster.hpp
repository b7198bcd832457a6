// A simulated cluster: its nodes, the clients that write to them, and the checks of the nodes' content.
//
// When the faults end, the test joins the states of all running nodes. From then on, no part of this joined state may
// be lost, and no content may appear that was never written. Within a bounded virtual time, all nodes must hold the
// same bytes for every object, and then stop sending batches. If no node has crashed, counters must be exact.
//
// An orderly cluster guarantees more. Its nodes start and stop, but never crash. No write may ever be lost, and a node
// that opens (begins to serve clients) must have everything that was written before it started.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/sim/random.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/status.hpp>

#include "base/part_options.hpp"
#include "scenario_nodes.hpp"
#include <resp/keyspace/redis_value.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::simulation {

struct cluster_shape {
    std::size_t nodes = 3;
    /// The nodes that each node dials, by index. These links connect all nodes, at least indirectly.
    std::vector<std::vector<std::size_t>> dials;
    /// Average time between two writes to the same node.
    net::nanoseconds write_every = std::chrono::milliseconds(10);
    std::size_t keys = 20;
    std::size_t value_bytes = 20;
    /// If true, clients write only to open nodes, and no write may be lost.
    bool is_orderly = false;
    /// If true, the checks compare only the content of objects, not their causal contexts (the writes that a node has
    /// seen). Causal contexts can differ after objects were replaced by earlier states.
    bool compares_only_content = false;
    replication::delta_options delta;
    /// Anti-entropy is off except in the scenario `repair`, since its repairs would hide bugs elsewhere.
    replication::repair_options repair = {{.interval = {}}, {.scrub_interval = {}}};
    replication::session_options session;
    /// If set, nodes keep their objects on disk, and some clients wait until their writes are durable.
    std::optional<replication::durability_options> durability;
    /// True if the first node's disk damages data. A write may then be lost if no other node has received it.
    bool has_damaged_disk = false;
    net::sim::journal_sink journal;
    /// Changes the options of a node; may be empty.
    std::function<void(replication::node_options&)> adjust;
    /// If true, a node's content is checked before each write. Otherwise, a write would make forged content look genuine.
    bool may_be_forged = false;

    /// Draws 3 to 7 nodes in any topology. Buffers may be so small that a returning node needs a state transfer.
    [[nodiscard]] static cluster_shape drawn_from(net::sim::random_source& random);

    /// Draws an orderly cluster of 2 to 5 nodes that all dial each other.
    [[nodiscard]] static cluster_shape orderly_from(net::sim::random_source& random);

    [[nodiscard]] std::string describe_links() const;
    [[nodiscard]] std::string describe() const;

    /// Returns the options of node `id`, which dials the machines whose indices are in `dialled`.
    [[nodiscard]] replication::node_options options_of(node_id id,
                                                       const std::vector<std::size_t>& dialled) const;
};

class cluster {
public:
    cluster(std::uint64_t seed, const net::sim::plan& options, cluster_shape shape);

    [[nodiscard]] net::sim::world& world() noexcept { return world_; }

    void stop_writing() noexcept { is_writing_ = false; }

    [[nodiscard]] std::uint64_t writes() const noexcept { return writes_; }

    [[nodiscard]] std::uint64_t commits() const noexcept { return commits_; }

    /// Adds a machine that runs node `id`, even if another machine already runs it. Returns the new machine's index.
    std::size_t add(node_id id, const std::vector<std::size_t>& dials);

    /// Tells a node to stop. Its process ends once a peer has its changes, or after life_cycle_options::handover_max.
    void stop(std::size_t index);

    /// Starts nodes that are down, and restarts nodes that are stopping. Skips nodes that have left the cluster.
    void start_all();

    /// Isolates a machine. Until it rejoins, no other node receives its writes.
    void isolate(std::size_t index);
    void rejoin(std::size_t index);

    /// Marks a machine as having left the cluster. The checks then ignore it.
    void dismiss(std::size_t index) noexcept;

    /// Dismisses a node, and kills it. The writes that only this node has may be lost.
    void abandon(std::size_t index);

    /// Makes `writes` client writes to a node, all in one iteration of the node's event loop.
    void write_burst(std::size_t index, std::uint64_t writes);

    /// Calls `what(node)` in a node's event loop. Does nothing if the node is not running.
    void run_inside(std::size_t index, std::function<void(replication::node&)> what);

    /// Returns how many writes clients have made to a key on this node.
    [[nodiscard]] std::uint64_t writes_to(const std::string& key, const crdt::replica_id& on) const;

    /// True if clients can write to the node.
    [[nodiscard]] bool is_open(std::size_t index) const;

    [[nodiscard]] bool are_all_open() const;

    /// Returns the node, or null if its process is not running.
    [[nodiscard]] const replication::node* peer(std::size_t index) const;

    /// Returns the options for a node that is run by the scenario, not by this class.
    [[nodiscard]] replication::node_options options_of(node_id id,
                                                       const std::vector<std::size_t>& dials) const {
        return shape_.options_of(id, dials);
    }

    [[nodiscard]] const replication::type_registry& types() const noexcept { return types_; }

    void write_once(net::sim::node& self, replication::node& peer);

    /// Records an error, unless an error has already been recorded.
    void blame(const std::string& wrong) { cluster_.blame(wrong); }

    [[nodiscard]] const std::string& blamed() const noexcept { return cluster_.failure(); }

    /// See scenario_cluster::repeat().
    [[nodiscard]] std::string repeat(net::nanoseconds at_most, const std::function<std::string()>& round) {
        return cluster_.repeat(at_most, round);
    }

    /// Records the content that must not be lost: all states of running nodes, and in an orderly cluster all writes.
    void expect_no_loss();

    /// Checks the nodes' content. Returns the first error, or an empty string if the content is equal and correct.
    [[nodiscard]] std::string judge();

    /// Records an error if a node holds something that no client has written.
    void check_origin(const replication::node& peer);

    /// Returns an error if a node wrongly believes that a peer has a batch. If `is_complete` is true, each node must
    /// also know of every other node, and of all batches that the other node has.
    [[nodiscard]] std::string judge_knowledge(bool is_complete) const;

    [[nodiscard]] std::size_t size() const noexcept { return cluster_.size(); }

    [[nodiscard]] net::sim::node& at(std::size_t index);

    [[nodiscard]] std::size_t up() const noexcept;

    [[nodiscard]] bool receives_transfer(std::size_t index) const;

    [[nodiscard]] std::string describe_nodes() const;

    /// Number of processes that crashed, were abandoned, or were restarted because a process with the same node id had a
    /// later incarnation (node_admin::is_fenced()). Each may have lost changes that no other node had.
    [[nodiscard]] std::uint64_t losses_possible() const noexcept {
        return forced_ends_ + world_.counted().crashes;
    }

    /// Number of batches that running nodes have sent, plus the duplicates that they have received.
    [[nodiscard]] std::uint64_t batches_sent() const;

    [[nodiscard]] std::uint64_t transfers_joined() const;

private:
    struct member : test_node {
        member(cluster& owner, std::size_t position) : all(owner), index(position) {}

        /// The client belongs to the process, and so lives on while the node stops.
        net::task<> run(net::sim::node& on) override {
            on.here().spawn(all.write(*this));
            return test_node::run(on);
        }

        cluster& all;
        const std::size_t index;
        /// Valid while the node runs.
        net::event* stop_wanted = nullptr;
        /// Set as soon as the process is told to stop. A suspended process notices this only later.
        bool is_told_to_stop = false;
        bool is_isolated = false;
        bool has_left = false;
    };

    using written = std::map<std::string, resp::redis_value>;
    using contents = std::map<std::string, std::string, std::less<>>;

    [[nodiscard]] net::task<> write(member& own);
    [[nodiscard]] static net::task<> serve_until_stopped(net::scope& children, cluster* all, member& own);
    [[nodiscard]] net::task<> watch_opening(member& own);
    [[nodiscard]] net::task<> write_durably(member& own);
    /// Returns an error if a write that was durable is missing on a node.
    [[nodiscard]] std::string judge_durable_writes(const replication::node& peer) const;
    [[nodiscard]] bool takes_writes(const member& own) const;
    void remember(const replication::node& peer, const std::string& key);
    /// Returns the part of an encoded state that must be equal on all nodes.
    [[nodiscard]] std::string comparable(const std::string& state) const;
    [[nodiscard]] static contents contents_of(const replication::node& peer);
    /// Returns the members that have not left the cluster.
    [[nodiscard]] std::vector<const member*> remaining() const;
    [[nodiscard]] std::uint64_t sum(std::uint64_t replication::delta_counters::* of) const;
    [[nodiscard]] std::string judge_counters(const replication::node& peer) const;

    cluster_shape shape_;
    replication::type_registry types_;
    /// The join of all writes ever made, by key.
    written all_written_;
    /// The keys that a node has written while it was loading without a link. Its first link may correct the timestamps.
    std::set<std::string> written_early_;
    replication::object_store must_stay_;
    std::map<std::string, std::int64_t, std::less<>> counted_;
    std::map<std::pair<std::string, crdt::replica_id>, std::uint64_t> writes_to_;
    /// The elements of the set "durable" whose addition was confirmed to be on disk.
    std::vector<std::string> durable_writes_;
    std::uint64_t commits_ = 0;
    bool is_writing_ = true;
    std::uint64_t writes_ = 0;
    std::uint64_t forced_ends_ = 0;
    /// Value of losses_possible() when expect_no_loss() was called.
    std::uint64_t losses_expected_ = 0;
    scenario_cluster<member> cluster_;
    net::sim::world& world_ = cluster_.world;
};

} // namespace phoenix::simulation
