// Tests the Redis-compatible server over real sockets.
#include <phoenix/net/connect.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/testing.hpp>
#include <phoenix/replication/unstable.hpp>

#include "stopped_clock.hpp"
#include <resp/server/server.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

namespace resp {

BOOST_AUTO_TEST_SUITE(server)

namespace {

using namespace std::chrono_literals;

class lonely_cluster final : public cluster {
public:
    explicit lonely_cluster(replication::node& self) : self_(self) {}

    [[nodiscard]] replication::node_status status() const override { return self_.status(); }

    [[nodiscard]] replication::cluster_lag lag() const override { return self_.admin().lag(); }

    [[nodiscard]] std::vector<replication::logged_update> recent_updates(std::size_t count) const override {
        return self_.admin().recent_updates(count);
    }

    [[nodiscard]] replication::update_log& updates() noexcept override {
        return replication::unstable::updates(self_);
    }

    void cut(node_id node) override { replication::testing::cut(self_, node); }

    void heal(node_id node) override { replication::testing::heal(self_, node); }

    void repair_now() override { self_.admin().repair_now(); }

    bool repair_now(node_id peer) override { return self_.admin().repair_now(peer); }

    bool dial(const std::string& address) override { return self_.admin().dial(address); }

    bool stop_dialling(std::string_view address) override { return self_.admin().stop_dialling(address); }

    [[nodiscard]] replication::write_mark mark() override { return self_.mark(); }

    [[nodiscard]] replication::causal_token token() override { return self_.token(); }

    [[nodiscard]] net::nanoseconds uptime() const override { return 0ns; }

    [[nodiscard]] bool is_loading() const noexcept override { return loads; }

    [[nodiscard]] std::size_t used_memory() override { return 0; }

    bool loads = false;

private:
    replication::node& self_;
};

replication::type_registry redis_types() {
    replication::type_registry types;
    add_redis_value(types);
    return types;
}

replication::node_options alone() {
    replication::node_options options;
    options.id = 1;
    options.cluster = "lab";
    options.secret = "a secret of some length";
    options.bootstrap_delay = {};
    return options;
}

struct bench {
    explicit bench(net::loop& owner, const replication::node_options& options = alone())
        : loop(owner), self(owner, redis_types(), options), around(self),
          keys(replication::unstable::objects(self), clock), run(keys, around),
          door(owner, net::endpoint::loopback_v4(0)) {}

    net::loop& loop;
    replication::node self;
    lonely_cluster around;
    stopped_clock clock;
    keyspace keys;
    executor run;
    net::listener door;
    server_options options;
    /// The events of the warnings that were logged.
    const std::set<std::string>* warnings = nullptr;
};

net::task<std::string> read_to(net::stream& peer, std::string_view end) {
    std::string all;
    while (!all.ends_with(end)) {
        const auto data = co_await peer.read_some();
        BOOST_TEST_REQUIRE(!data.empty(), "the server closed the connection after: " << all.substr(0, 200));
        all.append(reinterpret_cast<const char*>(data.data()), data.size());
    }
    co_return all;
}

net::task<> until_clients(bench& here, std::size_t count) {
    while (here.run.clients().size() != count) {
        co_await net::sleep_for(1ms);
    }
}

using talk = net::task<> (*)(bench&);

net::task<> serve_while(net::scope& children, bench* here, talk body) {
    children.spawn(here->self.run());
    children.spawn(serve_clients(std::span(&here->door, 1), here->run, here->self, here->options));
    co_await net::with_deadline(body(*here), 2min);
}

/// Runs the test on io_uring, if the kernel supports it, and on Asio.
void on_a_port(talk body, const server_options& options = {}) {
    for (const net::driver_kind driver : {net::driver_kind::automatic, net::driver_kind::asio}) {
        net::loop_options settings;
        settings.driver = driver;
        std::set<std::string> warnings;
        settings.log.level = net::log_level::warning;
        settings.log.sink = [&warnings](const net::log_record& record) {
            warnings.emplace(record.event);
        };
        net::loop owner(settings);
        owner.run([](net::loop& on, talk what, const server_options* with,
                     const std::set<std::string>* logged) -> net::task<> {
            bench here(on);
            here.options = *with;
            here.warnings = logged;
            co_await net::with_scope(&serve_while, &here, what);
        }(owner, body, &options, &warnings));
    }
}

net::task<> pipelines(bench& here) {
    net::stream peer = co_await net::connect(here.door.local_endpoint());
    co_await peer.write("SET a 1\r\nINCR a\r\n*2\r\n$3\r\nGET\r\n$1\r\na\r\nNONE\r\n");
    const std::string said = co_await read_to(peer, "with args beginning with: \r\n");
    BOOST_TEST(said == "+OK\r\n:2\r\n$1\r\n2\r\n-ERR unknown command 'NONE', with args beginning with: \r\n");
    co_await peer.write("*1\r\n:1\r\n");
    const std::string refused = co_await read_to(peer, "got ':'\r\n");
    BOOST_TEST(refused == "-ERR Protocol error: expected '$', got ':'\r\n");
    const auto end = co_await peer.read_some();
    BOOST_TEST(end.empty());
    BOOST_TEST(here.run.clients().size() == 1U);
    peer.reset();
    co_await until_clients(here, 0);
}

std::string repeated(std::string_view text, std::size_t count) {
    std::string all;
    for (std::size_t i = 0; i < count; ++i) {
        all += text;
    }
    return all;
}

net::task<std::string> read_to_end(net::stream& peer) {
    std::string all;
    for (;;) {
        const auto data = co_await peer.read_some();
        if (data.empty()) {
            co_return all;
        }
        all.append(reinterpret_cast<const char*>(data.data()), data.size());
    }
}

// More requests than fit into the buffers between client and server.
constexpr std::size_t many_requests = 300'000;

net::task<> sends_all_before_it_reads(bench& here) {
    net::stream peer = co_await net::connect(here.door.local_endpoint());
    const std::string value(100, 'v');
    co_await peer.write("SET a " + value + "\r\n");
    const std::string requests = repeated("*2\r\n$3\r\nGET\r\n$1\r\na\r\n", many_requests);
    co_await peer.write(requests);
    co_await peer.flush();
    co_await peer.write("ECHO end\r\n");
    const std::string said = co_await read_to(peer, "$3\r\nend\r\n");
    BOOST_TEST((said == "+OK\r\n" + repeated("$100\r\n" + value + "\r\n", many_requests) + "$3\r\nend\r\n"));
}

net::task<> ends_its_side_before_it_reads(bench& here) {
    net::stream peer = co_await net::connect(here.door.local_endpoint());
    const std::string requests = repeated("ECHO a-reply-that-is-longer-than-most-others\r\n", many_requests);
    co_await peer.write(requests);
    co_await peer.shutdown_send();
    const std::string said = co_await read_to_end(peer);
    BOOST_TEST((said == repeated("$39\r\na-reply-that-is-longer-than-most-others\r\n", many_requests)));
}

net::task<> leaves_too_much_unread(bench& here) {
    net::stream peer = co_await net::connect(here.door.local_endpoint());
    const std::string value(1000, 'v');
    const std::string reply = "$1000\r\n" + value + "\r\n";
    co_await peer.write("SET a " + value + "\r\n");
    const std::string requests = repeated("GET a\r\n", 100'000);
    co_await peer.write(requests);
    co_await peer.flush();
    // A client that began to read now could keep up with the server, and would never reach the limit.
    while (!here.warnings->contains("too_many_replies")) {
        co_await net::sleep_for(1ms);
    }
    const std::string said = co_await read_to_end(peer);
    const std::size_t last = said.rfind("-ERR ");
    BOOST_TEST_REQUIRE(last != std::string::npos);
    BOOST_TEST(said.substr(last).starts_with("-ERR closing the connection: "));
    // No reply is cut off: the error begins where the next reply would.
    BOOST_TEST((last - std::string_view("+OK\r\n").size()) % reply.size() == 0U);
    BOOST_TEST(last >= here.options.backlog_bytes_max);
}

net::task<> is_refused_with_much_on_its_way(bench& here) {
    for (int i = 0; i < 20; ++i) {
        net::stream peer = co_await net::connect(here.door.local_endpoint());
        const std::string request =
            "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$536870913\r\n" + std::string(17825792, 'x') + "\r\n";
        co_await peer.write(request);
        co_await peer.flush();
        const std::string said = co_await read_to_end(peer);
        BOOST_TEST(said == "-ERR Protocol error: invalid bulk length\r\n");
    }
}

net::task<> is_one_too_many(bench& here) {
    net::stream first = co_await net::connect(here.door.local_endpoint());
    net::stream second = co_await net::connect(here.door.local_endpoint());
    co_await first.write("PING\r\n");
    co_await second.write("PING\r\n");
    const std::string one = co_await read_to(first, "+PONG\r\n");
    const std::string two = co_await read_to(second, "+PONG\r\n");
    net::stream third = co_await net::connect(here.door.local_endpoint());
    co_await third.write("PING\r\n");
    const std::string said = co_await read_to_end(third);
    BOOST_TEST(said == "-ERR max number of clients reached\r\n");
    first.reset();
    co_await until_clients(here, 1);
    net::stream fourth = co_await net::connect(here.door.local_endpoint());
    co_await fourth.write("PING\r\n");
    const std::string four = co_await read_to(fourth, "+PONG\r\n");
}

net::task<> is_silent_after_a_refusal(bench& here) {
    here.around.loads = true;
    net::stream refused = co_await net::connect(here.door.local_endpoint());
    co_await refused.write("PING\r\n");
    const std::string why = co_await read_to(refused, "in memory\r\n");
    BOOST_TEST(why.starts_with("-LOADING "));
    here.around.loads = false;
    net::stream served = co_await net::connect(here.door.local_endpoint());
    co_await served.write("PING\r\n");
    const std::string before = co_await read_to(served, "+PONG\r\n");
    const std::string rest = co_await read_to_end(refused);
    BOOST_TEST(rest.empty());
    co_await until_clients(here, 1);
    co_await served.write("PING\r\n");
    const std::string after = co_await read_to(served, "+PONG\r\n");
}

net::task<> asks_before_the_peer_opens(bench& here) {
    here.around.loads = true;
    net::stream early = co_await net::connect(here.door.local_endpoint());
    co_await early.write("PING\r\n");
    co_await until_clients(here, 1);
    // The server must not reply until it has finished loading. This read waits only 50 ms, so it would miss an error
    // reply, which the server delays by 100 ms. The last read below would detect such a reply.
    bool is_refused = true;
    try {
        co_await net::with_deadline(read_to(early, "in memory\r\n"), 50ms);
    } catch (const std::system_error&) {
        is_refused = false;
    }
    BOOST_TEST(!is_refused);
    here.around.loads = false;
    const std::string served = co_await read_to(early, "+PONG\r\n");
    BOOST_TEST(served == "+PONG\r\n");
}

net::task<> costs_the_one_with_the_most(bench& here) {
    net::stream greedy = co_await net::connect(here.door.local_endpoint());
    net::stream modest = co_await net::connect(here.door.local_endpoint());
    // Only the combined limit for all clients is exceeded. `greedy` has more unread replies, so it is disconnected.
    co_await greedy.write("SET a " + std::string(60'000, 'v') + "\r\n");
    co_await greedy.write(repeated("GET a\r\n", 1000));
    while (here.run.executed_commands() < 1001) {
        co_await net::sleep_for(1ms);
    }
    BOOST_TEST(here.run.clients().size() == 2U);
    co_await modest.write(repeated("GET a\r\n", 700) + "ECHO end\r\n");
    co_await until_clients(here, 1);
    const std::string said = co_await read_to(modest, "$3\r\nend\r\n");
    BOOST_TEST(said.size() == 700 * (60'000 + std::string_view("$60000\r\n\r\n").size()) + 9);
}

net::task<> many_ask_at_once(bench& here) {
    net::stream writer = co_await net::connect(here.door.local_endpoint());
    co_await writer.write("SET a " + std::string(60'000, 'v') + "\r\n");
    const std::string said = co_await read_to(writer, "+OK\r\n");
    std::vector<net::stream> silent;
    for (int each = 0; each < 8; ++each) {
        net::stream peer = co_await net::connect(here.door.local_endpoint());
        silent.push_back(std::move(peer));
    }
    for (net::stream& each : silent) {
        co_await each.write("MGET" + repeated(" a", 200) + "\r\n");
    }
    // Each reply has 12 MB, of which the kernel takes a part. Only one client beyond the limit may linger.
    while (here.run.executed_commands() < 9) {
        co_await net::sleep_for(1ms);
    }
    const net::loop& on = co_await net::this_loop();
    for (const std::uint64_t end = on.statistics().turns + 20; on.statistics().turns < end;) {
        co_await net::sleep_for(1ms);
    }
    BOOST_TEST(here.run.clients().size() <= 5U);
}

net::task<> reads_a_long_pipeline_at_once(bench& here) {
    constexpr std::size_t count = 300;
    net::stream peer = co_await net::connect(here.door.local_endpoint());
    co_await peer.write("SET a " + std::string(60'000, 'v') + "\r\n" + repeated("GET a\r\n", count) +
                        "ECHO end\r\n");
    const std::string said = co_await read_to(peer, "$3\r\nend\r\n");
    BOOST_TEST(said.size() == 5 + count * (60'000 + std::string_view("$60000\r\n\r\n").size()) + 9);
}

net::task<> read_all_replies(net::stream peer, std::size_t count) {
    co_await peer.write(repeated("GET a\r\n", count) + "ECHO end\r\n");
    const std::string said = co_await read_to(peer, "$3\r\nend\r\n");
    BOOST_TEST(said.size() == count * (1'000'000 + std::string_view("$1000000\r\n\r\n").size()) + 9);
}

net::task<> start_readers(net::scope& readers, bench* here) {
    for (int each = 0; each < 6; ++each) {
        net::stream peer = co_await net::connect(here->door.local_endpoint());
        readers.spawn(read_all_replies(std::move(peer), 20));
    }
    co_await readers.join();
}

net::task<> many_read_long_pipelines(bench& here) {
    net::stream writer = co_await net::connect(here.door.local_endpoint());
    co_await writer.write("*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1000000\r\n" + std::string(1'000'000, 'v') +
                          "\r\n");
    const std::string said = co_await read_to(writer, "+OK\r\n");
    co_await net::with_scope(start_readers, &here);
}

net::task<> send_pipeline(net::stream& peer, const std::string& requests, bool& is_answered) {
    co_await peer.write(requests);
    const std::string said = co_await read_to(peer, "$3\r\nend\r\n");
    is_answered = true;
}

net::task<> asks_beside_a_pipeline(net::scope& children, bench* here) {
    net::stream busy = co_await net::connect(here->door.local_endpoint());
    net::stream other = co_await net::connect(here->door.local_endpoint());
    const std::string requests = repeated("INCR a\r\n", many_requests) + "ECHO end\r\n";
    bool is_answered = false;
    children.spawn(send_pipeline(busy, requests, is_answered));
    int answers = 0;
    while (!is_answered) {
        co_await other.write("PING\r\n");
        const std::string said = co_await read_to(other, "+PONG\r\n");
        ++answers;
    }
    // The pipeline gets a millisecond in each turn, and takes about 60 of them on a fast machine. A PING takes three.
    BOOST_TEST(answers > 10);
}

net::task<> is_served_beside_a_pipeline(bench& here) {
    co_await net::with_scope(&asks_beside_a_pipeline, &here);
}

net::task<> leaves_while_it_waits(bench& here) {
    {
        net::stream peer = co_await net::connect(here.door.local_endpoint());
        co_await peer.write("SET a 1\r\nWAIT 1 0\r\n");
        const std::string said = co_await read_to(peer, "+OK\r\n");
        BOOST_TEST(said == "+OK\r\n");
        BOOST_TEST(here.run.clients().size() == 1U);
    }
    // This WAIT has no timeout, and no other node can confirm the write. Only closing the connection ends the WAIT.
    co_await until_clients(here, 0);
}

net::task<> leaves_with_requests_behind(bench& here) {
    {
        net::stream together = co_await net::connect(here.door.local_endpoint());
        co_await together.write("WAIT 1 0\r\nGET a\r\nGE");
        net::stream later = co_await net::connect(here.door.local_endpoint());
        co_await later.write("SET a 1\r\nWAIT 1 0\r\n");
        const std::string said = co_await read_to(later, "+OK\r\n");
        BOOST_TEST(said == "+OK\r\n");
        co_await later.write("PING\r\n");
        co_await later.flush();
        BOOST_TEST(here.run.clients().size() == 2U);
    }
    co_await until_clients(here, 0);
}

net::task<> sends_much_while_it_waits(bench& here) {
    net::stream peer = co_await net::connect(here.door.local_endpoint());
    std::string asked = "WAIT 1 50\r\n";
    std::string expected = ":0\r\n";
    // These requests exceed the read-ahead limit of the server.
    for (int i = 0; i < 60'000; ++i) {
        asked += "PING\r\n";
        expected += "+PONG\r\n";
    }
    asked += "ECHO end\r\n";
    expected += "$3\r\nend\r\n";
    co_await peer.write(asked);
    const std::string said = co_await read_to(peer, "end\r\n");
    BOOST_TEST((said == expected));
}

net::task<std::string> ask(net::stream& peer, std::string request, std::string_view end = "\r\n") {
    co_await peer.write(request);
    co_return co_await read_to(peer, end);
}

net::task<std::string> ask_for_token(net::stream& peer) {
    const std::string said = co_await ask(peer, "SET a 1\r\nPHOENIX.TOKEN\r\nPING\r\n", "+PONG\r\n");
    const std::size_t begin = said.find('\n', said.find('$')) + 1;
    co_return said.substr(begin, said.find('\r', begin) - begin);
}

net::task<> moves_with_its_token(net::scope& children, bench* first, bench* second) {
    children.spawn(second->self.run());
    children.spawn(serve_clients(std::span(&second->door, 1), second->run, second->self, second->options));
    net::stream writer = co_await net::connect(first->door.local_endpoint());
    const std::string token = co_await ask_for_token(writer);

    net::stream reader = co_await net::connect(second->door.local_endpoint());
    const std::string early = co_await ask(reader, "PHOENIX.REACH " + token + " 1\r\n");
    BOOST_TEST(early.starts_with("-TIMEOUT reaching a token: expected the writes of node 1/"), early);
    const std::string cut = co_await ask(reader, "PHOENIX.REACH " + token.substr(1) + " 1\r\n");
    BOOST_TEST(cut.starts_with("-ERR reading a token: "), cut);

    const std::string request = "PHOENIX.REACH " + token + " 0\r\nGET a\r\nPING\r\n";
    co_await reader.write(request);
    co_await reader.flush();
    first->self.admin().dial(second->self.local_endpoint().value().to_string());
    const std::string said = co_await read_to(reader, "+PONG\r\n");
    BOOST_TEST(said == "+OK\r\n$1\r\n1\r\n+PONG\r\n");
}

net::task<> moves_to_another_peer(bench& here) {
    replication::node_options options = alone();
    options.id = 2;
    options.listen = net::endpoint::loopback_v4(0);
    bench there(here.loop, options);
    co_await net::with_scope(&moves_with_its_token, &here, &there);
}

net::task<> fetches_all_keys(net::scope& children, bench* first, bench* second) {
    children.spawn(second->self.run());
    children.spawn(serve_clients(std::span(&second->door, 1), second->run, second->self, second->options));
    net::stream writer = co_await net::connect(first->door.local_endpoint());
    const std::string token = co_await ask_for_token(writer);
    net::stream client = co_await net::connect(second->door.local_endpoint());
    std::string reply = co_await ask(client, "PHOENIX.SYNC 1\r\n");
    BOOST_TEST(reply.starts_with("-ERR expected a link to node 1, found none"), reply);
    reply = co_await ask(client, "MULTI\r\nPHOENIX.SYNC 1\r\nEXEC\r\nPING\r\n", "+PONG\r\n");
    BOOST_TEST(reply.contains("not allowed inside MULTI"), reply);
    reply = co_await ask(client, "PHOENIX.STATUS\r\nPING\r\n", "+PONG\r\n");
    BOOST_TEST(reply.contains("converged_ratio\r\n$1\r\n1\r\n"), reply);

    first->self.admin().dial(second->self.local_endpoint().value().to_string());
    co_await ask(client, "PHOENIX.REACH " + token + " 0\r\n");
    do {
        reply = co_await ask(client, "PHOENIX.SYNC 1\r\n");
    } while (reply.starts_with("-ERR expected node 1 to be open"));
    BOOST_TEST(reply == ":1\r\n");
}

net::task<> syncs_with_another_peer(bench& here) {
    replication::node_options options = alone();
    options.id = 2;
    options.listen = net::endpoint::loopback_v4(0);
    bench there(here.loop, options);
    co_await net::with_scope(&fetches_all_keys, &here, &there);
}

net::task<> brings_a_foreign_token(bench& here) {
    replication::node_options options = alone();
    options.cluster = "another";
    const std::string token = bench(here.loop, options).self.token().to_string();
    net::stream peer = co_await net::connect(here.door.local_endpoint());
    const std::string said = co_await ask(peer, "PHOENIX.REACH " + token + " 0\r\n");
    BOOST_TEST(said.starts_with("-ERR expected a token of this cluster"), said);
}

net::task<> lists_its_writes(bench& here) {
    net::stream peer = co_await net::connect(here.door.local_endpoint());
    const std::string request =
        "SET old 1\r\nGET old\r\nMULTI\r\nINCR a\r\nSADD b x\r\nEXEC\r\nPHOENIX.UPDATES 2\r\nPING\r\n";
    const std::string said = co_await ask(peer, request, "+PONG\r\n");
    const std::size_t older = said.find(":2\r\n$7\r\ncommand\r\n$4\r\nincr\r\n$3\r\nkey\r\n$1\r\na\r\n");
    BOOST_TEST(older != std::string::npos, said);
    BOOST_TEST(said.find(":3\r\n$7\r\ncommand\r\n$4\r\nsadd\r\n$3\r\nkey\r\n$1\r\nb\r\n") < older, said);
    BOOST_TEST(!said.contains("old"), said);
}

net::task<> send_all(net::stream& peer, std::string_view text) {
    co_await peer.write(text);
    co_await peer.flush();
}

net::task<> leaves_with_more_than_is_read_ahead(bench& here) {
    {
        net::stream peer = co_await net::connect(here.door.local_endpoint());
        // These requests exceed the server's read-ahead limit. The excess is small enough for any socket buffer, so the
        // end of the stream still reaches the server's kernel.
        std::string asked = "SET a 1\r\nWAIT 1 0\r\n";
        for (int i = 0; i < 45'000; ++i) {
            asked += "PING\r\n";
        }
        co_await peer.write(asked);
        co_await peer.flush();
        const std::string said = co_await read_to(peer, "+OK\r\n");
        BOOST_TEST(said == "+OK\r\n");
    }
    co_await until_clients(here, 0);
}

net::task<> sends_without_end_while_it_waits(bench& here) {
    net::stream peer = co_await net::connect(here.door.local_endpoint());
    co_await peer.write("WAIT 1 0\r\n");
    // This is more data than the server's read-ahead limit and the kernel's buffers combined.
    const std::string much(64UL * 1024 * 1024, 'x');
    bool was_taken = true;
    try {
        co_await net::with_deadline(send_all(peer, much), 1s);
    } catch (const std::system_error& e) {
        was_taken = e.code() != net::errc::timed_out;
    }
    BOOST_TEST(!was_taken);
}

net::task<> sends_while_it_waits(bench& here) {
    net::stream peer = co_await net::connect(here.door.local_endpoint());
    net::loop& on = co_await net::this_loop();
    const net::monotonic_time began = on.now();
    co_await peer.write("SET a 1\r\nWAIT 1 100\r\n");
    std::string before(5, ' ');
    co_await peer.read_exactly(std::as_writable_bytes(std::span(before)));
    BOOST_TEST(before == "+OK\r\n");
    co_await peer.write("GET a\r\nWAIT 1 1\r\nGE");
    co_await net::sleep_for(5ms);
    co_await peer.write("T b\r\n");
    const std::string said = co_await read_to(peer, "$-1\r\n");
    BOOST_TEST(said == ":0\r\n$1\r\n1\r\n:0\r\n$-1\r\n");
    BOOST_TEST((on.now() - began >= 90ms));
}

net::task<> set_large_value(bench* here, const std::string* request) {
    net::stream peer = co_await net::connect(here->door.local_endpoint());
    co_await peer.write(*request);
    const std::string said = co_await read_to(peer, "\r\n");
    BOOST_TEST(said == "+OK\r\n");
}

net::task<> write_long_requests(bench& here) {
    constexpr std::size_t clients = 16;
    const std::string request =
        "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1000000\r\n" + std::string(1'000'000, 'x') + "\r\n";
    net::loop& owner = co_await net::this_loop();
    const std::uint64_t before = owner.statistics().turns;
    net::scope writers(owner);
    for (std::size_t each = 0; each < clients; ++each) {
        writers.spawn(set_large_value(&here, &request));
    }
    co_await writers.join();
    // A link sends 256 KiB of large values in each turn, and must keep up with all clients together.
    const std::size_t bytes_a_turn = clients * request.size() / (owner.statistics().turns - before);
    BOOST_TEST(bytes_a_turn < replication::delta_tuning().step_bytes);
}

} // namespace

BOOST_AUTO_TEST_CASE(replies_follow_the_request_order_and_a_protocol_error_closes_the_connection) {
    on_a_port(pipelines);
}

BOOST_AUTO_TEST_CASE(a_client_that_disconnects_during_a_wait_is_removed) {
    on_a_port(leaves_while_it_waits);
}

BOOST_AUTO_TEST_CASE(a_client_that_disconnects_with_requests_queued_after_a_wait_is_removed) {
    on_a_port(leaves_with_requests_behind);
}

BOOST_AUTO_TEST_CASE(a_client_that_disconnects_after_exceeding_the_read_ahead_limit_is_removed) {
    on_a_port(leaves_with_more_than_is_read_ahead);
}

BOOST_AUTO_TEST_CASE(requests_beyond_the_read_ahead_limit_are_answered_after_a_wait) {
    on_a_port(sends_much_while_it_waits);
}

BOOST_AUTO_TEST_CASE(reading_ahead_during_a_wait_is_limited) {
    on_a_port(sends_without_end_while_it_waits);
}

BOOST_AUTO_TEST_CASE(requests_sent_during_a_wait_are_answered_after_it) {
    on_a_port(sends_while_it_waits);
}

BOOST_AUTO_TEST_CASE(trap_unread_pipeline) {
    on_a_port(sends_all_before_it_reads);
}

BOOST_AUTO_TEST_CASE(a_half_closed_client_receives_all_replies) {
    on_a_port(ends_its_side_before_it_reads);
}

BOOST_AUTO_TEST_CASE(trap_slow_reader) {
    server_options options;
    options.backlog_bytes_max = 2UL * 1024 * 1024;
    options.reading_pause_max = 0s;
    on_a_port(leaves_too_much_unread, options);
}

BOOST_AUTO_TEST_CASE(the_client_with_the_most_unread_replies_is_disconnected_above_the_total_limit) {
    server_options options;
    options.total_backlog_bytes_max = 64UL * 1024 * 1024;
    options.reading_pause_max = 0s;
    on_a_port(costs_the_one_with_the_most, options);
}

BOOST_AUTO_TEST_CASE(the_total_limit_on_unread_replies_holds_if_many_clients_ask_at_once) {
    server_options options;
    options.total_backlog_bytes_max = 13UL * 1024 * 1024;
    on_a_port(many_ask_at_once, options);
}

BOOST_AUTO_TEST_CASE(a_client_that_keeps_reading_may_ask_for_more_than_the_limit_on_unread_replies) {
    server_options options;
    options.backlog_bytes_max = 2UL * 1024 * 1024;
    options.reading_pause_max = 20s;
    on_a_port(reads_a_long_pipeline_at_once, options);
}

BOOST_AUTO_TEST_CASE(clients_that_keep_reading_stay_below_the_total_limit_on_unread_replies) {
    server_options options;
    options.total_backlog_bytes_max = 32UL * 1024 * 1024;
    options.reading_pause_max = 20s;
    on_a_port(many_read_long_pipelines, options);
}

BOOST_AUTO_TEST_CASE(a_protocol_error_reaches_a_client_that_is_still_sending) {
    on_a_port(is_refused_with_much_on_its_way);
}

BOOST_AUTO_TEST_CASE(clients_beyond_the_maximum_number_get_an_error) {
    server_options options;
    options.clients_max = 2;
    on_a_port(is_one_too_many, options);
}

BOOST_AUTO_TEST_CASE(a_request_that_arrives_soon_after_the_start_waits_until_loading_is_finished) {
    server_options options;
    options.opening_max = 30s;
    on_a_port(&asks_before_the_peer_opens, options);
}

BOOST_AUTO_TEST_CASE(a_client_that_stays_silent_after_a_loading_error_is_disconnected) {
    server_options options;
    options.refused_silence_max = 20ms;
    on_a_port(is_silent_after_a_refusal, options);
}

BOOST_AUTO_TEST_CASE(a_client_with_a_token_reads_its_write_at_another_peer) {
    on_a_port(moves_to_another_peer);
}

BOOST_AUTO_TEST_CASE(phoenix_sync_fetches_all_keys_of_a_peer) {
    on_a_port(syncs_with_another_peer);
}

BOOST_AUTO_TEST_CASE(a_token_of_another_cluster_is_refused_without_waiting) {
    on_a_port(brings_a_foreign_token);
}

BOOST_AUTO_TEST_CASE(phoenix_updates_lists_the_last_writes_with_their_commands) {
    on_a_port(&lists_its_writes);
}

BOOST_AUTO_TEST_CASE(other_clients_are_served_during_a_long_pipeline) {
    on_a_port(is_served_beside_a_pipeline);
}

BOOST_AUTO_TEST_CASE(all_clients_share_one_limit_for_long_requests_in_each_turn) {
    on_a_port(write_long_requests);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
