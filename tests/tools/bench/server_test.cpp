// Tests of how the server treats clients that violate the protocol.
#include <phoenix/net/connect.hpp>
#include <phoenix/net/line_reader.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/when_any.hpp>

#include <bench/program/workloads.hpp>
#include <bench/runner/control.hpp>
#include <bench/runner/server.hpp>

#include <boost/json/serialize.hpp>
#include <boost/test/unit_test.hpp>

#include <cstddef>
#include <functional>
#include <optional>
#include <ostream>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

using namespace phoenix;
using namespace phoenix::bench;
namespace json = boost::json;

BOOST_AUTO_TEST_SUITE(server_test)

namespace {

using texts = std::vector<std::string>;

net::task<> serve(net::listener* door, std::ostream* log) {
    net::loop& here = co_await net::this_loop();
    test_server tests(here, phoenix_bench(), door->local_endpoint(), *log);
    const auto talk = std::bind_front(&test_server::talk, &tests);
    co_await net::serve(*door, talk);
}

/// Sends a line, and returns the reply, or an empty text if the server closes the connection.
net::task<std::string> ask(net::stream* peer, std::string line) {
    line += '\n';
    co_await peer->write(line);
    net::line_reader replies(*peer);
    const std::optional<std::string_view> reply = co_await replies.next();
    co_return std::string(reply.value_or(""));
}

/// Sends each line over a connection of its own, and returns the replies.
net::task<texts> ask_each(net::endpoint server, texts lines) {
    texts replies;
    for (const std::string& each : lines) {
        net::stream peer = co_await net::connect(server);
        std::string reply = co_await ask(&peer, each);
        replies.push_back(std::move(reply));
    }
    co_return replies;
}

std::string request_for(const plan& wanted) {
    return json::serialize(json::object{{"plan", wanted.to_json()}});
}

/// Begins a test, opens `number` connections for it, and returns the server's reply on each connection.
net::task<texts> open_connections(net::endpoint server, plan wanted, int number) {
    net::stream control = co_await net::connect(server);
    const std::string hello = co_await ask(&control, request_for(wanted));
    const std::string token =
        json::serialize(json::object{{"connection", parse_line(hello).at("connection")}});
    texts replies;
    std::vector<net::stream> peers;
    for (int opened = 0; opened < number; ++opened) {
        net::stream made = co_await net::connect(server);
        std::string reply = co_await ask(&made, token);
        replies.push_back(std::move(reply));
        peers.push_back(std::move(made));
    }
    co_return replies;
}

/// Runs a client beside a server, and returns the client's result.
template <class Client, class... Args>
texts run_client(Client client, Args... args) {
    net::loop here;
    net::listener door(here, net::endpoint::parse("127.0.0.1:0"));
    std::ostringstream log;
    auto done =
        here.run(net::when_any(client(door.local_endpoint(), std::move(args)...), serve(&door, &log)));
    BOOST_TEST_REQUIRE(done.index() == 0U);
    return std::get<0>(std::move(done));
}

} // namespace

BOOST_AUTO_TEST_CASE(invalid_requests_are_refused_with_a_reason) {
    plan too_large;
    too_large.parallel = 10'000;
    too_large.bytes = 1 << 20;
    const texts replies =
        run_client(&ask_each, texts{"GET / HTTP/1.1", "{}", R"({"plan": {"workload": "ping"}})",
                                    R"({"connection": "guessed"})", request_for(too_large)});
    BOOST_TEST(replies.at(0) == R"({"error":"expected a line with a JSON object, as phoenix-bench sends it, )"
                                R"(found 'GET / HTTP/1.1'"})");
    for (const std::size_t incomplete : {std::size_t{1}, std::size_t{2}}) {
        BOOST_TEST(replies.at(incomplete).contains("use the same version on both machines"),
                   replies.at(incomplete));
    }
    BOOST_TEST(replies.at(3) == R"({"error":"this test has ended"})");
    BOOST_TEST(replies.at(4) ==
               R"({"error":"--parallel times --length: expected at most 4 GiB, found 10.5 GB"})");
}

BOOST_AUTO_TEST_CASE(a_client_cannot_open_more_connections_than_it_has_announced) {
    plan wanted;
    wanted.parallel = 2;
    const texts expected{"{}", "{}",
                         R"({"error":"expected 2 connections for this test, found another one"})"};
    BOOST_TEST(run_client(&open_connections, wanted, 3) == expected, boost::test_tools::per_element());
}

BOOST_AUTO_TEST_CASE(an_error_about_an_invalid_line_cannot_control_the_terminal) {
    const auto is_safe = [](const std::exception& e) {
        return std::string_view(e.what()).ends_with("found '?[31m?'");
    };
    BOOST_CHECK_EXCEPTION((void)parse_line("\x1b[31m\r"), std::runtime_error, is_safe);
}

BOOST_AUTO_TEST_SUITE_END()
