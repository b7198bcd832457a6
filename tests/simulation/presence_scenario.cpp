// 3 to 5 nodes add, update and remove presence entries. Some runs begin with all kinds of faults, or with a long
// partition. Then come outages of less than 3 s, and perhaps a long cut of one link, during which no entry may
// disappear. At last an owner dies or stops, and its entries must disappear in time.
#include <phoenix/net/sim/random.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/presence.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/testing.hpp>

#include "scenario_nodes.hpp"
#include "scenarios.hpp"
#include "services/presence/entry_table.hpp"

#include <algorithm>
#include <chrono>
#include <functional>
#include <map>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::simulation {

using namespace std::chrono_literals;

namespace {

constexpr net::nanoseconds presence_faulty = 4s;
constexpr net::nanoseconds presence_outage_max = 3s - 1ms;
/// The guarantee needs this much time with a working network between two outages.
constexpr net::nanoseconds presence_calm_min = 2s;

/// The values of entries, by a name that is unique in the run.
using presence_view = std::map<std::uint64_t, std::uint64_t>;
/// The name of an entry, and its value.
using presence_value = std::pair<std::uint64_t, std::uint64_t>;

enum class presence_cut : std::uint8_t { by_operator, one_way, with_reset, plain };

struct presence_process {
    explicit presence_process(replication::node& node)
        : peer(node), room(node.open_presence<presence_value>("room")) {}

    replication::node& peer;
    replication::presence<presence_value> room;
    std::map<std::uint64_t, replication::presence_handle<presence_value>> handles;
    presence_view own;
    /// The sum of the events that the subscriber got.
    presence_view seen;
};

struct presence_machine : test_node {
    bool makes_entries = false;
    /// Valid while the node runs.
    presence_process* process = nullptr;

    [[nodiscard]] std::string name() const { return "node " + std::to_string(options.id); }
};

[[nodiscard]] net::sim::plan draw_presence_plan(std::uint64_t seed, bool has_faults) {
    net::sim::plan plan = net::sim::plan::drawn_from(seed, presence_faulty);
    if (!has_faults) {
        plan.faults = {};
    }
    // Drift would outlast the faults, and change the length of 5 s.
    plan.faults.clock_drift = 0;
    return plan;
}

class presence_cluster {
public:
    explicit presence_cluster(const net::sim::run_options& options)
        : random_(options.seed, "presence scenario"), has_faults_(random_.below(4) == 0),
          cluster_(options.seed, options.adjusted(draw_presence_plan(options.seed, has_faults_)),
                   options.journal) {
        const std::size_t size = random_.between(3, 5);
        for (std::size_t index = 0; index < size; ++index) {
            add_machine(index);
        }
        owner_ = &cluster_.any(random_);
        owner_->makes_entries = true;
    }

    [[nodiscard]] net::sim::outcome run() {
        work_for(has_faults_ ? presence_faulty : 300ms);
        world_.calm();
        recover();
        if (has_faults_) {
            // Silenced connections are replaced only after a timeout.
            work_for(3s);
            recover();
        } else if (random_.below(6) == 0) {
            long_partition();
        }
        is_strict_ = true;
        work_for(1s);
        for (std::uint64_t left = random_.between(1, 3); left > 0; --left) {
            short_outage();
            work_for(presence_calm_min + up_to(random_.below(2) == 0 ? 0ms : 500ms));
        }
        expect_views("after the outages", 1s);
        if (random_.below(2) == 0) {
            long_cut();
        }
        is_strict_ = false;
        if (!cluster_.has_failed()) {
            end_owner();
        }
        net::sim::outcome found = cluster_.conclude();
        found.about = std::to_string(cluster_.size()) + " nodes";
        found.operations = names_;
        return found;
    }

private:
    /// Adds a machine, and introduces it to some earlier ones. Either side knows the other's address, or both do.
    void add_machine(std::size_t index) {
        presence_machine& made = cluster_.add();
        made.on_start = [this, &made](replication::node&) {
            start(made);
        };
        made.options = scenario_options("presence", node_id(index + 1));
        made.options.life.handover_max = 100ms;
        made.options.tuning.loading.links_max_beside_open = 500ms;
        made.options.tuning.delta.frames.frame_bytes_max = frame_bytes_;
        made.options.tuning.store.key_bytes_max = made.options.tuning.delta.frames.key_bytes_max = 64;
        made.makes_entries = random_.below(3) == 0;
        const std::size_t parent = random_.below(2) == 0 ? index - 1 : random_.below(index);
        for (std::size_t earlier = 0; earlier < index; ++earlier) {
            if (earlier != parent && random_.below(2) != 0) {
                continue;
            }
            presence_machine& other = cluster_.nodes()[earlier];
            const std::uint64_t side = random_.below(3);
            if (side != 0) {
                made.options.peers.push_back(test_cluster::address_of(other.options.id));
            }
            if (side != 1) {
                other.options.peers.push_back(test_cluster::address_of(made.options.id));
            }
        }
    }

    void start(presence_machine& on) {
        on.process = &on.keep<presence_process>(*on);
        on.keep<replication::subscription>(
            on.process->room.on_change([this, &on](replication::presence_event what, const auto& entry) {
                judge(on, on.process->seen, what, entry);
            }));
        if (on.makes_entries) {
            join(*on.process); // this entry is never removed
        }
    }

    // --- Changes.

    void join(presence_process& on) {
        const std::uint64_t name = ++names_;
        on.handles.emplace(name, on.room.join({name, 0}));
        on.own[name] = 0;
    }

    void change(presence_process& on) {
        const auto chosen =
            std::next(on.own.begin(), static_cast<std::ptrdiff_t>(random_.below(on.own.size())));
        const std::uint64_t action = random_.below(100);
        if (action == 0) {
            // More removals than a node remembers: all copies are reset.
            for (std::size_t left = replication::entry_table::removals_min + 1; left > 0; --left) {
                on.peer.open_presence<presence_value>("hall").join({}).leave();
            }
        } else if (action < 40) {
            join(on);
        } else if (action < 70 && chosen != on.own.begin()) {
            on.handles.erase(chosen->first);
            on.own.erase(chosen);
        } else {
            on.handles.at(chosen->first).update({chosen->first, chosen->second + 1});
            ++chosen->second;
        }
    }

    void work_for(net::nanoseconds time) {
        const net::nanoseconds end = world_.elapsed() + time;
        while (world_.elapsed() < end && !cluster_.has_failed()) {
            world_.run_for(std::min(up_to(400ms), end - world_.elapsed()));
            const presence_machine& on = cluster_.any(random_);
            try {
                if (on.makes_entries && on.is_running()) {
                    change(*on.process);
                }
            } catch (const std::system_error& e) {
                if (e.code() != replication::errc::fenced) {
                    throw;
                }
            }
        }
    }

    // --- Faults.

    /// Cuts links in one of several patterns. All of them work again in less than 3 s.
    void short_outage() {
        const net::nanoseconds length =
            random_.below(2) == 0 ? presence_outage_max : up_to(presence_outage_max);
        const std::uint64_t pattern = random_.below(4);
        presence_machine* const isolated = pattern == 0 ? owner_ : &cluster_.any(random_);
        const bool flaps = pattern == 3 || random_.below(4) == 0;
        for (presence_machine& one : cluster_) {
            for (presence_machine& other : cluster_) {
                if (&other == &one || (pattern < 2 ? &one != isolated : random_.below(2) == 0)) {
                    continue;
                }
                const auto kind = static_cast<presence_cut>(std::min<std::uint64_t>(random_.below(6), 3));
                for (net::nanoseconds from = flaps ? up_to(length) / 2 : 0ns; from < length;) {
                    const net::nanoseconds until = flaps ? std::min(from + up_to(length), length) : length;
                    schedule_cut(one, other, kind, from, until);
                    from = until + 1ms + up_to(300ms);
                }
            }
        }
        work_for(length);
    }

    void schedule_cut(presence_machine& one, presence_machine& other, presence_cut kind,
                      net::nanoseconds from, net::nanoseconds until) {
        if (kind == presence_cut::by_operator) {
            world_.after(from, [&] { replication::testing::cut(*one, other.options.id); });
            world_.after(until, [&] { replication::testing::heal(*one, other.options.id); });
        } else if (kind == presence_cut::one_way) {
            world_.after(from, [&] { world_.cut_one_way(one.machine(), other.machine()); });
            world_.after(until, [&] { world_.heal_one_way(one.machine(), other.machine()); });
        } else {
            world_.after(from, [&] { world_.cut(one.machine(), other.machine()); });
            world_.after(until, [&] { world_.heal(one.machine(), other.machine()); });
        }
        if (kind == presence_cut::with_reset) {
            world_.after(std::max(from - up_to(100ms), 0ns),
                         [&] { world_.reset_connection(one.machine(), other.machine()); });
        }
    }

    /// Cuts one link of the owner for longer than the timeout. Another node relays it.
    void long_cut() {
        presence_machine& other = cluster_.any(random_);
        if (&other == owner_) {
            return;
        }
        const auto kind = random_.below(2) == 0 ? presence_cut::one_way : presence_cut::plain;
        const bool is_outgoing = random_.below(2) == 0;
        schedule_cut(is_outgoing ? *owner_ : other, is_outgoing ? other : *owner_, kind, 0s, 7s);
        work_for(5s);
        expect_views("5 s after a link was cut", 1s);
        work_for(4s);
    }

    void long_partition() {
        world_.isolate(owner_->machine());
        isolated_ = owner_;
        work_for(5700ms);
        expect_views("6 s after " + owner_->name() + " was isolated", 300ms);
        world_.rejoin(owner_->machine());
        isolated_ = nullptr;
        recover();
    }

    void end_owner() {
        const std::uint64_t way = random_.below(4);
        if (way == 0) {
            world_.stop(owner_->machine());
            expect_gone("1 s after it was stopped", 1s);
            return;
        }
        if (way == 1) {
            world_.lose_power(owner_->machine());
        } else {
            world_.kill(owner_->machine());
        }
        const net::nanoseconds pause = up_to(4500ms);
        world_.run_for(pause);
        // A node that starts in the meantime must not show the dead owner either.
        if (presence_machine& restarted = cluster_.any(random_); &restarted != owner_) {
            cluster_.restart_at_once(restarted);
        }
        expect_gone("6 s after it died", 6s - pause);
    }

    /// Waits until all nodes run, are linked, and show all entries.
    void recover() {
        const auto has_all_links = [this](const presence_machine& each) {
            return each.is_running() &&
                   each->status(replication::status_scope::brief).links.size() == cluster_.size() - 1;
        };
        const net::nanoseconds deadline = world_.elapsed() + 45s;
        while (world_.elapsed() < deadline &&
               !(find_wrong_view().empty() && std::ranges::all_of(cluster_, has_all_links))) {
            for (const presence_machine& each : cluster_) {
                cluster_.revive(each);
            }
            world_.run_for(250ms);
        }
        expect_views("45 s after the last fault", 0s);
    }

    // --- Checks.

    void judge(const presence_machine& at, presence_view& seen, replication::presence_event what,
               const replication::presence_entry<presence_value>& entry) {
        using enum replication::presence_event;
        const auto [name, value] = entry.value;
        const presence_machine& owner = cluster_[entry.owner.node];
        const char* mistake = nullptr;
        if (seen.contains(name) == (what == joined)) {
            mistake = " got events that do not add up, for";
        } else if (what == updated && value <= seen[name]) {
            mistake = " went back to an earlier value of";
        } else if (what == left && is_strict_ && owner.process->own.contains(name)) {
            mistake = " hid, after an outage of less than 3 s,";
        }
        if (mistake != nullptr) {
            cluster_.blame(at.name() + mistake + " an entry of node " + std::to_string(entry.owner.node));
        }
        if (what == left) {
            seen.erase(name);
        } else {
            seen[name] = value;
        }
    }

    /// Returns the entries of all nodes that `from` can reach.
    [[nodiscard]] presence_view reachable_entries(const presence_machine& from) const {
        presence_view found;
        for (const presence_machine& each : cluster_) {
            if (each.is_running() && (&each == &from || (&from != isolated_ && &each != isolated_))) {
                found.insert(each.process->own.begin(), each.process->own.end());
            }
        }
        return found;
    }

    [[nodiscard]] std::string find_wrong_view() const {
        for (const presence_machine& each : cluster_) {
            if (!each.is_running()) {
                return each.name() + " is not running";
            }
            const presence_view expected = reachable_entries(each);
            presence_view listed;
            for (const auto& entry : each.process->room.entries()) {
                listed.insert(entry.value);
            }
            if (listed != expected || each.process->seen != expected) {
                return each.name() + " shows other entries than the nodes in its reach have";
            }
        }
        return {};
    }

    void expect_views(const std::string& when, net::nanoseconds within) {
        const std::string found = cluster_.poll(50ms, within, [this] { return find_wrong_view(); });
        cluster_.blame(found.empty() ? "" : when + ": " + found);
    }

    void expect_gone(const std::string& when, net::nanoseconds after) {
        world_.run_for(after);
        const auto is_of_owner = [this](const auto& entry) {
            return entry.owner.node == owner_->options.id;
        };
        for (const presence_machine& each : cluster_) {
            if (each.is_running() && std::ranges::any_of(each.process->room.entries(), is_of_owner)) {
                cluster_.blame(each.name() + " shows entries of " + owner_->name() + ", " + when);
            }
        }
    }

    [[nodiscard]] net::nanoseconds up_to(net::nanoseconds most) {
        return net::nanoseconds(random_.between(0, static_cast<std::uint64_t>(most.count())));
    }

    net::sim::random_source random_;
    const bool has_faults_;
    const std::uint32_t frame_bytes_ = random_.below(2) == 0 ? 8192 : 65536;
    /// A machine that certainly has entries.
    presence_machine* owner_ = nullptr;
    const presence_machine* isolated_ = nullptr;
    /// True while only its owner may make an entry disappear.
    bool is_strict_ = false;
    std::uint64_t names_ = 0;
    scenario_cluster<presence_machine> cluster_;
    net::sim::world& world_ = cluster_.world;
};

} // namespace

net::sim::outcome run_presence(const net::sim::run_options& options) {
    return presence_cluster(options).run();
}

} // namespace phoenix::simulation
