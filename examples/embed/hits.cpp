// Processes that share a counter. Each start adds one. In two terminals:
//   hits 1 127.0.0.1:7901 127.0.0.1:7902
//   hits 2 127.0.0.1:7902 127.0.0.1:7901
#include <phoenix/replication/accept_clients.hpp>
#include <phoenix/replication/node.hpp>

#include <iostream>

using namespace phoenix::replication;

int main(int argc, char** argv) {
    if (argc < 4) {
        std::cerr << "usage: hits ID ADDRESS PEER_ADDRESS...\n";
        return 2;
    }
    node_options options{.id = std::stoi(argv[1]), .cluster = "tea", .secret = "read this from a file"};
    options.listen = argv[2];
    options.peers.assign(argv + 3, argv + argc);

    phoenix::net::loop loop;
    node node(loop, options);
    accept_client_writes<counter>(node);
    auto hits = node.open<counter>("hits");
    const auto watching = hits.on_change([](const counter& all) { std::cout << all.value() << std::endl; });
    hits.update([](auto count) { count.increment(); });
    loop.run(node.run());
}
