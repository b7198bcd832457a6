// The writes of replication clients follow the rules of the commands.
#include <phoenix/replication/client.hpp>

#include "command_bench.hpp"
#include <resp/commands/operation_commands.hpp>

#include <boost/test/unit_test.hpp>

#include <string>
#include <system_error>

namespace resp {

BOOST_AUTO_TEST_SUITE(operations_test)

namespace {

using operations = redis_operations;
using phoenix::codec::client_action;

/// Returns the reason for a rejection, or an empty text.
std::string operate(bench& peer, const std::string& key, const redis_value::operation& operation) {
    try {
        run_client_write(peer.run, {.key = key, .operation = crdt::encode(operation)});
    } catch (const std::system_error& e) {
        return (e.code() == replication::errc::unavailable ? "later: " : "") + std::string(e.what());
    }
    return {};
}

} // namespace

BOOST_AUTO_TEST_CASE(each_operation_has_the_effect_of_its_command) {
    bench peer;
    operate(peer, "text", operations::set{"5"});
    operate(peer, "text", operations::increment{-2});
    BOOST_TEST(peer({"GET", "text"}) == "$1\r\n3\r\n");
    operate(peer, "set", operations::add_member{"a"});
    operate(peer, "set", operations::add_member{"b"});
    operate(peer, "set", operations::remove_member{"a"});
    BOOST_TEST(peer({"SMEMBERS", "set"}) == "*1\r\n$1\r\nb\r\n");
    operate(peer, "hash", operations::set_field{"a", "1"});
    operate(peer, "hash", operations::set_field{"b", "1"});
    operate(peer, "hash", operations::increment_field{"b", 3});
    operate(peer, "hash", operations::remove_field{"a"});
    BOOST_TEST(peer({"HGETALL", "hash"}) == "*2\r\n$1\r\nb\r\n$1\r\n4\r\n");

    run_client_write(peer.run, {.key = "hash", .action = client_action::remove});
    run_client_write(peer.run, {.key = "text", .action = client_action::expire, .lifetime_us = 1500});
    run_client_write(peer.run, {.key = "set", .action = client_action::expire, .lifetime_us = 1500});
    run_client_write(peer.run, {.key = "set", .action = client_action::persist});
    BOOST_TEST(peer({"PTTL", "text"}) == ":2\r\n");
    peer.clock.time += 2;
    BOOST_TEST(peer({"DBSIZE"}) == ":1\r\n");
    operate(peer, "text", operations::increment{1});
    BOOST_TEST(peer({"GET", "text"}) == "$1\r\n1\r\n");
}

BOOST_AUTO_TEST_CASE(an_operation_is_refused_like_its_command) {
    bench peer({1, 10}, {.memory_max = 100});
    operate(peer, "set", operations::add_member{"a"});
    const std::uint64_t changes = peer.objects.changes();
    BOOST_TEST(operate(peer, "set", operations::increment{}).starts_with("WRONGTYPE"));
    BOOST_TEST(operate(peer, "raft:a", operations::increment{}).starts_with("ERR consensus keys"));
    peer.around.memory = 101;
    BOOST_TEST(operate(peer, "set", operations::add_member{"b"}).starts_with("later: OOM"));
    BOOST_TEST(peer.objects.changes() == changes);
    BOOST_TEST(operate(peer, "set", operations::remove_member{"a"}).empty());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
