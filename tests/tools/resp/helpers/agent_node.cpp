// One of three nodes for the tests. Prints the entries of two logs, and then appends to them until it is killed.
//
//   agent_node ID FOLDER [HOST:]PORT [HOST:]PORT [HOST:]PORT
//
// Commands on standard input are lines: `show` prints "has FIELD ENTRY..." for both logs, as the whole cluster has
// them. `write FIRST` appends FIRST, FIRST + 1, ... to both logs, and prints "done FIELD ENTRY" for each acknowledged
// update. `write-alone FIRST` cuts the node's links first, so that only its own disk can save an entry.
//
// Before a write, four more commands can make a conflict. `cut` and `heal` change all links, `claim NAME` sets the field
// `owner`, and `owner` reads it from the whole cluster. Each of them prints one line.
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/testing.hpp>

#include <chrono>
#include <cstdint>
#include <iostream>
#include <string>

#include <poll.h>

namespace {

using namespace phoenix;
using namespace std::chrono_literals;
namespace agents = replication::agents;
using numbers = agents::log<std::uint64_t>;

struct books {
    agents::field<numbers> disk{agents::policy::audit_log};
    agents::field<numbers> replicated{
        agents::policy::audit_log.with_durability(agents::durability_level::replicated).with_factor(2)};
    agents::field<std::string> owner{agents::policy::crdt.with_conflicts(agents::conflict_strategy::manual)};
};

net::task<> show(std::string name, agents::field<numbers>* entries) {
    const auto all_read =
        co_await entries->read(replication::call_options(replication::consistency_level::all, 30s));
    const numbers all = all_read.value_or_throw();
    std::cout << "has " << name;
    for (const std::uint64_t each : all) {
        std::cout << ' ' << each;
    }
    std::cout << std::endl;
}

net::task<> write(std::string name, agents::field<numbers>* entries, std::uint64_t next) {
    const auto append = [&next](auto all) {
        all.append(next);
    };
    for (;; ++next) {
        const replication::result<> result = co_await entries->update(append);
        if (result) {
            std::cout << "done " << name << ' ' << next << std::endl;
        }
        co_await net::sleep_for(1ms);
    }
}

net::task<std::string> next_command() {
    for (pollfd input{0, POLLIN, 0}; ::poll(&input, 1, 0) == 0;) {
        co_await net::sleep_for(5ms);
    }
    std::string word;
    std::cin >> word;
    co_return word;
}

void change_links(replication::node& self, bool are_up) {
    for (std::uint64_t peer = 1; peer <= 3; ++peer) {
        if (are_up) {
            replication::testing::heal(self, node_id(peer));
        } else {
            replication::testing::cut(self, node_id(peer));
        }
    }
}

net::task<> answer(std::string command, replication::node* self, agents::agent<books>* agent) {
    if (command == "show") {
        co_await show("disk", &agent->disk);
        co_await show("replicated", &agent->replicated);
    } else if (command == "owner") {
        const auto name_read =
            co_await agent->owner.read(replication::call_options(replication::consistency_level::all, 30s));
        const std::string name = name_read.value_or_throw();
        std::cout << name << std::endl;
    } else if (command == "claim") {
        std::string name;
        std::cin >> name;
        const replication::result<> result = co_await agent->owner.set(name);
        std::cout << to_string(result) << std::endl;
    } else {
        change_links(*self, command == "heal");
        std::cout << "ok" << std::endl;
    }
}

net::task<> obey(replication::node* self, agents::agent<books>* agent) {
    std::string command = co_await next_command();
    while (!command.empty() && !command.starts_with("write")) {
        co_await answer(command, self, agent);
        command = co_await next_command();
    }
    if (command == "write-alone") {
        change_links(*self, false);
    }
    if (std::uint64_t first = 0; std::cin >> first) {
        co_await net::when_all(write("disk", &agent->disk, first),
                               write("replicated", &agent->replicated, first));
    }
}

} // namespace

int main(int count, char** words) {
    if (count != 6) {
        std::cerr << "usage: agent_node ID FOLDER [HOST:]PORT [HOST:]PORT [HOST:]PORT\n";
        return 2;
    }
    replication::node_options options;
    options.id = std::stoi(words[1]);
    options.directory = words[2];
    options.cluster = "books";
    options.secret = "the secret of a test on loopback";
    options.members = {1, 2, 3};
    options.field_shards = 4;
    for (int at = 3; at < count; ++at) {
        const std::string address = words[at];
        options.peers.push_back(address.contains(':') ? address : "127.0.0.1:" + address);
    }
    options.listen = net::endpoint::parse(options.peers.at(options.id - 1));
    net::loop loop;
    replication::node self(loop, options, agents::schema().add<books>("books"));
    agents::agent<books> agent = self.open_agent<books>("7");
    loop.run(net::when_any(self.run(), obey(&self, &agent)));
}
