// A node inside a program that already runs on Asio: embed-node ID PORT PEER_PORT. In two terminals:
//   embed-node 1 7901 7902
//   embed-node 2 7902 7901
// Each process adds one visit per second to a shared counter, and writes the new count into a shared map. When the peer
// changes these objects, the process prints them. After Ctrl-C, it waits up to 8 s until the peer has all changes.
#include <phoenix/net/asio/asio_driver.hpp>
#include <phoenix/net/asio/bridge.hpp>
#include <phoenix/net/parse_number.hpp>
#include <phoenix/replication/node.hpp>

#include <asio/io_context.hpp>
#include <asio/signal_set.hpp>
#include <asio/steady_timer.hpp>

#include <chrono>
#include <csignal>
#include <cstdint>
#include <exception>
#include <iostream>
#include <string>
#include <system_error>

using namespace phoenix;
using replication::counter;
using last_visits = replication::map<std::string, std::int64_t>;

/// The program's own periodic work, on an Asio timer.
class visitor {
public:
    visitor(asio::io_context& host, replication::node& node)
        : node_(node), visits_(node.open<counter>("visits")), last_(node.open<last_visits>("last")),
          timer_(host) {
        visit_later();
    }

    void stop() { timer_.cancel(); }

private:
    void visit_later() {
        timer_.expires_after(std::chrono::seconds(1));
        timer_.async_wait([this](std::error_code failed) {
            if (!failed) {
                visit();
                visit_later();
            }
        });
    }

    void visit() {
        visits_.update([](auto count) { count.increment(); });
        last_.update(
            [&](auto map) { map.put("node " + std::to_string(node_.self().node), visits_->value()); });
    }

    replication::node& node_;
    replication::object<counter> visits_;
    replication::object<last_visits> last_;
    asio::steady_timer timer_;
};

int main(int argc, char** argv) try {
    if (argc != 4) {
        std::cerr << "usage: embed-node ID PORT PEER_PORT\n";
        return 2;
    }
    replication::node_options options;
    options.id = node_id(net::parse_number<std::uint64_t>(argv[1]));
    options.cluster = "hello";
    options.secret = "a real cluster reads this from a file";
    options.listen = std::string("127.0.0.1:") + argv[2];
    options.peers = {std::string("127.0.0.1:") + argv[3]};

    asio::io_context host;
    net::loop loop(net::make_asio_driver(host));
    replication::node node(loop, options);
    visitor visits(host, node);
    const auto watching = node.on_any_change(
        [&](const replication::change& seen) {
            if (seen.object.key() != "last") {
                return; // each visit changes both objects, so print once
            }
            std::cout << node.open<counter>("visits")->value() << " visits; each node's latest:";
            for (const auto& [who, count] : *node.open<last_visits>("last")) {
                std::cout << ' ' << who << ": visit " << count << ';';
            }
            std::cout << std::endl;
        },
        replication::change_source::remote);

    bool is_ending = false;
    net::co_spawn(loop, node.run(), [&](const std::exception_ptr& failure) {
        if (failure && !is_ending) {
            std::rethrow_exception(failure); // leaves host.run()
        }
    });
    asio::signal_set signals(host, SIGINT, SIGTERM);
    const auto end = [&] {
        is_ending = true;
        visits.stop();
        signals.cancel();
        loop.stop();
    };
    signals.async_wait([&](std::error_code failed, int) {
        if (!failed) {
            end();
        }
    });
    try {
        host.run();
    } catch (...) {
        // A handler has thrown an exception. Let the node close its links before it is destroyed.
        end();
        host.restart();
        host.run();
        throw;
    }
} catch (const std::exception& error) {

    std::cerr << "embed-node: " << error.what() << '\n';
    return 1;
}
