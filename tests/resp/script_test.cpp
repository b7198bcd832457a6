#include "command_bench.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace resp {

BOOST_AUTO_TEST_SUITE(scripting)

namespace {

/// The limit on time is lifted, so that slow builds get the same results.
executor_options with_limits(std::uint64_t steps = 100'000) {
    executor_options options;
    options.scripts = {steps, std::chrono::minutes(1), 1024UL * 1024, 16UL * 1024};
    return options;
}

struct scripted : bench {
    explicit scripted(const executor_options& options = with_limits(), node_id id = 1)
        : bench({id, 10}, options) {}

    /// Runs a script with the key "k" and the argument "1".
    std::string eval(std::string_view source) { return (*this)({"EVAL", source, "1", "k", "1"}); }

    void expect_error(std::string_view source, std::string_view part) {
        const std::string reply = eval(source);
        BOOST_TEST((reply.starts_with('-') && reply.find(part) != std::string::npos),
                   source << " gave " << reply);
    }
};

boost::test_tools::assertion_result has_lua(boost::unit_test::test_unit_id /*test*/) {
    return make_interpreter({}) != nullptr;
}

using text_pairs = std::initializer_list<std::pair<std::string_view, std::string_view>>;

// The two ways in which limiters start a window.
constexpr std::string_view start_at_zero = "redis.call('set', KEYS[1], 0, 'EX', 60, 'NX') "
                                           "return redis.call('incrby', KEYS[1], ARGV[1])";
constexpr std::string_view start_at_one =
    "if redis.call('pttl', KEYS[1]) > 0 then return redis.call('incr', KEYS[1]) end "
    "redis.call('set', KEYS[1], 1, 'PX', 60000) return 1";

std::string bulk_of(const std::string& text) {
    return "$" + std::to_string(text.size()) + "\r\n" + text + "\r\n";
}

void join_all(std::span<scripted> peers) {
    for (scripted& each : peers) {
        for (const scripted& other : peers) {
            each.join(other);
        }
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(a_script_runs_or_the_error_names_the_build_option) {
    scripted peer;
    BOOST_TEST(peer.eval("return 7").find(has_lua(0) ? ":7" : "PHOENIX_LUA") != std::string::npos);
}

BOOST_AUTO_TEST_CASE(set_nx_with_a_deadline_logs_one_warning) {
    bench peer;
    peer({"SET", "a", "me", "NX"});
    BOOST_TEST(peer.around.logged.empty());
    peer({"SET", "lock.a", "me", "NX", "PX", "100"});
    peer({"SET", "lock.b", "me", "NX", "PX", "100"});
    BOOST_TEST_REQUIRE(peer.around.logged.size() == 1U);
    BOOST_TEST(peer.around.logged[0].find("\"lock.a\"") != std::string::npos);
}

BOOST_AUTO_TEST_SUITE(with_lua, *boost::unit_test::precondition(has_lua))

BOOST_AUTO_TEST_CASE(values_and_errors_are_converted_as_in_valkey) {
    scripted peer;
    for (const auto& [source, reply] : text_pairs{
             {"return {3.9, KEYS[1], false, true, {ARGV[1]}, nil, 3}",
              "*5\r\n:3\r\n$1\r\nk\r\n$-1\r\n:1\r\n*1\r\n$1\r\n1"},
             {"return redis.status_reply('a\\r\\nb')", "+a  b"},
             {"return server.error_reply('boom')", "-ERR boom"},
             {"return redis.call('ping').ok", "$4\r\nPONG"},
             {"return redis.call('mget', 'a')[1] == false", ":1"},
             {"return redis.call('echo', 1e15)", "$16\r\n1000000000000000"},
             {"return redis.pcall('get')", "-ERR Wrong number of args calling command from script"},
             {"return {err = select(2, pcall(redis.call, 'eval', '', 0))}",
              "-ERR This Valkey command is not allowed from script"},
             {"return select(2, xpcall(function() error({4}) end, unpack))", ":4"},
             {"#!lua\nredis.call('select', 1)", "-ERR DB index is out of range script: on @user_script:2."},
             {"error('x')", "-ERR user_script:1: x script: on @user_script:1."},
             {"#!lua flags=z\n", "-ERR Unexpected flag in script shebang: z"},
             {"return bit.tohex(bit.bor(bit.lshift(1, 31), 10), -99)", "$8\r\n8000000A"},
             {"return redis.sha1hex('')", "$40\r\nda39a3ee5e6b4b0d3255bfef95601890afd80709"},
         }) {
        BOOST_TEST(peer.eval(source) == std::string(reply) + "\r\n");
    }
    peer({"HSET", "k", "f", "v"});
    peer({"HELLO", "3"});
    BOOST_TEST(peer.eval("redis.setresp(3) return {false, redis.call('hgetall', 'k')}") ==
               "*2\r\n#f\r\n%1\r\n$1\r\nf\r\n$1\r\nv\r\n");
    BOOST_TEST(peer.eval("return {false, {double = 1.5}}") == "*2\r\n_\r\n,1.5\r\n");
    BOOST_TEST(peer({"EVAL", "", "2", "k"}) ==
               "-ERR Number of keys can't be greater than number of args\r\n");
    BOOST_TEST(peer({"EVAL", "", "-1"}) == "-ERR Number of keys can't be negative\r\n");
    peer.eval("redis.log(redis.LOG_WARNING, 'a\\nb', 2)");
    BOOST_TEST(peer.around.logged.back() == "a b 2");
}

BOOST_AUTO_TEST_CASE(patterns_match_as_in_lua) {
    scripted peer;
    for (const auto& [expression, values] : text_pairs{
             {"('ab'):rep(3), ('ab'):rep(-1), (''):rep(9), ('c'):rep(1)", "ababab,,,c"},
             {"('a.b'):find('.', 1, true)", "2,2"},
             {"('user:42'):find('(%a+):()', -6)", "2,5,ser,6"},
             {"('  a b '):match('^%s*(.-)%s*$')", "a b"},
             {"('f(a(b))c'):match('%b()')", "(a(b))"},
             {"('x]-abab'):match('[]-]+([^c-z]b?)%1')", "ab"},
             {"('ab cd'):gsub('%f[%w]%w', string.upper)", "Ab Cd,2"},
             {"('abc'):gsub('b*', '<%0>')", "<>a<b><>c<>,4"},
             {"('aba'):gsub('.', {a = 1}, 2)", "1ba,2"},
             {"(function(f) return f(), f() end)(('a=1 b=2'):gmatch('(%w)=(%d)'))", "a,b,2"},
         }) {
        BOOST_TEST(peer.eval("return {ok = table.concat({" + std::string(expression) + "}, ',')}") ==
                   "+" + std::string(values) + "\r\n");
    }
    peer.expect_error("('a'):find('[a')", "malformed pattern");
    peer.expect_error("('a'):find(('a?'):rep(300))", "pattern too complex");
}

BOOST_AUTO_TEST_CASE(a_script_cannot_evade_its_limits) {
    scripted peer(with_limits(5000));
    for (const auto& [work, limit] : text_pairs{
             {"for i = 1, 10000 do end", "--script-steps-max"},
             {"('a'):rep(200):find('a*b')", "--script-steps-max"},
             {"('a'):gsub('()a', ('%1'):rep(10000))", "--script-steps-max"},
             {"table.insert({}, -10000, 1)", "--script-steps-max"},
             {"table.sort({('ba'):rep(1000):byte(1, -1)})", "--script-steps-max"},
             {"('a'):rep(1e4):upper()", "--script-steps-max"},
             {"('%q'):format(('a'):rep(1e4))", "--script-steps-max"},
             {"('a'):gsub('a', ('b'):rep(1e4))", "--script-steps-max"},
             {"table.concat({1, 2}, ('a'):rep(1e4))", "--script-steps-max"},
             {"math.max(('0'):rep(1e4))", "--script-steps-max"},
             {"bit.bor(('0'):rep(1e4))", "--script-steps-max"},
             {"('a'):rep(2e6)", "--script-memory-max"},
         }) {
        const std::string function = "function() " + std::string(work) + " end";
        peer.expect_error(work, limit);
        peer.expect_error("pcall(" + function + ") redis.call('incr', 'k')", limit);
        peer.expect_error("xpcall(" + function + ", function() redis.call('incr', 'k') end)", limit);
    }
    BOOST_TEST(peer.eval("return redis.call('exists', 'k')") == ":0\r\n");
    peer.expect_error("local t = {} for i = 1, 200 do t = {t} end return t", "stack limit");
    peer.expect_error("local t = {} for i = 1, 13 do t = {t, t} end return t", "--script-steps-max");
    peer.expect_error("local t = ('a'):rep(1e4) for i = 1, 8 do t = {t, t} end return t",
                      "--script-memory-max");
    peer.expect_error("unpack({}, 2^30, 2^30)", "out of range");
    // Garbage does not count.
    BOOST_TEST(peer.eval("local s = ('a'):rep(3e4) for i = 1, 200 do local t = i .. s end return 1") ==
               ":1\r\n");
}

BOOST_AUTO_TEST_CASE(slow_steps_are_limited_by_time) {
    executor_options options = with_limits(2'000'000'000);
    options.scripts.time_max = std::chrono::milliseconds(10);
    scripted(options).expect_error("local s = ('a'):rep(1e5) for i = 1, 1e4 do s:upper() end",
                                   "--script-time-max");
}

BOOST_AUTO_TEST_CASE(the_scripts_of_a_block_share_their_limits) {
    executor_options timed = with_limits(2'000'000'000);
    timed.scripts.time_max = std::chrono::milliseconds(20);
    for (const executor_options& options : {with_limits(), timed}) {
        scripted peer(options);
        const std::string_view count = "return redis.call('incr', 'k')";
        peer({"MULTI"});
        peer.eval(count);
        peer.eval("for i = 1, 1e9 do end");
        peer.eval(count);
        peer({"SCRIPT", "LOAD", "return 1"});
        BOOST_TEST(peer({"EXEC"}).ends_with("-max)\r\n"));
        BOOST_TEST(peer.eval(count) == ":2\r\n");
        peer({"MULTI"});
        peer.eval("not Lua");
        peer.eval(count);
        BOOST_TEST(peer({"EXEC"}).ends_with(":3\r\n"));
    }
}

BOOST_AUTO_TEST_CASE(a_script_reaches_neither_the_machine_nor_other_scripts) {
    scripted peer;
    for (const std::string name :
         {"io", "os", "debug", "require", "package", "dofile", "loadfile", "load", "loadstring", "print",
          "getfenv", "setfenv", "newproxy", "coroutine", "collectgarbage", "cjson"}) {
        peer.expect_error("return " + name, "'" + name + "'");
    }
    for (const std::string table :
         {"_G", "redis", "string", "table", "math", "bit", "getmetatable('')", "getmetatable('').__index"}) {
        for (const char* const change :
             {"t.call = 1", "rawset(t, 1, 1)", "table.insert(t, 1)", "setmetatable(t, {})"}) {
            peer.expect_error("local t = " + table + " " + change, "readonly table");
        }
        BOOST_TEST(peer.eval("return getmetatable(" + table + ")") == "$-1\r\n");
    }
    peer.expect_error("x = 1", "readonly table");
    peer.expect_error("\x1bLua", "found bytecode");
    BOOST_TEST(peer.eval("return ('').dump == nil") == ":1\r\n");
    const std::string_view draw = "local n = math.random(2^50) math.randomseed(1) return n";
    peer.eval(draw);
    BOOST_TEST(peer.eval(draw) != peer.eval(draw));
}

BOOST_AUTO_TEST_CASE(a_full_cache_keeps_loaded_and_recently_used_scripts) {
    scripted peer;
    const std::string loaded = sha1_hex("return -1");
    BOOST_TEST(peer({"SCRIPT", "LOAD", "return -1"}) == "$40\r\n" + loaded + "\r\n");
    for (int number = 0; number < 50; ++number) {
        peer.eval("return " + std::to_string(number));
        BOOST_TEST(peer({"EVALSHA", sha1_hex("return 0"), "0"}) == ":0\r\n");
    }
    BOOST_TEST(peer({"SCRIPT", "EXISTS", loaded, sha1_hex("return 1")}) == "*2\r\n:1\r\n:0\r\n");
    const std::string large = "return 2" + std::string(16UL * 1024, ' ');
    BOOST_TEST(peer({"SCRIPT", "LOAD", large}).starts_with("-OOM"));
    BOOST_TEST(peer.eval(large) == ":2\r\n");
    BOOST_TEST(peer({"SCRIPT", "FLUSH"}) == "+OK\r\n");
    BOOST_TEST(peer({"EVALSHA", loaded, "0"}).starts_with("-NOSCRIPT"));
}

BOOST_AUTO_TEST_CASE(each_call_obeys_the_acl_the_flags_and_the_memory_limit) {
    executor_options options = with_limits();
    options.memory_max = 100;
    scripted peer(options);
    const std::string count = "return redis.call('incr', 'k')";
    BOOST_TEST(peer({"EVAL_RO", count, "0"}).starts_with("-ERR Write commands are not allowed"));
    peer.expect_error("#!lua flags=no-writes\n" + count, "Write commands are not allowed");
    peer.expect_error("redis.call('get', 'raft:a')", "consensus keys");
    peer.around.memory = 101;
    peer.expect_error(count, "-OOM");
    BOOST_TEST(!peer.client.needs_commit);
    BOOST_TEST(peer.eval("#!lua flags=allow-oom\n" + count) == ":1\r\n");
    BOOST_TEST(peer.client.needs_commit);
    BOOST_TEST(peer.objects.is_kept_together());
    peer({"ACL", "SETUSER", "default", "resetkeys", "~k", "-incr"});
    peer.expect_error(count, "no permissions to run the 'incr' command");
    peer.expect_error("redis.call('get', 'undeclared')", "No permissions to access a key");
    BOOST_TEST(peer({"ACL", "LOG"}).find("\nlua\r") != std::string::npos);
}

BOOST_AUTO_TEST_CASE(django_incr_loses_counts) {
    // After any error, django-redis falls back to GET and SET.
    scripted peer;
    const std::string_view count =
        "return redis.call('EXISTS', KEYS[1]) == 1 and redis.call('INCRBY', KEYS[1], ARGV[1])";
    BOOST_TEST(peer.eval(count) == "$-1\r\n");
    peer({"SET", "k", "0", "EX", "600"});
    for (int total = 1; total <= 1000; ++total) {
        BOOST_TEST_REQUIRE(peer.eval(count) == ":" + std::to_string(total) + "\r\n");
    }
}

BOOST_AUTO_TEST_CASE(if_peers_start_a_window_concurrently_the_initial_value_counts_once) {
    executor_options options = with_limits();
    options.strict_nx = true;
    for (const auto& [hit, total] : text_pairs{{start_at_zero, "6"}, {start_at_one, "4"}}) {
        std::array peers{scripted(options, 1), scripted(options, 2), scripted(options, 3)};
        for (int window = 0; window < 3; ++window) {
            for (scripted& each : peers) {
                each.clock.time += 60'000;
                BOOST_TEST(each.eval(hit) == ":1\r\n");
                BOOST_TEST(each.eval(hit) == ":2\r\n");
            }
            join_all(peers);
            for (scripted& each : peers) {
                BOOST_TEST(each({"GET", "k"}) == bulk_of(std::string(total)));
                BOOST_TEST(each({"TTL", "k"}) == ":60\r\n");
            }
        }
    }
}

BOOST_AUTO_TEST_CASE(a_set_on_a_missing_key_stores_its_integer_and_all_increments_count) {
    std::array peers{scripted(with_limits(), 1), scripted(with_limits(), 2), scripted(with_limits(), 3)};
    // Each round finds the key that the previous one has left to expire.
    for (const std::string write :
         {"'set', 'k', n", "'set', 'k', n, 'EX', 9", "'set', 'k', n, 'NX', 'PX', 9000",
          "'set', 'k', n, 'GET'", "'set', 'k', n, 'KEEPTTL'", "'setnx', 'k', n", "'setex', 'k', 9, n",
          "'psetex', 'k', 9000, n"}) {
        const std::string source = "local n = ARGV[1] redis.call(" + write + ") return 1";
        for (const std::int64_t number :
             {0LL, 1LL, 42LL, -7LL, 1'800'000'000LL, -9'000'000'000'000'000'000LL}) {
            BOOST_TEST_INFO_SCOPE(write << " with " << number);
            for (scripted& each : peers) {
                each.clock.time += 9000;
                BOOST_TEST(each({"EVAL", source, "1", "k", std::to_string(number)}) == ":1\r\n");
                BOOST_TEST(each({"INCRBY", "k", "10"}) == ":" + std::to_string(number + 10) + "\r\n");
            }
            join_all(peers);
            peers[1]({"DECR", "k"});
            peers[2]({"EXPIRE", "k", "9"});
            join_all(peers);
            for (scripted& each : peers) {
                BOOST_TEST(each({"GET", "k"}) == bulk_of(std::to_string(number + 29)));
            }
        }
    }
}

BOOST_AUTO_TEST_CASE(of_different_initial_values_one_counts) {
    std::array peers{scripted(with_limits(), 1), scripted(with_limits(), 2)};
    peers[0].eval("redis.call('set', 'k', 100) redis.call('incr', 'k')");
    peers[1].eval("redis.call('set', 'k', 200) redis.call('incr', 'k')");
    join_all(peers);
    const std::string value = peers[0]({"GET", "k"});
    BOOST_TEST((value == bulk_of("102") || value == bulk_of("202")), value);
    BOOST_TEST(peers[1]({"GET", "k"}) == value);
}

BOOST_AUTO_TEST_CASE(an_initial_value_may_exceed_64_bits) {
    scripted peer;
    peer.eval("redis.call('set', 'k', '-99999999999999999999')");
    BOOST_TEST(peer({"GET", "k"}) == bulk_of("-99999999999999999999"));
}

BOOST_AUTO_TEST_CASE(a_script_does_not_overwrite_an_integer_that_has_no_deadline) {
    for (const std::string_view create : {"SET", "INCRBY"}) {
        scripted peer;
        peer({create, "k", "5"});
        peer.expect_error(start_at_one, "--script-overwrite-prefix");
        BOOST_TEST(peer.eval("return redis.call('setnx', 'k', 7)") == ":0\r\n");
        BOOST_TEST(peer({"GET", "k"}) == bulk_of("5"));
    }
}

BOOST_AUTO_TEST_CASE(a_refund_after_the_window_does_not_block_a_limiter) {
    scripted peer;
    peer({"DECR", "k"});
    BOOST_TEST(peer.eval(start_at_one) == ":1\r\n");
    BOOST_TEST(peer.eval(start_at_one) == ":2\r\n");

    // A count that was set, or that is still positive, is no such leftover.
    for (const char* const start : {"SET", "INCRBY"}) {
        peer({"DEL", "k"});
        peer({start, "k", "100"});
        peer({"DECR", "k"});
        peer.expect_error("redis.call('set', 'k', 5, 'ex', 60)", "--script-overwrite-prefix");
    }
}

BOOST_AUTO_TEST_CASE(a_script_that_has_had_an_effect_does_not_invite_a_retry) {
    scripted peer;
    peer.objects.set_wall_clock([&] { return peer.clock.time * 1000; });
    peer({"SET", "k", "5", "EX", "10"});
    peer.objects.deadlines().set_trust(replication::time_trust::provisional);
    peer.clock.time += 20'000;
    peer.expect_error("redis.call('get', 'total') redis.call('incr', 'k')", "-TRYAGAIN ");
    peer.expect_error("redis.call('incr', 'total') redis.call('incr', 'k')", "-UNKNOWN ");
    BOOST_TEST(peer({"GET", "total"}) == bulk_of("1"));
}

BOOST_AUTO_TEST_CASE(strict_nx_refuses_a_lock_whose_token_is_an_integer) {
    executor_options options = with_limits();
    options.strict_nx = true;
    scripted(options).expect_error("redis.call('set', 'k', 7, 'NX', 'PX', 100)", "--consensus-prefix");
}

BOOST_AUTO_TEST_CASE(locks_and_overwrites_need_one_of_two_flags) {
    executor_options options = with_limits();
    options.script_overwrite_prefixes = key_prefixes(std::vector<std::string>{"k"});
    scripted careful;
    scripted lenient(options);
    careful({"SET", "known", "1", "EX", "9"});
    for (const std::string write :
         {"'set', 'k', 'me', 'NX', 'PX', 100", "'setnx', 'k', 'me'", "'set', 'k', 1.5", "'set', 'k', '-'",
          "'set', 'k', '07'", "'set', 'k', 1, 'XX'", "'setex', 'known', 9, 2", "'mset', 'k', 1", "'del', 'k'",
          "'hset', 'k', 'f', 1"}) {
        const std::string source = "redis.call(" + write + ") return 1";
        careful.expect_error(source, "--consensus-prefix");
        careful.expect_error(source, "--script-overwrite-prefix");
        BOOST_TEST(lenient.eval(source) == ":1\r\n");
    }
    BOOST_TEST(careful({"EXISTS", "k"}) == ":0\r\n");
    lenient.expect_error("redis.call('del', 'k', 'other')", "--script-overwrite-prefix");
    lenient.expect_error("redis.call('flushall')", "not allowed");
}

BOOST_AUTO_TEST_CASE(only_the_single_writes_of_a_script_are_limited_and_none_is_sent_before_it_ends) {
    scripted peer;
    peer.objects.limit_values(16'000);
    peer({"MULTI"});
    peer.eval(start_at_zero);
    peer.eval(start_at_zero);
    BOOST_TEST(peer({"EXEC"}) == "*2\r\n:1\r\n:2\r\n");
    BOOST_TEST(peer.eval("for i = 1, 100 do redis.call('sadd', 's', i) end return 1") == ":1\r\n");
    peer.expect_error("redis.call('sadd', 's', string.rep('x', 16001))", "expected a write of at most 16000");
    BOOST_TEST(peer.around.marks == 0U);
    BOOST_TEST(peer.eval(start_at_zero) == ":3\r\n");
}

BOOST_AUTO_TEST_SUITE_END()

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
