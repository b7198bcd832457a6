// 3 to 9 nodes in a random topology publish operations, some of which depend on operations of other nodes. Meanwhile,
// networks, processes and clocks fail, a node joins late, and a node leaves for good. In half of the runs, the nodes
// have disks, and at last all of them lose power together.
#include <phoenix/net/sim/random.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/causal.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/node.hpp>

#include "causal_judge.hpp"
#include "forgetter.hpp"
#include "scenario_nodes.hpp"
#include "scenarios.hpp"

#include <chrono>
#include <string>
#include <system_error>

namespace phoenix::simulation {

using namespace std::chrono_literals;
namespace causal = replication::causal;

namespace {

constexpr net::nanoseconds causal_faulty = 8s;
/// Longer than any recovery: nodes need up to 10 s to load, and several barriers for stability.
constexpr net::nanoseconds causal_healing_max = 45s;

struct causal_machine : test_node {
    /// These two are valid while the node runs.
    std::shared_ptr<causal_witness> witness;
    causal::causal_service* service = nullptr;
    forgetter forgets = {};
};

[[nodiscard]] causal::causal_options draw_delivery(net::sim::random_source& random) {
    causal::causal_options options;
    options.queue_timeout = std::chrono::milliseconds(random.between(100, 5'000));
    // Each buffer is tiny in half of the runs.
    for (std::size_t* const bytes : {&options.queue_bytes_max, &options.log_bytes_max}) {
        *bytes = random.below(2) == 0 ? random.between(100, 10'000) : *bytes;
    }
    return options;
}

[[nodiscard]] net::sim::plan draw_causal_plan(std::uint64_t seed, std::size_t nodes) {
    net::sim::plan plan = net::sim::plan::drawn_from(seed, causal_faulty);
    plan.faults.down_max = static_cast<std::uint32_t>(nodes);
    // A power loss still destroys unsynced data. Full and faulty disks are left to the scenario `durable`.
    plan.disk = {};
    return plan;
}

class causal_cluster {
public:
    explicit causal_cluster(const net::sim::run_options& options)
        : random_(options.seed, "causal scenario"), size_(random_.between(3, 9)),
          is_configured_(random_.below(2) == 0), is_full_mesh_(random_.below(3) == 0),
          has_disks_(random_.below(2) == 0),
          frame_bytes_(random_.below(2) == 0 ? 8192 : codec::limits{}.frame_bytes_max),
          delivery_(draw_delivery(random_)),
          cluster_(options.seed, options.adjusted(draw_causal_plan(options.seed, size_)), options.journal) {
        history_.is_stability_exact = is_configured_;
        while (cluster_.size() < (is_configured_ ? size_ : size_ - 1)) {
            add_machine();
        }
    }

    [[nodiscard]] net::sim::outcome run() {
        publish_under_faults();
        world_.calm();
        recover();
        net::sim::outcome found = cluster_.conclude();
        found.about = std::to_string(size_) + (is_configured_ ? " configured" : " changing") +
                      " members in a " + (is_full_mesh_ ? "full" : "partial") + " mesh" +
                      (has_disks_ ? ", with disks" : "");
        found.operations = history_.operations.size();
        return found;
    }

private:
    /// Each node dials an earlier one, so the others stay connected when the last node leaves.
    void add_machine() {
        causal_machine& made = cluster_.add();
        made.options = scenario_options("causal", node_id(cluster_.size()));
        made.options.tuning.causal = delivery_;
        made.options.tuning.gc.interval = 250ms;
        made.options.directory = has_disks_ ? "/data" : "";
        made.options.life.handover_max = 100ms;
        made.options.tuning.delta.frames.frame_bytes_max = frame_bytes_;
        made.options.tuning.store.key_bytes_max = made.options.tuning.delta.frames.key_bytes_max = 64;
        const std::uint64_t parent = 1 + random_.below(std::max<std::uint64_t>(made.options.id - 1, 1));
        for (node_id other = 1; other <= size_; ++other) {
            if (other < made.options.id && (is_full_mesh_ || other == parent || random_.below(4) == 0)) {
                made.options.peers.push_back(test_cluster::address_of(other));
                if (is_configured_) {
                    // A node that names no peers does not wait for any when it loads.
                    cluster_[other].options.peers.push_back(test_cluster::address_of(made.options.id));
                }
            }
            if (is_configured_) {
                made.options.members.push_back(other);
            }
        }
        made.serve = [this, &made](replication::node&) {
            return serve(made);
        };
    }

    [[nodiscard]] net::task<> serve(causal_machine& own) {
        own.witness = std::make_shared<causal_witness>(history_, own.options.id);
        own.service = &own->open_causal(own.witness);
        co_await net::when_any(own->run(), own.forgets.run(&own.machine(), own.get()));
    }

    void publish_under_faults() {
        const std::uint64_t pause_max_us = random_.between(5'000, 60'000);
        const net::nanoseconds joins_at = std::chrono::milliseconds(random_.below(causal_faulty / 1ms));
        const bool has_orderly_stops = random_.below(4) == 0;
        while (world_.elapsed() < causal_faulty && !cluster_.has_failed()) {
            world_.run_for(std::chrono::microseconds(random_.between(1, pause_max_us)));
            publish(cluster_.any(random_));
            if (cluster_.size() < size_ && world_.elapsed() >= joins_at) {
                add_machine();
            }
            if (has_orderly_stops && random_.below(50) == 0) {
                world_.stop(cluster_.any(random_).machine());
            } else if (has_orderly_stops) {
                world_.start(cluster_.any(random_).machine());
            }
        }
    }

    /// Returns false if the operation was refused.
    bool publish(const causal_machine& on) {
        if (!on.is_running()) {
            return false;
        }
        causal_request request{static_cast<causal_request::action>(random_.below(3)),
                               static_cast<std::int64_t>(random_.below(12)),
                               {}};
        // A client that has just visited another node.
        if (const causal_machine& visited = cluster_.any(random_);
            visited.is_running() && random_.below(4) == 0) {
            request.after = visited.witness->seen();
        }
        causal_witness& witness = *on.witness;
        try {
            const auto result = on.service->publish(witness.record(request), request.after);
            ++witness.unsettled;
            if ((result.is_ok()) != history_.requests.back().is_settled) {
                history_.blame(on.options.id, "answered publish() with the opposite of what it did");
            }
            return true;
        } catch (const std::system_error& e) {
            using enum replication::errc;
            if (e.code() != limit_exceeded && e.code() != overloaded && e.code() != stopping &&
                e.code() != fenced) {
                history_.blame(on.options.id, std::string("refused an operation: ") + e.what());
            }
            return false;
        }
    }

    /// Checks that the nodes converge, and that each of them can still publish.
    void recover() {
        if (!is_configured_ && random_.below(2) == 0) {
            leaver_ = &cluster_.nodes().back();
            world_.kill(leaver_->machine());
        }
        converge();
        for (const causal_machine& each : cluster_) {
            if (!cluster_.has_failed() && &each != leaver_ && !publish(each) &&
                delivery_.queue_bytes_max > 10'000) {
                history_.blame(each.options.id, "refuses operations after all faults have ended");
            }
        }
        converge();
        if (has_disks_ && !cluster_.has_failed()) {
            restart_all();
        }
        for (const causal_machine& each : cluster_) {
            if (each.is_running() && !each.witness->judge_values().empty()) {
                history_.blame(each.options.id, each.witness->judge_values());
            }
        }
    }

    /// Precondition: all operations are stable, and therefore on all disks.
    void restart_all() {
        const crdt::version_vector before = cluster_[1].witness->seen();
        cluster_.black_out();
        converge();
        if (!before.leq(cluster_[1].witness->seen())) {
            cluster_.blame("a restart of all nodes has lost stable operations");
        }
    }

    void converge() {
        cluster_.blame(cluster_.repeat(causal_healing_max, [this] {
            for (causal_machine& each : cluster_) {
                maintain(each);
            }
            world_.run_for(100ms);
            return find_unfinished();
        }));
    }

    /// Does an operator's work.
    void maintain(causal_machine& each) {
        if (&each == leaver_) {
            return;
        }
        cluster_.revive(each);
        if (each.is_running() && leaver_ != nullptr) {
            each.forgets.request(leaver_->options.id);
        }
    }

    [[nodiscard]] std::string find_unfinished() const {
        for (const causal_machine& each : cluster_) {
            if (&each == leaver_) {
                continue;
            }
            const std::string node = "node " + std::to_string(each.options.id);
            if (!each.is_running() || each->is_loading() || each->admin().is_fenced()) {
                return node + " has not opened";
            }
            const causal_witness& witness = *each.witness;
            const causal::causal_status status = each.service->status();
            if (witness.seen() != cluster_[1].witness->seen()) {
                return node + " and node 1 have delivered different operations";
            }
            if (witness.unsettled != 0 || status.queue.operations > 0) {
                return node + " still has operations that wait";
            }
            // The nodes have delivered the same, so an operation that waits must lack a dependency on all of them.
            if (status.pending.operations > witness.count_orphans()) {
                return node + " holds back operations whose dependencies it has";
            }
            if (each.service->stable() != witness.seen() || !witness.is_compacted()) {
                return node + " has operations that do not become stable";
            }
            if (status.counters.handler_failures + status.counters.states_failed > 0) {
                return node + " could not apply an operation or a state";
            }
        }
        return {};
    }

    net::sim::random_source random_;
    const std::size_t size_;
    /// If the members are configured, no node starts without its peers. Otherwise the last one joins late.
    const bool is_configured_;
    const bool is_full_mesh_;
    const bool has_disks_;
    const std::uint32_t frame_bytes_;
    causal::causal_options delivery_;
    causal_history history_{[this](const std::string& wrong) { cluster_.blame(wrong); }};
    const causal_machine* leaver_ = nullptr;
    scenario_cluster<causal_machine> cluster_;
    net::sim::world& world_ = cluster_.world;
};

} // namespace

net::sim::outcome run_causal(const net::sim::run_options& options) {
    return causal_cluster(options).run();
}

} // namespace phoenix::simulation
