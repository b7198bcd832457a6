#include <phoenix/net/connect.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>

#include "sim_talkers.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <set>
#include <string>
#include <system_error>
#include <utility>

BOOST_AUTO_TEST_SUITE(sim_faults_test)

namespace {

using namespace phoenix::net;
using namespace sim_talkers;
using namespace std::chrono_literals;

task<> measure_sleep(const sim::world& all, nanoseconds time, nanoseconds& took) {
    const nanoseconds before = all.elapsed();
    co_await sleep_for(time);
    took = all.elapsed() - before;
}

sim::plan with(const std::function<void(sim::fault_plan&)>& change) {
    sim::plan options;
    change(options.faults);
    return options;
}

} // namespace

BOOST_AUTO_TEST_CASE(data_sent_during_a_cut_is_delivered_after_healing) {
    two here;
    here.all.cut(here.server, here.client);
    BOOST_TEST(here.answers_in(10s) <= 1);
    here.all.heal(here.server, here.client);
    BOOST_TEST(here.answers_in(5s) > 100);
    BOOST_TEST(!here.told.ended.has_value());
}

BOOST_AUTO_TEST_CASE(a_one_way_cut_blocks_answers_until_it_is_healed) {
    two here;
    here.all.cut_one_way(here.server, here.client);
    BOOST_TEST(here.answers_in(10s) <= 1);
    here.all.heal_one_way(here.server, here.client);
    BOOST_TEST(here.answers_in(5s) > 100);
}

BOOST_AUTO_TEST_CASE(an_isolated_node_cannot_reach_other_nodes_until_it_rejoins) {
    two here;
    here.all.isolate(here.server);
    BOOST_TEST(here.answers_in(10s) <= 1);
    here.all.rejoin(here.server);
    BOOST_TEST(here.answers_in(5s) > 100);
}

BOOST_AUTO_TEST_CASE(an_isolated_node_can_connect_to_itself) {
    progress own;
    two here;
    here.all.isolate(here.server);
    here.server.here().spawn(talk(here.server.address().with_port(port), own));
    here.all.run_for(1s);
    BOOST_TEST(own.answers > 100);
}

BOOST_AUTO_TEST_CASE(healing_an_open_link_has_no_effect) {
    two here;
    here.all.heal(here.server, here.client);
    here.all.unclog(here.server, here.client);
    BOOST_TEST(here.answers_in(1s) > 100);
}

BOOST_AUTO_TEST_CASE(overlapping_cuts_must_all_be_healed) {
    two here;
    here.all.cut(here.server, here.client);
    here.all.cut_one_way(here.client, here.server);
    here.all.heal(here.server, here.client);
    BOOST_TEST(here.answers_in(10s) <= 1);
    here.all.heal_one_way(here.client, here.server);
    BOOST_TEST(here.answers_in(5s) > 100);
}

BOOST_AUTO_TEST_CASE(a_long_cut_ends_connections) {
    sim::plan options;
    options.retransmit_timeout = 20s;
    two here(options);
    here.all.cut(here.server, here.client);
    here.all.run_for(19s);
    BOOST_TEST(here.ending() == "none");
    here.all.run_for(2s);
    BOOST_TEST((here.told.ended == make_error(ETIMEDOUT)), here.ending());
}

BOOST_AUTO_TEST_CASE(connecting_across_a_cut_succeeds_after_healing) {
    progress later;
    two here;
    here.all.cut(here.server, here.client);
    here.client.here().spawn(talk(here.server.address().with_port(port), later));
    here.all.run_for(10s);
    BOOST_TEST(later.answers == 0);
    here.all.heal(here.server, here.client);
    here.all.run_for(2s);
    BOOST_TEST(later.answers > 100);
}

BOOST_AUTO_TEST_CASE(a_clog_delays_one_direction) {
    two here;
    here.all.clog(here.client, here.server);
    BOOST_TEST(here.answers_in(10s) <= 1);
    here.all.unclog(here.client, here.server);
    BOOST_TEST(here.answers_in(5s) > 100);
}

BOOST_AUTO_TEST_CASE(delayed_data_arrives_immediately_after_a_clog_but_must_be_resent_after_a_cut) {
    const auto answers_after = [](auto hold_up, auto let_go) {
        two here;
        (here.all.*hold_up)(here.server, here.client);
        here.all.run_for(10s);
        (here.all.*let_go)(here.server, here.client);
        return here.answers_in(10ms);
    };
    BOOST_TEST(answers_after(&sim::world::clog, &sim::world::unclog) > 3);
    BOOST_TEST(answers_after(&sim::world::cut_one_way, &sim::world::heal_one_way) == 0);
}

BOOST_AUTO_TEST_CASE(a_reset_is_reported_to_both_sides) {
    two here;
    BOOST_TEST(here.all.reset_connection(here.server, here.client));
    here.all.run_for(1s);
    BOOST_TEST((here.told.ended == make_error(ECONNRESET)), here.ending());
    BOOST_TEST(!here.all.reset_connection(here.server, here.client));
}

BOOST_AUTO_TEST_CASE(a_silenced_connection_reports_no_error_until_the_kernel_times_out) {
    sim::plan options;
    options.retransmit_timeout = 60s;
    progress later;
    two here(options);
    BOOST_TEST(here.all.silence_connection(here.server, here.client));
    BOOST_TEST(!here.all.silence_connection(here.server, here.client));
    BOOST_TEST(here.answers_in(59s) <= 1);
    BOOST_TEST(here.ending() == "none");
    here.all.run_for(5s);
    BOOST_TEST((here.told.ended == make_error(ETIMEDOUT)), here.ending());
    // Other connections between the two nodes are not affected.
    here.client.here().spawn(talk(here.server.address().with_port(port), later));
    here.all.run_for(1s);
    BOOST_TEST(later.answers > 100);
}

BOOST_AUTO_TEST_CASE(killing_a_node_ends_its_connections_immediately) {
    progress refused;
    progress later;
    two here;
    here.all.kill(here.server);
    BOOST_TEST(!here.server.is_up());
    here.all.run_for(10ms);
    BOOST_TEST(here.told.ended.has_value());
    here.client.here().spawn(talk(here.server.address().with_port(port), refused));
    here.all.run_for(10ms);
    BOOST_TEST((refused.ended == make_error(ECONNREFUSED)));
    here.all.start(here.server);
    here.client.here().spawn(talk(here.server.address().with_port(port), later));
    here.all.run_for(1s);
    BOOST_TEST(later.answers > 100);
}

BOOST_AUTO_TEST_CASE(a_machine_that_loses_power_is_silent_and_forgets_its_connections) {
    two here;
    here.all.lose_power(here.server);
    BOOST_TEST(here.answers_in(30s) <= 1);
    BOOST_TEST(here.ending() == "none");
    here.all.start(here.server);
    here.all.run_for(10s);
    BOOST_TEST((here.told.ended == make_error(ECONNRESET)), here.ending());
}

BOOST_AUTO_TEST_CASE(killing_a_node_that_is_down_prevents_its_automatic_restart) {
    for (const bool has_power : {true, false}) {
        sim::world all(1, with([](sim::fault_plan& faults) {
                           faults.kills = {.every = 100ms, .shortest = 2s, .longest = 2s};
                       }));
        sim::node& node = all.add_node();
        BOOST_TEST_REQUIRE(all.run_until([&node] { return !node.is_up(); }, 10s));
        if (has_power) {
            all.kill(node);
        } else {
            all.lose_power(node);
        }
        all.calm();
        all.run_for(10s);
        BOOST_TEST(!node.is_up());
        all.start(node);
        BOOST_TEST(node.is_up());
    }
}

BOOST_AUTO_TEST_CASE(later_faults_do_not_restart_a_killed_node) {
    sim::world all(1, with([](sim::fault_plan& faults) { faults.kills.every = 100ms; }));
    sim::node& node = all.add_node();
    all.kill(node);
    all.run_for(10s);
    BOOST_TEST(node.starts() == 1U);
}

BOOST_AUTO_TEST_CASE(the_plan_limits_how_many_nodes_are_down_at_a_time) {
    sim::world all(1, with([](sim::fault_plan& faults) {
                       faults.kills = {.every = 10ms, .shortest = 100ms, .longest = 1s};
                       faults.power_losses = faults.kills;
                       faults.down_max = 2;
                   }));
    for (int i = 0; i < 5; ++i) {
        all.add_node();
    }
    std::ptrdiff_t most = 0;
    const auto look = [&all, &most] {
        most = std::max(most,
                        std::ranges::count_if(all.nodes(), [](const auto& each) { return !each->is_up(); }));
        return false;
    };
    BOOST_TEST(!all.run_until(look, 10s));
    BOOST_TEST(most == 2);
}

BOOST_AUTO_TEST_CASE(resolving_a_host_name_may_fail) {
    sim::world all(1, with([](sim::fault_plan& options) { options.resolve_error_rate = 500'000; }));
    sim::node& node = all.add_node();
    all.name_host(node, "db.internal");
    // Numeric addresses and localhost need no name server, so resolving them always succeeds.
    const auto resolve_numbers = [](int& successes) -> task<> {
        for (int left = 100; left > 0; --left) {
            const std::vector<endpoint> indices = co_await resolve("10.0.0.1", 7000);
            const std::vector<endpoint> own = co_await resolve("localhost", 7000);
            ++successes;
        }
    };
    int numbers = 0;
    node.here().spawn(resolve_numbers(numbers));
    all.run_for(1s);
    BOOST_TEST(numbers == 100);
    int found = 0;
    int failed = 0;
    const auto resolve_often = [](int& successes, int& failures) -> task<> {
        for (int left = 100; left > 0; --left) {
            try {
                const std::vector<endpoint> indices = co_await resolve("db.internal", 7000);
                ++successes;
            } catch (const std::system_error& e) {
                BOOST_TEST((e.code() == errc::resolve_try_again));
                ++failures;
            }
        }
    };
    node.here().spawn(resolve_often(found, failed));
    all.run_for(1s);
    BOOST_TEST(found > 20);
    BOOST_TEST(failed > 20);
    BOOST_TEST(all.counted().resolve_errors == static_cast<std::uint64_t>(failed));
    all.calm();
    node.here().spawn(resolve_often(found, failed));
    all.run_for(1s);
    BOOST_TEST(all.counted().faults() + static_cast<std::uint64_t>(found) == 200U);
    BOOST_TEST(failed == static_cast<int>(all.counted().resolve_errors));
}

BOOST_AUTO_TEST_CASE(a_paused_node_resumes_where_it_stopped) {
    two here;
    here.all.pause(here.server, 10s);
    BOOST_TEST(here.answers_in(9900ms) <= 1);
    BOOST_TEST(here.answers_in(1s) > 100);
    here.all.pause(here.server, 10s);
    here.all.resume(here.server);
    BOOST_TEST(here.answers_in(1s) > 100);
    BOOST_TEST(!here.told.ended.has_value());
}

BOOST_AUTO_TEST_CASE(a_suspended_machine_accepts_no_connection_until_it_wakes) {
    progress later;
    two here;
    const std::uint64_t connections = here.all.counted().connections;
    here.all.suspend(here.server, 2s);
    here.client.here().spawn(talk(here.server.address().with_port(port), later));
    BOOST_TEST(here.answers_in(1900ms) <= 1);
    BOOST_TEST(here.all.counted().connections == connections);
    BOOST_TEST(here.answers_in(5s) > 100);
    BOOST_TEST(here.all.counted().connections == connections + 1);
}

BOOST_AUTO_TEST_CASE(a_sleep_counts_a_suspension_only_if_the_machine_notices_it) {
    for (const auto& [kind, expected] :
         {std::pair(sim::suspension::noticed, 70s), std::pair(sim::suspension::unnoticed, 80s)}) {
        nanoseconds took{0};
        sim::world all(1);
        sim::node& machine = all.add_node();
        const wall_time began = machine.here().wall_now();
        machine.here().spawn(measure_sleep(all, 20s, took));
        all.run_for(10s);
        all.suspend_all(1min, kind);
        all.run_for(2min);
        BOOST_TEST(std::chrono::round<std::chrono::seconds>(took).count() == expected.count());
        BOOST_TEST((machine.here().wall_now() - began) / 1s == 130);
    }
}

BOOST_AUTO_TEST_CASE(random_faults_do_not_shorten_an_explicit_pause) {
    two here(with([](sim::fault_plan& faults) {
        faults.pauses = {.every = 20ms, .shortest = 1ms, .longest = 2ms};
        faults.slow_readers = faults.pauses;
    }));
    here.all.pause(here.server, 10s);
    here.all.pause(here.server, 1s);
    BOOST_TEST(here.answers_in(9900ms) <= 1);
    here.all.calm();
    BOOST_TEST(here.answers_in(50ms) == 0);
    BOOST_TEST(here.answers_in(1s) > 100);
}

BOOST_AUTO_TEST_CASE(a_slow_reader_answers_fewer_messages_until_it_recovers) {
    two here;
    const int before = here.answers_in(1s);
    here.all.slow_reader(here.server, 1s);
    const int slow = here.answers_in(1s);
    BOOST_TEST(slow > 0);
    BOOST_TEST(slow < before * 2 / 3);
    BOOST_TEST(here.answers_in(1s) > before / 2);
}

BOOST_AUTO_TEST_CASE(wall_clocks_may_differ_and_jump) {
    sim::world all(1);
    sim::node& one = all.add_node();
    sim::node& other = all.add_node();
    BOOST_TEST((one.here().wall_now() == other.here().wall_now()));
    all.jump_clock(one, -3s);
    BOOST_TEST((other.here().wall_now() - one.here().wall_now() == 3s));

    sim::world skewed(1, with([](sim::fault_plan& faults) { faults.clock_skew = 1s; }));
    sim::node& here = skewed.add_node();
    sim::node& there = skewed.add_node();
    const nanoseconds apart = here.here().wall_now() - there.here().wall_now();
    BOOST_TEST((apart != 0s));
    BOOST_TEST((apart <= 2s && apart >= -2s));
}

BOOST_AUTO_TEST_CASE(monotonic_clocks_restart_after_a_loss_of_power_but_not_after_a_kill) {
    progress later;
    two here;
    const monotonic_time before = here.client.here().now();
    BOOST_TEST((before != here.server.here().now()));
    here.all.kill(here.client);
    here.all.start(here.client);
    BOOST_TEST((here.client.here().now() == before));
    here.all.lose_power(here.client);
    here.all.start(here.client);
    BOOST_TEST((here.client.here().now() < before));
    // The clock was reset by the reboot, but sleeps still take the right time.
    here.client.here().spawn(talk(here.server.address().with_port(port), later));
    here.all.run_for(1s);
    BOOST_TEST(later.answers > 300);
    BOOST_TEST(later.answers < 1'000);
}

BOOST_AUTO_TEST_CASE(monotonic_clocks_run_fast_or_slow) {
    sim::world all(1, with([](sim::fault_plan& faults) { faults.clock_drift = 10'000; }));
    for (int node = 0; node < 10; ++node) {
        loop& here = all.add_node().here();
        const monotonic_time before = here.now();
        nanoseconds slept{0};
        here.spawn(measure_sleep(all, 10s, slept));
        all.run_for(20s);
        const nanoseconds shown = here.now() - before;
        BOOST_TEST((shown != 20s));
        BOOST_TEST((shown > 19'800ms - 1us && shown < 20'200ms + 1us));
        // The node slept for ten seconds by its own clock.
        const double pace = static_cast<double>(shown.count()) / 20e9;
        BOOST_TEST(static_cast<double>(slept.count()) * pace == 10e9, boost::test_tools::tolerance(1e-6));
    }
}

BOOST_AUTO_TEST_CASE(random_clock_jumps_do_not_accumulate_and_clocks_are_corrected_when_faults_end) {
    sim::world all(1, with([](sim::fault_plan& faults) {
                       faults.clock_jumps.every = 10ms;
                       faults.clock_jump = 1s;
                   }));
    sim::node& one = all.add_node();
    sim::node& other = all.add_node();
    std::chrono::nanoseconds largest{0};
    while (all.elapsed() < 2s) {
        all.run_for(10ms);
        largest = std::max(largest, std::chrono::abs(one.here().wall_now() - other.here().wall_now()));
    }
    BOOST_TEST(all.counted().clock_jumps > 100U);
    BOOST_TEST(largest.count() > 0);
    BOOST_TEST(largest.count() <= std::chrono::nanoseconds(2s).count());
    all.calm();
    BOOST_TEST((one.here().wall_now() == other.here().wall_now()));
}

BOOST_AUTO_TEST_CASE(the_plan_can_limit_the_bandwidth) {
    sim::plan options;
    options.bytes_per_second = 1000;
    two here(with([](sim::fault_plan&) {}));
    const int fast = here.answers_in(1s);
    BOOST_TEST(fast > 300);
    progress told;
    sim::world narrow(1, options);
    const sim::node& server = narrow.add_node(&serve_echo);
    narrow.add_node().here().spawn(talk(server.address().with_port(port), told));
    narrow.run_for(10s);
    // Each request and each answer has about eight bytes.
    BOOST_TEST(told.answers > 100);
    BOOST_TEST(told.answers < 1300);
}

BOOST_AUTO_TEST_CASE(random_faults_occur_until_calm_is_called) {
    struct kind {
        sim::fault_rate sim::fault_plan::* rate;
        std::uint64_t sim::statistics::* count;
    };

    for (const kind& each : {kind{&sim::fault_plan::partitions, &sim::statistics::cuts},
                             {&sim::fault_plan::cuts, &sim::statistics::cuts},
                             {&sim::fault_plan::one_way_cuts, &sim::statistics::cuts},
                             {&sim::fault_plan::clogs, &sim::statistics::clogs},
                             {&sim::fault_plan::resets, &sim::statistics::resets},
                             {&sim::fault_plan::silences, &sim::statistics::silences},
                             {&sim::fault_plan::kills, &sim::statistics::kills},
                             {&sim::fault_plan::power_losses, &sim::statistics::power_losses},
                             {&sim::fault_plan::pauses, &sim::statistics::pauses},
                             {&sim::fault_plan::slow_readers, &sim::statistics::slow_readers}}) {
        sim::plan options;
        options.faults.*each.rate = {.every = 200ms, .shortest = 1ms, .longest = 100ms};
        // A longer latency means fewer messages, so the test runs faster.
        options.latency = 2ms;
        std::deque<progress> told;
        progress later;
        sim::world all(5, options);
        sim::node& server = all.add_node(&serve_echo);
        const endpoint to = server.address().with_port(port);
        sim::node& client = all.add_node([&told, to](sim::node& self) {
            self.here().spawn(talk(to, told.emplace_back()));
            return rest(self);
        });
        for (int round = 0; round < 50; ++round) {
            all.run_for(200ms);
            // Connect again after an error, and in every fifth round, since a silenced connection reports no error.
            if (client.is_up() && (told.back().ended || round % 5 == 0)) {
                client.here().spawn(talk(to, told.emplace_back()));
            }
        }
        const auto count = [&] {
            return all.counted().*each.count;
        };
        const std::uint64_t came = count();
        BOOST_TEST(came > 5U);
        BOOST_TEST(all.counted().faults() == came);
        all.calm();
        all.run_for(20s);
        BOOST_TEST(count() == came);
        BOOST_TEST(server.is_up());
        BOOST_TEST_REQUIRE(client.is_up());
        client.here().spawn(talk(to, later));
        all.run_for(1s);
        BOOST_TEST(later.answers > 100);
    }
}

BOOST_AUTO_TEST_CASE(a_world_with_one_machine_has_kills_but_no_partitions) {
    sim::world all(1, with([](sim::fault_plan& faults) {
                       faults.kills.every = 1s;
                       faults.partitions.every = 1s;
                   }));
    const sim::node& alone = all.add_node(&rest);
    all.run_for(1min);
    BOOST_TEST(alone.starts() > 10U);
    BOOST_TEST(all.counted().cuts == 0U);
}

BOOST_AUTO_TEST_CASE(faults_have_an_effect_with_their_default_durations) {
    const auto answers = [](sim::fault_rate sim::fault_plan::* rate, nanoseconds every) {
        two here(with([=](sim::fault_plan& faults) { (faults.*rate).every = every; }));
        here.all.run_for(20s);
        BOOST_TEST(!here.told.ended.has_value());
        return here.told.answers;
    };
    for (const auto rate :
         {&sim::fault_plan::partitions, &sim::fault_plan::cuts, &sim::fault_plan::one_way_cuts,
          &sim::fault_plan::clogs, &sim::fault_plan::pauses, &sim::fault_plan::slow_readers}) {
        BOOST_TEST(answers(rate, 500ms) < answers(rate, 0ns) * 3 / 4);
    }
    sim::world all(1, with([](sim::fault_plan& faults) { faults.clock_jumps.every = 10ms; }));
    sim::node& one = all.add_node();
    sim::node& other = all.add_node();
    all.run_for(1s);
    BOOST_TEST((one.here().wall_now() != other.here().wall_now()));
}

BOOST_AUTO_TEST_CASE(connection_faults_choose_existing_connections) {
    // Only two of the eight nodes are connected, so a fault that chose nodes at random would mostly miss.
    const auto count = [](sim::fault_rate sim::fault_plan::* rate, std::uint64_t sim::statistics::* befell) {
        sim::plan options;
        (options.faults.*rate).every = 10ms;
        progress told;
        sim::world all(1, options);
        const endpoint to = all.add_node(&serve_echo).address().with_port(port);
        sim::node& client = all.add_node();
        for (int i = 0; i < 6; ++i) {
            all.add_node();
        }
        for (int round = 0; round < 100; ++round) {
            client.here().spawn(talk(to, told));
            all.run_for(10ms);
        }
        return all.counted().*befell;
    };
    BOOST_TEST(count(&sim::fault_plan::resets, &sim::statistics::resets) > 50U);
    BOOST_TEST(count(&sim::fault_plan::silences, &sim::statistics::silences) > 50U);
}

BOOST_AUTO_TEST_CASE(the_same_seed_gives_the_same_faults) {
    const auto trace_of = [](std::uint64_t seed) {
        const sim::plan options = sim::plan::drawn_from(seed, 5s);
        options.validate();
        progress told;
        sim::world all(seed, options);
        sim::node& server = all.add_node(&serve_echo);
        const endpoint to = server.address().with_port(port);
        for (int i = 0; i < 2; ++i) {
            all.add_node([&told, to](sim::node&) { return talk(to, told); });
        }
        all.run_for(5s);
        all.calm();
        all.run_for(1s);
        return std::pair(all.trace_hash(), all.counted().faults());
    };
    std::set<std::uint64_t> different;
    std::uint64_t faults = 0;
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        const auto [trace, came] = trace_of(seed);
        BOOST_TEST(trace_of(seed).first == trace, "seed " << seed);
        different.insert(trace);
        faults += came;
    }
    BOOST_TEST(different.size() == 20U);
    BOOST_TEST(faults > 100U);
}

BOOST_AUTO_TEST_CASE(buggify_returns_true_only_at_sites_that_the_seed_enables) {
    const auto hits = [](std::uint32_t sites, const char* site) {
        sim::world all(9, with([sites](sim::fault_plan& faults) {
                           faults.buggify_sites = sites;
                           faults.buggify_rate = 100'000;
                       }));
        sim::node& node = all.add_node();
        int count = 0;
        for (int i = 0; i < 10'000; ++i) {
            count += node.here().buggify(site) ? 1 : 0;
        }
        BOOST_TEST(all.counted().buggified == static_cast<std::uint64_t>(count));
        all.calm();
        BOOST_TEST(!node.here().buggify(site));
        return count;
    };
    BOOST_TEST(hits(0, "any") == 0);
    BOOST_TEST(hits(1'000'000, "any") > 900);
    BOOST_TEST(hits(1'000'000, "any") < 1'100);
    int on = 0;
    for (int i = 0; i < 40; ++i) {
        on += hits(500'000, ("site " + std::to_string(i)).c_str()) > 0 ? 1 : 0;
    }
    BOOST_TEST(on > 8);
    BOOST_TEST(on < 32);
}

BOOST_AUTO_TEST_CASE(random_plans_are_valid_for_any_duration) {
    for (std::uint64_t seed = 1; seed <= 200; ++seed) {
        for (const nanoseconds length :
             {nanoseconds(0), nanoseconds(1ms), nanoseconds(10s), nanoseconds(24h * 30)}) {
            BOOST_TEST_CONTEXT("seed " << seed << ", " << length / 1ms << " ms") {
                BOOST_CHECK_NO_THROW(sim::plan::drawn_from(seed, length).validate());
            }
        }
    }
}

BOOST_AUTO_TEST_CASE(invalid_fault_plans_are_refused) {
    const auto words = [](const std::function<void(sim::fault_plan&)>& change) -> std::string {
        try {
            with(change).validate();
        } catch (const std::system_error& e) {
            return e.what();
        }
        return "";
    };
    BOOST_TEST(words([](sim::fault_plan&) {}).empty());
    BOOST_TEST(words([](sim::fault_plan& faults) { faults.cuts.every = -1ns; }).contains("cuts.every"));
    BOOST_TEST(words([](sim::fault_plan& faults) {
                   faults.kills.shortest = 2s;
                   faults.kills.longest = 1s;
               }).contains("kills.shortest"));
    BOOST_TEST(
        words([](sim::fault_plan& faults) { faults.buggify_rate = 1'000'001; }).contains("buggify_rate"));
}

BOOST_AUTO_TEST_SUITE_END()
