// A long-running command pauses between its steps, so that other clients can be served.
#include "command_bench.hpp"
#include <resp/commands/command.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstddef>
#include <ranges>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace resp {

BOOST_AUTO_TEST_SUITE(steps_test)

namespace {

/// A command with `count` additional arguments: "0", "1" and so on.
struct long_request {
    long_request(const std::vector<std::string>& begin, std::size_t count) : words(begin) {
        for (std::size_t i = 0; i < count; ++i) {
            words.push_back(std::to_string(i));
        }
    }

    [[nodiscard]] std::vector<std::string_view> views() const { return {words.begin(), words.end()}; }

    std::vector<std::string> words;
};

constexpr std::size_t many = 5 * elements_a_step;

std::string integer(std::size_t value) {
    return ":" + std::to_string(value) + "\r\n";
}

/// Runs a command. At each pause, another client adds to the set "s". Returns the reply and the number of additions.
std::pair<std::string, std::size_t> read_while_it_grows(bench& run,
                                                        const std::vector<std::string_view>& words) {
    reply_writer reply;
    std::size_t added = 0;
    outcome last = run.run.execute(run.client, words, reply);
    client_state other;
    run.run.add(other);
    while (last.what == outcome::kind::pause) {
        const std::string member = "later " + std::to_string(added++);
        const std::vector<std::string_view> more{"SADD", "s", member};
        reply_writer ignored;
        (void)run.run.execute(other, more, ignored);
        last = run.run.resume(run.client, reply);
    }
    run.run.remove(other);
    return {reply.bytes(), added};
}

/// Scans a key to the end, and calls `between` after each reply. Returns all strings of the replies, sorted.
template <class Between>
std::vector<std::string> scan_all(bench& run, std::string_view name, std::string_view key,
                                  std::string_view pattern, Between between) {
    std::vector<std::string> found;
    std::string cursor = "0";
    do {
        std::istringstream reply(run({name, key, cursor, "COUNT", "50", "MATCH", pattern}));
        std::string header;
        reply >> header >> header >> cursor >> header;
        BOOST_TEST_REQUIRE(std::stoi(header.substr(1)) <= 204);
        for (std::string each; reply >> header >> each;) {
            found.push_back(each);
        }
        between();
    } while (cursor != "0");
    std::ranges::sort(found);
    return found;
}

} // namespace

BOOST_AUTO_TEST_CASE(commands_with_many_elements_pause_without_changing_the_reply) {
    bench run;
    const auto pauses = [&](const long_request& request, const std::string& expected) {
        const int before = run.pauses;
        const std::string said = run(request.views());
        BOOST_TEST((said == expected), request.words[0] << " replied " << said.substr(0, 60));
        return run.pauses - before;
    };
    BOOST_TEST(pauses({{"MSET"}, many}, "+OK\r\n") == 2);
    BOOST_TEST(pauses({{"EXISTS"}, many}, integer(many / 2)) == 4);
    BOOST_TEST(pauses({{"DEL"}, many}, integer(many / 2)) == 4);
    BOOST_TEST(pauses({{"SADD", "s"}, many}, integer(many)) == 4);
    BOOST_TEST(pauses({{"SREM", "s"}, many - 1}, integer(many - 1)) == 4);
    BOOST_TEST(pauses({{"HSET", "h"}, many}, integer(many / 2)) == 2);
    BOOST_TEST(pauses({{"HMSET", "h"}, many}, "+OK\r\n") == 2);
    BOOST_TEST(pauses({{"HDEL", "h"}, many}, integer(many / 2)) == 4);
    BOOST_TEST(pauses({{"MSET"}, 10}, "+OK\r\n") == 0);
    BOOST_TEST(run({"DBSIZE"}) == integer(6));
}

BOOST_AUTO_TEST_CASE(commands_on_all_keys_pause) {
    bench run;
    (void)run(long_request({"MSET"}, 4 * indices_per_step).views());
    run.pauses = 0;
    const std::string all = run({"KEYS", "*"});
    BOOST_TEST(all.starts_with("*" + std::to_string(2 * indices_per_step) + "\r\n"));
    BOOST_TEST(run.pauses == 2);
    BOOST_TEST(run({"FLUSHDB"}) == "+OK\r\n");
    BOOST_TEST(run.pauses > 10);
    BOOST_TEST(run({"DBSIZE"}) == ":0\r\n");
}

BOOST_AUTO_TEST_CASE(large_collections_are_returned_completely_and_as_they_were_at_one_moment) {
    bench run;
    (void)run(long_request({"SADD", "s"}, many).views());
    (void)run(long_request({"HSET", "h"}, 2 * many).views());
    const auto read_numbers = [&run](std::string_view name, std::string_view key) {
        run.pauses = 0;
        std::istringstream reply(run({name, key}));
        BOOST_TEST(run.pauses >= 4);
        std::string header;
        reply >> header;
        std::vector<std::size_t> found(std::stoul(header.substr(1)));
        for (std::size_t& each : found) {
            BOOST_TEST_REQUIRE(static_cast<bool>(reply >> header >> each));
        }
        std::ranges::sort(found);
        return found;
    };
    BOOST_TEST(std::ranges::equal(read_numbers("SMEMBERS", "s"), std::views::iota(std::size_t{0}, many)));
    BOOST_TEST(std::ranges::equal(read_numbers("HGETALL", "h"), std::views::iota(std::size_t{0}, 2 * many)));

    // If the key changes during a pause, the command starts again, without pauses.
    const auto [reply, added] = read_while_it_grows(run, {"SMEMBERS", "s"});
    BOOST_TEST(added == 1U);
    BOOST_TEST(reply.starts_with("*" + std::to_string(many + added) + "\r\n"));
    BOOST_TEST(std::ranges::count(reply, '$') == std::ptrdiff_t{many + 1});
}

BOOST_AUTO_TEST_CASE(sscan_returns_each_member_once_while_the_set_grows) {
    bench run;
    (void)run(long_request({"SADD", "s"}, many).views());
    std::vector<std::string> expected = long_request({}, many).words;
    std::ranges::sort(expected);
    int added = 0;
    const auto grow = [&] {
        for (int i = 0; i < 20; ++i) {
            (void)run({"SADD", "s", "later" + std::to_string(added++)});
        }
    };
    BOOST_TEST((scan_all(run, "SSCAN", "s", "[0-9]*", grow) == expected));
    BOOST_TEST(run({"SSCAN", "s", "18446744073709551615"}) == "*2\r\n$1\r\n0\r\n*0\r\n");
}

BOOST_AUTO_TEST_CASE(hscan_returns_each_field_once_while_counters_become_registers) {
    for (const std::size_t counters : {std::size_t{100}, many / 2}) {
        bench run;
        std::vector<std::string> expected;
        for (std::size_t i = 0; i < many; ++i) {
            (void)run({i < counters ? "HINCRBY" : "HSET", "h", std::to_string(i), "-1"});
            expected.insert(expected.end(), {std::to_string(i), "-1"});
        }
        std::ranges::sort(expected);
        (void)run({"HINCRBY", "h", "deleted", "1"});
        (void)run({"HDEL", "h", "deleted"});
        int next = 0;
        const auto overwrite = [&] {
            (void)run({"HSET", "h", std::to_string(next++), "-1"});
        };
        BOOST_TEST((scan_all(run, "HSCAN", "h", "*", overwrite) == expected));
    }
}

BOOST_AUTO_TEST_CASE(a_reply_that_exceeds_the_size_limit_is_replaced_by_an_error) {
    bench run;
    const std::string text(1000, 'x');
    (void)run({"SET", "a", text});
    const auto ask = [&](const std::vector<std::string_view>& request) {
        reply_writer reply(2, 3500);
        reply.ok();
        outcome last = run.run.execute(run.client, request, reply);
        while (last.what == outcome::kind::pause) {
            last = run.run.resume(run.client, reply);
        }
        return std::string(reply.bytes());
    };
    const std::string refused = "-ERR the reply is larger than 3500 bytes\r\n";
    BOOST_TEST(ask({"MGET", "a", "a", "a"}).size() > 3000U);
    BOOST_TEST(ask({"MGET", "a", "a", "a", "a"}) == "+OK\r\n" + refused);
    BOOST_TEST(ask(long_request({"MGET", "a", "a", "a", "a"}, many).views()) == "+OK\r\n" + refused);
    // In a MULTI block, each command whose reply no longer fits is refused and changes nothing.
    for (const std::vector<std::string_view>& each : std::vector<std::vector<std::string_view>>{
             {"MULTI"}, {"GET", "a"}, {"GET", "a"}, {"GET", "a"}, {"GETDEL", "a"}, {"INCR", "n"}}) {
        (void)run(each);
    }
    BOOST_TEST(ask({"EXEC"}).ends_with("\r\n" + refused + ":1\r\n"));
    BOOST_TEST(run({"EXISTS", "a"}) == ":1\r\n");
}

BOOST_AUTO_TEST_CASE(other_clients_see_partial_effects_of_a_long_command_but_never_of_a_multi_block) {
    bench run;
    client_state other;
    run.run.add(other);
    const long_request request({"MSET"}, many);
    const auto words = request.views();
    reply_writer reply;
    BOOST_TEST((run.run.execute(run.client, words, reply).what == outcome::kind::pause));
    BOOST_TEST(reply.size() == 0U);
    reply_writer meanwhile;
    const std::vector<std::string_view> size{"DBSIZE"};
    BOOST_TEST((run.run.execute(other, size, meanwhile).what == outcome::kind::done));
    BOOST_TEST(meanwhile.bytes() == integer(elements_a_step));
    while (run.run.resume(run.client, reply).what == outcome::kind::pause) {
    }
    BOOST_TEST(reply.bytes() == "+OK\r\n");
    run.run.remove(other);

    BOOST_TEST(run({"MULTI"}) == "+OK\r\n");
    BOOST_TEST(run({"FLUSHALL"}) == "+QUEUED\r\n");
    BOOST_TEST(run(words) == "+QUEUED\r\n");
    run.pauses = 0;
    BOOST_TEST(run({"EXEC"}) == "*2\r\n+OK\r\n+OK\r\n");
    BOOST_TEST(run.pauses == 0);
}

BOOST_AUTO_TEST_CASE(an_error_after_a_pause_replaces_the_reply) {
    bench run;
    BOOST_TEST(run({"HSET", "h", "f", "v"}) == ":1\r\n");
    const long_request request({"HMGET", "h"}, many);
    const auto words = request.views();
    reply_writer reply;
    reply.ok();
    BOOST_TEST((run.run.execute(run.client, words, reply).what == outcome::kind::pause));
    client_state other;
    run.run.add(other);
    reply_writer ignored;
    const std::vector<std::string_view> change{"SET", "h", "text"};
    (void)run.run.execute(other, change, ignored);
    run.run.remove(other);
    while (run.run.resume(run.client, reply).what == outcome::kind::pause) {
    }
    BOOST_TEST(reply.bytes() ==
               "+OK\r\n-WRONGTYPE Operation against a key holding the wrong kind of value\r\n");
}

BOOST_AUTO_TEST_CASE(a_command_does_not_change_a_key_that_was_replaced_during_a_pause) {
    for (const std::string name : {"SADD", "HSET"}) {
        bench run;
        const long_request request({name, "key"}, many + many % 2);
        const std::vector<std::string_view> words = request.views();
        reply_writer reply;
        outcome last = run.run.execute(run.client, words, reply);
        BOOST_TEST_REQUIRE((last.what == outcome::kind::pause));
        BOOST_TEST(run({"SET", "key", "text"}) == "+OK\r\n");
        while (last.what == outcome::kind::pause) {
            last = run.run.resume(run.client, reply);
        }
        BOOST_TEST(reply.bytes().starts_with("-WRONGTYPE "), reply.bytes());
        BOOST_TEST(run({"GET", "key"}) == "$4\r\ntext\r\n");
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
