// Shards move between nodes with disks, while clients write, read, list and back up (shards_ledger.hpp). Nodes
// join and leave. Two can be away at once, and return with their disk or with an empty one. A node can be removed, and
// return all the same. A file is deleted, cut or zeroed. Networks, disks and clocks fail, and all machines lose power at
// once, preferably while a shard moves. The member list is Raft-managed, gossiped or configured.
//
// Each answer must be right for its level, or an error. After the random faults, nodes keep coming and going; while a
// majority of a shard's copies is open and linked, its requests must then succeed.
//
// In the end, the replicas must be equal, former copies must be freed, and removed and expired objects must be
// collected. No durable write may be lost, nothing removed may return, and no increment may count twice. All of this
// must hold again after a last loss of power.
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/inspection.hpp>
#include <phoenix/replication/status.hpp>

#include "scenarios.hpp"
#include "shards_ledger.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

constexpr net::nanoseconds shards_faulty_time = 12s;
constexpr net::nanoseconds shards_healing_max = 60s;
constexpr std::size_t shards_founders = 3;
constexpr std::size_t shards_away_max = 2;

enum class list_kind : std::uint8_t { raft, gossiped, configured };

enum class machine_stage : std::uint8_t {
    member,
    leaving,
    left,
    away,   ///< cut off or switched off, until `returns_at`
    lost,   ///< switched off, and to be removed
    banned, ///< removed, and running with its old disk until `returns_at`
};

struct shard_machine : placed_machine {
    using placed_machine::placed_machine;

    [[nodiscard]] bool is_wanted() const noexcept {
        return stage != machine_stage::left && stage != machine_stage::lost && stage != machine_stage::banned;
    }

    machine_stage stage = machine_stage::member;
    net::nanoseconds returns_at{0};
    /// These two apply while the machine is away.
    bool is_switched_off = false;
    bool loses_disk = false;
    /// True if the operator repairs the directory before the next process starts.
    bool needs_repair = false;
    /// True if the node has begun to leave since it got its present disk.
    bool may_have_left = false;
    /// The number of checked removals of a lost machine that were refused.
    std::size_t refusals = 0;
    /// The number of its removals that have found no majority of voters since the faults ended.
    std::size_t timeouts = 0;
    /// The number of disks that the machine has lost, and the time at which it got the present one.
    std::size_t volume = 0;
    shards_ledger::moment emptied_at = 0;
    /// The shards at which the machine's client must succeed.
    std::vector<std::uint32_t> demands;
    /// True if a request has succeeded since the faults ended.
    bool has_recovered = false;
};

class moving_cluster {
public:
    explicit moving_cluster(const net::sim::run_options& options)
        : random_(options.seed, "shards scenario"), list_(options.seed % 2 == 1   ? list_kind::raft
                                                          : options.seed % 8 == 0 ? list_kind::configured
                                                                                  : list_kind::gossiped),
          size_(random_.between(4, 7)), layout_{.name = "placed",
                                                .shards = draw_shards(),
                                                .factor = static_cast<std::uint32_t>(random_.between(1, 3))},
          losses_left_(random_.below(4)), has_short_logs_(random_.below(2) == 0 && list_ != list_kind::raft),
          has_zones_(random_.below(3) == 0), has_memory_limit_(random_.below(4) == 0),
          ledger_(options.seed, layout_.factor),
          cluster_(options.seed, options.adjusted(draw_plan(options.seed)), options.journal) {
        while (cluster_.size() < shards_founders) {
            add_machine();
        }
    }

    [[nodiscard]] net::sim::outcome run() {
        while (world_.elapsed() < shards_faulty_time && ledger_.failure().empty()) {
            pass(std::chrono::milliseconds(random_.between(100, 1'000)));
            disturb();
        }
        world_.calm();
        for (int left = 2; left > 0 && ledger_.failure().empty(); --left) {
            disturb();
            pass(std::chrono::milliseconds(random_.below(300)));
            disturb();
            demand_progress();
        }
        is_healing_ = true;
        converge();
        if (ledger_.failure().empty()) {
            black_out();
            converge();
        }
        std::ranges::for_each(cluster_, [this](const shard_machine& each) { count_events(each); });
        net::sim::outcome found = net::sim::conclude(world_, ledger_.failure());
        found.about = fmt::format("{} nodes in a {} list, {} shards with factor {}", cluster_.size(),
                                  list_ == list_kind::raft       ? "Raft-managed"
                                  : list_ == list_kind::gossiped ? "gossiped"
                                                                 : "configured",
                                  layout_.shards, layout_.factor);
        found.operations = durable_requests_;
        found.tallies = tallies_;
        return found;
    }

private:
    [[nodiscard]] std::uint32_t draw_shards() {
        // With few shards, the clients meet each of them in the middle of each event.
        const std::uint64_t kind = random_.below(16);
        return static_cast<std::uint32_t>(kind == 0  ? 64
                                          : kind < 3 ? random_.between(5, 24)
                                                     : random_.between(1, 4));
    }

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
        has_failing_disks_ = random_.below(4) == 0;
        if (!has_failing_disks_) {
            plan.disk = {.sync = std::chrono::microseconds(random_.between(200, 20'000))};
        }
        return plan;
    }

    // --- Processes.

    void add_machine() {
        shard_machine& made = cluster_.add(node_id(cluster_.size() + 1), shards_founders);
        made.layout = layout_;
        made.types.add<replication::counter>();
        made.types.add<shards_ledger::element_set>();
        configure(made.options);
        configure_members();
        made.prepare = [&made, usual = made.prepare] {
            return made.needs_repair ? repair(&made) : usual();
        };
        made.spawn_clients = [this, &made](net::scope& children) {
            const shards_ledger::client client = ledger_.connect(made);
            children.spawn(use(made, client));
            children.spawn(keep_backups(made, client));
            children.spawn(administer(made));
        };
        made.on_end = [this, &made] {
            count_events(made);
            ledger_.disconnect(made);
        };
        made.emptied_at = ledger_.now();
    }

    [[nodiscard]] static net::task<> repair(shard_machine* own) {
        [[maybe_unused]] const auto found = co_await replication::repair_directory(own->options.directory);
        own->needs_repair = false;
    }

    void configure(replication::node_options& options) {
        options.directory = "/";
        options.tuning.durability.journal.first_segment_bytes =
            options.tuning.durability.journal.segment_bytes = 16UL * 1024;
        options.tuning.durability.snapshot_after_bytes = 4096 * random_.between(1, 16);
        options.tuning.session.ping_interval = 400ms;
        options.links.silence_max = 1200ms;
        options.tuning.session.longest_pause = 500ms;
        options.tuning.delta.acks.repeat_interval = 1s;
        options.tuning.loading = {.links_max = 1s, .links_max_beside_open = 300ms};
        options.life.handover_max = 500ms;
        options.tuning.gc = {.interval = 300ms, .search_interval = 1s};
        // Repairs would hide bugs.
        options.repair.interval = options.tuning.repair.scrub_interval = {};
        options.updates_kept = 0;
        options.zone = has_zones_ ? "zone-" + std::to_string(options.id % 3) : "";
        options.tuning.keyspaces.moves_max = random_.between(1, 4);
        options.tuning.keyspaces.load_timeout = std::chrono::milliseconds(random_.below(2'000));
        if (has_memory_limit_) {
            options.memory_max = 32UL << 20;
            options.gc.pinned_bytes_max = 1024;
        }
        if (has_short_logs_) {
            options.tuning.delta.frames.frame_bytes_max = 4096;
            options.tuning.store.key_bytes_max = options.tuning.delta.frames.key_bytes_max = 64;
            options.tuning.keyspaces.log_bytes_max = 0;
        }
        if (list_ == list_kind::raft) {
            options.raft_members = {.may_vote = options.id <= shards_founders};
            options.bootstrap_expect = shards_founders;
            options.bootstrap_delay = 0s; // the founders never lose their disks
            options.tuning.raft.log.journal.segment_bytes = 16UL * 1024;
        }
    }

    /// Rewrites a configured list. Each node reads it at its next start.
    void configure_members() {
        if (list_ != list_kind::configured) {
            return;
        }
        std::vector<node_id> members;
        for (node_id id = 1; id <= std::max(cluster_.size(), shards_founders); ++id) {
            if (id > cluster_.size() || cluster_[id].is_wanted()) {
                members.push_back(id);
            }
        }
        for (shard_machine& each : cluster_) {
            each.options.members = members;
        }
    }

    // --- Clients and operators.

    [[nodiscard]] net::task<> use(shard_machine& own, shards_ledger::client client) {
        using replication::consistency_level;
        while (!own.has_recovered) {
            const std::chrono::milliseconds pause(random_.below(150));
            co_await net::sleep_for(pause);
            if (own.stage == machine_stage::banned) {
                continue;
            }
            for (; !own.demands.empty(); own.demands.pop_back()) {
                co_await ledger_.demand(client, own.demands.back());
            }
            const bool is_healing = is_healing_;
            const consistency_level level =
                (is_healing || random_.below(3) != 0 ? consistency_level::majority : consistency_level::local)
                    .durable();
            const std::chrono::milliseconds timeout(random_.between(50, 500));
            const bool is_done = co_await ledger_.request(client, level, timeout);
            durable_requests_ += is_done ? 1 : 0;
            own.has_recovered = is_healing && is_done;
        }
    }

    [[nodiscard]] net::task<> keep_backups(shard_machine& own, shards_ledger::client client) {
        while (!is_healing_ && own.stage != machine_stage::banned) {
            co_await net::sleep_for(50ms);
            const std::uint64_t action = random_.below(40 + 2 * layout_.shards);
            if (action == 0) {
                const bool is_done = co_await ledger_.back_up(client);
                ++tallies_[is_done ? "backups" : "refused_backups"];
            } else if (action == 1) {
                const bool is_done = co_await ledger_.list(client);
                ++tallies_[is_done ? "listings" : "refused_listings"];
            }
        }
    }

    /// Makes this node leave when it is told to, and removes the nodes that are lost.
    [[nodiscard]] net::task<> administer(shard_machine& own) {
        for (;;) {
            co_await net::sleep_for(250ms);
            if (own.stage == machine_stage::leaving) {
                co_await leave(own);
            }
            for (std::size_t index = 0; own.stage == machine_stage::member && index < cluster_.size();
                 ++index) {
                shard_machine& other = cluster_.nodes()[index];
                if (other.stage == machine_stage::lost) {
                    co_await remove_for_good(own, other);
                }
            }
        }
    }

    [[nodiscard]] net::task<> leave(shard_machine& own) {
        const replication::result<std::uint64_t> left = co_await own->admin().members()->leave(2s);
        own.note(left ? "has left" : "has not left: " + left.reason);
        if (left) {
            ++tallies_["leaves"];
            own.stage = machine_stage::left;
            world_.lose_power(own.machine());
        } else if (left.outcome == replication::outcome::rejected) {
            own.stage = machine_stage::member;
        }
    }

    [[nodiscard]] static net::task<replication::result<>>
    remove(shard_machine& own, const shard_machine& other, replication::departure kind,
           replication::removal_mode mode = replication::removal_mode::checked) {
        replication::result<> removed;
        if (replication::member_service* const members = own->admin().members()) {
            removed = co_await members->remove(other.options.id, kind, 1s, mode);
        } else {
            removed = co_await own->admin().remove_member(other.options.id, kind, 1s, mode);
        }
        own.note(fmt::format("removes node {} ({}): {} {}", other.options.id, static_cast<int>(kind),
                             removed ? "done" : "not done", removed.reason));
        co_return removed;
    }

    /// An operator accepts a loss only after several refusals. If two voters may have lost their data, and nothing else
    /// helps, the operator forces the removal at one member.
    [[nodiscard]] net::task<> remove_for_good(shard_machine& own, shard_machine& other) {
        using replication::departure;
        const bool is_forced =
            other.timeouts >= 16 && std::ranges::count_if(cluster_, [](const shard_machine& each) {
                                        return each.stage == machine_stage::lost || each.volume > 0;
                                    }) >= 2;
        other.timeouts = is_forced ? 0 : other.timeouts;
        const bool is_checked = other.refusals < 8 && !is_forced;
        const auto loss = ledger_.add_loss(other.options.id, is_checked);
        const departure kind = is_checked ? departure::for_good : departure::with_loss;
        const auto mode = is_forced ? replication::removal_mode::forced : replication::removal_mode::checked;
        const replication::result<> removed = co_await remove(own, other, kind, mode);
        other.timeouts += world_.is_calm() && removed.reason.contains("by force") ? 1 : 0;
        if (removed.outcome == replication::outcome::rejected) {
            ledger_.cancel_loss(loss);
            other.refusals += removed.reason.contains("may lose") ? 1 : 0;
        } else if (removed && other.stage == machine_stage::lost) {
            ++tallies_[is_checked ? "checked_removals" : "accepted_losses"];
            other.stage = machine_stage::banned;
            other.returns_at = world_.elapsed() + std::chrono::milliseconds(random_.between(2'000, 5'000));
        }
    }

    void count_events(const shard_machine& own) {
        if (!own.is_running()) {
            return;
        }
        const replication::keyspace& space = own.placed->space;
        const replication::keyspace_counters counters = space.status().counters;
        tallies_["dropped_copies"] += counters.dropped;
        tallies_["early_collections"] += counters.early_collections;
        tallies_["collected_objects"] += counters.collected_objects;
        tallies_["expired_objects"] += counters.expired_objects;
        for (std::uint32_t shard = 0; shard < layout_.shards; ++shard) {
            tallies_["folded_objects"] += space.status(shard).gc.folded_objects;
        }
    }

    // --- Events.

    [[nodiscard]] std::size_t count(machine_stage stage) const {
        return static_cast<std::size_t>(std::ranges::count(cluster_, stage, &shard_machine::stage));
    }

    /// A Raft-managed list must exist first, since it can be founded only with all members. Without one, a founder must
    /// keep its disk: the nodes name only the founders and their predecessors, and could all be new.
    [[nodiscard]] bool can_lose_disk(const shard_machine& own) const {
        return losses_left_ > 0 && own.options.id > (list_ == list_kind::raft ? shards_founders : 1) &&
               own.is_running() && (list_ != list_kind::raft || own->admin().members()->status().is_member);
    }

    void pass(net::nanoseconds time) {
        world_.run_for(time);
        has_opened_ = has_opened_ || std::ranges::all_of(cluster_, [](const shard_machine& each) {
                          return each.is_running() && !each->is_loading();
                      });
        for (const shard_machine& each : cluster_) {
            if (each.is_running() && each.is_wanted()) {
                ledger_.judge_copies(each.placed->space, each.emptied_at);
            }
        }
    }

    void disturb() {
        shard_machine& chosen = cluster_.any(random_);
        const bool is_member = chosen.stage == machine_stage::member;
        const bool can_go = is_member && count(machine_stage::member) > 2 && has_opened_;
        const std::size_t gone = count(machine_stage::away) + count(machine_stage::lost);
        const std::uint64_t event = random_.below(15);
        if (chosen.stage == machine_stage::left) {
            give_new_volume(chosen);
            chosen.stage = machine_stage::member;
        } else if (event % 2 == 0 && may_damage_file_ && can_go && chosen.is_running() &&
                   layout_.factor > 1) {
            damage_file(chosen);
        } else if (event < 5 && cluster_.size() < size_) {
            add_machine();
        } else if (event < 6 && can_go && list_ == list_kind::raft && chosen.options.id != 1) {
            chosen.stage = machine_stage::leaving;
            chosen.may_have_left = true;
        } else if (event < 11 && is_member && gone < shards_away_max) {
            send_away(chosen);
        } else if (event < 12 && can_go && gone < shards_away_max && can_lose_disk(chosen)) {
            --losses_left_;
            chosen.stage = machine_stage::lost;
            chosen.refusals = 0;
            world_.lose_power(chosen.machine());
            configure_members();
        } else if (event < 14 && is_member && can_lose_disk(chosen)) {
            --losses_left_;
            replace_disk(chosen);
        } else if (is_member) {
            random_.below(2) == 0 ? world_.stop(chosen.machine()) : world_.lose_power(chosen.machine());
            world_.run_for(100ms);
        }
        attend();
        if (random_.below(8) == 0) {
            static_cast<void>(world_.run_until([this] { return is_moving(); }, 500ms));
            pass(std::chrono::milliseconds(random_.below(200)));
            tallies_["blackouts_during_moves"] += is_moving() ? 1 : 0;
            black_out();
        }
    }

    [[nodiscard]] bool is_moving() const {
        return std::ranges::any_of(cluster_, [](const shard_machine& each) {
            return each.is_running() && !each->is_loading() && each.placed->space.status().leaving > 0;
        });
    }

    /// The clients of an isolated node go on.
    void send_away(shard_machine& own) {
        own.loses_disk = random_.below(3) == 0 && can_lose_disk(own);
        losses_left_ -= own.loses_disk ? 1 : 0;
        own.stage = machine_stage::away;
        own.returns_at = world_.elapsed() + std::chrono::milliseconds(random_.between(1'500, 6'000));
        own.is_switched_off = random_.below(2) == 0;
        own.is_switched_off ? world_.lose_power(own.machine()) : world_.isolate(own.machine());
        tallies_["two_away"] += count(machine_stage::away) > 1 ? 1 : 0;
    }

    void replace_disk(shard_machine& own) {
        ++tallies_["lost_disks"];
        world_.lose_power(own.machine());
        world_.run_for(10ms);
        // The disk of a banned node was given up at its removal.
        if (own.stage != machine_stage::banned) {
            static_cast<void>(ledger_.add_loss(own.options.id, false));
        }
        give_new_volume(own);
    }

    void give_new_volume(shard_machine& own) {
        own.options.directory = "/volume" + std::to_string(++own.volume);
        own.emptied_at = ledger_.now();
        own.may_have_left = false;
    }

    void damage_file(shard_machine& own) {
        ++tallies_["damaged_files"];
        may_damage_file_ = false;
        world_.stop(own.machine());
        world_.damage_any_file(own.machine(), own.options.directory);
        // A write at the level `local` may have been on this disk alone.
        static_cast<void>(ledger_.add_loss(own.options.id, false));
    }

    void bring_back(shard_machine& own) {
        if (own.stage == machine_stage::banned || own.loses_disk) {
            replace_disk(own);
        }
        if (own.stage == machine_stage::away && !own.is_switched_off) {
            world_.rejoin(own.machine());
        }
        own.stage = machine_stage::member;
        own.is_switched_off = own.loses_disk = false;
        configure_members();
    }

    void black_out() {
        cluster_.black_out();
        world_.run_for(50ms);
        attend();
    }

    /// Does an operator's work: starts the nodes that are down, and restarts some that need it.
    void attend() {
        for (shard_machine& each : cluster_) {
            if ((each.stage == machine_stage::away || each.stage == machine_stage::banned) &&
                each.returns_at <= world_.elapsed()) {
                bring_back(each);
            }
            // The node has left, but has crashed before it could tell.
            if (each.is_running() && each.may_have_left && each->admin().is_banned() &&
                (each.stage == machine_stage::member || each.stage == machine_stage::leaving)) {
                each.stage = machine_stage::left;
                world_.lose_power(each.machine());
            }
            if (each.is_running() && needs_restart(each) && random_.below(2) == 0) {
                world_.kill(each.machine());
            }
            // A configured list lacks a banned node, which therefore cannot run.
            if (each.stage == machine_stage::banned ? list_ != list_kind::configured
                                                    : each.is_wanted() && !each.is_switched_off) {
                world_.start(each.machine());
            }
        }
    }

    /// Gives up the node that has lost the last copy of a shard, one at a time.
    void accept_losses() {
        if (count(machine_stage::away) + count(machine_stage::lost) + count(machine_stage::banned) > 0) {
            return;
        }
        for (const shard_machine& each : cluster_) {
            for (std::uint32_t shard = 0; each.is_running() && shard < layout_.shards; ++shard) {
                if (const node_id named = each.placed->space.status(shard).lost_with) {
                    // A disk that has failed from the start returns as empty as a new one.
                    if (!has_failing_disks_ && std::ranges::none_of(cluster_, &shard_machine::volume)) {
                        return ledger_.fail(fmt::format("shard {} counts as lost, but no disk was", shard));
                    }
                    ++tallies_["lost_last_copies"];
                    cluster_[named].stage = machine_stage::lost;
                    cluster_[named].refusals = 0;
                    world_.lose_power(cluster_[named].machine());
                    return configure_members();
                }
            }
        }
    }

    /// A node that joins beside a damaged one cannot be told from an emptied member. With enough of them, the damaged
    /// node lacks witnesses although nothing is lost. It must not ask for a repair while enough founders are left.
    void repair_if_asked() {
        for (shard_machine& own : cluster_) {
            const auto is_other_founder = [&own](const shard_machine& each) {
                return &each != &own && each.options.id <= shards_founders && !each.may_have_left &&
                       each.volume == 0;
            };
            const auto founders = static_cast<std::size_t>(std::ranges::count_if(cluster_, is_other_founder));
            if (own.is_running() && asks_for_repair(*own) &&
                2 * founders < cluster_.size() - count(machine_stage::left)) {
                ++tallies_["repaired_directories"];
                own.needs_repair = true;
                world_.kill(own.machine());
            }
        }
    }

    [[nodiscard]] static bool needs_restart(const shard_machine& own) {
        return own->admin().is_fenced() || own->admin().options().members != own.options.members;
    }

    // --- The judge.

    /// Lets the links come up, and then demands success at some shards of which most copies are open.
    void demand_progress() {
        pass(3s);
        std::vector<shard_machine*> present;
        for (shard_machine& each : cluster_) {
            if (each.stage == machine_stage::member && each.is_running() && !each->is_loading() &&
                !needs_restart(each)) {
                present.push_back(&each);
            }
        }
        if (present.empty()) {
            return;
        }
        for (int left = 4; left > 0; --left) {
            const auto shard = static_cast<std::uint32_t>(random_.below(layout_.shards));
            if (has_open_majority(present, shard)) {
                present[random_.below(present.size())]->demands.push_back(shard);
                ++tallies_[present.size() < cluster_.size() ? "demands_during_outages" : "demands"];
            }
        }
        const auto is_served = [](const shard_machine* each) {
            return each->demands.empty();
        };
        if (!world_.run_until([&] { return std::ranges::all_of(present, is_served); }, 30s)) {
            ledger_.fail("a request does not end");
        }
    }

    [[nodiscard]] bool has_open_majority(const std::vector<shard_machine*>& present,
                                         std::uint32_t shard) const {
        std::set<node_id> copies;
        std::size_t open = 0;
        for (const shard_machine* const each : present) {
            const replication::shard_status status = each->placed->space.status(shard);
            if (status.role == replication::shard_role::holding) {
                ++open;
                copies.insert(status.replicas.begin(), status.replicas.end());
                copies.insert(status.missing.begin(), status.missing.end());
            }
        }
        // As in a joint consensus, the former replicas need a majority, too, until they are retired.
        return open > layout_.factor / 2 && copies.size() - open <= layout_.factor / 2;
    }

    /// Waits until all work is done, and judges the copies.
    void converge() {
        ledger_.fail(cluster_.repeat(shards_healing_max, [this] {
            accept_losses();
            repair_if_asked();
            attend();
            pass(250ms);
            return ledger_.failure().empty() ? find_unfinished() : "";
        }));
        for (const shard_machine& each : cluster_) {
            if (ledger_.failure().empty() && each.is_wanted()) {
                ledger_.judge_end(each.placed->space);
            }
            note_copies(each);
        }
    }

    [[nodiscard]] std::string find_unfinished() const {
        std::vector<replication::keyspace*> members;
        for (const shard_machine& each : cluster_) {
            if (each.stage == machine_stage::left) {
                continue;
            }
            const std::string node = "node " + std::to_string(each.options.id);
            if (!each.is_running() || each.stage != machine_stage::member || needs_restart(each)) {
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
        for (std::uint32_t shard = 0; own.is_running() && shard < layout_.shards; ++shard) {
            const replication::shard_status status = own.placed->space.status(shard);
            own.note(fmt::format("shard {}: role {}, replicas {}, holders {}, missing {}, {} objects, "
                                 "collection waits for node {}",
                                 shard, static_cast<int>(status.role), status.replicas, status.holders,
                                 status.missing, status.objects, std::uint64_t{status.gc.blocked_by}));
        }
    }

    net::sim::random_source random_;
    const list_kind list_;
    const std::size_t size_;
    const replication::keyspace_options layout_;
    std::uint64_t losses_left_;
    /// A damaged node waits for intact copies, so these must exist: the damage is the only loss of its run.
    bool may_damage_file_ = losses_left_ == 0;
    /// Raft needs frames of the usual size.
    const bool has_short_logs_;
    const bool has_zones_;
    const bool has_memory_limit_;
    /// Set by draw_plan().
    bool has_failing_disks_ = false;
    /// True once all nodes have been open together. Before that, each waits for all its peers, so none may go for good.
    bool has_opened_ = false;
    /// True once nodes no longer go away.
    bool is_healing_ = false;
    shards_ledger ledger_;
    std::uint64_t durable_requests_ = 0;
    std::map<std::string, std::uint64_t> tallies_;
    scenario_cluster<shard_machine> cluster_;
    net::sim::world& world_ = cluster_.world;
};

} // namespace

net::sim::outcome run_shards(const net::sim::run_options& options) {
    return moving_cluster(options).run();
}

} // namespace phoenix::simulation
