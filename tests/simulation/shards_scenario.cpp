// Shards move between nodes with disks, while clients add, remove, count and set deadlines (shards_ledger.hpp). Nodes
// join, leave, are removed while they are cut off, and return. One may be lost with its disk. Networks, disks and clocks
// fail, and all machines lose power at once, preferably while a shard moves. The member list is Raft-managed, gossiped
// or configured.
//
// In the end, the replicas must be equal, former copies must be freed, and removed and expired objects must be
// collected. No durable write may be lost, nothing removed may return, and no increment may count twice. All of this
// must hold again after a last loss of power.
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/node_status.hpp>

#include "scenarios.hpp"
#include "shards_ledger.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <deque>
#include <map>
#include <string>
#include <vector>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

constexpr net::nanoseconds shards_faulty_time = 12s;
constexpr net::nanoseconds shards_healing_max = 60s;
constexpr std::size_t shards_founders = 3;

enum class list_kind : std::uint8_t { raft, gossiped, configured };

enum class machine_stage : std::uint8_t {
    member,
    leaving,
    left,
    away, ///< cut off, and to be removed for now
    lost, ///< off for ever, and to be removed for good
};

struct shard_machine : placed_machine {
    using placed_machine::placed_machine;

    [[nodiscard]] bool is_wanted() const noexcept {
        return stage != machine_stage::left && stage != machine_stage::lost;
    }

    machine_stage stage = machine_stage::member;
    /// True if a request has succeeded since the faults ended.
    bool has_recovered = false;
};

class moving_cluster {
public:
    explicit moving_cluster(const net::sim::run_options& options)
        : random_(options.seed, "shards scenario"), list_(options.seed % 2 == 1   ? list_kind::raft
                                                          : options.seed % 8 == 0 ? list_kind::configured
                                                                                  : list_kind::gossiped),
          size_(random_.between(4, 6)), layout_{.name = "placed",
                                                .shards = static_cast<std::uint32_t>(random_.between(1, 4)),
                                                .factor = static_cast<std::uint32_t>(random_.between(1, 3))},
          may_lose_disk_(layout_.factor > 1 && random_.below(3) == 0), has_short_logs_(random_.below(3) == 0),
          ledger_(options.seed), world_(options.make_world(draw_plan(options.seed))) {
        while (machines_.size() < shards_founders) {
            add_machine();
        }
    }

    [[nodiscard]] net::sim::outcome run() {
        while (world_.elapsed() < shards_faulty_time) {
            world_.run_for(std::chrono::milliseconds(random_.between(100, 1'200)));
            disturb();
        }
        world_.calm();
        std::string wrong = converge();
        if (wrong.empty()) {
            black_out();
            wrong = converge();
        }
        std::ranges::for_each(machines_, [this](const shard_machine& each) { count_events(each); });
        net::sim::outcome found = net::sim::conclude(world_, wrong);
        found.about = fmt::format("{} nodes in a {} list, {} shards with factor {}", machines_.size(),
                                  list_ == list_kind::raft       ? "Raft-managed"
                                  : list_ == list_kind::gossiped ? "gossiped"
                                                                 : "configured",
                                  layout_.shards, layout_.factor);
        found.operations = durable_requests_;
        found.tallies = tallies_;
        return found;
    }

private:
    [[nodiscard]] net::sim::plan draw_plan(std::uint64_t seed) {
        // Fewer random faults than usual strike in a run, so that moves and collections get done between them.
        net::sim::plan plan = net::sim::plan::drawn_from(seed, shards_faulty_time);
        net::sim::fault_plan& faults = plan.faults;
        for (net::sim::fault_rate* const each :
             {&faults.partitions, &faults.cuts, &faults.one_way_cuts, &faults.clogs, &faults.silences,
              &faults.kills, &faults.power_losses, &faults.pauses, &faults.slow_readers}) {
            each->every *= 4;
        }
        plan.restart_after = 300ms;
        plan.disk.corrupt_rate = plan.disk.misdirect_rate = 0;
        if (random_.below(4) != 0) {
            plan.disk = {.sync = std::chrono::microseconds(random_.between(200, 20'000))};
        }
        return plan;
    }

    // --- Processes.

    void add_machine() {
        shard_machine& made = machines_.emplace_back(node_id(machines_.size() + 1), shards_founders);
        made.layout = layout_;
        made.types.add<replication::counter>();
        made.types.add<shards_ledger::element_set>();
        configure(made.options);
        configure_members();
        made.on_start = [this, &made](net::scope& children) {
            children.spawn(use(made, ledger_.connect(made)));
            children.spawn(administer(made));
        };
        made.on_end = [this, &made] {
            count_events(made);
        };
        net::loop_options loop;
        loop.log.sink = nullptr;
        made.start_in(world_, loop);
    }

    void configure(replication::node_options& options) {
        options.directory = "/";
        options.durability.journal.first_segment_bytes = options.durability.journal.segment_bytes =
            16UL * 1024;
        options.durability.snapshot_after_bytes = 4096 * random_.between(1, 16);
        options.session.ping_interval = 400ms;
        options.session.silence_max = 1200ms;
        options.session.longest_pause = 500ms;
        options.delta.acks.repeat_interval = 1s;
        options.life = {.loading = {.links_max = 1s, .links_max_beside_open = 300ms}, .handover_max = 500ms};
        options.gc = {.interval = 300ms, .search_interval = 1s};
        // Repairs would hide bugs.
        options.repair = {.interval = {}, .scrub_interval = {}};
        options.updates_kept = 0;
        options.zone = layout_.shards % 2 == 0 ? "zone-" + std::to_string(options.id % 3) : "";
        options.placement.moves_max = random_.between(1, 4);
        options.placement.load_timeout = std::chrono::milliseconds(random_.below(2'000));
        if (has_short_logs_) {
            options.delta.frames.frame_bytes_max = 4096;
            options.store.key_bytes_max = options.delta.frames.key_bytes_max = 64;
            options.placement.log_bytes_max = 0;
        }
        if (list_ == list_kind::raft) {
            options.raft_members = {.address = fmt::format("10.0.0.{}:7000", std::uint64_t{options.id}),
                                    .may_vote = options.id <= shards_founders};
            options.bootstrap_expect = shards_founders;
            options.bootstrap_delay = 0s; // the founders never lose their disks
            options.raft.log.journal.segment_bytes = 16UL * 1024;
        }
    }

    /// Rewrites a configured list. Each node reads it at its next start.
    void configure_members() {
        if (list_ != list_kind::configured) {
            return;
        }
        std::vector<node_id> members;
        for (node_id id = 1; id <= std::max(machines_.size(), shards_founders); ++id) {
            if (id > machines_.size() || machines_[id - 1].is_wanted()) {
                members.push_back(id);
            }
        }
        for (shard_machine& each : machines_) {
            each.options.members = members;
        }
    }

    [[nodiscard]] net::task<> use(shard_machine& own, shards_ledger::client client) {
        using replication::consistency_level;
        while (!own.has_recovered) {
            const std::chrono::milliseconds pause(random_.below(200));
            co_await net::sleep_for(pause);
            const bool is_calm = world_.is_calm();
            const bool needs_majority = may_lose_disk_ || is_calm || random_.below(2) == 0;
            const consistency_level level =
                (needs_majority ? consistency_level::majority : consistency_level::local).durable();
            const std::chrono::milliseconds timeout(random_.between(50, 500));
            const bool is_durable = co_await ledger_.request(client, level, timeout);
            durable_requests_ += is_durable ? 1 : 0;
            own.has_recovered = is_calm && is_durable;
        }
    }

    /// Makes this node leave when it is told to, and removes the nodes that are away or lost.
    [[nodiscard]] net::task<> administer(shard_machine& own) {
        replication::member_service* const members = own.running->members();
        for (;;) {
            co_await net::sleep_for(250ms);
            if (own.stage == machine_stage::leaving) {
                const replication::result<std::uint64_t> left = co_await members->leave(2s);
                own.node->note(left ? "has left" : "has not left: " + left.reason);
                if (left) {
                    ++tallies_["leaves"];
                    own.stage = machine_stage::left;
                    world_.lose_power(*own.node);
                } else if (left.outcome == replication::outcome::rejected) {
                    own.stage = machine_stage::member;
                }
            }
            for (std::size_t index = 0; own.stage == machine_stage::member && index < machines_.size();
                 ++index) {
                const machine_stage stage = machines_[index].stage;
                if (stage != machine_stage::away && stage != machine_stage::lost) {
                    continue;
                }
                const node_id node = machines_[index].options.id;
                const auto kind = stage == machine_stage::lost ? replication::departure::with_loss
                                                               : replication::departure::for_now;
                if (members == nullptr) {
                    [[maybe_unused]] const auto removed = co_await own.running->remove_member(node, kind, 1s);
                } else {
                    [[maybe_unused]] const auto removed = co_await members->remove(node, kind, 1s);
                }
            }
        }
    }

    void count_events(const shard_machine& own) {
        if (own.running == nullptr) {
            return;
        }
        const placement::keyspace& space = own.placed->space;
        const placement::space_counters counters = space.status().counters;
        tallies_["dropped_copies"] += counters.dropped;
        tallies_["reloads"] += counters.reloads;
        tallies_["collected_objects"] += counters.collected_objects;
        tallies_["expired_objects"] += counters.expired_objects;
        for (std::uint32_t shard = 0; shard < layout_.shards; ++shard) {
            tallies_["folded_objects"] += space.status(shard).gc.folded_objects;
        }
    }

    // --- Events.

    [[nodiscard]] std::size_t count(machine_stage stage) const {
        return static_cast<std::size_t>(std::ranges::count(machines_, stage, &shard_machine::stage));
    }

    /// A Raft-managed list must exist first, since it can be founded only with all members.
    [[nodiscard]] bool can_lose(const shard_machine& own) const {
        return may_lose_disk_ && count(machine_stage::lost) == 0 && own.options.id > shards_founders &&
               own.running != nullptr &&
               (list_ != list_kind::raft || own.running->members()->status().number != 0);
    }

    void disturb() {
        shard_machine& chosen = machines_[random_.below(machines_.size())];
        const bool can_go = chosen.stage == machine_stage::member && count(machine_stage::member) > 2;
        const std::uint64_t event = random_.below(12);
        if (chosen.stage == machine_stage::left) {
            chosen.stage = machine_stage::member;
        } else if (event < 3 && machines_.size() < size_) {
            add_machine();
        } else if (event < 6 && can_go && list_ == list_kind::raft && chosen.options.id != 1) {
            chosen.stage = machine_stage::leaving;
        } else if (event < 9 && can_go && count(machine_stage::away) == 0) {
            send_away(chosen);
        } else if (event < 10 && can_go && can_lose(chosen)) {
            ++tallies_["lost_disks"];
            chosen.stage = machine_stage::lost;
            world_.lose_power(*chosen.node);
            configure_members();
        } else if (event >= 10) {
            event == 10 ? world_.stop(*chosen.node) : world_.lose_power(*chosen.node);
            world_.run_for(100ms);
        }
        attend();
        if (random_.below(6) == 0) {
            static_cast<void>(world_.run_until([this] { return is_moving(); }, 500ms));
            world_.run_for(std::chrono::milliseconds(random_.below(200)));
            tallies_["blackouts_during_moves"] += is_moving() ? 1 : 0;
            black_out();
        }
    }

    [[nodiscard]] bool is_moving() const {
        return std::ranges::any_of(machines_, [](const shard_machine& each) {
            return each.running != nullptr && !each.running->is_loading() &&
                   each.placed->space.status().leaving > 0;
        });
    }

    /// Isolates a node, whose clients go on.
    void send_away(shard_machine& own) {
        own.stage = machine_stage::away;
        world_.isolate(*own.node);
        world_.after(std::chrono::milliseconds(random_.between(1'500, 6'000)), [this, &own] {
            own.stage = machine_stage::member;
            world_.rejoin(*own.node);
        });
    }

    void black_out() {
        for (const shard_machine& each : machines_) {
            world_.lose_power(*each.node);
        }
        world_.run_for(50ms);
        attend();
    }

    /// Does an operator's work: starts the nodes that are down, and restarts some that need it.
    void attend() {
        for (const shard_machine& each : machines_) {
            if (each.running != nullptr && needs_restart(each) && random_.below(2) == 0) {
                world_.kill(*each.node);
            }
            if (each.is_wanted()) {
                world_.start(*each.node);
            }
        }
    }

    [[nodiscard]] static bool needs_restart(const shard_machine& own) {
        const replication::node_status status = own.running->brief_status();
        return status.is_fenced || (status.durability && status.durability->needs_restart) ||
               own.running->options().members != own.options.members;
    }

    // --- The judge.

    /// Waits until all work is done. Returns an error, or an empty string.
    [[nodiscard]] std::string converge() {
        const net::nanoseconds deadline = world_.elapsed() + shards_healing_max;
        std::string wrong = "not judged yet";
        while (!wrong.empty() && world_.elapsed() < deadline) {
            attend();
            world_.run_for(250ms);
            if (const std::string before = std::exchange(wrong, find_unfinished()); wrong != before) {
                world_.note(wrong.empty() ? "all shards have settled" : wrong);
            }
        }
        for (const shard_machine& each : machines_) {
            if (wrong.empty() && each.is_wanted()) {
                wrong = ledger_.judge(each.placed->space);
            }
        }
        std::ranges::for_each(machines_, [this](const shard_machine& each) { note_copies(each); });
        return wrong;
    }

    [[nodiscard]] std::string find_unfinished() const {
        std::vector<placement::keyspace*> members;
        for (const shard_machine& each : machines_) {
            if (!each.is_wanted()) {
                continue;
            }
            const std::string node = "node " + std::to_string(each.options.id);
            if (each.running == nullptr || each.stage != machine_stage::member || needs_restart(each)) {
                return node + " is neither a running member, nor has it left";
            }
            if (!each.placed->space.status().is_settled()) {
                return node + " does not settle";
            }
            if (!each.has_recovered) {
                return node + " cannot write";
            }
            members.push_back(&each.placed->space);
        }
        return ledger_.find_unfinished(members);
    }

    void note_copies(const shard_machine& own) const {
        for (std::uint32_t shard = 0; own.running != nullptr && shard < layout_.shards; ++shard) {
            const placement::shard_status status = own.placed->space.status(shard);
            own.node->note(
                fmt::format("shard {}: role {}, replicas {}, {} objects, collection waits for node {}", shard,
                            static_cast<int>(status.role),
                            std::vector<std::uint64_t>(status.replicas.begin(), status.replicas.end()),
                            status.objects, std::uint64_t{status.gc.blocked_by}));
        }
    }

    net::sim::random_source random_;
    const list_kind list_;
    const std::size_t size_;
    const placement::space_options layout_;
    /// If true, all requests wait for a majority.
    const bool may_lose_disk_;
    const bool has_short_logs_;
    shards_ledger ledger_;
    std::uint64_t durable_requests_ = 0;
    std::map<std::string, std::uint64_t> tallies_;
    std::deque<shard_machine> machines_;
    // Destroyed first, since its tasks use the other members.
    net::sim::world world_;
};

} // namespace

net::sim::outcome run_shards(const net::sim::run_options& options) {
    return moving_cluster(options).run();
}

} // namespace phoenix::simulation
