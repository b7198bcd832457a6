// How the members of a Raft group get snapshots, on whole nodes with simulated networks and disks.
#include <phoenix/net/sim/random.hpp>
#include <phoenix/replication/error.hpp>

#include "../from_environment.hpp"
#include "raft/log/record_file.hpp"
#include "service_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_snapshots)

namespace {

/// True while node 1 sends a snapshot to node 3.
[[nodiscard]] bool is_sending(service_lab& here) {
    const leadership* const leading = here.group(1).core()->leading();
    return leading != nullptr && leading->peers().back().state() == replication_state::restoring;
}

/// Makes node 3 miss so many entries that it needs a snapshot, and waits until the transfer begins.
void begin_to_send(service_lab& here, const std::string& text, int count = 50) {
    here.kill(3);
    here.world.run_for(1s);
    here.write(1, text, count);
    here.world.run_for(1s);
    here.restart(3);
    here.await([&] { return is_sending(here); }, 5s);
}

net::task<std::uint64_t> uncompressed_size(std::string path) {
    file_records records = co_await file_records::open(std::move(path));
    for (std::uint64_t bytes = 0;;) {
        const std::span<const std::byte> next = co_await records.next();
        if (next.empty()) {
            co_return bytes;
        }
        bytes += next.size();
    }
}

net::task<std::size_t> count_stale(lab_process* on) {
    co_await or_throw(on->groups.front().catch_up(consistency_level::local));
    co_return on->states.front()->list.size();
}

} // namespace

BOOST_AUTO_TEST_CASE(a_large_state_is_sent_in_parts_at_a_limited_speed_while_commands_go_on) {
    for (const bool has_disks : {false, true}) {
        service_lab here(
            {.has_disks = has_disks, .snapshot_after = 20, .adjust = [](service_options& options) {
                 options.snapshot_bytes_per_second = 2'000'000;
             }});
        begin_to_send(here, std::string(20'000, 'x'));
        const net::nanoseconds begin = here.world.elapsed();
        while (is_sending(here)) {
            BOOST_TEST_REQUIRE((here.time_of([&] { here.write(1, "tea"); }) < 50ms));
            here.world.run_for(10ms);
        }
        const std::uint64_t sent = here.status(1).counters.snapshot_bytes_sent;
        BOOST_TEST(sent > 400'000U);
        BOOST_TEST((here.world.elapsed() - begin >= (sent - 100'000) * 1us / 2));
        BOOST_TEST(here.has_converged());
        BOOST_TEST(here.status(3).counters.snapshots_installed == 1U);
        BOOST_TEST(here.state(3).largest_part < 100'000U);
    }
}

BOOST_AUTO_TEST_CASE(snapshots_do_not_cause_further_snapshots) {
    service_lab here({.nodes = 5, .snapshot_after = 5});
    for (int round = 0; round < 20; ++round) {
        here.write(1, "tea");
        here.world.run_for(100ms);
        const log_index before = here.status(1).last;
        here.world.run_for(100ms);
        BOOST_TEST_REQUIRE(here.status(1).last.value == before.value);
    }
}

BOOST_AUTO_TEST_CASE(a_former_leader_that_lacks_few_entries_needs_no_snapshot) {
    service_lab here({.snapshot_after = 20,
                      .adjust = [](service_options& options) { options.group.trailing_entries = 20; }});
    here.write(1, "tea", 100);
    here.kill(1);
    here.write(2, "milk");
    here.restart(1);
    BOOST_TEST(here.has_converged());
    BOOST_TEST(here.status(1).counters.snapshots_installed == 0U);
}

BOOST_AUTO_TEST_CASE(reads_never_see_a_partly_restored_state) {
    service_lab here({.nodes = 1, .snapshot_after = 20});
    here.write(1, std::string(50'000, 'x'), 25);
    here.world.run_for(1s);
    here.restart(1);
    here.await([&] { return here.state(1).list.size() > 0; }, 1s);
    const std::size_t restored = here.state(1).list.size();
    BOOST_TEST(restored < 10U);
    BOOST_TEST(here.await(1, count_stale(&here.process(1))) > 10U);
}

BOOST_AUTO_TEST_CASE(a_snapshot_that_cannot_be_opened_at_first_is_restored_later) {
    service_lab here({.nodes = 1, .snapshot_after = 20});
    here.write(1, "tea", 25);
    here.world.run_for(1s);
    here.restart(1);
    here.world.change_disk(here.machine(1), {.name_error_rate = 1'000'000});
    here.world.run_for(1s);
    BOOST_TEST(here[1].has_event("cannot be restored at the moment"));
    here.world.change_disk(here.machine(1), {});
    BOOST_TEST(here.has_converged());
}

BOOST_AUTO_TEST_CASE(only_the_missing_part_of_an_interrupted_snapshot_is_sent_again) {
    service_lab here({.snapshot_after = 20});
    begin_to_send(here, std::string(200'000, 'x'), 30);
    const auto sent = [&] {
        return here.status(1).counters.snapshot_bytes_sent;
    };
    const std::uint64_t whole =
        here.await(1, uncompressed_size("/" + here.copy_disk(1).lower_bound("snapshot")->first));
    here.await([&] { return sent() >= whole * 3 / 4; }, 10s);
    here.restart(3);
    BOOST_TEST(here.has_converged());
    BOOST_TEST(sent() < whole * 5 / 4);
    BOOST_TEST(std::ranges::none_of(here.copy_disk(3),
                                    [](const auto& each) { return mentions(each.first, "incoming"); }));
}

BOOST_AUTO_TEST_CASE(trap_snapshot_receive_crash) {
    service_lab here({.snapshot_after = 20});
    begin_to_send(here, std::string(100'000, 'x'));
    int crashes = 0;
    do {
        here.world.run_for(++crashes * 1ms);
        here.world.lose_power(here.machine(3));
        here.restart(3);
        const std::size_t found = here.await(3, count_stale(&here.process(3)));
        BOOST_TEST((found == 0 || found > 20));
    } while (here.world.run_until([&] { return is_sending(here); }, 5s));
    BOOST_TEST(crashes > 3);
    BOOST_TEST(here.has_converged());
    BOOST_TEST(!here[3].has_event("damaged"));
}

BOOST_AUTO_TEST_CASE(trap_log_purged_during_snapshot) {
    service_lab here({.snapshot_after = 20});
    // A late redial of node 1 would replace the link, and so restart the transfer with a newer snapshot.
    BOOST_TEST_REQUIRE(here[1]->admin().stop_dialling("10.0.0.3:7000"));
    begin_to_send(here, "milk");
    // The leader saves newer snapshots while node 3 installs the first. Node 3 must catch up without the newer ones.
    here.world.stall_disk(here.machine(3), 3s);
    here.world.run_for(1s);
    const std::uint64_t before = here.status(1).snapshot.value;
    here.write(1, "honey", 100);
    BOOST_TEST(here.status(1).snapshot.value > before + 50);
    BOOST_TEST(here.has_converged());
    BOOST_TEST(here.status(3).counters.snapshots_installed == 1U);
}

BOOST_AUTO_TEST_CASE(trap_slow_snapshot_apply) {
    service_lab here({.snapshot_after = 20});
    begin_to_send(here, std::string(50'000, 'x'));
    // Node 3 needs a minute to install the snapshot. The leader must not resend the snapshot during that time.
    here.world.stall_disk(here.machine(3), 60s);
    here.world.run_for(5s);
    const std::uint64_t before = here.status(1).counters.snapshot_bytes_sent;
    BOOST_TEST(!here.world.run_until([&] { return !is_sending(here); }, 50s));
    BOOST_TEST(here.status(1).counters.snapshot_bytes_sent == before);
    BOOST_TEST(here.has_converged());
}

BOOST_AUTO_TEST_CASE(a_member_whose_snapshot_was_cut_short_can_still_become_the_leader) {
    service_lab here({.snapshot_after = 20});
    begin_to_send(here, std::string(200'000, 'x'));
    here.world.run_for(5ms);
    here.await(1, here.group(1).transfer(2));
    BOOST_TEST(here.has_converged());
    here.await(1, here.group(1).transfer(3));
}

/// Node 3 fails at random while it needs snapshots. To rerun, set `PHOENIX_TEST_SEED` and `PHOENIX_TEST_CASES=1`.
BOOST_AUTO_TEST_CASE(a_member_that_fails_while_it_needs_snapshots_catches_up) {
    const std::uint64_t first = replication::testing::from_environment("PHOENIX_TEST_SEED", 1);
    const std::uint64_t cases = replication::testing::from_environment("PHOENIX_TEST_CASES", 10);
    for (std::uint64_t seed = first; seed < first + cases; ++seed) {
        BOOST_TEST_INFO_SCOPE("seed " << seed);
        net::sim::random_source random(seed, "restore");
        service_lab here({.snapshot_after = 20, .seed = seed});
        net::sim::node& victim = here.machine(3);
        for (int round = 0; round < 3; ++round) {
            const std::uint64_t fault = random.below(4);
            if (fault == 0) {
                here.world.isolate(victim);
            } else if (fault == 1) {
                here.world.lose_power(victim);
            } else {
                here.kill(3);
                here.next_disk[3] = fault == 2 ? std::optional(disk_image()) : std::nullopt;
            }
            here.write(1, std::string(3000, 'x'), 40);
            here.world.run_for(std::chrono::milliseconds(random.below(10'000)));
            here.world.rejoin(victim);
            here.world.start(victim);
            for (std::uint64_t left = random.below(4); left > 0; --left) {
                here.world.run_for(std::chrono::microseconds(random.below(100'000)));
                if (random.below(2) == 0) {
                    here.world.stall_disk(victim, std::chrono::milliseconds(random.below(3000)));
                } else {
                    here.world.reset_connection(here.machine(1), victim);
                }
            }
        }
        BOOST_TEST(here.has_converged());
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
