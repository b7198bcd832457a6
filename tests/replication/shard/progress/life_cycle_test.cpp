// A starting node loads the data of its peers before it opens to clients. A stopping node hands its data over to a peer
// before its process ends. So an ordinary restart loses no data.
#include "../../../net/random_seed.hpp"
#include "life_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <random>
#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(life_cycle_test)

namespace {

using namespace std::chrono_literals;
using codec::node_phase;

void open_pair(life_lab& lives) {
    lives.start(0);
    lives.start(1);
    lives.link(0, 1);
    lives.run_until([&] { return lives.is_open(0) && lives.is_open(1); });
}

constexpr int many = 200;

/// Transfers some of node 0's objects to node 1, which is still loading. Holds back the remaining objects.
void transfer_some(life_lab& lives) {
    lives.link(0, 1);
    lives.bench().hold(0, 1);
    lives.run_until([&] {
        static_cast<void>(lives.bench().let_through(0, 1, 1));
        return lives.bench().objects(1).size() > 10;
    });
    BOOST_TEST_REQUIRE(lives.bench().objects(1).size() < many);
}

} // namespace

BOOST_AUTO_TEST_CASE(nodes_that_start_together_open_together) {
    life_lab lives(3);
    for (std::size_t node = 0; node < 3; ++node) {
        lives.start(node);
    }
    lives.pass(1s);
    BOOST_TEST(!lives.is_open(0));
    lives.link(0, 1);
    lives.link(0, 2);
    lives.link(1, 2);
    BOOST_TEST(
        (lives.run_until([&] { return lives.is_open(0) && lives.is_open(1) && lives.is_open(2); }) < 1s));
}

/// A restarted node must not serve clients until it has loaded the data of its peer.
BOOST_AUTO_TEST_CASE(trap_ready_while_empty) {
    life_lab lives(2, small_buffers());
    open_pair(lives);
    fill(lives.bench(), 0, 50);
    lives.pass(1s);
    lives.start(1);
    lives.link(0, 1);
    lives.bench().hold(0, 1);
    lives.pass(5s);
    BOOST_TEST(!lives.is_open(1));
    lives.bench().hold(0, 1, false);
    lives.run_until([&] { return lives.is_open(1); });
    BOOST_TEST(lives.bench().objects(1).size() == 50U);
}

BOOST_AUTO_TEST_CASE(a_node_keeps_loading_if_the_link_breaks_during_the_transfer) {
    life_lab lives(3, small_buffers());
    lives.names(1, {2});
    open_pair(lives);
    fill(lives.bench(), 0, many);
    lives.start(2);
    lives.start(1);
    transfer_some(lives);
    lives.pass(4s);
    BOOST_TEST(!lives.is_open(1));
    // Node 1 is now linked to its only configured peer, node 2, which has no objects.
    lives.link(1, 2);
    lives.unlink(0, 1);
    lives.pass(2s);
    BOOST_TEST(!lives.is_open(1));
    lives.link(0, 1);
    lives.run_until([&] { return lives.is_open(1); });
    BOOST_TEST(lives.bench().objects(1).size() == many);
}

BOOST_AUTO_TEST_CASE(a_peer_that_never_returns_delays_the_start_by_a_bounded_time) {
    life_lab lives(2, small_buffers());
    open_pair(lives);
    fill(lives.bench(), 0, many);
    lives.start(1);
    transfer_some(lives);
    lives.unlink(0, 1);
    const net::nanoseconds took = lives.run_until([&] { return lives.is_open(1); });
    BOOST_TEST((took >= 9s && took < 11s));
}

BOOST_AUTO_TEST_CASE(a_link_that_breaks_repeatedly_delays_the_start_by_a_bounded_time) {
    life_lab lives(2, small_buffers());
    open_pair(lives);
    fill(lives.bench(), 0, many);
    lives.start(1);
    transfer_some(lives);
    net::nanoseconds took{};
    while (!lives.is_open(1) && took < 1min) {
        lives.unlink(0, 1);
        took += 5s;
        lives.pass(5s);
        lives.link(0, 1);
        took += 100ms;
        lives.pass(100ms);
    }
    BOOST_TEST((took < 40s));
}

BOOST_AUTO_TEST_CASE(no_stall_and_no_broken_link_opens_a_node_without_data) {
    life_lab lives(3, small_buffers());
    open_pair(lives);
    fill(lives.bench(), 0, many);
    // The only peer that node 1 names is empty, too.
    lives.names(1, {2});
    lives.names(2, {1});
    lives.start_without_data(1);
    lives.start_without_data(2);
    transfer_some(lives);
    lives.link(1, 2);
    lives.pass(40s);
    BOOST_TEST(lives.life(1).is_blocked());
    for (int attempt = 0; attempt < 5; ++attempt) {
        lives.unlink(0, 1);
        lives.pass(11s);
        BOOST_TEST_REQUIRE((!lives.is_open(1) && !lives.is_open(2)));
        BOOST_TEST((*lives.life(1).obstacle() == opening_obstacle(awaited::sources{{1}})));
        lives.link(0, 1);
        lives.bench().hold(0, 1);
    }
    lives.bench().hold(0, 1, false);
    lives.run_until([&] { return lives.is_open(2); });
    BOOST_TEST(lives.bench().objects(2).size() == many);
}

BOOST_AUTO_TEST_CASE(a_stopping_peer_is_evidence_only_if_it_had_loaded) {
    for (const bool had_loaded : {true, false}) {
        life_lab lives(3);
        if (had_loaded) {
            open_pair(lives);
        } else {
            lives.start_without_data(0);
            lives.start_without_data(1);
            lives.link(0, 1);
            lives.pass(1s);
        }
        lives.start_without_data(1);
        add(lives.bench(), 0, "basket", "tea");
        lives.stop(0);
        lives.link(0, 1);
        lives.pass(20s);
        BOOST_TEST(lives.bench().set(1, "basket").contains("tea"));
        BOOST_TEST(lives.is_open(1) == had_loaded);
    }
}

BOOST_AUTO_TEST_CASE(a_loading_node_waits_for_pending_changes_of_its_peers) {
    life_lab lives(2);
    open_pair(lives);
    lives.start(1);
    // When node 1 is linked, node 0 has not put this change into a batch yet.
    add(lives.bench(), 0, "basket", "tea");
    lives.link(0, 1);
    lives.run_until([&] { return lives.is_open(1); });
    BOOST_TEST(lives.bench().set(1, "basket").contains("tea"));
}

BOOST_AUTO_TEST_CASE(a_peer_that_cannot_be_linked_delays_the_start_by_a_bounded_time) {
    life_lab lives(3);
    lives.start(0);
    lives.start(1);
    lives.link(0, 1);
    const net::nanoseconds alone = lives.run_until([&] { return lives.is_open(0) && lives.is_open(1); });
    BOOST_TEST((alone >= 10s && alone < 11s));
    lives.start(1);
    lives.link(0, 1);
    const net::nanoseconds beside_open = lives.run_until([&] { return lives.is_open(1); });
    BOOST_TEST((beside_open >= 3s && beside_open < 4s));
}

BOOST_AUTO_TEST_CASE(a_node_without_configured_peers_waits_for_an_incoming_link) {
    life_lab lives(2);
    lives.names(0, {});
    lives.start(0);
    const net::nanoseconds alone = lives.run_until([&] { return lives.is_open(0); });
    BOOST_TEST((alone >= 3s && alone < 4s));
    lives.start(1);
    lives.link(0, 1);
    lives.run_until([&] { return lives.is_open(1); });
    add(lives.bench(), 1, "basket", "tea");
    lives.pass(1s);
    lives.start(0);
    lives.pass(1s);
    lives.link(0, 1);
    lives.run_until([&] { return lives.is_open(0); });
    BOOST_TEST(lives.bench().set(0, "basket").contains("tea"));
}

BOOST_AUTO_TEST_CASE(trap_stop_loses_writes) {
    life_lab lives(2);
    open_pair(lives);
    lives.bench().hold(0, 1);
    add(lives.bench(), 0, "basket", "tea");
    lives.stop(0);
    lives.pass(3s);
    BOOST_TEST(lives.runs(0));
    lives.bench().hold(0, 1, false);
    lives.run_until([&] { return !lives.runs(0); });
    BOOST_TEST(lives.bench().set(1, "basket").contains("tea"));
}

BOOST_AUTO_TEST_CASE(a_stopping_node_hands_over_objects_of_an_interrupted_transfer) {
    life_lab lives(3, small_buffers());
    open_pair(lives);
    fill(lives.bench(), 0, many);
    lives.names(2, {});
    lives.start(2);
    lives.run_until([&] { return lives.is_open(2); });
    lives.start(1);
    lives.link(1, 2);
    lives.pass(1s);
    transfer_some(lives);
    lives.unlink(0, 1);
    const std::size_t brought = lives.bench().objects(1).size();
    lives.pass(1s);
    lives.stop(1);
    lives.run_until([&] { return !lives.runs(1); });
    BOOST_TEST(lives.bench().objects(2).size() == brought);
}

BOOST_AUTO_TEST_CASE(a_stopping_node_waits_for_an_absent_peer) {
    life_lab lives(2);
    open_pair(lives);
    lives.unlink(0, 1);
    add(lives.bench(), 0, "basket", "tea");
    lives.stop(0);
    lives.pass(2s);
    BOOST_TEST(lives.runs(0));
    lives.start(1);
    lives.link(0, 1);
    BOOST_TEST((lives.run_until([&] { return !lives.runs(0); }) < 1s));
    BOOST_TEST(lives.bench().set(1, "basket").contains("tea"));
}

BOOST_AUTO_TEST_CASE(batches_count_as_delivered_to_a_peer_that_has_stopped_at_the_same_time) {
    life_lab lives(3);
    open_pair(lives);
    add(lives.bench(), 0, "basket", "tea");
    lives.pass(1s);
    lives.names(1, {0}); // only node 0 goes on waiting for node 2
    lives.stop(0);
    lives.stop(1);
    lives.pass(1s);
    BOOST_TEST_REQUIRE((lives.runs(0) && !lives.is_linked(0, 1)));
    BOOST_TEST(lives.life(0).undelivered() == 0U);
}

BOOST_AUTO_TEST_CASE(a_stop_without_peers_takes_a_bounded_time_and_counts_undelivered_batches) {
    life_lab lives(2);
    open_pair(lives);
    add(lives.bench(), 0, "basket", "milk");
    lives.pass(1s);
    // Node 1 has received the first write, but both writes count as undelivered, since no node is linked now.
    lives.unlink(0, 1);
    add(lives.bench(), 0, "basket", "tea");
    lives.stop(0);
    const life_cycle& life = lives.life(0);
    std::uint64_t undelivered = 0;
    const net::nanoseconds took = lives.run_until([&] {
        undelivered = lives.runs(0) ? life.undelivered() : undelivered;
        return !lives.runs(0);
    });
    BOOST_TEST((took >= 8s && took < 9s));
    BOOST_TEST(undelivered == 2U);
}

BOOST_AUTO_TEST_CASE(nodes_that_stop_together_do_not_wait_for_each_other) {
    life_lab lives(3);
    for (std::size_t node = 0; node < 3; ++node) {
        lives.start(node);
    }
    lives.link(0, 1);
    lives.link(0, 2);
    lives.link(1, 2);
    lives.run_until([&] { return lives.is_open(0) && lives.is_open(1) && lives.is_open(2); });
    for (std::size_t node = 0; node < 3; ++node) {
        lives.stop(node);
    }
    // No node waits for another to take over its data, since all are stopping.
    BOOST_TEST((lives.run_until([&] { return !lives.runs(0) && !lives.runs(1) && !lives.runs(2); }) < 1s));
}

BOOST_AUTO_TEST_CASE(a_node_that_was_never_linked_stops_at_once) {
    life_lab lives(1);
    lives.start(0);
    lives.run_until([&] { return lives.is_open(0); });
    lives.stop(0);
    BOOST_TEST((lives.run_until([&] { return !lives.runs(0); }) < 10ms));
}

BOOST_AUTO_TEST_CASE(an_empty_node_stops_at_once) {
    life_lab lives(2);
    lives.start(0); // its configured peer does not exist
    lives.pass(1s);
    lives.stop(0);
    BOOST_TEST((lives.run_until([&] { return !lives.runs(0); }) < 10ms));
}

BOOST_AUTO_TEST_CASE(all_nodes_learn_which_changes_have_reached_every_node) {
    life_lab lives(3);
    for (std::size_t node = 0; node < 3; ++node) {
        lives.start(node);
    }
    lives.link(0, 1);
    lives.link(1, 2);
    lives.link(0, 2);
    lives.run_until([&] { return lives.is_open(0) && lives.is_open(1) && lives.is_open(2); });
    lives.bench().hold(0, 1);
    lives.bench().hold(0, 2);
    add(lives.bench(), 0, "basket", "tea");
    const std::uint64_t written = lives.bench().objects(0).wall_time();
    lives.pass(4s);
    for (std::size_t node = 0; node < 3; ++node) {
        BOOST_TEST(lives.bench().machine(node).times().stable() < written);
    }
    lives.bench().hold(0, 1, false);
    lives.bench().hold(0, 2, false);
    const auto is_settled = [&](std::size_t node) {
        return lives.bench().machine(node).times().stable() >= written;
    };
    lives.run_until([&] { return is_settled(0) && is_settled(1) && is_settled(2); });
    BOOST_TEST(lives.bench().set(2, "basket").contains("tea"));
}

/// Nodes write, restart and lose links in random order. A node is stopped only while all nodes are open.
BOOST_AUTO_TEST_CASE(rolling_restarts_in_random_schedules_lose_nothing) {
    const std::uint64_t seed = net::testing::random_seed();
    std::mt19937_64 random(seed);
    for (int round = 0; round < 30; ++round) {
        const std::size_t nodes = 2 + random() % 2;
        life_lab lives(nodes, round % 2 == 0 ? small_buffers() : delta_options());
        for (std::size_t node = 0; node < nodes; ++node) {
            lives.start(node);
        }
        std::size_t written = 0;
        for (int step = 0; step < 200; ++step) {
            bool all_open = true;
            for (std::size_t node = 0; node < nodes; ++node) {
                all_open = all_open && lives.is_open(node);
            }
            const std::size_t a = random() % nodes;
            const std::size_t b = (a + 1 + random() % (nodes - 1)) % nodes;
            const std::uint64_t choice = random() % 10;
            if (!lives.runs(a)) {
                lives.start(a);
            } else if (choice < 4 && lives.is_open(a)) {
                add(lives.bench(), a, "basket " + std::to_string(written), "tea");
                ++written;
            } else if (choice < 5 && all_open) {
                lives.stop(a);
            } else if (choice < 6 && lives.is_linked(a, b)) {
                lives.unlink(a, b);
            } else if (lives.runs(b) && !lives.is_linked(a, b)) {
                lives.link(a, b);
            }
            lives.pass(std::chrono::milliseconds(random() % 300));
        }
        for (std::size_t a = 0; a < nodes; ++a) {
            if (!lives.runs(a)) {
                lives.start(a);
            }
        }
        for (std::size_t a = 0; a < nodes; ++a) {
            for (std::size_t b = a + 1; b < nodes; ++b) {
                if (!lives.is_linked(a, b)) {
                    lives.link(a, b);
                }
            }
        }
        lives.pass(60s);
        for (std::size_t node = 0; node < nodes; ++node) {
            BOOST_TEST_REQUIRE(lives.bench().objects(node).size() == written,
                               "PHOENIX_TEST_SEED=" << seed << ", round " << round);
        }
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
