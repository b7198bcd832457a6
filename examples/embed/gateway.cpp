// A gateway with four workers: it redirects along routes on which all nodes agree, and gives each user a quota. One
// node is elected to clean up. Start it in three terminals, with N from 1 to 3, and then send requests:
//   gateway N 808N 127.0.0.1:790N 127.0.0.1:7901 127.0.0.1:7902 127.0.0.1:7903
//   curl -X PUT -d https://example.com/menu localhost:8081/routes/menu
//   curl -i -H 'User: ann' localhost:8082/go/menu      # ten times a minute, on all ports together
//   curl localhost:8083/status
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/node_thread.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include <csignal>
#include <iostream>

#include <httplib.h>

using namespace phoenix;
using namespace replication;
using namespace std::chrono_literals;

/// Only the node's thread may use these handles.
struct shared_state {
    node& here;
    raft::kv settings = here.open_kv("settings");
    keyspace& quotas = here.open_keyspace({.name = "quotas"});
    keyspace_operation<counter, std::int64_t, std::int64_t> take =
        quotas.define<counter, std::int64_t>("take", [](auto used, std::int64_t amount) {
            used.increment(amount);
            return used->value();
        });
};

/// Removes the counters of deleted routes, until it is cancelled.
static net::task<> sweep(shared_state& state, const raft::kv::held_lock& /*lock*/) {
    for (key_page page;;) {
        page = co_await or_throw(state.here.list<counter>("hits:", page.next));
        for (const std::string& key : page.keys) {
            const std::string name = "route:" + key.substr(key.find(':') + 1);
            const auto route = co_await state.settings.read(name);
            if (route && !route.value.found) {
                state.here.open<counter>(key).remove();
            }
        }
        co_await net::sleep_for(1s);
    }
}

static net::task<> run_janitor(shared_state& state, std::string name) {
    const auto work = std::bind_front(sweep, std::ref(state));
    for (;;) {
        const result<> term = co_await state.settings.with_lock("janitor", name, 3s, work);
        std::cerr << "no longer the janitor: " << to_string(term) << '\n';
    }
}

static void add_routes(httplib::Server& server, node_thread& thread, shared_state& state) {
    const table_view<std::string> routes = thread.view_of_prefix(state.settings, "route:");
    const prefix_view<counter> hits = thread.view_of_prefix<counter>("hits:");
    const auto janitor = thread.view_of(state.settings, "janitor");

    server.Get(R"(/go/(\w{1,64}))", [=, &thread, &state](const auto& request, auto& response) {
        const std::string target = routes->get("route:" + request.matches.str(1));
        const std::string user = request.get_header_value("User").substr(0, 64);
        const auto take = [&](node&) {
            return state.quotas.update(state.take, user, 1, expiry::unless_set(1min),
                                       call_options(consistency_level::majority, 1s));
        };
        if (target.empty()) {
            response.status = 404;
        } else if (const result<std::int64_t> used = thread.call(take).get(); !used || used.value > 10) {
            response.status = used ? 429 : 503;
        } else if (!thread.increment("hits:" + request.matches.str(1))) {
            response.status = 503;
        } else {
            response.set_redirect(target);
        }
    });
    const auto set_route = [&](const httplib::Request& request, httplib::Response& response) {
        const std::string key = "route:" + request.matches.str(1);
        const auto write = [&](node&) {
            return request.method == "PUT" ? state.settings.put(key, request.body)
                                           : state.settings.remove(key);
        };
        response.status = thread.call(write).get() ? 204 : 503;
    };
    server.Put(R"(/routes/(\w{1,64}))", set_route).Delete(R"(/routes/(\w{1,64}))", set_route);
    server.Get("/status", [=](const auto&, auto& response) {
        const auto leader = janitor.read();
        std::string text = "janitor " + *leader + '\n';
        hits->for_each(
            [&](auto& key, auto& count) { text += key + ' ' + std::to_string(count.value()) + '\n'; });
        response.set_content(text, "text/plain");
    });
}

int main(int argc, char** argv) try {
    if (argc < 5) {
        throw std::invalid_argument("expected the arguments ID HTTP_PORT ADDRESS ADDRESSES_OF_ALL_NODES...");
    }
    node_options options{.id = std::stoi(argv[1]), .cluster = "tea", .secret = "read this from a file"};
    options.listen = argv[3];
    options.peers.assign(argv + 4, argv + argc);
    options.bootstrap_expect = options.peers.size();

    std::optional<shared_state> state;
    node_thread thread(options, {.before_run = [&state](node& here) { state.emplace(here); }});
    thread.wait_until_caught_up();
    thread.spawn([&](node&) { return run_janitor(*state, argv[1]); }).throw_if_failed();

    httplib::Server server;
    server.new_task_queue = [] {
        return new httplib::ThreadPool(4);
    };
    // The default is SO_REUSEPORT, with which a second process would silently share the port
    // (tests/findings/httplib-shares-a-busy-port.sh).
    server.set_socket_options([](int socket) {
        const int on = 1;
        setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    });
    server.set_tcp_nodelay(true).set_payload_max_length(1024);
    add_routes(server, thread, *state);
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
    thread.stop(); // releases the lock, and hands the last counts over to a peer
} catch (const std::exception& error) {

    std::cerr << "gateway: " << error.what() << '\n';
    return 1;
}
