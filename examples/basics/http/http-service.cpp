// An HTTP service with four workers, a rate limit for the whole cluster, and feature flags. In two terminals:
//   http-service 1 8081 127.0.0.1:7901 127.0.0.1:7902
//   http-service 2 8082 127.0.0.1:7902 127.0.0.1:7901
// Then:
//   curl -X PUT -d on localhost:8081/flags/polite
//   curl localhost:8082/hello/ann                      # ten times a minute, on both ports together
#include <phoenix/crdt/strings.hpp>
#include <phoenix/replication/node_thread.hpp>

#include <csignal>
#include <iostream>
#include <random>

#include <httplib.h>

using namespace phoenix::replication;
using namespace std::chrono_literals;
using flag_set = set<std::string>;

static void add_routes(httplib::Server& server, node_thread& node) {
    const view<flag_set> flags = node.view_of<flag_set>("flags");
    const prefix_view<counter> requests = node.view_of_prefix<counter>("requests:");

    server.Get(R"(/hello/(\w{1,64}))", [=, &node](const auto& request, auto& response) {
        const std::string user = request.matches[1];
        const std::string key = "requests:" + user;
        if (requests->get(key).value() >= 10) {
            response.status = 429;
        } else if (!node.increment(key, 1, 1min)) {
            response.status = 503;
        } else {
            const std::string greeting = flags->contains("polite") ? "Good day, " : "Hi, ";
            response.set_content(greeting + user + "\n", "text/plain");
        }
    });

    server.Put(R"(/flags/(\w{1,64}))", [&node](const auto& request, auto& response) {
        if (request.body != "on" && request.body != "off") {
            response.status = 400;
            return response.set_content("expected the body 'on' or 'off'\n", "text/plain");
        }
        const auto change = [name = request.matches.str(1), is_on = request.body == "on"](auto set) {
            is_on ? set.add(name) : set.remove(name);
        };
        response.status = node.update<flag_set>("flags", change) && node.flush() ? 204 : 503;
    });
}

int main(int argc, char** argv) try {
    if (argc < 4) {
        std::cerr << "usage: http-service ID HTTP_PORT ADDRESS PEER_ADDRESS...\n";
        return 2;
    }
    std::random_device random; // clients choose keys
    phoenix::crdt::seed_hashes(std::uniform_int_distribution<std::uint64_t>()(random));
    node_options options{.id = std::stoi(argv[1]), .cluster = "tea", .secret = "read this from a file"};
    options.listen = argv[3];
    options.peers.assign(argv + 4, argv + argc);

    node_thread node(options);
    node.wait_until_caught_up();

    httplib::Server server;
    server.new_task_queue = [] {
        return new httplib::ThreadPool(4);
    };
    // The default is SO_REUSEPORT, with which a second process would silently share the port.
    server.set_socket_options([](int socket) {
        const int on = 1;
        setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    });
    server.set_tcp_nodelay(true);
    server.set_payload_max_length(1024);
    add_routes(server, node);
    if (!server.bind_to_port("127.0.0.1", std::stoi(argv[2]))) {
        throw std::runtime_error(std::string("cannot listen on port ") + argv[2]);
    }

    // The workers inherit the mask, so that only this thread gets the signals.
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    pthread_sigmask(SIG_BLOCK, &signals, nullptr);
    const auto serving = std::async(std::launch::async, [&] { server.listen_after_bind(); });
    while (!server.is_running() && serving.wait_for(1ms) == std::future_status::timeout) {
        // An earlier stop() would have no effect.
    }
    std::cout << "serving on port " << argv[2] << std::endl;
    int received = 0;
    sigwait(&signals, &received);
    server.stop();
    serving.wait();
    node.stop(); // hands the last counts over to a peer
} catch (const std::exception& error) {

    std::cerr << "http-service: " << error.what() << '\n';
    return 1;
}
