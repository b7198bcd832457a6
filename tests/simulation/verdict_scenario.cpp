// Clients on three or five nodes write to every kind of state, while up to three faults strike at once: crashes, losses of
// power, pauses, cut links, disks that hang, fill up or fail, damaged files, deleted directories, and full memory. A third
// of the clusters have no disks. Of the others, a third also have a keyspace with factor 1, whose shards can be lost.
//
// The oracle knows only what the clients see:
//
// - If the requests of a client have been failing for 10 s, no node says that the cluster is ok.
// - At most 30 s after the faults have ended and all losses were accepted, every node says so.
// - A node that stops after a yes from request_stop() loses no confirmed write. Each kind of request that has needed a
//   majority and had one still succeeds somewhere.
// - A node that stops without asking loses a confirmed write only if stop_result() says so.
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/health.hpp>
#include <phoenix/replication/keyspace.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "scenario_nodes.hpp"
#include "scenarios.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace phoenix::simulation {

namespace verdict {

namespace {

using namespace std::chrono_literals;
using replication::call_options;
using replication::consistency_level;
using replication::health_level;
using replication::result;

using number_set = replication::set<std::uint64_t>;

struct clerk {
    replication::agents::field<number_set> loose{replication::agents::policy::crdt};
    replication::agents::field<number_set> agreed{replication::agents::policy::consensus};
};

enum class store : std::uint8_t { object, keyspace, lone_keyspace, kv, loose_field, agreed_field };

/// All clients of one kind add numbers under the key `name`.
struct request_kind {
    const char* name;
    store where;
    consistency_level level;
    bool needs_majority;
};

constexpr std::array<request_kind, 10> request_kinds{{
    {"local object", store::object, consistency_level::local, false},
    {"object on the own disk", store::object, consistency_level::local.durable(), false},
    {"majority object", store::object, consistency_level::majority, true},
    {"durable object", store::object, consistency_level::majority.durable(), true},
    {"local key", store::keyspace, consistency_level::local, false},
    {"durable key", store::keyspace, consistency_level::majority.durable(), true},
    {"lone key", store::lone_keyspace, consistency_level::local.durable(), false},
    {"kv", store::kv, consistency_level::majority, true},
    {"crdt field", store::loose_field, consistency_level::majority, true},
    {"consensus field", store::agreed_field, consistency_level::majority, true},
}};

constexpr std::uint32_t lone_shards = 3;
constexpr net::nanoseconds request_timeout = 2s;
constexpr net::nanoseconds failing_max = 10s;
constexpr net::nanoseconds healing_max = 30s;

/// The recent requests of one client. The times are those of the world.
struct client_record {
    /// The end of the first request that has failed since the last success.
    std::optional<net::nanoseconds> fails_since = {};
    /// The time of a verdict `ok` that began after they had failed for too long. The fault may have ended just before, so
    /// only a later failure proves it wrong.
    std::optional<net::nanoseconds> denied_at = {};
    /// The start of the last request that has not lacked a majority.
    net::nanoseconds served_at{-1};
};

struct confirmed_write {
    std::size_t kind;
    std::uint64_t number;
    net::nanoseconds began;
};

struct placed_sets {
    replication::keyspace& space;
    replication::keyspace_operation<number_set, std::uint64_t> add = space.define<number_set, std::uint64_t>(
        "add to " + space.options().name, [](auto set, std::uint64_t number) { set.add(number); });
};

/// One process's access to the state.
struct handles {
    placed_sets keys;
    replication::raft::kv map;
    /// The keyspace with factor 1.
    std::optional<placed_sets> lone_keys = {};

    [[nodiscard]] placed_sets& sets_of(store where) { return where == store::keyspace ? keys : *lone_keys; }
};

struct host : test_node {
    /// Valid while the node runs.
    std::optional<handles> state;
    std::array<client_record, request_kinds.size()> clients = {};
    /// True from an orderly stop until the process has ended.
    bool is_stopping = false;
    /// The stop_result() of the last such stop.
    result<> stopped = {};
    bool is_memory_full = false;
};

class deployment {
public:
    deployment(const net::sim::run_options& run, const net::sim::plan& plan)
        : random_(run.seed, "verdict"), size_(random_.below(6) == 0 ? 5 : 3),
          has_disks_(random_.below(3) != 0), agrees_on_members_(has_disks_ && random_.below(2) == 0),
          survives_raft_(random_.below(2) == 0), has_lone_keys_(has_disks_ && random_.below(3) == 0),
          healthy_disk_(plan.disk), cluster_(run.seed, plan, run.journal) {
        for (node_id id = 1; id <= size_; ++id) {
            add_machine(id);
        }
    }

    [[nodiscard]] net::sim::outcome run() {
        world_.run_for(2s);
        if (!has_disks_) {
            static_cast<void>(await<bool>(cluster_[1], [this] { return bootstrap(cluster_[1]); }, 20s));
        }
        expect_ok();
        is_writing_ = true;
        for (const bool has_stop : {false, true}) {
            if (!cluster_.has_failed()) {
                play_episode(has_stop);
                accept_loss();
                expect_ok();
            }
        }
        // A verdict that is ok must also stay so.
        run_until(faults_ended_ + healing_max);
        cluster_.blame(find_complaint());
        is_writing_ = false;
        world_.run_for(request_timeout);
        expect_confirmed_writes();

        net::sim::outcome found = cluster_.conclude();
        found.about = std::to_string(size_) + (has_disks_ ? " nodes with disks" : " nodes without disks") +
                      (agrees_on_members_ ? ", agreed members" : "") + story_;
        found.operations = numbers_;
        found.tallies = tallies_;
        return found;
    }

private:
    // --- Processes.

    void add_machine(node_id id) {
        // A full disk harms a journal only once that needs a new segment.
        net::loop_options loop;
        loop.log.level = world_.keeps_journal() ? net::log_level::trace : net::log_level::error;
        loop.log.messages_per_window = 10'000;
        loop.log.sink = [this](const net::log_record& record) {
            last_shortage_ = record.event == "journal_full" ? world_.elapsed() : last_shortage_;
            // A deleted directory confirms writes until its node notices. These prove no majority for a later stop.
            last_fault_ = record.event == "directory_lost" ? world_.elapsed() : last_fault_;
        };
        host& own = cluster_.add_machine(loop);
        replication::node_options& options = own.options;
        options = scenario_options("verdict", id, test_cluster::addresses(size_));
        if (has_disks_) {
            options.directory = "/data";
            options.bootstrap_expect = 3;
        }
        if (agrees_on_members_) {
            options.raft_members.emplace();
        }
        options.memory_max = 64UL << 20;
        options.raft.failure_stops_node = !survives_raft_;
        // Few shards make a seed cheap, and small segments let a disk fill up soon.
        options.field_shards = 2;
        options.bootstrap_delay = 200ms;
        options.tuning.durability.journal.segment_bytes = 256UL * 1024;
        options.tuning.raft.log.journal.segment_bytes = 8UL * 1024;
        own.declare = [](replication::agents::schema& schema) {
            schema.add<clerk>("clerk");
        };
        own.serve = [this, &own](replication::node&) {
            own.state.emplace(
                handles{{own->open_keyspace({.name = "keys", .shards = 4})}, own->open_kv("map")});
            if (has_lone_keys_) {
                own.state->lone_keys.emplace(
                    placed_sets{own->open_keyspace({.name = "lone", .shards = lone_shards, .factor = 1})});
            }
            own.clients = {};
            set_memory_full(own, own.is_memory_full);
            return net::with_scope(&deployment::serve, this, &own);
        };
        own.on_end = [this, &own] {
            own.state.reset();
            own.clients = {};
            if (std::exchange(own.is_stopping, false)) {
                own.stopped = stop_result(*own);
            } else {
                excused_until_ = world_.elapsed();
            }
        };
    }

    [[nodiscard]] static net::task<> serve(net::scope& children, deployment* all, host* own) {
        children.spawn((*own)->run());
        for (std::size_t kind = 0; kind < request_kinds.size(); ++kind) {
            if (all->uses(kind)) {
                children.spawn(all->run_client(*own, kind));
            }
        }
        co_await all->watch_verdict(*own);
    }

    [[nodiscard]] static net::task<bool> bootstrap(host& own) {
        co_await own->admin().bootstrap();
        co_return true;
    }

    void run_until(net::nanoseconds time) {
        world_.run_for(std::max(time - world_.elapsed(), net::nanoseconds(0)));
    }

    /// Runs a task on a node. Returns nothing if the node is down, or does not answer in time.
    template <class T>
    [[nodiscard]] std::optional<T> await(host& on, const std::function<net::task<T>()>& start,
                                         net::nanoseconds at_most) {
        if (!on.is_running()) {
            return std::nullopt;
        }
        const auto pending = std::make_shared<std::optional<T>>();
        tasks_.push_back(pending);
        cluster_.spawn(on, start(), pending.get());
        static_cast<void>(world_.run_until([&] { return pending->has_value(); }, at_most));
        return *pending;
    }

    // --- Clients.

    [[nodiscard]] bool uses(std::size_t kind) const noexcept {
        if (request_kinds[kind].where == store::lone_keyspace) {
            return has_lone_keys_;
        }
        return has_disks_ || request_kinds[kind].where != store::object ||
               !request_kinds[kind].level.is_durable();
    }

    [[nodiscard]] call_options options_of(const request_kind& kind) const {
        const bool lacks_disks = kind.level.is_durable() && !has_disks_;
        return {lacks_disks ? consistency_level::majority : kind.level, request_timeout};
    }

    [[nodiscard]] net::task<> run_client(host& own, std::size_t kind) {
        for (client_record& record = own.clients[kind];;) {
            const std::chrono::milliseconds pause(500 + random_.below(2'000));
            co_await net::sleep_for(pause);
            if (!is_writing_) {
                continue;
            }
            const net::nanoseconds began = world_.elapsed();
            const std::uint64_t number = ++numbers_;
            const result<> written = co_await write(own, request_kinds[kind], number);
            if (written) {
                confirmed_.push_back({kind, number, began});
                record = {.served_at = began};
                continue;
            }
            own.note(std::string(request_kinds[kind].name) + ": " + to_string(written));
            // Such a refusal says nothing about the majority.
            if (written.error == replication::errc::memory_full) {
                record.served_at = began;
            }
            record.fails_since = record.fails_since.value_or(world_.elapsed());
            if (record.denied_at && *record.denied_at < began) {
                cluster_.blame("the verdict is ok, although a client keeps failing: " +
                               std::string(request_kinds[kind].name) + ", " + to_string(written));
            }
        }
    }

    [[nodiscard]] net::task<result<>> write(host& own, const request_kind& kind, std::uint64_t number) {
        const call_options options = options_of(kind);
        const std::string key = kind.name;
        const auto add = [number](auto set) {
            set.add(number);
        };
        result<> written;
        if (kind.where == store::object) {
            auto object = own->open<number_set>(key);
            written = co_await object.update(add, options);
        } else if (kind.where == store::keyspace || kind.where == store::lone_keyspace) {
            placed_sets& sets = own.state->sets_of(kind.where);
            written = co_await sets.space.update(sets.add, key, number, options);
        } else if (kind.where == store::kv) {
            const std::string text = std::to_string(number);
            written = co_await own.state->map.put(text, text, options);
        } else {
            auto agent = own->open_agent<clerk>(key);
            auto& field = kind.where == store::loose_field ? agent.loose : agent.agreed;
            written = co_await field.update(add, options);
        }
        co_return written;
    }

    [[nodiscard]] net::task<result<std::set<std::uint64_t>>> read(host& own, const request_kind& kind) {
        const call_options everywhere(consistency_level::all, request_timeout);
        const call_options agreed(consistency_level::majority, request_timeout);
        const std::string key = kind.name;
        std::set<std::uint64_t> numbers;
        result<number_set> found;
        if (kind.where == store::kv) {
            const std::string prefix;
            const auto page = co_await own.state->map.list(prefix, std::nullopt, 10'000);
            for (const auto& each : page.value.items) {
                numbers.insert(std::stoull(each.key));
            }
            co_return result<std::set<std::uint64_t>>(page, numbers);
        } else if (kind.where == store::object) {
            found.value = *own->open<number_set>(key);
        } else if (kind.where == store::keyspace || kind.where == store::lone_keyspace) {
            found = co_await own.state->sets_of(kind.where).space.read<number_set>(key, everywhere);
        } else {
            auto agent = own->open_agent<clerk>(key);
            auto& field = kind.where == store::loose_field ? agent.loose : agent.agreed;
            const call_options& options = kind.where == store::loose_field ? everywhere : agreed;
            found = co_await field.read(options);
        }
        for (std::uint64_t number = 1; number <= numbers_; ++number) {
            if (found.value.contains(number)) {
                numbers.insert(number);
            }
        }
        co_return result<std::set<std::uint64_t>>(found, numbers);
    }

    // --- Faults.

    /// Starts a random fault, which must last until `ends`. Adds its remedy to `remedies_`.
    void strike(net::nanoseconds ends) {
        host& victim = cluster_.any(random_);
        last_victim_ = &victim;
        net::sim::node& machine = victim.machine();
        net::sim::node& other =
            cluster_[(victim.options.id + random_.below(size_ - 1)) % size_ + 1].machine();
        const auto tell = [&](const std::string& fault) {
            ++tallies_[fault];
            story_ += ", " + fault + " " + std::to_string(victim.options.id);
            victim.note("fault: " + fault);
        };
        const auto spoil_disk = [&](std::uint32_t net::sim::disk_plan::* rate) {
            net::sim::disk_plan spoilt = healthy_disk_;
            if (rate != nullptr) {
                spoilt.*rate = 1'000'000;
            } else {
                spoilt.capacity_bytes = 1;
            }
            world_.change_disk(machine, spoilt);
            remedies_.emplace_back([this, &machine] { world_.change_disk(machine, healthy_disk_); });
        };
        switch (const std::uint64_t chosen = random_.below(has_disks_ ? 16 : 7)) {
        case 0:
        case 1:
            // Without disks, a second crash could take a Raft group's majority for good.
            if (has_disks_ || !std::exchange(has_crashed_, true)) {
                tell(chosen == 0 ? "crash" : "power");
                chosen == 0 ? world_.kill(machine) : world_.lose_power(machine);
                remedies_.emplace_back([this, &machine] { world_.start(machine); });
            }
            break;
        case 2:
            tell("pause");
            world_.pause(machine, ends - world_.elapsed());
            break;
        case 3:
            tell("isolation");
            world_.isolate(machine);
            remedies_.emplace_back([this, &machine] { world_.rejoin(machine); });
            break;
        case 4:
            tell("cut");
            world_.cut(machine, other);
            remedies_.emplace_back([this, &machine, &other] { world_.heal(machine, other); });
            break;
        case 5:
            tell("one-way");
            world_.cut_one_way(machine, other);
            remedies_.emplace_back([this, &machine, &other] { world_.heal_one_way(machine, other); });
            break;
        case 6:
            tell("memory");
            set_memory_full(victim, true);
            remedies_.emplace_back([&victim] { set_memory_full(victim, false); });
            break;
        case 7:
        case 8:
            tell("hung-disk");
            world_.stall_disk(machine, ends - world_.elapsed());
            break;
        case 9:
        case 10:
            tell("full-disk");
            spoil_disk(nullptr);
            break;
        case 13:
        case 14:
        case 15:
            // A second loss could take a Raft group's majority for good.
            if (std::exchange(has_lost_data_, true)) {
                break;
            }
            // A node with last copies does not start with damage.
            if (chosen == 13 && !has_lone_keys_) {
                tell("damaged-file");
                world_.kill(machine);
                world_.damage_any_file(machine, victim.options.directory);
                world_.start(machine);
                break;
            }
            tell("deleted-directory");
            world_.damage_file(machine, {victim.options.directory});
            remedies_.emplace_back([this, &machine] {
                world_.kill(machine);
                world_.start(machine);
            });
            break;
        default:
            tell("failing-disk");
            spoil_disk(chosen == 11 ? &net::sim::disk_plan::write_error_rate
                                    : &net::sim::disk_plan::sync_error_rate);
        }
    }

    /// Lets views take all memory, which is much cheaper than filling it with objects.
    static void set_memory_full(host& own, bool is_full) {
        own.is_memory_full = is_full;
        own.post([&own] {
            replication::detail::node_access::set_view_bytes(*own,
                                                             own.is_memory_full ? own.options.memory_max : 0);
        });
    }

    void play_episode(bool has_stop) {
        // No fault may begin between a verdict and the requests that could disprove it.
        world_.run_for(3s);
        const net::nanoseconds ends = world_.elapsed() + (has_stop ? 32s : 22s);
        has_crashed_ = has_lost_data_ = false;
        story_ += ";";
        for (std::uint64_t left = random_.below(3) + (has_stop ? 0 : 1); left > 0; --left) {
            strike(ends);
            last_fault_ = world_.elapsed();
            world_.run_for(std::chrono::milliseconds(random_.below(1'000)));
        }
        if (has_stop) {
            // A node with a fault is the most likely to have writes that nobody else has.
            try_stop(random_.below(2) == 0 ? *last_victim_ : cluster_.any(random_), ends);
        }
        run_until(ends);
        for (const std::function<void()>& remedy : std::exchange(remedies_, {})) {
            remedy();
        }
        faults_ended_ = world_.elapsed();
    }

    /// Follows the verdict's advice if a shard has lost its last copy.
    void accept_loss() {
        if (!has_lone_keys_ || !has_lost_data_) {
            return;
        }
        for (int second = 0; second < 20; ++second) {
            restart_nodes();
            world_.run_for(1s);
        }
        for (host& asked : cluster_) {
            for (std::uint32_t shard = 0; asked.is_running() && shard < lone_shards; ++shard) {
                const node_id named = asked.state->lone_keys->space.status(shard).lost_with;
                if (named != 0 && named != asked.options.id) {
                    return give_up(cluster_[named], asked);
                }
            }
        }
    }

    void give_up(host& emptied, host& asked) {
        ++tallies_["accepted-losses"];
        world_.kill(emptied.machine());
        world_.run_for(5s);
        const auto removed =
            await<result<>>(asked, [&] { return remove_with_loss(asked, emptied.options.id); }, 20s);
        if (!removed || !*removed) {
            cluster_.blame("a loss cannot be accepted: " + (removed ? removed->reason : "no answer"));
        }
        world_.damage_file(emptied.machine(), {emptied.options.directory});
        world_.start(emptied.machine());
        faults_ended_ = excused_until_ = world_.elapsed();
    }

    [[nodiscard]] static net::task<result<>> remove_with_loss(host& asked, node_id emptied) {
        constexpr replication::departure kind = replication::departure::with_loss;
        if (replication::member_service* const list = asked->admin().members()) {
            co_return co_await list->remove(emptied, kind);
        }
        co_return co_await asked->admin().remove_member(emptied, kind);
    }

    // --- Stops.

    void stop(host& own) {
        own.is_stopping = true;
        own.stopped = {};
        world_.stop(own.machine());
    }

    /// Returns the kinds of requests that have had their majority since this time, on other nodes than `except`.
    [[nodiscard]] std::set<std::size_t> served_since(net::nanoseconds time, const host& except) const {
        std::set<std::size_t> kinds;
        for (const host& each : cluster_) {
            for (std::size_t kind = 0; kind < request_kinds.size(); ++kind) {
                if (&each != &except && request_kinds[kind].needs_majority &&
                    each.clients[kind].served_at >= time) {
                    kinds.insert(kind);
                }
            }
        }
        return kinds;
    }

    /// No fault begins or ends before `ends`.
    void try_stop(host& own, net::nanoseconds ends) {
        world_.run_for(std::chrono::milliseconds(random_.below(8'000)));
        const bool is_forced = !has_crashed_ && random_.below(4) == 0;
        const net::nanoseconds asked = world_.elapsed();
        const std::optional<result<>> answer =
            is_forced ? result<>() : await<result<>>(own, [&own] { return request_stop(*own); }, 4s);
        if (!answer || !*answer || !own.is_running()) {
            own.note("may not stop: " + (answer ? answer->reason : "no answer"));
            ++tallies_["refused-stops"];
            if (last_fault_ < faults_ended_) {
                cluster_.blame("a node of a healthy cluster may not stop: " + (answer ? answer->reason : ""));
            }
            return;
        }
        ++tallies_[is_forced ? "forced-stops" : "allowed-stops"];
        story_ += (is_forced ? ", forced stop " : ", allowed stop ") + std::to_string(own.options.id);
        own.note("stops");
        stop(own);
        const std::set<std::size_t> had_majority = served_since(std::max(asked - 3s, last_fault_), own);
        run_until(ends);
        if (!own.stopped) {
            ++tallies_["reported-losses"];
            excused_until_ = is_forced ? world_.elapsed() : excused_until_;
        }
        const std::set<std::size_t> has_majority = served_since(ends - 8s, own);
        for (const std::size_t kind : had_majority) {
            if (!is_forced && std::max(excused_until_, last_shortage_) < asked &&
                !has_majority.contains(kind)) {
                cluster_.blame("a stop that was allowed has taken the majority: " +
                               std::string(request_kinds[kind].name));
            }
        }
    }

    // --- The oracle.

    [[nodiscard]] net::task<> watch_verdict(host& own) {
        for (;;) {
            const std::chrono::milliseconds pause(1'000 + random_.below(4'000));
            co_await net::sleep_for(pause);
            const net::nanoseconds began = world_.elapsed();
            const auto is_failing = [began](const client_record& client) {
                return client.fails_since && *client.fails_since + failing_max <= began;
            };
            const auto has_failing_client = [&](const host& each) {
                return std::ranges::any_of(each.clients, is_failing);
            };
            if (std::ranges::none_of(cluster_, has_failing_client)) {
                continue;
            }
            const replication::cluster_health health = co_await check_health(*own);
            own.note("the verdict: " + health.summary);
            ++tallies_["verdicts-beside-failures"];
            for (host& each : cluster_) {
                for (client_record& client : each.clients) {
                    if (health.level == health_level::ok && is_failing(client) && !client.denied_at) {
                        client.denied_at = world_.elapsed();
                    }
                }
            }
        }
    }

    /// Returns the first verdict that is not ok, or an empty string.
    [[nodiscard]] std::string find_complaint() {
        for (host& each : cluster_) {
            const std::optional<replication::cluster_health> health =
                await<replication::cluster_health>(each, [&each] { return check_health(*each); }, 3s);
            if (!health || health->level != health_level::ok) {
                return "the verdict is not ok after the faults: " +
                       (health ? health->summary : "a node does not run");
            }
        }
        return {};
    }

    void restart_nodes() {
        for (host& each : cluster_) {
            // As its log says, a node that has outlived its Raft service must be restarted.
            if (each.is_running() && !each.is_stopping && !each.state->map.group().status().failure.empty()) {
                stop(each);
            }
        }
        cluster_.start_machines();
    }

    void expect_ok() {
        cluster_.blame(cluster_.poll(1s, faults_ended_ + healing_max - world_.elapsed(), [this] {
            restart_nodes();
            return find_complaint();
        }));
    }

    void expect_confirmed_writes() {
        host& reader = cluster_.any(random_);
        for (std::size_t kind = 0; kind < request_kinds.size() && !cluster_.has_failed(); ++kind) {
            const request_kind& wanted = request_kinds[kind];
            if (!uses(kind)) {
                continue;
            }
            const auto found =
                await<result<std::set<std::uint64_t>>>(reader, [&] { return read(reader, wanted); }, 5s);
            if (!found || !*found) {
                return cluster_.blame("the last read has failed: " + std::string(wanted.name) + ", " +
                                      (found ? found->reason : ""));
            }
            for (const confirmed_write& each : confirmed_) {
                if (each.kind == kind && each.began > excused_until_ && !found->value.contains(each.number)) {
                    cluster_.blame("a confirmed write is lost: " + std::string(wanted.name));
                }
            }
        }
    }

    net::sim::random_source random_;
    const std::uint64_t size_;
    const bool has_disks_;
    const bool agrees_on_members_;
    /// The opposite of raft_options::failure_stops_node.
    const bool survives_raft_;
    const bool has_lone_keys_;
    const net::sim::disk_plan healthy_disk_;
    bool is_writing_ = false;
    bool has_crashed_ = false;
    bool has_lost_data_ = false;
    host* last_victim_ = nullptr;
    std::uint64_t numbers_ = 0;
    std::vector<confirmed_write> confirmed_;
    /// Earlier writes may have been lost in a crash, or with a warning. Other scenarios judge those.
    net::nanoseconds excused_until_{0};
    net::nanoseconds last_fault_{0};
    net::nanoseconds last_shortage_{0};
    net::nanoseconds faults_ended_{0};
    std::vector<std::function<void()>> remedies_;
    /// The results of await(), whose tasks may end after it has returned.
    std::vector<std::shared_ptr<void>> tasks_;
    std::string story_;
    std::map<std::string, std::uint64_t> tallies_;
    scenario_cluster<host> cluster_;
    net::sim::world& world_ = cluster_.world;
};

} // namespace

} // namespace verdict

net::sim::outcome run_verdict(const net::sim::run_options& options) {
    // The scenario causes all faults itself, since it must know when they end.
    net::sim::plan plan;
    plan.restart_after = std::chrono::seconds(1);
    return verdict::deployment(options, options.adjusted(plan)).run();
}

} // namespace phoenix::simulation
