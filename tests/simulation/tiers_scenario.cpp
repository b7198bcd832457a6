// Agents on 3 to 5 nodes use all tiers of replication/agents at once, while networks, disks, processes and clocks fail.
// The ledgers (tiers_ledgers.hpp) check each read.
//
// In a quarter of the runs, one node may lose its disk during the faults. In another sixth, one disk may begin to
// corrupt data. In half of the runs, the faults end with a power failure on all machines. Afterwards, each kind of call
// must succeed again, and all nodes must read the same. A third of the runs then end with another power failure, which
// destroys all but one of the disks that acknowledged an update.
#include <phoenix/net/error.hpp>
#include <phoenix/net/sim/random.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/raft/group.hpp>

#include "cluster_run.hpp"
#include "packing.hpp"
#include "scenarios.hpp"
#include "tiers_clients.hpp"

#include <algorithm>
#include <chrono>
#include <functional>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

constexpr net::nanoseconds tiers_faulty_time = 8s;

struct tiers_shape {
    std::size_t nodes = 3;
    /// The options of all nodes, except for the id and the directory.
    replication::node_options node;
    bool are_clocks_close = false;
    bool loses_one_disk = false;
    bool has_damaging_disk = false;
    bool ends_in_blackout = false;
    /// The number of disks that the last power failure destroys; 0 if there is no such failure.
    std::size_t disks_destroyed = 0;

    [[nodiscard]] static tiers_shape drawn_from(net::sim::random_source& random) {
        tiers_shape drawn;
        drawn.nodes = random.between(3, 5);
        drawn.are_clocks_close = random.below(3) == 0;
        drawn.loses_one_disk = random.below(4) == 0;
        drawn.ends_in_blackout = random.below(2) == 0;
        drawn.disks_destroyed = random.below(3) == 0 ? random.between(1, 2) : 0;

        replication::node_options& node = drawn.node;
        node = scenario_options("tiers", node_id(), test_cluster::addresses(drawn.nodes));
        node.field_shards = 2;
        for (node_id id = 1; id <= drawn.nodes; ++id) {
            node.members.push_back(id);
        }
        // With the default timeouts, a broken link would stay down for most of a run.
        node.tuning.session.ping_interval = node.tuning.session.longest_pause = 400ms;
        node.links.silence_max = node.links.handshake_deadline = node.tuning.session.connect_deadline =
            1500ms;
        // Repairs would hide lost changes.
        node.repair.interval = node.tuning.repair.scrub_interval = {};
        node.tuning.durability.journal.segment_bytes = 4096 * random.between(2, 16);
        node.tuning.durability.snapshot_after_bytes = 4096 * random.between(1, 16);
        if (random.below(2) == 0) {
            // A node that returns needs a state transfer.
            node.tuning.delta.buffer_batches_max = random.between(4, 50);
        }

        replication::raft::service_tuning& raft = node.tuning.raft;
        raft.log.journal.segment_bytes = 4096 * random.between(2, 16);
        raft.log.checkpoint_after_bytes = random.between(10'000, 100'000);
        raft.snapshot_after_entries = random.between(10, 100);
        node.tuning.raft_group.trailing_entries = random.between(0, 20);
        node.elections.uses_leases = random.below(2) == 0;
        node.cache.lease = std::chrono::milliseconds(random.between(300, 1'000));
        // The guarantees do not survive the loss of yet another disk.
        drawn.has_damaging_disk = !drawn.loses_one_disk && drawn.disks_destroyed == 0 && random.below(3) == 0;
        return drawn;
    }

    [[nodiscard]] net::sim::plan draw_plan(std::uint64_t seed) const {
        net::sim::plan plan = net::sim::plan::drawn_from(seed, tiers_faulty_time);
        // A process ends if its Raft log fails.
        plan.restart_after = 500ms;
        // At most one disk corrupts data: see damage_disk().
        plan.disk.corrupt_rate = plan.disk.misdirect_rate = 0;
        if (plan.disk.capacity_bytes > 0) {
            plan.disk.capacity_bytes += 4 * (node.tuning.durability.journal.segment_bytes +
                                             node.tuning.raft.log.journal.segment_bytes);
        }
        if (are_clocks_close) {
            plan.faults.clock_jumps = {};
            plan.faults.clock_skew = {};
        }
        return plan;
    }

    [[nodiscard]] std::string describe() const {
        return std::to_string(nodes) + " nodes" + (loses_one_disk ? ", a lost disk" : "") +
               (has_damaging_disk ? ", a disk that corrupts data" : "") +
               (ends_in_blackout ? ", a power failure on all machines" : "") +
               (disks_destroyed > 0 ? ", disks destroyed at the end: " + std::to_string(disks_destroyed)
                                    : "");
    }
};

class tiers_run {
public:
    tiers_run(const net::sim::run_options& options, tiers_shape shape, const net::sim::plan& plan)
        : shape_(std::move(shape)), disk_(plan.disk), random_(options.seed, "tiers events"),
          witness_(world()), clients_(witness_, shape_.are_clocks_close),
          cluster_(options.seed, plan, options.journal) {
        for (node_id id = 1; id <= shape_.nodes; ++id) {
            add_machine(id);
        }
    }

    [[nodiscard]] net::sim::outcome run() {
        world_.note(shape_.describe());
        disturb();
        world_.calm();
        clients_.expect_progress();
        await([this] { return clients_.missing_progress(); });
        converge();
        if (const std::string wrong = clients_.judge_register(); !wrong.empty()) {
            witness_.blame(wrong);
        }
        if (shape_.disks_destroyed > 0) {
            destroy_disks();
        }
        net::sim::outcome found = net::sim::conclude(world_, witness_.violation());
        found.about = shape_.describe();
        found.operations = clients_.operations();
        return found;
    }

private:
    /// Covers a timeout of a link, a stalled transfer, and the time until a node publishes changes of lost batches.
    static constexpr net::nanoseconds recovery_max = 90s;
    static constexpr std::size_t voters = 3;

    struct host : test_node {
        explicit host(tiers_run& scenario) : all(scenario) {}

        net::task<> run(net::sim::node& on) override { return all.judge_end(test_node::run(on)); }

        tiers_run& all;
        /// A node that has lost its disk continues in a new directory.
        std::size_t disks_lost = 0;
        bool has_damaging_disk = false;
    };

    /// For members that are constructed before `world_` is bound.
    [[nodiscard]] net::sim::world& world() noexcept { return cluster_.world; }

    // --- Processes.

    void add_machine(node_id id) {
        host& own = cluster_.add(*this);
        own.options = shape_.node;
        own.options.id = id;
        own.options.directory = "/disk0";
        vary_packing(own.options);
        own.declare = [](replication::agents::schema& kinds) {
            kinds = tiers_clients::schema();
        };
        own.serve = [this, &own](replication::node&) {
            return net::with_scope(&tiers_run::serve, this, std::ref(own));
        };
    }

    net::task<> judge_end(net::task<> process) {
        const bool began_without_faults = world_.is_calm();
        try {
            co_await std::move(process);
        } catch (const std::system_error& e) {
            if (began_without_faults && !net::is_canceled(e.code())) {
                witness_.blame(std::string("a process has failed after the last fault: ") + e.what());
            }
            throw;
        } catch (const std::exception& e) {
            witness_.blame(std::string("a process has ended with an undocumented exception: ") + e.what());
        }
    }

    static net::task<> serve(net::scope& children, tiers_run* all, host& own) {
        children.spawn(own->run());
        children.spawn(all->clients_.run(&own.machine(), own.get()));
        if (&own == &all->cluster_[1] && !all->is_bootstrapped_) {
            co_await net::yield();
            co_await own->admin().bootstrap(recovery_max);
            all->is_bootstrapped_ = true;
        }
        // A disk that misdirects writes can drop the end of the journal without a trace, and with it a closing. The
        // members then refuse that directory, and the operator empties it, as the node advises.
        const auto is_refused = [&own] {
            return own.has_damaging_disk && own->admin().loading_obstacle().contains("closing");
        };
        while (!own->admin().is_fenced() && !is_refused()) {
            co_await net::sleep_for(250ms);
        }
        if (is_refused()) {
            all->lose_disk(own.options.id - 1);
        }
        // Otherwise, a clock was set back. Restart the process, as supervisors do.
        all->cluster_.restart_later(own, 1s);
        co_await children.join();
    }

    // --- Events.

    void disturb() {
        bool loses_disk = shape_.loses_one_disk || shape_.has_damaging_disk;
        while (world_.elapsed() < tiers_faulty_time && witness_.violation().empty()) {
            world_.run_for(std::chrono::milliseconds(random_.between(100, 1'000)));
            if (loses_disk && random_.below(4) == 0 && survives_lost_disk()) {
                loses_disk = false;
                const std::size_t index = random_.below(cluster_.size());
                world_.lose_power(cluster_.nodes()[index].machine());
                if (shape_.has_damaging_disk) {
                    damage_disk(index);
                } else {
                    lose_disk(index);
                }
                world_.run_for(10ms);
                world_.start(cluster_.nodes()[index].machine());
            }
        }
        if (shape_.ends_in_blackout) {
            (void)run_until_done(clients_.on_disks(1), 1s);
            black_out({});
        }
    }

    /// Cuts all power at the moment at which an update is acknowledged, and destroys all but one of its disks.
    void destroy_disks() {
        clients_.write_only_replicated();
        const unit_ledger& ledger = clients_.on_disks(shape_.disks_destroyed + 1);
        if (!run_until_done(ledger, recovery_max)) {
            witness_.blame(ledger.name() + ": no update is done, although there are no faults");
            return;
        }
        std::vector<std::size_t> victims{ledger.last_done().node - 1};
        if (shape_.disks_destroyed > 1) {
            victims.push_back((victims.front() + random_.between(1, cluster_.size() - 1)) % cluster_.size());
        }
        black_out(victims);
        converge();
    }

    void black_out(const std::vector<std::size_t>& lost_disks) {
        cluster_.black_out();
        for (const std::size_t index : lost_disks) {
            lose_disk(index);
        }
        world_.run_for(100ms);
        cluster_.start_machines();
    }

    void lose_disk(std::size_t index) {
        host& own = cluster_.nodes()[index];
        own.options.directory = "/disk" + std::to_string(++own.disks_lost);
        witness_.lose_disk(node_id(index + 1));
    }

    void damage_disk(std::size_t index) {
        net::sim::disk_plan damaging = disk_;
        damaging.corrupt_rate = damaging.misdirect_rate = 30'000;
        world_.change_disk(cluster_.nodes()[index].machine(), damaging);
        cluster_.nodes()[index].has_damaging_disk = true;
        witness_.distrust_disk(node_id(index + 1));
    }

    // --- Observations.

    /// True if the Raft group and all shards survive the loss of any one disk.
    [[nodiscard]] bool survives_lost_disk() const {
        return std::ranges::all_of(cluster_, [](const host& each) {
            if (!each.is_running()) {
                return false;
            }
            const replication::raft::configuration members = each->agents().group().status().members;
            const auto has_loaded = [](const replication::keyspace_status& space) {
                return space.has_started && space.loading == 0;
            };
            return members.voters.size() == voters && !members.is_joint() &&
                   std::ranges::all_of(each->status().keyspaces, has_loaded);
        });
    }

    /// True if two destroyed disks had both copies of a shard, which then answers only with errors.
    [[nodiscard]] bool has_lost_pair() const {
        const auto is_lost = [](const replication::keyspace_status& space) {
            return space.name.ends_with("/2") && space.awaited.empty() && !space.awaited_holders.empty();
        };
        return shape_.disks_destroyed == 2 && std::ranges::any_of(cluster_, [&](const host& each) {
                   return each.is_running() && std::ranges::any_of(each->status().keyspaces, is_lost);
               });
    }

    /// Runs until the next update of a field is done. Returns false after `at_most`.
    [[nodiscard]] bool run_until_done(const unit_ledger& ledger, net::nanoseconds at_most) {
        const net::nanoseconds before = ledger.last_done().end;
        return world_.run_until([&] { return ledger.last_done().end != before; }, at_most);
    }

    void converge() {
        clients_.stop_writing();
        await([this] { return clients_.divergence(cluster_.size(), has_lost_pair()); });
    }

    /// Runs until `missing` returns an empty string. Its text becomes the violation if that takes too long.
    void await(const std::function<std::string()>& missing) {
        const std::string wrong =
            cluster_.poll(100ms, recovery_max, [&] { return witness_.violation().empty() ? missing() : ""; });
        if (!wrong.empty()) {
            witness_.blame(wrong);
        }
    }

    const tiers_shape shape_;
    const net::sim::disk_plan disk_;
    net::sim::random_source random_;
    tiers_witness witness_;
    tiers_clients clients_;
    bool is_bootstrapped_ = false;
    scenario_cluster<host> cluster_;
    net::sim::world& world_ = cluster_.world;
};

} // namespace

net::sim::outcome run_tiers(const net::sim::run_options& options) {
    net::sim::random_source random(options.seed, "tiers");
    tiers_shape shape = tiers_shape::drawn_from(random);
    shape.has_damaging_disk = shape.has_damaging_disk && !options.without_faults;
    return tiers_run(options, shape, options.adjusted(shape.draw_plan(options.seed))).run();
}

} // namespace phoenix::simulation
