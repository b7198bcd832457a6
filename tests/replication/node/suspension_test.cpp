// Time passes while machines sleep. If no clock but the wall clocks has noticed that, an operator can correct the time.
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/health.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "../../support/test_cluster.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <functional>
#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(suspension_test)

namespace {

using namespace std::chrono_literals;
using net::sim::suspension;

/// Members with disks and a Raft map, and one guest.
struct laptop : test_cluster {
    explicit laptop(std::size_t members = 3, std::uint64_t seed = 1) : test_cluster(seed) {
        for (test_node& each : add_mesh(members)) {
            each.options.directory = "/data";
            each.options.bootstrap_expect = static_cast<std::uint32_t>(members);
            each.on_start = [](node& self) {
                static_cast<void>(self.open_kv("settings"));
            };
        }
        add_guest();
        for (test_node& each : nodes()) {
            each.types.add<value<std::string>>();
        }
        settle();
        world.run_for(5s);
    }

    [[nodiscard]] raft::kv settings() { return at(1)->open_kv("settings"); }

    void log_in(const std::string& user, std::chrono::seconds lifetime) {
        auto session = at(1)->open<value<std::string>>(user);
        session.update([](auto token) { token.set("token"); });
        session.expire_after(lifetime);
        await(1, settings().put(user, "token", expiry::after(lifetime))).throw_if_failed();
        world.run_for(1500ms);
    }

    [[nodiscard]] std::size_t nodes_that_show(const std::string& user) const {
        return std::ranges::count_if(
            nodes(), [&](const test_node& each) { return !each->open<value<std::string>>(user)->empty(); });
    }

    [[nodiscard]] bool is_in_raft(const std::string& user) {
        return await(1, settings().read(user)).value_or_throw().found.has_value();
    }

    /// Suspends all machines, and then gives them time to link again.
    void sleep(std::chrono::seconds time, suspension kind) {
        world.suspend_all(time, kind);
        world.run_for(time + 20s);
    }

    void set_all_clocks(std::chrono::seconds by) {
        for (const test_node& each : nodes()) {
            world.jump_clock(each.machine(), by);
        }
    }

    /// Returns the largest distance between a node's cluster time and its wall clock, in seconds.
    [[nodiscard]] std::int64_t worst_offset() const {
        std::int64_t worst = 0;
        for (const test_node& each : nodes()) {
            BOOST_TEST_REQUIRE(each.is_running());
            const auto offset = std::chrono::round<std::chrono::seconds>(each->status().clock_offset);
            worst = std::max<std::int64_t>(worst, std::abs(offset.count()));
        }
        return worst;
    }

    [[nodiscard]] cluster_health health() { return await(1, check_health(*at(1))); }

    [[nodiscard]] result<> correct_time(std::size_t on = 1) {
        return await(on, at(on)->admin().correct_time());
    }
};

net::task<> sweep(const raft::kv::held_lock** held, const raft::kv::held_lock& lock) {
    *held = &lock;
    co_await net::sleep_for(24h);
}

net::task<> hold_lock(raft::kv settings, const raft::kv::held_lock** held) {
    const auto work = std::bind_front(sweep, held);
    [[maybe_unused]] const result<> ended = co_await settings.with_lock("janitor", "ann", 10min, work);
    *held = nullptr;
}

} // namespace

BOOST_AUTO_TEST_CASE(deadlines_of_objects_and_of_raft_count_a_suspension_of_all_machines) {
    // The seeds differ in which member leads after the suspension.
    for (std::uint64_t seed = 1; seed <= 6; ++seed) {
        BOOST_TEST_CONTEXT("seed " << seed) {
            laptop here(3, seed);
            here.log_in("ann", 30min);
            here.log_in("bob", 8h + 1min);
            here.sleep(8h, suspension::noticed);
            BOOST_TEST(here.worst_offset() == 0);
            BOOST_TEST(here.nodes_that_show("ann") == 0U);
            BOOST_TEST(!here.is_in_raft("ann"));
            BOOST_TEST(here.nodes_that_show("bob") == 4U);
            BOOST_TEST(here.is_in_raft("bob"));
            BOOST_TEST(here.health().summary == "all 3 members are healthy");
        }
    }
}

BOOST_FIXTURE_TEST_CASE(a_raft_deadline_counts_a_suspension_that_the_leader_does_not_survive, laptop) {
    log_in("ann", 30min);
    log_in("bob", 8h + 1min);
    test_node& leader = at(static_cast<std::uint64_t>(health().groups.back().leader));
    world.suspend_all(8h);
    world.run_for(4h);
    world.lose_power(leader.machine());
    world.run_for(4h + 15s);
    world.start(leader.machine());
    world.run_for(10s);
    BOOST_TEST(!is_in_raft("ann"));
    BOOST_TEST(is_in_raft("bob"));
}

BOOST_FIXTURE_TEST_CASE(a_lock_ends_during_a_suspension, laptop) {
    const raft::kv::held_lock* held = nullptr;
    machine(1).here().spawn(hold_lock(settings(), &held));
    await([&] { return held != nullptr; });
    BOOST_TEST(held->is_valid());
    world.suspend_all(1h);
    world.run_for(1h - 1ms);
    BOOST_TEST(!held->is_valid());
    world.run_for(20s);
    BOOST_TEST(held == nullptr);
    BOOST_TEST(!is_in_raft("janitor"));
}

BOOST_AUTO_TEST_CASE(an_operator_corrects_a_time_that_has_missed_a_suspension) {
    for (const std::size_t members : {1U, 2U, 3U}) {
        BOOST_TEST_CONTEXT(members << " members") {
            laptop here(members);
            here.log_in("ann", 30min);
            here.log_in("bob", 9h);
            here.sleep(8h, suspension::unnoticed);
            BOOST_TEST(here.nodes_that_show("ann") == members + 1);
            const cluster_health behind = here.health();
            BOOST_TEST((behind.level == health_level::degraded));
            BOOST_TEST(behind.summary.starts_with("the cluster time is 28800 s behind"), behind.summary);
            BOOST_TEST(to_string(behind).contains("problem (clocks, degraded)"));

            BOOST_TEST(to_string(here.correct_time()) == "ok");
            BOOST_TEST((here.health().level == health_level::ok));
            BOOST_TEST(here[members].has_event("time_corrected"));
            here.world.run_for(30s);
            BOOST_TEST(here.worst_offset() == 0);
            BOOST_TEST(here.nodes_that_show("ann") == 0U);
            BOOST_TEST(here.nodes_that_show("bob") == members + 1);
        }
    }
}

BOOST_FIXTURE_TEST_CASE(both_a_lag_and_its_correction_survive_a_restart_of_all_nodes, laptop) {
    const auto restart_all = [this] {
        black_out();
        world.run_for(1min);
        start_machines();
        world.run_for(30s);
    };
    sleep(8h, suspension::unnoticed);
    restart_all();
    BOOST_TEST(health().summary.starts_with("the cluster time is 28800 s behind"), health().summary);
    BOOST_TEST(to_string(correct_time()) == "ok");
    world.run_for(3s);
    restart_all();
    BOOST_TEST(worst_offset() == 0);
}

BOOST_FIXTURE_TEST_CASE(concurrent_and_repeated_corrections_move_the_time_once, laptop) {
    sleep(1h, suspension::unnoticed);
    const auto first = spawn(at(1), at(1)->admin().correct_time());
    const auto second = spawn(at(2), at(2)->admin().correct_time());
    await([&] { return first->has_value() && second->has_value(); });
    BOOST_TEST((await(first).is_ok() || await(second).is_ok()));
    BOOST_TEST(to_string(correct_time(3)) == "ok");
    world.run_for(30s);
    BOOST_TEST(worst_offset() == 0);
}

BOOST_FIXTURE_TEST_CASE(a_correction_needs_the_agreeing_wall_clocks_of_all_members, laptop) {
    sleep(1h, suspension::unnoticed);
    const auto expect_refusal = [this](const std::string& reason) {
        const result<> refused = correct_time();
        BOOST_TEST((refused.outcome == outcome::rejected && refused.error == errc::unavailable));
        BOOST_TEST(refused.reason.contains(reason), refused.reason);
        BOOST_TEST(!to_string(health()).contains("cluster time"));
        BOOST_TEST(std::chrono::round<std::chrono::seconds>(at(1)->status().clock_offset).count() == -3600);
    };
    world.jump_clock(machine(2), 10s);
    expect_refusal("expected wall clocks that agree");
    world.jump_clock(machine(2), -10s);
    world.lose_power(machine(3));
    expect_refusal("node 3 has not answered");
}

BOOST_FIXTURE_TEST_CASE(a_time_that_is_ahead_slows_down_and_never_goes_back, laptop) {
    set_all_clocks(-40s);
    BOOST_TEST(health().summary.starts_with("the cluster time is 40 s ahead of"), health().summary);
    std::uint64_t last = at(2)->cluster_time();
    const result<> slowed = correct_time();
    BOOST_TEST(slowed.is_ok());
    BOOST_TEST(slowed.reason.contains("runs slower"), slowed.reason);
    for (int second = 0; second < 850; ++second) {
        world.run_for(1s);
        const std::uint64_t now = at(2)->cluster_time();
        BOOST_TEST_REQUIRE(now > last);
        last = now;
    }
    BOOST_TEST(worst_offset() == 0);
    BOOST_TEST((health().level == health_level::ok));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
