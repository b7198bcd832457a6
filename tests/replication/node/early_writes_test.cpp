// Writes that an empty node makes before it meets its cluster, with a clock that is behind.
#include "../../support/test_cluster.hpp"
#include "node/early_writes.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(early_writes_test)

namespace {

using namespace std::chrono_literals;

/// Five members, whose first incarnations are closed.
struct closed_cluster : test_cluster {
    closed_cluster() {
        add_mesh(5);
        settle();
        for (const test_node& each : nodes()) {
            count_at(each);
            restart(each, net::sim::ending::stopped);
            world.run_for(30s);
        }
    }

    static void count_at(const test_node& on) {
        on->open<crdt::grow_counter>("hits").update([](auto hits) { hits.increment(); });
    }

    /// Restarts a node, which then writes while it is cut off from the members 1 to 3.
    void write_early(const test_node& on, net::nanoseconds clock_jump = -1h) {
        world.jump_clock(on.machine(), clock_jump);
        restart(on);
        await([&on] { return on.has_objects(); });
        count_at(on);
        world.run_for(2s);
    }

    /// Removes node 5, and starts it empty. It meets only the emptied node 4, which then joins and brings its write along.
    void bring_write_of_removed_id(net::nanoseconds clock_jump) {
        world.kill(machine(5));
        world.run_for(20s);
        BOOST_TEST_REQUIRE(forget(at(1), 5).reason == "");
        world.run_for(30s);
        partition({4, 5});
        write_early(at(4), 0s);
        write_early(at(5), clock_jump);
        await([this] { return at(4)->open<crdt::grow_counter>("hits")->value() == 2U; });
        heal();
        partition({5});
        world.run_for(60s);
        BOOST_TEST_REQUIRE(at(1)->open<crdt::grow_counter>("hits")->value() == 7U);
    }

    /// Lets the newcomers 6 and 7 meet. While node 6 is cut off, node 7 joins, dies and is removed.
    void remove_one_of_two_newcomers() {
        add_dialling({1});
        add_dialling({1, 6});
        partition({6, 7});
        await([this] { return at(6).links() == 1; });
        heal();
        partition({6});
        await([this] { return !at(7)->is_loading(); });
        world.kill(machine(7));
        world.run_for(20s);
        BOOST_TEST_REQUIRE(forget(at(1), 7).reason == "");
        heal();
    }

    void expect_everywhere(std::uint64_t hits) {
        world.run_for(40s);
        for (const test_node& each : nodes()) {
            BOOST_TEST(each->admin().loading_obstacle() == "");
            BOOST_TEST(each->open<crdt::grow_counter>("hits")->value() == hits);
        }
    }
};

} // namespace

BOOST_AUTO_TEST_CASE(only_closed_incarnations_get_new_names_and_keep_their_order) {
    batch_vector origins;
    for (const crdt::replica_id origin : {crdt::replica_id{1, 7}, {1, 900}, {1, 5000}, {2, 7}}) {
        origins.advance(origin, 3);
    }
    crdt::dot_vector closed;
    closed.advance({1, 1000}, crdt::dot_vector::closed);
    const crdt::detail::replica_renaming renaming = detail::plan_renaming(origins, closed);
    BOOST_TEST(renaming.incarnations.size() == 2U);
    BOOST_TEST(renaming({1, 7}).incarnation == 1009U);
    BOOST_TEST(renaming({1, 900}).incarnation == 1010U);
}

BOOST_FIXTURE_TEST_CASE(an_early_write_is_kept_and_reaches_its_level, closed_cluster) {
    partition({5});
    write_early(at(5));
    const auto confirmed = spawn(at(5), at(5)->write_barrier(call_options(consistency_level::majority, 30s)));
    heal();
    BOOST_TEST(await(confirmed).reason == "");
    expect_everywhere(6);
    BOOST_TEST(at(5).has_said("has moved early writes"));
}

BOOST_FIXTURE_TEST_CASE(early_writes_that_newcomers_have_exchanged_count_once, closed_cluster) {
    partition({4, 5});
    world.kill(machine(5));
    write_early(at(4));
    write_early(at(5));
    await([this] { return at(4)->open<crdt::grow_counter>("hits")->value() == 2U; });
    heal();
    expect_everywhere(7);
}

BOOST_AUTO_TEST_CASE(early_writes_on_a_disk_count_once_even_if_the_power_fails_meanwhile) {
    for (net::nanoseconds delay = 0ms; delay < 8ms; delay += 1ms) {
        closed_cluster here;
        here[5].options.directory = "/data";
        here.partition({5});
        here.write_early(here[5]);
        here.write_early(here[5], 1min);
        here.heal();
        here.await([&here] { return here[5].has_said("has moved early writes"); });
        here.world.run_for(delay);
        here.restart(here[5], net::sim::ending::lost_power);
        here.expect_everywhere(7);
        here.restart(here[5]);
        here.expect_everywhere(7);
    }
}

BOOST_FIXTURE_TEST_CASE(early_writes_arrive_after_their_node_has_forgotten_a_removal, closed_cluster) {
    partition({5});
    at(5).options.life.starts_leniently = true;
    write_early(at(5));
    await([this] { return !at(5)->is_loading(); });
    auto guests = at(5)->open<crdt::or_set<std::string>>("guests");
    guests.update([](auto set) { set.add("ann"); });
    BOOST_TEST(guests.remove());
    await([this] { return at(5)->status().objects == 1; });
    heal();
    expect_everywhere(6);
}

BOOST_FIXTURE_TEST_CASE(a_removed_newcomer_does_not_bring_its_early_writes_again, closed_cluster) {
    test_node& bringer = add_dialling({1});
    test_node& removed = add_dialling({1, 6});
    partition({6, 7});
    await([&removed] { return removed.has_objects(); });
    count_at(removed);
    world.run_for(2s);
    heal();
    partition({7});
    world.run_for(20s);
    BOOST_TEST_REQUIRE(bringer->open<crdt::grow_counter>("hits")->value() == 6U);
    BOOST_TEST_REQUIRE(forget(at(1), 7).reason == "");
    world.run_for(30s);
    heal();
    world.run_for(30s);
    BOOST_TEST(removed->admin().is_banned());
    BOOST_TEST(at(1)->open<crdt::grow_counter>("hits")->value() == 6U);
}

BOOST_AUTO_TEST_CASE(a_removed_id_joins_again_after_another_newcomer_has_brought_its_writes) {
    for (const net::nanoseconds clock_jump : {0s, -50s, -3600s}) {
        BOOST_TEST_CONTEXT("clock jump " << clock_jump.count()) {
            closed_cluster here;
            here.bring_write_of_removed_id(clock_jump);
            here.heal();
            here.expect_everywhere(7);
        }
    }
}

BOOST_AUTO_TEST_CASE(such_a_copy_stays_out_if_it_is_removed_in_turn) {
    for (const net::nanoseconds clock_jump : {0s, -50s, -3600s}) {
        BOOST_TEST_CONTEXT("clock jump " << clock_jump.count()) {
            closed_cluster here;
            here.bring_write_of_removed_id(clock_jump);
            BOOST_TEST(here.forget(here[1], 5).reason == "");
            here.world.run_for(30s);
            here.heal();
            here.world.run_for(30s);
            BOOST_TEST(here[5]->admin().is_banned());
            BOOST_TEST(here[1]->open<crdt::grow_counter>("hits")->value() == 7U);
        }
    }
}

BOOST_FIXTURE_TEST_CASE(a_newcomer_is_not_taken_for_a_removed_one_that_another_newcomer_has_met,
                        closed_cluster) {
    remove_one_of_two_newcomers();
    partition({6, 7});
    world.jump_clock(machine(7), -1h);
    world.start(machine(7));
    await([this] { return at(6).links() == 1; });
    world.run_for(2s);
    heal();
    partition({6});
    world.run_for(20s);
    BOOST_TEST(at(7)->admin().loading_obstacle() == "");
}

BOOST_FIXTURE_TEST_CASE(a_late_newcomer_does_not_bring_a_removed_one_back, closed_cluster) {
    remove_one_of_two_newcomers();
    world.run_for(30s);
    BOOST_TEST(!at(6)->is_loading());
    BOOST_TEST(forget(at(1), 7).reason == "node 7 was removed already");
    BOOST_TEST(forget(at(6), 7).reason == "node 7 was removed already");
}

BOOST_FIXTURE_TEST_CASE(a_node_that_has_left_does_not_introduce_a_newcomer, closed_cluster) {
    BOOST_TEST_REQUIRE(await(at(4), at(4)->admin().members()->leave()).reason == "");
    // Node 4 never hears of the closing that ends this incarnation.
    restart(at(5), net::sim::ending::stopped);
    world.run_for(60s);
    restart(at(5), net::sim::ending::stopped);
    world.run_for(30s);
    partition({4, 5});
    write_early(at(5), -60s);
    heal();
    world.run_for(40s);
    BOOST_TEST(at(5)->admin().loading_obstacle() == "");
    BOOST_TEST(at(1)->open<crdt::grow_counter>("hits")->value() == 6U);
}

BOOST_FIXTURE_TEST_CASE(a_directory_under_another_node_id_keeps_its_names, closed_cluster) {
    at(5).options.directory = "/data";
    restart(at(5), net::sim::ending::stopped);
    world.run_for(30s);
    at(5).options.id = 6;
    restart(at(5), net::sim::ending::stopped);
    expect_everywhere(5);
    BOOST_TEST(!at(5).has_said("has moved early writes"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
