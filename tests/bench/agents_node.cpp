// One node for million_agents.py.
//
//   phoenix_bench_agents_node ID FOLDER placed|full FOUNDERS PORT...
//
// The node listens on the port with the number ID. It answers each line of its standard input with one line:
//
//   write AGENTS        updates this node's share of the agents, and prints the number of failures
//   check AGENTS        reads them, and prints the number of wrong or failed reads
//   status              prints: 1 if settled, 1 if repair has hashed all cells, the members, cells, loaded shards, and
//                       bytes received for new shards
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/unstable.hpp>

#include "keyspace/rendezvous.hpp"
#include "visitor.hpp"

#include <chrono>
#include <cstdint>
#include <iostream>
#include <string>
#include <vector>

#include <poll.h>

namespace {

using namespace phoenix;
using namespace std::chrono_literals;
namespace agents = replication::agents;

using bench::visitor;

/// Like a load balancer, it gives most agents to one of their replicas, and every 101st to an arbitrary node.
class router {
public:
    explicit router(std::size_t nodes) {
        while (members_.size() < nodes) {
            members_.emplace_back(members_.size() + 1);
        }
        for (const std::vector<node_id>& replicas :
             replication::assign_shards(replication::keyspace_id("phoenix.fields/3"), shards, members_, 3)) {
            chosen_.push_back(replicas[chosen_.size() % replicas.size()]);
        }
    }

    [[nodiscard]] node_id node_for(std::uint64_t agent) const {
        return agent % 101 == 0 ? members_[agent % members_.size()]
                                : chosen_[replication::shard_of(std::to_string(agent), shards)];
    }

private:
    static inline const std::uint32_t shards = phoenix::replication::node_options().field_shards;

    std::vector<node_id> members_;
    std::vector<node_id> chosen_;
};

struct job {
    router routes;
    bool is_write = false;
    std::uint64_t next = 0;
    std::uint64_t end = 0;
    std::uint64_t failures = 0;
};

template <class State>
net::task<> work(replication::node* self, job* shared) {
    const auto increment = [](auto visits) {
        visits.increment();
    };
    while (shared->next < shared->end) {
        const std::uint64_t number = shared->next++;
        if (number % 1024 == 0) {
            // The writes must not outrun the disk.
            const replication::result<> saved = co_await self->until_durable();
            saved.throw_if_failed();
            co_await net::next_turn();
        }
        if (shared->routes.node_for(number) != self->self().node) {
            continue;
        }
        const std::string id = std::to_string(number);
        const std::string name = "visitor " + id;
        agents::agent<State> one = self->open_agent<State>(id);
        if (shared->is_write) {
            const replication::result<> counted = co_await one.visits.update(increment, 60s);
            const replication::result<> named = co_await one.name.set(name, 60s);
            shared->failures += counted && named ? 0U : 1U;
        } else {
            const auto seen = co_await one.snapshot(60s);
            shared->failures +=
                seen.value[&State::visits].value() == 1 && seen.value[&State::name] == name ? 0U : 1U;
        }
    }
}

void print_status(replication::node& self) {
    const replication::node_status all = self.status();
    const std::size_t members = self.admin().members()->status().members.size();
    if (all.keyspaces.empty()) {
        const std::size_t cells = replication::unstable::objects(self).size();
        std::cout << !self.is_loading() << ' ' << (all.convergence.objects == cells) << ' ' << members << ' '
                  << cells << " 0 0" << std::endl;
        return;
    }
    const replication::keyspace_status& now = all.keyspaces.front();
    std::cout << now.is_settled() << ' ' << (now.idle == now.holding) << ' ' << members << ' ' << now.objects
              << ' ' << now.counters.loaded << ' ' << now.counters.moved_bytes << std::endl;
}

template <class State>
net::task<> obey(replication::node* self) {
    constexpr std::size_t clients = 4;
    for (;;) {
        for (pollfd input{0, POLLIN, 0}; ::poll(&input, 1, 0) == 0;) {
            co_await net::sleep_for(20ms);
        }
        std::string command;
        if (!(std::cin >> command)) {
            co_return;
        }
        if (command == "status") {
            print_status(*self);
            continue;
        }
        job shared{.routes = router(self->admin().members()->status().members.size()),
                   .is_write = command == "write"};
        std::cin >> shared.end;
        std::vector<net::task<>> all;
        while (all.size() < clients) {
            all.push_back(work<State>(self, &shared));
        }
        co_await net::when_all(std::move(all));
        std::cout << shared.failures << std::endl;
    }
}

template <class State>
void run(const replication::node_options& options) {
    net::loop loop;
    replication::node self(loop, options, agents::schema().add<State>("visitor"));
    loop.run(net::when_any(self.run(), obey<State>(&self)));
}

} // namespace

int main(int count, char** words) {
    const std::vector<std::string> arguments(words, words + count);
    if (arguments.size() < 6) {
        std::cerr << "usage: phoenix_bench_agents_node ID FOLDER placed|full FOUNDERS PORT...\n";
        return 2;
    }
    replication::node_options options;
    options.id = std::stoi(arguments[1]);
    options.directory = arguments[2];
    options.cluster = "visitors";
    options.secret = "the secret of a benchmark on loopback";
    for (std::size_t index = 5; index < arguments.size(); ++index) {
        options.peers.push_back("127.0.0.1:" + arguments[index]);
    }
    const std::string address = options.peers.at(options.id - 1);
    options.listen = net::endpoint::parse(address);
    options.raft_members = replication::member_options{.address = address};
    options.bootstrap_expect = std::stoul(arguments[4]);
    arguments[3] == "placed" ? run<visitor<true>>(options) : run<visitor<false>>(options);
}
