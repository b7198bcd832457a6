#include <phoenix/net/connect.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/stream.hpp>

#include "conformance/talk.hpp"

#include <boost/test/unit_test.hpp>

#include <cerrno>
#include <chrono>
#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

BOOST_AUTO_TEST_SUITE(sim_world_test)

namespace {

using namespace phoenix::net;
using conformance::echo;
using conformance::read_text;
using namespace std::chrono_literals;

constexpr std::uint16_t port = 7000;

task<> serve_echo() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::any_v4(port));
    for (;;) {
        stream peer = co_await door.accept();
        here.spawn(echo(std::move(peer)));
    }
}

task<> look_up(std::string host, std::vector<endpoint>& found) {
    found = co_await resolve(host, 80);
}

task<> talk(endpoint to, int count, int& answers) {
    stream peer = co_await connect(to);
    for (int i = 0; i < count; ++i) {
        const std::string line = "line " + std::to_string(i) + "\n";
        co_await peer.write(line);
        const std::string answer = co_await read_text(peer, line.size());
        BOOST_TEST(answer == line);
        ++answers;
        loop& here = co_await this_loop();
        co_await sleep_for(std::chrono::microseconds(here.random() % 500));
    }
}

/// Runs three nodes, two of which send requests to the third. Returns the hash of all events.
std::uint64_t trace_of(std::uint64_t seed) {
    sim::world all(seed);
    sim::node& server = all.add_node();
    server.here().spawn(serve_echo());
    int answers = 0;
    for (int i = 0; i < 2; ++i) {
        all.add_node().here().spawn(talk(server.address().with_port(port), 40, answers));
    }
    const bool is_done = all.run_until([&] { return answers == 80; }, 10s);
    BOOST_TEST(is_done);
    return all.trace_hash();
}

task<> note_code(task<> work, std::optional<std::error_code>& found) {
    std::error_code code;
    try {
        co_await std::move(work);
    } catch (const std::system_error& e) {
        code = e.code();
    }
    found = code;
}

task<> dial(endpoint to) {
    const stream made = co_await connect(to);
}

std::error_code code_of_dialling(sim::world& all, sim::node& from, endpoint to) {
    std::optional<std::error_code> code;
    from.here().spawn(note_code(dial(to), code));
    BOOST_TEST(all.run_until([&] { return code.has_value(); }, 1h));
    return code.value_or(std::error_code());
}

task<> send_text(endpoint to, std::string text) {
    stream peer = co_await connect(to);
    co_await peer.write(text);
}

task<> store_text(endpoint, std::string text) {
    file_options options;
    options.access = file_access::read_write;
    options.creation = file_creation::if_missing;
    file made = co_await file::open("/a", options);
    co_await made.write_at(0, std::as_bytes(std::span(text)));
}

task<> wake_at_ten(bool& woke) {
    co_await sleep_for(10h);
    woke = true;
}

task<> listen_and_wait() {
    loop& here = co_await this_loop();
    listener_options options;
    options.backlog = 1;
    const listener door(here, endpoint::any_v4(port), options);
    co_await sleep_for(24h);
}

task<> give_up_soon(endpoint to) {
    co_await with_deadline(dial(to), 150us);
}

task<> accept_and_read(std::optional<std::error_code>& code) {
    loop& here = co_await this_loop();
    listener door(here, endpoint::any_v4(port));
    stream peer = co_await door.accept();
    co_await note_code(echo(std::move(peer)), code);
}

} // namespace

BOOST_AUTO_TEST_CASE(the_same_seed_gives_the_same_run) {
    std::set<std::uint64_t> different;
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        const std::uint64_t first = trace_of(seed);
        BOOST_TEST(trace_of(seed) == first, "seed " << seed);
        different.insert(first);
    }
    BOOST_TEST(different.size() == 20U);
}

BOOST_AUTO_TEST_CASE(the_trace_depends_on_all_data_sent_and_written) {
    const auto trace_of_text = [](const std::string& text, task<> (*say)(endpoint, std::string)) {
        sim::world all(1);
        sim::node& server = all.add_node();
        server.here().spawn(serve_echo());
        all.add_node().here().spawn(say(server.address().with_port(port), text));
        all.run_for(1s);
        return all.trace_hash();
    };
    for (const auto say : {&send_text, &store_text}) {
        BOOST_TEST(trace_of_text("some tea", say) == trace_of_text("some tea", say));
        BOOST_TEST(trace_of_text("some tea", say) != trace_of_text("some pea", say));
    }
}

BOOST_AUTO_TEST_CASE(the_trace_does_not_depend_on_the_compiler) {
    // Update the expected hash after a change to phoenix::net or to the way the simulator uses random numbers.
    BOOST_TEST(trace_of(7) == 5'743'626'569'221'729'934U);
}

BOOST_AUTO_TEST_CASE(run_for_advances_the_time_by_the_given_duration) {
    sim::world all(1);
    bool woke = false;
    all.add_node().here().spawn(wake_at_ten(woke));
    all.run_for(10h - 1ns);
    BOOST_TEST(!woke);
    BOOST_TEST((all.elapsed() == 10h - 1ns));
    all.run_for(1ms);
    BOOST_TEST(woke);
}

BOOST_AUTO_TEST_CASE(run_until_returns_as_soon_as_the_condition_holds) {
    sim::world all(1);
    bool happened = false;
    all.after(1s, [&happened] { happened = true; });
    all.after(2s, [] {});
    BOOST_TEST(all.run_until([&happened] { return happened; }, 10s));
    BOOST_TEST((all.elapsed() == 1s));
}

BOOST_AUTO_TEST_CASE(connecting_and_getting_an_answer_take_one_round_trip_each) {
    sim::plan options;
    options.latency = 5ms;
    options.jitter = 0ns;
    options.tail_rate = 0;
    sim::world all(1, options);
    sim::node& server = all.add_node();
    server.here().spawn(serve_echo());
    int answers = 0;
    all.add_node().here().spawn(talk(server.address().with_port(port), 1, answers));
    // One round trip to connect, and one for the answer.
    all.run_for(19ms);
    BOOST_TEST(answers == 0);
    all.run_for(2ms);
    BOOST_TEST(answers == 1);
}

BOOST_AUTO_TEST_CASE(connecting_to_a_missing_peer_fails_as_with_a_real_kernel) {
    sim::world all(1);
    sim::node& one = all.add_node();
    sim::node& other = all.add_node();
    BOOST_TEST(code_of_dialling(all, one, other.address().with_port(port)) == make_error(ECONNREFUSED));
    BOOST_TEST(code_of_dialling(all, one, endpoint::loopback_v4(port)) == make_error(ECONNREFUSED));
    BOOST_TEST(code_of_dialling(all, one, endpoint::ipv4({11, 0, 0, 1}, port)) == make_error(ENETUNREACH));
    const nanoseconds before = all.elapsed();
    // There was never a machine at this address.
    BOOST_TEST(code_of_dialling(all, one, endpoint::ipv4({10, 0, 0, 99}, port)) == make_error(EHOSTUNREACH));
    // A machine without power does not answer at all.
    all.lose_power(other);
    BOOST_TEST(code_of_dialling(all, one, other.address().with_port(port)) == make_error(ETIMEDOUT));
    BOOST_TEST((all.elapsed() - before >= sim::plan().connect_timeout));
}

BOOST_AUTO_TEST_CASE(nodes_are_resolved_by_name) {
    sim::world all(1);
    sim::node& one = all.add_node();
    sim::node& other = all.add_node();
    all.name_host(other, "db.internal");
    std::vector<endpoint> found;
    one.here().spawn(look_up("db.internal", found));
    all.run_for(1s);
    BOOST_TEST((found == std::vector{other.address().with_port(80)}));
    found.clear();
    one.here().spawn(look_up("DB.Internal", found));
    all.run_for(1s);
    BOOST_TEST((found == std::vector{other.address().with_port(80)}));
    found.clear();
    all.name_host({other.address(), one.address()}, "db.internal");
    one.here().spawn(look_up("db.internal", found));
    all.run_for(1s);
    BOOST_TEST((found == std::vector{other.address().with_port(80), one.address().with_port(80)}));
    one.here().spawn(look_up("dc.internal", found));
    all.run_for(1s);
    BOOST_TEST(one.failure().contains("dc.internal"), one.failure());
}

BOOST_AUTO_TEST_CASE(a_host_in_brackets_is_not_resolved) {
    sim::world all(1);
    sim::node& one = all.add_node();
    std::vector<endpoint> found;
    one.here().spawn(look_up("::1", found));
    all.run_for(1s);
    BOOST_TEST((found == std::vector{endpoint::loopback_v6(80)}));
    one.here().spawn(look_up("[::1]", found));
    all.run_for(1s);
    BOOST_TEST(one.failure().contains("[::1]"), one.failure());
}

BOOST_AUTO_TEST_CASE(connections_beyond_the_backlog_time_out) {
    sim::world all(1);
    sim::node& server = all.add_node();
    sim::node& client = all.add_node();
    server.here().spawn(listen_and_wait());
    all.run_for(1ms);
    BOOST_TEST(!code_of_dialling(all, client, server.address().with_port(port)));
    BOOST_TEST(code_of_dialling(all, client, server.address().with_port(port)) == make_error(ETIMEDOUT));
}

BOOST_AUTO_TEST_CASE(accept_returns_a_connection_even_if_its_client_has_given_up) {
    sim::plan options;
    options.latency = 100us;
    options.jitter = 0ns;
    options.tail_rate = 0;
    sim::world all(1, options);
    sim::node& server = all.add_node();
    std::optional<std::error_code> code;
    server.here().spawn(accept_and_read(code));
    all.run_for(1ms);
    std::optional<std::error_code> gave_up;
    all.add_node().here().spawn(note_code(give_up_soon(server.address().with_port(port)), gave_up));
    BOOST_TEST(all.run_until([&] { return code.has_value(); }, 1s));
    BOOST_TEST((gave_up == make_error_code(errc::timed_out)));
    BOOST_TEST((code == make_error(ECONNRESET)), code->message());
}

BOOST_AUTO_TEST_CASE(invalid_plans_are_refused) {
    const auto words = [](auto change) -> std::string {
        sim::plan options;
        change(options);
        try {
            const sim::world refused(1, options);
        } catch (const std::system_error& e) {
            return e.what();
        }
        return "";
    };
    BOOST_TEST(words([](sim::plan&) {}).empty());
    BOOST_TEST(words([](sim::plan& options) { options.latency = -1ns; }).contains("sim::plan.latency"));
    BOOST_TEST(words([](sim::plan& options) { options.short_rate = 1'000'001; }).contains("short_rate"));
    BOOST_TEST(words([](sim::plan& options) { options.connect_retry = 0ns; }).contains("connect_retry"));
    BOOST_TEST(words([](sim::plan& options) { options.connection_bytes = 0; }).contains("connection_bytes"));
}

BOOST_AUTO_TEST_SUITE_END()
