#include "command_bench.hpp"
#include <resp/commands/command.hpp>
#include <resp/protocol/glob.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <ctime>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

BOOST_AUTO_TEST_SUITE(commands_test)

namespace {

constexpr const char* wrong_type = "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n";
constexpr const char* not_an_integer = "-ERR value is not an integer or out of range\r\n";
constexpr const char* overflow = "-ERR increment or decrement would overflow\r\n";
constexpr const char* syntax = "-ERR syntax error\r\n";
constexpr const char* ok = "+OK\r\n";
constexpr const char* null = "$-1\r\n";

std::string count_error(const std::string& name) {
    return "-ERR wrong number of arguments for '" + name + "' command\r\n";
}

} // namespace

BOOST_AUTO_TEST_CASE(set_obeys_its_options) {
    bench run;
    BOOST_TEST(run({"GET", "a"}) == null);
    BOOST_TEST(run({"set", "a", "1"}) == ok);
    BOOST_TEST(run({"GeT", "a"}) == "$1\r\n1\r\n");
    BOOST_TEST(run({"SET", "a", "2", "NX"}) == null);
    BOOST_TEST(run({"SET", "b", "2", "XX"}) == null);
    BOOST_TEST(run({"SET", "a", "2", "XX"}) == ok);
    BOOST_TEST(run({"SET", "a", "3", "GET"}) == "$1\r\n2\r\n");
    BOOST_TEST(run({"SET", "a", "4", "NX", "GET"}) == "$1\r\n3\r\n");
    BOOST_TEST(run({"SET", "c", "4", "NX", "GET"}) == null);
    BOOST_TEST(run({"GET", "c"}) == "$1\r\n4\r\n");
    BOOST_TEST(run({"SET", "a", "4", "NX", "XX"}) == syntax);
    BOOST_TEST(run({"SET", "a", "4", "FOO"}) == syntax);
    BOOST_TEST(run({"GET", "a"}) == "$1\r\n3\r\n");
    BOOST_TEST(run({"GETSET", "a", "5"}) == "$1\r\n3\r\n");
    BOOST_TEST(run({"SETNX", "a", "6"}) == ":0\r\n");
    BOOST_TEST(run({"SETNX", "d", "6"}) == ":1\r\n");
    BOOST_TEST(run({"MSET", "x", "1", "y", "2"}) == ok);
    BOOST_TEST(run({"MGET", "x", "none", "y"}) == "*3\r\n$1\r\n1\r\n$-1\r\n$1\r\n2\r\n");
    BOOST_TEST(run({"MSET", "x", "1", "y"}) == count_error("mset"));
}

BOOST_AUTO_TEST_CASE(append_extends_a_string_up_to_16_mebibytes) {
    bench run;
    BOOST_TEST(run({"APPEND", "a", "tea"}) == ":3\r\n");
    BOOST_TEST(run({"APPEND", "a", "pot"}) == ":6\r\n");
    BOOST_TEST(run({"STRLEN", "a"}) == ":6\r\n");
    BOOST_TEST(run({"STRLEN", "b"}) == ":0\r\n");
    BOOST_TEST(run({"INCR", "n"}) == ":1\r\n");
    BOOST_TEST(run({"STRLEN", "n"}) == ":1\r\n");
    BOOST_TEST(run({"APPEND", "n", "0"}) == ":2\r\n");
    const std::string half(8UL * 1024 * 1024, 'x');
    BOOST_TEST(run({"APPEND", "long", half}) == ":8388608\r\n");
    BOOST_TEST(run({"APPEND", "long", half}) == ":16777216\r\n");
    BOOST_TEST(run({"APPEND", "long", "x"}) == "-ERR string exceeds maximum allowed size (16 MiB)\r\n");
    BOOST_TEST(run({"STRLEN", "long"}) == ":16777216\r\n");
    BOOST_TEST(run({"INCR", "n"}) == ":11\r\n");
}

BOOST_AUTO_TEST_CASE(peers_can_decode_a_hash_field_whose_counter_has_reached_its_maximum) {
    bench run;
    const auto send = [&] {
        for (replication::stored_object* const each : run.objects.sorted_pending()) {
            crdt::byte_writer out;
            each->write_pending(out);
            BOOST_CHECK_NO_THROW(static_cast<void>(crdt::decode<redis_value>(out.bytes())));
            run.objects.settle(*each);
        }
        run.objects.sweep_pending();
    };
    for (int i = 0; i < 2; ++i) {
        run({"HINCRBY", "h", "f", "9223372036854775807"});
        run({"HSET", "h", "f", "0"});
        send();
    }
    BOOST_TEST(run({"HINCRBY", "h", "f", "2"}) == ":2\r\n");
    send();
}

BOOST_AUTO_TEST_CASE(counting_commands_refuse_texts_and_overflows) {
    bench run;
    BOOST_TEST(run({"INCR", "n"}) == ":1\r\n");
    BOOST_TEST(run({"INCRBY", "n", "41"}) == ":42\r\n");
    BOOST_TEST(run({"DECR", "n"}) == ":41\r\n");
    BOOST_TEST(run({"DECRBY", "n", "50"}) == ":-9\r\n");
    BOOST_TEST(run({"GET", "n"}) == "$2\r\n-9\r\n");
    BOOST_TEST(run({"SET", "n", "5"}) == ok);
    BOOST_TEST(run({"INCR", "n"}) == ":6\r\n");
    BOOST_TEST(run({"INCRBY", "n", "x"}) == not_an_integer);
    BOOST_TEST(run({"SET", "n", "tea"}) == ok);
    BOOST_TEST(run({"INCR", "n"}) == not_an_integer);
    BOOST_TEST(run({"SET", "n", "9223372036854775807"}) == ok);
    BOOST_TEST(run({"INCR", "n"}) == overflow);
    BOOST_TEST(run({"DECRBY", "n", "-9223372036854775808"}) == "-ERR decrement would overflow\r\n");
    BOOST_TEST(run({"INCRBY", "new", "0"}) == ":0\r\n");
    BOOST_TEST(run({"EXISTS", "new"}) == ":1\r\n");
}

BOOST_AUTO_TEST_CASE(concurrent_increments_beyond_64_bits_are_read_exactly_and_refuse_further_ones) {
    bench run;
    run({"INCRBY", "n", "9223372036854775807"});
    run.elsewhere("n", [](redis_value::editor& value) { BOOST_TEST(value.count(10)); });
    BOOST_TEST(run({"DECR", "n"}) == not_an_integer);
    BOOST_TEST(run({"INCRBY", "n", "0"}) == not_an_integer);
    BOOST_TEST(run({"GET", "n"}) == "$19\r\n9223372036854775817\r\n");
    BOOST_TEST(run({"SET", "n", "1"}) == ok);
    BOOST_TEST(run({"INCR", "n"}) == ":2\r\n");

    run({"HINCRBY", "h", "f", "-9223372036854775808"});
    run.elsewhere("h", [](redis_value::editor& value) { BOOST_TEST(value.count_field("f", INT64_MIN)); });
    BOOST_TEST(run({"HINCRBY", "h", "f", "1"}) == "-ERR hash value is not an integer\r\n");
    BOOST_TEST(run({"HGET", "h", "f"}) == "$21\r\n-18446744073709551616\r\n");
}

BOOST_AUTO_TEST_CASE(incr_still_works_after_repeated_increments_and_decrements_by_the_maximum) {
    bench run;
    for (int round = 0; round < 5; ++round) {
        BOOST_TEST(run({"INCRBY", "n", "9223372036854775807"}) == ":9223372036854775807\r\n");
        BOOST_TEST(run({"DECRBY", "n", "9223372036854775807"}) == ":0\r\n");
    }
    BOOST_TEST(run({"INCR", "n"}) == ":1\r\n");
}

BOOST_AUTO_TEST_CASE(sadd_and_srem_return_the_number_of_changed_members) {
    bench run;
    BOOST_TEST(run({"SADD", "s", "b", "a", "b"}) == ":2\r\n");
    BOOST_TEST(run({"SADD", "s", "a"}) == ":0\r\n");
    BOOST_TEST(run({"SCARD", "s"}) == ":2\r\n");
    BOOST_TEST(run({"SISMEMBER", "s", "a"}) == ":1\r\n");
    BOOST_TEST(run({"SISMEMBER", "s", "c"}) == ":0\r\n");
    BOOST_TEST(run({"SMEMBERS", "s"}) == "*2\r\n$1\r\na\r\n$1\r\nb\r\n");
    BOOST_TEST(run({"SMEMBERS", "none"}) == "*0\r\n");
    BOOST_TEST(run({"SREM", "s", "a", "c"}) == ":1\r\n");
    BOOST_TEST(run({"SREM", "s", "b"}) == ":1\r\n");
    BOOST_TEST(run({"EXISTS", "s"}) == ":0\r\n");
    BOOST_TEST(run({"SREM", "none", "b"}) == ":0\r\n");
}

BOOST_AUTO_TEST_CASE(fields_of_a_hash_hold_texts_and_numbers) {
    bench run;
    BOOST_TEST(run({"HSET", "h", "b", "1", "a", "x"}) == ":2\r\n");
    BOOST_TEST(run({"HSET", "h", "b", "2", "c", "3"}) == ":1\r\n");
    BOOST_TEST(run({"HGET", "h", "b"}) == "$1\r\n2\r\n");
    BOOST_TEST(run({"HGET", "h", "none"}) == null);
    BOOST_TEST(run({"HMGET", "h", "a", "none"}) == "*2\r\n$1\r\nx\r\n$-1\r\n");
    BOOST_TEST(run({"HMGET", "none", "a"}) == "*1\r\n$-1\r\n");
    BOOST_TEST(run({"HINCRBY", "h", "b", "5"}) == ":7\r\n");
    BOOST_TEST(run({"HINCRBY", "h", "n", "-1"}) == ":-1\r\n");
    BOOST_TEST(run({"HINCRBY", "h", "zero", "0"}) == ":0\r\n");
    BOOST_TEST(run({"HINCRBY", "h", "a", "1"}) == "-ERR hash value is not an integer\r\n");
    BOOST_TEST(run({"HINCRBY", "h", "n", "1.5"}) == not_an_integer);
    BOOST_TEST(run({"HLEN", "h"}) == ":5\r\n");
    BOOST_TEST(run({"HDEL", "h", "a", "c", "zero", "none"}) == ":3\r\n");
    BOOST_TEST(run({"HGETALL", "h"}) == "*4\r\n$1\r\nb\r\n$1\r\n7\r\n$1\r\nn\r\n$2\r\n-1\r\n");
    BOOST_TEST(run({"HSET", "h", "a"}) == count_error("hset"));
    BOOST_TEST(run({"HSET", "h", "a", "1", "b"}) == count_error("hset"));
    BOOST_TEST(run({"HDEL", "h", "b", "n"}) == ":2\r\n");
    BOOST_TEST(run({"TYPE", "h"}) == "+none\r\n");
}

BOOST_AUTO_TEST_CASE(commands_refuse_keys_of_the_wrong_type_but_the_set_command_replaces_them) {
    bench run;
    run({"SADD", "s", "x"});
    run({"HSET", "h", "f", "1"});
    run({"SET", "a", "1"});
    const std::vector<std::vector<std::string_view>> refused{{"GET", "s"},
                                                             {"GETSET", "s", "1"},
                                                             {"APPEND", "s", "1"},
                                                             {"STRLEN", "h"},
                                                             {"INCR", "s"},
                                                             {"DECRBY", "h", "1"},
                                                             {"SADD", "a", "x"},
                                                             {"SREM", "h", "x"},
                                                             {"SMEMBERS", "h"},
                                                             {"SCARD", "a"},
                                                             {"SISMEMBER", "a", "x"},
                                                             {"HSET", "s", "f", "1"},
                                                             {"HGET", "a", "f"},
                                                             {"HMGET", "s", "f"},
                                                             {"HGETALL", "s"},
                                                             {"HDEL", "a", "f"},
                                                             {"HLEN", "s"},
                                                             {"HINCRBY", "a", "f", "1"},
                                                             {"SET", "s", "1", "GET"}};
    for (const auto& each : refused) {
        BOOST_TEST(run(each) == wrong_type, each[0]);
    }
    BOOST_TEST(run({"MGET", "s", "a"}) == "*2\r\n$-1\r\n$1\r\n1\r\n");
    BOOST_TEST(run({"SET", "s", "1"}) == ok);
    BOOST_TEST(run({"TYPE", "s"}) == "+string\r\n");
}

BOOST_AUTO_TEST_CASE(deleted_keys_are_no_longer_listed_or_counted) {
    bench run;
    run({"MSET", "tea", "1", "tee", "2", "pot", "3"});
    BOOST_TEST(run({"DBSIZE"}) == ":3\r\n");
    BOOST_TEST(run({"KEYS", "te?"}) == "*2\r\n$3\r\ntea\r\n$3\r\ntee\r\n");
    BOOST_TEST(run({"EXISTS", "tea", "tea", "none"}) == ":2\r\n");
    BOOST_TEST(run({"DEL", "tea", "none"}) == ":1\r\n");
    BOOST_TEST(run({"UNLINK", "tea", "tee"}) == ":1\r\n");
    BOOST_TEST(run({"DBSIZE"}) == ":1\r\n");
    BOOST_TEST(run.keys.deleted() == 2U);
    BOOST_TEST(run({"FLUSHALL", "NOW"}) == syntax);
    BOOST_TEST(run({"FLUSHALL", "SYNC"}) == ok);
    BOOST_TEST(run({"DBSIZE"}) == ":0\r\n");
    BOOST_TEST(run({"KEYS", "*"}) == "*0\r\n");
    BOOST_TEST(run({"RANDOMKEY"}) == "$-1\r\n");
    BOOST_TEST(run({"SWAPDB"}) == "-ERR unknown command 'SWAPDB', with args beginning with: \r\n");
}

BOOST_AUTO_TEST_CASE(the_key_counts_include_changes_by_other_peers) {
    bench run;
    run({"SET", "a", "1"});
    run.elsewhere("b", [](auto& value) { (void)value.count(1); });
    BOOST_TEST(run({"DBSIZE"}) == ":2\r\n");
    run.elsewhere("a", [](auto& value) { value.add_member("x"); });
    BOOST_TEST(run.keys.clashing() == 1U);
    BOOST_TEST(run.keys.hidden_slots() == 1U);
    BOOST_TEST(run({"TYPE", "a"}) == "+set\r\n");
    BOOST_TEST(run({"DEL", "a", "b"}) == ":2\r\n");
    BOOST_TEST(run.keys.hidden_slots() == 0U);
    BOOST_TEST(run({"DBSIZE"}) == ":0\r\n");
}

BOOST_AUTO_TEST_CASE(scans_of_one_key_return_all_matching_elements) {
    bench run;
    run({"SADD", "s", "tea", "tin", "cup"});
    run({"HSET", "h", "tea", "1", "cup", "2"});
    run({"HINCRBY", "h", "tea", "4"});
    BOOST_TEST(run({"SSCAN", "s", "0", "MATCH", "t*", "COUNT", "1"}) ==
               "*2\r\n$1\r\n0\r\n*2\r\n$3\r\ntea\r\n$3\r\ntin\r\n");
    BOOST_TEST(run({"HSCAN", "h", "0", "MATCH", "t*"}) == "*2\r\n$1\r\n0\r\n*2\r\n$3\r\ntea\r\n$1\r\n5\r\n");
    BOOST_TEST(run({"SSCAN", "none", "0"}) == "*2\r\n$1\r\n0\r\n*0\r\n");
    BOOST_TEST(run({"HSCAN", "s", "0"}).starts_with("-WRONGTYPE"));
    BOOST_TEST(run({"SSCAN", "s", "x"}) == "-ERR invalid cursor\r\n");
    BOOST_TEST(run({"SSCAN", "s", "0", "TYPE", "set"}) == "-ERR syntax error\r\n");
}

BOOST_AUTO_TEST_CASE(scan_returns_each_key_once_while_keys_are_added) {
    bench run;
    for (int i = 0; i < 100; ++i) {
        run({"SET", "key" + std::to_string(i), "1"});
    }
    std::multiset<std::string> seen;
    std::string cursor = "0";
    int came = 0;
    do {
        const std::string reply = run({"SCAN", cursor, "MATCH", "key*", "COUNT", "7", "TYPE", "string"});
        run({"SET", "new" + std::to_string(came++), "1"});
        // Lines of the reply: "*2", the length of the cursor, the cursor, "*n", then the length and name of each key.
        std::vector<std::string> lines;
        for (std::size_t at = 0; at < reply.size();) {
            const std::size_t end = reply.find("\r\n", at);
            lines.push_back(reply.substr(at, end - at));
            at = end + 2;
        }
        cursor = lines[2];
        for (std::size_t i = 5; i < lines.size(); i += 2) {
            seen.insert(lines[i]);
        }
    } while (cursor != "0");
    BOOST_TEST(seen.size() == 100U);
    BOOST_TEST(std::set<std::string>(seen.begin(), seen.end()).size() == 100U);
    BOOST_TEST(run({"SCAN", "x"}) == "-ERR invalid cursor\r\n");
    BOOST_TEST(run({"SCAN", "0", "COUNT"}) == syntax);
    BOOST_TEST(run({"SCAN", "0", "COUNT", "0"}) == syntax);
    BOOST_TEST(run({"SCAN", "0", "TYPE", "zset", "COUNT", "1000"}) == "*2\r\n$1\r\n0\r\n*0\r\n");
}

BOOST_AUTO_TEST_CASE(connection_commands_reply_as_in_redis) {
    bench run;
    BOOST_TEST(run({"PING"}) == "+PONG\r\n");
    BOOST_TEST(run({"PING", "hi"}) == "$2\r\nhi\r\n");
    BOOST_TEST(run({"PING", "hi", "ho"}) == count_error("ping"));
    BOOST_TEST(run({"ECHO", "hi"}) == "$2\r\nhi\r\n");
    BOOST_TEST(run({"SELECT", "0"}) == ok);
    BOOST_TEST(run({"SELECT", "1"}) == "-ERR DB index is out of range\r\n");
    BOOST_TEST(run({"AUTH", "default", "x"}) == ok);
    BOOST_TEST(run({"AUTH", "ann", "x"}).starts_with("-WRONGPASS"));
    BOOST_TEST(run({"AUTH", "x"}).starts_with("-ERR AUTH <password> called without"));
    BOOST_TEST(run({"CLIENT", "GETNAME"}) == null);
    BOOST_TEST(run({"CLIENT", "SETNAME", "ann"}) == ok);
    BOOST_TEST(run({"CLIENT", "SETNAME", "a b"}) ==
               "-ERR Client names cannot contain spaces, newlines or special characters.\r\n");
    BOOST_TEST(run({"CLIENT", "GETNAME"}) == "$3\r\nann\r\n");
    BOOST_TEST(run({"CLIENT", "SETINFO", "LIB-NAME", "py"}) == ok);
    BOOST_TEST(run({"CLIENT", "ID"}) == ":1\r\n");
    BOOST_TEST(run({"CLIENT", "LIST"}).contains("name=ann age=0 idle=0 db=0 sub=0 psub=0 ssub=0 multi=-1 "));
    BOOST_TEST(run({"CLIENT", "ID", "x"}) == count_error("client|id"));
    BOOST_TEST(run({"CLIENT", "PAUSE"}) == "-ERR unknown subcommand 'PAUSE'. Try CLIENT HELP.\r\n");
    BOOST_TEST(run({"QUIT"}) == ok);
    BOOST_TEST((run.last.what == outcome::kind::close));
}

BOOST_AUTO_TEST_CASE(hello_selects_the_protocol_version) {
    bench run;
    BOOST_TEST(run({"HELLO", "4"}) == "-NOPROTO unsupported protocol version\r\n");
    BOOST_TEST(run({"HELLO", "x"}) == "-ERR Protocol version is not an integer or out of range\r\n");
    BOOST_TEST(run({"HELLO", "3", "FOO"}) == "-ERR Syntax error in HELLO option 'FOO'\r\n");
    BOOST_TEST(run({"HELLO"}).starts_with("*14\r\n"));
    BOOST_TEST(run({"HELLO", "3", "AUTH", "default", "x", "SETNAME", "ann"}).starts_with("%7\r\n"));
    BOOST_TEST(run({"CLIENT", "GETNAME"}) == "$3\r\nann\r\n");
    BOOST_TEST(run({"GET", "none"}) == "_\r\n");
    run({"SADD", "s", "x"});
    run({"HSET", "h", "f", "1"});
    BOOST_TEST(run({"SMEMBERS", "s"}) == "~1\r\n$1\r\nx\r\n");
    BOOST_TEST(run({"HGETALL", "h"}) == "%1\r\n$1\r\nf\r\n$1\r\n1\r\n");
    BOOST_TEST(run({"RESET"}) == "+RESET\r\n");
    BOOST_TEST(run({"CLIENT", "GETNAME"}) == null);
}

BOOST_AUTO_TEST_CASE(phoenix_lag_describes_each_peer_in_numbers_and_in_words) {
    bench run;
    const std::string said = run({"PHOENIX.LAG"});
    for (const char* const part :
         {"converged\r\n:0\r\n", "changes_behind\r\n:12\r\n", "behind_us\r\n:3456000\r\n",
          "\r\nnode 2 is 12 changes and 3.4 s behind (unreachable)\r\n"}) {
        BOOST_TEST(said.contains(part), said);
    }
    BOOST_TEST(run({"PHOENIX.UPDATES", "-1"}) == "-ERR expected a count of 0 or more, found -1\r\n");
}

BOOST_AUTO_TEST_CASE(command_and_config_describe_the_server) {
    bench run;
    BOOST_TEST(run({"COMMAND", "COUNT"}) == ":" + std::to_string(all_commands().size()) + "\r\n");
    BOOST_TEST(run({"COMMAND", "INFO", "get", "none"})
                   .starts_with("*2\r\n*10\r\n$3\r\nget\r\n:2\r\n*2\r\n+readonly\r\n+fast\r\n:1\r\n"));
    BOOST_TEST(run({"COMMAND", "DOCS", "get"}).starts_with("*2\r\n$3\r\nget\r\n*4\r\n$7\r\nsummary\r\n"));
    BOOST_TEST(run({"COMMAND", "GETKEYS"}) == "-ERR unknown subcommand 'GETKEYS'. Try COMMAND HELP.\r\n");
    BOOST_TEST(run({"CONFIG", "GET", "sav*"}) == "*2\r\n$4\r\nsave\r\n$0\r\n\r\n");
    BOOST_TEST(run({"CONFIG", "SET", "save", ""}).starts_with("-ERR expected CONFIG SET maxmemory <size>"));
    BOOST_TEST(run({"CONFIG", "REWRITE"}) == "-ERR unknown subcommand 'REWRITE'. Try CONFIG HELP.\r\n");
    BOOST_TEST(run({"INFO", "server"}).contains("redis_version:"));
    BOOST_TEST(run({"INFO", "server"}).contains("\r\nos:Linux "));
    BOOST_TEST(run({"INFO", "server"}).find("# Clients") == std::string::npos);
}

BOOST_AUTO_TEST_CASE(info_reports_the_cpu_time) {
    bench run;
    const auto used_s = [] {
        return static_cast<double>(std::clock()) / CLOCKS_PER_SEC;
    };
    constexpr double margin_s = 0.001;
    const double least = used_s() - margin_s;
    const std::string info = run({"INFO", "cpu"});
    const double most = used_s() + margin_s;
    double sum = 0;
    for (const std::string_view name : {"\r\nused_cpu_user:", "\r\nused_cpu_sys:"}) {
        const std::size_t found = info.find(name);
        BOOST_TEST_REQUIRE(found != std::string::npos, info);
        sum += std::stod(info.substr(found + name.size()));
    }
    BOOST_TEST(sum >= least);
    BOOST_TEST(sum <= most);
}

BOOST_AUTO_TEST_CASE(wait_refers_to_the_last_write_of_its_connection) {
    bench run;
    BOOST_TEST(run({"WAIT", "2", "100"}) == "");
    BOOST_TEST((run.last.what == outcome::kind::wait));
    BOOST_TEST(run.last.mark.number == 0U);
    run({"SET", "a", "1"});
    run({"WAIT", "2", "100"});
    BOOST_TEST(run.last.mark.number == 1U);
    BOOST_TEST(run.last.nodes == 2U);
    BOOST_TEST((run.last.at_most == std::chrono::milliseconds(100)));
    run({"GET", "a"});
    run({"WAIT", "1", "0"});
    BOOST_TEST(run.last.mark.number == 1U);
    BOOST_TEST((run.last.at_most > std::chrono::hours(24)));
    BOOST_TEST(run({"WAIT", "x", "0"}) == not_an_integer);
    BOOST_TEST(run({"WAIT", "1", "-1"}) == "-ERR timeout is negative\r\n");
    BOOST_TEST(run({"WAIT", "1", "x"}) == "-ERR timeout is not an integer or out of range\r\n");
}

BOOST_AUTO_TEST_CASE(phoenix_link_accepts_only_ids_of_known_peers) {
    bench run;
    BOOST_TEST(run({"PHOENIX.LINK", "DOWN", "2"}) == ok);
    BOOST_TEST(run.around.cut_nodes.contains(2));
    BOOST_TEST(run({"PHOENIX.LINK", "UP", "2"}) == ok);
    BOOST_TEST(run.around.cut_nodes.empty());
    BOOST_TEST(run({"PHOENIX.LINK", "LEFT", "2"}) == "-ERR expected DOWN or UP, found 'LEFT'\r\n");
    BOOST_TEST(run({"PHOENIX.LINK", "DOWN", "1"}) ==
               "-ERR expected the id of another peer, found the id of this peer\r\n");
    BOOST_TEST(run({"PHOENIX.LINK", "DOWN", "3"}) == "-ERR expected the id of a known peer, found 3\r\n");
    BOOST_TEST(run.around.cut_nodes.empty());
    BOOST_TEST(run({"PHOENIX.LINK", "UP", "0"}) == "-ERR the id of a peer is at least 1\r\n");
    run({"HELLO", "3"});
    const std::string status = run({"PHOENIX.STATUS"});
    BOOST_TEST(status.starts_with("%38\r\n$2\r\nid\r\n:1\r\n"));
    BOOST_TEST(status.contains("$12\r\nhidden_slots\r\n:0\r\n"));
}

BOOST_AUTO_TEST_CASE(phoenix_turns_reports_no_turns_without_a_measurement) {
    bench run;
    BOOST_TEST(run({"PHOENIX.TURNS", "stop"}).starts_with("*10\r\n$5\r\nturns\r\n:0\r\n"));
    BOOST_TEST(run({"PHOENIX.TURNS", "on"}) == "-ERR expected START or STOP, found 'on'\r\n");
}

BOOST_AUTO_TEST_CASE(phoenix_repair_starts_a_comparison) {
    bench run;
    BOOST_TEST(run({"PHOENIX.REPAIR"}) == ok);
    BOOST_TEST(run({"PHOENIX.REPAIR", "2"}) == ok);
    BOOST_TEST(run({"PHOENIX.REPAIR", "9"}) ==
               "-ERR expected the id of a linked peer that supports repairs, found 9\r\n");
    BOOST_TEST(run({"PHOENIX.REPAIR", "2", "3"}) == "-ERR expected at most one id of a peer, found 2\r\n");
    BOOST_TEST(run.around.repairs == 1U);
}

BOOST_AUTO_TEST_CASE(phoenix_peer_adds_and_removes_addresses) {
    bench run;
    BOOST_TEST(run({"PHOENIX.PEER", "ADD", "10.0.0.9:7001"}) == ":1\r\n");
    BOOST_TEST(run({"PHOENIX.PEER", "ADD", "10.0.0.9:7001"}) == ":0\r\n");
    BOOST_TEST(run.around.dialled.contains("10.0.0.9:7001"));
    BOOST_TEST(run({"PHOENIX.PEER", "REMOVE", "10.0.0.9:7001"}) == ":1\r\n");
    BOOST_TEST(run({"PHOENIX.PEER", "REMOVE", "10.0.0.9:7001"}) == ":0\r\n");
    BOOST_TEST(run({"PHOENIX.PEER", "CALL", "10.0.0.9:7001"}) ==
               "-ERR expected ADD or REMOVE, found 'CALL'\r\n");
}

BOOST_AUTO_TEST_CASE(info_explains_why_peers_are_not_linked) {
    bench run;
    const std::string info = run({"INFO", "replication"});
    BOOST_TEST(info.contains("\r\nphoenix_targets:2\r\n"), info);
    BOOST_TEST(
        info.contains(
            "\r\nphoenix_unlinked0:name=peers:7001,address=10.0.0.3:7001,peer=0,reason=refused:  no\r\n"),
        info);
    BOOST_TEST(info.contains(
                   "\r\nphoenix_refused_peer0:peer=4,address=10.0.0.4:5000,at=12,reason=clocks; by:1 h\r\n"),
               info);
    BOOST_TEST(!info.contains("phoenix_unlinked1"), info);
}

BOOST_AUTO_TEST_CASE(a_wrong_number_of_arguments_is_refused) {
    bench run;
    for (const std::string_view each :
         {"GET", "SET", "DEL", "INCRBY", "HINCRBY", "SADD", "WAIT", "KEYS", "TYPE"}) {
        std::string lower(each);
        std::ranges::transform(lower, lower.begin(), [](char c) { return static_cast<char>(c + 32); });
        BOOST_TEST(run({each}) == count_error(lower));
    }
    BOOST_TEST(run({"GET", "a", "b"}) == count_error("get"));
    BOOST_TEST(run({"a\r\nb"}) == "-ERR unknown command 'a  b', with args beginning with: \r\n");
}

BOOST_AUTO_TEST_CASE(a_key_that_the_store_refuses_causes_an_error_reply) {
    bench run;
    const std::string long_key(70'000, 'k');
    BOOST_TEST(run({"SET", long_key, "1"}).starts_with("-ERR "));
    BOOST_TEST(run({"DBSIZE"}) == ":0\r\n");
}

BOOST_AUTO_TEST_CASE(glob_patterns_match_as_in_redis) {
    BOOST_TEST(matches_glob("*", ""));
    BOOST_TEST(matches_glob("h?llo", "hello"));
    BOOST_TEST(matches_glob("h*llo", "heeeello"));
    BOOST_TEST(matches_glob("h[ae]llo", "hallo"));
    BOOST_TEST(!matches_glob("h[^e]llo", "hello"));
    BOOST_TEST(matches_glob("h[a-c]llo", "hbllo"));
    BOOST_TEST(matches_glob("h\\*llo", "h*llo"));
    BOOST_TEST(!matches_glob("h\\*llo", "hello"));
    BOOST_TEST(matches_glob("*a*b*c", "xxaxxbxxbc"));
    BOOST_TEST(!matches_glob("*a*b", "ba"));
    // The matching time must not grow exponentially with the number of stars.
    std::string stars;
    for (int i = 0; i < 30; ++i) {
        stars += "*a";
    }
    BOOST_TEST(!matches_glob(stars + "b", std::string(5000, 'a')));
}

BOOST_AUTO_TEST_CASE(the_memory_limit_takes_the_units_of_redis) {
    bench run;
    run.around.memory = 20'000'000;
    for (const char* const size :
         {"", "mb", "-1", "1.5gb", "15mb", "20tb", "9999999999gb", "99999999999999999999"}) {
        BOOST_TEST(run({"CONFIG", "SET", "maxmemory", size}).starts_with("-ERR expected 0, or a size"));
    }
    for (const auto& [size, fits] : {std::pair{"19m", false},
                                     {"20000000", true},
                                     {"19MB", false},
                                     {"20MiB", true},
                                     {"17000k", false},
                                     {"0", true}}) {
        BOOST_TEST(run({"CONFIG", "SET", "MaxMemory", size}) == ok);
        BOOST_TEST((run({"SET", "a", "1"}) == ok) == fits);
    }
}

BOOST_AUTO_TEST_CASE(above_the_memory_limit_only_commands_that_add_data_are_refused) {
    constexpr const char* full = "-OOM command not allowed when used memory > 'maxmemory'.\r\n";
    bench run({1, 10}, {.memory_max = 1000});
    BOOST_TEST(run({"MSET", "a", "1", "b", "2"}) == ok);
    run.around.memory = 1001;
    BOOST_TEST(run({"SET", "a", "2"}) == full);
    BOOST_TEST(run({"SADD", "s", "x"}) == full);
    BOOST_TEST(run({"GET", "a"}) == "$1\r\n1\r\n");
    BOOST_TEST(run({"EXPIRE", "a", "10"}) == ":1\r\n");
    BOOST_TEST(run({"DEL", "b"}) == ":1\r\n");
    BOOST_TEST(run({"MULTI"}) == ok);
    BOOST_TEST(run({"INCR", "a"}) == full);
    BOOST_TEST(run({"EXEC"}).starts_with("-EXECABORT "));
    BOOST_TEST(run({"CONFIG", "GET", "maxmemory"}).ends_with("\r\n1000\r\n"));
    run.around.memory = 1000;
    BOOST_TEST(run({"SET", "a", "2"}) == ok);
}

BOOST_AUTO_TEST_CASE(scan_skips_deleted_keys_before_they_are_forgotten) {
    bench run;
    for (int i = 0; i < 1000; ++i) {
        BOOST_TEST_REQUIRE(run({"SET", std::to_string(i), "x"}) == ok);
    }
    BOOST_TEST(run({"FLUSHALL"}) == ok);
    BOOST_TEST(run({"SET", "left", "x"}) == ok);
    BOOST_TEST(run({"SCAN", "0"}) == "*2\r\n$1\r\n0\r\n*1\r\n$4\r\nleft\r\n");
}

BOOST_AUTO_TEST_CASE(a_multi_block_is_aborted_if_the_peer_starts_loading_again) {
    bench run;
    BOOST_TEST(run({"MULTI"}) == ok);
    BOOST_TEST(run({"SETNX", "a", "1"}) == "+QUEUED\r\n");
    run.around.loads = true;
    BOOST_TEST(run({"EXEC"}).starts_with("-EXECABORT "));
}

/// A loading peer refuses commands on keys with -LOADING, instead of answering from incomplete data.
BOOST_AUTO_TEST_CASE(trap_ready_while_empty) {
    constexpr const char* loading = "-LOADING Redis is loading the dataset in memory\r\n";
    bench run;
    run.around.loads = true;
    BOOST_TEST(run({"PING"}) == loading);
    BOOST_TEST(run({"GET", "a"}) == loading);
    BOOST_TEST(run({"DEL", "a"}) == loading);
    BOOST_TEST(run({"DBSIZE"}) == loading);
    BOOST_TEST(run({"WAIT", "0", "0"}) == loading);
    BOOST_TEST(run({"SELECT", "0"}) == ok);
    BOOST_TEST(run({"CLIENT", "SETNAME", "ann"}) == ok);
    BOOST_TEST(run({"HELLO", "2"}).starts_with("*14\r\n"));
    BOOST_TEST(run({"PHOENIX.STATUS"}).starts_with("*"));
    BOOST_TEST(run({"INFO", "persistence"}).contains("\r\nloading:1\r\n"));
    BOOST_TEST(run({"MULTI"}) == ok);
    BOOST_TEST(run({"SET", "a", "1"}) == loading);
    BOOST_TEST(run({"EXEC"}).starts_with("-EXECABORT "));
    run.around.loads = false;
    BOOST_TEST(run({"PING"}) == "+PONG\r\n");
    BOOST_TEST(run({"INFO", "persistence"}).contains("\r\nloading:0\r\n"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
