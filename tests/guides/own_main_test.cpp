// The code that docs/guides/writing-a-peer.md quotes for a service with its own main() and HTTP server.
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/flags.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/supervision.hpp>

#include <boost/test/unit_test.hpp>

#include <functional>
#include <string>
#include <string_view>
#include <utility>

namespace own_main {

using namespace phoenix;
using namespace phoenix::replication;

using responder = std::function<void(int status, std::string_view body)>;

void answer(std::string_view path, node& node, node_monitor& monitor, const responder& respond) {
    if (path == "/metrics") {
        respond(200, telemetry::to_string(node.admin().metrics().collect()));
    } else if (path == "/livez") {
        respond(200, "alive");
    } else if (path == "/readyz") {
        const std::string obstacle = monitor.obstacle();
        respond(obstacle.empty() ? 200 : 503, obstacle);
    } else if (path == "/health") {
        monitor.ask_health([respond](const std::string& json) { respond(200, json); });
    } else if (path == "/") {
        respond(200, status_page().html);
    } else {
        respond(404, "");
    }
}

/// Stands for the service's HTTP server: requests each path once.
net::task<> serve_http(node& node, node_monitor& monitor) {
    co_await node.caught_up();
    for (const auto& [path, text] :
         {std::pair("/metrics", "phoenix_memory_used_bytes"), std::pair("/livez", ""),
          std::pair("/readyz", ""), std::pair("/health", "members"), std::pair("/", "<script")}) {
        net::event has_reply;
        std::string reply;
        answer(path, node, monitor, [&](int /*status*/, std::string_view body) {
            reply = body;
            has_reply.set();
        });
        co_await has_reply.wait();
        BOOST_TEST(reply.contains(text), "the reply to " << path);
    }
}

int run(int argc, char** argv, node_options options) {
    flag_set flags("shop", "1.0", "Sells tea");
    add_node_flags(flags, options);
    if (!flags.parse(argc, argv)) {
        return 0; // after --help, --version or --check-config
    }

    net::loop loop;
    node node(loop, options);
    const subscription administration = serve_administration(node);
    node_monitor monitor(loop, node);
    loop.run(net::when_any(node.run(serve_http(node, monitor)), monitor.run()));
    return 0;
}

} // namespace own_main

BOOST_AUTO_TEST_SUITE(own_main_test)

BOOST_AUTO_TEST_CASE(a_service_answers_each_path_itself) {
    std::string words[] = {"shop", "--id=1"};
    char* arguments[] = {words[0].data(), words[1].data(), nullptr};
    BOOST_TEST(own_main::run(2, arguments, {.cluster = "tea", .secret = "known to this test alone"}) == 0);
}

BOOST_AUTO_TEST_SUITE_END()
