// Members whose direct link has failed, so that the transport relays it. Node 1 leads.
#include <phoenix/net/sleep.hpp>

#include "kv_lab.hpp"
#include "linearizable.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <random>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_cut_links)

namespace {

/// The time within which a failed link is replaced.
constexpr net::nanoseconds detour_time = 4s;

/// Checks that node 2 writes and reads in time, and that there was no election.
void expect_service(service_lab& here, net::nanoseconds limit = 100ms) {
    const net::nanoseconds taken = here.time_of([&] {
        here.write(2, "tea");
        here.write(1, "milk");
        here.await(2, or_throw(here.group(2).catch_up()));
    });
    BOOST_TEST(taken / 1ms < limit / 1ms);
    BOOST_TEST(here.state(2).all() == here.written);
    BOOST_TEST(here.status(2).term.value == 1U);
}

/// Returns the node that relays the link between the nodes 1 and 2, or 0.
[[nodiscard]] node_id relay_to_leader(const service_lab& here) {
    const node_status status = here[2]->status();
    const auto found =
        std::ranges::find_if(status.links, [](const link_status& each) { return each.peer.node == 1; });
    BOOST_TEST_REQUIRE((found != status.links.end()));
    return found->relay;
}

/// The operations of all clients on one key.
struct register_history {
    std::vector<register_operation> operations;
    /// Counts the beginnings and ends of operations.
    std::uint64_t events = 0;
    bool is_closed = false;
};

/// Writes and reads in turn until the history is closed. Returns the number of operations that have succeeded.
[[nodiscard]] net::task<int> use_register(kv map, register_history* history) {
    const std::string key = "register";
    int successes = 0;
    while (!history->is_closed) {
        const std::uint64_t value = ++history->events;
        const std::string text = std::to_string(value);
        const auto written = co_await map.put(key, text);
        if (written.outcome != outcome::rejected) {
            history->operations.push_back(
                {value, written.is_ok() ? ++history->events : 0, operation_kind::write, value});
        }
        co_await net::sleep_for(30ms);
        const std::uint64_t begin = ++history->events;
        const auto read = co_await map.read(key);
        if (read.is_ok()) {
            const std::optional<kv::item> found = read.value_or_throw().found;
            history->operations.push_back(
                {begin, ++history->events, operation_kind::read, found ? std::stoull(found->value) : 0});
        }
        successes += (written.is_ok() ? 1 : 0) + (read.is_ok() ? 1 : 0);
        co_await net::sleep_for(30ms);
    }
    co_return successes;
}

/// Cuts one of `links` after the other, in one direction or both, while all nodes use a register. Some cuts end before
/// the link is relayed, and some after.
void flap_under_load(kv_lab& here, const std::vector<std::pair<node_id, node_id>>& links,
                     std::uint64_t seed) {
    const auto history = std::make_shared<register_history>();
    std::vector<replication::testing::pending<int>> clients;
    for (node_id id = 1; id <= here.nodes().size(); ++id) {
        here[id].keep<std::shared_ptr<register_history>>(history);
        clients.push_back(here.spawn(here[id], use_register(here.map(id), history.get())));
    }
    std::mt19937_64 random(seed);
    for (int round = 0; round < 12; ++round) {
        auto [from, to] = links.at(random() % links.size());
        if (random() % 2 == 0) {
            std::swap(from, to);
        }
        const bool is_mutual = random() % 2 == 0;
        here.world.cut_one_way(here.machine(from), here.machine(to));
        if (is_mutual) {
            here.world.cut_one_way(here.machine(to), here.machine(from));
        }
        here.world.run_for(std::chrono::milliseconds(100 + random() % 5000));
        here.world.heal_one_way(here.machine(from), here.machine(to));
        if (is_mutual) {
            here.world.heal_one_way(here.machine(to), here.machine(from));
        }
        here.world.run_for(std::chrono::milliseconds(random() % 2000));
    }
    history->is_closed = true;
    for (const auto& each : clients) {
        BOOST_TEST(here.await(each) > 50);
    }
    BOOST_TEST(is_linearizable(history->operations));
    here.world.run_for(detour_time);
    for (node_id id = 1; id <= here.nodes().size(); ++id) {
        BOOST_TEST(here.get(id, "register").has_value());
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(raft_one_link_down) {
    for (const std::string_view lost : {"to the leader", "from the leader", "both"}) {
        for (const bool is_quiet : {false, true}) {
            BOOST_TEST_INFO_SCOPE(lost << (is_quiet ? ", quiet" : ""));
            service_lab here;
            here.world.run_for(is_quiet ? 4s : 100ms);
            if (lost != "to the leader") {
                here.world.cut_one_way(here.machine(1), here.machine(2));
            }
            if (lost != "from the leader") {
                here.world.cut_one_way(here.machine(2), here.machine(1));
            }
            here.world.run_for(detour_time);
            expect_service(here, 1s);
            here.world.run_for(20s); // the direct connection times out
            expect_service(here);
        }
    }
}

BOOST_AUTO_TEST_CASE(distant_members_use_a_relay_only_when_a_link_fails) {
    service_lab here({.is_bootstrapped = false, .latency = 150ms});
    here.world.run_for(5s);
    here.bootstrap();
    here.world.run_for(10s);
    expect_service(here, 4s);
    BOOST_TEST(relay_to_leader(here) == 0U);
    here.cut_link(1, 2);
    here.world.run_for(10s);
    expect_service(here, 5s);
    here.world.run_for(20s);
    expect_service(here, 4s);
    BOOST_TEST(relay_to_leader(here) == 3U);
}

BOOST_AUTO_TEST_CASE(the_relay_is_not_needed_once_the_direct_link_works_again) {
    for (const net::nanoseconds outage : {0s, 20s}) {
        service_lab here;
        here.cut_link(1, 2);
        here.world.run_for(detour_time);
        expect_service(here, 1s);
        here.world.run_for(outage);
        here.heal();
        here.world.run_for(15s);
        here.world.isolate(here.machine(3));
        expect_service(here);
    }
}

BOOST_AUTO_TEST_CASE(a_learner_finds_another_relay_when_its_relay_fails) {
    for (const bool is_silent : {false, true}) {
        service_lab here({.nodes = 4});
        here.await(1, here.group(1).add_member(2, member_kind::learner));
        here.cut_link(1, 2);
        here.world.run_for(detour_time);
        expect_service(here, 1s);
        const node_id relay = relay_to_leader(here);
        is_silent ? here.world.isolate(here.machine(relay)) : here.kill(relay);
        here.world.run_for(detour_time);
        expect_service(here, 1s);
    }
}

BOOST_AUTO_TEST_CASE(a_member_that_never_links_directly_to_the_leader_gets_a_snapshot_and_large_commands) {
    service_lab here({.snapshot_after = 20});
    here.kill(2);
    here.world.run_for(3s); // the leader keeps no entries for a silent member
    here.cut_link(1, 2);
    here.write(1, std::string(5000, 'x'), 50);
    here.world.run_for(5s);
    here.restart(2);
    here.world.run_for(detour_time);
    here.write(2, std::string(command_bytes_max, 'y'));
    expect_service(here, 1s);
    BOOST_TEST(here.status(1).counters.snapshot_bytes_sent > 0U);
}

BOOST_AUTO_TEST_CASE(the_leader_stays_while_its_links_to_a_minority_flap) {
    for (std::uint64_t seed = 1; seed <= 4; ++seed) {
        BOOST_TEST_INFO_SCOPE("seed " << seed);
        const bool is_small = seed % 2 == 0;
        kv_lab here({.nodes = is_small ? 3U : 5U, .seed = seed, .has_kv = true});
        std::vector<std::pair<node_id, node_id>> links{{1, 2}, {2, 3}};
        if (!is_small) {
            links.emplace_back(1, 3);
        }
        flap_under_load(here, links, seed);
        for (node_id id = 1; id <= here.nodes().size(); ++id) {
            BOOST_TEST(here.status(id).term.value == 1U);
        }
    }
}

BOOST_AUTO_TEST_CASE(a_group_stays_linearizable_while_all_of_its_links_flap) {
    for (std::uint64_t seed = 1; seed <= 4; ++seed) {
        BOOST_TEST_INFO_SCOPE("seed " << seed);
        kv_lab here({.seed = seed, .has_kv = true});
        flap_under_load(here, {{1, 2}, {1, 3}, {2, 3}}, seed);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
