// Two processes that share a counter and a set: hello-peer ID PORT PEER_PORT. In two terminals:
//   hello-peer 1 7901 7902
//   hello-peer 2 7902 7901
// Each line that you type adds a name to the set and increments the counter. After Ctrl-D, a process waits up to 8 s
// until its peer has all changes, and then exits. Type more names into the remaining process, then restart the stopped
// one: it receives the new names.
#include <phoenix/net/parse_number.hpp>
#include <phoenix/replication/node.hpp>

#include <exception>
#include <iostream>
#include <string>
#include <thread>

using namespace phoenix;
using replication::counter;
using names = replication::set<std::string>;

int main(int argc, char** argv) try {
    if (argc != 4) {
        std::cerr << "usage: hello-peer ID PORT PEER_PORT\n";
        return 2;
    }
    const replication::node_options options{
        .id = node_id(net::parse_number<std::uint64_t>(argv[1])),
        .cluster = "hello",
        .secret = "a real cluster reads this from a file",
        .listen = std::string("127.0.0.1:") + argv[2],
        .peers = {std::string("127.0.0.1:") + argv[3]},
    };

    net::loop loop;
    replication::node node(loop, options);
    auto hits = node.open<counter>("hits");
    auto guests = node.open<names>("guests");

    const auto watching = guests.on_change([&](const names& all) {
        std::cout << hits->value() << " greetings from";
        for (const std::string& name : all) {
            std::cout << ' ' << name;
        }
        std::cout << std::endl;
    });

    std::thread running([&] { loop.run(node.run()); });
    for (std::string name; std::getline(std::cin, name);) {
        loop.post([&, name] {
            hits.update([](auto count) { count.increment(); });
            guests.update([&](auto set) { set.add(name); });
        });
    }
    loop.stop();
    running.join();
} catch (const std::exception& error) {

    std::cerr << "hello-peer: " << error.what() << '\n';
    return 1;
}
