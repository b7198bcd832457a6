// An agent with one field of each kind, on three nodes, through a partition and a restart: agent [PORT PORT PORT]
// All three nodes run in this process, on loopback. In a real program, each process has one `server`.
#include <phoenix/replication/agents/agent.hpp>

#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/testing.hpp>

#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <string>
#include <vector>

namespace example {

using namespace phoenix;
using namespace std::chrono_literals;
using namespace replication::agents;
using replication::consistency_level;
using replication::agents::log; // hides the logarithm

struct configuration {
    static constexpr bool is_memberwise = true; // lets Phoenix serialize the struct
    std::string region = "nowhere";
    int threads = 1;
};

// Each field declares its policy once. docs/guides/agents.md lists the possible policies.
struct worker_state {
    field<counter> request_count{policy::request_count};               // may lag
    field<configuration> settings{policy::configuration};              // must be agreed on
    field<log<std::string>> audit{policy::audit_log};                  // must be on disk
    field<std::string> last_result{policy::cache_data.with_ttl(5min)}; // stays on its node
    field<std::string> price_list{policy::cache.with_ttl(1min)};       // is shared, but may vanish
    field<counter> own_refunds{policy::crdt};                          // small amounts, which may lag
    field<counter> agreed_refunds{policy::consensus};                  // large ones, which must be agreed on
};

struct server {
    server(net::loop& loop, const replication::node_options& options)
        : node(loop, options, schema().add<worker_state>("worker")),
          worker(node.open_agent<worker_state>("7")) {}

    replication::node node;
    agent<worker_state> worker;
};

void report(const std::string& action, const replication::result<>& result) {
    std::cout << "  " << action << ": " << (result ? "done" : "not done") << std::endl;
    if (!result) {
        std::cerr << "    " << to_string(result) << std::endl;
    }
}

net::task<> work(agent<worker_state>* worker, std::string job) {
    replication::result<> result =
        co_await worker->request_count.update([](auto count) { count.increment(); });
    if (result) {
        result = co_await worker->last_result.set(job);
    }
    if (result) {
        result = co_await worker->audit.update([&](auto entries) { entries.append(job); });
    }
    report(job, result);
}

net::task<> move_to(agent<worker_state>* worker, std::string region) {
    // The first update waits until a new cluster has formed its Raft group, which can take several seconds.
    const auto result =
        co_await worker->settings.update([&](configuration& next) { next.region = region; }, 30s);
    report("move " + region, result);
}

net::task<> cache_prices(agent<worker_state>* worker, std::string prices) {
    report("cache " + prices, co_await worker->price_list.set(prices));
}

// A call chooses its tier by choosing a field, since the fields of all tiers have the same type.
net::task<> refund(agent<worker_state>* worker, int amount) {
    field<counter>& refunds = amount < 100 ? worker->own_refunds : worker->agreed_refunds;
    const auto result = co_await refunds.update([amount](auto total) { total.increment(amount); });
    report("refund " + std::to_string(amount), result);
}

net::task<> count_everywhere(server* at) {
    // A call can ask for more than the field's policy promises.
    const auto requests = co_await at->worker.request_count.read({consistency_level::all, 20s});
    std::cout << "  node " << at->node.self().node << " asks all nodes: requests "
              << requests.value_or_throw().value() << std::endl;
}

net::task<> show(server* at) {
    const auto taken = co_await at->worker.snapshot();
    const snapshot<worker_state>& seen = taken.value_or_throw();
    std::cout << "  node " << at->node.self().node << " holds: requests "
              << seen[&worker_state::request_count].value() << ", region "
              << seen[&worker_state::settings].region << ", audit entries "
              << seen[&worker_state::audit].size() << ", last result \"" << seen[&worker_state::last_result]
              << '"' << std::endl;
}

/// A new group accepts updates with two voters, but survives the loss of a node only with three.
net::task<> until_all_vote(replication::raft::group group) {
    while (group.status().members.voters.size() < 3 || group.status().members.is_joint()) {
        co_await net::sleep_for(10ms);
    }
}

net::task<> partition(server* one, server* three) {
    std::cout << "Three nodes start." << std::endl;
    co_await one->node.admin().bootstrap(); // or set node_options::bootstrap_expect
    co_await move_to(&three->worker, "north");
    co_await cache_prices(&one->worker, "tea 3");
    co_await work(&one->worker, "brew");
    co_await count_everywhere(three);
    co_await until_all_vote(one->node.agents().group());

    std::cout << "Node 3 is cut off. It can work, but only the majority can change the settings."
              << std::endl;
    replication::testing::cut(three->node, 1);
    replication::testing::cut(three->node, 2);
    co_await work(&three->worker, "pour");
    co_await move_to(&one->worker, "south");
    co_await move_to(&three->worker, "west");
    co_await refund(&three->worker, 5);
    co_await refund(&three->worker, 500);
    co_await show(one);
    co_await show(three);

    std::cout << "The partition heals." << std::endl;
    replication::testing::heal(three->node, 1);
    replication::testing::heal(three->node, 2);
    co_await count_everywhere(one);
}

net::task<> restart(server* one, server* three) {
    std::cout << "Node 3 restarts." << std::endl;
    co_await three->node.caught_up(); // a slow disk can take longer than a call's timeout
    const auto settings = co_await three->worker.settings.read();
    std::cout << "  node 3 reads: region " << settings.value_or_throw().region << std::endl;
    co_await show(three);
    co_await cache_prices(&three->worker, "tea 4");
    const auto prices = co_await one->worker.price_list.read();
    std::cout << "  node 1 reads: prices " << prices.value_or_throw() << std::endl;
}

using port_list = std::vector<std::string>;

replication::node_options options_for(int id, const port_list& ports, const std::filesystem::path& folder) {
    replication::node_options options;
    options.id = id;
    options.cluster = "agents";
    options.secret = "a real cluster reads this from a file";
    options.members = {1, 2, 3};
    for (const std::string& port : ports) {
        options.peers.push_back("127.0.0.1:" + port);
    }
    options.listen = options.peers[id - 1];
    options.directory = folder / std::to_string(id);
    std::filesystem::create_directories(options.directory);
    return options;
}

net::task<> run_node_3_twice(server* one, replication::node_options options) {
    net::loop& loop = co_await net::this_loop();
    for (const auto chapter : {partition, restart}) {
        server three(loop, options);
        co_await net::when_any(three.node.run(), chapter(one, &three));
    }
}

void run(const port_list& ports, const std::filesystem::path& folder) {
    net::loop_options quiet;
    quiet.log.level = net::log_level::error;
    net::loop loop(quiet);
    server one(loop, options_for(1, ports, folder));
    server two(loop, options_for(2, ports, folder));
    loop.run(
        net::when_any(one.node.run(), two.node.run(), run_node_3_twice(&one, options_for(3, ports, folder))));
}

} // namespace example

int main(int argc, char** argv) {
    if (argc != 1 && argc != 4) {
        std::cerr << "usage: agent [PORT PORT PORT]\n";
        return 2;
    }
    const auto ports =
        argc == 4 ? example::port_list(argv + 1, argv + argc) : example::port_list{"7911", "7912", "7913"};
    std::string folder = std::filesystem::temp_directory_path() / "phoenix-agent-XXXXXX";
    int status = 0;
    try {
        if (::mkdtemp(folder.data()) == nullptr) {
            throw std::runtime_error("cannot create " + folder);
        }
        example::run(ports, folder);
    } catch (const std::exception& error) {
        std::cerr << "agent: " << error.what() << '\n';
        status = 1;
    }
    std::filesystem::remove_all(folder);
    return status;
}
