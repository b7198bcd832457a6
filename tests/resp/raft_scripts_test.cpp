// Scripts and large blocks on consensus keys, with three peers in the simulator.
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "../support/test_cluster.hpp"
#include "command_bench.hpp"
#include <peer/consensus/raft_connection.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <deque>
#include <set>
#include <string>
#include <vector>

namespace resp {

BOOST_AUTO_TEST_SUITE(consensus_scripts)

namespace {

using namespace std::chrono_literals;

using texts = std::vector<std::string>;
using requests = std::vector<texts>;

texts eval(std::string source, std::string argument = "") {
    return {"EVAL", std::move(source), "1", "raft:k", std::move(argument)};
}

/// Loses counts unless it is atomic.
texts count() {
    return eval("local n = (redis.call('get', KEYS[1]) or 0) + 1 redis.call('set', KEYS[1], n) return n");
}

struct peer_process {
    peer_process(replication::node& running, const executor_options& limits)
        : commands({running.self().node, 10}, limits), node(running), group(node.open_group("keys", keys)) {
        keys->run_scripts_with(commands.run);
    }

    bench commands;
    std::shared_ptr<raft_keys> keys = std::make_shared<raft_keys>();
    replication::node& node;
    raft::group group;
};

/// Sends the requests as one pipeline, `rounds` times, and collects the replies.
net::task<> talk(peer_process* to, requests all, int rounds, texts* replies) {
    client_state client;
    to->commands.run.access().greet(client.login);
    raft_connection connection(to->node, to->group, *to->keys, to->commands.run, client);
    for (std::size_t next = 0; rounds > 0;) {
        reply_writer reply;
        const texts& words = all[next % all.size()];
        const std::vector<std::string_view> request(words.begin(), words.end());
        if (connection.owes_replies() && (next == all.size() || !connection.can_overlap(request))) {
            co_await connection.reply_next(reply);
        } else if (next++ == all.size()) {
            next = 0;
            --rounds;
        } else {
            reply_writer& target = connection.owes_replies() ? connection.deferred() : reply;
            if (to->commands.run.execute(client, request, target).what == outcome::kind::agree) {
                co_await connection.execute(request, target);
            }
        }
        if (reply.size() > 0) {
            replies->push_back(reply.bytes());
        }
    }
}

struct three_peers : replication::testing::test_cluster {
    three_peers() : test_cluster(1, plan()) {
        executor_options limits;
        limits.scripts.steps_max = 1'000'000;
        limits.scripts.time_max = 1min;
        for (replication::testing::test_node& each : add_mesh(3)) {
            each.options.bootstrap_expect = 3;
            each.options.bootstrap_delay = 1s;
            each.options.raft.directory = "/";
            each.types = {};
            each.on_start = [this, limits](replication::node& self) {
                peers.at(self.self().node - 1) = std::make_unique<peer_process>(self, limits);
            };
        }
        world.run_for(3s);
    }

    ~three_peers() { shut_down(); }

    static net::sim::plan plan() {
        net::sim::plan made;
        made.latency = 5ms;
        return made;
    }

    [[nodiscard]] std::size_t leader() const { return peers[0]->group.status().leader.node - 1; }

    const texts& begin(std::size_t peer, requests all, int rounds = 1) {
        machine(peer + 1).here().spawn(
            talk(peers[peer].get(), std::move(all), rounds, &replies.emplace_back()));
        return replies.back();
    }

    void await_replies(const texts& found, std::size_t size) {
        await([&] { return found.size() == size; }, 20s);
    }

    /// Asks a follower.
    texts ask(const requests& all) {
        const texts& found = begin((leader() + 1) % 3, all);
        await_replies(found, all.size());
        return found;
    }

    std::string one(const texts& request) { return ask(requests(1, request)).front(); }

    /// Returns the string that all peers have for "raft:k".
    std::string value() {
        world.run_for(1500ms);
        std::set<std::string> found;
        for (const auto& each : peers) {
            const raft_value* const stored = each->keys->find("raft:k");
            found.insert(stored != nullptr ? *stored->string().written : "none");
            BOOST_TEST(each->keys->uploads().empty());
        }
        BOOST_TEST(found.size() == 1U);
        return *found.begin();
    }

    const texts multi = {"MULTI"};
    const texts exec = {"EXEC"};
    const texts incr = {"INCR", "raft:k"};
    /// The latest process of each node. Its executor must outlive the node.
    std::array<std::unique_ptr<peer_process>, 3> peers;
    std::deque<texts> replies;
};

boost::unit_test::precondition needs_lua() {
    return boost::unit_test::precondition(
        [](boost::unit_test::test_unit_id) { return make_interpreter({}) != nullptr; });
}

} // namespace

BOOST_FIXTURE_TEST_CASE(a_hot_key_starves_nobody, three_peers, *needs_lua()) {
    const net::monotonic_time start = machine(1).here().now();
    await_replies(begin((leader() + 1) % 3, {incr}, 10), 10);
    const net::nanoseconds alone = machine(1).here().now() - start;
    for (std::size_t client = 0; client < 36; ++client) {
        begin(client % 3, {client % 4 == 0 ? incr : count()}, 10);
    }
    world.run_for(2 * alone);
    std::set<std::string> counts;
    for (const texts& each : replies) {
        counts.insert(each.begin(), each.end());
    }
    BOOST_TEST(counts.size() == 370U);
    BOOST_TEST(value() == "370");
}

BOOST_FIXTURE_TEST_CASE(scripts_count_once_and_in_order_while_leaders_die, three_peers, *needs_lua()) {
    std::set<int> counts;
    for (int round = 1; round <= 5; ++round) {
        const std::size_t victim = leader();
        for (std::size_t client = 0; client < 4; ++client) {
            begin((victim + 1 + client % 2) % 3, {count(), incr, count()}, 10);
        }
        world.run_for(60ms + round * 5ms);
        world.kill(machine(victim + 1));
        for (const texts& each : replies) {
            await_replies(each, 30);
            int last = 0;
            for (const std::string& reply : each) {
                BOOST_TEST_REQUIRE(reply.starts_with(':'), reply);
                const int number = std::stoi(reply.substr(1));
                BOOST_TEST(number > last);
                counts.insert(last = number);
            }
        }
        world.start(machine(victim + 1));
        BOOST_TEST(value() == std::to_string(120 * round));
    }
    BOOST_TEST(counts.size() == 600U);
}

BOOST_FIXTURE_TEST_CASE(an_error_keeps_earlier_writes_and_a_limit_does_not, three_peers, *needs_lua()) {
    const texts endless = eval("redis.call('incr', KEYS[1]) for i = 1, 1e7 do end");
    const texts found = ask({eval("redis.call('incr', KEYS[1]) error('no')"), endless, count(), multi, incr,
                             endless, exec, count()});
    BOOST_TEST((found[0].starts_with("-ERR") && found[1].starts_with("-ERR")));
    BOOST_TEST(found[2] == ":2\r\n");
    BOOST_TEST(found[6].starts_with("-EXECABORT"));
    BOOST_TEST(found[7] == ":3\r\n");
    BOOST_TEST(value() == "3");
}

BOOST_FIXTURE_TEST_CASE(scripts_run_in_watched_blocks, three_peers, *needs_lua()) {
    const texts watch = {"WATCH", "raft:k"};
    const texts remove = eval("return redis.call('del', KEYS[1])");
    const texts unknown = {"EVALSHA", std::string(40, '0'), "1", "raft:k"};
    // The key comes and goes in entries that are not applied yet.
    BOOST_TEST(ask({watch, count(), remove, multi, count(), exec}).back() == "*-1\r\n");
    BOOST_TEST(ask({watch, multi, count(), incr, count(), unknown, exec})
                   .back()
                   .starts_with("*4\r\n:1\r\n:2\r\n:3\r\n-NOSCRIPT"));
    BOOST_TEST(ask({watch, count(), multi, incr, exec}).back() == "*-1\r\n");
    BOOST_TEST(ask({count(), watch, multi, incr, exec}).back() == "*1\r\n:6\r\n");
    BOOST_TEST(ask({count(), unknown}).back().starts_with("-NOSCRIPT"));
    BOOST_TEST(value() == "7");
}

BOOST_FIXTURE_TEST_CASE(a_read_commits_the_expiry_that_it_reports, three_peers) {
    one({"SET", "raft:k", "5", "PX", "200"});
    world.run_for(300ms);
    BOOST_TEST(value() == "5"); // these peers do not sweep
    BOOST_TEST(one({"GET", "raft:k"}) == "$-1\r\n");
    BOOST_TEST(value() == "none");
}

BOOST_FIXTURE_TEST_CASE(a_script_sees_an_expiry_that_is_not_applied_yet, three_peers, *needs_lua()) {
    one({"SET", "raft:k", "5", "PX", "200"});
    for (int client = 0; client < 100; ++client) {
        begin(leader(), {eval("return redis.call('pttl', KEYS[1])")});
        world.run_for(3ms);
    }
    BOOST_TEST(one(count()) == ":1\r\n");
    BOOST_TEST(std::ranges::all_of(
        replies, [](const texts& each) { return !each.at(0).starts_with(":-") || each[0] == ":-2\r\n"; }));
}

BOOST_FIXTURE_TEST_CASE(the_leader_applies_the_permissions_of_the_asking_peer, three_peers, *needs_lua()) {
    one({"ACL", "SETUSER", "default", "resetkeys", "~raft:k", "~other", "-del"});
    BOOST_TEST(one(count()) == ":1\r\n");
    BOOST_TEST(one(eval("redis.call('del', KEYS[1])")).starts_with("-ERR ACL"));
    BOOST_TEST(one(eval("redis.call('get', 'raft:secret')")).starts_with("-ERR ACL"));
    BOOST_TEST(one(eval("redis.call('get', 'other')")).starts_with("-ERR a script on consensus keys"));
    BOOST_TEST(one({"EVAL_RO", count()[1], "1", "raft:k"}).starts_with("-ERR Write commands"));
    BOOST_TEST(value() == "1");
}

BOOST_FIXTURE_TEST_CASE(only_the_leader_runs_a_script_even_a_large_one, three_peers, *needs_lua()) {
    const std::string large(600'000, 'x');
    const texts script = eval(
        "local v = tostring({}) .. math.random() redis.call('set', KEYS[1], v .. ARGV[1]) return {ok = v}",
        large);
    const std::string reply = one(script);
    BOOST_TEST((value() == reply.substr(1, reply.size() - 3) + large), reply);
    BOOST_TEST(!peers[(leader() + 2) % 3]->commands.run.scripts().find(sha1_hex(script[1])));
}

BOOST_FIXTURE_TEST_CASE(a_large_block_survives_the_death_of_the_leader, three_peers) {
    requests block{texts{"WATCH", "raft:k"}, multi, incr};
    block.resize(18, {"SET", "raft:large", std::string(100'000, 'x')});
    block.push_back(exec);
    const std::size_t victim = leader();
    const raft_keys& keys = *peers[(victim + 1) % 3]->keys;
    const texts& found = begin((victim + 1) % 3, block);
    await([&] { return !keys.uploads().empty(); }, 5s);
    BOOST_TEST(keys.size() == 0U);
    world.kill(machine(victim + 1));
    await_replies(found, block.size());
    BOOST_TEST(found.back().starts_with("*16\r\n:1\r\n+OK"));
    world.start(machine(victim + 1));
    BOOST_TEST(value() == "1");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
