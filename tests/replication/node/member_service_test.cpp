#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/error.hpp>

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

namespace {

net::task<> until_voter(const member_service* members) {
    while (members->status().voters.empty()) {
        co_await net::sleep_for(10us);
    }
}

net::task<> found_until_group_exists(member_service* members, std::optional<result<std::uint64_t>>* into) {
    co_await net::when_any(store_outcome(members->bootstrap(), into), until_voter(members));
}

} // namespace

BOOST_AUTO_TEST_SUITE(member_service_test)

BOOST_AUTO_TEST_CASE(a_newcomer_needs_only_the_address_of_any_member) {
    lab here;
    here.bootstrap({disk, memory});
    here[1].write("old");

    const host& fourth = here.add(disk, &here[3]);
    const host& fifth = here.add(disk, &fourth);

    BOOST_TEST(here.finish(fifth, fifth.members->until_joined()).is_ok());
    BOOST_TEST(!fifth.self->is_loading());
    BOOST_TEST(fifth.holds("old"));
    for (const host& each : here.hosts) {
        BOOST_TEST(each.listed() == (ids{1, 2, 3, 4, 5}));
        BOOST_TEST(each.links() == 4U);
    }
    BOOST_TEST(here[1].members->status().voters == (ids{1, 2, 4}));
}

BOOST_AUTO_TEST_CASE(without_a_quorum_members_replicate_but_a_newcomer_gets_nothing) {
    lab here;
    here.bootstrap({disk, disk, memory});
    here.all.kill(*here[2].machine);
    here.all.kill(*here[3].machine);
    // Both lose their objects.
    here[1].starts_leniently = here[4].starts_leniently = true;
    here.restart(here[1]);
    here.restart(here[4]);
    here.all.run_for(11s);
    here[1].write("secret");

    const host& newcomer = here.add(memory, &here[4]);
    BOOST_TEST(is_outcome(here.finish(newcomer, newcomer.members->until_joined(20s)), unknown, "the voters"));
    BOOST_TEST(here[4].holds("secret"));
    BOOST_TEST(!newcomer.holds("secret"));
    BOOST_TEST(newcomer.self->is_loading());

    here.all.start(*here[2].machine);
    here.all.run_for(8s);
    BOOST_TEST(newcomer.holds("secret"));
    BOOST_TEST(!newcomer.self->is_loading());
}

BOOST_AUTO_TEST_CASE(a_running_cluster_changes_to_a_raft_managed_list_one_node_at_a_time) {
    lab here;
    const host& first = here.add(disk);
    host& second = here.add(no_service, &first);
    second.write("old");
    here.all.run_for(4s);
    BOOST_TEST(first.holds("old"));
    BOOST_TEST(is_outcome(here.finish(first, first.members->bootstrap()), rejected, "node 2 is not linked"));

    second.has = memory;
    here.restart(second);
    here.all.run_for(1s);
    BOOST_TEST(is_outcome(here.finish(second, second.members->bootstrap()), rejected, "without a disk"));
    BOOST_TEST(here.finish(first, first.members->bootstrap()).value == 1U);
    BOOST_TEST(first.listed() == (ids{1, 2}));

    const host& stranger = here.add(no_service, &first);
    BOOST_TEST(second.holds("old"));
    BOOST_TEST(!stranger.holds("old"));
}

BOOST_AUTO_TEST_CASE(a_newcomer_keeps_loading_while_its_only_peer_is_down) {
    lab here;
    here.bootstrap({disk, disk});
    here[1].write("old");
    here.all.run_for(1s);
    here.all.kill(*here[1].machine);
    const host& newcomer = here.add(disk, &here[1]);
    here.all.run_for(15s);
    BOOST_TEST(newcomer.self->is_loading());

    here.all.start(*here[1].machine);
    BOOST_TEST(here.all.run_until([&] { return !newcomer.self->is_loading(); }, 30s));
    BOOST_TEST(newcomer.holds("old"));
}

BOOST_AUTO_TEST_CASE(newcomers_that_reach_only_each_other_keep_loading) {
    lab here;
    here.bootstrap({memory});
    here[1].write("old");
    here.all.kill(*here[2].machine);
    const host& third = here.add(disk, &here[2]);
    const host& fourth = here.add(memory, &here[2]);
    fourth.self->admin().dial(third.address());
    fourth.write("early");
    here.all.run_for(15s);
    BOOST_TEST(third.holds("early"));
    BOOST_TEST(third.self->is_loading());
    BOOST_TEST(fourth.self->is_loading());

    here.all.start(*here[2].machine);
    BOOST_TEST(here.all.run_until([&] { return !fourth.self->is_loading(); }, 30s));
    BOOST_TEST(fourth.holds("old"));
}

BOOST_AUTO_TEST_CASE(a_new_cluster_opens_once_all_nodes_stop_dialling_the_missing_peer) {
    lab here;
    const host& gone = here.add(memory);
    here.all.kill(*gone.machine);
    const host& first = here.add(memory, &gone);
    const host& second = here.add(memory, &gone);
    second.self->admin().dial(first.address());
    here.all.run_for(15s);
    BOOST_TEST((first.self->is_loading() && second.self->is_loading()));
    BOOST_TEST(second.has_logged("loading_blocked"));

    second.self->admin().stop_dialling(gone.address());
    here.all.run_for(15s);
    BOOST_TEST((first.self->is_loading() && second.self->is_loading()));
    first.self->admin().stop_dialling(gone.address());
    BOOST_TEST(
        here.all.run_until([&] { return !first.self->is_loading() && !second.self->is_loading(); }, 5s));
}

BOOST_AUTO_TEST_CASE(without_a_list_nodes_that_have_earlier_data_open_although_a_peer_is_down) {
    lab here;
    const host& first = here.add(memory);
    const host& second = here.add(memory, &first);
    first.write("old");
    here.all.run_for(1s);
    here.all.kill(*first.machine);
    const host& third = here.add(memory, &first);
    third.self->admin().dial(second.address());
    BOOST_TEST_REQUIRE(here.all.run_until([&] { return third.holds("old"); }, 1s));
    here.all.kill(*second.machine);
    here.all.run_for(11s);
    BOOST_TEST(!third.self->is_loading());
}

BOOST_AUTO_TEST_CASE(one_refusal_does_not_keep_a_restarted_majority_loading) {
    lab here;
    const host& stranger = here.add(disk);
    BOOST_REQUIRE(here.finish(stranger, stranger.members->bootstrap()).is_ok());
    host& first = here.add(no_service);
    host& second = here.add(no_service, &first);
    for (host* const each : {&first, &second}) {
        each->data_directory = "/";
        here.restart(*each);
    }
    here.all.run_for(4s);
    first.write("old");
    here.all.run_for(4s);
    for (host* const each : {&first, &second}) {
        each->peers.push_back(stranger.address());
        here.all.kill(*each->machine);
    }
    here.all.run_for(10ms);
    here.all.start(*first.machine);
    here.all.run_for(15s);
    BOOST_TEST(first.self->is_loading());

    here.all.start(*second.machine);
    BOOST_TEST(here.all.run_until([&] { return !first.self->is_loading(); }, 30s));
    BOOST_TEST(first.holds("old"));
}

BOOST_AUTO_TEST_CASE(a_node_without_the_service_keeps_loading_while_it_is_refused) {
    lab here;
    here.bootstrap({memory});
    const host& stranger = here.add(no_service, &here[1]);
    here.all.run_for(15s);
    BOOST_TEST(stranger.self->is_loading());
    // In some attempts, the reset of the connection overtakes the reason.
    const auto knows_reason = [&] {
        return stranger.self->status().targets.at(0).failure.find("Node 3 does not take part") !=
               std::string::npos;
    };
    BOOST_TEST(here.all.run_until(knows_reason, 15s));

    here.all.kill(*here[1].machine);
    here.all.run_for(15s);
    BOOST_TEST(stranger.self->is_loading());
}

BOOST_AUTO_TEST_CASE(only_one_list_is_founded_if_all_nodes_try_at_once) {
    lab here;
    here.add(memory);
    for (std::size_t id = 2; id <= 4; ++id) {
        const host& added = here.add(disk, &here[1]);
        for (std::size_t other = 2; other < id; ++other) {
            added.self->admin().dial(here[other].address());
        }
    }
    here.all.run_for(1s);
    BOOST_TEST(is_outcome(here.finish(here[2], here[2].members->remove(9)), rejected, "no member list"));
    std::array<std::optional<result<std::uint64_t>>, 3> found;
    for (std::size_t id = 2; id <= 4; ++id) {
        here[id].machine->here().spawn(store_outcome(here[id].members->bootstrap(), &found.at(id - 2)));
    }
    here.all.run_for(3s);
    BOOST_TEST(is_outcome(found[0].value(), ok, ""));
    BOOST_TEST(is_outcome(found[1].value(), rejected, "only node 2 can bootstrap"));
    BOOST_TEST(is_outcome(found[2].value(), rejected, "only node 2 can bootstrap"));
    BOOST_TEST(here[4].members->status().voters == (ids{2, 3, 4}));
}

BOOST_AUTO_TEST_CASE(a_node_whose_founding_was_overtaken_becomes_a_voter) {
    lab here;
    const host& first = here.add(disk);
    const host& second = here.add(disk);
    BOOST_TEST(here.finish(first, first.members->bootstrap()).is_ok());
    // A bootstrapping creates the Raft group first, and then commits the list.
    std::optional<result<std::uint64_t>> fenced;
    second.machine->here().spawn(found_until_group_exists(second.members, &fenced));
    here.all.run_for(1s);
    BOOST_REQUIRE(!fenced && second.members->status().voters == ids{2});

    second.self->admin().dial(first.address());
    here.all.run_for(5s);
    BOOST_TEST(second.members->status().voters == (ids{1, 2}));
    BOOST_TEST(here.finish(first, first.members->leave()).is_ok());
}

BOOST_AUTO_TEST_CASE(a_new_list_can_be_founded_beside_the_remains_of_a_lost_group) {
    lab here;
    here.bootstrap({disk, disk});
    for (host& each : here.hosts) {
        each.peers = {here[1].address(), here[2].address(), here[3].address()};
        each.forgets_list = true;
        here.all.kill(*each.machine);
    }
    here[2].directory = here[3].directory = "/second";
    for (const host& each : here.hosts) {
        here.all.start(*each.machine);
    }
    here.all.run_for(2s);

    BOOST_TEST(is_outcome(here.finish(here[1], here[1].members->bootstrap()), ok, ""));
    here.all.run_for(3s);
    BOOST_TEST(here[3].members->status().voters == (ids{1, 2, 3}));
}

BOOST_AUTO_TEST_CASE(former_voters_vote_again_after_a_recovery) {
    lab here;
    here.bootstrap({disk, disk});
    here.all.run_for(2s);
    here.all.kill(*here[1].machine);
    here.all.kill(*here[2].machine);
    here.all.run_for(1s);
    BOOST_TEST(here.finish(here[3], here[3].members->recover()).is_ok());

    here.all.start(*here[1].machine);
    here.all.start(*here[2].machine);
    here.all.run_for(8s);
    here.all.kill(*here[3].machine);
    here.all.run_for(1s);
    BOOST_TEST(here.finish(here[1], here[1].members->remove(3)).is_ok());
}

BOOST_AUTO_TEST_CASE(nodes_that_stop_together_do_not_wait_for_a_former_member) {
    lab here;
    here.bootstrap({disk, disk});
    here[1].write("tea");
    BOOST_TEST(here.finish(here[1], here[1].members->leave()).is_ok());
    here.all.kill(*here[1].machine);
    here.restart(here[3]); // it still dials node 1, but has never had an answer from that address
    here.all.run_for(5s);

    // Each node hears that the other is stopping before its own last write is acknowledged.
    for (const std::size_t id : {2, 3}) {
        here[id].write("last");
        here.all.signal(*here[id].machine, SIGTERM);
    }
    BOOST_TEST(
        here.all.run_until([&] { return !here[2].machine->is_up() && !here[3].machine->is_up(); }, 2s));
}

BOOST_AUTO_TEST_CASE(a_founder_with_an_emptied_disk_founds_no_second_list) {
    lab here;
    here.bootstrap({disk, disk});
    host& first = here[1];
    first.directory = "/second";
    first.peers = {here[2].address()};
    here.all.isolate(*first.machine);
    here.restart(first);
    here.all.run_for(11s);
    BOOST_TEST(
        is_outcome(here.finish(first, first.members->bootstrap()), rejected, "found none to 10.0.0.2"));

    here.all.rejoin(*first.machine);
    here.all.run_for(10s);
    BOOST_TEST(
        is_outcome(here.finish(first, first.members->bootstrap()), rejected, "already has member list"));
    BOOST_TEST(first.members->status().voters == (ids{1, 2, 3}));
}

BOOST_AUTO_TEST_CASE(a_founder_with_an_emptied_disk_and_no_peers_waits_until_the_members_have_dialled_it) {
    lab here;
    here.bootstrap({disk, disk});
    host& first = here[1];
    first.write("old");
    here.all.run_for(1s);
    here.all.kill(*first.machine);
    first.directory = "/second";
    here.all.run_for(8s);
    here.all.start(*first.machine);
    here.all.run_for(10ms);
    BOOST_TEST_REQUIRE(first.links() == 0U);

    BOOST_TEST(
        is_outcome(here.finish(first, first.members->bootstrap()), rejected, "already has member list"));
    here.all.run_for(5s);
    BOOST_TEST(first.holds("old"));
}

BOOST_AUTO_TEST_CASE(nodes_of_separately_founded_lists_exchange_nothing) {
    lab here;
    here.bootstrap({memory});
    const host& other = here.add(disk);
    BOOST_TEST(here.finish(other, other.members->bootstrap()).is_ok());

    other.write("theirs");
    here[1].write("ours");
    other.self->admin().dial(here[1].address());
    here.all.run_for(5s);
    BOOST_TEST((!other.holds("ours") && !here[1].holds("theirs")));
    BOOST_TEST((other.has_logged("member_list_bootstrapped_twice") &&
                here[1].has_logged("member_list_bootstrapped_twice")));
    BOOST_TEST(other.links() == 0U);
    BOOST_TEST(other.listed() == ids{3});
    BOOST_TEST(here[1].listed() == (ids{1, 2}));
}

BOOST_AUTO_TEST_CASE(voters_find_each_other_after_all_of_them_have_moved) {
    lab here;
    here.bootstrap({disk, disk, memory});
    for (const std::size_t id : {1, 2, 3}) {
        here.all.kill(*here[id].machine);
    }
    for (const std::size_t id : {1, 2, 3}) {
        here[id].port = 7001;
        here[id].peers = {here[4].address()};
        here.restart(here[id]);
    }
    here.all.run_for(5s);

    for (const members_status::member& each : here[4].members->status().members) {
        BOOST_TEST(each.address == here[each.node].address());
        BOOST_TEST(here[each.node].links() == 3U);
    }
    BOOST_TEST(here[4].self->status().targets.size() == 4U); // the new addresses, and its configured peer
}

BOOST_AUTO_TEST_CASE(a_node_gets_no_vote_while_the_list_that_removes_it_waits_for_the_disk) {
    lab here;
    here.bootstrap({memory, memory});
    host& leaving = here[3];
    here.all.cut(*here[1].machine, *leaving.machine);
    leaving.has = disk;
    leaving.peers = {here[2].address()};
    here.restart(leaving);
    here.all.run_for(2s);
    BOOST_TEST_REQUIRE(here[1].members->status().members.back().can_vote);

    here.all.stall_disk(*here[1].machine, 8s);
    BOOST_TEST(is_outcome(here.finish(leaving, leaving.members->leave(100ms)), unknown, "have not agreed"));
    here.all.heal(*here[1].machine, *leaving.machine);
    BOOST_TEST(here.finish(leaving, leaving.members->leave(20s)).is_ok());
    here.all.kill(*leaving.machine);
    here.all.run_for(3s);
    BOOST_TEST(here[1].members->status().voters == ids{1});
    BOOST_TEST(here.add(memory, &here[2]).listed() == (ids{1, 2, 4}));
}

BOOST_AUTO_TEST_CASE(an_absent_member_blocks_forgetting_until_it_is_removed_and_loses_nothing) {
    lab here;
    here.bootstrap({disk, disk, memory});
    const host& absent = here[3];
    const host& asked = here[4];
    asked.write("deleted");
    BOOST_TEST(is_outcome(here.finish(asked, asked.members->remove(3)), rejected, "is running"));
    BOOST_TEST(is_outcome(here.finish(asked, asked.members->remove(9)), rejected, "never been"));
    here.all.run_for(1s);

    here.all.isolate(*absent.machine);
    absent.write("unsent");
    asked.self->open<names>("deleted").remove();
    here.all.run_for(1min);
    BOOST_TEST(asked.self->status().gc.blocked_by == 3U);
    BOOST_TEST(asked.self->status().gc.pinned_bytes > 0U);

    BOOST_TEST(here.finish(asked, asked.members->remove(3)).is_ok());
    here.all.run_for(3s);
    BOOST_TEST(asked.self->status().gc.pinned_bytes == 0U);
    BOOST_TEST(asked.self->admin().acknowledged(asked.self->mark(), consistency_level::all).is_ok());
    BOOST_TEST(here[1].members->status().voters == (ids{1, 2}));

    here.all.rejoin(*absent.machine);
    here.all.run_for(15s);
    BOOST_TEST(absent.self->status().gc.reloads == 1U);
    for (const host& each : here.hosts) {
        BOOST_TEST(each.listed() == (ids{1, 2, 3, 4}));
        BOOST_TEST(each.holds("unsent"));
        BOOST_TEST(!each.holds("deleted"));
    }
}

BOOST_AUTO_TEST_CASE(a_member_with_an_old_list_settles_no_time_at_which_a_newcomer_has_written) {
    lab here;
    here.bootstrap({disk, disk});
    const host& late = here[3];
    here.all.stall_disk(*late.machine, 1min);
    const host& newcomer = here.add(memory, &here[1]);
    here.all.run_for(4s);
    BOOST_TEST_REQUIRE(!newcomer.self->is_loading());
    here.all.isolate(*newcomer.machine);
    const std::uint64_t written = newcomer.self->cluster_time();
    newcomer.write("only here");
    here.all.run_for(30s);
    BOOST_TEST_REQUIRE(late.listed() == (ids{1, 2, 3}));
    BOOST_TEST(late.self->admin().stable_time() < written);

    here.all.rejoin(*newcomer.machine);
    BOOST_TEST(here.all.run_until([&] { return late.self->admin().stable_time() >= written; }, 1min));
    BOOST_TEST(late.holds("only here"));
}

BOOST_AUTO_TEST_CASE(a_surviving_voter_recovers_the_list) {
    lab here;
    here.bootstrap({disk, disk, memory});
    const host& survivor = here[3];
    here.all.run_for(2s);
    BOOST_TEST(is_outcome(here.finish(survivor, survivor.members->recover()), rejected, "majority"));
    here.all.kill(*here[1].machine);
    here.all.kill(*here[2].machine);
    here.all.run_for(1s);
    BOOST_TEST(
        is_outcome(here.finish(survivor, survivor.members->remove(1)), unknown, "no link to node 1, 2"));

    BOOST_TEST(here.finish(survivor, survivor.members->recover()).value >= 1'000'000U);
    BOOST_TEST(here.finish(here[4], here[4].members->remove(1, departure::for_good)).is_ok());
    BOOST_TEST(here.finish(here[4], here[4].members->remove(2, departure::for_good)).is_ok());
    BOOST_TEST(here.add(disk, &here[4]).listed() == (ids{3, 4, 5}));
    BOOST_TEST(survivor.members->status().voters == (ids{3, 5}));
}

BOOST_AUTO_TEST_CASE(two_survivors_that_both_recover_choose_different_numbers) {
    lab here;
    here.bootstrap({disk, disk});
    here.all.isolate(*here[2].machine);
    here.all.isolate(*here[3].machine);
    here.all.run_for(6s);
    const result<std::uint64_t> second = here.finish(here[2], here[2].members->recover());
    const result<std::uint64_t> third = here.finish(here[3], here[3].members->recover());
    BOOST_TEST((second.is_ok() && third.is_ok()));
    BOOST_TEST(second.value != third.value);
}

BOOST_AUTO_TEST_CASE(a_removal_succeeds_if_a_recovered_list_has_never_had_the_node) {
    lab here;
    here.bootstrap({disk, disk, memory});
    const host& survivor = here[3];
    here.all.kill(*survivor.machine);
    here.add(memory, &here[1]);
    BOOST_TEST(here[4].listed() == (ids{1, 2, 3, 4, 5}));
    for (const std::size_t id : {1, 2, 5}) {
        here.all.kill(*here[id].machine);
    }
    here.all.isolate(*survivor.machine);
    here.all.start(*survivor.machine);
    here.all.run_for(6s);
    BOOST_TEST(here.finish(survivor, survivor.members->recover()).is_ok());

    here.all.after(1s, [&] { here.all.rejoin(*survivor.machine); });
    BOOST_TEST(here.finish(here[4], here[4].members->remove(5, departure::for_now, 30s)).is_ok());
    BOOST_TEST(here[4].listed() == (ids{1, 2, 3, 4}));
}

BOOST_AUTO_TEST_CASE(the_failure_detector_watches_the_members_of_a_raft_managed_list) {
    lab here;
    here.bootstrap({memory});
    BOOST_TEST(!here[1].self->admin().is_suspected(2));
    here.all.isolate(*here[2].machine);
    here.all.run_for(2s);
    BOOST_TEST(here[1].self->admin().is_suspected(2));
}

BOOST_AUTO_TEST_CASE(impossible_lists_and_requests_end_the_link_and_are_not_adopted) {
    raft::testing::frame_forger forger;
    lab here;
    here.add(disk);
    here.add(memory, &here[1]).own_protocol = &forger;
    here.restart(here[2]);
    here.all.run_for(5s);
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
        here.all.run_for(15s);
        BOOST_TEST(forger.links_lost > before);
    }
    BOOST_TEST(here.finish(here[1], here[1].members->bootstrap()).is_ok());
    BOOST_TEST(here[1].listed() == (ids{1, 2}));
}

BOOST_AUTO_TEST_CASE(a_delayed_request_undoes_no_later_change) {
    codec::raft_member_list list;
    const codec::list_row joining = joining_row(list, {.node = 7, .address = "tea:1"});
    put_row(list, joining);
    const codec::list_row removing = removing_row(joining, departure::for_now);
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
    put_row(list, removing_row(list.rows.front(), departure::for_good));
    BOOST_TEST(is_applicable(list, joining_row(list, {.node = 1})));
    BOOST_TEST(!is_applicable(list, joining_row(list, {.node = 9'999})));
}

BOOST_AUTO_TEST_CASE(an_address_that_others_cannot_dial_is_refused) {
    for (const char* const address : {"0.0.0.0:7000", "[::]:7000", "10.0.0.1:0", "tea"}) {
        BOOST_CHECK_THROW(member_options{address}.validate(), std::system_error);
        BOOST_CHECK_THROW(check_row({.node = 1, .address = address}), std::system_error);
    }
    BOOST_CHECK_NO_THROW(member_options{"tea.internal:7000"}.validate());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::listed
