#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/testing.hpp>

#include "../raft/frame_forger.hpp"
#include "cluster/list_rules.hpp"
#include "member_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <array>
#include <csignal>
#include <optional>
#include <string>
#include <system_error>

namespace phoenix::replication::listed {

BOOST_AUTO_TEST_SUITE(member_service_test)

BOOST_AUTO_TEST_CASE(a_newcomer_needs_only_the_address_of_any_member) {
    lab here;
    here.bootstrap({disk, memory});
    put(here[1], "old");

    const test_node& fourth = here.add_host(disk, &here[3]);
    const test_node& fifth = here.add_host(disk, &fourth);

    BOOST_TEST(here.await(fifth, list_of(fifth).until_joined()).is_ok());
    BOOST_TEST(!fifth->is_loading());
    BOOST_TEST(holds(fifth, "old"));
    for (const test_node& each : here.nodes()) {
        BOOST_TEST(listed_by(each) == (ids{1, 2, 3, 4, 5}));
        BOOST_TEST(each.links() == 4U);
    }
    BOOST_TEST(list_of(here[1]).status().voters == (ids{1, 2, 4}));
}

BOOST_AUTO_TEST_CASE(a_newcomer_keeps_its_own_data_however_long_it_waits_to_join) {
    lab here;
    here.bootstrap({memory});
    test_node& third = here.add_host(disk_with_data);
    put(third, "early");
    here.world.run_for(2s);

    // While node 1 is away, node 3 cannot join. It still tells node 2 that its first process has ended.
    here.partition({1});
    third.options.peers = {here[2].address()};
    here.restart_at_once(third);
    here.world.run_for(20s);
    BOOST_TEST_REQUIRE(listed_by(third) == (ids{1, 2}));
    BOOST_TEST(!has_logged(third, "data_outdated"));

    here.heal();
    here.world.run_for(20s);
    BOOST_TEST(listed_by(here[1]) == (ids{1, 2, 3}));
    BOOST_TEST(holds(here[1], "early"));
}

BOOST_AUTO_TEST_CASE(outdated_lists_do_not_pile_up_in_memory) {
    lab here;
    here.bootstrap({disk, disk});
    for (int round = 0; round < 40; ++round) {
        const test_node& guest = here.add_host(memory, &here[1]);
        BOOST_REQUIRE(here.await(guest, list_of(guest).until_joined()).is_ok());
        BOOST_REQUIRE(here.await(guest, list_of(guest).leave()).is_ok());
    }
    here.restart(here[2]);
    here.world.run_for(3s);
    for (std::size_t number = 1; number <= 3; ++number) {
        BOOST_TEST(listed_by(here[number]) == (ids{1, 2, 3}));
        BOOST_TEST(here[number]->status().memory.auxiliary.raft_logs < 144U * 1024);
    }
}

BOOST_AUTO_TEST_CASE(while_a_member_is_down_a_newcomer_serves_but_does_not_count) {
    lab here;
    here.bootstrap({disk, disk, memory});
    put(here[1], "early");
    here.world.kill(here.machine(2));

    const test_node& newcomer = here.add_host(memory, &here[4]);
    BOOST_TEST(
        is_outcome(here.await(newcomer, list_of(newcomer).until_joined(20s)), unknown, "no link to node 2"));
    BOOST_TEST((holds(newcomer, "early") && !newcomer->is_loading()));
    BOOST_TEST(has_logged(newcomer, "joining_delayed"));
    BOOST_TEST(newcomer.has_said("no link to node 2: start or remove that member"));
    const auto read = here.await(newcomer, newcomer->read_barrier(consistency_level::majority));
    BOOST_TEST(to_string(read.value) == "acknowledged by 1, 3, 4; missing 2");

    here.world.start(here.machine(2));
    here.world.run_for(8s);
    BOOST_TEST(listed_by(newcomer) == (ids{1, 2, 3, 4, 5}));
}

BOOST_AUTO_TEST_CASE(a_newcomer_reaches_the_leader_through_a_relay) {
    lab here;
    here.bootstrap({memory});
    testing::cut(*here[1], 3);
    const test_node& newcomer = here.add_host(memory, &here[2]);
    here.world.run_for(30s);
    BOOST_TEST(listed_by(newcomer) == (ids{1, 2, 3}));
}

BOOST_AUTO_TEST_CASE(only_a_node_that_the_option_members_names_is_added) {
    lab here;
    here.common.members = {1, 2};
    test_node& first = here.add_host(disk_with_data);
    here.add_host(disk_with_data, &first);
    here.common.members = {};
    const test_node& third = here.add_host(memory, &first);
    here.world.run_for(15s);
    BOOST_TEST(listed_by(third) == (ids{1, 2}));

    // Editing the option adds the node, and removes nobody.
    for (const node_id id : {1, 2}) {
        here[id].options.members = {id, 3};
        here.restart(here[id]);
        here.world.run_for(10s);
    }
    BOOST_TEST(listed_by(third) == (ids{1, 2, 3}));
}

BOOST_AUTO_TEST_CASE(a_newcomer_keeps_loading_while_its_only_peer_is_down) {
    lab here;
    here.bootstrap({disk, disk});
    put(here[1], "old");
    here.world.run_for(1s);
    here.world.kill(here.machine(1));
    const test_node& newcomer = here.add_host(disk, &here[1]);
    here.world.run_for(15s);
    BOOST_TEST(newcomer->is_loading());

    here.world.start(here.machine(1));
    BOOST_TEST(here.world.run_until([&] { return !newcomer->is_loading(); }, 30s));
    BOOST_TEST(holds(newcomer, "old"));
}

BOOST_AUTO_TEST_CASE(newcomers_that_reach_only_each_other_keep_loading) {
    lab here;
    here.bootstrap({memory});
    put(here[1], "old");
    here.world.kill(here.machine(2));
    const test_node& third = here.add_host(disk, &here[2]);
    const test_node& fourth = here.add_host(memory, &here[2]);
    fourth->admin().dial(third.address());
    put(fourth, "early");
    here.world.run_for(15s);
    BOOST_TEST(holds(third, "early"));
    BOOST_TEST(third->is_loading());
    BOOST_TEST(fourth->is_loading());

    here.world.start(here.machine(2));
    BOOST_TEST(here.world.run_until([&] { return !fourth->is_loading(); }, 30s));
    BOOST_TEST(holds(fourth, "old"));
}

BOOST_AUTO_TEST_CASE(a_new_cluster_opens_once_all_nodes_stop_dialling_the_missing_peer) {
    lab here;
    const test_node& gone = here.add_host(memory);
    here.world.kill(gone.machine());
    const test_node& first = here.add_host(memory, &gone);
    const test_node& second = here.add_host(memory, &gone);
    second->admin().dial(first.address());
    here.world.run_for(15s);
    BOOST_TEST((first->is_loading() && second->is_loading()));
    BOOST_TEST(has_logged(second, "loading_blocked"));

    second->admin().stop_dialling(gone.address());
    here.world.run_for(15s);
    BOOST_TEST((first->is_loading() && second->is_loading()));
    first->admin().stop_dialling(gone.address());
    BOOST_TEST(here.world.run_until([&] { return !first->is_loading() && !second->is_loading(); }, 5s));
}

BOOST_AUTO_TEST_CASE(without_a_list_nodes_that_have_earlier_data_open_although_a_peer_is_down) {
    lab here;
    const test_node& first = here.add_host(memory);
    const test_node& second = here.add_host(memory, &first);
    put(first, "old");
    here.world.run_for(1s);
    here.world.kill(first.machine());
    const test_node& third = here.add_host(memory, &first);
    third->admin().dial(second.address());
    here.await([&] { return holds(third, "old"); }, 1s);
    here.world.kill(second.machine());
    here.world.run_for(11s);
    BOOST_TEST(!third->is_loading());
}

BOOST_AUTO_TEST_CASE(one_refusal_does_not_keep_a_restarted_majority_loading) {
    lab here;
    const test_node& stranger = here.add_host(disk);
    BOOST_REQUIRE(here.await(stranger, list_of(stranger).bootstrap()).is_ok());
    test_node& first = here.add_host(no_service);
    test_node& second = here.add_host(no_service, &first);
    for (test_node* const each : {&first, &second}) {
        each->options.directory = "/";
        here.restart(*each);
    }
    here.world.run_for(4s);
    put(first, "old");
    here.world.run_for(4s);
    for (test_node* const each : {&first, &second}) {
        each->options.peers.push_back(stranger.address());
        here.world.kill(each->machine());
    }
    here.world.run_for(10ms);
    here.world.start(first.machine());
    here.world.run_for(15s);
    BOOST_TEST(first->is_loading());

    here.world.start(second.machine());
    BOOST_TEST(here.world.run_until([&] { return !first->is_loading(); }, 30s));
    BOOST_TEST(holds(first, "old"));
}

BOOST_AUTO_TEST_CASE(two_nodes_without_disks_survive_being_restarted_in_turn) {
    lab here;
    here.add_host(no_service).options.peers = {here.address_of(2)};
    here.add_host(no_service, &here[1]);
    put(here[1], "first");
    for (std::size_t round = 0; round < 100; ++round) {
        test_node& restarted = here[1 + round % 2];
        here.restart(restarted, round % 3 == 0 ? net::sim::ending::stopped : net::sim::ending::killed);
        here.await([&] { return restarted.is_running() && !restarted->is_loading(); });
        BOOST_TEST_REQUIRE(holds(restarted, "first"));
        BOOST_TEST_REQUIRE(
            here.await(restarted, restarted->write_barrier(consistency_level::majority)).is_ok());
        here.world.run_for(round % 5 * 200ms);
    }
    // The list can still change.
    const test_node& third = here.add_host(no_service, &here[1]);
    BOOST_TEST(here.await(third, list_of(third).until_joined()).is_ok());
}

BOOST_AUTO_TEST_CASE(only_one_list_is_founded_if_all_nodes_try_at_once) {
    lab here;
    here.common.bootstrap_delay = 2s;
    here.add_host(memory);
    for (std::size_t id = 2; id <= 4; ++id) {
        const test_node& added = here.add_host(disk, &here[1]);
        for (std::size_t other = 2; other < id; ++other) {
            added->admin().dial(here[other].address());
        }
    }
    here.world.run_for(1s);
    BOOST_TEST(
        is_outcome(here.await(here[2], list_of(here[2]).remove(9)), rejected, "has never been a member"));
    std::array<std::optional<result<std::uint64_t>>, 3> found;
    for (std::size_t id = 2; id <= 4; ++id) {
        here.spawn(here[id], list_of(here[id]).bootstrap(), &found.at(id - 2));
    }
    here.world.run_for(3s);
    for (std::size_t id = 2; id <= 4; ++id) {
        BOOST_TEST(is_outcome(found.at(id - 2).value(), ok, ""));
        BOOST_TEST(list_of(here[id]).status().cluster_id == list_of(here[1]).status().cluster_id);
    }
    BOOST_TEST(list_of(here[4]).status().voters == (ids{2, 3, 4}));
}

BOOST_AUTO_TEST_CASE(a_node_that_waits_to_be_added_can_take_over_if_all_members_die) {
    lab here;
    here.bootstrap({memory});
    put(here[1], "early");
    here.world.kill(here.machine(2));
    const test_node& heir = here.add_host(disk, &here[1]);
    here.world.run_for(5s);
    here.world.kill(here.machine(1));
    here.world.run_for(1s);
    for (const node_id gone : {1, 2}) {
        BOOST_TEST(
            here.await(heir, list_of(heir).remove(gone, departure::with_loss, 10s, removal_mode::forced))
                .is_ok());
    }
    BOOST_TEST(listed_by(heir) == ids{3});
    BOOST_TEST(holds(heir, "early"));
}

BOOST_AUTO_TEST_CASE(a_lost_group_is_created_again_once_all_members_are_linked) {
    lab here;
    here.bootstrap({disk, disk});
    const std::uint64_t before = list_of(here[1]).status().number;
    for (const std::size_t id : {2, 3}) {
        here.world.kill(here.machine(id));
    }
    for (const std::size_t id : {2, 3}) {
        use_directory(here[id], "/second");
        here.world.start(here.machine(id));
        here.world.run_for(5s);
        BOOST_TEST((list_of(here[1]).status().number >= before + 1'000'000) == (id == 3));
    }
    BOOST_TEST(list_of(here[3]).status().voters == (ids{1, 2, 3}));
}

BOOST_AUTO_TEST_CASE(a_list_whose_file_is_lost_returns_from_the_log_of_its_group) {
    lab here;
    here.bootstrap({disk, disk});
    const std::uint64_t cluster = list_of(here[1]).status().cluster_id;
    for (test_node& each : here.nodes()) {
        each.options.peers = {here[1].address(), here[2].address(), here[3].address()};
        each.prepare = [&each] {
            return prepare_disk(each.options, true);
        };
        here.world.kill(each.machine());
    }
    use_directory(here[2], "/second");
    use_directory(here[3], "/second");
    here.start_machines();
    here.world.run_for(6s);

    BOOST_TEST(list_of(here[3]).status().cluster_id == cluster);
    BOOST_TEST(list_of(here[3]).status().voters == (ids{1, 2, 3}));
}

BOOST_AUTO_TEST_CASE(former_voters_vote_again_after_a_recovery) {
    lab here;
    here.bootstrap({disk, disk});
    here.world.run_for(2s);
    here.world.kill(here.machine(1));
    here.world.kill(here.machine(2));
    here.world.run_for(1s);
    BOOST_TEST(here.await(here[3], list_of(here[3]).recover()).is_ok());

    here.world.start(here.machine(1));
    here.world.start(here.machine(2));
    here.world.run_for(8s);
    here.world.kill(here.machine(3));
    here.world.run_for(1s);
    BOOST_TEST(here.await(here[1], list_of(here[1]).remove(3)).is_ok());
}

BOOST_AUTO_TEST_CASE(nodes_that_stop_together_do_not_wait_for_a_former_member) {
    lab here;
    here.bootstrap({disk, disk});
    put(here[1], "tea");
    BOOST_TEST(here.await(here[1], list_of(here[1]).leave()).is_ok());
    here.world.kill(here.machine(1));
    here.restart(here[3]); // it still dials node 1, but has never had an answer from that address
    here.world.run_for(5s);

    // Each node hears that the other is stopping before its own last write is acknowledged.
    for (const std::size_t id : {2, 3}) {
        put(here[id], "last");
        here.world.signal(here.machine(id), SIGTERM);
    }
    BOOST_TEST(
        here.world.run_until([&] { return !here.machine(2).is_up() && !here.machine(3).is_up(); }, 2s));
}

BOOST_AUTO_TEST_CASE(a_founder_with_an_emptied_disk_founds_no_second_list) {
    lab here;
    here.bootstrap({disk, disk});
    test_node& first = here[1];
    use_directory(first, "/second");
    first.options.peers = {here[2].address()};
    here.world.isolate(first.machine());
    here.restart(first);
    here.world.run_for(11s);
    BOOST_TEST(is_outcome(here.await(first, list_of(first).bootstrap()), unknown, "waits for 10.0.0.2"));

    here.world.rejoin(first.machine());
    here.world.run_for(10s);
    BOOST_TEST(here.await(first, list_of(first).bootstrap()).value == list_of(here[2]).status().number);
    BOOST_TEST(list_of(first).status().voters == (ids{1, 2, 3}));
}

BOOST_AUTO_TEST_CASE(a_founder_with_an_emptied_disk_and_no_peers_waits_until_the_members_have_dialled_it) {
    lab here;
    here.bootstrap({disk, disk});
    test_node& first = here[1];
    put(first, "old");
    here.world.run_for(1s);
    here.world.kill(first.machine());
    use_directory(first, "/second");
    first.options.bootstrap_delay = node_options().bootstrap_delay;
    here.world.run_for(8s);
    here.world.start(first.machine());
    here.await([&] { return first.is_running(); });
    BOOST_TEST_REQUIRE(first.links() == 0U);

    BOOST_TEST(here.await(first, list_of(first).bootstrap()).is_ok());
    BOOST_TEST(list_of(first).status().cluster_id == list_of(here[2]).status().cluster_id);
    here.world.run_for(5s);
    BOOST_TEST(holds(first, "old"));
}

BOOST_AUTO_TEST_CASE(nodes_of_separately_founded_lists_exchange_nothing) {
    lab here;
    here.bootstrap({memory});
    const test_node& other = here.add_host(disk);
    BOOST_TEST(here.await(other, list_of(other).bootstrap()).is_ok());

    put(other, "theirs");
    put(here[1], "ours");
    other->admin().dial(here[1].address());
    here.world.run_for(5s);
    BOOST_TEST((!holds(other, "ours") && !holds(here[1], "theirs")));
    BOOST_TEST((other.has_said("founded separately") && here[1].has_said("founded separately")));
    BOOST_TEST(other.links() == 0U);
    BOOST_TEST(listed_by(other) == ids{3});
    BOOST_TEST(listed_by(here[1]) == (ids{1, 2}));
}

BOOST_AUTO_TEST_CASE(voters_find_each_other_after_all_of_them_have_moved) {
    lab here;
    here.bootstrap({disk, disk, memory});
    for (const std::size_t id : {1, 2, 3}) {
        here.world.kill(here.machine(id));
    }
    for (const std::size_t id : {1, 2, 3}) {
        here[id].options.listen = net::endpoint::any_v4(7001);
        here[id].options.address = here[id].address();
        here[id].options.peers = {here[4].address()};
        here.restart(here[id]);
    }
    here.world.run_for(5s);

    for (const members_status::member& each : list_of(here[4]).status().members) {
        BOOST_TEST(each.address == here[each.node].address());
        BOOST_TEST(here[each.node].links() == 3U);
    }
}

BOOST_AUTO_TEST_CASE(a_node_gets_no_vote_while_the_list_that_removes_it_waits_for_the_disk) {
    lab here;
    here.bootstrap({memory});
    // The newcomer is cut off before its link to the leader opens, so it has no vote yet.
    here.world.pause(here.machine(1), 2s);
    const test_node& leaving = here.add_host(disk, &here[1]);
    here.await([&] { return listed_by(here[1]).size() == 3; });
    here.partition({3});
    here.world.run_for(30s);
    BOOST_TEST_REQUIRE(list_of(here[1]).status().members.back().can_vote);
    BOOST_TEST_REQUIRE(list_of(here[1]).status().voters == ids{1});

    here.world.stall_disk(here.machine(1), 8s);
    const auto removal =
        here.spawn(here[1], list_of(here[1]).remove(3, departure::with_loss, 20s, removal_mode::forced));
    here.world.run_for(100ms);
    here.heal();
    BOOST_TEST(here.await(removal).is_ok());
    here.world.kill(leaving.machine());
    here.world.run_for(3s);
    BOOST_TEST(list_of(here[1]).status().voters == ids{1});
    BOOST_TEST(listed_by(here.add_host(memory, &here[2])) == (ids{1, 2, 4}));
}

BOOST_AUTO_TEST_CASE(a_known_node_that_is_no_member_can_be_removed) {
    lab here;
    here.common.members = {1};
    const test_node& first = here.add_host(disk_with_data);
    here.common.members = {};
    test_node& passing = here.add_host(memory, &first);
    here.world.run_for(2s);
    here.world.kill(passing.machine());
    here.restart(first);
    here.world.run_for(30s);
    BOOST_TEST_REQUIRE(first->status().gc.fold_blocked_by == 2U);
    BOOST_TEST(here.await(first, list_of(first).remove(2)).reason == "");
    here.world.run_for(30s);
    BOOST_TEST(first->status().gc.fold_blocked_by == 0U);
    here.restart(passing);
    here.world.run_for(15s);
    BOOST_TEST((passing.is_linked(1) && !passing->is_loading()));
}

BOOST_AUTO_TEST_CASE(an_absent_member_blocks_forgetting_until_it_is_removed_and_then_returns_only_empty) {
    lab here;
    here.bootstrap({disk, disk, memory});
    const test_node& absent = here[3];
    const test_node& asked = here[4];
    put(asked, "deleted");
    BOOST_TEST(is_outcome(here.await(asked, list_of(asked).remove(3)), rejected, "is running"));
    BOOST_TEST(is_outcome(here.await(asked, list_of(asked).remove(9)), rejected, "never been"));
    here.world.run_for(1s);

    here.world.isolate(absent.machine());
    put(absent, "unsent");
    asked->open<names>("deleted").remove();
    here.world.run_for(1min);
    BOOST_TEST(asked->status().gc.blocked_by == 3U);
    BOOST_TEST(asked->status().gc.pinned_bytes > 0U);

    BOOST_TEST(here.await(asked, list_of(asked).remove(3)).is_ok());
    here.world.run_for(3s);
    BOOST_TEST(asked->status().gc.pinned_bytes == 0U);
    BOOST_TEST(asked->admin().acknowledged(asked->mark(), consistency_level::all).is_ok());
    BOOST_TEST(list_of(here[1]).status().voters == (ids{1, 2}));

    here.world.rejoin(absent.machine());
    here.world.run_for(15s);
    BOOST_TEST((absent->admin().is_banned() && holds(absent, "unsent")));
    BOOST_TEST(listed_by(asked) == (ids{1, 2, 4}));

    here.restart(absent);
    here.world.run_for(15s);
    for (const test_node& each : here.nodes()) {
        BOOST_TEST(listed_by(each) == (ids{1, 2, 3, 4}));
        BOOST_TEST(!each->is_loading());
        BOOST_TEST(!holds(each, "unsent"));
        BOOST_TEST(!holds(each, "deleted"));
    }
}

BOOST_AUTO_TEST_CASE(a_member_with_an_old_list_settles_no_time_at_which_a_newcomer_has_written) {
    lab here;
    here.bootstrap({disk, disk});
    const test_node& late = here[3];
    here.world.stall_disk(late.machine(), 1min);
    const test_node& newcomer = here.add_host(memory, &here[1]);
    here.world.run_for(4s);
    BOOST_TEST_REQUIRE(!newcomer->is_loading());
    here.world.isolate(newcomer.machine());
    const std::uint64_t written = newcomer->cluster_time();
    put(newcomer, "only here");
    here.world.run_for(30s);
    BOOST_TEST_REQUIRE(listed_by(late) == (ids{1, 2, 3}));
    BOOST_TEST(late->admin().stable_time() < written);

    here.world.rejoin(newcomer.machine());
    BOOST_TEST(here.world.run_until([&] { return late->admin().stable_time() >= written; }, 1min));
    BOOST_TEST(holds(late, "only here"));
}

BOOST_AUTO_TEST_CASE(a_surviving_voter_recovers_the_list) {
    lab here;
    here.bootstrap({disk, disk, memory});
    const test_node& survivor = here[3];
    here.world.run_for(2s);
    BOOST_TEST(is_outcome(here.await(survivor, list_of(survivor).recover()), rejected, "majority"));
    here.world.kill(here.machine(1));
    here.world.kill(here.machine(2));
    here.world.run_for(1s);
    BOOST_TEST(
        is_outcome(here.await(survivor, list_of(survivor).remove(1)), rejected, "no link to node 1, 2"));

    BOOST_TEST(here.await(survivor, list_of(survivor).recover()).value >= 1'000'000U);
    BOOST_TEST(here.await(here[4], list_of(here[4]).remove(1, departure::for_good, 10s, removal_mode::forced))
                   .is_ok());
    BOOST_TEST(here.await(here[4], list_of(here[4]).remove(2, departure::for_good)).is_ok());
    BOOST_TEST(listed_by(here.add_host(disk, &here[4])) == (ids{3, 4, 5}));
    BOOST_TEST(list_of(survivor).status().voters == (ids{3, 5}));
}

BOOST_AUTO_TEST_CASE(two_survivors_that_both_recover_choose_different_numbers) {
    lab here;
    here.bootstrap({disk, disk});
    here.world.isolate(here.machine(2));
    here.world.isolate(here.machine(3));
    here.world.run_for(6s);
    const result<std::uint64_t> second = here.await(here[2], list_of(here[2]).recover());
    const result<std::uint64_t> third = here.await(here[3], list_of(here[3]).recover());
    BOOST_TEST((second.is_ok() && third.is_ok()));
    BOOST_TEST(second.value != third.value);
}

BOOST_AUTO_TEST_CASE(a_forced_removal_recovers_the_list_even_at_a_member_without_a_vote) {
    lab here;
    here.bootstrap({disk, disk, disk});
    here.world.kill(here.machine(1));
    here.world.kill(here.machine(2));
    here.world.kill(here.machine(3));
    here.world.run_for(1s);
    const test_node& survivor = here[4];
    BOOST_TEST(is_outcome(here.await(survivor, list_of(survivor).remove(1)), rejected, "force the removal"));
    for (const node_id gone : {1, 2, 3}) {
        BOOST_TEST(here.await(survivor,
                              list_of(survivor).remove(gone, departure::with_loss, 10s, removal_mode::forced))
                       .is_ok());
    }
    BOOST_TEST(list_of(survivor).status().voters == ids{4});
    BOOST_TEST(here.await(survivor, survivor->write_barrier(consistency_level::majority)).is_ok());
}

BOOST_AUTO_TEST_CASE(the_failure_detector_watches_the_members_of_a_raft_managed_list) {
    lab here;
    here.bootstrap({memory});
    BOOST_TEST(!here[1]->admin().is_suspected(2));
    here.world.isolate(here.machine(2));
    here.world.run_for(2s);
    BOOST_TEST(here[1]->admin().is_suspected(2));
}

BOOST_AUTO_TEST_CASE(impossible_lists_and_requests_end_the_link_and_are_not_adopted) {
    raft::testing::frame_forger forger;
    lab here;
    here.add_host(disk);
    here.add_host(memory, &here[1]).start_with(forger);
    here.restart(here[2]);
    here.world.run_for(5s);
    codec::raft_member_list altered{
        .cluster_id = 7, .group = 7, .number = 1, .rows = {{.node = 2, .revision = 1}}};
    altered.checksum = codec::checksum_of(altered);
    ++altered.rows.front().node;
    codec::raft_member_list last = altered;
    last.number = std::uint64_t{1} << 62;
    last.checksum = codec::checksum_of(last);
    for (const codec::frame& each :
         {codec::encode(altered), codec::encode(last), codec::encode(codec::list_status{0, 1}),
          codec::encode(codec::list_request{7, {.node = 3, .revision = 1}})}) {
        const std::uint64_t before = forger.links_lost;
        forger.send(1, each);
        here.world.run_for(15s);
        BOOST_TEST(forger.links_lost > before);
    }
    BOOST_TEST(here.await(here[1], list_of(here[1]).bootstrap()).is_ok());
    BOOST_TEST(listed_by(here[1]) == (ids{1, 2}));
}

BOOST_AUTO_TEST_CASE(a_delayed_request_undoes_no_later_change) {
    codec::raft_member_list list;
    const codec::list_row joining = joining_row(list, {.node = 7, .address = "tea:1"});
    put_row(list, joining);
    const codec::list_row removing = removing_row(joining);
    BOOST_TEST(is_applicable(list, removing));
    put_row(list, removing);
    BOOST_TEST(!is_applicable(list, joining));
    put_row(list, joining_row(list, {.node = 7, .address = "tea:2"}));
    BOOST_TEST(has_member(list, 7));
    BOOST_TEST(!is_applicable(list, removing));
}

BOOST_AUTO_TEST_CASE(the_largest_list_fits_into_a_command_and_takes_no_further_node) {
    codec::raft_member_list list;
    for (node_id node = 1; node <= list_members_max; ++node) {
        put_row(
            list,
            joining_row(list, {.node = node, .address = std::string(250, 'a') + ":7000", .can_vote = true}));
    }
    BOOST_TEST(!is_applicable(list, joining_row(list, {.node = 9'999})));
    for (node_id node = node_id(list_members_max + 1); node <= list_rows_max; ++node) {
        put_row(list, {.node = node, .revision = 2, .listing = 1});
    }
    BOOST_TEST(codec::encode(list).payload().size() <= raft::command_bytes_max);
    put_row(list, removing_row(list.rows.front()));
    BOOST_TEST(is_applicable(list, joining_row(list, {.node = 1})));
    BOOST_TEST(!is_applicable(list, joining_row(list, {.node = 9'999})));
}

BOOST_AUTO_TEST_CASE(an_address_that_others_cannot_dial_is_refused) {
    node_options options = testing::test_cluster::options(1);
    for (const char* const address : {"0.0.0.0:7000", "[::]:7000", "10.0.0.1:0", "tea"}) {
        options.address = address;
        BOOST_CHECK_THROW(options.validate(), std::system_error);
        BOOST_CHECK_THROW(check_row({.node = 1, .address = address}), std::system_error);
    }
    options.address = "tea.internal:7000";
    BOOST_CHECK_NO_THROW(options.validate());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::listed
