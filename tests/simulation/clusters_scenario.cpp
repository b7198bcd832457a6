// Clusters are founded, grow, shrink, split and lose their disks, with wrong clocks, and beside a twin of the same name.
// The nodes have default options, and name each other in one of several ways. clusters_judge.hpp checks every answer.
//
// After the faults, the operator does only what docs/operating/membership.md and the nodes' messages say. All nodes that
// it wants must then be members of one healthy cluster. No node may be refused unless it was told to leave.
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/health.hpp>

#include "clusters_judge.hpp"
#include "scenario_nodes.hpp"
#include "scenarios.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <format>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

constexpr net::nanoseconds clusters_faulty_time = 40s;
constexpr std::size_t main_machines = 7;
constexpr std::size_t twin_machines = 2;

/// The contents of node_options::peers, and the option that names the founders.
enum class peer_naming : std::uint8_t { all, seed, ring };
enum class founder_naming : std::uint8_t { none, bootstrap_expect, members };

struct founding_machine : test_node {
    node_id id = 0;
    bool has_disk = false;
    bool is_wanted = false;
    /// True if a process with the present data was told to leave, or was started during its removal.
    bool may_have_left = false;
    /// The number of removals of this machine that have begun, and have not succeeded.
    std::size_t open_removals = 0;
    /// The number of directories that it has given up.
    std::size_t volumes = 0;
    /// The cluster to which its data is known to belong; 0 for none.
    std::uint64_t cluster = 0;
    net::nanoseconds clock_error{0};
    /// The operator's next request to this process.
    std::function<net::task<>()> errand = {};

    [[nodiscard]] bool is_twin() const noexcept { return id > main_machines; }

private:
    [[nodiscard]] net::task<> run(net::sim::node& on) override {
        if (is_wanted) {
            co_await test_node::run(on);
        }
    }
};

class founding_clusters {
public:
    founding_clusters(const net::sim::run_options& options, const net::sim::plan& plan)
        : random_(options.seed, "clusters"), peers_(static_cast<peer_naming>(random_.below(3))),
          founders_(static_cast<founder_naming>(random_.below(3))), first_size_(random_.between(2, 4)),
          disks_(random_.below(4)), may_empty_(random_.below(2) == 0),
          has_wrong_clocks_(random_.below(2) == 0), cluster_(options.seed, plan, options.journal) {
        const bool has_twin = random_.below(2) == 0;
        for (node_id id = 1; id <= main_machines + twin_machines; ++id) {
            add_machine(id, id <= first_size_ || (has_twin && id > main_machines));
        }
    }

    [[nodiscard]] net::sim::outcome run() {
        while (world_.elapsed() < clusters_faulty_time && !cluster_.has_failed()) {
            disturb(cluster_.nodes()[random_.below(main_machines)]);
            world_.run_for(std::array{20ms, 300ms, 1500ms, 4000ms}[random_.below(4)]);
        }
        const net::nanoseconds calm_since = world_.elapsed();
        world_.calm();
        cluster_.heal();
        cluster_.blame(cluster_.repeat(4min, [this] {
            world_.run_for(4s);
            return attend();
        }));
        net::sim::outcome found = cluster_.conclude();
        found.about =
            std::format("{} first nodes, peers {}, founders {}, disks {}, {} clusters", first_size_,
                        std::to_underlying(peers_), std::to_underlying(founders_), disks_, clusters_.size());
        found.operations = judge_.answers();
        found.healing = world_.elapsed() - calm_since;
        return found;
    }

private:
    // --- Processes.

    void add_machine(node_id id, bool is_wanted) {
        founding_machine& own = cluster_.add();
        own.id = id;
        own.is_wanted = is_wanted;
        own.has_disk = disks_ > 1 || (disks_ == 1 && random_.below(2) == 0);
        own.types.add<clusters_judge::element_set>("set");
        own.types.add<crdt::pn_counter>("counter");
        own.prepare = [this, &own] {
            return prepare(&own);
        };
        own.serve = [this, &own](replication::node& /*peer*/) {
            return net::with_scope(&founding_clusters::serve, this, &own);
        };
        own.on_end = [this, &own] {
            own.errand = nullptr;
            if (!own.has_disk) {
                forget_data(own);
            }
        };
    }

    /// Returns the machines that the operator wants in the cluster of `own`.
    [[nodiscard]] std::vector<node_id> roster(const founding_machine& own) const {
        std::vector<node_id> ids;
        for (const founding_machine& each : cluster_) {
            if (each.is_wanted && each.is_twin() == own.is_twin()) {
                ids.push_back(each.id);
            }
        }
        return ids;
    }

    [[nodiscard]] replication::node_options options_of(const founding_machine& own) const {
        const std::vector<node_id> ids = roster(own);
        const auto later = std::ranges::upper_bound(ids, own.id);
        const node_id next = later != ids.end() ? *later : ids.front();
        replication::node_options options = scenario_options("clusters", own.id);
        options.bootstrap_delay = replication::node_options().bootstrap_delay;
        for (const node_id each : ids) {
            if (each != own.id &&
                (peers_ == peer_naming::all || each == (peers_ == peer_naming::seed ? ids.front() : next))) {
                options.peers.push_back(test_cluster::address_of(each));
            }
        }
        if (founders_ == founder_naming::members) {
            options.members = ids;
        } else if (founders_ == founder_naming::bootstrap_expect && !own.is_twin()) {
            options.bootstrap_expect = first_size_;
        }
        options.directory = own.has_disk ? std::format("/data{}", own.volumes) : "";
        return options;
    }

    [[nodiscard]] net::task<> prepare(founding_machine* own) {
        own->options = options_of(*own);
        if (own->has_disk) {
            co_await ensure_directory(own->options.directory);
        }
    }

    [[nodiscard]] static net::task<> serve(net::scope& children, founding_clusters* all,
                                           founding_machine* own) {
        children.spawn(all->ask(own, true));
        children.spawn(all->ask(own, false));
        children.spawn(all->watch(own));
        children.spawn(run_errands(own));
        co_await (*own)->run();
    }

    [[nodiscard]] net::task<> ask(founding_machine* own, bool writes) {
        for (;;) {
            co_await net::sleep_for(std::chrono::milliseconds(random_.below(1500)));
            net::task<std::string> asking =
                writes ? judge_.write(own->get(), disks_ > 1) : judge_.read(own->get());
            cluster_.blame(co_await std::move(asking));
        }
    }

    [[nodiscard]] net::task<> watch(founding_machine* own) {
        co_await (*own)->until_directory_read();
        judge_.count_start(**own);
        for (;;) {
            co_await net::sleep_for(250ms);
            if (const std::uint64_t id = cluster_id_of(**own);
                id != 0 && std::exchange(own->cluster, id) != id) {
                judge_founding(*own);
            }
            if (own->cluster == cluster_id_of(**own)) {
                cluster_.blame(judge_.check_content(**own));
            }
            const bool is_refused = (*own)->admin().is_banned() ||
                                    (*own)->admin().loading_obstacle().contains("from before a closing");
            if (is_refused && !own->may_have_left) {
                cluster_.blame(std::format("the healthy node {} is refused: {}", std::uint64_t{own->id},
                                           (*own)->admin().loading_obstacle()));
            }
        }
    }

    [[nodiscard]] static net::task<> run_errands(founding_machine* own) {
        for (;;) {
            co_await net::sleep_for(100ms);
            if (const auto errand = own->errand) {
                co_await errand();
                own->errand = nullptr;
            }
        }
    }

    /// A further cluster may only be founded by nodes that have lost their data, and name no node that has kept its own.
    void judge_founding(const founding_machine& first) {
        if (!clusters_.try_emplace(first.cluster, first.is_twin()).second || first.is_twin()) {
            return;
        }
        for (const founding_machine& each : cluster_) {
            const bool is_named =
                std::ranges::contains(first.options.peers, test_cluster::address_of(each.id)) &&
                (first.options.members.empty() || std::ranges::contains(first.options.members, each.id));
            if (each.cluster != 0 && each.cluster != first.cluster && !clusters_.at(each.cluster) &&
                is_named &&
                std::ranges::contains(first->admin().members()->status().members, first.id,
                                      &replication::members_status::member::node)) {
                cluster_.blame(std::format("node {} has founded a second cluster beside node {}",
                                           std::uint64_t{first.id}, std::uint64_t{each.id}));
            }
        }
    }

    // --- Events.

    void forget_data(founding_machine& own) {
        own.cluster = 0;
        own.may_have_left = false;
        judge_.excuse();
    }

    void restart(founding_machine& own, net::sim::ending ending, bool is_emptied) {
        if (ending == net::sim::ending::stopped) {
            world_.stop(own.machine());
            cluster_.await([&own] { return !own.machine().is_up(); });
        } else if (ending == net::sim::ending::lost_power) {
            world_.lose_power(own.machine());
        } else {
            world_.kill(own.machine());
        }
        world_.run_for(1ms);
        if (is_emptied) {
            ++own.volumes;
            forget_data(own);
        }
        if (has_wrong_clocks_ && !world_.is_calm() && random_.below(2) == 0) {
            const net::nanoseconds error = std::chrono::seconds(random_.below(7200)) - 1h;
            world_.jump_clock(own.machine(), error - std::exchange(own.clock_error, error));
        }
        world_.after(std::chrono::milliseconds(random_.below(1500)),
                     [this, &own] { world_.start(own.machine()); });
    }

    void retire(founding_machine& own) {
        own.is_wanted = false;
        world_.kill(own.machine());
        world_.run_for(1ms);
        ++own.volumes;
        own.cluster = 0;
        own.may_have_left = false;
    }

    [[nodiscard]] static net::task<> leave(founding_machine* own) {
        own->may_have_left = true;
        own->note("leaves: " + to_string(co_await (*own)->admin().members()->leave()));
    }

    [[nodiscard]] net::task<> remove(founding_machine* at, node_id gone) {
        using enum replication::removal_mode;
        replication::departure kind = replication::departure::for_good;
        ++cluster_[gone].open_removals;
        replication::result<> removed = co_await (*at)->admin().remove_member(gone, kind, 5s, checked);
        // During the faults, the others may only be cut off.
        if (!removed && world_.is_calm() && ++refused_removals_ > 2) {
            judge_.excuse();
            kind = refused_removals_ > 4 ? replication::departure::with_loss : kind;
            removed = co_await (*at)->admin().remove_member(gone, kind, 5s, forced);
        }
        cluster_[gone].open_removals -= removed.outcome != replication::outcome::unknown ? 1 : 0;
        at->note(std::format("removes node {}: {}", std::uint64_t{gone}, to_string(removed)));
    }

    void disturb(founding_machine& own) {
        const std::uint64_t event = random_.below(16);
        founding_machine& other = cluster_[roster(own)[random_.below(roster(own).size())]];
        if (!own.is_wanted) {
            // A node that returns as a member has lost the writes that it had confirmed.
            if (own.volumes == 0 || may_empty_) {
                if (own.volumes != 0) {
                    forget_data(own);
                }
                own.may_have_left = own.open_removals > 0;
                own.is_wanted = true;
                world_.start(own.machine());
            }
        } else if (event < 4) {
            restart(own, event < 2 ? net::sim::ending::lost_power : net::sim::ending::killed,
                    may_empty_ && event % 2 == 0);
        } else if (event < 8) {
            cluster_.heal();
            std::vector<std::size_t> side{own.id};
            for (std::size_t more = random_.below(4); more > 0; --more) {
                side.push_back(random_.between(1, main_machines));
            }
            cluster_.partition(side);
        } else if (event < 11) {
            cluster_.heal();
        } else if (event < 13 && roster(own).size() > 2 && &other != &own) {
            retire(own);
            other.errand = [this, &other, gone = own.id] {
                return remove(&other, gone);
            };
        } else if (event == 13 && roster(own).size() > 2) {
            own.errand = [&own] {
                return leave(&own);
            };
        } else if (event == 14 && may_empty_) {
            for (const node_id each : roster(own)) {
                if (each <= own.id) {
                    restart(cluster_[each], net::sim::ending::killed, true);
                }
            }
        } else if (const founding_machine& twin = cluster_[main_machines + 1]; twin.cluster != 0) {
            twin.post([&twin, address = own.address()] { twin->admin().dial(address); });
        }
    }

    // --- The operator.

    /// Takes the next step, and returns what it waits for; an empty string once the cluster is healthy.
    [[nodiscard]] std::string attend() {
        for (founding_machine& each : cluster_) {
            if (each.is_twin() && each.is_wanted) {
                retire(each); // "correct the peers' addresses"
            }
        }
        const std::vector<node_id> ids = roster(cluster_[1]);
        const auto first =
            std::ranges::max_element(ids, {}, [this](node_id id) { return weight_of(cluster_[id].cluster); });
        for (const node_id id : ids) {
            if (std::string obstacle = attend(cluster_[id], cluster_[*first].cluster, ids);
                !obstacle.empty()) {
                obstacles_[id] = std::move(obstacle);
            }
        }
        if (const auto found = std::exchange(obstacles_, {}); !found.empty()) {
            return std::format("node {} {}", std::uint64_t{found.begin()->first}, found.begin()->second);
        }
        founding_machine& asked = cluster_[ids[random_.below(ids.size())]];
        const replication::cluster_health health = cluster_.await(asked, replication::check_health(*asked));
        const auto read = cluster_.await(asked, asked->read_barrier(replication::consistency_level::all));
        // The wall clocks stay wrong, so the verdict is right to say that they contradict the cluster time.
        const auto is_expected = [this](const replication::cluster_health::problem& each) {
            return has_wrong_clocks_ && each.area == replication::health_area::clocks;
        };
        return std::ranges::all_of(health.problems, is_expected) ? read.reason : health.summary;
    }

    [[nodiscard]] std::ptrdiff_t weight_of(std::uint64_t cluster) const {
        return cluster != 0 ? std::ranges::count(cluster_, cluster, &founding_machine::cluster) : 0;
    }

    [[nodiscard]] std::string attend(founding_machine& own, std::uint64_t cluster,
                                     const std::vector<node_id>& ids) {
        if (!own.has_objects()) {
            world_.start(own.machine());
            return "is down";
        }
        const replication::members_status list = own->admin().members()->status();
        const std::string obstacle = own->admin().loading_obstacle();
        if ((own.may_have_left && (list.is_leaving || own->admin().is_banned())) ||
            (own.cluster != 0 && own.cluster != cluster)) {
            restart(own, net::sim::ending::killed, true); // "restart it with an empty directory"
            return "is emptied";
        }
        if (founders_ == founder_naming::bootstrap_expect &&
            obstacle.contains("correct `members` or bootstrap_expect") && ++founder_waits_ > 3 * ids.size()) {
            founders_ = founder_naming::members;
        }
        const replication::node_options wanted = options_of(own);
        if ((wanted.peers != own.options.peers || wanted.members != own.options.members) &&
            world_.elapsed() >= next_restart_) {
            next_restart_ = world_.elapsed() + 3s;
            restart(own, net::sim::ending::stopped, false);
            return "gets new options";
        }
        for (const replication::member_lag& each : own->admin().lag().members) {
            if (const node_id known = each.node; !std::ranges::contains(ids, known)) {
                // One removal runs at a time, and at a member if there is one.
                const auto comes_first = [&](const founding_machine& other) {
                    return other.is_running() &&
                           (other.errand != nullptr ||
                            (!list.is_member && other->admin().members()->status().is_member));
                };
                if (std::ranges::none_of(cluster_, comes_first)) {
                    own.errand = [this, &own, known] {
                        return remove(&own, known);
                    };
                }
                return std::format("waits for node {}", std::uint64_t{known});
            }
        }
        if (own->is_loading()) {
            return "is loading: " + obstacle;
        }
        return list.members.size() == ids.size() ? "" : "does not count all nodes";
    }

    net::sim::random_source random_;
    const peer_naming peers_;
    founder_naming founders_;
    const std::size_t first_size_;
    /// 0 if no node has a disk, 1 if some have, and otherwise all.
    const std::uint64_t disks_;
    const bool may_empty_;
    const bool has_wrong_clocks_;
    clusters_judge judge_;
    /// The ids of all clusters, and whether the twin's machines have founded them.
    std::map<std::uint64_t, bool> clusters_;
    std::map<node_id, std::string> obstacles_;
    std::size_t refused_removals_ = 0;
    std::size_t founder_waits_ = 0;
    net::nanoseconds next_restart_{0};
    scenario_cluster<founding_machine> cluster_;
    net::sim::world& world_ = cluster_.world;
};

} // namespace

net::sim::outcome run_clusters(const net::sim::run_options& options) {
    net::sim::plan plan = net::sim::plan::drawn_from(options.seed, clusters_faulty_time);
    plan.disk.corrupt_rate = plan.disk.misdirect_rate = 0;
    plan.restart_after = 500ms;
    return founding_clusters(options, options.adjusted(plan)).run();
}

} // namespace phoenix::simulation
