// Tests `raft_keys`, the Raft state machine that stores the consensus keys.
#include <peer/consensus/raft_keys.hpp>

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace resp {

BOOST_AUTO_TEST_SUITE(raft_keys_test)

namespace {

using namespace std::chrono_literals;

class lab {
public:
    /// Applies a command as each member of a Raft group would, and returns the reply.
    std::string run(std::vector<std::string> command) {
        raft_request wanted;
        wanted.commands = {std::move(command)};
        return run(wanted);
    }

    std::string run(raft_request wanted) {
        wanted.time = is_confirmed ? 1000s + now + downtime : 0us;
        return apply(wanted.encode());
    }

    std::string apply(std::span<const std::byte> data) {
        keys.pass_time(now);
        const std::vector<std::byte> reply =
            keys.apply({phoenix::replication::raft::log_index(++index), now, data});
        return {reinterpret_cast<const char*>(reply.data()), reply.size()};
    }

    raft_keys keys;
    /// The group's time, and the time for which it has stood still.
    std::chrono::microseconds now = 10s;
    std::chrono::microseconds downtime = 0s;
    bool is_confirmed = true;
    std::uint64_t index = 0;
};

constexpr const char* ok = "+OK\r\n";
constexpr const char* aborted = "*-1\r\n";
constexpr const char* null = "$-1\r\n";

} // namespace

BOOST_AUTO_TEST_CASE(a_lock_is_granted_once_until_it_expires) {
    lab here;
    BOOST_TEST(here.run({"SET", "raft:lock", "ann", "NX", "PX", "3000"}) == ok);
    BOOST_TEST(here.run({"SET", "raft:lock", "bob", "NX", "PX", "3000"}) == null);
    here.now += 2999ms;
    BOOST_TEST(here.run({"PTTL", "raft:lock"}) == ":1\r\n");
    BOOST_TEST(here.run({"SET", "raft:lock", "bob", "NX", "PX", "3000"}) == null);
    here.now += 1ms;
    const std::uint64_t before = here.keys.version("raft:lock").revision;
    BOOST_TEST(here.run({"SET", "raft:lock", "bob", "NX", "PX", "3000"}) == ok);
    BOOST_TEST(here.keys.version("raft:lock").revision > before);
}

BOOST_AUTO_TEST_CASE(deadlines_pass_during_a_day_off_once_the_time_is_confirmed) {
    lab here;
    here.run({"SET", "ex", "1", "EX", "3600"});
    here.run({"SET", "exat", "1", "EXAT", "4610"});
    here.run({"SET", "later", "1", "EX", "90000"});
    here.downtime = 24h;
    here.is_confirmed = false;
    BOOST_TEST(here.run({"EXISTS", "ex", "exat"}) == ":2\r\n");
    here.is_confirmed = true;
    BOOST_TEST(here.run({"EXISTS", "ex", "exat"}) == ":0\r\n");
    BOOST_TEST(here.run({"TTL", "later"}) == ":3600\r\n");
}

BOOST_AUTO_TEST_CASE(a_late_request_neither_turns_the_time_back_nor_gets_a_shorter_lock) {
    lab here;
    here.run({"SET", "a", "1"});
    here.downtime = -2s;
    here.run({"SET", "lock", "ann", "PX", "3000"});
    BOOST_TEST(here.run({"PEXPIRETIME", "lock"}) == ":1013000\r\n");
}

BOOST_AUTO_TEST_CASE(a_lock_does_not_lose_a_fraction_of_a_millisecond) {
    lab here;
    here.now += 900us;
    here.run({"SET", "lock", "ann", "PX", "5"});
    here.now += 4999us;
    BOOST_TEST(here.run({"SET", "lock", "bob", "NX"}) == null);
}

BOOST_AUTO_TEST_CASE(a_local_read_hides_an_expired_key_and_changes_nothing) {
    lab here;
    here.run({"SET", "a", "1", "EX", "5"});
    const std::vector<std::string_view> request{"PTTL", "a"};
    reply_writer reply;
    here.keys.read(request, 1015s, reply);
    here.keys.read(request, 1014s, reply);
    BOOST_TEST(reply.bytes() == ":-2\r\n:1000\r\n");
    BOOST_TEST(here.run({"TTL", "a"}) == ":5\r\n");
}

BOOST_AUTO_TEST_CASE(set_obeys_its_options) {
    lab here;
    BOOST_TEST(here.run({"SET", "a", "1", "XX"}) == null);
    BOOST_TEST(here.run({"SET", "a", "1", "GET"}) == null);
    BOOST_TEST(here.run({"SET", "a", "2", "GET", "EX", "10"}) == "$1\r\n1\r\n");
    BOOST_TEST(here.run({"SET", "a", "3", "KEEPTTL"}) == ok);
    BOOST_TEST(here.run({"TTL", "a"}) == ":10\r\n");
    BOOST_TEST(here.run({"SET", "a", "3", "EXAT", "1015"}) == ok);
    BOOST_TEST(here.run({"TTL", "a"}) == ":5\r\n");
    BOOST_TEST(here.run({"EXPIRETIME", "a"}) == ":1015\r\n");
    BOOST_TEST(here.run({"SET", "a", "3"}) == ok);
    BOOST_TEST(here.run({"TTL", "a"}) == ":-1\r\n");
    BOOST_TEST(here.run({"SET", "a", "4", "NX", "XX"}) == "-ERR syntax error\r\n");
    BOOST_TEST(here.run({"SET", "a", "4", "PX", "0"}) == "-ERR invalid expire time in 'set' command\r\n");
    BOOST_TEST(here.run({"GET", "a"}) == "$1\r\n3\r\n");
}

BOOST_AUTO_TEST_CASE(numbers_and_hashes_behave_as_in_redis) {
    lab here;
    BOOST_TEST(here.run({"INCR", "n"}) == ":1\r\n");
    BOOST_TEST(here.run({"DECRBY", "n", "3"}) == ":-2\r\n");
    BOOST_TEST(here.run({"HSET", "h", "a", "1", "b", "2"}) == ":2\r\n");
    BOOST_TEST(here.run({"HSET", "h", "a", "3"}) == ":0\r\n");
    BOOST_TEST(here.run({"HINCRBY", "h", "a", "4"}) == ":7\r\n");
    BOOST_TEST(here.run({"HMGET", "h", "a", "x"}) == "*2\r\n$1\r\n7\r\n$-1\r\n");
    BOOST_TEST(here.run({"HDEL", "h", "a", "b"}) == ":2\r\n");
    BOOST_TEST(here.run({"EXISTS", "h", "n"}) == ":1\r\n");
    BOOST_TEST(here.run({"HGET", "n", "a"}).starts_with("-WRONGTYPE "));
    BOOST_TEST(here.run({"WAIT", "0", "0"}) == "-ERR this request is not supported for consensus keys\r\n");
}

BOOST_AUTO_TEST_CASE(a_block_runs_only_if_the_watched_keys_are_unchanged) {
    lab here;
    BOOST_TEST(here.run({"SET", "a", "1"}) == ok);
    raft_request block;
    block.is_block = true;
    block.watched = {{"a", here.keys.version("a")}, {"b", here.keys.version("b")}};
    block.commands = {{"SET", "a", "2"}, {"INCR", "a"}};
    BOOST_TEST(here.run(block) == "*2\r\n+OK\r\n:3\r\n");
    BOOST_TEST(here.run(block) == aborted);
    BOOST_TEST(here.run({"GET", "a"}) == "$1\r\n3\r\n");
}

BOOST_AUTO_TEST_CASE(watch_notices_a_key_that_has_come_and_gone) {
    lab here;
    raft_request block;
    block.is_block = true;
    block.watched = {{"a", here.keys.version("a")}};
    here.run({"SET", "other", "1"});
    here.run({"DEL", "other", "a"});
    BOOST_TEST(here.run(block) == "*0\r\n");
    here.run({"SET", "a", "1"});
    here.run({"DEL", "a"});
    BOOST_TEST(here.run(block) == aborted);

    block.watched = {{"a", here.keys.version("a")}};
    here.run({"SET", "a", "1", "PX", "5"});
    here.now += 5ms;
    BOOST_TEST(here.run(block) == aborted);
}

BOOST_AUTO_TEST_CASE(a_block_returns_the_fencing_number_with_the_lock) {
    lab here;
    here.index = 41;
    raft_request block;
    block.is_block = true;
    block.commands = {{"SET", "raft:lock", "ann", "NX"}, {"PHOENIX.RAFT", "REVISION", "raft:lock"}};
    BOOST_TEST(here.run(block) == "*2\r\n+OK\r\n:42\r\n");
}

BOOST_AUTO_TEST_CASE(bad_entries_and_huge_replies_become_errors) {
    lab here;
    BOOST_TEST(here.keys.apply({raft::log_index(1), here.now, {}}).size() > 0U);
    BOOST_TEST(here.run(std::vector<std::string>()).starts_with("-ERR "));
    BOOST_TEST(here.run(std::vector<std::string>{"SET"}).starts_with("-ERR "));
    const std::string half(512UL * 1024, 'x');
    here.run({"APPEND", "a", half});
    here.run({"APPEND", "a", half});
    BOOST_TEST(here.run({"APPEND", "a", "x"}).starts_with("-ERR string exceeds"));
    BOOST_TEST(here.run({"MGET", "a", "a", "a"}).starts_with("-ERR the reply is larger"));
}

BOOST_AUTO_TEST_CASE(replicas_draw_the_same_members_whatever_they_have_read) {
    lab here;
    lab other;
    for (int number = 0; number < 1200; ++number) {
        here.run({"SADD", "s", std::to_string(number)});
        other.run({"SADD", "s", std::to_string(1199 - number)});
    }
    for (const char* const count : {"1", "2", "700", "1"}) {
        reply_writer ignored;
        const std::vector<std::string_view> local_read{"SRANDMEMBER", "s", "1"};
        other.keys.read(local_read, 0s, ignored);
        BOOST_TEST(here.run({"SRANDMEMBER", "s", count}) == other.run({"SRANDMEMBER", "s", count}));
        BOOST_TEST(here.run({"SPOP", "s", count}) == other.run({"SPOP", "s", count}));
    }
    BOOST_TEST(here.run({"SCARD", "s"}) == ":496\r\n");
    // The choice is part of the format of the log: a release that chose differently would replay it wrongly.
    BOOST_TEST(here.run({"SPOP", "s"}) == "$3\r\n425\r\n");
}

BOOST_AUTO_TEST_CASE(an_entry_copies_a_bounded_amount) {
    lab here;
    BOOST_TEST(here.run({"SETRANGE", "a", "1048576", "x"}).starts_with("-ERR string exceeds"));
    BOOST_TEST(here.run({"SETRANGE", "a", "1048575", "x"}) == ":1048576\r\n");
    raft_request block;
    block.is_block = true;
    for (int number = 1; number <= 17; ++number) {
        block.commands.push_back({"COPY", "a", std::to_string(number)});
    }
    BOOST_TEST(here.run(block).find("to copy at most") != std::string::npos);
    BOOST_TEST(here.run({"COPY", "16", "17"}) == ":1\r\n");
}

BOOST_AUTO_TEST_CASE(a_scan_returns_each_lasting_key_once_while_others_come_and_go) {
    lab here;
    for (int number = 0; number < 100; ++number) {
        here.run({"SET", std::to_string(number), "1"});
    }
    std::multiset<std::string> seen;
    std::uint64_t cursor = 0;
    do {
        const raft_keyspace::page page = here.keys.scan(cursor, 7);
        seen.insert(page.keys.begin(), page.keys.end());
        cursor = page.next_cursor;
        if (!page.keys.empty()) {
            here.run({"DEL", std::string(page.keys.back())});
        }
        here.run({"SET", std::to_string(here.index) + " brief", "1", "PX", "3"});
        here.now += 1ms;
    } while (cursor != 0);
    for (int number = 0; number < 100; ++number) {
        BOOST_TEST(seen.count(std::to_string(number)) == 1U);
    }
    BOOST_TEST(here.keys.scan(0, 1000).keys.size() == here.keys.size());
}

BOOST_AUTO_TEST_CASE(a_key_without_any_of_the_prefixes_is_found) {
    lab here;
    for (const char* const key : {"a1", "a2", "b\xff!", "c", "\xff!"}) {
        here.run({"SET", key, "1"});
    }
    const auto outside = [&](std::vector<std::string> prefixes) {
        const std::string* const found = here.keys.find_outside(key_prefixes(std::move(prefixes)));
        return found != nullptr ? *found : "none";
    };
    BOOST_TEST(outside({""}) == "none");
    BOOST_TEST(outside({"\xff", "c", "b\xff", "a1", "a", "0"}) == "none");
    BOOST_TEST(outside({"a", "b\xff", "\xff"}) == "c");
    BOOST_TEST(outside({"a1", "b", "c"}) == "a2");
    BOOST_TEST(outside({"a", "b", "c"}) == "\xff!");
}

BOOST_AUTO_TEST_CASE(a_large_request_needs_all_of_its_parts_which_snapshots_contain) {
    lab here;
    raft_request large;
    large.commands = {{"SET", "a", std::string(2 * raft_part::bytes_max, 'x')}};
    const auto parts = raft_part::split(large.encode(), 7);
    here.apply(parts.at(0));
    BOOST_TEST(here.apply(parts.at(2)).starts_with("-TRYAGAIN "));
    here.apply(parts.at(0));
    here.apply(parts.at(1));

    phoenix::crdt::byte_writer saved;
    here.keys.snapshot(saved);
    lab other;
    phoenix::crdt::byte_reader in(saved.bytes());
    other.keys.restore(in);
    BOOST_TEST(other.apply(parts.at(2)) == ok);

    here.now += 61s;
    BOOST_TEST(here.run({"GET", "a"}) == null);
    BOOST_TEST(here.keys.uploads().empty());
}

BOOST_AUTO_TEST_CASE(a_snapshot_contains_everything) {
    lab here;
    here.run({"SET", "a", "1", "PX", "5000"});
    here.run({"HSET", "h", "f", "v"});
    here.run({"SADD", "s", "b", "a"});
    here.run({"SET", "gone", "1"});
    here.run({"DEL", "gone"});
    phoenix::crdt::byte_writer saved;
    here.keys.snapshot(saved);
    lab other;
    other.run({"SET", "replaced", "1"});
    phoenix::crdt::byte_reader in(saved.bytes());
    other.keys.restore(in);
    BOOST_TEST(in.remaining() == 0U);
    const auto parts = here.keys.stream_parts();
    phoenix::crdt::byte_writer part;
    parts->write_next(part);
    phoenix::crdt::byte_reader rest(part.bytes());
    other.keys.restore_part(rest);
    BOOST_TEST(other.keys.scan(0, 10).keys.size() == 3U);
    BOOST_TEST(other.keys.version("gone").deletions == 1U);
    BOOST_TEST(other.run({"PEXPIRETIME", "a"}) == ":1015000\r\n");
    other.now += 4s;
    BOOST_TEST(other.run({"PTTL", "a"}) == ":1000\r\n");
    BOOST_TEST(other.run({"SMEMBERS", "s"}) == "*2\r\n$1\r\na\r\n$1\r\nb\r\n");
    BOOST_TEST(other.run({"HGET", "h", "f"}) == "$1\r\nv\r\n");
    BOOST_TEST(other.keys.version("h").revision == here.keys.version("h").revision);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace resp
