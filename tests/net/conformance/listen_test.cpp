#include <phoenix/net/when_any.hpp>

#include "child.hpp"
#include "kernel/socket.hpp"
#include "suite.hpp"
#include "talk.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstddef>
#include <string>
#include <system_error>

#include <sys/socket.h>

namespace phoenix::net::conformance {

namespace {

const endpoint first_v4 = endpoint::loopback_v4(0);
const endpoint second_v4 = endpoint::ipv4("127.0.0.2", 0);

listener_options sharing() {
    listener_options options;
    options.reuse_port = true;
    return options;
}

listener_options for_v6_only() {
    listener_options options;
    options.v6_only = true;
    return options;
}

std::error_code code_of_listening(loop& here, const endpoint& at, const listener_options& options = {}) {
    try {
        const listener door(here, at, options);
        return {};
    } catch (const std::system_error& e) {
        return e.code();
    }
}

/// Connects to the address `to`, using the port of `door`. Returns the two endpoints that the server sees, as
/// "CLIENT to SERVER", with ports 1 and 2 instead of the real ones.
task<std::string> ends_of(listener& door, endpoint to) {
    const stream client = co_await connect(to.with_port(door.local_endpoint().port()));
    const stream server = co_await door.accept();
    BOOST_TEST(client.peer_endpoint().port() == server.local_endpoint().port());
    BOOST_TEST(client.local_endpoint().port() == server.peer_endpoint().port());
    co_return server.peer_endpoint().with_port(1).to_string() + " to " +
        server.local_endpoint().with_port(2).to_string();
}

task<> listen_at_two_addresses() {
    loop& here = co_await this_loop();
    listener first(here, first_v4);
    const std::uint16_t port = first.local_endpoint().port();
    listener second(here, second_v4.with_port(port));
    const std::string to_first = co_await ends_of(first, first_v4);
    BOOST_TEST(to_first == "127.0.0.1:1 to 127.0.0.1:2");
    const std::string to_second = co_await ends_of(second, second_v4);
    BOOST_TEST(to_second == "127.0.0.1:1 to 127.0.0.2:2");
    const std::error_code nobody = co_await code_of(dial(endpoint::ipv4("127.0.0.3", port)));
    check_code(nobody, std::errc::connection_refused);
    BOOST_TEST(code_of_listening(here, endpoint::any_v4(port)) == make_error(EADDRINUSE));
    BOOST_TEST(code_of_listening(here, first_v4.with_port(port)) == make_error(EADDRINUSE));
}

task<> listen_at_any_address() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::any_v4(0));
    const std::uint16_t port = door.local_endpoint().port();
    BOOST_TEST(code_of_listening(here, first_v4.with_port(port)) == make_error(EADDRINUSE));
    const std::string own = co_await ends_of(door, endpoint::ipv4("127.1.2.3", 0));
    BOOST_TEST(own == "127.0.0.1:1 to 127.1.2.3:2");
    // The wildcard address is not a valid destination, so the kernel connects to the loopback address instead.
    const stream client = co_await connect(door.local_endpoint());
    BOOST_TEST(client.peer_endpoint().to_string() == first_v4.with_port(port).to_string());
}

task<> share_a_port() {
    loop& here = co_await this_loop();
    listener first(here, first_v4, sharing());
    const endpoint at = first.local_endpoint();
    BOOST_TEST(code_of_listening(here, at) == make_error(EADDRINUSE));
    listener second(here, at, sharing());
    std::array<std::size_t, 2> heard{};
    for (int i = 0; i < 64; ++i) {
        const stream client = co_await connect(at);
        const auto accepted = co_await when_any(accept_and_drop(first), accept_and_drop(second));
        ++heard.at(accepted.index());
    }
    BOOST_TEST(heard[0] > 0U);
    BOOST_TEST(heard[1] > 0U);
}

task<> listen_for_both_families() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::any_v6(0));
    const std::uint16_t port = door.local_endpoint().port();
    const std::string v4 = co_await ends_of(door, first_v4);
    BOOST_TEST(v4 == "[::ffff:127.0.0.1]:1 to [::ffff:127.0.0.1]:2");
    const std::string v6 = co_await ends_of(door, endpoint::loopback_v6(0));
    BOOST_TEST(v6 == "[::1]:1 to [::1]:2");
    BOOST_TEST(code_of_listening(here, endpoint::any_v4(port)) == make_error(EADDRINUSE));
    BOOST_TEST(code_of_listening(here, first_v4.with_port(port)) == make_error(EADDRINUSE));
}

/// Listeners at [::] and 0.0.0.0 conflict, since [::] takes the port for both IPv6 and IPv4. The error must say so.
task<> listen_at_both_wildcards() {
    loop& here = co_await this_loop();
    const auto message_of_listening = [&here](const endpoint& at) {
        try {
            const listener door(here, at);
            return std::string();
        } catch (const std::system_error& e) {
            check_code(e.code(), std::errc::address_in_use);
            return std::string(e.what());
        }
    };
    std::uint16_t port = 0;
    {
        const listener both(here, endpoint::any_v6(0));
        port = both.local_endpoint().port();
        const std::string refusal = message_of_listening(endpoint::any_v4(port));
        BOOST_TEST(refusal.contains("[::] takes IPv4 connections too"), refusal);
    }
    co_await turns(3);
    const listener v4(here, endpoint::any_v4(port));
    const std::string refusal = message_of_listening(endpoint::any_v6(port));
    BOOST_TEST(refusal.contains("for IPv6 and IPv4"), refusal);
}

task<> listen_for_each_family() {
    loop& here = co_await this_loop();
    listener v6(here, endpoint::any_v6(0), for_v6_only());
    const std::uint16_t port = v6.local_endpoint().port();
    const std::error_code nobody = co_await code_of(dial(first_v4.with_port(port)));
    check_code(nobody, std::errc::connection_refused);
    listener v4(here, endpoint::any_v4(port));
    // ::ffff:127.0.0.1 is the IPv6 notation of 127.0.0.1.
    const std::string ends = co_await ends_of(v4, endpoint::ipv6("::ffff:127.0.0.1", 0));
    BOOST_TEST(ends == "127.0.0.1:1 to 127.0.0.1:2");
}

task<> be_killed_soon() {
    co_await turns(3);
    ::raise(SIGKILL);
}

task<> accept_until_killed(endpoint at) {
    loop& here = co_await this_loop();
    listener door(here, at);
    co_await when_any(accept_and_drop(door), be_killed_soon());
}

task<> listen_at(endpoint at) {
    loop& here = co_await this_loop();
    BOOST_TEST(code_of_listening(here, at) == std::error_code());
}

/// Returns a socket that keeps the kernel from giving its port to other programs. Listeners can still use the port.
owned_fd reserve_port() {
    owned_fd socket = detail::open_socket(address_family::v4);
    const int on = 1;
    BOOST_REQUIRE(::setsockopt(socket.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0);
    BOOST_REQUIRE(::bind(socket.get(), first_v4.data(), first_v4.size()) == 0);
    return socket;
}

} // namespace

CONFORMANCE_CASE(the_address_of_a_killed_process_is_free_at_once, needs_kernel) {
    const owned_fd reserved = reserve_port();
    const endpoint at = detail::local_endpoint(reserved.get());
    const std::string end = in_child([&] { row.open(loop_options())->run(accept_until_killed(at)); });
    BOOST_TEST(end == "the child was killed by signal 9");
    row.open(loop_options())->run(listen_at(at));
}

CONFORMANCE_CASE(listeners_at_two_addresses_can_have_the_same_port, needs_nothing) {
    row.open(loop_options())->run(listen_at_two_addresses());
}

CONFORMANCE_CASE(a_wildcard_listener_occupies_its_port_on_every_address, needs_nothing) {
    row.open(loop_options())->run(listen_at_any_address());
}

CONFORMANCE_CASE(listeners_with_reuse_port_share_a_port, needs_nothing) {
    row.open(loop_options())->run(share_a_port());
}

CONFORMANCE_CASE(listener_at_the_v6_wildcard_accepts_both_families, needs_v6) {
    row.open(loop_options())->run(listen_for_both_families());
}

CONFORMANCE_CASE(a_v6_only_listener_and_a_v4_listener_can_share_a_port, needs_v6) {
    row.open(loop_options())->run(listen_for_each_family());
}

CONFORMANCE_CASE(listening_at_both_wildcards_fails_with_an_explanation, needs_v6) {
    row.open(loop_options())->run(listen_at_both_wildcards());
}

} // namespace phoenix::net::conformance
