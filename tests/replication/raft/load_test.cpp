// Raft groups under load: slow state machines, backpressure, and pipelines. Nodes run in the simulator.
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/sleep.hpp>

#include "../from_environment.hpp"
#include "../telemetry/scrape.hpp"
#include "service_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <random>
#include <set>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_load)

namespace {

using receipts = std::vector<result<receipt>>;

/// Makes each command take this long on a node.
void slow_down(service_lab& here, node_id id, net::nanoseconds time, std::size_t group = 0) {
    here.state(id, group).on_apply = [&machine = here.machine(id), time] {
        machine.block_for(time);
    };
}

struct numbered_load {
    /// The commands are this text, followed by 0, 1, 2 and so on.
    std::string prefix = {};
    std::size_t count = 100;
    std::size_t in_flight = count;
    net::nanoseconds pause = {};
    /// The timeout of every seventh command.
    net::nanoseconds timeout = default_timeout;
};

net::task<receipts> push_numbers(raft::group to, numbered_load load) {
    raft::pipeline commands = to.pipeline();
    receipts results;
    for (std::size_t number = 0; results.size() < load.count;) {
        if (number < load.count && commands.size() < load.in_flight) {
            commands.push(bytes_of(load.prefix + std::to_string(number)),
                          number % 7 == 0 ? load.timeout : default_timeout);
            ++number;
            if (load.pause > 0ns) {
                co_await net::sleep_for(load.pause);
            }
        } else {
            result<receipt> next = co_await commands.next();
            results.push_back(std::move(next));
        }
    }
    co_return results;
}

[[nodiscard]] std::ptrdiff_t count_of(const receipts& results, outcome kind) {
    return std::ranges::count(results, kind, &result<receipt>::outcome);
}

/// Checks that the commands with this prefix were applied in order, at most once, and as their results say.
void check_order(const texts& applied, const receipts& results, const std::string& prefix = {}) {
    std::set<std::size_t> seen;
    for (const std::string& each : applied) {
        if (each.starts_with(prefix)) {
            const std::size_t number = std::stoul(each.substr(prefix.size()));
            BOOST_TEST_REQUIRE((seen.empty() || number > *seen.rbegin()), each << " came too late");
            seen.insert(number);
        }
    }
    for (std::size_t number = 0; number < results.size(); ++number) {
        BOOST_TEST_REQUIRE(
            (results[number].outcome == outcome::unknown || results[number].is_ok() == seen.contains(number)),
            prefix << number << " is " << to_string(results[number]));
    }
}

net::task<> retry_at_once(raft::group to) {
    const std::vector<std::byte> command = bytes_of("tea");
    for (bool is_done = false; !is_done;) {
        const result<receipt> found = co_await to.propose(command);
        is_done = found.is_ok();
    }
}

net::task<> next_briefly(raft::pipeline* commands) {
    [[maybe_unused]] const auto found = co_await net::with_deadline(commands->next(), 50us);
}

[[nodiscard]] double raft_frames_of(service_lab& here, node_id id) {
    return replication::testing::scrape(*here[id]).value("phoenix_protocol_frames_total",
                                                         {{"direction", "out"}, {"protocol", "raft"}});
}

} // namespace

// --- Announcing commits.

BOOST_AUTO_TEST_CASE(the_next_command_of_a_caller_takes_the_commit_index_along) {
    for (const bool has_disks : {false, true}) {
        for (const bool is_tick_due : {false, true}) {
            service_lab here({.has_disks = has_disks, .latency = 2ms});
            here.write(1, "tea");
            if (is_tick_due) {
                // The node's tick is then ahead of the caller that the entry wakes.
                here.state(1).on_apply = [&here] {
                    here.process(1).forger->send(
                        2, codec::frame::of(codec::first_application_kind, codec::lane::control, {}));
                };
            }
            const double before = raft_frames_of(here, 1);
            BOOST_TEST(count_of(here.await(1, push_numbers(here.group(1), {.in_flight = 1})), outcome::ok) ==
                       100);
            // One frame to each follower for each command, and some heartbeats.
            BOOST_TEST(raft_frames_of(here, 1) - before < 250);
        }
    }
}

BOOST_AUTO_TEST_CASE(followers_learn_of_a_commit_at_once_if_no_command_follows) {
    service_lab here({.has_disks = false, .latency = 1ms});
    here.write(1, "tea");
    raft::pipeline unawaited = here.group(1).pipeline();
    for (std::size_t count = 2; count < 12; ++count) {
        if (count % 2 == 0) {
            here.offer(1, "milk");
        } else {
            unawaited.push(bytes_of("milk"));
        }
        here.world.run_for(5ms);
        BOOST_TEST(here.state(2).list.size() == count);
        BOOST_TEST(here.state(3).list.size() == count);
    }
}

// --- Slow state machines.

BOOST_AUTO_TEST_CASE(slow_apply) {
    service_lab here;
    const term before = here.status(1).term;
    std::map<std::uint64_t, int> applied_in_turn;
    here.state(1).on_apply = [&] {
        here.machine(1).block_for(1ms);
        ++applied_in_turn[here.machine(1).here().statistics().turns];
    };
    slow_down(here, 2, 1ms);
    slow_down(here, 3, 1ms);
    for (const std::size_t clients : {256, 1000}) {
        while (here.written.size() < here.state(1).list.size() + clients) {
            here.offer(1, here.written.emplace_back("tea"));
        }
        BOOST_TEST(here.has_converged());
    }
    BOOST_TEST(here.status(1).counters.committed == here.written.size());
    BOOST_TEST(here.status(1).term.value == before.value);
    BOOST_TEST(std::ranges::all_of(applied_in_turn, [](const auto& each) { return each.second <= 2; }));
}

BOOST_AUTO_TEST_CASE(slow_groups_share_one_budget_and_take_turns) {
    service_lab here({.nodes = 1, .groups = 3});
    here.bootstrap(1);
    here.bootstrap(2);
    std::array<std::optional<receipts>, 3> results;
    for (std::size_t group = 0; group < 3; ++group) {
        slow_down(here, 1, 5ms, group);
        here.spawn(here[1], push_numbers(here.group(1, group), {}), &results[group]);
    }
    const std::uint64_t turns = here.machine(1).here().statistics().turns;
    here.world.run_for(600ms);
    BOOST_TEST(here.machine(1).here().statistics().turns - turns >= 100U);
    for (std::size_t group = 0; group < 3; ++group) {
        BOOST_TEST(here.state(1, group).list.size() >= 30U);
    }
}

BOOST_AUTO_TEST_CASE(commands_beyond_the_backlog_are_rejected_until_it_shrinks) {
    for (const node_id proposer : {1, 2}) {
        service_lab here;
        slow_down(here, proposer, 20ms);
        here.write(proposer, "tea", 3); // lets the node measure its speed
        std::optional<receipts> results;
        here.spawn(here[proposer], push_numbers(here.group(proposer), {.prefix = "a", .count = 300}),
                   &results);
        here.await(proposer, retry_at_once(here.group(proposer)));
        here.await([&] { return results.has_value(); }, 5s);
        BOOST_TEST(count_of(*results, outcome::ok) >= 100);
        BOOST_TEST(count_of(*results, outcome::rejected) >= 195);
        BOOST_TEST((results->back().error == errc::overloaded));
        BOOST_TEST(mentions(results->back().reason, "at most 2000 ms"), results->back().reason);
        check_order(here.state(proposer).all(), *results, "a");
    }
}

BOOST_AUTO_TEST_CASE(one_long_command_is_no_overload) {
    service_lab here({.nodes = 1});
    slow_down(here, 1, 3s);
    here.write(1, "tea");
    here.state(1).on_apply = nullptr;
    BOOST_TEST(count_of(here.await(1, push_numbers(here.group(1), {})), outcome::ok) == 100);
}

BOOST_AUTO_TEST_CASE(a_slow_leader_holds_back_the_commands_of_fast_followers) {
    service_lab here({.adjust = [](service_options& options) { options.apply_backlog_max = 200ms; }});
    slow_down(here, 1, 10ms);
    here.write(1, "tea", 4);
    const receipts results =
        here.await(2, push_numbers(here.group(2), {.prefix = "a", .count = 200, .in_flight = 50}));
    BOOST_TEST(count_of(results, outcome::ok) == 200);
    // The leader is about one window behind: it has 149 to 151 commands, depending on the seed, and 11 without the limit.
    BOOST_TEST(here.state(1).list.size() >= 145U);
    check_order(here.state(2).all(), results, "a");
}

BOOST_AUTO_TEST_CASE(the_backlog_of_a_slow_follower_is_bounded) {
    service_lab here({.adjust = [](service_options& options) {
        options.group.uncommitted_bytes_max = options.group.append_bytes_max = 2000;
    }});
    here.world.run_for(1s);
    const term before = here.status(1).term;
    slow_down(here, 3, 20ms);
    here.write(1, std::string(100, 'x'), 150);
    BOOST_TEST(here.status(3).last.value - here.status(3).applied.value < 60U);
    BOOST_TEST(here.has_converged());
    BOOST_TEST(here.status(3).term.value == before.value);
}

// --- Pipelines.

BOOST_AUTO_TEST_CASE(the_commands_of_a_pipeline_share_commits) {
    service_lab here({.latency = 10ms});
    here.write(2, "tea");
    const net::nanoseconds one = here.time_of([&] { here.write(2, "tea"); });
    BOOST_TEST((here.time_of([&] {
        BOOST_TEST(count_of(here.await(2, push_numbers(here.group(2), {})), outcome::ok) == 100);
    }) < 2 * one));
}

BOOST_AUTO_TEST_CASE(a_pipeline_keeps_its_order_while_the_leader_changes) {
    for (const node_id proposer : {1, 2, 3}) {
        service_lab here({.latency = 2ms});
        const texts& watched = here.watch(proposer);
        std::optional<receipts> results;
        here.spawn(here[proposer], push_numbers(here.group(proposer), {.count = 300, .pause = 1ms}),
                   &results);
        for (const node_id next : std::array<node_id, 4>{2, 3, 1, node_id(proposer % 3 + 1)}) {
            here.world.run_for(20ms);
            here.await(1, here.group(1).transfer(next));
        }
        here.kill(here.leader());
        here.await([&] { return results.has_value(); }, 2s);
        here.world.run_for(10ms);
        BOOST_TEST(count_of(*results, outcome::ok) == 300);
        check_order(watched, *results);
    }
}

BOOST_AUTO_TEST_CASE(a_refused_command_does_not_hold_up_its_pipeline) {
    service_lab here({.latency = 10ms});
    here.write(2, "tea");
    here.state(1).invalid = "a10";
    here.state(2).invalid = "a20";
    const receipts results = here.await(2, push_numbers(here.group(2), {.prefix = "a", .pause = 200us}));
    BOOST_TEST(count_of(results, outcome::ok) == 98);
    BOOST_TEST((results[10].error == errc::invalid_request && results[20].error == errc::invalid_request));
    check_order(here.state(2).all(), results, "a");
    BOOST_TEST(here.status(2).last.value < 250U); // one repetition is enough
}

BOOST_AUTO_TEST_CASE(a_cancelled_wait_skips_no_result_and_a_destroyed_pipeline_holds_nothing_up) {
    service_lab here;
    {
        raft::pipeline commands = here.group(2).pipeline();
        commands.push(bytes_of("tea"));
        BOOST_TEST((here.failure_of(2, next_briefly(&commands)).code() == net::errc::timed_out));
        BOOST_TEST((here.await(2, commands.next()).value.reply == bytes_of("1")));
        commands.push(bytes_of("milk"));
    }
    BOOST_TEST((here.propose(2, "honey").value.reply == bytes_of("2")));
}

BOOST_AUTO_TEST_CASE(pipelines_keep_their_order_under_random_faults_and_overload) {
    receipts all;
    const std::uint64_t first_seed = replication::testing::from_environment("PHOENIX_TEST_SEED", 1);
    const std::uint64_t cases = replication::testing::from_environment("PHOENIX_TEST_CASES", 8);
    for (std::uint64_t seed = first_seed; seed < first_seed + cases; ++seed) {
        BOOST_TEST_INFO_SCOPE("seed " << seed);
        std::mt19937_64 random(seed);
        service_lab here({.snapshot_after = 150,
                          .adjust =
                              [&](service_options& options) {
                                  options.apply_backlog_max = 100ms;
                                  options.group.forwarded_bytes_max = 20 + random() % 200;
                                  options.group.uncommitted_bytes_max = 1000 + random() % 5000;
                              },
                          .seed = seed});
        std::array<std::optional<receipts>, 2> results;
        const std::array<std::string, 2> prefixes{"a", "b"};
        for (const node_id id : {1, 2}) {
            slow_down(here, id, 1ms * (random() % 5));
            const numbered_load load{prefixes[id - 1], 300, 5 + random() % 60, 2ms, 1ms * (random() % 200)};
            here.spawn(here[id], push_numbers(here.group(id), load), &results[id - 1]);
        }
        for (int round = 0; round < 10; ++round) {
            const std::uint64_t first = random() % 3;
            net::sim::node& one = here.machine(node_id(1 + first));
            net::sim::node& other = here.machine(node_id(1 + (first + 1 + random() % 2) % 3));
            const net::nanoseconds length = 1ms * (random() % 600);
            if (const std::uint64_t fault = random() % 4; fault == 0) {
                here.restart(3);
            } else if (fault == 1) {
                here.world.pause(one, length);
            } else if (fault == 2) {
                static_cast<void>(here.world.reset_connection(one, other));
            } else {
                here.world.clog(one, other);
                here.world.after(length, [&] { here.world.unclog(one, other); });
            }
            here.world.run_for(1ms * (random() % 300));
        }
        here.await([&] { return results[0] && results[1]; }, 15s);
        BOOST_TEST(here.status(1).last.value < 20'000U); // repetitions do not feed themselves
        here.world.run_for(3s);
        here.write(1, "tea");
        here.written = here.state(1).all();
        BOOST_TEST(here.has_converged());
        for (const std::size_t index : {0, 1}) {
            check_order(here.written, *results[index], prefixes[index]);
            all.insert(all.end(), results[index]->begin(), results[index]->end());
        }
    }
    BOOST_TEST(count_of(all, outcome::ok) > std::ssize(all) / 2);
    BOOST_TEST(count_of(all, outcome::unknown) > 0);
    BOOST_TEST(std::ranges::count(all, make_error_code(errc::overloaded), &result<receipt>::error) > 0);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
