// Tests of listeners on several simulated machines. The other tests of listeners are in conformance/listen_test.cpp.
#include <phoenix/net/connect.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/stream.hpp>

#include "conformance/talk.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <system_error>

BOOST_AUTO_TEST_SUITE(sim_listener_test)

namespace {

using namespace phoenix::net;
using conformance::code_of;
using namespace std::chrono_literals;

constexpr std::uint16_t port = 7000;

task<> accept_for_ever(endpoint at, listener_options options, char letter, std::string& heard) {
    loop& here = co_await this_loop();
    listener door(here, at, options);
    for (;;) {
        const stream peer = co_await door.accept();
        heard += letter;
    }
}

task<> dial(endpoint to) {
    const stream made = co_await connect(to);
}

task<> dial_once(endpoint to, std::optional<std::error_code>& code) {
    code = co_await code_of(dial(to));
}

task<> dial_often(endpoint to, int times) {
    for (int i = 0; i < times; ++i) {
        co_await dial(to);
    }
}

/// Makes 30 connections to three listeners that share a port. Returns which listener accepted each connection.
std::string spread(std::uint64_t seed) {
    std::string heard;
    sim::world all(seed);
    sim::node& server = all.add_node();
    listener_options options;
    options.reuse_port = true;
    for (const char letter : {'a', 'b', 'c'}) {
        server.here().spawn(accept_for_ever(endpoint::any_v4(port), options, letter, heard));
    }
    all.run_for(1ms);
    all.add_node().here().spawn(dial_often(server.address().with_port(port), 30));
    all.run_for(10s);
    return heard;
}

} // namespace

BOOST_AUTO_TEST_CASE(a_loopback_listener_does_not_occupy_the_port_at_other_addresses) {
    std::string heard;
    sim::world all(1);
    sim::node& server = all.add_node();
    sim::node& client = all.add_node();
    const endpoint outside = server.address().with_port(port);
    server.here().spawn(accept_for_ever(endpoint::loopback_v4(port), {}, 'l', heard));
    all.run_for(1ms);
    std::optional<std::error_code> code;
    client.here().spawn(dial_once(outside, code));
    all.run_for(1s);
    BOOST_TEST((code == make_error(ECONNREFUSED)));
    server.here().spawn(accept_for_ever(outside, {}, 'o', heard));
    all.run_for(1ms);
    client.here().spawn(dial_once(outside, code));
    all.run_for(1s);
    server.here().spawn(dial_once(endpoint::loopback_v4(port), code));
    all.run_for(1s);
    server.here().spawn(dial_once(outside, code));
    all.run_for(1s);
    BOOST_TEST(heard == "olo");
}

BOOST_AUTO_TEST_CASE(the_seed_decides_which_listener_of_a_shared_port_accepts_a_connection) {
    std::set<std::string> different;
    for (std::uint64_t seed = 1; seed <= 5; ++seed) {
        const std::string heard = spread(seed);
        BOOST_TEST(heard.size() == 30U);
        for (const char letter : {'a', 'b', 'c'}) {
            BOOST_TEST(std::ranges::count(heard, letter) > 0, "seed " << seed << " " << heard);
        }
        BOOST_TEST(spread(seed) == heard);
        different.insert(heard);
    }
    BOOST_TEST(different.size() == 5U);
}

BOOST_AUTO_TEST_CASE(a_dual_stack_listener_accepts_ipv4_connections_from_other_machines) {
    std::string heard;
    sim::world all(1);
    sim::node& server = all.add_node();
    server.here().spawn(accept_for_ever(endpoint::any_v6(port), {}, 'b', heard));
    all.run_for(1ms);
    all.add_node().here().spawn(dial_often(server.address().with_port(port), 2));
    all.run_for(1s);
    BOOST_TEST(heard == "bb");
}

BOOST_AUTO_TEST_SUITE_END()
