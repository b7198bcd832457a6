// Tests the commands that combine, sample, copy and slice values, where tests/tools/resp/replies.py cannot compare them with
// Redis: large values, random choices, limits, and concurrent writes.
#include "command_bench.hpp"

#include <boost/test/unit_test.hpp>

#include <map>
#include <sstream>

namespace resp {

BOOST_AUTO_TEST_SUITE(value_commands_test)

namespace {

/// Runs SADD or HSET with the numbers in a half-open range as arguments.
void fill(bench& run, const char* name, const char* key, int from, int to) {
    std::vector<std::string> words{name, key};
    for (; from < to; ++from) {
        words.push_back(std::to_string(from));
    }
    run(std::vector<std::string_view>(words.begin(), words.end()));
}

/// Counts how often each string occurs in the replies.
std::map<std::string, int> tally(const std::string& replies) {
    std::map<std::string, int> counts;
    std::istringstream words(replies);
    for (std::string each; words >> each;) {
        if (each[0] != '$' && each[0] != '*') {
            ++counts[each];
        }
    }
    return counts;
}

/// Runs a command that must pause, and calls `between` at its first pause.
std::string interrupt(bench& run, const std::vector<std::string_view>& request, auto between) {
    client_state other;
    run.run.add(other);
    reply_writer reply;
    BOOST_TEST_REQUIRE((run.run.execute(other, request, reply).what == outcome::kind::pause), request[0]);
    between();
    while (run.run.resume(other, reply).what == outcome::kind::pause) {
    }
    run.run.remove(other);
    return reply.bytes();
}

} // namespace

BOOST_AUTO_TEST_CASE(large_sets_are_combined_in_steps_as_they_were_at_one_moment) {
    bench run;
    fill(run, "SADD", "a", 0, 1500);
    fill(run, "SADD", "b", 700, 2000);
    fill(run, "SADD", "both", 700, 1500);
    BOOST_TEST((interrupt(run, {"SINTER", "a", "b"}, [] {}) == run({"SMEMBERS", "both"})));
    BOOST_TEST(run({"SINTERCARD", "2", "a", "b", "LIMIT", "600"}) == ":600\r\n");
    BOOST_TEST(run({"SDIFFSTORE", "both", "a", "b"}) == ":700\r\n");
    BOOST_TEST(run({"SCARD", "both"}) == ":700\r\n");
    const auto move = [&] {
        run({"SMOVE", "b", "first", "1999"});
    };
    BOOST_TEST(tally(interrupt(run, {"SUNION", "first", "a", "b"}, move)).size() == 2000U);
    BOOST_TEST(interrupt(run, {"SRANDMEMBER", "a", "900"}, [&] { run({"DEL", "a"}); }) == "*0\r\n");
    run({"PEXPIRE", "b", "5"});
    BOOST_TEST(interrupt(run, {"SRANDMEMBER", "b", "900"}, [&] { run.clock.time += 5; }) == "*0\r\n");
}

BOOST_AUTO_TEST_CASE(samples_are_distinct_and_spread_over_all_elements) {
    bench run;
    fill(run, "SADD", "set", 0, 1100);
    fill(run, "HSET", "hash", 0, 2200);
    for (const auto& [name, key] : {std::pair("SRANDMEMBER", "set"), std::pair("HRANDFIELD", "hash")}) {
        const std::size_t distinct = tally(run({name, key, "1000"})).size();
        const std::size_t repeated = tally(run({name, key, "-1000"})).size();
        std::string replies;
        for (int round = 0; round < 200; ++round) {
            replies += run({name, key, "2"});
        }
        BOOST_TEST(distinct == 1000U);
        // Fair draws give about 657 and 335 different elements.
        BOOST_TEST((repeated > 550 && repeated < 760), repeated);
        BOOST_TEST(tally(replies).size() > 280U);
    }
    BOOST_TEST(run({"SRANDMEMBER", "set", "-1048577"}).starts_with("-ERR value is out of range"));
}

BOOST_AUTO_TEST_CASE(a_large_string_is_read_in_steps_even_if_it_is_replaced) {
    bench run;
    const std::string text = std::string(600'000, '\x03') + "\x7f";
    const auto replace = [&] {
        run({"SET", "a", "short"});
    };
    run({"SET", "a", text});
    BOOST_TEST(interrupt(run, {"BITCOUNT", "a", "7", "-2", "BIT"}, replace) == ":1200005\r\n");
    run({"SET", "a", text});
    BOOST_TEST(
        (interrupt(run, {"GETRANGE", "a", "1", "-1"}, replace) == "$600000\r\n" + text.substr(1) + "\r\n"));
}

BOOST_AUTO_TEST_CASE(a_copy_reaches_other_peers_with_its_counters_and_its_deadline) {
    bench run;
    fill(run, "HSET", "a", 0, 1400);
    run({"EXPIRE", "a", "100"});
    run({"SADD", "b", "old"});
    BOOST_TEST(interrupt(run, {"COPY", "a", "b", "REPLACE"}, [&] { run({"HINCRBY", "a", "n", "5"}); }) ==
               ":1\r\n");
    bench other({2, 20});
    other.join(run);
    BOOST_TEST((other({"HGETALL", "b"}) == run({"HGETALL", "a"})));
    BOOST_TEST(other({"TTL", "b"}) == ":100\r\n");
    BOOST_TEST(interrupt(run, {"COPY", "a", "c"}, [&] { run({"SET", "c", "first"}); }) == ":0\r\n");
}

BOOST_AUTO_TEST_CASE(writes_that_would_lose_concurrent_updates_are_refused_with_the_remedy) {
    bench run;
    const std::vector<std::vector<std::string_view>> requests{{"SET", "a", "2", "IFEQ", "1"},
                                                              {"DELEX", "a", "IFEQ", "1"}};
    for (const auto& each : requests) {
        BOOST_TEST(run(each).contains("--consensus-prefix"), each[0]);
    }
    BOOST_TEST(run({"SDIFFSTORE", "a", "a", "b"}).contains("use another destination"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
