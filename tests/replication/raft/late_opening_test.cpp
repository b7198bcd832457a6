// Raft groups that are opened while their node runs, and nodes that open none.
#include <phoenix/net/file.hpp>
#include <phoenix/replication/error.hpp>

#include "raft/consensus/consensus.hpp"
#include "service_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <memory>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_late_opening)

BOOST_AUTO_TEST_CASE(a_group_is_bootstrapped_once_all_initial_members_have_opened_it) {
    service_lab here({.is_bootstrapped = false, .groups = 0, .bootstrap_expect = 3});
    for (const node_id id : {1, 2, 3}) {
        here.process(id).open_group();
        here.world.run_for(5s);
        BOOST_TEST(here.status(1).members.voters.size() == (id == 3 ? 3U : 0U));
    }
    here.write(2, "tea");
    BOOST_TEST(here.has_converged());
}

BOOST_AUTO_TEST_CASE(a_node_without_groups_joins_when_it_opens_one) {
    service_lab here({.nodes = 2, .has_disks = false, .is_bootstrapped = false, .groups = 0});
    here[2].options.directory = "/";
    here[2].options.tuning.durability.journal.segment_bytes = 65'536;
    here.restart(2);

    node& first = *here[1];
    group drinks = first.open_group("drinks", std::make_shared<text_list>());
    here.await(1, first.admin().bootstrap(20s));
    BOOST_TEST(here.await(1, drinks.propose(bytes_of("tea"))).is_ok());

    node& second = *here[2];
    const auto copy = std::make_shared<text_list>();
    const group joined = second.open_group("drinks", copy);
    here.await(2, second.admin().bootstrap());
    here.await(2, second.admin().until_rejoined());
    here.world.run_for(1s);
    BOOST_TEST(copy->all() == texts{"tea"});
    BOOST_TEST(joined.status().members.cluster_id == drinks.status().members.cluster_id);
}

BOOST_AUTO_TEST_CASE(a_closed_group_keeps_its_vote_and_entries_through_checkpoints_and_restarts) {
    service_lab here({.nodes = 2, .groups = 2, .adjust = [](service_options& options) {
                          options.log.checkpoint_after_bytes = 2000;
                      }});
    here.bootstrap(1);
    here.await(1, here.group(1, 1).transfer(2));
    BOOST_TEST(here.await(1, here.group(1, 1).propose(bytes_of("milk"))).is_ok());
    here.world.run_for(2s);
    const vote_record vote = here.group(1, 1).core()->vote();
    here.groups_at_start[1] = here.groups_at_start[2] = 1;
    for (int round = 0; round < 2; ++round) {
        here.restart(1);
        here.restart(2);
        here.world.run_for(5s);
        here.write(1, std::string(1000, 't'), 10);
    }
    here.process(1).open_group();
    here.world.run_for(10ms);
    BOOST_TEST((here.group(1, 1).core()->vote() == vote));

    here.process(2).open_group();
    here.world.run_for(5s);
    BOOST_TEST(here.await(2, here.group(2, 1).propose(bytes_of("sugar"))).is_ok());
    BOOST_TEST(here.state(2, 1).all() == (texts{"milk", "sugar"}));
}

BOOST_AUTO_TEST_CASE(a_group_catches_up_although_a_snapshot_was_sent_before_it_was_open) {
    service_lab here({.groups = 2, .snapshot_after = 10});
    here.bootstrap(1);
    here.groups_at_start[3] = 1;
    here.restart(3);
    here.world.run_for(3s);
    // A new leader does not know yet that node 3 is silent.
    for (const node_id id : {1, 2}) {
        here.await(id, here.group(id, 1).transfer(id));
        for (int count = 0; count < 40; ++count) {
            BOOST_TEST_REQUIRE(here.await(id, here.group(id, 1).propose(bytes_of("tea"))).is_ok());
        }
    }
    here.world.run_for(10s);
    here.process(3).open_group();
    here.world.run_for(5s);
    BOOST_TEST(here.state(3, 1).all().size() == 80U);
}

BOOST_AUTO_TEST_CASE(a_node_can_outlive_the_disk_of_its_groups) {
    service_lab here(
        {.nodes = 1, .adjust = [](service_options& options) { options.failure_stops_node = false; }});
    here.write(1, "tea");
    here.world.change_disk(here.machine(1), {.sync_error_rate = 1'000'000});
    BOOST_TEST(!here.propose(1, "milk").is_ok());
    here.world.run_for(1s);
    BOOST_TEST_REQUIRE(here[1].has_event("raft_failed"));
    here.process(1).open_group();
    BOOST_TEST(mentions(here.failure_of(1, or_throw(here.group(1, 1).catch_up())).what(), "has stopped"));
}

BOOST_AUTO_TEST_CASE(a_running_node_refuses_a_second_keyspace_or_group_of_the_same_name) {
    service_lab here({.nodes = 1});
    node& running = *here[1];
    (void)running.open_keyspace({"late"});
    BOOST_CHECK_THROW((void)running.open_keyspace({"late"}), std::system_error);
    BOOST_CHECK_THROW((void)running.open_group("texts0", std::make_shared<text_list>()), std::system_error);
    BOOST_CHECK_THROW((void)running.agents(), std::system_error);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
