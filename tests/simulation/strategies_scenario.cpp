// Two to five nodes keep writing the fields of one agent, one field for each conflict strategy. Their pauses range from
// none to 100 ms. Between the bursts of writes and during them, the network splits and heals, and nodes restart.
//
// A model (strategies_models.hpp) judges a read after each write. In the end, all nodes must read the same values, with
// all confirmed writes in them.
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>

#include "scenario_nodes.hpp"
#include "scenarios.hpp"
#include "strategies_models.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <map>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

class strategies_run {
public:
    explicit strategies_run(const net::sim::run_options& options)
        : random_(options.seed, "strategies"), nodes_(random_.between(2, strategy_writers_max)),
          is_persistent_(random_.below(2) == 0), is_on_all_nodes_(random_.below(2) == 0),
          has_faults_(!options.without_faults),
          cluster_(options.seed, options.adjusted(draw_plan()), options.journal) {
        for (std::size_t index = 0; index < nodes_; ++index) {
            add_machine(index);
        }
    }

    [[nodiscard]] net::sim::outcome run() {
        cluster_.world.run_for(2s);
        for (std::uint64_t rounds = random_.between(3, 6); rounds > 0; --rounds) {
            play_round();
        }
        cluster_.heal();
        converge();
        std::string failure;
        for (const auto& [field, reason] : violations_) {
            failure += (failure.empty() ? "" : "; ") + field + ": " + reason;
        }
        net::sim::outcome found = net::sim::conclude(cluster_.world, failure);
        found.about = std::to_string(nodes_) + " nodes" + (is_persistent_ ? ", persistent" : "") +
                      (is_on_all_nodes_ ? ", on all nodes" : "");
        found.tallies = confirmed_;
        return found;
    }

private:
    [[nodiscard]] net::sim::plan draw_plan() {
        net::sim::plan plan;
        plan.latency = std::chrono::microseconds(random_.between(20, 3'000));
        plan.jitter = plan.latency;
        plan.tail_rate = 20'000;
        return plan;
    }

    // --- Processes.

    [[nodiscard]] replication::node_options options_of(std::size_t index) const {
        replication::node_options options =
            scenario_options("strategies", node_id(index + 1), test_cluster::addresses(nodes_));
        for (node_id id = 1; id <= nodes_; ++id) {
            options.members.push_back(id);
        }
        options.directory = "/";
        options.field_shards = 1;
        options.tuning.durability.journal.segment_bytes = options.tuning.raft.log.journal.segment_bytes =
            64UL * 1024;
        options.tuning.gc.interval = 100ms;
        return options;
    }

    void add_machine(std::size_t index) {
        namespace agents = replication::agents;
        test_node& own = cluster_.add();
        own.options = options_of(index);
        own.declare = [this](agents::schema& kinds) {
            const agents::policy tier = is_persistent_ ? agents::policy::persistent : agents::policy::crdt;
            kinds = strategy_schema(is_on_all_nodes_ ? tier.on_all_nodes() : tier);
        };
        own.serve = [this, index](replication::node& self) {
            return net::with_scope(&strategies_run::serve, this, strategy_client{self, index, random_});
        };
    }

    static net::task<> serve(net::scope& children, strategies_run* all, strategy_client client) {
        children.spawn(client.node.run());
        for (const auto& each : all->models_) {
            children.spawn(all->use(each.get(), client));
        }
        co_await children.join();
    }

    net::task<> use(strategy_model* model, strategy_client client) {
        std::uint64_t& steps = steps_[{model, client.writer}];
        try {
            while (!is_final_) {
                if (steps >= steps_allowed_) {
                    co_await net::sleep_for(10ms);
                    continue;
                }
                ++steps;
                const bool is_confirmed = co_await model->write(client);
                confirmed_[model->name()] += is_confirmed ? 1 : 0;
                co_await model->judge(client, false);
                co_await net::sleep_for(net::nanoseconds(random_.between(0, pause_max_.count())));
            }
            for (;;) {
                const std::string shown = co_await model->judge(client, is_settled_);
                shown_[model][client.writer] = shown;
                co_await net::sleep_for(250ms);
            }
        } catch (const std::logic_error& e) {
            violations_.emplace(model->name(), e.what());
        }
    }

    // --- Events.

    void play_round() {
        constexpr std::array<net::nanoseconds, 5> pauses{0ms, 100us, 1ms, 10ms, 100ms};
        pause_max_ = pauses[random_.below(pauses.size())];
        const std::uint64_t steps = random_.between(1, 15);
        steps_allowed_ += steps;
        const net::nanoseconds length = 20ms + pause_max_ * steps;
        const net::nanoseconds before_fault(random_.between(0, length.count()) * random_.below(2));
        cluster_.world.run_for(before_fault);
        if (has_faults_) {
            disturb();
        }
        cluster_.world.run_for(length - before_fault + std::chrono::milliseconds(random_.between(0, 2'000)));
    }

    void disturb() {
        const std::uint64_t choice = random_.below(4);
        if (choice == 0) {
            // Only a persistent field promises to survive a power failure.
            cluster_.restart_at_once(cluster_.any(random_), is_persistent_ ? net::sim::ending::lost_power
                                                                           : net::sim::ending::stopped);
        } else if (choice == 1) {
            cluster_.heal();
        } else {
            split();
        }
    }

    /// Divides the nodes into up to three sides.
    void split() {
        cluster_.heal();
        std::vector<std::uint64_t> sides;
        for (std::size_t one = 0; one < nodes_; ++one) {
            sides.push_back(random_.below(3));
            for (std::size_t other = 0; other < one; ++other) {
                if (sides[one] != sides[other]) {
                    cluster_.cut_link(one + 1, other + 1);
                }
            }
        }
    }

    /// Returns a field that the nodes read differently; null if there is none.
    [[nodiscard]] const strategy_model* divergent() {
        for (const auto& each : models_) {
            const auto& shown = shown_[each.get()];
            if (!violations_.contains(each->name()) &&
                (shown[0].empty() ||
                 std::ranges::count(shown, shown[0]) != static_cast<std::ptrdiff_t>(nodes_))) {
                return each.get();
            }
        }
        return nullptr;
    }

    void converge() {
        is_final_ = true;
        cluster_.world.calm();
        // Equal values do not prove that all writes have arrived, so the final reads come later.
        cluster_.world.run_for(20s);
        is_settled_ = true;
        shown_.clear();
        cluster_.world.run_for(1s);
        if (const strategy_model* const field = divergent()) {
            violations_.emplace(field->name(), "the nodes read different values, 20 s after the last fault");
        }
    }

    net::sim::random_source random_;
    const std::size_t nodes_;
    const bool is_persistent_;
    const bool is_on_all_nodes_;
    const bool has_faults_;
    const std::vector<std::unique_ptr<strategy_model>> models_ = strategy_models();
    net::nanoseconds pause_max_{};
    /// The number of writes that each writer may have begun, and has begun, of each field.
    std::uint64_t steps_allowed_ = 0;
    std::map<std::pair<const strategy_model*, std::size_t>, std::uint64_t> steps_;
    bool is_final_ = false;
    bool is_settled_ = false;
    std::map<const strategy_model*, std::array<std::string, strategy_writers_max>> shown_;
    /// By field.
    std::map<std::string, std::uint64_t> confirmed_;
    std::map<std::string, std::string> violations_;
    scenario_cluster<> cluster_;
};

} // namespace

net::sim::outcome run_strategies(const net::sim::run_options& options) {
    return strategies_run(options).run();
}

} // namespace phoenix::simulation
