// Clients on all nodes increment counters in a keyspace, and wait for a majority. Meanwhile, networks, processes and
// clocks fail, nodes join, and nodes are removed while they are down. One of them never returns.
//
// Each write adds 1 to a digit of its own in a counter, in base 4. So a counter shows which writes it contains, and
// whether one was applied twice. The promise for an acknowledged write is judged throughout the run: its copies, plus
// the processes that ended with it since it was last on a majority of replicas, are always at least a majority.
#include <phoenix/net/sim/random.hpp>

#include "forgetter.hpp"
#include "placed_machine.hpp"
#include "scenarios.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <string>
#include <vector>

namespace phoenix::simulation {

using namespace std::chrono_literals;

namespace {

constexpr net::nanoseconds placement_faulty = 8s;
/// Longer than any recovery: nodes need up to 10 s to load, and 30 s to give up on the batches of a broken transfer.
constexpr net::nanoseconds placement_healing_max = 60s;
constexpr std::size_t placed_keys = 24;
constexpr std::size_t digits_per_key = 30;

struct placed_write {
    /// `unknown` until the result has arrived.
    replication::outcome outcome = replication::outcome::unknown;
    bool is_acknowledged = false;
    /// The processes that ended with this write since it was last on a majority of replicas.
    std::size_t crashes = 0;
};

[[nodiscard]] std::int64_t digit_of(std::int64_t value, std::size_t digit) noexcept {
    return (value >> (2 * digit)) & 3;
}

[[nodiscard]] std::string placed_key(std::size_t key) {
    return "key:" + std::to_string(key);
}

[[nodiscard]] std::string describe_write(std::size_t key, std::size_t digit) {
    return "write " + std::to_string(digit) + " of " + placed_key(key);
}

class placement_cluster {
public:
    explicit placement_cluster(const net::sim::run_options& options)
        : random_(options.seed, "placement scenario"), initial_members_(random_.between(3, 5)),
          keeps_members_(random_.below(3) == 0),
          size_(initial_members_ + (keeps_members_ ? 1 : random_.between(1, 3))),
          layout_{"placed", static_cast<std::uint32_t>(random_.between(1, 8)),
                  random_.below(2) == 0 ? 3 : static_cast<std::uint32_t>(random_.between(2, 4))},
          has_small_frames_(random_.below(2) == 0),
          cluster_(options.seed, options.adjusted(draw_plan(options.seed)), options.journal) {
        while (cluster_.size() < initial_members_) {
            add_machine();
        }
    }

    [[nodiscard]] net::sim::outcome run() {
        use_under_faults();
        world_.calm();
        // Connections that the faults have broken silently take this long to be noticed.
        world_.run_for(7s);
        converge();
        // All nodes must be able to write again, and these writes must spread, too.
        is_calm_ = true;
        for (placed_machine& each : cluster_) {
            submit(each);
        }
        world_.run_for(1s);
        converge();
        net::sim::outcome found = cluster_.conclude();
        found.about = std::to_string(initial_members_) + " to " + std::to_string(size_) + " nodes, " +
                      std::to_string(layout_.shards) + " shards with factor " +
                      std::to_string(layout_.factor) + (keeps_members_ ? ", no crashes" : "");
        found.operations = acknowledged_;
        return found;
    }

private:
    [[nodiscard]] net::sim::plan draw_plan(std::uint64_t seed) {
        net::sim::plan plan = net::sim::plan::drawn_from(seed, placement_faulty);
        plan.faults.down_max = static_cast<std::uint32_t>(random_.between(1, 2));
        if (keeps_members_) {
            plan.faults.kills = plan.faults.power_losses = {};
        }
        return plan;
    }

    [[nodiscard]] std::size_t majority() const noexcept { return layout_.factor / 2 + 1; }

    void add_machine() {
        placed_machine& made = cluster_.add(node_id(cluster_.size() + 1), initial_members_);
        made.layout = layout_;
        made.options.tuning.keyspaces.moves_max = random_.between(1, 4);
        made.options.tuning.keyspaces.requests_max = random_.between(1, 16);
        made.options.tuning.keyspaces.load_timeout = std::chrono::milliseconds(random_.below(2'000));
        made.options.life.handover_max = 100ms;
        made.options.repair.interval = 2s;
        if (has_small_frames_) {
            made.options.tuning.delta.frames.frame_bytes_max = 2048;
            made.options.tuning.store.key_bytes_max = made.options.tuning.delta.frames.key_bytes_max = 64;
            made.options.tuning.keyspaces.log_bytes_max = 0;
        }
        if (keeps_members_) {
            made.options.tuning.loading.links_max = made.options.tuning.loading.links_max_beside_open = 1h;
        }
        made.spawn_clients = [this, &made](net::scope& children) {
            children.spawn(forgetters_[made.options.id].run(&made.machine(), made.get()));
        };
        made.on_end = [this, &made] {
            count_crash(made);
        };
    }

    // --- The workload.

    void use_under_faults() {
        const std::uint64_t pause_max_us = random_.between(20'000, 80'000);
        const bool has_orderly_stops = !keeps_members_ && random_.below(4) == 0;
        while (world_.elapsed() < placement_faulty && !cluster_.has_failed()) {
            world_.run_for(std::chrono::microseconds(random_.between(1, pause_max_us)));
            judge_copies();
            submit(cluster_.any(random_));
            if (cluster_.size() < size_ && random_.below(40) == 0) {
                add_machine();
            }
            if (!keeps_members_) {
                remove_members(has_orderly_stops);
            }
        }
        while (cluster_.size() < size_) {
            add_machine();
        }
    }

    void remove_members(bool has_orderly_stops) {
        if (leaver_ == nullptr && random_.below(150) == 0) {
            leaver_ = &cluster_.any(random_);
            world_.kill(leaver_->machine());
        }
        // The member lists then differ. Running nodes are spared, or two sides of a partition could ban each other.
        const placed_machine& by = cluster_.any(random_);
        if (const placed_machine& gone = cluster_.any(random_); by.is_running() && !gone.is_running()) {
            forgetters_[by.options.id].request(gone.options.id);
        }
        if (placed_machine& chosen = cluster_.any(random_); has_orderly_stops && &chosen != leaver_) {
            random_.below(50) == 0 ? world_.stop(chosen.machine()) : world_.start(chosen.machine());
        }
    }

    void submit(placed_machine& on) {
        const std::size_t key = random_.below(placed_keys);
        if (!on.is_running() || cluster_.has_failed()) {
            return;
        }
        const net::nanoseconds timeout =
            is_calm_ ? 10s : std::chrono::milliseconds(random_.between(5, 1'000));
        if (!is_calm_ && random_.below(4) == 0) {
            on.machine().here().spawn(read(&*on.placed, key, timeout));
        } else if (writes_[key].size() < digits_per_key) {
            writes_[key].emplace_back();
            on.machine().here().spawn(write(&*on.placed, key, writes_[key].size() - 1, timeout));
        }
    }

    [[nodiscard]] net::task<> write(placed_service* on, std::size_t key, std::size_t digit,
                                    net::nanoseconds timeout) {
        const bool must_succeed = is_calm_ && cluster_.size() - (leaver_ != nullptr ? 1 : 0) >= majority();
        const std::int64_t amount = std::int64_t{1} << (2 * digit);
        const replication::result<replication::acknowledgements> result = co_await on->space.update(
            on->increment, placed_key(key), amount,
            replication::call_options(replication::consistency_level::majority, timeout));
        writes_[key][digit].outcome = result.outcome;
        writes_[key][digit].is_acknowledged = static_cast<bool>(result);
        acknowledged_ += result ? 1 : 0;
        if (result && world_.keeps_journal()) {
            world_.note(describe_write(key, digit) + " in shard " +
                        std::to_string(on->space.shard_of(placed_key(key))) + ": " + to_string(result.value));
        } else if (!result && must_succeed) {
            cluster_.blame("a write fails after all faults have ended: " + result.reason);
        }
    }

    [[nodiscard]] net::task<> read(placed_service* on, std::size_t key, net::nanoseconds timeout) {
        const std::vector<placed_write> before = writes_[key];
        const auto result = co_await on->space.read<crdt::pn_counter>(
            placed_key(key), replication::call_options(replication::consistency_level::majority, timeout));
        for (std::size_t digit = 0; result && keeps_members_ && digit < before.size(); ++digit) {
            if (before[digit].is_acknowledged && digit_of(result.value.value(), digit) == 0) {
                cluster_.blame("a majority read misses the acknowledged " + describe_write(key, digit));
            }
        }
    }

    // --- The judge.

    [[nodiscard]] static std::int64_t value_at(const placed_machine& each, std::size_t key) {
        const auto* const found =
            each.is_running() ? each.placed->space.find_here<crdt::pn_counter>(placed_key(key)) : nullptr;
        return found != nullptr ? found->value() : 0;
    }

    [[nodiscard]] static replication::shard_status status_at(const placed_machine& each, std::size_t key) {
        return each.placed->space.status(each.placed->space.shard_of(placed_key(key)));
    }

    void count_crash(const placed_machine& ended) {
        for (std::size_t key = 0; key < placed_keys; ++key) {
            const std::int64_t value = value_at(ended, key);
            for (std::size_t digit = 0; digit < writes_[key].size(); ++digit) {
                writes_[key][digit].crashes += digit_of(value, digit) != 0 ? 1 : 0;
            }
        }
    }

    void judge_copies() {
        for (std::size_t key = 0; key < placed_keys; ++key) {
            std::array<std::size_t, digits_per_key> copies{};
            std::array<std::size_t, digits_per_key> held{};
            for (const placed_machine& each : cluster_) {
                const std::int64_t value = value_at(each, key);
                const bool holds =
                    value != 0 && status_at(each, key).role == replication::shard_role::holding;
                for (std::size_t digit = 0; value != 0 && digit < digits_per_key; ++digit) {
                    if (digit_of(value, digit) > 1) {
                        cluster_.blame(describe_write(key, digit) + " was applied twice");
                    }
                    copies[digit] += digit_of(value, digit) != 0 ? 1 : 0;
                    held[digit] += digit_of(value, digit) != 0 && holds ? 1 : 0;
                }
            }
            for (std::size_t digit = 0; digit < writes_[key].size(); ++digit) {
                placed_write& each = writes_[key][digit];
                each.crashes = held[digit] >= majority() ? 0 : each.crashes;
                if (each.is_acknowledged && copies[digit] + each.crashes < majority()) {
                    cluster_.blame("the acknowledged " + describe_write(key, digit) + " has too few copies");
                } else if (each.outcome == replication::outcome::rejected && copies[digit] > 0) {
                    cluster_.blame("the rejected " + describe_write(key, digit) + " was applied");
                }
            }
        }
    }

    void converge() {
        cluster_.blame(cluster_.repeat(placement_healing_max, [this] {
            std::ranges::for_each(cluster_, [this](const placed_machine& each) { maintain(each); });
            accept_losses();
            world_.run_for(100ms);
            judge_copies();
            return find_unfinished();
        }));
    }

    /// Does an operator's work.
    void maintain(const placed_machine& each) {
        if (&each == leaver_) {
            return;
        }
        if (each.is_running() && !each->admin().is_fenced() && leaver_ != nullptr) {
            forgetters_[each.options.id].request(leaver_->options.id);
            each->admin().stop_dialling(leaver_->address());
        }
        cluster_.revive(each);
    }

    /// Follows the advice for a shard that has lost all copies. maintain() starts the node again.
    void accept_losses() {
        for (const placed_machine& each : cluster_) {
            for (std::uint32_t shard = 0; each.is_running() && shard < layout_.shards; ++shard) {
                const node_id named = each.placed->space.status(shard).lost_with;
                if (named != 0 && named != each.options.id) {
                    world_.kill(cluster_[named].machine());
                    world_.run_for(100ms);
                    forgetters_[each.options.id].request(named);
                    world_.run_for(1s);
                    return;
                }
            }
        }
    }

    [[nodiscard]] std::string find_unfinished() const {
        std::vector<const placed_machine*> members;
        for (const placed_machine& each : cluster_) {
            if (&each == leaver_) {
                continue;
            }
            if (!each.is_running() || each->admin().is_fenced() || each->admin().is_banned() ||
                !each.placed->space.status().is_settled()) {
                return "node " + std::to_string(each.options.id) + " does not settle";
            }
            members.push_back(&each);
        }
        for (std::size_t key = 0; key < placed_keys; ++key) {
            const std::vector<node_id> replicas = status_at(*members.front(), key).replicas;
            if (replicas.size() != std::min<std::size_t>(layout_.factor, members.size())) {
                return placed_key(key) + " has the wrong number of replicas";
            }
            for (const placed_machine* const each : members) {
                const std::string node = "node " + std::to_string(each->options.id);
                if (!std::ranges::binary_search(replicas, each->options.id)) {
                    if (status_at(*each, key).role != replication::shard_role::none ||
                        value_at(*each, key) != 0) {
                        return node + " has not freed its copy of " + placed_key(key);
                    }
                } else if (value_at(*each, key) != value_at(cluster_[replicas.front()], key)) {
                    return node + " differs from another holder in " + placed_key(key);
                }
            }
        }
        return {};
    }

    net::sim::random_source random_;
    const std::size_t initial_members_;
    /// If true, no process ends, no member is removed, and no node loads after a timeout. Majority reads are judged
    /// then.
    const bool keeps_members_;
    const std::size_t size_;
    const replication::keyspace_options layout_;
    const bool has_small_frames_;
    std::array<std::vector<placed_write>, placed_keys> writes_;
    std::uint64_t acknowledged_ = 0;
    bool is_calm_ = false;
    std::map<node_id, forgetter> forgetters_;
    const placed_machine* leaver_ = nullptr;
    scenario_cluster<placed_machine> cluster_;
    net::sim::world& world_ = cluster_.world;
};

} // namespace

net::sim::outcome run_placement(const net::sim::run_options& options) {
    return placement_cluster(options).run();
}

} // namespace phoenix::simulation
