// Shows the users of a room as they come and go: presence ID PORT PEER_PORT NAME. In two terminals:
//   presence 1 7901 7902 Ann
//   presence 2 7902 7901 Bob
// End Bob's process with Ctrl-C: Ann sees him leave at once. Start it again, and end it with `kill -9`: Bob disappears
// after 5 s, although his process had no chance to say goodbye. If you only suspend the process, Bob returns when it
// resumes.

#include <phoenix/net/parse_number.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/node.hpp>

#include <exception>
#include <iostream>
#include <string>

using namespace phoenix;
using replication::presence_event;

int main(int argc, char** argv) try {
    if (argc != 5) {
        std::cerr << "usage: presence ID PORT PEER_PORT NAME\n";
        return 2;
    }
    replication::node_options options;
    options.id = node_id(net::parse_number<std::uint64_t>(argv[1]));
    options.cluster = "chat";
    options.secret = "a real cluster reads this from a file";
    options.listen = std::string("127.0.0.1:") + argv[2];
    options.peers = {std::string("127.0.0.1:") + argv[3]};

    net::loop loop;
    replication::node node(loop, options);
    auto lobby = node.open_presence<std::string>("lobby");

    const auto watching = lobby.on_change([&](presence_event what, const auto& user) {
        if (what != presence_event::updated) {
            std::cout << user.value << " on node " << user.owner.node
                      << (what == presence_event::joined ? " joins" : " leaves") << ", " << lobby.size()
                      << " in the lobby" << std::endl;
        }
    });

    // The entry lives as long as this handle. A server would keep one in the coroutine of each connection.
    const auto me = lobby.join(argv[4]);
    loop.run(net::when_any(net::until_signal(), node.run()));
} catch (const std::exception& error) {

    std::cerr << "presence: " << error.what() << '\n';
    return 1;
}
