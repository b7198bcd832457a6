// Two nodes that ask each other for a price: rpc ID PORT PEER_ID PEER_PORT. In two terminals:
//   rpc 1 7901 2 7902
//   rpc 2 7902 1 7901
#include <phoenix/net/parse_number.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/node.hpp>

#include <iostream>

using namespace phoenix;
using namespace std::chrono_literals;

constexpr replication::rpc_method<std::string, std::uint64_t> quote{"quote"};

net::task<> ask(replication::node& node, node_id peer, std::string item) {
    for (;;) {
        const auto price = co_await node.rpc().call(peer, quote, item, 1s);
        std::cout << item << ": " << (price ? std::to_string(price.value) : to_string(price)) << std::endl;
        co_await net::sleep_for(1s);
    }
}

int main(int argc, char** argv) try {
    if (argc != 5) {
        std::cerr << "usage: rpc ID PORT PEER_ID PEER_PORT\n";
        return 2;
    }
    replication::node_options options;
    options.id = node_id(net::parse_number<std::uint64_t>(argv[1]));
    options.cluster = "shop";
    options.secret = "a real cluster reads this from a file";
    options.listen = std::string("127.0.0.1:") + argv[2];
    options.peers = {std::string("127.0.0.1:") + argv[4]};
    const node_id peer(net::parse_number<std::uint64_t>(argv[3]));

    net::loop loop;
    replication::node node(loop, options);
    const auto serving = node.rpc().serve(quote, [](const std::string& item) { return 100 * item.size(); });
    loop.run(net::when_any(net::until_signal(), node.run(ask(node, peer, "tea"))));
} catch (const std::exception& error) {

    std::cerr << "rpc: " << error.what() << '\n';
    return 1;
}
