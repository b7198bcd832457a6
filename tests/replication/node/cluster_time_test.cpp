// No single clock decides the cluster time, and a provisional time destroys nothing.
#include <phoenix/crdt/expiring.hpp>
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <initializer_list>
#include <string>
#include <system_error>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(cluster_time_test)

namespace {

using namespace std::chrono_literals;
using basket = crdt::expiring<crdt::or_set<std::string>>;
using title = crdt::lww_register<std::string>;
using node_ids = std::initializer_list<std::size_t>;

void add_timed_types(type_registry& types) {
    types.add<basket>("basket");
    types.add<title>("title");
}

void fill(const test_node& peer, const std::string& key, std::chrono::seconds life) {
    object<basket> handle = peer->open<basket>(key);
    handle.update([](auto set) { set.add("tea"); });
    handle.expire_after(life);
}

[[nodiscard]] bool sees(const test_node& peer, const std::string& key) {
    return peer->open<basket>(key)->contains("tea");
}

[[nodiscard]] bool stores(const test_node& peer, const std::string& key) {
    return !unstable::objects(*peer).read<basket>(key).is_removed();
}

/// Three nodes with disks, and a session that lives for 30 minutes.
struct fleet : test_cluster {
    /// The clocks are slow by `slow` at the first start, and are then set right.
    explicit fleet(std::chrono::seconds slow = 0s) {
        for (test_node& each : add_mesh(3)) {
            each.options.directory = "/";
            each.options.tuning.durability.journal.segment_bytes = 256UL * 1024;
            each.options.tuning.durability.snapshot_after_bytes = 256UL * 1024;
            add_timed_types(each.types);
        }
        set_clocks({1, 2, 3}, -slow);
        start({1, 2, 3});
        set_clocks({1, 2, 3}, slow);
        fill(at(1), "session", 30min);
        session_end = world.elapsed() + 30min;
        world.run_for(3s);
    }

    void set_clocks(node_ids ids, std::chrono::seconds amount) {
        for (const std::size_t id : ids) {
            world.jump_clock(machine(id), amount);
        }
    }

    void power_off(node_ids ids) {
        for (const std::size_t id : ids) {
            world.lose_power(machine(id));
        }
        world.run_for(1s);
    }

    void start(node_ids ids) {
        for (const std::size_t id : ids) {
            world.start(machine(id));
        }
        world.run_for(12s);
    }

    /// Restarts node 3 without a network, and with its clock ahead by `wrong`.
    test_node& restart_alone(std::chrono::seconds wrong, std::chrono::seconds downtime = 0s) {
        power_off({3});
        world.run_for(downtime);
        world.isolate(machine(3));
        set_clocks({3}, wrong);
        start({3});
        BOOST_TEST_REQUIRE(!at(3)->is_loading());
        BOOST_TEST(at(3)->status().is_time_provisional);
        return at(3);
    }

    void rejoin_third() {
        world.rejoin(machine(3));
        world.run_for(20s);
    }

    /// Checks that all nodes are linked, and expect the object to expire at the simulated time `end`.
    void expect_end(const std::string& key, net::nanoseconds end) const {
        for (const test_node& each : nodes()) {
            BOOST_TEST(each.links() == 2U);
            BOOST_TEST(!each->admin().is_time_provisional());
            const auto left_us = static_cast<std::int64_t>(each->open<basket>(key).deadline().value_or(0) -
                                                           each->cluster_time());
            BOOST_TEST(std::abs(left_us - (end - world.elapsed()) / 1us) < 2'000'000);
        }
    }

    void expect_session() {
        world.run_for(15s);
        expect_end("session", session_end);
    }

    net::nanoseconds session_end{0};
};

} // namespace

BOOST_AUTO_TEST_CASE(cluster_time_splits_alone) {
    for (const std::chrono::seconds wrong : {45s, 3600s}) {
        fleet here(wrong);
        BOOST_TEST(sees(here.restart_alone(0s), "session"));
        here.rejoin_third();
        here.expect_session();
        BOOST_TEST(!here[3].has_event("time_adopted"));
    }
}

BOOST_AUTO_TEST_CASE(cluster_time_splits_restart) {
    for (const std::chrono::seconds wrong : {-3600s, 45s, 3600s}) {
        fleet here(wrong);
        here.power_off({1, 2, 3});
        here.world.run_for(10min);
        here.start({1, 2, 3});
        here.expect_session();
    }
}

BOOST_AUTO_TEST_CASE(cluster_time_splits_first) {
    for (const std::chrono::seconds wrong : {-3600s, 45s, 3600s}) {
        fleet here;
        here.power_off({1, 2, 3});
        here.world.run_for(1min);
        here.set_clocks({1}, wrong);
        here.start({1});
        here.start({2});
        BOOST_TEST(here[2]->admin().is_time_provisional());
        BOOST_TEST(sees(here[1], "session"));
        here.start({3});
        here.expect_session();
        BOOST_TEST(here[1].has_event("time_adopted"));
        BOOST_TEST(!here[2].has_event("time_adopted"));
    }
}

BOOST_AUTO_TEST_CASE(cluster_time_splits_fast) {
    fleet here;
    BOOST_TEST(!sees(here.restart_alone(1h), "session"));
    here.set_clocks({3}, -1h);
    here.world.run_for(2s);
    BOOST_TEST(sees(here[3], "session"));
    here.rejoin_third();
    here.expect_session();
}

BOOST_AUTO_TEST_CASE(cluster_time_splits_fast_late) {
    fleet here;
    here.restart_alone(1h);
    here.rejoin_third();
    here.set_clocks({3}, -1h);
    here.expect_session();
    // The times that node 3 has reported do not vouch for changes that it makes later.
    fill(here[1], "brief", 10s);
    here.world.run_for(1s);
    here.world.isolate(here[3].machine());
    BOOST_TEST(here[3]->open<basket>("brief").persist());
    here.world.run_for(40s);
    here.rejoin_third();
    BOOST_TEST(sees(here[1], "brief"));
}

BOOST_AUTO_TEST_CASE(a_majority_confirms_the_time_without_the_absent_member) {
    fleet here;
    here.power_off({1, 2, 3});
    here.start({1, 2});
    BOOST_TEST(!here[1]->admin().is_time_provisional());
    BOOST_TEST(!here[2]->admin().is_time_provisional());
}

BOOST_AUTO_TEST_CASE(one_disk_keeps_the_time_for_nodes_without_disks) {
    fleet here(1h);
    here.power_off({1, 2, 3});
    here[1].options.directory = here[2].options.directory = "";
    here.start({1, 2, 3});
    here.expect_session();
}

BOOST_AUTO_TEST_CASE(the_offset_survives_snapshots_that_are_written_with_a_provisional_time) {
    fleet here(1h);
    const test_node& alone = here.restart_alone(0s);
    for (char letter = 'a'; letter < 'm'; ++letter) {
        alone->open<basket>("large").update([&](auto set) { set.add(std::string(60'000, letter)); });
        here.world.run_for(500ms);
    }
    BOOST_TEST_REQUIRE(alone->status().durability.value_or(durability_status()).snapshots > 0U);
    BOOST_TEST(sees(here.restart_alone(0s), "session"));
}

BOOST_AUTO_TEST_CASE(only_an_object_with_a_deadline_of_the_same_provisional_time_is_started_anew) {
    fleet here;
    const test_node& alone = here.restart_alone(1h);
    const auto is_provisional = [](const std::system_error& e) {
        return e.code() == errc::provisional_time;
    };
    BOOST_CHECK_EXCEPTION(fill(alone, "session", 1s), std::system_error, is_provisional);
    fill(alone, "brief", 1s);
    here.world.run_for(30s);
    BOOST_TEST(!sees(alone, "brief"));
    BOOST_CHECK_NO_THROW(fill(alone, "brief", 1s));
    BOOST_TEST(alone.has_event("time_provisional"));
    here.rejoin_third();
    here.expect_session();
    BOOST_TEST(!stores(alone, "brief"));
}

BOOST_AUTO_TEST_CASE(deadlines_that_were_set_with_a_wrong_time_are_corrected) {
    for (const bool has_disk : {true, false}) {
        for (const std::chrono::hours wrong : {-1h, 1h}) {
            fleet here;
            here[3].options.directory = has_disk ? "/" : "";
            here[3].options.life.starts_leniently = !has_disk;
            fill(here.restart_alone(wrong, 70s), "new", 1min);
            const net::nanoseconds end = here.world.elapsed() + 1min;
            here.rejoin_third();
            here.expect_end("new", end);
            BOOST_TEST(!here[3]->admin().is_fenced());
        }
    }
}

BOOST_AUTO_TEST_CASE(a_stamp_of_a_fast_clock_does_not_win_against_later_writes) {
    const auto write = [](const test_node& peer, const std::string& text) {
        peer->open<title>("title").update([&](title& state, const crdt::replica_id& self) {
            return state.set(self, text, unstable::objects(*peer).stamp());
        });
    };
    fleet here;
    write(here.restart_alone(1h), "earlier");
    here.rejoin_third();
    write(here[1], "later");
    here.world.run_for(1s);
    BOOST_TEST(here[3]->open<title>("title")->value().value_or("") == "later");
}

BOOST_AUTO_TEST_CASE(a_node_that_has_met_nobody_deletes_only_if_it_names_no_peers) {
    test_cluster here;
    test_node& single = here.add(test_cluster::options(1));
    test_node& waiting = here.add(test_cluster::options(2, {"10.0.0.99:7000"}));
    waiting.options.life.starts_leniently = true;
    add_timed_types(single.types);
    add_timed_types(waiting.types);
    here.world.run_for(11s);
    fill(single, "brief", 1s);
    fill(waiting, "brief", 1s);
    here.world.run_for(10s);
    BOOST_TEST(!stores(single, "brief"));
    BOOST_TEST(stores(waiting, "brief"));
    BOOST_TEST(!sees(waiting, "brief"));
}

BOOST_AUTO_TEST_CASE(a_node_that_took_itself_for_the_whole_cluster_is_outvoted) {
    fleet here;
    here.power_off({3});
    here[3].options.directory = "";
    here[3].options.peers.clear();
    here.set_clocks({3}, 1h);
    here.world.isolate(here[3].machine());
    here.start({3});
    BOOST_TEST(!here[3]->admin().is_time_provisional());
    here.rejoin_third();
    here.expect_session();
}

BOOST_AUTO_TEST_CASE(a_line_converges_even_if_no_node_is_linked_to_a_majority) {
    for (const std::size_t size : {8U, 10U}) {
        test_cluster here;
        add_timed_types(here.add().types);
        for (std::size_t id = 2; id <= size; ++id) {
            add_timed_types(here.add_dialling({id - 1}).types);
        }
        for (test_node& each : here.nodes()) {
            each.options.directory = "/";
        }
        here.cut_unnamed_links();
        here.world.run_for(2s);
        here.shut_down();
        here.start_machines();
        here.await_in_steps(1s, [&] {
            return std::ranges::none_of(here.nodes(),
                                        [](const test_node& each) { return each->is_loading(); });
        });
        here.world.run_for(5s);
        fill(here[1], "first", 1h);
        fill(here[size], "last", 1h);
        here.world.run_for(5s);
        for (const test_node& each : here.nodes()) {
            BOOST_TEST((sees(each, "first") && sees(each, "last")));
            BOOST_TEST((size > 8 || !each->admin().is_time_provisional()));
        }
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
