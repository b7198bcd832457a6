// Tests that MULTI, EXEC and DISCARD give the same replies as in Redis.
#include "command_bench.hpp"

#include <boost/test/unit_test.hpp>

#include <string>

namespace resp {

BOOST_AUTO_TEST_SUITE(transaction_test)

namespace {

constexpr const char* ok = "+OK\r\n";
constexpr const char* queued = "+QUEUED\r\n";
constexpr const char* null = "$-1\r\n";
constexpr const char* aborted = "-EXECABORT Transaction discarded because of previous errors.\r\n";

} // namespace

BOOST_AUTO_TEST_CASE(a_block_runs_only_at_exec) {
    bench run;
    BOOST_TEST(run({"SET", "a", "1"}) == ok);
    BOOST_TEST(run({"MULTI"}) == ok);
    BOOST_TEST(run({"DEL", "a"}) == queued);
    BOOST_TEST(run({"SET", "a", "5"}) == queued);
    BOOST_TEST(run({"INCR", "a"}) == queued);
    BOOST_TEST(run({"GET", "a"}) == queued);
    BOOST_TEST(run.keys.find("a")->string().number().value() == 1);
    BOOST_TEST(run({"EXEC"}) == "*4\r\n:1\r\n+OK\r\n:6\r\n$1\r\n6\r\n");
    BOOST_TEST(run({"GET", "a"}) == "$1\r\n6\r\n");
    BOOST_TEST(run.objects.is_kept_together());
    BOOST_TEST(run({"EXEC"}) == "-ERR EXEC without MULTI\r\n");
    BOOST_TEST(run({"DISCARD"}) == "-ERR DISCARD without MULTI\r\n");
    BOOST_TEST(run({"MULTI"}) == ok);
    BOOST_TEST(run({"EXEC"}) == "*0\r\n");
}

BOOST_AUTO_TEST_CASE(an_error_while_queueing_aborts_the_block) {
    bench run;
    for (const auto& wrong : {std::vector<std::string_view>{"NOSUCH"}, {"SET", "a"}}) {
        BOOST_TEST(run({"MULTI"}) == ok);
        BOOST_TEST(run({"SET", "a", "1"}) == queued);
        BOOST_TEST(run(wrong).starts_with("-ERR "));
        BOOST_TEST(run({"SET", "a", "2"}) == queued);
        BOOST_TEST(run({"EXEC"}) == aborted);
        BOOST_TEST(run({"GET", "a"}) == null);
    }
}

BOOST_AUTO_TEST_CASE(a_command_that_fails_at_exec_does_not_stop_the_block) {
    bench run;
    BOOST_TEST(run({"MULTI"}) == ok);
    BOOST_TEST(run({"SET", "a", "x"}) == queued);
    BOOST_TEST(run({"INCR", "a"}) == queued);
    BOOST_TEST(run({"GET", "a"}) == queued);
    BOOST_TEST(run({"EXEC"}) == "*3\r\n+OK\r\n-ERR value is not an integer or out of range\r\n$1\r\nx\r\n");
}

BOOST_AUTO_TEST_CASE(discard_and_reset_drop_the_block) {
    bench run;
    for (const std::string_view way_out : {"DISCARD", "RESET"}) {
        BOOST_TEST(run({"MULTI"}) == ok);
        BOOST_TEST(run({"SET", "a", "1"}) == queued);
        BOOST_TEST(run({way_out}).starts_with("+"));
        BOOST_TEST(run({"GET", "a"}) == null);
        BOOST_TEST(run({"EXEC"}) == "-ERR EXEC without MULTI\r\n");
    }
}

BOOST_AUTO_TEST_CASE(multi_and_quit_are_not_queued_in_a_block) {
    bench run;
    BOOST_TEST(run({"MULTI"}) == ok);
    BOOST_TEST(run({"MULTI"}) == "-ERR MULTI calls can not be nested\r\n");
    BOOST_TEST(run({"SET", "a", "1"}) == queued);
    BOOST_TEST(run({"EXEC"}) == "*1\r\n+OK\r\n");
    BOOST_TEST(run({"MULTI"}) == ok);
    BOOST_TEST(run({"QUIT"}) == ok);
    BOOST_TEST((run.last.what == outcome::kind::close));
}

BOOST_AUTO_TEST_CASE(wait_returns_immediately_in_a_block) {
    bench run;
    BOOST_TEST(run({"MULTI"}) == ok);
    BOOST_TEST(run({"SET", "a", "1"}) == queued);
    BOOST_TEST(run({"WAIT", "1", "0"}) == queued);
    BOOST_TEST(run({"SELECT", "0"}) == queued);
    BOOST_TEST(run({"CLIENT", "SETNAME", "ann"}) == queued);
    BOOST_TEST(run({"CLIENT", "GETNAME"}) == queued);
    BOOST_TEST(run({"EXEC"}) == "*5\r\n+OK\r\n:0\r\n+OK\r\n+OK\r\n$3\r\nann\r\n");
    BOOST_TEST((run.last.what == outcome::kind::done));
}

BOOST_AUTO_TEST_CASE(wait_does_not_split_a_block) {
    bench run;
    BOOST_TEST(run({"MULTI"}) == ok);
    BOOST_TEST(run({"SET", "a", "1"}) == queued);
    BOOST_TEST(run({"WAIT", "0", "0"}) == queued);
    BOOST_TEST(run({"SET", "b", "1"}) == queued);
    BOOST_TEST(run({"EXEC"}) == "*3\r\n+OK\r\n:0\r\n+OK\r\n");
    // Inside MULTI, WAIT must not call cluster::mark(), which would send the write of "a" without the write of "b".
    BOOST_TEST(run.around.marks == 0U);
    (void)run({"WAIT", "0", "0"});
    BOOST_TEST(run.around.marks == 1U);
}

BOOST_AUTO_TEST_CASE(a_block_over_the_limit_is_refused_as_a_whole) {
    bench run;
    const std::string half(transaction::default_bytes_max / 2, 'x');
    BOOST_TEST(run({"MULTI"}) == ok);
    BOOST_TEST(run({"SET", "a", half}) == queued);
    BOOST_TEST(run({"SET", "b", half}) == queued);
    BOOST_TEST(run({"SET", "c", "small"}) == queued);
    BOOST_TEST(
        run({"EXEC"}) ==
        "-EXECABORT Transaction discarded because it is larger than 16777216 bytes (--multi-bytes-max)\r\n");
    BOOST_TEST(run({"DBSIZE"}) == ":0\r\n");
    BOOST_TEST(run({"MULTI"}) == ok);
    BOOST_TEST(run({"SET", "a", half}) == queued);
    BOOST_TEST(run({"EXEC"}) == "*1\r\n+OK\r\n");
}

BOOST_AUTO_TEST_CASE(tokens_are_neither_made_nor_awaited_in_a_block) {
    bench run;
    (void)run({"MULTI"});
    (void)run({"PHOENIX.TOKEN"});
    (void)run({"PHOENIX.REACH", replication::causal_token().to_string(), "1"});
    BOOST_TEST(run({"EXEC"}) == "*2\r\n-ERR PHOENIX.TOKEN is not allowed in a block: send it after EXEC\r\n"
                                "-ERR PHOENIX.REACH is not allowed in a block: send it before MULTI\r\n");
}

BOOST_AUTO_TEST_CASE(database_one_flushes_zero) {
    bench run;
    BOOST_TEST(run({"SET", "a", "1"}) == ok);
    for (const char* const database : {"1", "cache"}) {
        BOOST_TEST(run({"SELECT", database}).starts_with("-ERR"));
        for (const std::string& reply :
             {run({"FLUSHDB"}), run({"GET", "a"}), run({"SCAN", "0"}), run({"DEL", "raft:a"})}) {
            BOOST_TEST(reply.starts_with("-ERR this connection's last SELECT was refused"));
        }
        BOOST_TEST(run({"PING"}) == "+PONG\r\n");
        BOOST_TEST(run({"SELECT", "0"}) == ok);
        BOOST_TEST(run({"EXISTS", "a"}) == ":1\r\n");
    }
    BOOST_TEST(run({"MULTI"}) == ok);
    BOOST_TEST(run({"SELECT", "1"}).starts_with("-ERR"));
    BOOST_TEST(run({"FLUSHDB"}).starts_with("-ERR"));
    BOOST_TEST(run({"EXEC"}) == aborted);
    BOOST_TEST(run({"FLUSHDB"}).starts_with("-ERR"));
    BOOST_TEST(run({"RESET"}) == "+RESET\r\n");
    BOOST_TEST(run({"EXISTS", "a"}) == ":1\r\n");
}

BOOST_AUTO_TEST_CASE(writes_and_blocks_that_are_too_large_are_refused) {
    bench run;
    run.objects.limit_values(4096);
    const std::string part(2500, 'x');
    const std::string refused = "-ERR expected a write of at most 4096 bytes";
    BOOST_TEST(run({"SET", "a", part + part}).starts_with(refused));
    BOOST_TEST(run({"HSET", "a", "f", part, "g", part}).starts_with(refused));
    BOOST_TEST(run({"MULTI"}) == ok);
    BOOST_TEST(run({"HSET", "a", "f", part}) == queued);
    BOOST_TEST(run({"HSET", "a", "g", part}) == queued);
    BOOST_TEST(run({"EXEC"}).starts_with("-EXECABORT expected a write of at most 4096 bytes"));
    BOOST_TEST(run({"EXISTS", "a"}) == ":0\r\n");
    // Separate commands succeed, although their changes add up.
    BOOST_TEST(run({"HSET", "a", "f", part}) == ":1\r\n");
    BOOST_TEST(run({"HSET", "a", "g", part}) == ":1\r\n");
    BOOST_TEST(run({"MSET", "b", part, "c", part}) == ok);
    BOOST_TEST(run({"APPEND", "b", part}).starts_with(refused));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
