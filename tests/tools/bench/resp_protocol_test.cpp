// Tests of the code that encodes requests for Redis-compatible servers and parses the servers' replies.
#include <bench/program/resp_requests.hpp>
#include <bench/program/resp_server.hpp>

#include <boost/test/unit_test.hpp>

#include <cstddef>
#include <cstdint>
#include <set>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::bench {

BOOST_AUTO_TEST_SUITE(resp_protocol)

using resp_client::reply_parser;

namespace {

std::uint64_t count(reply_parser& replies, std::string_view text) {
    return replies.count(std::as_bytes(std::span(text)));
}

/// Splits `text` at `split`, and passes both parts to a `reply_parser`. Returns the error message, or "" if none.
std::string error_in(std::string_view text, std::size_t split) {
    reply_parser replies;
    replies.expect(10);
    try {
        (void)count(replies, text.substr(0, split));
        (void)count(replies, text.substr(split));
    } catch (const resp_client::error_reply& e) {
        return std::string("error reply: -") + e.what();
    } catch (const std::runtime_error& e) {
        return e.what();
    }
    return {};
}

std::string text_of(std::span<const std::byte> request) {
    return {reinterpret_cast<const char*>(request.data()), request.size()};
}

/// Returns the 12 characters that follow `before` in a request. `occurrence` selects the match; 0 is the first.
std::string digits_after(std::string_view request, std::string_view before, std::size_t occurrence = 0) {
    std::size_t found = request.find(before);
    for (; occurrence > 0; --occurrence) {
        found = request.find(before, found + 1);
    }
    BOOST_TEST_REQUIRE(found != std::string_view::npos);
    return std::string(request.substr(found + before.size(), 12));
}

plan with_commands(std::vector<std::string> commands) {
    plan made;
    made.workload = "resp";
    made.commands = std::move(commands);
    made.objects = 1000;
    made.bytes = 3;
    return made;
}

} // namespace

BOOST_AUTO_TEST_CASE(replies_are_counted_however_they_are_split) {
    const std::vector<std::string> replies{"+OK\r\n",
                                           "$5\r\nab\r\nc\r\n",
                                           "$0\r\n\r\n",
                                           "$-1\r\n",
                                           ":-12\r\n",
                                           "*0\r\n",
                                           "*-1\r\n",
                                           "*3\r\n*2\r\n:1\r\n$9\r\n\r\n-ERR\r\n+\r\n*0\r\n+x\r\n",
                                           "+" + std::string(1000, 'x') + "\r\n",
                                           "*2\r\n*1\r\n*1\r\n$-1\r\n*-1\r\n"};
    std::string all;
    std::vector<std::uint64_t> complete{
        0}; // `complete[n]`: number of complete replies in the first `n` bytes
    for (const std::string& each : replies) {
        all += each;
        complete.resize(all.size(), complete.back());
        complete.push_back(complete.back() + 1);
    }
    reply_parser slow;
    slow.expect(replies.size());
    for (std::size_t split = 0; split <= all.size(); ++split) {
        reply_parser fast;
        fast.expect(replies.size());
        BOOST_TEST(count(fast, std::string_view(all).substr(0, split)) == complete[split]);
        BOOST_TEST(fast.missing() == replies.size() - complete[split]);
        BOOST_TEST(count(fast, std::string_view(all).substr(split)) == replies.size() - complete[split]);
        if (split > 0) {
            BOOST_TEST(count(slow, std::string_view(all).substr(split - 1, 1)) ==
                       complete[split] - complete[split - 1]);
        }
    }
}

BOOST_AUTO_TEST_CASE(a_reply_is_stored_however_it_is_split) {
    const std::string_view text =
        "*6\r\n+list\r\n*2\r\n$-1\r\n*1\r\n:7\r\n+none\r\n*0\r\n+text\r\n$4\r\na\r\nb\r\n";
    for (std::size_t split = 0; split < text.size(); ++split) {
        resp_client::reply found;
        reply_parser parser(&found);
        parser.expect(1);
        BOOST_TEST(count(parser, text.substr(0, split)) == 0U);
        BOOST_TEST(count(parser, text.substr(split)) == 1U);
        BOOST_TEST(found["list"].elements.at(0).text == "");
        BOOST_TEST(found["list"].elements.at(1).elements.at(0).text == "7");
        BOOST_TEST(found["none"].elements.empty());
        BOOST_TEST(found["text"].text == "a\r\nb");
    }
}

BOOST_AUTO_TEST_CASE(foreign_large_and_deep_replies_are_not_stored) {
    for (const std::string_view text : {"H", "$2000000\r\n", "*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n:1\r\n"}) {
        resp_client::reply found;
        reply_parser parser(&found);
        parser.expect(1);
        BOOST_CHECK_THROW((void)count(parser, text), resp_client::refusal);
    }
}

BOOST_AUTO_TEST_CASE(error_replies_are_never_counted) {
    const std::string refused = "error reply: ";
    for (const std::string before : {"", "+OK\r\n", "*2\r\n:1\r\n", "*2\r\n*1\r\n"}) {
        const std::string reply = before + "-OOM command not allowed\x1b[2J\r\n+OK\r\n";
        for (std::size_t split = 0; split <= reply.size(); ++split) {
            BOOST_TEST(error_in(reply, split) == refused + "-OOM command not allowed?[2J");
        }
    }
    const std::string endless = "-ERR " + std::string(100'000, 'x');
    BOOST_TEST(error_in(endless + "\r\n", 7).size() < 400U);
}

BOOST_AUTO_TEST_CASE(malformed_replies_end_the_test) {
    for (const std::string line : {"HTTP/1.1 400 Bad Request", "{\"error\":1}", "", "$", "$x", "$1x", "$-2",
                                   "*-2", "*", "$4294967297", "*99999999999999999999", "(1", "_"}) {
        for (std::size_t split = 0; split <= line.size() + 2; ++split) {
            BOOST_TEST(error_in(line + "\r\n", split) ==
                       "expected a reply of a Redis server, found '" + line + "'");
        }
    }
    BOOST_TEST(error_in("$2\r\nabcd\r\n", 0) == "expected a reply of a Redis server, found ''");
}

BOOST_AUTO_TEST_CASE(a_reply_without_a_request_ends_the_test) {
    reply_parser replies;
    replies.expect(1);
    BOOST_TEST(count(replies, "+OK\r\n") == 1U);
    BOOST_CHECK_THROW((void)count(replies, "+OK\r\n"), std::runtime_error);
}

BOOST_AUTO_TEST_CASE(commands_are_encoded_with_their_keys_and_data) {
    request_text request("SET  __key__ \"a \\\"b\\\" __data__\" EX __rand_int__", 4);
    request.write(request.keys.at(0), 123);
    request.write(request.numbers.at(0), 999'999'999'999);
    request.bytes.replace(request.values.at(0), 4, "xxxx");
    BOOST_TEST(request.bytes ==
               "*5\r\n$3\r\nSET\r\n$26\r\nphoenix-bench:000000000123\r\n$10\r\na \"b\" xxxx\r\n"
               "$2\r\nEX\r\n$12\r\n999999999999\r\n");
    BOOST_TEST(request.keys.size() == 1U);
    BOOST_TEST(request.numbers.size() == 1U);
    for (const std::string wrong : {"", " ", "SET \"a", "SET a \"b c", "SET user:__key__ x"}) {
        BOOST_CHECK_THROW(request_text(wrong, 1), std::runtime_error);
    }
}

BOOST_AUTO_TEST_CASE(no_value_is_sent_twice) {
    plan wanted = with_commands({"ECHO __data__,__data__"});
    wanted.bytes = 10;
    std::set<std::string> values;
    for (const std::uint64_t seed : {1U, 2U}) {
        redis_requests all(wanted, seed);
        for (int round = 0; round < 5; ++round) {
            const std::string request = text_of(all.next());
            const std::string argument = request.substr(request.find("$21\r\n") + 5);
            BOOST_TEST((argument[10] == ',' && argument.substr(21) == "\r\n"));
            values.insert({argument.substr(0, 10), argument.substr(11, 10)});
        }
    }
    BOOST_TEST(values.size() == 20U);
}

BOOST_AUTO_TEST_CASE(all_commands_of_a_round_use_the_same_keys) {
    redis_requests all(with_commands({"MSET __key__ __data__ __key__ __data__", "MGET __key__ __key__"}), 0);
    const std::string key(redis_key_prefix);
    std::string before;
    for (int round = 0; round < 10; ++round) {
        const std::string write = text_of(all.next());
        const std::string read = text_of(all.next());
        BOOST_TEST(write.starts_with("*5\r\n$4\r\nMSET\r\n"));
        BOOST_TEST(read.starts_with("*3\r\n$4\r\nMGET\r\n"));
        BOOST_TEST(digits_after(write, key, 0) == digits_after(read, key, 0));
        BOOST_TEST(digits_after(write, key, 1) == digits_after(read, key, 1));
        BOOST_TEST(digits_after(write, key, 0) != digits_after(write, key, 1));
        BOOST_TEST(write != before);
        before = write;
    }
}

BOOST_AUTO_TEST_CASE(random_numbers_cover_the_range_and_differ_between_connections) {
    plan wanted = with_commands({"ECHO __rand_int__"});
    wanted.objects = 3;
    redis_requests small(wanted, 0);
    std::vector<int> seen(3);
    for (int each = 0; each < 100; ++each) {
        ++seen.at(std::stoul(digits_after(text_of(small.next()), "$12\r\n")));
    }
    BOOST_TEST(seen[0] > 0);
    BOOST_TEST(seen[1] > 0);
    BOOST_TEST(seen[2] > 0);
    wanted.objects = 10'000'000;
    redis_requests first(wanted, 0);
    redis_requests second(wanted, 1);
    BOOST_TEST(text_of(first.next()) != text_of(second.next()));
}

BOOST_AUTO_TEST_CASE(info_describes_the_server) {
    using boost::json::object;
    const std::string_view redis =
        "# Server\r\nredis_version:7.0.15\r\nos:Linux 6.1.0 x86_64\r\nmultiplexing_api:epoll\r\n"
        "\r\n# CPU\r\nused_cpu_sys:1.250000\r\nused_cpu_user:2.500000\r\n";
    BOOST_TEST(describe_redis(redis) ==
               (object{{"program", "Redis 7.0.15"}, {"kernel", "Linux 6.1.0 x86_64"}, {"driver", "epoll"}}));
    BOOST_TEST(redis_cpu_s(redis).value() == 3.75);
    BOOST_TEST(describe_redis("redis_version:7.2.4\r\nvalkey_version:8.0.1\r\n") ==
               (object{{"program", "Valkey 8.0.1"}}));
    BOOST_TEST(describe_redis("redis_version:7.0.15\r\nphoenix_version:0.1.0\r\nphoenix_driver:uring\r\n") ==
               (object{{"program", "phoenix-peer 0.1.0"}, {"driver", "io_uring"}}));
    BOOST_TEST(describe_redis("").empty());
    BOOST_TEST(!redis_cpu_s("used_cpu_user:1.0\r\n").has_value());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::bench
