// Tests who may connect, with a server and its clients on simulated machines.
#include <phoenix/net/connect.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/tls/any_stream.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/detail/client_source.hpp>

#include "../../net/test_authority.hpp"
#include "command_bench.hpp"
#include <resp/login/login_throttle.hpp>
#include <resp/server/client_ports.hpp>

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <deque>
#include <optional>
#include <string>
#include <system_error>
#include <vector>

namespace resp {

BOOST_AUTO_TEST_SUITE(access_server)

namespace {

using namespace std::chrono_literals;

constexpr std::uint16_t plain_port = 6379;
constexpr std::uint16_t tls_port = 6380;

/// A connection that collects all replies. "<end>" stands for the end of the connection.
struct visitor {
    std::optional<net::any_stream> peer;
    std::string received;
};

net::task<> receive_all(visitor* self) {
    try {
        for (bool is_open = true; is_open;) {
            const auto data = co_await self->peer->read_some();
            self->received.append(reinterpret_cast<const char*>(data.data()), data.size());
            is_open = !data.empty();
        }
    } catch (const std::system_error&) { // NOLINT(bugprone-empty-catch): a reset is an end, too
    }
    self->received += "<end>";
}

net::task<> dial(visitor* self, net::endpoint address, const net::tls_context* tls, bool reads) {
    net::stream socket = co_await net::connect(address);
    if (tls != nullptr) {
        net::tls_stream secure = co_await net::tls_stream::connect(std::move(socket), *tls, "peer.test");
        self->peer.emplace(std::move(secure));
    } else {
        self->peer.emplace(std::move(socket));
    }
    if (reads) {
        co_await receive_all(self);
    }
}

net::task<> send_text(visitor* self, std::string text) {
    co_await self->peer->write(text);
}

net::task<> write_file(std::string path, std::string text) {
    net::file_options options;
    options.access = net::file_access::read_write;
    options.creation = net::file_creation::if_missing;
    options.truncate = true;
    net::file made = co_await net::file::open(path, options);
    co_await made.write_at(0, text);
}

net::task<> serve_ports(net::loop* here, bench* peer, port_options addresses, server_options limits) {
    replication::node_options options;
    options.id = 1;
    options.cluster = "lab";
    options.secret = "a secret of some length";
    replication::node self(*here, bench::types(), options);
    client_ports ports(addresses);
    ports.open(*here, {});
    const tls_doors secure = ports.secure();
    net::task<> serving = serve_clients(ports.plain(), peer->run, self, limits, nullptr, secure);
    co_await net::when_any(std::move(serving), ports.watch_certificates());
}

struct site {
    explicit site(const access_options& access = {}, const server_options& limits = {},
                  net::tls_client_certificates certificates = net::tls_client_certificates::required,
                  const executor_options& commands = {})
        : peer({1, 10}, commands), server(world.add_node({}, logging_into(log))), elsewhere(world.add_node()),
          root("root", server.here().wall_now()), client_tls(root.credentials_for({"DNS:client.test"})) {
        peer.run.remove(peer.client);
        peer.run.access().configure(access);
        port_options addresses;
        addresses.plain = {net::endpoint::any_v4(plain_port)};
        addresses.tls = {net::endpoint::any_v4(tls_port)};
        addresses.credentials = root.credentials_for({"DNS:peer.test"});
        addresses.credentials.revocations = root.revoke({});
        addresses.files = {{{"/peer.crt", "/peer.key"}}, "/root.crt", "/root.crl"};
        addresses.handshakes.client_certificates = certificates;
        store("/peer.crt", addresses.credentials.identities.front().certificates);
        store("/peer.key", addresses.credentials.identities.front().key);
        store("/root.crt", addresses.credentials.authorities);
        store("/root.crl", addresses.credentials.revocations);
        server.here().spawn(serve_ports(&server.here(), &peer, addresses, limits));
        world.run_for(1s);
    }

    site(const site&) = delete;
    site& operator=(const site&) = delete;

    /// Streams must not outlive their loops.
    ~site() {
        for (visitor& each : visitors) {
            if (each.peer) {
                each.peer->reset();
            }
        }
        world.run_for(1s);
    }

    static net::loop_options logging_into(std::string& text) {
        net::loop_options options;
        options.log.sink = [&text](const net::log_record& record) {
            text += std::string(record.message) + "\n";
        };
        return options;
    }

    visitor& connect(net::sim::node& from, std::uint16_t port = plain_port, bool uses_tls = false,
                     bool reads = true) {
        return connect_with(uses_tls ? &client_tls : nullptr, from, port, reads);
    }

    visitor& connect_with(const net::tls_context* tls, net::sim::node& from, std::uint16_t port = tls_port,
                          bool reads = true) {
        visitor& added = begin_to_connect(tls, from, port, reads);
        world.run_for(1s);
        BOOST_TEST_REQUIRE(added.peer.has_value(), from.failure());
        return added;
    }

    visitor& begin_to_connect(const net::tls_context* tls, net::sim::node& from, std::uint16_t port,
                              bool reads = true) {
        visitor& added = visitors.emplace_back();
        const net::endpoint address =
            &from == &server ? net::endpoint::loopback_v4(port) : server.address().with_port(port);
        from.here().spawn(dial(&added, address, tls, reads));
        return added;
    }

    /// Opens connections that send nothing, and waits for only a moment.
    void flood(net::sim::node& from, std::uint16_t port, int count) {
        for (int number = 0; number < count; ++number) {
            begin_to_connect(nullptr, from, port);
        }
        world.run_for(200ms);
    }

    /// Writes a file on the server's machine.
    void store(const std::string& path, const std::string& text) {
        server.here().spawn(write_file(path, text));
        world.run_for(1s);
    }

    /// Sends a text, and returns all that has arrived after `wait`.
    std::string ask(visitor& client, const std::string& text, net::nanoseconds wait = 1s) {
        client.peer->socket().owner().spawn(send_text(&client, text));
        world.run_for(wait);
        return std::exchange(client.received, {});
    }

    [[nodiscard]] bool has_logged(std::string_view words) const { return log.contains(words); }

    std::string log;
    bench peer;
    std::deque<visitor> visitors;
    net::sim::world world{27};
    net::sim::node& server;
    net::sim::node& elsewhere;
    const net::testing::test_authority root;
    const net::tls_context client_tls;
};

access_options with_password() {
    return {.passwords = {"pw"}};
}

std::string repeated(const std::string& text, int count) {
    std::string all;
    for (int number = 0; number < count; ++number) {
        all += text;
    }
    return all;
}

client_source source_of(const std::string& address) {
    return client_source(net::endpoint::parse(address));
}

std::string set_request(std::size_t value_bytes) {
    return "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$" + std::to_string(value_bytes) + "\r\n" +
           std::string(value_bytes, 'v') + "\r\n";
}

} // namespace

BOOST_AUTO_TEST_CASE(only_loopback_addresses_and_unix_sockets_are_local) {
    for (const char* const each :
         {"127.0.0.1:1", "127.8.9.10:1", "[::1]:1", "[::ffff:127.0.0.1]:1", "unix:/run/s"}) {
        BOOST_TEST(replication::detail::is_local_client(net::endpoint::parse(each)), each);
    }
    for (const char* const each :
         {"10.0.0.127:1", "128.0.0.1:1", "[::]:1", "[::ffff:10.0.0.1]:1", "[::127.0.0.1]:1", "[7f00::1]:1"}) {
        BOOST_TEST(!replication::detail::is_local_client(net::endpoint::parse(each)), each);
    }
}

BOOST_AUTO_TEST_CASE(protected_mode_refuses_other_machines_unless_there_is_a_password) {
    site at;
    const std::string denied = "-" + std::string(protected_mode_error) + "\r\n<end>";
    BOOST_TEST(at.connect(at.elsewhere).received == denied);
    BOOST_TEST(at.connect(at.elsewhere, tls_port, true).received == denied);
    BOOST_TEST(at.has_logged("in protected mode"));
    BOOST_TEST(at.ask(at.connect(at.server), "PING\r\n") == "+PONG\r\n");

    site guarded(with_password());
    BOOST_TEST(guarded.ask(guarded.connect(guarded.elsewhere), "AUTH pw\r\nPING\r\n") == "+OK\r\n+PONG\r\n");

    access_options open;
    open.is_protected = false;
    site unprotected(open);
    BOOST_TEST(unprotected.ask(unprotected.connect(unprotected.elsewhere), "PING\r\n") == "+PONG\r\n");
}

BOOST_AUTO_TEST_CASE(requests_are_small_until_a_login_and_again_after_reset) {
    site at(with_password());
    BOOST_TEST(at.ask(at.connect(at.elsewhere), "*11\r\n") ==
               "-ERR Protocol error: unauthenticated multibulk length\r\n<end>");
    BOOST_TEST(at.ask(at.connect(at.elsewhere), "*1\r\n$16385\r\n") ==
               "-ERR Protocol error: unauthenticated bulk length\r\n<end>");
    BOOST_TEST(at.ask(at.connect(at.elsewhere), "*2\r\n$4\r\nAUTH\r\n$2\r\npw\r\n" + set_request(300'000)) ==
               "+OK\r\n+OK\r\n");
    // The length of the value is read together with RESET, and so under the full limits.
    BOOST_TEST(at.ask(at.connect(at.server),
                      "AUTH pw\r\n*1\r\n$5\r\nRESET\r\n" + set_request(1'000'000).substr(0, 900'000))
                   .starts_with("+OK\r\n+RESET\r\n-ERR Protocol error"));
}

BOOST_AUTO_TEST_CASE(a_stranger_cannot_pile_up_replies) {
    site at(with_password());
    at.ask(at.connect(at.elsewhere, plain_port, false, false), repeated("HELLO\r\n", 20'000));
    BOOST_TEST(at.has_logged("it has not authenticated, and leaves its replies unread"));
}

BOOST_AUTO_TEST_CASE(strangers_cannot_use_up_the_memory_for_large_requests) {
    server_options limits;
    limits.total_request_bytes_max = 400'000;
    site at(with_password(), limits);
    const std::string argument = "$16000\r\n" + std::string(16'000, 'v') + "\r\n";
    const std::string incomplete = "*10\r\n" + argument + argument + argument + argument;
    for (int number = 0; number < 7; ++number) {
        BOOST_TEST(at.ask(at.connect(at.elsewhere), incomplete).empty());
    }
    BOOST_TEST(at.ask(at.connect(at.elsewhere), incomplete + argument) ==
               "-ERR Protocol error: too big request\r\n<end>");
    visitor& admin = at.connect(at.elsewhere);
    const std::string request = set_request(300'000);
    BOOST_TEST(at.ask(admin, "AUTH pw\r\n" + request.substr(0, 200'000)) == "+OK\r\n");
    BOOST_TEST(at.ask(admin, request.substr(200'000)) == "+OK\r\n");
}

BOOST_AUTO_TEST_CASE(a_large_request_waits_for_memory_until_the_stalled_ones_are_disconnected) {
    server_options limits;
    limits.total_request_bytes_max = 400'000;
    site at({}, limits);
    const std::string request = set_request(500'000);
    const std::string beginning = request.substr(0, 100'000);
    // Alone, a client may take any time.
    visitor& patient = at.connect(at.server);
    BOOST_TEST(at.ask(patient, beginning, 60s).empty());
    BOOST_TEST(at.ask(patient, request.substr(beginning.size())) == "+OK\r\n");

    std::vector<visitor*> stalled(12);
    for (visitor*& each : stalled) {
        each = &at.connect(at.server);
    }
    visitor& other = at.connect(at.server);
    for (visitor* const each : stalled) {
        at.ask(*each, beginning, 1ms);
    }
    BOOST_TEST(at.ask(patient, request, 500ms).empty());
    BOOST_TEST(at.ask(other, "PING\r\n" + set_request(300'000), 500ms) == "+PONG\r\n+OK\r\n");
    // With the full patience for each stalled client, this would take 24 s.
    BOOST_TEST(at.ask(patient, "", 6s) == "+OK\r\n");
    for (const visitor* const each : stalled) {
        BOOST_TEST(
            each->received.starts_with("-ERR closing the connection: a large request or block has stalled"));
    }
}

BOOST_AUTO_TEST_CASE(a_client_that_trickles_a_large_request_counts_as_stalled) {
    server_options limits;
    limits.total_request_bytes_max = 100'000;
    site at({}, limits);
    visitor& slow = at.connect(at.server);
    visitor& waiting = at.connect(at.server);
    const std::string request = set_request(200'000);
    std::string answer = at.ask(slow, request.substr(0, 1000));
    BOOST_TEST(at.ask(waiting, request, 10ms).empty());
    for (int bytes = 0; bytes < 200 && answer.empty(); ++bytes) {
        answer = at.ask(slow, "v", 30ms);
    }
    BOOST_TEST(answer.starts_with("-ERR closing the connection: a large request or block has stalled"));
    BOOST_TEST(at.ask(waiting, "") == "+OK\r\n");
}

BOOST_AUTO_TEST_CASE(blocks_that_fill_the_memory_for_requests_together_all_finish) {
    server_options limits;
    limits.total_request_bytes_max = 400'000;
    site at({}, limits);
    std::vector<visitor*> clients(6);
    for (visitor*& each : clients) {
        each = &at.connect(at.server);
    }
    const std::string request = set_request(100'000);
    for (visitor* const each : clients) {
        // The memory is not held during the WAIT, which never ends.
        const std::string all = "MULTI\r\n" + repeated(request, 5) + "EXEC\r\nWAIT 9 0\r\n";
        at.server.here().spawn(send_text(each, all));
    }
    at.world.run_for(1s);
    for (const visitor* const each : clients) {
        BOOST_TEST(each->received ==
                   "+OK\r\n" + repeated("+QUEUED\r\n", 5) + "*5\r\n" + repeated("+OK\r\n", 5));
    }
}

BOOST_AUTO_TEST_CASE(a_request_that_is_too_large_for_the_free_memory_is_skipped_and_refused) {
    constexpr std::size_t limit = 4'000'000;
    site at({}, {}, net::tls_client_certificates::required, {.memory_max = limit});
    visitor& client = at.connect(at.server);
    const std::string refusal =
        "-OOM command not allowed: this request is too large for the memory that is left "
        "below 'maxmemory'.\r\n";
    const std::string large = "$300000\r\n" + std::string(300'000, '*') + "\r\n";
    const std::string removal = "*4\r\n$3\r\nDEL\r\n" + large + "$1\r\na\r\n" + large;
    BOOST_TEST(at.ask(client, "SET a 1\r\n") == "+OK\r\n");
    at.peer.around.memory = 2 * limit;
    // The parts end inside and around the end of an argument.
    for (std::size_t split = 300'020; split < 300'028; ++split) {
        BOOST_TEST(at.ask(client, removal.substr(0, split)).empty());
        BOOST_TEST(at.ask(client, removal.substr(split) + "EXISTS a\r\n") == refusal + ":1\r\n");
    }
    BOOST_TEST(at.ask(client, "MULTI\r\nDEL a\r\n" + removal + "EXEC\r\nEXISTS a\r\n") ==
               "+OK\r\n+QUEUED\r\n" + refusal +
                   "-EXECABORT Transaction discarded because of previous errors.\r\n:1\r\n");
    // This request fits, but its copies would not.
    at.peer.around.memory = limit;
    BOOST_TEST(at.ask(client, "*2\r\n$4\r\nECHO\r\n$600000\r\n" + std::string(600'000, 'v') + "\r\n") ==
               refusal);
}

BOOST_AUTO_TEST_CASE(client_kill_closes_the_connections_that_match_all_filters_even_while_they_wait) {
    site at;
    visitor& admin = at.connect(at.server);
    visitor& idle = at.connect(at.server, tls_port, true);
    visitor& waiting = at.connect(at.server);
    visitor& killing = at.connect(at.server);
    const auto kill_command = [&](visitor& client) {
        const std::string id = at.ask(client, "CLIENT ID\r\n");
        return "CLIENT KILL ID " + id.substr(1, id.size() - 3);
    };
    const std::string kill_idle = kill_command(idle);
    const std::string kill_waiting = kill_command(waiting);
    const std::string kill_self = kill_command(killing);
    BOOST_TEST(at.ask(waiting, "WAIT 5 0\r\n").empty());
    BOOST_TEST(at.ask(admin, kill_idle + " ADDR a:1\r\nCLIENT KILL a:1\r\n") ==
               ":0\r\n-ERR No such client\r\n");
    BOOST_TEST(
        at.ask(admin, "CLIENT KILL USER default\r\n").starts_with("-ERR option CLIENT KILL USER is not"));
    BOOST_TEST(at.ask(killing, kill_idle + "\r\n" + kill_waiting + "\r\n" + kill_self + "\r\n") ==
               ":1\r\n:1\r\n:0\r\n");
    BOOST_TEST(idle.received == "<end>");
    BOOST_TEST(waiting.received == "<end>");
    BOOST_TEST(at.ask(killing, kill_self + " SKIPME no\r\nPING\r\n") == ":1\r\n<end>");
    BOOST_TEST(at.ask(admin, "PING\r\n") == "+PONG\r\n");
}

BOOST_AUTO_TEST_CASE(stalled_handshakes_are_bounded_in_number_and_time) {
    server_options limits;
    limits.handshakes_max = 2;
    site at(with_password(), limits);
    at.flood(at.elsewhere, tls_port, 2);
    const visitor& first = at.visitors.front();
    BOOST_TEST(at.connect(at.elsewhere, tls_port).received == "<end>");
    BOOST_TEST(at.has_logged("2 TLS handshakes are in progress already"));
    BOOST_TEST(at.ask(at.connect(at.elsewhere), "AUTH pw\r\n") == "+OK\r\n");
    BOOST_TEST(first.received.empty());
    at.world.run_for(10s);
    BOOST_TEST(first.received.ends_with("<end>"));
    BOOST_TEST(at.has_logged("the TLS handshake has stalled"));
    // Clients that have completed their handshake do not count.
    for (int number = 0; number < 3; ++number) {
        BOOST_TEST(at.ask(at.connect(at.elsewhere, tls_port, true), "AUTH pw\r\n") == "+OK\r\n");
    }
}

BOOST_AUTO_TEST_CASE(a_flood_of_one_refusal_is_logged_briefly_and_hides_no_other) {
    site at;
    at.flood(at.elsewhere, tls_port, 50);
    at.world.run_for(11s);
    BOOST_TEST(std::ranges::count(at.log, '\n') == net::log_options().messages_per_window);
    at.ask(at.connect(at.elsewhere, tls_port), "*1\r\n$4\r\nPING\r\n");
    BOOST_TEST(at.has_logged("the peer does not speak TLS: enable"));
}

BOOST_AUTO_TEST_CASE(a_tls_client_can_read_why_it_is_one_too_many) {
    server_options limits;
    limits.clients_max = 1;
    site at({}, limits);
    const std::string reply =
        at.ask(at.connect(at.server, tls_port, true), set_request(300'000) + "GET a\r\n");
    BOOST_TEST((reply == "+OK\r\n$300000\r\n" + std::string(300'000, 'v') + "\r\n"));
    BOOST_TEST(at.connect(at.server, tls_port, true).received ==
               "-ERR max number of clients reached\r\n<end>");
}

// --- Strangers that hold places.

BOOST_AUTO_TEST_CASE(a_source_is_an_ipv4_address_or_an_ipv6_network) {
    BOOST_TEST((source_of("10.0.0.1:1") == source_of("[::ffff:10.0.0.1]:2")));
    BOOST_TEST((source_of("[::ffff:10.0.0.1]:1") != source_of("[::ffff:10.0.0.2]:1")));
    BOOST_TEST((source_of("[2001:db8::1]:1") == source_of("[2001:db8::ffff:2]:2")));
    BOOST_TEST((source_of("[2001:db8::1]:1") != source_of("[2001:db8:0:1::1]:1")));
    BOOST_TEST((source_of("unix:/run/s") != source_of("[::1]:1")));
}

BOOST_AUTO_TEST_CASE(a_flood_of_strangers_displaces_only_its_own_connections) {
    server_options limits;
    limits.clients_max = 6;
    site at(with_password(), limits);
    net::sim::node& attacker = at.world.add_node();
    visitor& member = at.connect(attacker);
    BOOST_TEST(at.ask(member, "AUTH pw\r\nRESET\r\n") == "+OK\r\n+RESET\r\n");
    visitor& slow = at.connect(at.elsewhere);
    at.world.run_for(1min);
    at.flood(attacker, plain_port, 3);
    at.flood(attacker, plain_port, 200);
    BOOST_TEST(at.ask(at.connect(at.server), "AUTH pw\r\n") == "+OK\r\n");
    BOOST_TEST(at.has_logged("to make room for another: it has not completed its login"));
    BOOST_TEST(at.peer.run.clients().size() == limits.clients_max);
    BOOST_TEST(at.ask(slow, "AUTH pw\r\n") == "+OK\r\n");
    BOOST_TEST(at.ask(member, "AUTH pw\r\n") == "+OK\r\n");
}

BOOST_AUTO_TEST_CASE(a_stranger_gives_way_to_its_own_address_only_after_a_while) {
    server_options limits;
    limits.clients_max = 1;
    site at(with_password(), limits);
    const visitor& stranger = at.connect(at.elsewhere);
    const std::string full = "-ERR max number of clients reached\r\n<end>";
    BOOST_TEST(at.connect(at.elsewhere).received == full);
    at.world.run_for(1s);
    BOOST_TEST(at.ask(at.connect(at.elsewhere), "AUTH pw\r\n") == "+OK\r\n");
    BOOST_TEST(stranger.received == "<end>");
    at.world.run_for(1min);
    BOOST_TEST(at.connect(at.server).received == full);
}

BOOST_AUTO_TEST_CASE(stalled_handshakes_give_way_to_other_clients) {
    server_options limits;
    limits.handshakes_max = 4;
    site at(with_password(), limits);
    at.flood(at.world.add_node(), tls_port, 20);
    BOOST_TEST(at.ask(at.connect(at.elsewhere, tls_port, true), "AUTH pw\r\n") == "+OK\r\n");
    BOOST_TEST(at.has_logged("to make room for another: it has not completed its TLS handshake"));
}

// --- Failed logins.

BOOST_AUTO_TEST_CASE(a_guesser_gets_one_answer_a_second_and_delays_only_its_own_address) {
    site at(with_password());
    const std::string wrong = "-WRONGPASS invalid username-password pair or user is disabled.\r\n";
    visitor& guesser = at.connect(at.elsewhere);
    visitor& neighbour = at.connect(at.elsewhere);
    visitor& other = at.connect(at.server);
    BOOST_TEST(at.ask(guesser, repeated("AUTH x\r\nHELLO 2 AUTH default x\r\n", 50), 2500ms) ==
               repeated(wrong, login_throttle::failures_free + 2));
    BOOST_TEST(at.ask(other, "AUTH pw\r\n", 500ms) == "+OK\r\n");
    // A quick reply would tell a guesser that it need not wait for the others.
    BOOST_TEST(at.ask(neighbour, "HELLO 3 AUTH default pw\r\n", 900ms).empty());
    BOOST_TEST(at.ask(neighbour, "", 500ms).starts_with("%7\r\n"));
    BOOST_TEST(at.ask(neighbour, "MULTI\r\nAUTH pw\r\nEXEC\r\n", 500ms) ==
               "+OK\r\n+QUEUED\r\n*1\r\n-ERR too many logins from this address have failed: log in outside "
               "MULTI\r\n");
}

BOOST_AUTO_TEST_CASE(failed_logins_are_forgotten_in_time_and_the_memory_for_them_is_bounded) {
    login_throttle throttle;
    const client_source guesser = source_of("10.0.0.1:1");
    net::nanoseconds now = 1h;
    for (int number = 0; number < 100; ++number, now += 10s) {
        throttle.count_failure(guesser, now);
    }
    BOOST_TEST(!throttle.applies_to(guesser, now));
    for (int number = 0; number < 1000; ++number, now += login_throttle::delay) {
        throttle.count_failure(guesser, now);
    }
    BOOST_TEST(throttle.applies_to(guesser, now + 30s));
    BOOST_TEST(!throttle.applies_to(guesser, now + 1min));
    for (std::size_t number = 0; number < login_throttle::sources_max; ++number) {
        const auto byte = [](std::size_t value) {
            return static_cast<std::uint8_t>(value);
        };
        throttle.count_failure(
            client_source(net::endpoint::ipv4({11, 0, byte(number >> 8), byte(number)}, 1)), now);
    }
    BOOST_TEST(!throttle.applies_to(guesser, now));
}

// --- Certificates of open connections.

BOOST_AUTO_TEST_CASE(a_connection_ends_when_its_certificate_is_revoked_or_expires) {
    site at({}, {}, net::tls_client_certificates::optional);
    const net::tls_credentials stolen = at.root.credentials_for({"DNS:stolen.test"});
    const net::tls_context stolen_tls(stolen);
    const net::tls_context brief_tls(at.root.credentials_for({.names = "DNS:brief.test", .until = 2min}));
    const net::tls_context nameless_tls({.authorities = at.root.certificate()});
    const net::testing::test_authority branch("branch", at.server.here().wall_now(), &at.root);
    const net::tls_context branch_tls({{branch.issue({"DNS:branch.test"})}, at.root.certificate()});

    visitor& thief = at.connect_with(&stolen_tls, at.server);
    visitor& brief = at.connect_with(&brief_tls, at.server);
    visitor& nameless = at.connect_with(&nameless_tls, at.server);
    at.connect_with(&branch_tls, at.server);
    visitor& returning = at.connect_with(&branch_tls, at.server); // tries to resume the session
    BOOST_TEST(at.ask(thief, "PING\r\nWAIT 5 0\r\n") == "+PONG\r\n");

    at.store("/root.crl", at.root.revoke({stolen.identities.front().certificates}, {.until = 5min}));
    at.world.run_for(12s);
    BOOST_TEST(thief.received == "<end>");
    BOOST_TEST(at.has_logged("certificate was revoked"));
    BOOST_TEST(at.ask(brief, "PING\r\n") == "+PONG\r\n");

    at.world.run_for(2min);
    BOOST_TEST(brief.received == "<end>");
    BOOST_TEST(at.has_logged("certificate has expired"));
    BOOST_TEST(at.ask(returning, "PING\r\n") == "+PONG\r\n");

    at.world.run_for(10min);
    BOOST_TEST(returning.received == "<end>");
    BOOST_TEST(at.has_logged("revocation list cannot be used"));
    BOOST_TEST(at.ask(nameless, "PING\r\n") == "+PONG\r\n");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
