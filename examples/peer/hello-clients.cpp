// A node like hello-peer, which also lets clients such as examples/python/peer.py change its counter and its set:
//   hello-clients 1 7901 7902
//   hello-clients 2 7902 7901
// Type a name to add it to the set and increment the counter, or `-` and a name to remove it. Ctrl-D ends the process.
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/net/parse_number.hpp>
#include <phoenix/replication/client.hpp>
#include <phoenix/replication/node.hpp>

#include <exception>
#include <iostream>
#include <string>
#include <thread>

using namespace phoenix;
using counter = crdt::pn_counter;
using names = crdt::or_set<std::string>;

int main(int argc, char** argv) try {
    if (argc != 4) {
        std::cerr << "usage: hello-clients ID PORT PEER_PORT\n";
        return 2;
    }
    // examples/python/crdts.py implements these two encodings, which are simpler than those of the default types.
    replication::type_registry types;
    types.add<counter>("counter");
    types.add<names>("names");

    const replication::node_options options{
        .id = node_id(net::parse_number<std::uint64_t>(argv[1])),
        .cluster = "hello",
        .secret = "a real cluster reads this from a file",
        .listen = std::string("127.0.0.1:") + argv[2],
        .peers = {std::string("127.0.0.1:") + argv[3]},
    };

    net::loop loop;
    replication::node node(loop, std::move(types), options);
    auto hits = node.open<counter>("hits");
    auto guests = node.open<names>("guests");
    // Clients can read all types, and change these.
    replication::accept_client_writes<counter>(node);
    replication::accept_client_writes<names>(node);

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
            if (name.starts_with('-')) {
                guests.update([&](auto set) { set.remove(name.substr(1)); });
                return;
            }
            hits.update([](auto count) { count.increment(); });
            guests.update([&](auto set) { set.add(name); });
        });
    }
    loop.stop();
    running.join();
} catch (const std::exception& error) {

    std::cerr << "hello-clients: " << error.what() << '\n';
    return 1;
}
