// A node without data of its own opens only on evidence: a loaded peer's data, or the word of all peers that they are
// empty, too.
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/testing.hpp>

#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(first_start_test)

namespace {

using namespace std::chrono_literals;

struct starting_nodes : test_cluster {
    /// Adds the next node. It names the nodes with these ids.
    test_node& add_naming(const std::vector<std::size_t>& ids, const std::string& directory = "") {
        test_node& added = add_dialling(ids);
        added.options.directory = directory;
        return added;
    }

    [[nodiscard]] std::ptrdiff_t count_open() const {
        return std::ranges::count_if(
            nodes(), [](const test_node& each) { return each.is_running() && !each->is_loading(); });
    }

    [[nodiscard]] bool all_open_within(net::nanoseconds limit) {
        return world.run_until([this] { return count_open() == std::ssize(nodes()); }, limit);
    }

    void restart_and_run(const test_node& which) {
        restart(which);
        world.run_for(10ms);
    }

    static void count_hit(const test_node& at) {
        at->open<crdt::grow_counter>("hits").update([](auto counter) { counter.increment(); });
    }

    [[nodiscard]] static std::uint64_t hits(const test_node& at) {
        return at->open<crdt::grow_counter>("hits")->value();
    }

    [[nodiscard]] static bool waits_for(const test_node& at, const std::string& whom) {
        return at->is_loading() && at->admin().loading_obstacle().contains("waits for " + whom);
    }
};

} // namespace

BOOST_FIXTURE_TEST_CASE(trap_ready_while_empty, starting_nodes) {
    test_node& one = add_naming({1, 2});
    const test_node& two = add_naming({1, 2});
    BOOST_TEST_REQUIRE(all_open_within(3s));
    count_hit(two);
    testing::cut(*two, 1);
    one.options.peers = {"two.internal:7000"};
    restart_and_run(one);
    world.run_for(5min);
    BOOST_TEST_REQUIRE(waits_for(one, "two.internal:7000 ("));
    BOOST_TEST(one->status().loading_obstacle == one->admin().loading_obstacle());
    BOOST_TEST(
        one.has_said("keeps loading, because it belongs to no cluster yet, and waits for two.internal"));
    readiness_probe probe(one.machine().here(), *one);
    BOOST_TEST(to_string(probe.check()) == "loading: " + one->admin().loading_obstacle());
    count_hit(one);
    BOOST_TEST(hits(one) == 1U);

    world.name_host(two.machine(), "two.internal");
    testing::heal(*two, 1);
    BOOST_TEST_REQUIRE(all_open_within(10s));
    BOOST_TEST(hits(one) == 2U);
    BOOST_TEST(to_string(probe.check()) == "ready");
    BOOST_TEST(one->status().lenient_starts == 0U);
}

BOOST_AUTO_TEST_CASE(a_cluster_without_disks_starts_and_restarts_by_itself_in_any_topology) {
    using topology = std::vector<std::vector<std::size_t>>;
    for (const topology& names :
         {topology{{1}}, topology{{1, 2, 3}, {1, 2, 3}, {1, 2, 3}}, topology{{}, {1}, {1}, {1}},
          topology{{2}, {3}, {4}, {5}, {6}, {1}}, topology{{2}, {1, 3}, {2, 4}, {3, 5}, {4}}}) {
        starting_nodes here;
        for (const std::vector<std::size_t>& each : names) {
            here.add_naming(each);
        }
        BOOST_TEST_REQUIRE(here.all_open_within(4s));
        for (const test_node& each : here.nodes()) {
            here.world.kill(each.machine());
        }
        for (const test_node& each : here.nodes()) {
            here.world.run_for(each.options.id == 2 ? 1min : 10ms);
            here.world.start(each.machine());
        }
        BOOST_TEST(here.all_open_within(5s));
    }
}

BOOST_FIXTURE_TEST_CASE(empty_nodes_do_not_vouch_for_a_distant_node_that_is_down, starting_nodes) {
    // A ring of four nodes, with a tail that ends at the only disk.
    for (const std::vector<std::size_t>& each : {std::vector<std::size_t>{2}, {3}, {4}, {1, 5}, {6}, {7}}) {
        add_naming(each);
    }
    const test_node& last = add_naming({6}, "/");
    cut_unnamed_links();
    BOOST_TEST_REQUIRE(all_open_within(4s));
    count_hit(last);
    world.run_for(3s);
    for (const test_node& each : nodes()) {
        world.kill(each.machine());
    }
    world.run_for(10ms);
    for (const test_node& each : nodes()) {
        if (&each != &last) {
            world.start(each.machine());
        }
    }
    world.run_for(2min);
    BOOST_TEST_REQUIRE(count_open() == 0);
    BOOST_TEST(waits_for(at(6), "10.0.0.7:7000"));
    BOOST_TEST(waits_for(at(5), "a link to node "));

    world.start(last.machine());
    const auto is_open_only_with_data = [](const test_node& each) {
        return !each.is_running() || each->is_loading() || hits(each) == 1;
    };
    BOOST_TEST(world.run_until(
        [&] {
            BOOST_REQUIRE(std::ranges::all_of(nodes(), is_open_only_with_data));
            return count_open() == 7;
        },
        20s));
}

BOOST_FIXTURE_TEST_CASE(a_disk_counts_as_data_only_once_the_node_has_loaded, starting_nodes) {
    const test_node& one = add_naming({2}, "/");
    world.run_for(1s);
    count_hit(one);
    world.run_for(3s);
    restart_and_run(one);
    world.run_for(1min);
    BOOST_TEST(hits(one) == 1U);
    BOOST_TEST_REQUIRE(one->is_loading());

    const test_node& two = add_naming({1});
    BOOST_TEST_REQUIRE(all_open_within(5s));
    world.run_for(3s);
    world.kill(two.machine());
    restart_and_run(one);
    BOOST_TEST(world.run_until([&] { return count_open() == 1; }, 11s));
}

BOOST_FIXTURE_TEST_CASE(a_node_that_has_loaded_an_empty_state_vouches_for_it_after_a_restart,
                        starting_nodes) {
    const test_node& one = add_naming({2, 3}, "/");
    const test_node& two = add_naming({1, 3});
    const test_node& three = add_naming({1, 2});
    BOOST_TEST_REQUIRE(all_open_within(3s));
    world.run_for(3s);
    world.kill(three.machine());
    world.kill(two.machine());
    restart_and_run(one);
    world.start(two.machine());
    BOOST_TEST(world.run_until([&] { return count_open() == 2; }, 14s));
}

BOOST_AUTO_TEST_CASE(expected_members_are_awaited_while_dns_knows_only_the_node_itself) {
    for (const bool expects_two : {false, true}) {
        starting_nodes here;
        const auto add_member = [&]() -> const test_node& {
            test_node& added = here.add_naming({}, "/");
            added.options.peers = {"peers.internal:7000"};
            if (expects_two) {

                added.options.bootstrap_expect = 2;
            } else {
                added.options.members = {1, 2};
            }
            return added;
        };
        const test_node& one = add_member();
        here.world.name_host(one.machine(), "peers.internal");
        here.world.run_for(1min);
        BOOST_TEST_REQUIRE(here.waits_for(one, "a link to node 2"));
        add_member();
        BOOST_TEST(here.all_open_within(5s));
    }
}

BOOST_AUTO_TEST_CASE(a_seed_without_peers_waits_for_the_members_that_its_options_name) {
    for (const bool has_ids : {false, true}) {
        starting_nodes here;
        test_node& seed = here.add_naming({}, "/");
        if (has_ids) {
            seed.options.members = {1, 2};
        } else {
            seed.options.bootstrap_expect = 2;
        }
        const node_options common = seed.options;
        here.world.run_for(1min);
        BOOST_TEST_REQUIRE(here.waits_for(seed, "a link to node 2"));

        test_node& second = here.add_naming({1}, "/");
        second.options.members = common.members;
        second.options.bootstrap_expect = common.bootstrap_expect;
        BOOST_TEST(here.all_open_within(10s));
    }
}

BOOST_FIXTURE_TEST_CASE(names_that_all_lead_back_to_the_node_are_no_evidence, starting_nodes) {
    test_node& one = add_naming({});
    one.options.peers = {"one.internal:7000", "two.internal:7000"};
    world.name_host(one.machine(), "one.internal");
    world.name_host(one.machine(), "two.internal");
    world.run_for(1min);
    BOOST_TEST(waits_for(one, "the peers whose addresses lead back"));
    one->admin().stop_dialling("two.internal:7000");
    BOOST_TEST(all_open_within(4s));
}

BOOST_FIXTURE_TEST_CASE(a_lenient_node_opens_without_a_cluster_and_says_so, starting_nodes) {
    test_node& one = add_naming({2, 3});
    one.options.life.starts_leniently = true;
    const test_node& two = add_naming({1, 3});
    world.run_for(9s);
    BOOST_TEST(count_open() == 0);
    world.run_for(5s);
    BOOST_TEST_REQUIRE(!one->is_loading());
    BOOST_TEST(one.has_event("lenient_start"));
    BOOST_TEST(one->status().lenient_starts == 1U);
    BOOST_TEST(waits_for(two, "10.0.0.3:7000"));
    count_hit(one);

    add_naming({1, 2});
    BOOST_TEST_REQUIRE(all_open_within(10s));
    BOOST_TEST((hits(two) == 1U && two->status().lenient_starts == 0U));
    // With evidence, the option is not used.
    restart_and_run(one);
    BOOST_TEST_REQUIRE(all_open_within(5s));
    BOOST_TEST(one->status().lenient_starts == 0U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
