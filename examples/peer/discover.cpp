// Nodes that find each other on a LAN by multicast: discover ID [INTERFACE]. On each machine, or in two terminals:
//   discover 1
//   discover 2
// Each start adds one to a shared counter. Name the interface if the default route does not lead to the LAN.
#include <phoenix/net/parse_number.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/udp_socket.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/node.hpp>

#include <chrono>
#include <deque>
#include <exception>
#include <iostream>
#include <string>
#include <string_view>

using namespace phoenix;
using namespace std::chrono_literals;

/// Tells the group once a second at which port the node listens.
net::task<> announce(net::udp_socket& socket, net::endpoint group, std::string port) {
    for (;;) {
        try {
            co_await socket.send(port, group);
        } catch (const std::system_error& error) {
            if (net::retry_advice(error.code()) != net::retry::later) { // the network may be down for a while
                throw;
            }
        }
        co_await net::sleep_for(1s);
    }
}

/// Dials the nodes that announce themselves. Anybody can do that, but only those who know the secret get a link.
net::task<> dial_announced(net::udp_socket& socket, replication::node& node) {
    std::deque<std::string> dialled;
    for (;;) {
        const net::datagram got = co_await socket.receive();
        const std::string_view text(reinterpret_cast<const char*>(got.data.data()), got.data.size());
        const std::uint16_t port = net::try_parse_number<std::uint16_t>(text).value_or(0);
        const std::string address = got.peer.with_port(port).to_string();
        if (port != 0 && node.admin().dial(address)) { // a node ignores its own address
            dialled.push_back(address);
        }
        if (dialled.size() > 64) { // forged and stale addresses must not pile up
            node.admin().stop_dialling(dialled.front());
            dialled.pop_front();
        }
    }
}

net::task<> run(replication::node& node, std::string interface) {
    net::loop& here = co_await net::this_loop();
    const auto group = net::endpoint::parse("239.255.70.1:7900");
    net::udp_socket socket(here, group, {.reuse_address = true, .multicast_interface = interface});
    socket.join(group);
    const std::string port = std::to_string(node.local_endpoint()->port());
    co_await net::when_all(node.run(), announce(socket, group, port), dial_announced(socket, node));
}

int main(int argc, char** argv) try {
    if (argc != 2 && argc != 3) {
        std::cerr << "usage: discover ID [INTERFACE]\n";
        return 2;
    }
    net::loop loop;
    replication::node node(loop, {.id = node_id(net::parse_number<std::uint64_t>(argv[1])),
                                  .cluster = "discover",
                                  .secret = "a real cluster reads this from a file",
                                  .listen = "0.0.0.0:0"});
    auto starts = node.open<replication::counter>("starts");
    const auto watching = starts.on_change([](const auto& all) { std::cout << all.value() << std::endl; });
    starts.update([](auto count) { count.increment(); });
    loop.run(run(node, argc == 3 ? argv[2] : ""));
} catch (const std::exception& error) {

    std::cerr << "discover: " << error.what() << '\n';
    return 1;
}
