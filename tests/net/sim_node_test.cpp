#include <phoenix/net/connect.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/when_any.hpp>

#include "conformance/talk.hpp"
#include "sim_talkers.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <csignal>
#include <cstdint>
#include <stdexcept>
#include <string>
#include <system_error>
#include <variant>

BOOST_AUTO_TEST_SUITE(sim_node_test)

namespace {

using namespace phoenix::net;
using namespace sim_talkers;
using conformance::read_text;
using namespace std::chrono_literals;

struct counting_program {
    int* started;
    int* ended;

    task<> operator()(sim::node&) const { return run(started, ended); }

    static task<> run(int* started, int* ended) {
        const struct at_end {
            ~at_end() { ++*count; }

            int* count;
        } counts{ended};

        ++*started;
        co_await sleep_for(24h);
    }
};

task<> say_it_otherwise(sim::node&) {
    try {
        co_await sleep_for(24h);
    } catch (const std::system_error&) {
        throw std::runtime_error("interrupted");
    }
}

task<> rest_a_second(sim::node&) {
    co_await sleep_for(1s);
}

task<> accept_and_rest(sim::node& self) {
    listener door(self.here(), endpoint::any_v4(port));
    const stream peer = co_await door.accept();
    co_await sleep_for(24h);
}

/// Writes to a peer, and ends before the peer has received all the data.
task<> write_and_end(endpoint to) {
    stream peer = co_await connect(to);
    const std::string text(10'000, 'x');
    co_await peer.write(text);
}

task<> rest_until_signal(sim::node& self, std::string& said) {
    const auto first = co_await when_any(rest(self), until_signal());
    co_await sleep_for(1ms);
    said = "ended by " + std::to_string(std::get<1>(first));
}

task<> fail_soon(sim::node&) {
    co_await sleep_for(1ms);
    throw std::runtime_error("no tea");
}

/// Repeatedly starts operations that the simulator may delay (`plan::late_rate`), and cancels them at a deadline.
task<> ask_and_give_up(endpoint to) {
    for (;;) {
        try {
            stream peer = co_await with_deadline(connect(to), 400us);
            co_await peer.write("line\n");
            co_await sleep_for(1ms);
            const std::string answer = co_await with_deadline(read_text(peer, 5), 3us);
        } catch (const std::system_error& e) {
            if (is_canceled(e.code())) {
                throw;
            }
        }
    }
}

/// Writes until the buffers are full. When the node stops, the stream keeps sending for up to `close_timeout`.
task<> write_much(endpoint to) {
    stream peer = co_await connect(to);
    const std::string text(1'000, 'x');
    for (;;) {
        co_await peer.write(text);
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(a_program_unwinds_when_its_node_ends_and_can_be_started_again) {
    int started = 0;
    int ended = 0;
    sim::world all(1);
    sim::node& node = all.add_node(counting_program{&started, &ended});
    all.run_for(1ms);
    BOOST_TEST(started == 1);
    int ends = 0;
    for (const auto end : {&sim::world::kill, &sim::world::lose_power, &sim::world::stop}) {
        (all.*end)(node);
        BOOST_TEST(ended == ++ends);
        BOOST_TEST(!node.is_up());
        all.start(node);
        all.run_for(1ms);
        BOOST_TEST(started == ends + 1);
    }
    BOOST_TEST(node.starts() == 4U);
    BOOST_TEST(node.failure() == "");
}

BOOST_AUTO_TEST_CASE(a_node_may_kill_itself) {
    sim::world all(1);
    sim::node& node = all.add_node([&all](sim::node& self) {
        all.after(1ms, [&all, &self] { all.kill(self); });
        return rest(self);
    });
    all.run_for(500us);
    BOOST_TEST(node.is_up());
    all.run_for(1ms);
    BOOST_TEST(!node.is_up());
    sim::node& other = all.add_node([&all](sim::node& self) {
        self.here().post([&all, &self] { all.lose_power(self); });
        return rest(self);
    });
    BOOST_TEST(other.is_up());
    all.run_for(1ms);
    BOOST_TEST(!other.is_up());
}

BOOST_AUTO_TEST_CASE(killing_a_node_while_it_unwinds_ends_it_immediately) {
    sim::plan options;
    options.connection_bytes = 1'000;
    for (const auto end : {&sim::world::kill, &sim::world::lose_power}) {
        two here(options);
        here.client.here().spawn(write_much(here.server.address().with_port(port)));
        here.all.run_for(10ms);
        here.all.cut(here.server, here.client);
        here.all.after(1s, [&here, end] {
            (here.all.*end)(here.client);
            here.all.start(here.client);
        });
        const nanoseconds before = here.all.elapsed();
        here.all.stop(here.client);
        BOOST_TEST((here.all.elapsed() - before == 1s));
        BOOST_TEST(here.client.is_up());
        BOOST_TEST(here.client.starts() == 2U);
    }
}

BOOST_AUTO_TEST_CASE(a_node_can_be_killed_while_it_cancels_a_delayed_operation) {
    sim::plan options;
    options.late_rate = 1'000'000;
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        sim::world all(seed, options);
        const sim::node& server = all.add_node(&serve_echo);
        const endpoint to = server.address().with_port(port);
        sim::node& client = all.add_node([to](sim::node&) { return ask_and_give_up(to); });
        for (int i = 0; i < 300; ++i) {
            all.run_for(1ms + i * 1us);
            all.kill(client);
            BOOST_TEST_REQUIRE(!client.is_up());
            all.start(client);
        }
    }
}

BOOST_AUTO_TEST_CASE(exceptions_of_a_program_are_reported) {
    sim::world all(1);
    const sim::node& node = all.add_node(&fail_soon);
    all.run_for(1s);
    BOOST_TEST(node.failure() == "no tea");
    sim::node& other = all.add_node();
    other.here().spawn(fail_soon(other));
    all.run_for(1s);
    BOOST_TEST(other.failure() == "no tea");
}

BOOST_AUTO_TEST_CASE(a_program_that_throws_is_restarted_if_the_plan_says_so) {
    sim::plan options;
    options.restart_after = 10ms;
    sim::world all(1, options);
    int rested = 0;
    const sim::node& node = all.add_node([&rested](sim::node& self) {
        self.here().spawn(counting_program::run(&rested, &rested));
        return fail_soon(self);
    });
    all.run_for(105ms);
    BOOST_TEST(node.starts() == 10U);
    BOOST_TEST(all.counted().crashes == 10U);
    BOOST_TEST(node.failure().empty());
    // Each of the ten processes has incremented `rested` twice: when counting_program::run() began and when it ended.
    BOOST_TEST(rested == 20);
}

BOOST_AUTO_TEST_CASE(a_machine_without_power_does_not_restart_its_program) {
    sim::plan options;
    options.restart_after = 10ms;
    sim::world all(1, options);
    sim::node& node = all.add_node(&fail_soon);
    all.run_for(5ms);
    BOOST_TEST(!node.is_up());
    all.lose_power(node);
    all.run_for(1s);
    BOOST_TEST(node.starts() == 1U);
    all.start(node);
    all.run_for(5ms);
    BOOST_TEST(node.starts() == 2U);
    // Like a loss of power, kill() and stop() prevent the restart, whether the program has failed or is still running.
    all.kill(node);
    all.run_for(1s);
    BOOST_TEST(node.starts() == 2U);
    all.start(node);
    all.stop(node);
    all.run_for(1s);
    BOOST_TEST(node.starts() == 3U);
}

BOOST_AUTO_TEST_CASE(a_process_ends_with_its_program) {
    sim::world all(1);
    int rested = 0;
    const auto stop_itself = [](sim::node& self) -> task<> {
        co_await sleep_for(1s);
        self.here().stop();
        co_await sleep_for(1h);
    };
    for (const sim::program& each : {sim::program(&rest_a_second), sim::program(stop_itself)}) {
        sim::node& node = all.add_node([&rested, &each](sim::node& self) {
            self.here().spawn(counting_program::run(&rested, &rested));
            return each(self);
        });
        all.run_for(500ms);
        BOOST_TEST(node.is_up());
        all.run_for(1s);
        BOOST_TEST(!node.is_up());
        BOOST_TEST(node.failure().empty());
        all.start(node);
        BOOST_TEST(node.starts() == 2U);
        all.run_for(2s);
    }
    BOOST_TEST(rested == 8);
}

BOOST_AUTO_TEST_CASE(other_nodes_continue_while_a_process_sends_its_remaining_data) {
    sim::plan options;
    options.connection_bytes = 1'000;
    sim::world all(1, options);
    const endpoint to = all.add_node(&accept_and_rest).address().with_port(port);
    sim::node& client = all.add_node([to](sim::node&) { return write_and_end(to); });
    all.run_for(100ms);
    BOOST_TEST((all.elapsed() == 100ms));
    BOOST_TEST(client.is_up());
    // The process ends after `stream_options::close_timeout`, which is 5 s by default.
    all.run_for(5s);
    BOOST_TEST(!client.is_up());
    all.start(client);
    all.run_for(100ms);
    BOOST_TEST(client.is_up());
    all.kill(client);
    BOOST_TEST(!client.is_up());
}

BOOST_AUTO_TEST_CASE(a_node_can_be_restarted_as_soon_as_its_program_has_ended) {
    sim::world all(1);
    bool done = false;
    const auto say_so = [](bool& said) -> task<> {
        co_await sleep_for(1ms);
        said = true;
    };
    sim::node& node = all.add_node([&](sim::node&) { return say_so(done); });
    BOOST_TEST(all.run_until([&done] { return done; }, 1s));
    all.start(node);
    all.run_for(100us);
    BOOST_TEST(node.starts() == 2U);
    BOOST_TEST(node.is_up());
}

BOOST_AUTO_TEST_CASE(a_node_killed_by_a_fault_while_it_stops_is_not_restarted) {
    for (std::uint64_t seed = 1; seed <= 50; ++seed) {
        sim::plan options;
        options.connection_bytes = 1'000;
        options.faults.kills = {.every = 1s, .shortest = 1ms, .longest = 100ms};
        sim::world all(seed, options);
        const endpoint to = all.add_node(&accept_and_rest).address().with_port(port);
        sim::node& client = all.add_node();
        client.here().spawn(write_and_end(to));
        all.run_for(100ms);
        all.stop(client);
        all.run_for(10s);
        BOOST_TEST(!client.is_up(), "seed " << seed);
    }
}

BOOST_AUTO_TEST_CASE(exceptions_of_a_killed_program_are_not_reported) {
    sim::world all(1);
    sim::node& node = all.add_node(&say_it_otherwise);
    all.run_for(1s);
    all.kill(node);
    BOOST_TEST(node.failure().empty());
    all.start(node);
    all.run_for(1s);
    all.stop(node);
    BOOST_TEST(node.failure() == "interrupted");
}

BOOST_AUTO_TEST_CASE(a_program_that_throws_before_returning_a_task_is_reported) {
    sim::world all(1);
    sim::node& node = all.add_node([](sim::node& self) -> task<> {
        if (self.starts() > 1) {
            throw std::runtime_error("no cup");
        }
        return rest(self);
    });
    all.kill(node);
    all.start(node);
    all.run_for(1s);
    BOOST_TEST(node.failure() == "no cup");
}

BOOST_AUTO_TEST_CASE(a_signal_resumes_its_waiter_or_kills_the_program) {
    std::string said;
    const auto end_orderly = [&said](sim::node& self) {
        return rest_until_signal(self, said);
    };
    sim::world all(1);
    sim::node& careful = all.add_node(end_orderly);
    sim::node& careless = all.add_node(&rest);
    all.run_for(1ms);
    all.signal(careful, SIGTERM);
    all.signal(careless, SIGTERM);
    BOOST_TEST(careful.is_up());
    BOOST_TEST(!careless.is_up());
    all.run_for(1s);
    BOOST_TEST(said == "ended by 15");
    BOOST_TEST(!careful.is_up());
    BOOST_TEST(careful.failure() == "");
}

BOOST_AUTO_TEST_CASE(a_pause_ends_with_the_process) {
    int started = 0;
    int ended = 0;
    sim::world all(1);
    sim::node& node = all.add_node(counting_program{&started, &ended});
    all.run_for(1ms);
    all.pause(node, 10s);
    all.kill(node);
    all.start(node);
    all.run_for(1ms);
    BOOST_TEST(started == 2);
}

BOOST_AUTO_TEST_SUITE_END()
