// No leave, removal or forgetting drops a last copy or overfills the other members, and a banned node stays out.
#include <phoenix/replication/testing.hpp>

#include "cluster/departure_rules.hpp"
#include "cluster/list_rules.hpp"
#include "removal_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <optional>
#include <string>
#include <system_error>

namespace phoenix::replication::listed {

BOOST_AUTO_TEST_SUITE(removal_test)

namespace {

constexpr std::size_t small_memory = 16UL * 1024 * 1024;

} // namespace

BOOST_AUTO_TEST_CASE(a_last_copy_is_dropped_only_if_the_loss_is_accepted) {
    for (const bool uses_raft : {true, false}) {
        BOOST_TEST_INFO_SCOPE("uses_raft " << uses_raft);
        removal_lab here;
        here.factor = 1;
        here.start(4, uses_raft);
        here.switch_off({3});
        for (const removal_mode mode : {removal_mode::checked, removal_mode::forced}) {
            const result<std::uint64_t> refused = here.remove(1, 3, departure::for_good, mode);
            BOOST_TEST(is_outcome(refused, rejected, "may lose all data of shards "));
            BOOST_TEST(is_outcome(refused, rejected, "of 'placed'"));
            BOOST_TEST(is_outcome(refused, rejected, "departure::with_loss"));
        }
        BOOST_TEST(here.is_member(3));
        BOOST_TEST(is_outcome(here.remove(1, 3, departure::with_loss), ok, "loses all data of shards "));
        BOOST_TEST(has_logged(here[1], "loss_accepted"));

        here.world.run_for(5s);
        here.switch_off({4});
        BOOST_TEST(is_outcome(here.remove(1, 4, departure::for_good), rejected, "may lose all data"));
        BOOST_TEST(here.remove(1, 4, departure::with_loss).is_ok());
    }
}

BOOST_AUTO_TEST_CASE(one_replica_of_three_can_be_removed_for_good_but_not_while_a_second_one_is_down) {
    removal_lab here;
    here.factor = 3;
    here.start(5, true);
    here.switch_off({4, 5});
    BOOST_TEST(is_outcome(here.remove(1, 5, departure::for_good), rejected, "recent writes to shard"));
    here.world.start(here.machine(4));
    here.world.run_for(15s);
    BOOST_TEST(to_string(here.remove(1, 5, departure::for_good)) == "ok");
}

BOOST_AUTO_TEST_CASE(an_emptied_member_vouches_for_ordinary_objects_only_after_it_has_heard_enough_others) {
    removal_lab here;
    here.start(3, false);
    here.switch_off({2, 3});
    const auto remove_third = [&] {
        return here.remove(1, 3, departure::for_good, removal_mode::forced);
    };
    BOOST_TEST(is_outcome(remove_third(), rejected, "recent writes to the ordinary objects"));
    here.start_empty(here[2]);
    BOOST_TEST(is_outcome(remove_third(), rejected, "recent writes to the ordinary objects"));
    here.restart(here[3]);
    here.world.run_for(10s);
    here.switch_off({3});
    BOOST_TEST(to_string(remove_third()) == "ok");
}

BOOST_AUTO_TEST_CASE(an_emptied_node_that_loads_from_a_banned_one_passes_nothing_on) {
    removal_lab here;
    here.start(4, false);
    here[1].options.peers = {here[2].address(), here[3].address(), here[4].address()};
    here.world.isolate(here.machine(4));
    put(here[4], "unsent");
    here.world.run_for(10s);
    here.switch_off({4});
    here.world.rejoin(here.machine(4));
    BOOST_TEST_REQUIRE(here.remove(1, 4, departure::with_loss).is_ok());
    here.world.run_for(2s);
    here.switch_off({1, 2, 3});
    here.restart(here[4]);
    here.start_empty(here[1]);
    here.world.run_for(15s);
    BOOST_TEST_REQUIRE(holds(here[1], "unsent"));
    here.switch_off({4});

    here.restart(here[2]);
    here.restart(here[3]);
    here.world.run_for(20s);
    // The closing after the removal shows that before the ban arrives.
    BOOST_TEST((here[1].links() == 0 && here[1].has_said("has data from before a closing")));
    BOOST_TEST(!holds(here[2], "unsent"));
    BOOST_TEST(!holds(here[3], "unsent"));
}

BOOST_AUTO_TEST_CASE(missing_facts_count_as_a_loss) {
    const departure_plan plan{3, departure::for_good};
    BOOST_TEST(judge_copies(plan, {{1, {.has_objects = true}}}).is_ok());
    BOOST_TEST(is_outcome(judge_copies(plan, {{1, {}}}), rejected, "the ordinary objects"));
    BOOST_TEST(is_outcome(judge_copies(plan, {{1, {.has_objects = true, .unopened = "shard 2 of 'tea'"}}}),
                          rejected, "node 1 has not opened"));
}

BOOST_AUTO_TEST_CASE(a_minority_of_a_shard_cannot_vouch_that_a_holder_has_confirmed_nothing) {
    const auto judge = [](bool is_held) {
        const shard_inventory stale{.is_held = is_held, .vouches = true, .counted = {1, 2, 3}};
        return judge_copies({4, departure::for_good},
                            {{3, {.has_objects = true, .spaces = {{"tea", 1, 3, {stale}}}}}});
    };
    BOOST_TEST(is_outcome(judge(true), rejected, "recent writes to shard 0"));
    BOOST_TEST(judge(false).is_ok());
}

BOOST_AUTO_TEST_CASE(a_removal_applies_only_to_the_members_for_which_it_was_checked) {
    codec::raft_member_list list{.rows = {{.node = 1}, {.node = 2}, {.node = 3}}};
    codec::list_row first = removing_row(list.rows[0]);
    codec::list_row second = removing_row(list.rows[1]);
    first.checked_members = second.checked_members = hash_members(list);
    put_row(list, joining_row(list, {.node = 3, .address = "tea:1"}));
    BOOST_TEST((is_applicable(list, first) && is_applicable(list, second)));
    put_row(list, first);
    BOOST_TEST(!is_applicable(list, second));
}

BOOST_AUTO_TEST_CASE(a_linked_member_that_does_not_answer_blocks_a_removal_unless_it_is_forced) {
    removal_lab here;
    here.start(5, true);
    here.switch_off({5});
    here.world.clog(here.machine(4), here.machine(1));
    BOOST_TEST(is_outcome(here.remove(1, 5, departure::for_good, removal_mode::checked, 1s), rejected,
                          "node 4 has not reported"));
    BOOST_TEST(here.remove(1, 5, departure::for_good, removal_mode::forced, 2s).is_ok());
}

BOOST_AUTO_TEST_CASE(a_node_that_another_member_reaches_is_not_removed) {
    removal_lab here;
    here.start(3, true);
    phoenix::replication::testing::cut(*here[1], 3);
    BOOST_TEST(is_outcome(here.remove(1, 3, departure::with_loss, removal_mode::forced), rejected,
                          "linked to node 2"));
}

BOOST_AUTO_TEST_CASE(leaves_and_removals_do_not_overfill_the_other_members) {
    removal_lab here;
    here.factor = 2;
    here.common.memory_max = small_memory;
    here.start(4, true);
    // Three nodes have room for both copies of the data, but two have not.
    here.fill(270);
    std::optional<result<std::uint64_t>> other;
    here.spawn(here[3], list_of(here[3]).leave(), &other);
    BOOST_TEST(
        is_outcome(here.await(here[4], list_of(here[4]).leave()), rejected, "without node 3 and node 4"));
    here.world.run_for(1s);
    BOOST_TEST_REQUIRE(is_outcome(other.value(), rejected, "out of memory"));

    BOOST_TEST(is_outcome(here.await(here[4], list_of(here[4]).leave()), ok, ""));
    here.world.run_for(5s);
    const result<std::uint64_t> refused = here.await(here[3], list_of(here[3]).leave());
    BOOST_TEST((refused.error == errc::memory_full));
    BOOST_TEST(is_outcome(refused, rejected, "of 16.0 MiB"));
    BOOST_CHECK_NO_THROW(put(here[3], "still a member"));
    BOOST_CHECK_NO_THROW(put(here[1], "still room"));

    here.switch_off({3});
    BOOST_TEST(is_outcome(here.await(here[2], list_of(here[2]).leave()), rejected, "no link to node 3"));
    for (const departure kind : {departure::for_good, departure::with_loss}) {
        BOOST_TEST(is_outcome(here.remove(1, 3, kind), rejected, "out of memory"));
    }
    BOOST_TEST(here.remove(1, 3, departure::for_good, removal_mode::forced).is_ok());
}

BOOST_AUTO_TEST_CASE(only_a_majority_forgets_a_node_without_force) {
    removal_lab here;
    here.start(3, false);
    here.world.isolate(here.machine(3));
    here.world.run_for(7s);
    BOOST_TEST(is_outcome(here.remove(3, 1, departure::for_good), rejected, "no link to node 1, 2"));
    BOOST_TEST(here.remove(1, 3, departure::for_good).is_ok());

    // Sides that have banned each other stay apart, and neither gives up.
    for (const node_id gone : {1, 2}) {
        BOOST_TEST(here.remove(3, gone, departure::with_loss, removal_mode::forced).is_ok());
    }
    here.world.rejoin(here.machine(3));
    here.world.run_for(15s);
    BOOST_TEST((here[1].links() == 1 && here[3].links() == 0));
    BOOST_TEST((!here[1]->admin().is_banned() && !here[3]->admin().is_banned()));
}

BOOST_AUTO_TEST_CASE(a_node_that_was_removed_for_good_stays_out_until_its_directory_is_emptied) {
    for (const bool uses_raft : {true, false}) {
        BOOST_TEST_INFO_SCOPE("uses_raft " << uses_raft);
        removal_lab here;
        here.factor = 3;
        here.start(3, uses_raft);
        test_node& gone = here[3];
        here.world.isolate(gone.machine());
        put(gone, "stale");
        here.world.run_for(7s);
        BOOST_TEST_REQUIRE(here.remove(1, 3, departure::for_good).is_ok());
        put(here[1], "fresh");
        here.world.rejoin(gone.machine());
        here.world.run_for(15s);
        here.expect_banned(gone);

        for (const test_node& each : here.nodes()) {
            here.restart(each);
        }
        here.world.run_for(15s);
        here.expect_banned(gone);
        BOOST_TEST((!holds(here[1], "stale") && !holds(gone, "fresh")));
        // The data is safe on the others, so the node must not advise to accept its loss.
        placed_counters* const cut_off = here.placed(3);
        const std::string reason =
            here.await(gone, cut_off->space.update(cut_off->add, "late", "x", 1s)).reason;
        BOOST_TEST(
            (reason.find("this node is shut out") != reason.npos && reason.find("loss") == reason.npos),
            reason);
        const call_options everywhere(consistency_level::all, 1s);
        const std::string barred = here.await(gone, cut_off->space.read_barrier({0}, everywhere)).reason;
        BOOST_TEST(
            (barred.find("this node is shut out") != barred.npos && barred.find("missing") == barred.npos),
            barred);

        // Not even a clock that is far behind keeps the new data out.
        gone.options.incarnation = 1;
        const node_options before = gone.options;
        here.start_empty(gone);
        BOOST_TEST((!gone->is_loading() && holds(gone, "fresh") && here.is_member(3)));
        here.restart(gone);
        here.world.run_for(5s);
        BOOST_TEST(gone.links() == 2U);

        gone.options = before;
        here.restart(gone);
        here.world.run_for(15s);
        BOOST_TEST((gone->admin().is_banned() && !holds(here[1], "stale")));
    }
}

BOOST_AUTO_TEST_CASE(the_ban_of_a_node_that_was_never_a_member_lasts_as_long_as_the_list) {
    testing::test_cluster here;
    here.add_mesh(2);
    here[1].options.members = {1};
    here[1].options.raft.directory = "/raft";
    here[2].options.directory = "/data";
    here.await([&here] { return here[2].is_running() && !here[2]->is_loading(); });
    here.world.run_for(5s);
    here.world.kill(here.machine(2));
    here.world.run_for(20s);
    BOOST_TEST_REQUIRE(here.forget(here[1], 2).reason == "");
    here.restart(here[1]);
    here.world.run_for(10s);
    here.world.start(here.machine(2));
    here.world.run_for(10s);
    BOOST_TEST(here[2]->admin().is_banned());
}

BOOST_AUTO_TEST_CASE(a_member_that_hears_of_a_ban_late_closes_its_link_to_the_banned_node) {
    for (const bool uses_raft : {true, false}) {
        BOOST_TEST_INFO_SCOPE("uses_raft " << uses_raft);
        removal_lab here;
        here.start(5, uses_raft);
        for (const std::size_t id : {1, 2, 3}) {
            phoenix::replication::testing::cut(*here[id], 4);
            phoenix::replication::testing::cut(*here[id], 5);
        }
        here.world.run_for(1s);
        BOOST_TEST_REQUIRE(here.remove(1, 5, departure::for_good).is_ok());
        phoenix::replication::testing::heal(*here[1], 4);
        here.world.run_for(15s);
        here.expect_banned(here[5]);
    }
}

BOOST_AUTO_TEST_CASE(a_node_that_the_option_members_no_longer_names_stays_until_it_is_removed) {
    removal_lab here;
    here.factor = 1;
    here.start(3, false);
    const auto configure = [&](const ids& members) {
        for (const node_id id : members) {
            here[id].options.members = members;
            here.restart(here[id]);
        }
        here.world.run_for(15s);
    };
    configure({1, 2, 3});
    here.switch_off({3});
    configure({1, 2});
    BOOST_TEST(listed_by(here[1]) == (ids{1, 2, 3}));
    BOOST_TEST(is_outcome(here.remove(1, 3, departure::for_good), rejected, "may lose all data"));
    BOOST_TEST(here.remove(1, 3, departure::with_loss).is_ok());
    here.world.start(here.machine(3));
    here.world.run_for(15s);
    here.expect_banned(here[3]);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::listed
