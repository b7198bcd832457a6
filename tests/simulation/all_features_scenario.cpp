// Three or five nodes use disks, expiry, Raft, a keyspace, agents and TLS at once, with default options; half of the
// clusters also agree on their members. Nodes start alone, are away for long, lose power together, or get an empty or
// damaged volume. All steady clocks drift, and one machine's wall clock is wrong by up to an hour. A quarter of the clusters have
// a memory limit, so that a few megabytes of expired data make them forget without the absent node.
//
// The oracle knows each acknowledged write, and each deadline in the world's true time. No session may be removed
// before its last acknowledged deadline, unless the remover had expired objects early, and could not reach the node of that
// renewal. A majority read of a placed set or of an agent's field must have all elements that a majority had confirmed before it.
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/unstable.hpp>

#include "cluster_run.hpp"
#include "ledger.hpp"
#include "register_file.hpp"
#include "scenarios.hpp"
#include "seeded_tls.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace phoenix::simulation {

namespace all_features {

namespace {

using namespace std::chrono_literals;
using session_set = crdt::expiring<crdt::or_set<std::string>>;

using number_set = replication::set<std::uint64_t>;

struct courier {
    replication::agents::field<number_set> parcels{replication::agents::policy::persistent};
};

/// Each number names a set in the keyspace, and an agent.
constexpr std::uint64_t depots = 4;

/// One process's access to the keyspace.
struct depot_keyspace {
    replication::keyspace& space;
    replication::keyspace_operation<number_set, std::uint64_t> add = space.define<number_set, std::uint64_t>(
        "add", [](auto set, std::uint64_t number) { set.add(number); });
};

constexpr std::string_view session_prefix = "session:";
/// Clocks count as equal within 2 s, and they drift.
constexpr net::nanoseconds tolerance = 3s;

struct session {
    struct renewal {
        node_id node;
        net::nanoseconds deadline;
    };

    struct removal {
        net::nanoseconds time;
        /// The absent members, if the remover has had to expire objects without them.
        std::vector<node_id> unheard;
    };

    /// The latest deadline that was written, whether acknowledged or not.
    net::nanoseconds latest{0};
    std::vector<renewal> acknowledged;
    std::vector<removal> removals;
};

/// Records the sessions that a node removes.
struct removal_watch final : replication::change_observer {
    removal_watch(replication::node& peer, std::map<std::string, session>& sessions,
                  const net::sim::world& world)
        : peer(peer), sessions(sessions), world(world) {}

    void changed_locally(const replication::stored_object& object) noexcept override {
        if (object.is_removed() && object.key().starts_with(session_prefix)) {
            const replication::node_status status = peer.status(replication::status_scope::brief);
            // The counter may not include this removal yet.
            const bool is_early = status.gc.early_expirations > 0 || status.memory.is_full;
            sessions[std::string(object.key())].removals.push_back(
                {world.elapsed(), is_early ? status.gc.absent : std::vector<node_id>()});
        }
    }

    void changed_remotely(const replication::stored_object& /*object*/) noexcept override {}

    replication::node& peer;
    std::map<std::string, session>& sessions;
    const net::sim::world& world;
};

struct host : test_node {
    /// The number of volumes that the machine has lost.
    int volume = 0;
    /// The number of large, short-lived objects that its client still has to write.
    int pages_due = 0;
    /// The sets and agents that its client still has to read.
    std::vector<std::uint64_t> unread = {};
    /// These are valid while the node runs.
    std::optional<replication::raft::group> group;
    std::optional<depot_keyspace> placed;
    std::optional<removal_watch> watch;
};

class deployment {
public:
    deployment(const net::sim::run_options& run, const net::sim::plan& plan)
        : random_(run.seed, "all features"), size_(random_.below(5) == 0 ? 5 : 3),
          agrees_on_members_(random_.below(2) == 0), has_memory_limit_(random_.below(4) == 0),
          ledger_(run.seed, 2), cluster_(run.seed, plan, run.journal) {
        for (node_id id = 1; id <= size_; ++id) {
            add_machine(id);
        }
    }

    [[nodiscard]] net::sim::outcome run() {
        settle(true);
        const host& faulty_clock = cluster_.any(random_);
        net::nanoseconds clock_error{0};
        for (int left = 2; left > 0 && !cluster_.has_failed(); --left) {
            is_writing_ = true;
            pass(2s, 5s);
            host& chosen = cluster_.any(random_);
            const std::uint64_t episode = random_.below(8);
            const auto set_clock = [&] {
                constexpr std::array<net::nanoseconds, 5> errors{0s, 45s, -45s, 1h, -1h};
                const net::nanoseconds error = errors[random_.below(errors.size())];
                world_.jump_clock(faulty_clock.machine(), error - std::exchange(clock_error, error));
            };
            if (episode < 3) {
                start_alone(chosen, set_clock);
            } else if (episode < 6) {
                stay_away(chosen, set_clock);
            } else if (episode < 7) {
                damage_volume(chosen);
            } else {
                replace_volume(chosen);
            }
        }
        world_.calm();
        for (std::uint64_t index = 0; index < confirmed_.size(); ++index) {
            cluster_.any(random_).unread.push_back(index);
        }
        settle(true);
        if (!cluster_.has_failed()) {
            std::ranges::for_each(cluster_, [this](const host& each) { judge(*each); });
        }
        net::sim::outcome found = cluster_.conclude();
        found.about = std::to_string(size_) + " nodes" + (agrees_on_members_ ? ", agreed members" : "") +
                      (has_memory_limit_ ? ", a memory limit" : "");
        found.operations = ledger_.writes() + sessions_.size();
        return found;
    }

private:
    // --- Processes.

    [[nodiscard]] replication::node_options options_of(node_id id) const {
        replication::node_options options{.id = id, .cluster = "simulated"};
        options.listen = net::endpoint::any_v4(7000);
        options.peers = test_cluster::addresses(size_);
        std::erase(options.peers, test_cluster::address_of(id));
        options.security.tls = replication::tls_mode::required;
        options.security.credentials = seeded_tls::credentials_of(id);
        options.directory = "/data0";
        options.memory_max = has_memory_limit_ ? 16UL << 20 : 0;
        options.bootstrap_expect = 3;
        options.field_shards = 4; // the default would only take longer
        if (agrees_on_members_) {
            options.raft_members.emplace();
        }
        return options;
    }

    void add_machine(node_id id) {
        host& own = cluster_.add();
        own.options = options_of(id);
        own.declare = [](replication::agents::schema& kinds) {
            kinds = replication::agents::schema(ledger::types()).add<courier>("courier");
        };
        own.serve = [this, &own](replication::node&) {
            open_services(own);
            return net::with_scope(&deployment::run_services, this, std::ref(own));
        };
        own.on_end = [&own] {
            if (own.watch) {
                replication::unstable::objects(*own).remove_observer(*own.watch);
                own.watch.reset();
            }
        };
    }

    void open_services(host& own) {
        const auto registers = std::make_shared<register_file>(
            10, [this](replication::raft::log_index index, std::uint64_t hash) {
                if (histories_.try_emplace(index.value, hash).first->second != hash) {
                    cluster_.blame("two nodes have applied different commands up to index " +
                                   std::to_string(index.value));
                }
            });
        own.placed.emplace(depot_keyspace{own->open_keyspace({.name = "depots", .shards = 4})});
        own.group = own->open_group("registers", registers);
        replication::unstable::objects(*own).add_observer(own.watch.emplace(*own, sessions_, world_));
    }

    [[nodiscard]] static net::task<> run_services(net::scope& children, deployment* all, host& own) {
        children.spawn(own->run());
        children.spawn(all->propose(own));
        children.spawn(all->deliver(own));
        co_await all->write(own);
    }

    [[nodiscard]] net::task<> propose(host& own) {
        for (;;) {
            const std::chrono::milliseconds pause(random_.below(30'000));
            co_await net::sleep_for(pause);
            std::vector<std::byte> command = register_command{.value = random_.below(1'000'000)}.encode();
            const replication::result<replication::raft::receipt> result =
                co_await own.group->propose(std::move(command));
            committed_ = std::max(committed_, result.is_ok() ? result.value.index.value : 0);
        }
    }

    /// Adds a number to a placed set or to a field, and reads that back.
    [[nodiscard]] net::task<> deliver(host& own) {
        for (;;) {
            const std::chrono::milliseconds pause(is_writing_ ? random_.below(6'000) : 1'000);
            co_await net::sleep_for(pause);
            if (is_writing_) {
                const std::uint64_t index = random_.below(confirmed_.size());
                co_await add_parcel(own, index);
                [[maybe_unused]] const bool is_read = co_await check_parcels(own, index);
            }
            for (; !own.unread.empty(); own.unread.pop_back()) {
                const bool is_read = co_await check_parcels(own, own.unread.back());
                if (!is_read) {
                    break;
                }
            }
        }
    }

    [[nodiscard]] net::task<> add_parcel(host& own, std::uint64_t index) {
        const replication::consistency_level level = replication::consistency_level::majority.durable();
        const std::string name = std::to_string(index % depots);
        const std::uint64_t number = ++parcels_;
        const auto add = [number](auto set) {
            set.add(number);
        };
        replication::result<> added;
        if (index < depots) {
            added = co_await own.placed->space.update(own.placed->add, name, number,
                                                      replication::call_options(level, 2s));
        } else {
            auto agent = own->open_agent<courier>(name);
            added = co_await agent.parcels.update(add, replication::call_options(level, 2s));
        }
        if (added) {
            confirmed_[index].insert(number);
        }
    }

    /// Returns false if the read fails.
    [[nodiscard]] net::task<bool> check_parcels(host& own, std::uint64_t index) {
        const replication::consistency_level level = replication::consistency_level::majority;
        const std::string name = std::to_string(index % depots);
        const std::set<std::uint64_t> due = confirmed_[index];
        replication::result<number_set> found;
        if (index < depots) {
            found = co_await own.placed->space.read<number_set>(name, replication::call_options(level, 2s));
        } else {
            auto agent = own->open_agent<courier>(name);
            found = co_await agent.parcels.read(replication::call_options(level, 2s));
        }
        if (found &&
            !std::ranges::all_of(due, [&](std::uint64_t each) { return found.value.contains(each); })) {
            cluster_.blame("a majority read of " + std::string(index < depots ? "set " : "agent ") + name +
                           " lacks a confirmed element");
        }
        co_return found.is_ok();
    }

    [[nodiscard]] net::task<> write(host& own) {
        for (;;) {
            const std::chrono::milliseconds pause(random_.below(2'000));
            co_await net::sleep_for(pause);
            try {
                if (is_writing_ && !own->is_loading()) {
                    co_await write_once(own);
                }
            } catch (const std::system_error& e) {
                using replication::errc;
                if (e.code() != errc::provisional_time && e.code() != errc::memory_full &&
                    e.code() != errc::fenced && e.code() != errc::storage_full) {
                    throw;
                }
            }
        }
    }

    [[nodiscard]] net::task<> write_once(host& own) {
        replication::node& peer = *own;
        for (; own.pages_due > 0; --own.pages_due) {
            auto page = peer.open<session_set>("page:" + std::to_string(own.pages_due));
            page.update([](auto set) { set.add(std::string(100'000, 'x')); });
            page.expire_after(1s);
            if (random_.below(16) == 0) {
                co_await replication::or_throw(peer.until_durable());
            }
        }
        own.note(ledger_.write(peer));
        // Either creates a session, or renews one of the latest.
        const std::size_t back = std::min<std::size_t>(random_.below(3) * random_.below(6), sessions_.size());
        const std::string key = std::string(session_prefix) + std::to_string(sessions_.size() - back);
        session& record = sessions_[key];
        auto object = peer.open<session_set>(key);
        const net::nanoseconds now = world_.elapsed();
        if (back == 0) {
            object.update([](auto set) { set.add("cart"); });
        }
        const bool is_in_time = back == 0 || (!record.acknowledged.empty() &&
                                              now + tolerance < record.acknowledged.front().deadline);
        const net::nanoseconds deadline = std::max(now, record.latest) + (back == 0 ? 12s : 1800s);
        const bool is_written =
            is_in_time &&
            object.expire_after(std::chrono::duration_cast<std::chrono::microseconds>(deadline - now));
        if (is_written) {
            record.latest = deadline;
            own.note("sets the deadline of " + key + " to " + std::to_string(deadline / 1s) + " s");
        }
        const replication::write_mark mark = peer.mark();
        co_await replication::or_throw(peer.until_durable());
        durable_.advance(mark.origin, mark.number);
        if (is_written) {
            record.acknowledged.push_back({own.options.id, deadline});
        }
    }

    // --- Episodes.

    void pass(std::chrono::milliseconds shortest, std::chrono::milliseconds longest) {
        const auto spread = static_cast<std::uint64_t>((longest - shortest).count());
        world_.run_for(shortest + std::chrono::milliseconds(random_.below(spread)));
    }

    /// The others renew sessions while a node is down. Then all are down, and that node starts first.
    void start_alone(const host& first, const std::function<void()>& set_clock) {
        world_.lose_power(first.machine());
        pass(1s, 10s);
        cluster_.black_out();
        pass(1s, 60s);
        set_clock();
        world_.start(first.machine());
        pass(1s, 25s);
        for (const host& each : cluster_) {
            world_.start(each.machine());
            pass(0s, 4s);
        }
    }

    /// A node is cut off, and may restart meanwhile. Data expires on one side or on both.
    void stay_away(host& away, const std::function<void()>& set_clock) {
        world_.isolate(away.machine());
        if (has_memory_limit_) {
            cluster_.nodes()[away.options.id % size_].pages_due = 45;
            away.pages_due = random_.below(2) == 0 ? 50 : 0;
        }
        pass(5s, 20s);
        if (random_.below(2) == 0) {
            world_.lose_power(away.machine());
            pass(1s, 3s);
        }
        set_clock();
        world_.start(away.machine());
        pass(5s, 20s);
        world_.rejoin(away.machine());
    }

    /// A node starts with an empty volume, and before its network is up.
    void replace_volume(host& emptied) {
        settle(false);
        // The other disks get time to catch up.
        pass(3s, 4s);
        world_.lose_power(emptied.machine());
        world_.isolate(emptied.machine());
        pass(1s, 2s);
        emptied.options.directory = "/data" + std::to_string(++emptied.volume);
        is_writing_ = true;
        world_.start(emptied.machine());
        pass(1s, 20s);
        world_.rejoin(emptied.machine());
    }

    /// Two files of a stopped node are damaged. The node starts again before its network is up.
    void damage_volume(host& damaged) {
        settle(false);
        pass(3s, 4s);
        world_.stop(damaged.machine());
        world_.isolate(damaged.machine());
        for (int file = 0; file < 2; ++file) {
            world_.damage_any_file(damaged.machine(), damaged.options.directory);
        }
        is_writing_ = true;
        world_.start(damaged.machine());
        pass(1s, 20s);
        world_.rejoin(damaged.machine());
        // A second damaged node could wait for this one, and this one for it.
        settle(false);
    }

    // --- The oracle.

    [[nodiscard]] std::string obstacle_of(const host& own, bool must_have_freed) const {
        if (!own.is_running() || own->is_loading() || own->admin().is_fenced()) {
            return "is not open " + own.machine().failure();
        }
        const replication::node_status status = own->status();
        const replication::raft::group_status group = own.group->status();
        if (status.links.size() + 1 != size_ || status.is_time_provisional) {
            return "lacks a link, or the cluster time";
        }
        if (!std::ranges::all_of(status.keyspaces, &replication::keyspace_status::is_settled) ||
            !own.unread.empty()) {
            return "lacks a shard, or cannot read one";
        }
        if (!durable_.leq(status.has) || status.has != cluster_[1]->status().has) {
            return "lacks acknowledged writes, or has other batches than node 1";
        }
        if (own.group->applied().value < std::max<std::uint64_t>(committed_, 1) || group.leader.node == 0) {
            return "lacks committed commands, or a leader";
        }
        const bool keeps_expired = std::ranges::any_of(sessions_, [&](const auto& each) {
            return each.second.latest + tolerance < writes_ended_ &&
                   replication::unstable::objects(*own).find<session_set>(each.first) != nullptr;
        });
        return must_have_freed && keeps_expired ? "has not freed an expired session" : "";
    }

    /// Stops the writes, and waits until the cluster is whole.
    void settle(bool must_have_freed) {
        is_writing_ = false;
        writes_ended_ = world_.elapsed();
        cluster_.blame(cluster_.repeat(120s, [&] {
            world_.run_for(1s);
            for (const host& each : cluster_) {
                if (const std::string obstacle = obstacle_of(each, must_have_freed); !obstacle.empty()) {
                    return "node " + std::to_string(each.options.id) + " " + obstacle;
                }
            }
            return std::string();
        }));
    }

    void judge(replication::node& peer) {
        cluster_.blame(ledger_.judge(peer, peer.status().has));
        for (const auto& [key, record] : sessions_) {
            for (const session::renewal& renewal : record.acknowledged) {
                const auto is_excused = [&](const session::removal& removal) {
                    return std::ranges::count(removal.unheard, renewal.node) > 0;
                };
                if (record.removals.empty()) {
                    if (renewal.deadline > world_.elapsed() + tolerance &&
                        peer.open<session_set>(key)->size() == 0) {
                        cluster_.blame(key + " is missing before its deadline");
                    }
                } else if (record.removals.front().time + tolerance < renewal.deadline &&
                           !is_excused(record.removals.front())) {
                    cluster_.blame(key + " was removed before its deadline");
                }
            }
        }
    }

    net::sim::random_source random_;
    const std::uint64_t size_;
    const bool agrees_on_members_;
    const bool has_memory_limit_;
    ledger ledger_;
    std::map<std::string, session> sessions_;
    /// The writes that were confirmed to be on their node's disk.
    crdt::version_vector durable_;
    /// For each index of the Raft log, a hash of all commands up to it.
    std::map<std::uint64_t, std::uint64_t> histories_;
    /// The elements that a majority has confirmed: first of the placed sets, and then of the agents.
    std::array<std::set<std::uint64_t>, 2 * depots> confirmed_;
    std::uint64_t parcels_ = 0;
    std::uint64_t committed_ = 0;
    bool is_writing_ = false;
    net::nanoseconds writes_ended_{0};
    scenario_cluster<host> cluster_;
    net::sim::world& world_ = cluster_.world;
};

} // namespace

} // namespace all_features

net::sim::outcome run_all_features(const net::sim::run_options& options) {
    // The scenario causes its own crashes and jumps of clocks. Disk faults are left to the scenario `durable`.
    net::sim::plan plan;
    plan.faults = draw_orderly_plan(options.seed).faults;
    plan.faults.clock_jumps = {};
    plan.faults.clock_skew = std::chrono::milliseconds(300);
    plan.faults.clock_drift = 500;
    const seeded_tls repeatable(options.seed);
    return all_features::deployment(options, options.adjusted(plan)).run();
}

} // namespace phoenix::simulation
