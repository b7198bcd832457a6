// Tests of key expiry as clients see it, with one peer and with two peers.
#include <phoenix/crdt/laws.hpp>
#include <phoenix/replication/detail/store/typed_object.hpp>

#include "command_bench.hpp"

#include <boost/test/unit_test.hpp>

#include <cstdint>
#include <cstdlib>
#include <random>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

BOOST_AUTO_TEST_SUITE(expiry)

namespace {

constexpr const char* ok = "+OK\r\n";
constexpr const char* null = "$-1\r\n";
constexpr const char* syntax = "-ERR syntax error\r\n";
constexpr const char* not_an_integer = "-ERR value is not an integer or out of range\r\n";
constexpr const char* one = ":1\r\n";
constexpr const char* zero = ":0\r\n";

std::string invalid_time(const std::string& command) {
    return "-ERR invalid expire time in '" + command + "' command\r\n";
}

struct two_peers {
    void pass(unix_milliseconds time) {
        for (bench* const each : {&a, &b}) {
            each->clock.time += time;
        }
    }

    void exchange() {
        a.join(b);
        b.join(a);
    }

    void settle() {
        exchange();
        for (bench* const each : {&a, &b}) {
            each->clock.settled = each->clock.time;
        }
    }

    /// Makes the peer delete its expired keys, and returns the number of keyspace::sweep() calls needed. Peers take
    /// turns at deleting. The first call is not counted: it only schedules this peer's turn, which comes within 4 s.
    std::size_t sweep(bench& at) {
        BOOST_TEST(!at.keys.sweep());
        pass(4000);
        std::size_t steps = 1;
        while (at.keys.sweep()) {
            ++steps;
        }
        return steps;
    }

    std::string both(const std::vector<std::string_view>& request) {
        const std::string first = a(request);
        BOOST_TEST(b(request) == first);
        return first;
    }

    bench a{{1, 10}};
    bench b{{2, 20}};
};

} // namespace

BOOST_AUTO_TEST_CASE(an_expired_key_is_invisible_to_all_commands) {
    bench run;
    run({"SET", "stays", "1"});
    BOOST_TEST(run({"SET", "goes", "1", "PX", "100"}) == ok);
    run.clock.time += 99;
    BOOST_TEST(run({"GET", "goes"}) == "$1\r\n1\r\n");
    BOOST_TEST(run({"DBSIZE"}) == ":2\r\n");
    BOOST_TEST(run({"PTTL", "goes"}) == one);
    run.clock.time += 1;
    BOOST_TEST(run({"GET", "goes"}) == null);
    BOOST_TEST(run({"MGET", "goes", "stays"}) == "*2\r\n$-1\r\n$1\r\n1\r\n");
    BOOST_TEST(run({"STRLEN", "goes"}) == zero);
    BOOST_TEST(run({"EXISTS", "goes"}) == zero);
    BOOST_TEST(run({"TYPE", "goes"}) == "+none\r\n");
    BOOST_TEST(run({"DBSIZE"}) == one);
    BOOST_TEST(run({"KEYS", "*"}) == "*1\r\n$5\r\nstays\r\n");
    BOOST_TEST(run({"SCAN", "0"}) == "*2\r\n$1\r\n0\r\n*1\r\n$5\r\nstays\r\n");
    BOOST_TEST(run({"TTL", "goes"}) == ":-2\r\n");
    BOOST_TEST(run({"DEL", "goes"}) == zero);
    BOOST_TEST(run({"PERSIST", "goes"}) == zero);
    BOOST_TEST(run({"EXPIRE", "goes", "10"}) == zero);
    BOOST_TEST(run({"SET", "goes", "2", "XX"}) == null);
    BOOST_TEST(run({"SET", "goes", "2", "NX"}) == ok);
    BOOST_TEST(run({"TTL", "goes"}) == ":-1\r\n");
}

BOOST_AUTO_TEST_CASE(a_write_to_an_expired_key_creates_a_new_key) {
    bench run;
    for (const std::string_view key : {"counter", "set", "hash", "string"}) {
        run({"HSET", key, "old", "1"});
        run({"PEXPIRE", key, "5"});
    }
    run.clock.time += 5;
    BOOST_TEST(run({"INCR", "counter"}) == one);
    BOOST_TEST(run({"SADD", "set", "x"}) == one);
    BOOST_TEST(run({"HSET", "hash", "f", "1"}) == one);
    BOOST_TEST(run({"APPEND", "string", "tea"}) == ":3\r\n");
    BOOST_TEST(run({"HGETALL", "hash"}) == "*2\r\n$1\r\nf\r\n$1\r\n1\r\n");
    for (const std::string_view key : {"counter", "set", "hash", "string"}) {
        BOOST_TEST(run({"TTL", key}) == ":-1\r\n");
    }
    run({"PEXPIRE", "counter", "5"});
    run.clock.time += 5;
    BOOST_TEST(run({"INCRBY", "counter", "0"}) == zero);
    BOOST_TEST(run({"TTL", "counter"}) == ":-1\r\n");
}

BOOST_AUTO_TEST_CASE(only_some_writes_change_the_deadline) {
    bench run;
    run({"SET", "a", "1", "EX", "10"});
    run({"INCR", "a"});
    run({"APPEND", "a", "0"});
    run({"SET", "a", "5", "KEEPTTL"});
    BOOST_TEST(run({"TTL", "a"}) == ":10\r\n");
    run({"SET", "a", "5"});
    BOOST_TEST(run({"TTL", "a"}) == ":-1\r\n");
    run({"SETEX", "a", "10", "5"});
    run({"GETSET", "a", "6"});
    BOOST_TEST(run({"TTL", "a"}) == ":-1\r\n");
    run({"PSETEX", "a", "10000", "5"});
    run({"MSET", "a", "6"});
    BOOST_TEST(run({"TTL", "a"}) == ":-1\r\n");
    run({"SADD", "s", "x"});
    run({"EXPIRE", "s", "10"});
    run({"SADD", "s", "y"});
    run({"SREM", "s", "x"});
    BOOST_TEST(run({"TTL", "s"}) == ":10\r\n");
    // The deadline of a deleted key does not apply to a new key with the same name.
    run({"SREM", "s", "y"});
    run({"SADD", "s", "x"});
    BOOST_TEST(run({"TTL", "s"}) == ":-1\r\n");
    run({"EXPIRE", "s", "10"});
    run({"DEL", "s"});
    run({"SADD", "s", "x"});
    BOOST_TEST(run({"TTL", "s"}) == ":-1\r\n");
}

BOOST_AUTO_TEST_CASE(set_and_getex_check_their_expiry_options) {
    bench run;
    BOOST_TEST(run({"SET", "a", "1", "EX"}) == syntax);
    BOOST_TEST(run({"SET", "a", "1", "EX", "1", "PX", "1"}) == syntax);
    BOOST_TEST(run({"SET", "a", "1", "KEEPTTL", "EX", "1"}) == syntax);
    BOOST_TEST(run({"SET", "a", "1", "EX", "x"}) == not_an_integer);
    BOOST_TEST(run({"SET", "a", "1", "EX", "0"}) == invalid_time("set"));
    BOOST_TEST(run({"SETEX", "a", "-1", "1"}) == invalid_time("setex"));
    BOOST_TEST(run({"PSETEX", "a", "9223372036854775807", "1"}) == invalid_time("psetex"));
    BOOST_TEST(run({"DBSIZE"}) == zero);
    BOOST_TEST(run({"GETEX", "a"}) == null);
    BOOST_TEST(run({"GETEX", "a", "EX", "0"}) == null);
    run({"SET", "a", "1"});
    BOOST_TEST(run({"GETEX", "a", "EX", "0"}) == invalid_time("getex"));
    BOOST_TEST(run({"GETEX", "a", "EX", "10"}) == "$1\r\n1\r\n");
    BOOST_TEST(run({"TTL", "a"}) == ":10\r\n");
    BOOST_TEST(run({"GETEX", "a", "PERSIST"}) == "$1\r\n1\r\n");
    BOOST_TEST(run({"TTL", "a"}) == ":-1\r\n");
    BOOST_TEST(run({"GETEX", "a", "PXAT", "5"}) == "$1\r\n1\r\n");
    BOOST_TEST(run({"GETEX", "a"}) == null);
    run({"SET", "a", "1"});
    BOOST_TEST(run({"GETDEL", "a"}) == "$1\r\n1\r\n");
    BOOST_TEST(run({"GETDEL", "a"}) == null);
}

BOOST_AUTO_TEST_CASE(expire_obeys_its_conditions) {
    bench run;
    run({"SET", "a", "1"});
    BOOST_TEST(run({"EXPIRE", "a", "10", "XX"}) == zero);
    BOOST_TEST(run({"EXPIRE", "a", "10", "GT"}) == zero);
    BOOST_TEST(run({"EXPIRE", "a", "10", "LT"}) == one);
    BOOST_TEST(run({"EXPIRE", "a", "20", "NX"}) == zero);
    BOOST_TEST(run({"EXPIRE", "a", "10", "GT"}) == zero);
    BOOST_TEST(run({"EXPIRE", "a", "10", "LT"}) == zero);
    BOOST_TEST(run({"EXPIRE", "a", "20", "XX", "GT"}) == one);
    BOOST_TEST(run({"TTL", "a"}) == ":20\r\n");
    BOOST_TEST(run({"EXPIRE", "a", "10", "NX", "LT"}) ==
               "-ERR NX and XX, GT or LT options at the same time are not compatible\r\n");
    BOOST_TEST(run({"EXPIRE", "a", "10", "GT", "LT"}) ==
               "-ERR GT and LT options at the same time are not compatible\r\n");
    BOOST_TEST(run({"EXPIRE", "a", "10", "NOW"}) == "-ERR Unsupported option NOW\r\n");
    BOOST_TEST(run({"EXPIRE", "a", "9223372036854775807"}) == invalid_time("expire"));
    BOOST_TEST(run({"PEXPIRE", "a", "9223372036854775807"}) == invalid_time("pexpire"));
    BOOST_TEST(run({"PEXPIREAT", "a", "9223372036854775807"}) == one);
    BOOST_TEST(run({"PEXPIRETIME", "a"}) == ":9223372036854775807\r\n");
    BOOST_TEST(run({"EXPIRE", "a", "-5"}) == one);
    BOOST_TEST(run({"EXISTS", "a"}) == zero);
}

BOOST_AUTO_TEST_CASE(times_are_rounded_as_in_redis) {
    bench run;
    run({"SET", "a", "1", "PX", "1499"});
    BOOST_TEST(run({"TTL", "a"}) == one);
    BOOST_TEST(run({"PTTL", "a"}) == ":1499\r\n");
    run({"PEXPIRE", "a", "1500"});
    BOOST_TEST(run({"TTL", "a"}) == ":2\r\n");
    run({"PEXPIRE", "a", "400"});
    BOOST_TEST(run({"TTL", "a"}) == zero);
    run({"PEXPIREAT", "a", "1800000000500"});
    BOOST_TEST(run({"EXPIRETIME", "a"}) == ":1800000001\r\n");
    BOOST_TEST(run({"PEXPIRETIME", "a"}) == ":1800000000500\r\n");
}

BOOST_AUTO_TEST_CASE(absolute_times_refer_to_the_clock_of_the_machine) {
    bench run;
    run.clock.ahead = 3'600'000;
    const std::string soon = std::to_string(run.clock.time / 1000 + 3600 + 10);
    run({"SET", "a", "1", "EXAT", soon});
    BOOST_TEST(run({"TTL", "a"}) == ":10\r\n");
    BOOST_TEST(run({"EXPIRETIME", "a"}) == ":" + soon + "\r\n");
    // PEXPIRETIME still returns the same value if the machine's clock drifts slightly against the cluster time.
    run.clock.ahead += 7;
    BOOST_TEST(run({"PEXPIRETIME", "a"}) == ":" + soon + "000\r\n");
    run.clock.ahead = 0;
    BOOST_TEST(run({"TTL", "a"}) == ":10\r\n");
    BOOST_TEST(run({"EXPIRETIME", "a"}) == ":" + std::to_string(run.clock.time / 1000 + 10) + "\r\n");
}

BOOST_AUTO_TEST_CASE(strict_nx_refuses_locks_that_two_peers_may_grant) {
    bench plain;
    executor strict(plain.keys, plain.around, {.strict_nx = true});
    const auto ask = [&](const std::vector<std::string_view>& request) {
        reply_writer reply(2);
        (void)strict.execute(plain.client, request, reply);
        return std::string(reply.bytes());
    };
    BOOST_TEST(plain({"SET", "lock", "1", "NX", "PX", "100"}) == ok);
    BOOST_TEST(ask({"SET", "lock2", "1", "NX", "PX", "100"})
                   .starts_with("-ERR SET with NX and an expiry is refused"));
    BOOST_TEST(ask({"SET", "lock2", "1", "NX"}) == ok);
}

// --- Each of these tests is a short example in which a simpler rule for deadlines would fail.

BOOST_AUTO_TEST_CASE(trap_relative_ttl) {
    two_peers cluster;
    cluster.a({"SET", "k", "v", "EX", "10"});
    cluster.pass(4000);
    cluster.exchange();
    BOOST_TEST(cluster.both({"TTL", "k"}) == ":6\r\n");
}

BOOST_AUTO_TEST_CASE(trap_ttl_resurrection) {
    two_peers cluster;
    cluster.a({"SET", "k", "v", "PX", "10"});
    cluster.exchange();
    cluster.pass(10);
    cluster.settle();
    cluster.sweep(cluster.a);
    BOOST_TEST(cluster.a.keys.deleted() == 1U);
    // The other peer has not deleted the key yet, and sends its copy.
    cluster.a.join(cluster.b);
    BOOST_TEST(cluster.a({"GET", "k"}) == null);
    BOOST_TEST(cluster.a.keys.deleted() == 1U);
    cluster.exchange();
    BOOST_TEST(cluster.both({"DBSIZE"}) == zero);
}

BOOST_AUTO_TEST_CASE(an_expired_key_is_hidden_but_not_deleted_while_a_member_does_not_know_its_type) {
    two_peers cluster;
    cluster.a({"SET", "k", "v", "PX", "10"});
    cluster.exchange();
    cluster.pass(10);
    cluster.settle();
    cluster.a.objects.select_versions([](std::uint64_t) { return phoenix::node_id{7}; },
                                      [](const auto&) { return false; });
    cluster.sweep(cluster.a);
    BOOST_TEST(cluster.a({"DBSIZE"}) == zero);
    BOOST_TEST(cluster.a.keys.deleted() == 0U);
    cluster.a.objects.select_versions([](std::uint64_t) { return phoenix::node_id{0}; },
                                      [](const auto&) { return false; });
    cluster.sweep(cluster.a);
    BOOST_TEST(cluster.a.keys.deleted() == 1U);
}

BOOST_AUTO_TEST_CASE(a_string_does_not_inherit_the_deadline_of_a_concurrent_one) {
    two_peers cluster;
    cluster.a({"SET", "k", "1"});
    cluster.a({"PEXPIRE", "k", "5"});
    cluster.b({"SET", "k", "2"});
    cluster.exchange();
    BOOST_TEST(cluster.both({"TTL", "k"}) == ":-1\r\n");
    cluster.pass(5);
    BOOST_TEST(cluster.both({"EXISTS", "k"}) == one);
}

BOOST_AUTO_TEST_CASE(the_set_command_replaces_a_known_deadline_even_on_a_node_with_a_slow_clock) {
    two_peers cluster;
    cluster.b.objects.set_wall_time(cluster.b.clock.time * 1000 + 3'600'000'000);
    cluster.b({"SET", "k", "1"});
    cluster.b({"PEXPIRE", "k", "5"});
    cluster.a.join(cluster.b);
    cluster.a({"SET", "k", "2"});
    BOOST_TEST(cluster.a({"TTL", "k"}) == ":-1\r\n");
    cluster.exchange();
    BOOST_TEST(cluster.both({"TTL", "k"}) == ":-1\r\n");
}

BOOST_AUTO_TEST_CASE(a_recreated_key_does_not_expire_at_the_deadline_of_the_expired_key) {
    // The second INCR creates the key anew, with the deadline "never". Otherwise, the deadline from peer `b` would make
    // the new counter expire.
    two_peers cluster;
    cluster.a({"INCR", "k"});
    cluster.a({"PEXPIRE", "k", "5"});
    cluster.exchange();
    cluster.b({"PEXPIRE", "k", "8"});
    cluster.pass(5);
    BOOST_TEST(cluster.a({"INCR", "k"}) == one);
    cluster.exchange();
    cluster.pass(5);
    BOOST_TEST(cluster.both({"GET", "k"}) == "$1\r\n1\r\n");
}

BOOST_AUTO_TEST_CASE(late_increments_of_an_expired_key_are_added_to_the_new_key) {
    two_peers cluster;
    cluster.a({"INCR", "k"});
    cluster.a({"PEXPIRE", "k", "5"});
    cluster.exchange();
    cluster.b({"INCRBY", "k", "10"});
    cluster.pass(5);
    cluster.a({"INCR", "k"});
    cluster.exchange();
    BOOST_TEST(cluster.both({"GET", "k"}) == "$2\r\n11\r\n");
}

BOOST_AUTO_TEST_CASE(a_new_counter_concurrent_with_an_expired_one_is_visible_at_all_peers) {
    // Peer `b` lacks the key, so its INCR also writes the deadline "never". Otherwise, the deadline from peer `a` would
    // make the new counter expire.
    two_peers cluster;
    cluster.a({"INCR", "k"});
    cluster.a({"PEXPIRE", "k", "5"});
    cluster.pass(5);
    cluster.b({"INCR", "k"});
    cluster.exchange();
    BOOST_TEST(cluster.both({"EXISTS", "k"}) == one);
    BOOST_TEST(cluster.both({"TTL", "k"}) == ":-1\r\n");
}

BOOST_AUTO_TEST_CASE(a_key_that_was_persisted_in_time_is_not_deleted) {
    // Peer `a` does not know yet that peer `b` has removed the deadline with PERSIST. If `a` deleted the key as soon as
    // it expired, `b` would lose the key, too.
    two_peers cluster;
    cluster.a({"INCR", "k"});
    cluster.a({"PEXPIRE", "k", "5"});
    cluster.settle();
    cluster.b({"PERSIST", "k"});
    cluster.pass(60'000);
    cluster.sweep(cluster.a);
    BOOST_TEST(cluster.a({"GET", "k"}) == null);
    cluster.exchange();
    BOOST_TEST(cluster.both({"GET", "k"}) == "$1\r\n1\r\n");
}

BOOST_AUTO_TEST_CASE(late_additions_to_a_deleted_key_expire_at_its_deadline) {
    // DEL removes the deadline. Without its spare, the concurrent increment by peer `b` would never expire.
    two_peers cluster;
    cluster.a({"INCR", "k"});
    cluster.a({"PEXPIRE", "k", "5"});
    cluster.exchange();
    cluster.a({"DEL", "k"});
    cluster.b({"INCR", "k"});
    cluster.exchange();
    BOOST_TEST(cluster.both({"GET", "k"}) == "$1\r\n1\r\n");
    BOOST_TEST(cluster.both({"PTTL", "k"}) == ":5\r\n");
    cluster.pass(5);
    BOOST_TEST(cluster.both({"EXISTS", "k"}) == zero);
}

// --- Deletion of expired keys.

BOOST_AUTO_TEST_CASE(a_peer_leaves_a_mass_of_expired_keys_to_the_peer_that_is_deleting_them) {
    two_peers cluster;
    for (int i = 0; i < 2000; ++i) {
        cluster.a({"SET", std::to_string(i), "v", "PX", "1"});
    }
    // In this minute, the peers' turns come after 0.5 s and 1 s.
    constexpr unix_milliseconds eight_minutes = 480'000;
    cluster.pass(eight_minutes - cluster.a.clock.time % eight_minutes);
    cluster.settle();
    BOOST_TEST(cluster.both({"DBSIZE"}) == zero);
    BOOST_TEST((!cluster.a.keys.sweep() && !cluster.b.keys.sweep()));
    for (int step = 0; step < 3; ++step) {
        cluster.pass(600);
        BOOST_TEST(cluster.a.keys.sweep());
        cluster.exchange();
        BOOST_TEST(!cluster.b.keys.sweep());
    }
    BOOST_TEST(cluster.b.objects.pending() == 0U);
    cluster.sweep(cluster.b);
    BOOST_TEST(cluster.b.keys.deleted() == 2000U);
}

BOOST_AUTO_TEST_CASE(expired_keys_are_deleted_after_all_peers_have_received_all_earlier_changes) {
    two_peers cluster;
    for (int i = 0; i < 2000; ++i) {
        cluster.a({"SET", std::to_string(i), "v", "PX", std::to_string(1 + i % 7)});
    }
    cluster.a({"SET", "stays", "v", "EX", "3600"});
    cluster.exchange();
    cluster.pass(10'000);
    BOOST_TEST(cluster.both({"DBSIZE"}) == one);
    BOOST_TEST(cluster.a.keys.expired() == 2000U);
    cluster.sweep(cluster.a);
    BOOST_TEST(cluster.a.keys.deleted() == 0U);
    cluster.settle();
    BOOST_TEST(cluster.sweep(cluster.a) >= 4U);
    BOOST_TEST(cluster.a.keys.deleted() == 2000U);
    BOOST_TEST(cluster.a.keys.expired() == 0U);
    BOOST_TEST(cluster.a.keys.expiring() == 1U);
    cluster.exchange();
    BOOST_TEST(cluster.b.keys.expired() == 0U);
    BOOST_TEST(cluster.b.objects.pending() == 0U);
}

BOOST_AUTO_TEST_CASE(the_counters_of_an_expired_hash_are_reset_in_steps_and_never_return) {
    for (const bool is_interrupted : {false, true}) {
        two_peers cluster;
        for (int i = 0; i < 5000; ++i) {
            cluster.a({i % 10 == 0 ? "HSET" : "HINCRBY", "h", std::to_string(i), "2"});
        }
        cluster.a({"PEXPIRE", "h", "5"});
        cluster.pass(10);
        cluster.settle();
        BOOST_TEST(!cluster.a.keys.sweep());
        cluster.pass(4000);
        BOOST_TEST(cluster.a.keys.sweep());
        cluster.exchange();
        BOOST_TEST(cluster.b.keys.deleted() == 0U);
        BOOST_TEST(cluster.both({"HLEN", "h"}) == zero);
        if (is_interrupted) {
            BOOST_TEST(cluster.b({"HINCRBY", "h", "999", "1"}) == one);
            cluster.exchange();
        }
        while (cluster.a.keys.sweep()) {
        }
        cluster.exchange();
        BOOST_TEST(cluster.b.keys.deleted() == (is_interrupted ? 0U : 1U));
        BOOST_TEST(cluster.both({"HLEN", "h"}) == (is_interrupted ? one : zero));
    }
}

BOOST_AUTO_TEST_CASE(only_writes_that_need_memory_justify_an_early_expiry) {
    bench run({1, 10}, {.memory_max = 1000});
    run.objects.set_memory_obstacle([] { return "Node 2 is absent."; });
    run({"SET", "k", "v", "PX", "10"});
    BOOST_TEST(run.objects.take_growth());
    run.around.memory = 2000;
    run({"PING"});
    run({"GET", "k"});
    run({"DEL", "k"});
    BOOST_TEST(!run.objects.take_growth());
    BOOST_TEST(run({"INCR", "k"}) ==
               "-OOM command not allowed when used memory > 'maxmemory'. Node 2 is absent.\r\n");
    BOOST_TEST(run.objects.take_growth());
}

BOOST_AUTO_TEST_CASE(a_renewal_counts_as_late_only_if_its_key_was_here) {
    for (const std::string_view command : {"SET", "INCRBY", "SADD"}) {
        two_peers cluster;
        crdt::dot_vector joined;
        cluster.a.objects.set_joined_dots(joined);
        cluster.b({command, "k", "1"});
        cluster.b({"PEXPIRE", "k", "5"});
        cluster.a.join(cluster.b);
        joined.advance(cluster.b.objects.self(), cluster.b.objects.dots().close());
        BOOST_TEST(cluster.a.objects.late_renewals() == 0U);
        cluster.b({"EXPIRE", "k", "50"});
        cluster.b({"EXPIRE", "k", "60"});
        cluster.pass(5);
        cluster.a.clock.settled = cluster.a.clock.time;
        cluster.sweep(cluster.a);
        cluster.a.join(cluster.b);
        BOOST_TEST(cluster.a.objects.late_renewals() == 1U);
    }
}

BOOST_AUTO_TEST_CASE(peers_delete_expired_keys_at_different_times) {
    two_peers cluster;
    cluster.a({"SET", "k", "v", "PX", "10"});
    cluster.exchange();
    cluster.pass(10);
    cluster.settle();
    std::size_t first = 0;
    for (int round = 0; first == 0; ++round) {
        BOOST_TEST_REQUIRE(round < 50);
        for (bench* const each : {&cluster.a, &cluster.b}) {
            BOOST_TEST(!each->keys.sweep());
            first += each->keys.deleted();
        }
        cluster.pass(100);
    }
    BOOST_TEST(first == 1U);
}

BOOST_AUTO_TEST_CASE(key_counts_are_correct_after_random_commands_and_expiries) {
    const char* const given = std::getenv("PHOENIX_TEST_SEED");
    const std::uint64_t seed = given != nullptr ? std::stoull(given) : std::random_device()();
    crdt::laws::random_source random(seed);
    const std::vector<std::vector<std::string>> requests{{"SET", "KEY", "1"},
                                                         {"SET", "KEY", "1", "PX", "TIME"},
                                                         {"SET", "KEY", "2", "KEEPTTL"},
                                                         {"INCR", "KEY"},
                                                         {"APPEND", "KEY", "0"},
                                                         {"PEXPIRE", "KEY", "TIME"},
                                                         {"PEXPIRE", "KEY", "TIME"},
                                                         {"PERSIST", "KEY"},
                                                         {"GETEX", "KEY", "PX", "TIME"},
                                                         {"DEL", "KEY"},
                                                         {"SADD", "KEY", "x"},
                                                         {"SREM", "KEY", "x"},
                                                         {"HSET", "KEY", "f", "1"},
                                                         {"HINCRBY", "KEY", "f", "2"}};
    BOOST_TEST_CONTEXT("PHOENIX_TEST_SEED=" << seed) {
        two_peers cluster;
        for (int step = 0; step < 20'000; ++step) {
            bench& here = random.below(2) == 0 ? cluster.a : cluster.b;
            const std::string key(1, static_cast<char>('a' + random.below(20)));
            const std::string time = std::to_string(1 + random.below(50));
            std::vector<std::string_view> request;
            for (const std::string& each : requests[random.below(requests.size())]) {
                request.push_back(each == "KEY" ? key : each == "TIME" ? time : each);
            }
            here(request);
            const std::uint64_t event = random.below(40);
            if (event == 0) {
                cluster.settle();
            } else if (event == 1) {
                (void)here.keys.sweep();
            } else if (event < 20) {
                cluster.pass(random.below(5));
            } else if (event == 20) {
                cluster.pass(5000);
            }
            std::size_t visible = 0;
            std::size_t expired = 0;
            for (std::size_t index = 0; index < here.objects.indices(); ++index) {
                const auto& value =
                    static_cast<const replication::typed_object<redis_value>&>(here.objects.at(index))
                        .state();
                visible += here.keys.at(index).is_visible ? 1U : 0U;
                expired += value.types() > 0 && value.deadline() <= here.clock.time ? 1U : 0U;
            }
            BOOST_TEST_REQUIRE(here.keys.size() == visible);
            BOOST_TEST_REQUIRE(here.keys.expired() == expired);
        }
        // A third peer that joins only the pending deltas of both peers must get the same state.
        cluster.exchange();
        bench third({3, 30});
        for (const bench* const each : {&cluster.a, &cluster.b}) {
            for (std::size_t index = 0; index < each->objects.indices(); ++index) {
                crdt::byte_writer pending;
                each->objects.at(index).write_pending(pending);
                third.objects.join(bench::types().at<redis_value>().id(), each->objects.at(index).key(),
                                   pending.bytes());
            }
        }
        for (std::size_t index = 0; index < third.objects.indices(); ++index) {
            const std::string_view key = third.objects.at(index).key();
            BOOST_TEST((third.objects.read<redis_value>(key) == cluster.a.objects.read<redis_value>(key)));
        }
    }
}

BOOST_AUTO_TEST_CASE(keys_reappear_when_the_time_is_corrected_backwards) {
    bench run;
    run({"SET", "k", "v", "EX", "10"});
    run.clock.time += 20'000;
    BOOST_TEST(run({"DBSIZE"}) == zero);
    run.clock.time -= 15'000;
    BOOST_TEST(run({"DBSIZE"}) == one);
    BOOST_TEST(run({"TTL", "k"}) == ":5\r\n");
    run.clock.time += 5'000;
    BOOST_TEST(run({"DBSIZE"}) == zero);
}

BOOST_AUTO_TEST_CASE(a_key_that_a_provisional_time_hides_can_be_deleted_but_not_started_anew) {
    bench run;
    run.objects.set_wall_clock([&] { return run.clock.time * 1000; });
    run({"SET", "k", "5", "EX", "10"});
    run({"SET", "gone", "5", "EX", "10"});
    run.objects.deadlines().set_trust(replication::time_trust::provisional);
    run.clock.time += 20'000;
    BOOST_TEST(run({"INCR", "k"}).starts_with("-TRYAGAIN "));
    BOOST_TEST(run({"SET", "k", "6", "NX"}).starts_with("-TRYAGAIN "));
    BOOST_TEST(run({"SADD", "k", "a"}).starts_with("-TRYAGAIN "));
    BOOST_TEST(run({"MSET", "other", "1", "k", "6"}).starts_with("-TRYAGAIN "));
    BOOST_TEST(run({"DEL", "gone"}) == zero);
    run.clock.time -= 20'000;
    BOOST_TEST(run({"DBSIZE"}) == one);
    BOOST_TEST(run({"INCR", "k"}) == ":6\r\n");
    run.clock.time += 20'000;
    BOOST_TEST(run({"FLUSHALL"}) == ok);
    run.clock.time -= 20'000;
    BOOST_TEST(run({"DBSIZE"}) == zero);
}

BOOST_AUTO_TEST_CASE(removals_and_renewals_are_not_ignored_while_a_provisional_time_hides_their_key) {
    bench run;
    run.objects.set_wall_clock([&] { return run.clock.time * 1000; });
    run({"SET", "token", "5", "EX", "10"});
    run({"SADD", "roles", "admin"});
    run({"EXPIRE", "roles", "10"});
    run.objects.deadlines().set_trust(replication::time_trust::provisional);
    run.clock.time += 20'000;
    for (const std::string& reply : {run({"SREM", "roles", "admin"}), run({"GETDEL", "token"}),
                                     run({"EXPIRE", "token", "99"}), run({"PERSIST", "token"})}) {
        BOOST_TEST(reply.starts_with("-TRYAGAIN "), reply);
    }
    BOOST_TEST(run({"SREM", "missing", "admin"}) == zero);
}

BOOST_AUTO_TEST_CASE(deadlines_move_with_a_provisional_time) {
    bench run;
    run.objects.set_wall_clock([&] { return run.clock.time * 1000; });
    replication::provisional_deadlines& deadlines = run.objects.deadlines();
    deadlines.set_trust(replication::time_trust::provisional);
    run({"SET", "k", "5", "EX", "10"});
    run({"SET", "kept", "5", "EX", "10"});
    run({"PERSIST", "kept"});
    run.clock.time += 20'000;
    deadlines.time_stepped(std::chrono::seconds(20));
    BOOST_TEST(run({"DBSIZE"}) == one);
    BOOST_TEST(!deadlines.correct());
    BOOST_TEST(run({"DBSIZE"}) == ":2\r\n");
    BOOST_TEST(run({"TTL", "k"}) == ":10\r\n");
    BOOST_TEST(run({"TTL", "kept"}) == ":-1\r\n");
    run.clock.time += 10'000;
    BOOST_TEST(run({"INCR", "k"}) == one);
}

BOOST_AUTO_TEST_CASE(a_key_that_is_refreshed_often_has_one_entry_in_the_index) {
    phoenix::replication::deadline_index index;
    for (unix_milliseconds time = 1; time < 100'000; ++time) {
        index.set(7, time + 1000);
        index.erase(8);
        index.set(8, 5000);
        index.set(9, 200'000 - time);
    }
    BOOST_TEST(index.size() == 3U);
    BOOST_TEST(*index.pop(never) == 7U);
    BOOST_TEST(*index.pop(never) == 8U);
    BOOST_TEST(!index.pop(100'000));
    BOOST_TEST(*index.pop(100'001) == 9U);
    BOOST_TEST(!index.pop(never));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
