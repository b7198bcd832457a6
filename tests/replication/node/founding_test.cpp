// The founding of a cluster, the overlap of its majorities, and directories from before the member list.
#include <phoenix/net/file.hpp>
#include <phoenix/replication/health.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "member_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <string>
#include <vector>

namespace phoenix::replication::listed {

BOOST_AUTO_TEST_SUITE(founding_test)

namespace {

/// Nodes with disks and the default delay.
struct founding_lab : testing::test_cluster {
    test_node& add_founder(const std::vector<std::size_t>& dialled) {
        test_node& added = add_dialling(dialled);
        added.options.directory = "/data";
        added.options.bootstrap_delay = node_options().bootstrap_delay;
        return added;
    }

    void add_founders(std::size_t count) {
        for (std::size_t added = 0; added < count; ++added) {
            add_founder({}).options.peers = addresses(count);
        }
    }

    [[nodiscard]] result<acknowledgements> put_durably(std::size_t on, const std::string& key) {
        const call_options level(consistency_level::majority.durable(), 2s);
        return await(on, at(on)->open<names>(key).update([](auto set) { set.add("tea"); }, level));
    }

    [[nodiscard]] cluster_health health(std::size_t on) { return await(on, check_health(*at(on))); }

    /// Leaves the directories as a release without a member list has written them.
    void forget_lists() {
        for (const test_node& each : nodes()) {
            await(each, net::remove_file("/data/members"));
            await(each, net::sync_directory("/data"));
        }
        shut_down();
        for (test_node& each : nodes()) {
            each.options.raft_members = {.may_vote = false}; // or the log would supply the list
        }
    }
};

} // namespace

BOOST_AUTO_TEST_CASE(an_emptied_seed_confirms_nothing_alone_and_then_gets_the_data_of_its_cluster) {
    for (const std::size_t expected : {0U, 3U}) {
        founding_lab here;
        for (const std::vector<std::size_t>& dialled : {std::vector<std::size_t>(), {1}, {1}}) {
            here.add_founder(dialled).options.bootstrap_expect = expected;
        }
        here.settle();
        BOOST_TEST_REQUIRE(here.put_durably(1, "old").is_ok());
        here.partition({1});
        here[1].options.directory = "/empty";
        here.restart(here[1]);
        here.world.run_for(1min);
        BOOST_TEST(here[1]->is_loading() == (expected != 0));
        BOOST_TEST(!here.put_durably(1, "alone").is_ok());
        BOOST_TEST(list_of(here[1]).status().cluster_id == 0U);

        here.heal();
        here.world.run_for(20s);
        BOOST_TEST((holds(here[1], "old") && here.put_durably(1, "new").is_ok()));
        BOOST_TEST(holds(here[2], "alone") == (expected != 0), "a rejected write is not made");
        BOOST_TEST(here.health(2).summary == "all 3 members are healthy");
    }
}

BOOST_FIXTURE_TEST_CASE(a_node_that_cannot_reach_its_own_address_starts, founding_lab) {
    add_founders(3);
    at(1).options.peers.emplace_back("10.0.0.99:7000");
    at(1).options.address = "10.0.0.99:7000";
    world.run_for(20s);
    BOOST_TEST(put_durably(1, "first").is_ok());
}

BOOST_FIXTURE_TEST_CASE(a_minority_gains_no_majority_by_newcomers, founding_lab) {
    add_founders(7);
    for (test_node& each : nodes()) {
        each.options.raft.voters_max = 3;
    }
    world.run_for(15s);
    BOOST_TEST_REQUIRE(list_of(at(1)).status().voters == (ids{1, 2, 3}));
    add_founder({1});
    add_founder({1});
    partition({4, 5, 6, 7});
    world.run_for(1min);
    BOOST_TEST(!at(9)->is_loading());
    BOOST_TEST(put_durably(4, "large side").is_ok());
    BOOST_TEST(!put_durably(1, "small side").is_ok());
    BOOST_TEST(!put_durably(9, "small side").is_ok());
    BOOST_TEST((health(1).level == health_level::down));
    BOOST_TEST((health(4).level != health_level::ok));
}

BOOST_FIXTURE_TEST_CASE(a_node_in_another_generation_counts_for_no_majority, founding_lab) {
    add_founders(3);
    world.run_for(15s);
    // Node 3 cannot save the list that adds node 4, so it stays in the first generation.
    world.stall_disk(machine(3), 20s);
    add_founder({1});
    await([this] { return listed_by(at(1)).size() == 4; });
    world.run_for(1s);
    BOOST_TEST_REQUIRE(listed_by(at(3)).size() == 3U);
    const auto read = await(1, at(1)->read_barrier(call_options(consistency_level::all, 1s)));
    BOOST_TEST(to_string(read.value) == "acknowledged by 1, 2, 4; missing 3");
    BOOST_TEST(!await(3, at(3)->read_barrier(call_options(consistency_level::majority, 1s))).is_ok());
}

BOOST_FIXTURE_TEST_CASE(a_removal_first_brings_all_writes_to_the_disks_of_a_majority, founding_lab) {
    add_founders(3);
    // Nodes 1, 3 and 4 are the voters, so the list could change without the disk of node 2.
    at(2).options.raft_members = {.may_vote = false};
    world.run_for(15s);
    add_founder({1});
    world.run_for(5s);
    BOOST_TEST_REQUIRE(listed_by(at(1)) == (ids{1, 2, 3, 4}));
    world.kill(machine(4));
    // The stall outlasts the leader's first attempt to spread the writes.
    world.stall_disk(machine(2), 14s);
    put(at(1), "late");
    world.run_for(1s);
    BOOST_TEST(!await(1, list_of(at(1)).remove(4, departure::for_good, 10s)).is_ok());
    BOOST_TEST(listed_by(at(1)).size() == 4U);
    BOOST_TEST(await(1, list_of(at(1)).remove(4, departure::for_good, 20s)).is_ok());
}

BOOST_FIXTURE_TEST_CASE(a_group_is_created_after_a_founder_has_retired, founding_lab) {
    add_founders(3);
    add_founder({1, 2, 3});
    for (test_node& each : nodes()) {
        each.options.bootstrap_expect = 3;
    }
    world.run_for(15s);
    BOOST_TEST_REQUIRE(await(1, list_of(at(1)).leave()).is_ok());
    world.kill(machine(1));
    for (const std::size_t id : {2, 3, 4}) {
        static_cast<void>(at(id)->open_kv("later"));
    }
    world.run_for(5s);
    raft::kv later = at(4)->open_kv("later");
    BOOST_TEST(await(4, later.put("tea", "green")).is_ok());
}

BOOST_AUTO_TEST_CASE(former_members_found_one_cluster_even_if_the_power_fails_meanwhile) {
    for (net::nanoseconds delay = 0ms; delay < 12ms; delay += 500us) {
        founding_lab here;
        here.add_founders(3);
        here.world.run_for(10s);
        here.partition({1});
        BOOST_TEST_REQUIRE(here.put_durably(2, "old").is_ok());
        here.forget_lists();
        here.heal();
        here.start_machines();
        here.world.run_for(delay);
        here.black_out();
        here.world.run_for(1ms);
        here.start_machines();
        here.world.run_for(2s);
        BOOST_TEST(here.await(1, here[1]->read_barrier(consistency_level::all)).is_ok());
        BOOST_TEST(holds(here[1], "old"));
    }
}

BOOST_FIXTURE_TEST_CASE(a_dead_former_member_can_be_removed_after_the_upgrade, founding_lab) {
    add_founders(3);
    world.run_for(10s);
    BOOST_TEST_REQUIRE(put_durably(1, "old").is_ok());
    forget_lists();
    world.start(machine(1));
    world.start(machine(2));
    world.run_for(15s);
    BOOST_TEST((!at(1)->is_loading() && holds(at(1), "old")));
    BOOST_TEST(put_durably(1, "new").reason.contains("waits for a link to node 3"));
    BOOST_TEST(await(2, at(2)->admin().remove_member(3)).reason == "");
    world.run_for(5s);
    BOOST_TEST(put_durably(1, "new").is_ok());
}

BOOST_FIXTURE_TEST_CASE(the_directories_of_two_former_clusters_do_not_mix, founding_lab) {
    add_founder({2});
    add_founder({1});
    add_founder({4});
    add_founder({3});
    world.run_for(10s);
    BOOST_TEST_REQUIRE((put_durably(1, "ours").is_ok() && put_durably(3, "theirs").is_ok()));
    forget_lists();
    at(1).options.peers = at(3).options.peers = addresses(4);
    for (const std::size_t id : {1, 3, 2, 4}) {
        world.start(machine(id));
        world.run_for(5s);
    }
    BOOST_TEST((listed_by(at(1)) == ids{1, 2} && listed_by(at(3)) == ids{3, 4}));
    BOOST_TEST((!holds(at(1), "theirs") && !holds(at(3), "ours")));
}

BOOST_FIXTURE_TEST_CASE(a_newcomer_carries_no_data_from_one_former_cluster_to_another, founding_lab) {
    add_founder({2});
    add_founder({1});
    add_founder({4});
    add_founder({3});
    world.run_for(10s);
    BOOST_TEST_REQUIRE((put_durably(1, "ours").is_ok() && put_durably(3, "theirs").is_ok()));
    forget_lists();
    world.start(machine(1));
    test_node& newcomer = add_founder({1});
    await([&] { return newcomer.has_objects() && holds(newcomer, "ours"); });
    world.run_for(2s);
    world.kill(machine(1));
    world.start(machine(3));
    world.start(machine(4));
    newcomer.options.peers = {address_of(3)};
    restart(newcomer);
    world.run_for(20s);
    BOOST_TEST((!holds(at(3), "ours") && !holds(newcomer, "theirs")));
}

BOOST_FIXTURE_TEST_CASE(a_member_without_a_vote_does_not_recover_a_list_that_its_voters_still_keep,
                        founding_lab) {
    add_founders(4);
    for (test_node& each : nodes()) {
        each.options.raft.voters_max = 3;
    }
    world.run_for(20s);
    const auto spare = std::ranges::find_if(
        nodes(), [](const test_node& each) { return list_of(each).status().voters.empty(); });
    BOOST_TEST_REQUIRE((spare != nodes().end()));
    const std::uint64_t number = list_of(*spare).status().number;
    BOOST_TEST(await(*spare, list_of(*spare).recover()).reason.contains("ask node"));
    BOOST_TEST(list_of(*spare).status().number == number);
}

BOOST_FIXTURE_TEST_CASE(a_voter_of_a_lost_group_is_healthy_without_a_vote_in_the_next_one, founding_lab) {
    add_founders(5);
    for (test_node& each : nodes()) {
        each.options.raft.voters_max = 3;
    }
    world.run_for(20s);
    for (const std::size_t id : {1, 2}) {
        world.kill(machine(id)); // their votes move to the nodes 4 and 5
        world.run_for(30s);
    }
    start_machines();
    world.run_for(30s);
    BOOST_TEST_REQUIRE((list_of(at(5)).status().voters == ids{3, 4, 5}));
    for (const std::size_t id : {1, 2, 3, 4}) {
        at(id).options.directory = "/empty";
        restart_at_once(at(id));
    }
    world.run_for(1min);
    BOOST_TEST((list_of(at(1)).status().voters == ids{1, 2, 3}));
    BOOST_TEST(health(1).summary == "all 5 members are healthy");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::listed
