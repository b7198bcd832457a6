// Three nodes with disks go through three releases of one program (releases_program.hpp), while they write and while
// networks, disks and processes fail.
//
// An operator upgrades and rolls back nodes at random, also to releases that must be refused, and tries to finalize at
// any time. No member of a struct and no durable write may be lost, and no rejected write may appear. Copies must never
// contradict each other. Release 1 must start until the upgrade is finalized, and release 3 once that has succeeded.
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>

#include "cluster_run.hpp"
#include "packing.hpp"
#include "releases_program.hpp"
#include "scenarios.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <string>
#include <system_error>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

constexpr net::nanoseconds releases_phase = 5s;

[[nodiscard]] replication::node_options draw_release_options(net::sim::random_source& random) {
    replication::node_options node = scenario_options("releases", node_id(), test_cluster::addresses(3));
    node.members = {1, 2, 3};
    node.directory = "/";
    node.bootstrap_expect = 3;
    node.bootstrap_delay = {};
    node.tuning.session.ping_interval = node.tuning.session.longest_pause = 400ms;
    node.links.silence_max = node.links.handshake_deadline = node.tuning.session.connect_deadline = 1500ms;
    node.tuning.loading.links_max = node.tuning.loading.links_max_beside_open = node.life.handover_max =
        500ms;
    node.repair.interval = 700ms;
    node.tuning.durability.journal.segment_bytes = node.tuning.raft.log.journal.segment_bytes =
        4096 * random.between(2, 8);
    node.tuning.durability.snapshot_after_bytes = 4096 * random.between(1, 16);
    if (random.below(2) == 0) {
        // A node that returns needs a state transfer.
        node.tuning.delta.buffer_batches_max = random.between(4, 50);
    }
    node.tuning.raft.log.checkpoint_after_bytes = random.between(10'000, 100'000);
    node.tuning.raft.snapshot_after_entries = random.between(5, 60);
    node.tuning.raft_group.trailing_entries = random.between(0, 20);
    return node;
}

struct release_machine : test_node {
    /// The release of the next process.
    int release = 1;
    /// The release of the present process, and whether the upgrade was finalized when that began.
    int started = 0;
    bool was_finalized = false;
    /// True once the disk is known to have data. An empty directory accepts any release.
    bool has_data = false;
    /// The result of the last read, after the writes have ended.
    release_facts facts;
};

class releases_run {
public:
    releases_run(const net::sim::run_options& options, const net::sim::plan& plan)
        : random_(options.seed, "releases"), options_(draw_release_options(random_)),
          cluster_(options.seed, plan, options.journal) {
        for (node_id id = 1; id <= 3; ++id) {
            add_machine(id);
        }
    }

    [[nodiscard]] net::sim::outcome run() {
        deploy_at_random();
        deploy_everywhere(2);
        if (!world_.run_until([this] { return is_finalized_; }, releases_phase)) {
            world_.calm();
        }
        await([this] { return is_finalized_ ? "" : "the upgrade is not finalized: " + last_failure_; });
        deploy_at_random();
        world_.calm();
        is_writing_ = false;
        deploy_everywhere(3);
        await([this] { return find_difference(); });
        net::sim::outcome found = net::sim::conclude(world_, ledger_.violation);
        found.about = fmt::format("{} rollbacks, {} refused starts, {} repairs among mixed releases",
                                  rollbacks_, refusals_, mixed_repairs_);
        found.operations = ledger_.writes;
        return found;
    }

private:
    // --- Processes.

    void add_machine(node_id id) {
        net::loop_options logged;
        logged.log.sink = [this](const net::log_record& record) {
            watch(record);
        };
        release_machine& own = cluster_.add_machine(logged);
        own.options = options_;
        own.options.id = id;
        own.options.field_shards = 2;
        vary_packing(own.options);
        own.declare = [this, &own](replication::agents::schema& kinds) {
            own.started = own.release;
            own.was_finalized = is_finalized_;
            kinds = release_program::schema_of(own.release);
        };
        own.serve = [this, &own](replication::node& node) {
            const auto& program = own.keep<std::unique_ptr<release_program>>(
                release_program::start(own.started, node, ledger_));
            return net::with_scope(&releases_run::serve, this, &own, program.get());
        };
        own.on_failure = [this, &own](const std::exception& e) {
            judge_end(own, e);
        };
    }

    void judge_end(release_machine& own, const std::exception& e) {
        const auto* const error = dynamic_cast<const std::system_error*>(&e);
        if (error != nullptr && (error->code() == replication::errc::schema_mismatch ||
                                 error->code() == replication::errc::unknown_type)) {
            const int release = own.started;
            if (release == 2 || (release == 3 ? own.was_finalized : possible_finalizations_ == 0)) {
                ledger_.blame(
                    fmt::format("node {} refuses release {}: {}", own.options.id, release, e.what()));
            }
            ++refusals_;
            own.release = own.release == release ? 2 : own.release;
        }
        last_failure_ = e.what();
    }

    static net::task<> serve(net::scope& children, releases_run* all, release_machine* own,
                             release_program* program) {
        const int release = own->started;
        children.spawn(own->get()->run());
        co_await own->get()->caught_up();
        if ((release == 1 && own->was_finalized) || (release == 3 && all->possible_finalizations_ == 0)) {
            all->ledger_.blame(fmt::format("release {} was not refused", release));
        }
        if (release == 2) {
            children.spawn(all->finalize(own->get()));
        }
        children.spawn(all->write(own, program));
        co_await all->write(own, program);
        for (;;) {
            try {
                own->facts = co_await program->read();
            } catch (const std::system_error& e) {
                replication::rethrow_if_canceled(e);
                all->last_failure_ = e.what();
            }
            co_await net::sleep_for(1s);
        }
    }

    net::task<> write(release_machine* own, release_program* program) {
        while (is_writing_) {
            co_await program->write(&random_);
            const std::chrono::milliseconds pause(random_.between(1, 200));
            co_await net::sleep_for(pause);
            if (!own->has_data) {
                const replication::result<> saved = co_await own->get()->until_durable();
                own->has_data = own->has_data || saved.is_ok();
            }
        }
    }

    net::task<> finalize(replication::node* node) {
        while (!is_finalized_) {
            const std::chrono::milliseconds pause(random_.between(1, 2'500));
            co_await net::sleep_for(pause);
            ++possible_finalizations_;
            const replication::result<> finalized = co_await node->admin().finalize_upgrade(2s);
            possible_finalizations_ -= finalized.outcome == replication::outcome::rejected ? 1 : 0;
            is_finalized_ = is_finalized_ || finalized.is_ok();
            last_failure_ = to_string(finalized);
            world_.note("finalizing: " + last_failure_);
        }
    }

    // --- The operator.

    void deploy(release_machine& on, int release) {
        world_.note(fmt::format("node {} gets release {}", on.options.id, release));
        rollbacks_ += release < on.release ? 1 : 0;
        on.release = release;
        const std::uint64_t ending = random_.below(3);
        if (ending == 0) {
            world_.stop(on.machine());
            world_.run_for(100ms);
        }
        cluster_.restart(on, ending == 1 ? net::sim::ending::lost_power : net::sim::ending::killed);
        on.facts.clear();
    }

    void deploy_at_random() {
        for (const net::nanoseconds end = world_.elapsed() + releases_phase; world_.elapsed() < end;) {
            world_.run_for(std::chrono::milliseconds(random_.between(200, 1'200)));
            release_machine& chosen = cluster_.any(random_);
            const int other = is_finalized_ ? 3 : 1;
            const bool is_mistake = chosen.has_data && random_.below(8) == 0;
            deploy(chosen, is_mistake ? 4 - other : chosen.release == 2 ? other : 2);
        }
    }

    void deploy_everywhere(int release) {
        for (release_machine& each : cluster_) {
            if (each.release != release) {
                deploy(each, release);
            }
        }
    }

    // --- Observations.

    void watch(const net::log_record& record) {
        world_.note(record.message);
        const bool are_mixed = std::ranges::count(cluster_, cluster_[1].release, &release_machine::release) <
                               std::ssize(cluster_);
        mixed_repairs_ += are_mixed && record.event == "repaired" ? 1 : 0;
        for (const std::string_view key :
             {"copies_contradict", "raft_state_differs", "raft_encodings_differ", "entry_dropped"}) {
            if (record.event == key) {
                ledger_.blame(std::string(record.message));
            }
        }
    }

    [[nodiscard]] std::string find_difference() const {
        for (const release_machine& each : cluster_) {
            if (each.facts.empty()) {
                return "a node cannot read: " + last_failure_;
            }
            for (const std::string& fact : ledger_.promised) {
                if (!each.facts.contains(fact)) {
                    return "a durable write is lost: " + fact;
                }
            }
            for (const std::string& fact : each.facts) {
                if (ledger_.rejected.contains(fact)) {
                    return "a rejected write was made: " + fact;
                }
                if (!std::ranges::all_of(cluster_, [&](const release_machine& other) {
                        return other.facts.empty() || other.facts.contains(fact);
                    })) {
                    return "only some nodes find that " + fact;
                }
            }
        }
        return {};
    }

    /// Runs until `missing` returns an empty string. Its text becomes the violation if that takes too long.
    void await(const std::function<std::string()>& missing) {
        ledger_.blame(cluster_.poll(200ms, 90s, [&] { return ledger_.violation.empty() ? missing() : ""; }));
    }

    net::sim::random_source random_;
    const replication::node_options options_;
    release_ledger ledger_;
    /// The calls of finalize_upgrade() that were not rejected.
    int possible_finalizations_ = 0;
    bool is_finalized_ = false;
    bool is_writing_ = true;
    int rollbacks_ = 0;
    int refusals_ = 0;
    int mixed_repairs_ = 0;
    std::string last_failure_;
    scenario_cluster<release_machine> cluster_;
    net::sim::world& world_ = cluster_.world;
};

} // namespace

net::sim::outcome run_releases(const net::sim::run_options& options) {
    net::sim::plan plan = net::sim::plan::drawn_from(options.seed, 3 * releases_phase);
    plan.restart_after = 200ms;
    // A durable write may be on one disk only.
    plan.disk.corrupt_rate = plan.disk.misdirect_rate = 0;
    plan.disk.capacity_bytes = 0;
    return releases_run(options, options.adjusted(plan)).run();
}

} // namespace phoenix::simulation
