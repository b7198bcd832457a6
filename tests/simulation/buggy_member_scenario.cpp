// One of four members alters single fields of its frames (frame_bugs.hpp), while all nodes use every service.
//
// One sound node starts late, and links come and go, so that the buggy member also relays and serves transfers. Then
// that member is removed. The others must serve, have all of their acknowledged writes, and do so again after a restart.
#include <phoenix/net/error.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/inspection.hpp>
#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/unstable.hpp>

#include "buggy_clients.hpp"
#include "buggy_proxy.hpp"
#include "packing.hpp"
#include "scenario_nodes.hpp"
#include "scenarios.hpp"

#include <chrono>
#include <functional>
#include <string>
#include <system_error>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

struct buggy_machine : test_node {
    /// Valid while the node runs.
    buggy_process* process = nullptr;
};

class buggy_run {
public:
    explicit buggy_run(const net::sim::run_options& options)
        : random_(options.seed, "buggy member"), has_faults_(!options.without_faults),
          bugs_(options.seed, [this](const std::string& text) { cluster_.machine(buggy_).note(text); }),
          cluster_(options.seed, options.adjusted({}), options.journal) {
        for (node_id id = 1; id <= nodes; ++id) {
            if (id != buggy_) {
                ledger_.sound[id] = {};
            }
        }
    }

    [[nodiscard]] net::sim::outcome run() {
        const std::string about =
            "node " + std::to_string(buggy_) + " is buggy, the list is " + (is_agreed_ ? "agreed" : "open");
        world_.note(about);
        for (node_id id = 1; id < nodes; ++id) {
            add_machine(id);
        }
        await("the start", [this] { return has_voters() ? "" : "the groups lack voters"; });
        disturb();
        world_.kill(cluster_.machine(buggy_));
        world_.calm();
        for (buggy_machine& each : cluster_) {
            std::erase(each.options.peers, test_cluster::address_of(buggy_));
        }
        await_service("the removal of the buggy member");
        restart_all();
        await_service("a restart");
        net::sim::outcome found = cluster_.conclude();
        found.about = about;
        found.tallies = bugs_.counts();
        return found;
    }

private:
    /// The last node starts late.
    static constexpr node_id nodes = 4;
    static constexpr int steps = 8;
    /// Covers the timeout for missing batches, and the repairs after it.
    static constexpr net::nanoseconds recovery_max = 100s;
    static constexpr const char* secret = "a secret of some length";

    /// The buggy node listens at the port of its own id, and reaches the others through their ports on its machine.
    [[nodiscard]] static net::endpoint inner_address_of(node_id id) {
        return net::endpoint::parse("127.0.0.1:" + std::to_string(7000 + id));
    }

    // --- Processes.

    [[nodiscard]] replication::node_options options_of(node_id id) const {
        replication::node_options options = scenario_options("bugs", id);
        options.secret = secret;
        options.directory = "/";
        vary_packing(options);
        // All links of the buggy node must pass its proxies. Without relays, it is more often a node's only source.
        options.address = "";
        options.tuning.session.splices_max = has_relays_ ? options.tuning.session.splices_max : 0;
        if (id == buggy_) {
            options.listen = inner_address_of(id);
        }
        for (node_id other = 1; other < nodes; ++other) {
            if (other != id) {
                options.peers.push_back(id == buggy_ ? inner_address_of(other).to_string()
                                                     : test_cluster::address_of(other));
            }
        }
        // Short pauses and small buffers let a few seconds contain every kind of frame.
        options.tuning.session.longest_pause = 500ms;
        options.tuning.loading.links_max_beside_open = 500ms;
        options.repair.interval = 5s;
        options.tuning.delta.stall_max = id == buggy_ ? 300ms : options.tuning.delta.stall_max;
        options.tuning.delta.filled_frame_bytes = 2048;
        options.tuning.store.key_bytes_max = options.tuning.delta.frames.key_bytes_max = 512;
        options.tuning.delta.buffer_batches_max = batches_kept_;
        options.tuning.durability.journal.segment_bytes = options.tuning.durability.snapshot_after_bytes =
            64UL * 1024;
        options.cache.lease = 500ms;
        options.field_shards = 2;
        options.tuning.raft.log.journal.segment_bytes = 64UL * 1024;
        options.tuning.raft.snapshot_after_entries = 10;
        options.tuning.raft_group.trailing_entries = 2;
        if (is_agreed_) {
            options.raft_members.emplace();
            options.bootstrap_delay = 100ms;
        }
        return options;
    }

    void add_machine(node_id id) {
        buggy_machine& own = cluster_.add();
        own.options = options_of(id);
        own.declare = [](replication::agents::schema& kinds) {
            kinds = buggy_process::schema();
        };
        own.serve = [this, &own, id](replication::node& node) {
            own.process = &own.keep<buggy_process>(own.machine().here(), node, ledger_);
            accept_writes(node);
            own.keep<replication::subscription>(node.rpc().serve(nap, &take_nap));
            apply_cuts();
            return net::with_scope(&buggy_run::serve, this, id);
        };
    }

    static net::task<> serve(net::scope& children, buggy_run* all, node_id id) {
        all->cluster_[id].process->start(children);
        if (id == all->buggy_) {
            all->start_proxies(children);
        }
        for (;;) {
            co_await net::sleep_for(500ms);
            try {
                co_await all->operate(id);
            } catch (const std::system_error& e) {
                if (net::is_canceled(e.code())) {
                    throw;
                }
            }
        }
    }

    void start_proxies(net::scope& children) {
        const auto blame = [this](const std::string& wrong) {
            cluster_.blame(wrong);
        };
        for (node_id id = 1; id <= nodes; ++id) {
            const net::endpoint inner = inner_address_of(id);
            children.spawn(run_buggy_proxy(
                id == buggy_ ? proxy_route{7000, inner, false, secret, blame}
                             : proxy_route{inner.port(), net::endpoint::parse(test_cluster::address_of(id)),
                                           true, secret, blame},
                &bugs_));
        }
    }

    // --- The operator.

    net::task<> operate(node_id id) {
        replication::node& node = *cluster_[id];
        if (world_.is_calm()) {
            co_await remove_others(&node);
        } else if (ledger_.is_busy) {
            if (id == buggy_ && random_.below(4) == 0) {
                co_await visit();
            } else if (id == buggy_ && random_.below(2) == 0) {
                co_await use_client();
            } else {
                // Half of these calls time out, and are cancelled.
                const node_id peer(random_.between(1, nodes));
                const std::uint64_t time_ms = random_.below(100);
                [[maybe_unused]] const auto slept = co_await node.rpc().call(peer, nap, time_ms, 50ms);
            }
        } else if (!node.is_loading()) {
            if (id == 1 && is_agreed_ && node.admin().members()->status().number == 0) {
                const auto outcome = co_await node.admin().members()->bootstrap();
                world_.note("cluster_id the list: " + outcome.reason);
            }
            if (id == first_leader_ && (!is_agreed_ || node.admin().members()->status().number != 0)) {
                co_await node.admin().bootstrap();
            }
        }
    }

    /// Removes the buggy member, and the nodes that it has made up. Its lies can keep the others from proving that they
    /// have all shards, so the operator accepts a loss. The ledger shows that there is none.
    net::task<> remove_others(replication::node* node) {
        const replication::write_mark unreachable{node->self(), ~std::uint64_t{0}};
        // This level counts all known nodes, and not only the members.
        const auto members =
            node->admin().acknowledged(unreachable, replication::consistency_level::nodes(2));
        for (const node_id id : members.value.missing) {
            if (!ledger_.sound.contains(id) && is_agreed_) {
                const auto outcome =
                    co_await node->admin().members()->remove(id, replication::departure::with_loss, 1s);
                world_.note("removing node " + std::to_string(id) + ": " + outcome.reason);
            } else if (!ledger_.sound.contains(id)) {
                // The nodes that were made up may be a majority.
                const auto outcome = co_await node->admin().remove_member(
                    id, replication::departure::with_loss, 1s, replication::removal_mode::forced);
                world_.note("forgetting node " + std::to_string(id) + ": " + outcome.reason);
            }
        }
    }

    /// Asks for conflicts through the proxy: either the admin client's frames are altered, or those of the buggy node.
    net::task<> visit() {
        replication::admin_options options{.cluster = "bugs", .secret = secret, .deadline = 1s};
        options.security.frames = replication::frame_authentication::off;
        replication::conflict_client client(cluster_.machine(buggy_).here(), options);
        const net::endpoint address = random_.below(2) == 0
                                          ? net::endpoint::parse(test_cluster::address_of(buggy_))
                                          : inner_address_of(node_id(buggy_ % nodes + 1));
        co_await client.connect(address);
        co_await client.list();
    }

    static constexpr replication::rpc_method<std::uint64_t, std::uint64_t> nap{"nap"};

    static net::task<std::uint64_t> take_nap(std::uint64_t time_ms) {
        const std::chrono::milliseconds time(time_ms % 1000);
        co_await net::sleep_for(time);
        co_return time_ms;
    }

    using client_set = crdt::or_set<std::string>;

    /// An altered write must not reach the objects whose content is checked.
    static void accept_writes(replication::node& node) {
        replication::set_client_handler<client_set>(node, [&node](codec::client_write write) {
            write.key = "client";
            replication::apply_client_write<client_set>(node, write);
        });
    }

    /// Like visit(), with a client that loads a copy, writes and compares.
    net::task<> use_client() {
        const std::string address = random_.below(2) == 0
                                        ? test_cluster::address_of(buggy_)
                                        : inner_address_of(node_id(buggy_ % nodes + 1)).to_string();
        replication::client_options options{.cluster = "bugs", .secret = secret, .members = {address}};
        options.security.frames = replication::frame_authentication::off;
        replication::client client(cluster_.machine(buggy_).here(),
                                   replication::unstable::objects(*cluster_[buggy_]).types(), options);
        client.repair_now();
        co_await net::when_any(client.run(), keep_writing(&client), net::sleep_for(200ms));
    }

    static net::task<> keep_writing(replication::client* client) {
        const auto set = client->open<client_set>("client");
        const client_set::operation add = client_set::operations::add{"tea"};
        for (;;) {
            [[maybe_unused]] const replication::result<> result = co_await set.update(add);
            co_await net::sleep_for(80ms);
        }
    }

    // --- Events.

    void disturb() {
        ledger_.is_busy = true;
        const std::uint64_t late_start = random_.between(1, 4);
        const std::uint64_t first_bug = random_.below(late_start + 1);
        for (std::uint64_t step = 0; step < steps; ++step) {
            bugs_.set_active(has_faults_ && step >= first_bug);
            if (step == late_start) {
                add_machine(nodes);
                // The buggy member is often the only source of the new node.
                cut_off_ = buggy_ != nodes && random_.below(3) != 0 ? nodes : node_id();
            } else if (has_faults_) {
                inject_fault();
            }
            apply_cuts();
            world_.run_for(700ms);
        }
        cut_off_ = 0;
        apply_cuts();
        ledger_.is_busy = false;
    }

    void inject_fault() {
        const node_id id = node_id(random_.between(1, cluster_.size()));
        const std::uint64_t choice = random_.below(6);
        if (choice < 2) {
            cut_off_ = choice == 0 ? id : node_id();
        } else if (choice == 2 && buggy_ <= cluster_.size()) {
            cluster_.restart_later(cluster_[buggy_], 400ms);
        } else if (choice == 3 && id != buggy_ && buggy_ <= cluster_.size() &&
                   cluster_[buggy_].is_running()) {
            world_.reset_connection(cluster_.machine(id), cluster_.machine(buggy_));
        }
    }

    /// Leaves a sound node `cut_off_` only its link to the buggy one. The buggy node loses one link instead.
    void apply_cuts() {
        for (node_id id = 1; id <= cluster_.size(); ++id) {
            for (node_id other = 1; other <= nodes && cluster_[id].is_running(); ++other) {
                const auto separates = [this](std::uint64_t one, std::uint64_t two) {
                    return one == cut_off_ && one != two &&
                           (one == buggy_ ? two == one % nodes + 1 : two != buggy_);
                };
                replication::node& node = *cluster_[id];
                if (separates(id, other) || separates(other, id)) {
                    replication::testing::cut(node, other);
                } else {
                    replication::testing::heal(node, other);
                }
            }
        }
    }

    void restart_all() {
        if (cluster_.has_failed()) {
            return;
        }
        // The last write of each node was confirmed as durable, together with all earlier ones.
        for (auto& [id, written] : ledger_.sound) {
            world_.lose_power(cluster_.machine(id));
            written.placed.clear();
        }
        world_.run_for(100ms);
        for (const auto& [id, written] : ledger_.sound) {
            world_.start(cluster_.machine(id));
        }
    }

    // --- Checks.

    [[nodiscard]] bool has_voters() {
        if (!cluster_[1].is_running()) {
            return false;
        }
        replication::node& node = *cluster_[1];
        const replication::raft::configuration group = node.agents().group().status().members;
        return group.voters.size() == nodes - 1 && !group.is_joint() &&
               (!is_agreed_ || node.admin().members()->status().voters.size() == nodes - 1);
    }

    void await_service(const std::string& event) {
        ++ledger_.round;
        await(event, [this] {
            for (const auto& [id, written] : ledger_.sound) {
                if (!cluster_[id].is_running()) {
                    return "node " + std::to_string(id) + " does not run";
                }
            }
            for (const auto& [id, written] : ledger_.sound) {
                const std::string fault = cluster_[id].process->find_fault();
                if (!fault.empty()) {
                    return "node " + std::to_string(id) + " " + fault;
                }
            }
            return std::string();
        });
    }

    /// Runs until `find_fault` returns an empty text. That text becomes the failure if this takes too long.
    void await(const std::string& event, const std::function<std::string()>& find_fault) {
        world_.note("waiting for the nodes after " + event);
        const std::string fault = cluster_.poll(250ms, recovery_max, find_fault);
        cluster_.blame(fault.empty() ? "" : "after " + event + ": " + fault);
    }

    net::sim::random_source random_;
    const bool has_faults_;
    const node_id buggy_ = node_id(random_.between(1, nodes));
    const node_id first_leader_ = buggy_ != nodes && random_.below(2) == 0 ? buggy_ : node_id(1);
    const bool is_agreed_ = random_.below(3) == 0;
    const bool has_relays_ = random_.below(3) == 0;
    const std::size_t batches_kept_ = random_.below(2) == 0 ? 4 : 1000;
    frame_bugs bugs_;
    buggy_ledger ledger_;
    std::uint64_t cut_off_ = 0;
    scenario_cluster<buggy_machine> cluster_;
    net::sim::world& world_ = cluster_.world;
};

} // namespace

net::sim::outcome run_buggy_member(const net::sim::run_options& options) {
    return buggy_run(options).run();
}

} // namespace phoenix::simulation
