// Everyday operation of Raft groups: situations in which users of other systems have had trouble.
#include <phoenix/net/sim/random.hpp>
#include <phoenix/replication/error.hpp>

#include "service_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_operation)

namespace {

/// A text that cannot be compressed.
[[nodiscard]] std::string noise(std::size_t size) {
    net::sim::random_source random(size, "noise");
    std::string made(size, ' ');
    std::ranges::generate(made, [&] { return static_cast<char>(random.below(256)); });
    return made;
}

using offers = std::vector<const std::optional<result<receipt>>*>;

[[nodiscard]] offers offer_many(service_lab& here, std::uint64_t on, const std::string& text, int count) {
    offers all;
    for (; count > 0; --count) {
        all.push_back(&here.offer(node_id(on), text));
    }
    return all;
}

[[nodiscard]] std::size_t count_committed(service_lab& here, const offers& all) {
    const auto has_ended = [](const auto* each) {
        return each->has_value();
    };
    while (!std::ranges::all_of(all, has_ended)) {
        here.world.run_for(10ms);
    }
    return std::ranges::count_if(all, [](const auto* each) { return (*each)->is_ok(); });
}

void stop(service_lab& here, node_id id) {
    here.world.stop(here.machine(id));
    here.await([&] { return !here.machine(id).is_up(); }, 5s);
}

} // namespace

// --- Restarts.

BOOST_AUTO_TEST_CASE(diskless_nodes_can_be_restarted_in_turn_as_soon_as_the_previous_one_serves_reads) {
    for (std::uint64_t seed = 1; seed <= 50; ++seed) {
        service_lab here({.has_disks = false, .seed = seed, .latency = 2ms});
        here.write(1, "tea", 5);
        for (const node_id id : {3, 2, 1}) {
            stop(here, id);
            here.restart(id);
            BOOST_CHECK_NO_THROW(here.await(id, or_throw(here.group(id).catch_up())));
        }
        BOOST_TEST(here.has_converged(), "seed " << seed);
    }
}

BOOST_AUTO_TEST_CASE(a_node_can_be_stopped_at_any_moment_of_its_start) {
    service_lab here({.snapshot_after = 20});
    here.write(1, std::string(20'000, 'x'), 50);
    for (net::nanoseconds delay = 0us; delay < 30ms; delay += delay / 8 + 20us) {
        stop(here, 3);
        here.write(1, "tea");
        here.world.start(here.machine(3));
        here.world.run_for(delay);
    }
    BOOST_TEST(here.has_converged());
    BOOST_TEST(here.machine(3).failure() == "");
    BOOST_TEST(!here[3].has_event("damaged"));
}

BOOST_AUTO_TEST_CASE(many_groups_all_have_leaders_after_their_nodes_were_killed_in_turn) {
    constexpr std::size_t groups = 50;
    for (const bool has_disks : {true, false}) {
        service_lab here({.has_disks = has_disks, .groups = groups});
        for (std::size_t which = 1; which < groups; ++which) {
            here.bootstrap(which);
        }
        for (const node_id id : {1, 2, 3}) {
            here.world.run_for(3s);
            here.restart(id);
        }
        here.world.run_for(3s);
        for (std::size_t which = 0; which < groups; ++which) {
            BOOST_TEST(here.await(3, here.group(3, which).propose(bytes_of("tea"), 50ms)).is_ok());
        }
    }
}

// --- Members.

BOOST_AUTO_TEST_CASE(a_group_can_shrink_to_one_node_and_grow_again) {
    for (const bool has_disks : {true, false}) {
        service_lab here({.has_disks = has_disks, .snapshot_after = 20});
        for (const node_id kept : {1, 3, 2}) {
            const std::array gone{node_id(kept % 3 + 1), node_id((kept + 1) % 3 + 1)};
            for (const node_id id : gone) {
                here.await(id, here.group(id).remove_member(id));
                here.kill(id);
            }
            here.world.run_for(1s);
            here.write(kept, "tea", 50);
            for (const node_id id : gone) {
                here.restart(id);
                here.await(kept, here.group(kept).add_member(id));
            }
            BOOST_TEST_REQUIRE(here.has_converged());
        }
    }
}

BOOST_AUTO_TEST_CASE(in_a_group_of_two_a_node_can_be_switched_off_as_soon_as_it_has_been_removed) {
    for (std::uint64_t seed = 1; seed <= 10; ++seed) {
        for (const node_id gone : {1, 2}) {
            for (const node_id asked : {1, 2}) {
                service_lab here({.nodes = 2, .seed = seed});
                here.await(asked, here.group(asked).remove_member(gone));
                here.world.lose_power(here.machine(gone));
                here.world.run_for(1s);
                const result<receipt> added = here.propose(node_id(3 - gone), "tea");
                BOOST_TEST(added.is_ok(), seed << " " << gone << " " << asked << added.reason);
            }
        }
    }
}

BOOST_AUTO_TEST_CASE(a_node_that_was_removed_while_it_was_down_disturbs_nobody_and_can_be_added_again) {
    service_lab here({.snapshot_after = 20});
    here.kill(3);
    here.await(1, here.group(1).remove_member(3));
    here.write(1, "tea", 50);
    here.world.run_for(1s); // the leader gives up telling node 3 of its removal
    const term before = here.status(1).term;
    here.restart(3);
    here.world.run_for(10s);
    BOOST_TEST(here.status(1).term.value == before.value);
    const result<receipt> refused = here.propose(3, "milk");
    BOOST_TEST((refused.outcome == outcome::rejected));
    BOOST_TEST(mentions(refused.reason, "not a member"), refused.reason);
    here.await(1, here.group(1).add_member(3));
    BOOST_TEST(here.has_converged());
}

BOOST_AUTO_TEST_CASE(any_node_can_be_restarted_while_a_member_is_added) {
    for (const node_id victim : {1, 2, 3}) {
        for (net::nanoseconds delay = 0us; delay < 5ms; delay += 250us) {
            BOOST_TEST_INFO_SCOPE("node " << victim << " after " << delay.count());
            service_lab here({.snapshot_after = 20});
            here.await(1, here.group(1).remove_member(3));
            here.write(1, "tea", 30);
            here.machine(1).here().spawn(here.group(1).add_member(3));
            here.world.run_for(delay);
            here.restart(victim, victim == 3 ? std::optional(disk_image()) : std::nullopt);
            here.world.run_for(2s);
            here.await(2, here.group(2).add_member(3));
            BOOST_TEST(here.has_converged());
        }
    }
}

BOOST_AUTO_TEST_CASE(a_directory_can_be_used_under_another_node_id) {
    service_lab here({.snapshot_after = 20});
    here.write(1, "tea", 30);
    here[3].options.id = 4;
    here.restart(3);
    here.world.run_for(5s);
    BOOST_TEST(mentions(here.propose(3, "milk").reason, "not a member"));
    here.await(1, here.group(1).add_member(4));
    here.await(1, here.group(1).remove_member(3));
    here.write(3, "honey");
    BOOST_TEST(here.has_converged());
}

BOOST_AUTO_TEST_CASE(a_start_under_a_wrong_node_id_can_be_undone) {
    for (const std::uint64_t nodes : {1, 3}) {
        service_lab here({.nodes = nodes});
        here.write(1, "tea", 3);
        for (const node_id id : {7, 1}) {
            here[1].options.id = id;
            here.restart(1);
            here.world.run_for(6s);
        }
        here.write(1, "honey");
        BOOST_TEST(here.has_converged());
    }
}

// --- New groups.

BOOST_AUTO_TEST_CASE(a_new_group_is_not_overwritten_by_a_snapshot_of_the_old_one) {
    service_lab here({.nodes = 5, .snapshot_after = 20});
    here.await(1, here.group(1).transfer(5));
    here.write(1, "tea");
    here.write(5, "old", 100);
    // Nodes 3 to 5 cannot be reached, so an operator creates a new group on nodes 1 and 2.
    here.partition({1, 2});
    here.restart(1, disk_image());
    here.restart(2, disk_image());
    here.await(1, here.group(1).force_bootstrap());
    here.await(1, here.group(1).add_member(2));
    here.write(1, "new");
    here.heal();
    here.world.run_for(30s);
    here.world.reset_connection(here.machine(5), here.machine(2));
    here.world.run_for(10s);
    BOOST_TEST((here.state(2).all() == texts{"new"}));
    BOOST_TEST(here.propose(1, "milk").is_ok());
}

// --- Slow links and disks.

BOOST_AUTO_TEST_CASE(many_small_commands_on_a_slow_link_do_not_depose_the_leader) {
    service_lab here({.bytes_per_second = 1'000'000});
    BOOST_TEST(count_committed(here, offer_many(here, 1, noise(1000), 2000)) == 2000U);
    BOOST_TEST(here.status(1).term.value == 1U);
}

BOOST_AUTO_TEST_CASE(a_burst_of_commands_on_a_follower_does_not_depose_the_leader) {
    service_lab here({.bytes_per_second = 12'500'000});
    here.kill(3);
    // The link needs 0.4 s to carry all commands.
    BOOST_TEST(count_committed(here, offer_many(here, 2, noise(100'000), 50)) == 50U);
    BOOST_TEST(here.status(1).term.value == 1U);
}

BOOST_AUTO_TEST_CASE(commands_that_wait_for_a_busy_link_are_not_sent_again) {
    service_lab here({.bytes_per_second = 12'500'000});
    BOOST_TEST(count_committed(here, offer_many(here, 2, noise(100'000), 150)) == 150U);
    BOOST_TEST(here.status(1).last.value < 175U);
}

BOOST_AUTO_TEST_CASE(a_group_with_distant_members_elects_a_leader) {
    service_lab here({.is_bootstrapped = false, .latency = 75ms});
    here.world.run_for(3s);
    here.bootstrap();
    here.write(2, "tea", 5);
    here.kill(1);
    BOOST_TEST((here.time_of([&] { here.write(2, "milk"); }) < 2s));
}

BOOST_AUTO_TEST_CASE(a_group_with_slow_disks_elects_a_leader) {
    service_lab here;
    for (const node_id id : {1, 2, 3}) {
        here.world.change_disk(here.machine(id), {.sync = 250ms});
    }
    here.write(2, "tea", 5);
    here.kill(1);
    here.world.run_for(30s);
    const result<receipt> added = here.propose(2, "milk");
    BOOST_TEST(added.is_ok(), added.reason);
}

BOOST_AUTO_TEST_CASE(a_member_needed_for_the_majority_gets_a_snapshot_over_a_slow_link) {
    service_lab here({.snapshot_after = 20, .bytes_per_second = 1'000'000});
    here.world.isolate(here.machine(3));
    here.write(1, noise(50'000), 100);
    here.world.run_for(25s);
    here.kill(2);
    here.world.rejoin(here.machine(3));
    BOOST_TEST(here.world.run_until([&] { return here.state(3).list.size() == 100; }, 30s));
}

BOOST_AUTO_TEST_CASE(one_snapshot_is_enough_for_a_member_to_catch_up_under_steady_writes) {
    service_lab here({.snapshot_after = 20,
                      .adjust =
                          [](service_options& options) {
                              options.group.append_bytes_max = options.group.in_flight_bytes_max = 50'000;
                          },
                      .bytes_per_second = 1'500'000});
    const std::string text = noise(10'000);
    here.kill(3);
    here.world.run_for(1s);
    here.write(1, text, 100);
    here.restart(3);
    // The commands use two thirds of the link's bandwidth.
    offers all;
    while (all.size() < 1000) {
        all.push_back(&here.offer(1, text));
        here.world.run_for(10ms);
    }
    BOOST_TEST(count_committed(here, all) == all.size());
    BOOST_TEST(here.status(3).counters.snapshots_installed == 1U);
    BOOST_TEST(here.status(3).applied.value + 10 > here.status(1).applied.value);
}

BOOST_AUTO_TEST_CASE(thousands_of_waiting_proposals_are_applied_once_across_a_change_of_leader) {
    service_lab here({.snapshot_after = 1000});
    offers all;
    for (int number = 0; number < 5000; ++number) {
        all.push_back(&here.offer(2 + number % 2, std::to_string(number)));
    }
    here.await([&] { return here.state(2).list.size() > 0; }, 1s);
    here.kill(1);
    BOOST_TEST(count_committed(here, all) == all.size());
    here.await(2, or_throw(here.group(2).catch_up()));
    BOOST_TEST(here.state(2).list.size() == all.size());
}

BOOST_AUTO_TEST_CASE(a_group_whose_disks_were_all_full_goes_on_when_there_is_space) {
    for (const bool is_restarted : {false, true}) {
        service_lab here({.snapshot_after = 50});
        for (const node_id id : {1, 2, 3}) {
            here.world.change_disk(here.machine(id), {.capacity_bytes = 400'000});
        }
        const std::string text = noise(2000);
        result<receipt> last = here.propose(2, text);
        for (; last.is_ok(); last = here.propose(2, text)) {
            here.written.push_back(text);
        }
        here.await(2, or_throw(here.group(2).catch_up()));
        for (const node_id id : {1, 2, 3}) {
            if (is_restarted) {
                here.kill(id);
                here.world.start(here.machine(id));
            }
        }
        here.world.run_for(10s);
        for (const node_id id : {1, 2, 3}) {
            here.world.change_disk(here.machine(id), {});
        }
        here.world.run_for(5s);
        if (here.await(2, here.group(2).resolve(last.value.id)).is_ok()) {
            here.written.push_back(text);
        }
        here.write(3, "tea");
        BOOST_TEST(here.has_converged());
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
