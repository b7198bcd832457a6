// A node without data of its own opens only on evidence: a loaded peer's data, or the word of all peers that they are
// empty, too.
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/testing.hpp>

#include "sim_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(first_start_test)

namespace {

using namespace std::chrono_literals;

struct starting_nodes : sim_lab {
    /// Adds the next node. It names the nodes with these ids.
    sim_peer& add_naming(const std::vector<int>& ids, const std::string& directory = "") {
        node_options settings = options(node_id(nodes.size() + 1));
        for (const int id : ids) {
            settings.peers.push_back("10.0.0." + std::to_string(id) + ":7000");
        }
        settings.directory = directory;
        nodes.push_back(&add(settings));
        return *nodes.back();
    }

    [[nodiscard]] std::ptrdiff_t count_open() const {
        return std::ranges::count_if(
            nodes, [](const sim_peer* each) { return each->is_running() && !(*each)->is_loading(); });
    }

    [[nodiscard]] bool all_open_within(net::nanoseconds limit) {
        return all.run_until([this] { return count_open() == std::ssize(nodes); }, limit);
    }

    void restart(const sim_peer& which) {
        all.kill(which.machine());
        all.run_for(10ms);
        all.start(which.machine());
        all.run_for(10ms);
    }

    static void count_hit(const sim_peer& at) {
        at->open<crdt::grow_counter>("hits").update([](auto counter) { counter.increment(); });
    }

    [[nodiscard]] static std::uint64_t hits(const sim_peer& at) {
        return at->open<crdt::grow_counter>("hits")->value();
    }

    [[nodiscard]] static bool waits_for(const sim_peer& at, const std::string& whom) {
        return at->is_loading() &&
               at->admin().loading_obstacle().find("waits for " + whom) != std::string::npos;
    }

    std::vector<sim_peer*> nodes;
};

} // namespace

BOOST_FIXTURE_TEST_CASE(trap_ready_while_empty, starting_nodes) {
    sim_peer& one = add_naming({1, 2});
    const sim_peer& two = add_naming({1, 2});
    BOOST_TEST_REQUIRE(all_open_within(3s));
    count_hit(two);
    testing::cut(*two, 1);
    one.options.peers = {"two.internal:7000"};
    restart(one);
    all.run_for(5min);
    BOOST_TEST_REQUIRE(waits_for(one, "two.internal:7000 ("));
    BOOST_TEST(one->status().loading_obstacle == one->admin().loading_obstacle());
    BOOST_TEST(one.has_said("keeps loading, because it has no data of its own, and waits for two.internal"));
    readiness_probe probe(one.machine().here(), *one);
    BOOST_TEST(to_string(probe.check()) == "loading: " + one->admin().loading_obstacle());
    count_hit(one);
    BOOST_TEST(hits(one) == 1U);

    all.name_host(two.machine(), "two.internal");
    testing::heal(*two, 1);
    BOOST_TEST_REQUIRE(all_open_within(10s));
    BOOST_TEST(hits(one) == 2U);
    BOOST_TEST(to_string(probe.check()) == "ready");
    BOOST_TEST(one->status().lenient_starts == 0U);
}

BOOST_AUTO_TEST_CASE(a_cluster_without_disks_starts_and_restarts_by_itself_in_any_topology) {
    using topology = std::vector<std::vector<int>>;
    for (const topology& names :
         {topology{{1}}, topology{{1, 2, 3}, {1, 2, 3}, {1, 2, 3}}, topology{{}, {1}, {1}, {1}},
          topology{{2}, {3}, {4}, {5}, {6}, {1}}, topology{{2}, {1, 3}, {2, 4}, {3, 5}, {4}}}) {
        starting_nodes here;
        for (const std::vector<int>& each : names) {
            here.add_naming(each);
        }
        BOOST_TEST_REQUIRE(here.all_open_within(4s));
        for (const sim_peer* const each : here.nodes) {
            here.all.kill(each->machine());
        }
        for (const sim_peer* const each : here.nodes) {
            here.all.run_for(each->options.id == 2 ? 1min : 10ms);
            here.all.start(each->machine());
        }
        BOOST_TEST(here.all_open_within(5s));
    }
}

BOOST_FIXTURE_TEST_CASE(empty_nodes_do_not_vouch_for_a_distant_node_that_is_down, starting_nodes) {
    // A ring of four nodes, with a tail that ends at the only disk.
    for (const std::vector<int>& each : {std::vector{2}, {3}, {4}, {1, 5}, {6}, {7}}) {
        add_naming(each);
    }
    const sim_peer& last = add_naming({6}, "/");
    BOOST_TEST_REQUIRE(all_open_within(4s));
    count_hit(last);
    all.run_for(3s);
    for (const sim_peer* const each : nodes) {
        all.kill(each->machine());
    }
    all.run_for(10ms);
    for (const sim_peer* const each : nodes) {
        if (each != &last) {
            all.start(each->machine());
        }
    }
    all.run_for(2min);
    BOOST_TEST_REQUIRE(count_open() == 0);
    BOOST_TEST(waits_for(*nodes[5], "10.0.0.7:7000"));
    BOOST_TEST(waits_for(*nodes[4], "nodes "));

    all.start(last.machine());
    const auto is_open_only_with_data = [](const sim_peer* each) {
        return !each->is_running() || (*each)->is_loading() || hits(*each) == 1;
    };
    BOOST_TEST(all.run_until(
        [&] {
            BOOST_REQUIRE(std::ranges::all_of(nodes, is_open_only_with_data));
            return count_open() == 7;
        },
        20s));
}

BOOST_FIXTURE_TEST_CASE(a_disk_counts_as_data_only_once_the_node_has_loaded, starting_nodes) {
    const sim_peer& one = add_naming({2}, "/");
    all.run_for(1s);
    count_hit(one);
    all.run_for(3s);
    restart(one);
    all.run_for(1min);
    BOOST_TEST(hits(one) == 1U);
    BOOST_TEST_REQUIRE(one->is_loading());

    const sim_peer& two = add_naming({1});
    BOOST_TEST_REQUIRE(all_open_within(5s));
    all.run_for(3s);
    all.kill(two.machine());
    restart(one);
    BOOST_TEST(all.run_until([&] { return count_open() == 1; }, 11s));
}

BOOST_FIXTURE_TEST_CASE(a_node_that_has_loaded_an_empty_state_vouches_for_it_after_a_restart,
                        starting_nodes) {
    const sim_peer& one = add_naming({2, 3}, "/");
    const sim_peer& two = add_naming({1, 3});
    const sim_peer& three = add_naming({1, 2});
    BOOST_TEST_REQUIRE(all_open_within(3s));
    all.run_for(3s);
    all.kill(three.machine());
    all.kill(two.machine());
    restart(one);
    all.start(two.machine());
    BOOST_TEST(all.run_until([&] { return count_open() == 2; }, 14s));
}

BOOST_AUTO_TEST_CASE(expected_members_are_awaited_while_dns_knows_only_the_node_itself) {
    for (const bool is_raft_managed : {false, true}) {
        starting_nodes here;
        const auto add_member = [&]() -> const sim_peer& {
            sim_peer& added = here.add_naming({}, "/");
            added.options.peers = {"peers.internal:7000"};
            if (is_raft_managed) {
                added.options.raft_members.emplace();
                added.options.bootstrap_expect = 2;
            } else {
                added.options.members = {1, 2};
            }
            return added;
        };
        const sim_peer& one = add_member();
        here.all.name_host(one.machine(), "peers.internal");
        here.all.run_for(1min);
        BOOST_TEST_REQUIRE(here.waits_for(one, "node 2 ("));
        add_member();
        BOOST_TEST(here.all_open_within(5s));
    }
}

BOOST_FIXTURE_TEST_CASE(names_that_all_lead_back_to_the_node_are_no_evidence, starting_nodes) {
    sim_peer& one = add_naming({});
    one.options.peers = {"one.internal:7000", "two.internal:7000"};
    all.name_host(one.machine(), "one.internal");
    all.name_host(one.machine(), "two.internal");
    all.run_for(1min);
    BOOST_TEST(waits_for(one, "the peers whose addresses lead back"));
    one->admin().stop_dialling("two.internal:7000");
    BOOST_TEST(all_open_within(4s));
}

BOOST_FIXTURE_TEST_CASE(one_lenient_node_opens_all_and_says_so, starting_nodes) {
    sim_peer& one = add_naming({2, 3});
    one.options.life.starts_leniently = true;
    const sim_peer& two = add_naming({1, 3});
    all.run_for(9s);
    BOOST_TEST(count_open() == 0);
    BOOST_TEST_REQUIRE(all_open_within(5s));
    BOOST_TEST(one.has_event("lenient_start"));
    BOOST_TEST(one->status().lenient_starts == 1U);
    BOOST_TEST(two->status().lenient_starts == 0U);
    // With evidence, the option is not used.
    restart(one);
    BOOST_TEST_REQUIRE(all_open_within(5s));
    BOOST_TEST(one->status().lenient_starts == 0U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
