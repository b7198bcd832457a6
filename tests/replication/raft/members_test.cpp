// Changes of members and leaders in Raft groups. The tests run complete nodes with simulated networks and disks.
#include <phoenix/replication/error.hpp>

#include "service_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_members)

namespace {

[[nodiscard]] bool has_event(const group_status& in, std::string_view text) {
    return std::ranges::any_of(in.events, [&](const group_event& each) { return mentions(each.text, text); });
}

/// Waits until node 2 knows why the current leader was elected, and returns the reason.
[[nodiscard]] std::string_view last_cause(service_lab& here) {
    here.write(2, "tea");
    const std::vector<group_event> events = here.status(2).events;
    const auto last =
        std::find_if(events.rbegin(), events.rend(), [](const group_event& each) { return each.cause; });
    return to_string(*last->cause);
}

} // namespace

// --- Bootstrapping.

BOOST_AUTO_TEST_CASE(a_group_can_be_founded_while_the_service_starts_but_only_once) {
    service_lab here({.nodes = 2, .is_bootstrapped = false});
    BOOST_TEST(mentions(here.propose(1, "tea").reason, "not bootstrapped yet"));
    here.kill(1);
    here.world.start(here.machine(1));
    here.await([&] { return here[1].is_running(); }, 1s);
    BOOST_TEST(!here.has_started(1));
    here.bootstrap();
    here.write(1, "tea");
    for (const node_id id : {1, 2}) {
        BOOST_TEST((here.failure_of(id, here.group(id).bootstrap()).code() == errc::invalid_request));
    }
}

BOOST_AUTO_TEST_CASE(groups_that_were_founded_twice_never_mix) {
    service_lab here({.nodes = 2, .is_bootstrapped = false});
    for (const node_id id : {1, 2}) {
        here.await(id, here.group(id).force_bootstrap());
        BOOST_TEST(here.propose(id, std::to_string(id)).is_ok());
    }
    BOOST_TEST((here.failure_of(1, here.group(1).add_member(2)).code() == errc::unavailable));
    BOOST_TEST(here[2].has_event("was bootstrapped twice"));
    BOOST_TEST(here.state(2).all() == texts{"2"});
    BOOST_TEST(here.propose(1, "tea").is_ok());
}

BOOST_AUTO_TEST_CASE(a_node_gives_up_its_group_for_the_preferred_one_and_keeps_its_other_groups) {
    service_lab here({.nodes = 2, .is_bootstrapped = false, .groups = 2, .snapshot_after = 10});
    here.bootstrap(1);
    BOOST_TEST(here.await(2, here.group(2, 1).propose(bytes_of("kept"))).is_ok());
    for (const node_id id : {1, 2}) {
        here.await(id, here.group(id).force_bootstrap());
    }
    here.write(2, "milk", 30);
    here.written.clear();
    here.write(1, "tea");

    here.group(2).prefer_cluster_id(here.status(1).members.cluster_id);
    here.await(1, here.group(1).add_member(2));
    BOOST_TEST(here.has_converged());
    here.kill(1);
    here.restart(2);
    BOOST_TEST(here.status(2).members.voters.size() == 2U);
    here.restart(1);
    BOOST_TEST(here.has_converged());
    BOOST_TEST(here.await(2, here.group(2, 1).propose(bytes_of("added"))).is_ok());
    BOOST_TEST(here.state(2, 1).all() == (texts{"kept", "added"}));
    BOOST_TEST(!here[2].has_event("cannot be trusted"));
}

BOOST_AUTO_TEST_CASE(a_crash_during_a_discard_leaves_all_of_the_group_or_nothing) {
    std::set<std::size_t> sizes;
    bool has_finished = false;
    for (net::nanoseconds delay = 0ms; !has_finished; delay += 500us) {
        service_lab here({.nodes = 1, .groups = 2, .snapshot_after = 10});
        here.bootstrap(1);
        BOOST_TEST(here.await(1, here.group(1, 1).propose(bytes_of("kept"))).is_ok());
        here.write(1, "tea", 15);
        here.machine(1).here().spawn(here.group(1).discard());
        here.world.run_for(delay);
        has_finished = here.status(1).is_running && here.status(1).members.voters.empty();
        here.world.lose_power(here.machine(1));
        here.restart(1);
        here.world.run_for(1s);
        sizes.insert(here.state(1).all().size());
        BOOST_TEST(here.status(1).members.voters.empty() == here.state(1).all().empty());
        BOOST_TEST(here.state(1, 1).all() == texts{"kept"});
        BOOST_TEST_REQUIRE((delay < 200ms));
    }
    BOOST_TEST(sizes == (std::set<std::size_t>{0, 15}));
}

// --- Changes.

BOOST_AUTO_TEST_CASE(any_member_can_change_the_members_and_the_leader) {
    service_lab here;
    here.await(2, here.group(2).remove_member(3));
    BOOST_TEST(here.status(1).members.voters.size() == 2U);
    here.await(2, here.group(2).add_member(3));
    here.await(2, here.group(2).transfer(3));
    BOOST_TEST(here.status(3).is_leader());
    BOOST_TEST(has_event(here.status(1), "node 3 was removed"));
    BOOST_TEST(here[1].has_event("node 3 is a voter"));
}

BOOST_AUTO_TEST_CASE(a_member_that_removes_itself_refuses_requests_and_the_others_go_on) {
    for (const node_id gone : {1, 3}) {
        service_lab here;
        const texts& seen = here.watch(gone);
        here.await(gone, here.group(gone).remove_member(gone));
        BOOST_TEST((here.time_of([&] { here.write(2, "tea"); }) < 50ms));
        const result<receipt> refused = here.propose(gone, "milk");
        BOOST_TEST((refused.outcome == outcome::rejected));
        BOOST_TEST(mentions(refused.reason, "not a member"), refused.reason);
        BOOST_TEST((seen.size() == 1 && mentions(seen.back(), "not a member")));
    }
}

BOOST_AUTO_TEST_CASE(a_member_that_removes_itself_learns_of_its_success_even_if_it_is_paused_meanwhile) {
    service_lab here;
    here.world.stall_disk(here.machine(2), 600ms);
    here.world.after(50ms, [&] { here.world.pause(here.machine(3), 1s); });
    here.await(3, here.group(3).remove_member(3));
    BOOST_TEST(here.status(1).members.voters.size() == 2U);
}

BOOST_AUTO_TEST_CASE(a_member_that_removes_itself_learns_of_its_success_from_the_next_leader) {
    for (const member_kind kind : {member_kind::voter, member_kind::learner}) {
        service_lab here({.nodes = 4});
        here.await(4, here.group(4).add_member(4, kind));
        // The change waits for the disks, until its leader can no longer reach node 4.
        here.world.stall_disk(here.machine(2), 100ms);
        here.world.stall_disk(here.machine(3), 100ms);
        here.world.after(50ms, [&] { here.world.cut(here.machine(1), here.machine(4)); });
        here.world.after(150ms, [&] { here.kill(1); });
        here.await(4, here.group(4).remove_member(4));
        BOOST_TEST(here.status(4).members.all().size() == 3U);
        here.world.run_for(1s);
        BOOST_TEST(here.status(here.leader()).followers.size() == 2U);
    }
}

BOOST_AUTO_TEST_CASE(changes_that_would_stop_the_group_are_refused) {
    service_lab here;
    here.kill(3);
    here.world.run_for(1s);
    const std::system_error refused = here.failure_of(2, here.group(2).remove_member(2));
    BOOST_TEST(mentions(refused.what(), "majority of the remaining voters"), refused.what());
    here.await(2, here.group(2).remove_member(3));
    here.await(1, here.group(1).remove_member(2));
    BOOST_TEST((here.failure_of(1, here.group(1).remove_member(1)).code() == errc::invalid_request));
    BOOST_TEST((here.failure_of(1, here.group(1).transfer(2)).code() == errc::invalid_request));
    BOOST_TEST(mentions(here.failure_of(1, here.group(1).add_member(9)).what(), "node 9 is not linked"));
    here.write(1, "tea");
}

BOOST_AUTO_TEST_CASE(a_change_of_members_is_refused_if_the_new_majority_needs_a_frozen_member) {
    service_lab here;
    here.world.run_for(5s);
    here.world.pause(here.machine(3), 10s);
    BOOST_TEST((here.failure_of(1, here.group(1).remove_member(2)).code() == errc::invalid_request));
    here.write(1, "tea");
}

BOOST_AUTO_TEST_CASE(a_learner_serves_clients_but_does_not_count_for_a_majority) {
    service_lab here;
    here.await(1, here.group(1).add_member(3, member_kind::learner));
    here.restart(3, disk_image());
    here.world.run_for(5s);
    here.write(3, "tea");
    BOOST_TEST(!here.status(3).members.is_voter(here.status(3).self));
    here.kill(2);
    BOOST_TEST(!here.propose(1, "milk").is_ok());
    here.world.run_for(1s);
    BOOST_TEST(
        mentions(here.failure_of(3, or_throw(here.group(3).catch_up(1s))).what(), "no answer from node 2"));
}

/// A removed node that is added again under the same id must get the complete log, with or without its old disk.
BOOST_AUTO_TEST_CASE(trap_rejoin_same_id) {
    for (const bool has_empty_disk : {false, true}) {
        service_lab here({.snapshot_after = 20});
        here.await(1, here.group(1).remove_member(3));
        here.restart(3, has_empty_disk ? std::optional(disk_image()) : std::nullopt);
        here.write(1, "milk");
        here.await(1, here.group(1).add_member(3));
        // With node 2 down, commits depend on the acknowledgements of node 3, so its log must be complete.
        here.kill(2);
        here.write(1, "honey");
        here.kill(1);
        here.restart(2);
        here.world.run_for(1s);
        here.write(2, "bread");
        here.restart(1);
        BOOST_TEST(here.has_converged());
    }
}

// --- Leaders.

BOOST_AUTO_TEST_CASE(all_members_learn_the_reason_for_a_change_of_leader) {
    service_lab here;
    here.await(1, here.group(1).transfer(3));
    BOOST_TEST(last_cause(here) == to_string(election_cause::requested));
    here.await(1, here.group(1).add_member(1, member_kind::voter, 5));
    here.world.run_for(3s);
    BOOST_TEST(here.leader() == 1U);
    BOOST_TEST(last_cause(here) == to_string(election_cause::priority));
    here.world.pause(here.machine(1), 2s);
    BOOST_TEST(last_cause(here) == to_string(election_cause::leader_silent));
    here.world.run_for(5s);
    here.kill(1);
    BOOST_TEST(last_cause(here) == to_string(election_cause::connection_lost));
    BOOST_TEST(here[2].has_event("because the connection to the previous leader was lost"));
    BOOST_TEST(here[2].has_event(R"("event":"raft_leader_elected","fields":{"node":2,"group":)"));
    BOOST_TEST(
        here[2].has_event(R"("leader":1,"reason":"it has a higher priority than the previous leader")"));
}

BOOST_AUTO_TEST_CASE(a_leader_that_is_stopped_hands_over_without_a_pause) {
    for (const net::nanoseconds idle : {0s, 5s}) {
        service_lab here({.latency = 2ms});
        here.write(2, "tea");
        here.world.run_for(idle);
        here.world.stop(here.machine(1));
        BOOST_TEST((here.time_of([&] { here.write(2, "milk"); }) < 100ms));
        here.world.run_for(10ms);
        BOOST_TEST(last_cause(here) == to_string(election_cause::leader_stopping));
    }
}

BOOST_AUTO_TEST_CASE(a_leader_that_cannot_apply_commands_hands_over_and_is_no_longer_preferred) {
    service_lab here;
    here.await(1, here.group(1).add_member(1, member_kind::voter, 5));
    here.state(1).is_broken = true;
    here.write(2, "milk");
    here.world.run_for(10ms);
    BOOST_TEST(last_cause(here) == to_string(election_cause::leader_unfit));
    for (int round = 0; round < 200; ++round) {
        BOOST_TEST_REQUIRE((here.time_of([&] { here.write(2, "honey"); }) < 50ms));
        here.world.run_for(100ms);
    }
}

BOOST_AUTO_TEST_CASE(trap_stalled_disk_leader) {
    service_lab here;
    here.world.stall_disk(here.machine(1), 20s);
    here.write(2, "milk");
    BOOST_TEST(here.world.run_until([&] { return here.status(2).is_leader() || here.status(3).is_leader(); },
                                    1500ms));
    BOOST_TEST(last_cause(here) == to_string(election_cause::disk_stalled));
}

// --- Lost members.

BOOST_AUTO_TEST_CASE(trap_lost_disk_votes) {
    service_lab here;
    // Node 3 is behind. Then node 1 fails, and node 2 loses its directory.
    here.kill(3);
    here.write(1, "milk");
    here.kill(1);
    here.restart(2, disk_image());
    here.restart(3);
    here.world.run_for(10s);
    BOOST_TEST(here.leader() == 0U);
    // With its new disk, node 2 is a new member. It automatically replaces the old member, and the group reports this.
    here.restart(1);
    BOOST_TEST(here.has_converged());
    BOOST_TEST(here[1].has_event("node 2 has a new data directory"));
    BOOST_TEST(has_event(here.status(3), "node 2 has a new data directory"));
}

BOOST_AUTO_TEST_CASE(a_survivor_goes_on_alone_only_if_the_majority_is_lost) {
    service_lab here;
    here.write(1, "tea");
    here.world.run_for(6s);
    BOOST_CHECK_EXCEPTION(here.group(1).recover(), std::system_error, [](const auto& e) {
        return mentions(e.what(), "a majority of the members is linked");
    });
    // Nodes 2 and 3 return with empty disks, so they are linked again, but are not the old members.
    here.kill(3);
    here.restart(2, disk_image());
    here.restart(3, disk_image());
    here.world.run_for(8s);
    here.group(1).recover();
    here.write(1, "milk");
    for (const node_id id : {2, 3}) {
        here.await(1, here.group(1).add_member(id));
    }
    here.write(3, "honey");
    BOOST_TEST(here.has_converged());
}

BOOST_AUTO_TEST_CASE(a_recovered_group_with_a_long_history_takes_new_members) {
    for (const std::uint64_t snapshot_after : {0, 20}) {
        service_lab here({.snapshot_after = snapshot_after});
        here.write(1, std::string(20'000, 'x'), 30);
        here.kill(3);
        here.restart(2, disk_image());
        here.restart(3, disk_image());
        here.world.run_for(6s);
        here.group(1).recover();
        for (const node_id id : {2, 3}) {
            here.await(1, here.group(1).add_member(id));
        }
        BOOST_TEST(here.has_converged());
    }
}

BOOST_AUTO_TEST_CASE(former_members_that_return_do_not_overwrite_a_recovered_group) {
    service_lab here({.snapshot_after = 20});
    here.write(1, "tea");
    here.world.isolate(here.machine(1));
    for (int number = 0; number < 100; ++number) {
        BOOST_TEST(here.propose(2, "milk").is_ok());
    }
    here.world.run_for(30s);
    here.group(1).recover();
    here.write(1, "honey");
    // The former members return. Each restart of node 1 leaves the recovered group without a leader for a while.
    here.world.rejoin(here.machine(1));
    for (int round = 0; round < 5; ++round) {
        here.restart(1);
        here.world.run_for(3s);
    }
    BOOST_TEST(here.state(1).all() == here.written);
}

BOOST_AUTO_TEST_CASE(a_group_whose_directories_were_all_copied_can_be_recovered) {
    service_lab here({.nodes = 1});
    here.write(1, "tea");
    // A copied directory is recognized by an inode number. Simulated files have none, so remove the disk id instead.
    disk_image copy = here.copy_disk(1);
    copy.erase("disk");
    here.restart(1, copy);
    here.world.run_for(6s);
    BOOST_TEST(here.leader() == 0U);
    here.group(1).recover();
    here.write(1, "milk");
    BOOST_TEST(here.has_converged());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
