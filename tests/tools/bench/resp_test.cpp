// Tests the workload `resp` against a small server in the same process.
#include <phoenix/net/listener.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/serve.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>

#include <bench/program/workloads.hpp>
#include <bench/runner/client.hpp>
#include <resp/protocol/protocol.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <map>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

namespace phoenix::bench {

BOOST_AUTO_TEST_SUITE(resp_test)

namespace {

/// A server that supports only the commands that the tests need.
struct small_server {
    std::map<std::string, std::string, std::less<>> values = {};
    /// The password that a client has to send; empty for none.
    std::string password = {};
    /// Total number of writes that the server accepts. All later writes are refused.
    std::uint64_t writes_left = 1'000'000;
    std::uint64_t writes = 0;
    std::uint64_t reads = 0;
    std::uint64_t misses = 0;
    /// Largest number of requests that arrived together.
    std::uint64_t most_together = 0;
    /// Time that a write takes.
    net::nanoseconds write_time{0};

    void answer(std::span<const std::string_view> request, bool& is_known, ::resp::reply_writer& reply) {
        const std::string_view name = request[0];
        if (name == "AUTH") {
            is_known = request.back() == password;
            is_known ? reply.ok() : reply.error("WRONGPASS invalid username-password pair");
        } else if (!is_known) {
            reply.error("NOAUTH Authentication required.");
        } else if (name == "INFO") {
            reply.bulk("# Server\r\nredis_version:7.0.15\r\n");
        } else if (name == "SET" && writes == writes_left) {
            reply.error("OOM command not allowed when used memory > 'maxmemory'.");
        } else if (name == "SET") {
            ++writes;
            values.insert_or_assign(std::string(request[1]), std::string(request[2]));
            reply.ok();
        } else if (name == "GET") {
            ++reads;
            const auto found = values.find(request[1]);
            misses += found == values.end() ? 1 : 0;
            found == values.end() ? reply.null() : reply.bulk(found->second);
        } else if (name == "UNLINK") {
            reply.integer(static_cast<std::int64_t>(values.erase(std::string(request[1]))));
        } else {
            reply.error("ERR unknown command");
        }
    }
};

net::task<> talk(net::stream peer, small_server* state) {
    ::resp::request_parser requests;
    ::resp::reply_writer reply;
    bool is_known = state->password.empty();
    for (;;) {
        const std::span<const std::byte> data = co_await peer.read_some();
        if (data.empty()) {
            co_return;
        }
        requests.feed({reinterpret_cast<const char*>(data.data()), data.size()});
        std::uint64_t together = 0;
        while (requests.next() == ::resp::request_parser::outcome::request) {
            if (requests.arguments()[0] == "SET" && state->write_time > net::nanoseconds(0)) {
                co_await net::sleep_for(state->write_time);
            }
            state->answer(requests.arguments(), is_known, reply);
            state->most_together = std::max(state->most_together, ++together);
        }
        co_await peer.write(reply.bytes());
        reply.clear();
    }
}

/// Returns the plan of a test that run() ends long before its time.
plan short_test() {
    plan made;
    made.workload = "resp";
    made.seconds = 20;
    made.omit = 0;
    made.parallel = 3;
    made.objects = 50;
    return made;
}

/// Ends a test after a number of messages. A fixed time could pass without any on a busy machine.
class message_limit final : public observer {
public:
    explicit message_limit(test_order& order) : order_(order) {}

    void add(const result& test, const interval& /*last*/) override {
        if (test.total.messages() >= 300) {
            order_.is_enough.set();
        }
    }

private:
    test_order& order_;
};

/// Runs a test, and then closes the listener, so that the server ends when it has served all connections.
net::task<result> run_and_close(test_order* order, net::listener* door) {
    message_limit limit(*order);
    result done = co_await run_test(order, &limit);
    door->close();
    co_return done;
}

result run(small_server& state, plan wanted) {
    net::loop here;
    net::listener door(here, net::endpoint::parse("127.0.0.1:0"));
    const auto handler = [&state](net::stream peer) {
        return talk(std::move(peer), &state);
    };
    test_order order{phoenix_bench().find("resp"), std::move(wanted), door.local_endpoint().to_string(),
                     0.01};
    auto done = here.run(net::when_all(run_and_close(&order, &door), net::serve(door, handler)));
    return std::move(std::get<0>(done));
}

/// Returns the message of the error that ends the test.
std::string failure_of(small_server& state, const plan& wanted) {
    try {
        (void)run(state, wanted);
    } catch (const std::exception& e) {
        return e.what();
    }
    return {};
}

} // namespace

BOOST_AUTO_TEST_CASE(each_value_is_written_and_read_and_all_are_deleted) {
    small_server state;
    state.values["other"] = "x";
    const plan wanted = short_test();
    const result done = run(state, wanted);
    BOOST_TEST(done.total.messages() > 0U);
    BOOST_TEST(done.total.messages() <= state.writes + state.reads);
    BOOST_TEST(state.writes >= state.reads);
    BOOST_TEST(state.writes <= state.reads + wanted.parallel);
    BOOST_TEST(state.misses == 0U);
    BOOST_TEST(state.values.size() == 1U);
    BOOST_TEST(done.server_machine.at("program").as_string() == "Redis 7.0.15");
    BOOST_TEST(!done.total.server.has_value());
}

BOOST_AUTO_TEST_CASE(requests_without_values_do_not_count_as_large_payloads) {
    small_server state;
    plan wanted = short_test();
    wanted.commands = {"GET a"};
    wanted.bytes = 1 << 20;
    const result done = run(state, wanted);
    BOOST_TEST(done.bits_per_s(done.total) / 8 / done.messages_per_s() < 30);
}

BOOST_AUTO_TEST_CASE(a_pipeline_sends_several_requests_together) {
    small_server state;
    plan wanted = short_test();
    wanted.pipeline = 7;
    wanted.commands = {"GET a"};
    const result done = run(state, wanted);
    BOOST_TEST(state.most_together == 7U);
    BOOST_TEST(done.total.messages() > 2 * wanted.parallel * wanted.pipeline);
    BOOST_TEST(done.total.messages() <= state.reads);
}

BOOST_AUTO_TEST_CASE(keys_are_deleted_after_the_last_write) {
    small_server state;
    state.write_time = std::chrono::milliseconds(1);
    plan wanted = short_test();
    wanted.commands = {"SET __key__ __data__"};
    // The server manages at most 3,000 writes per second, so some are still queued at the end.
    wanted.rate = 4'000;
    (void)run(state, wanted);
    BOOST_TEST(state.writes > 0U);
    BOOST_TEST(state.values.empty());
}

BOOST_AUTO_TEST_CASE(all_keys_are_written_before_a_read_only_test) {
    small_server state;
    plan wanted = short_test();
    wanted.commands = {"GET __key__"};
    wanted.rate = 10'000;
    const result done = run(state, wanted);
    BOOST_TEST(done.total.messages() > 0U);
    BOOST_TEST(state.writes == wanted.objects);
    BOOST_TEST(state.misses == 0U);
    BOOST_TEST(state.values.empty());
}

BOOST_AUTO_TEST_CASE(an_error_reply_ends_the_test_and_the_keys_are_deleted) {
    small_server state;
    state.writes_left = 100;
    BOOST_TEST(failure_of(state, short_test()) ==
               "the server has refused a request: -OOM command not allowed when used memory > 'maxmemory'.");
    BOOST_TEST(state.writes == 100U);
    BOOST_TEST(state.values.empty());
}

BOOST_AUTO_TEST_CASE(the_password_comes_from_the_environment) {
    small_server state;
    state.password = "secret";
    ::unsetenv("REDISCLI_AUTH");
    BOOST_TEST(failure_of(state, short_test()) ==
               "the server expects a password in --password-file or in the variable "
               "REDISCLI_AUTH: -NOAUTH Authentication required.");
    ::setenv("REDISCLI_AUTH", "wrong", 1);
    BOOST_TEST(failure_of(state, short_test()) ==
               "the server has refused a request: -WRONGPASS invalid username-password pair");
    ::setenv("REDISCLI_AUTH", "secret", 1);
    BOOST_TEST(failure_of(state, short_test()) == "");
    ::unsetenv("REDISCLI_AUTH");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::bench
