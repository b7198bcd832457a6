// The readiness of a node through its life, and the liveness of a loop.
#include <phoenix/net/event.hpp>
#include <phoenix/replication/status.hpp>

#include "member_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <deque>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication::listed {

namespace {

[[nodiscard]] readiness_probe readiness_probe_of(const test_node& which) {
    return {which.machine().here(), *which};
}

/// Restarts a node, and returns as soon as its new process exists.
void restart_for_probe(lab& here, const test_node& which) {
    here.restart(which);
    here.await([&] { return which.is_running(); }, 1s);
}

net::task<> wait_until_probed(net::event* done) {
    co_await done->wait();
}

} // namespace

BOOST_AUTO_TEST_SUITE(health_test)

BOOST_AUTO_TEST_CASE(a_node_is_not_ready_while_it_is_loading_or_fenced) {
    testing::test_cluster here;
    const testing::test_node& one = here.add(testing::test_cluster::options(1, {"10.0.0.2:7000"}));
    here.world.run_for(1s);
    readiness_probe probe(one.machine().here(), *one);
    BOOST_TEST(to_string(probe.check()).starts_with("loading: it belongs to no cluster yet"));
    here.add(testing::test_cluster::options(2));
    here.world.run_for(15s);
    BOOST_TEST(probe.check().is_ready());
    const testing::test_node& later = here.add(testing::test_cluster::options(1, {"10.0.0.2:7000"}));
    here.world.run_for(15s);
    BOOST_TEST(to_string(probe.check()) == "fenced");
    here.world.kill(later.machine());
    here.world.run_for(30s);
    BOOST_TEST(to_string(probe.check()) == "ready");
}

BOOST_AUTO_TEST_CASE(a_restarted_node_is_ready_only_with_its_shards) {
    lab here;
    here.factor = 2;
    here.bootstrap({disk, disk});
    const std::size_t held = here.placed(3)->space.status().holding;
    BOOST_REQUIRE(held > 0U);
    restart_for_probe(here, here[3]);
    readiness_probe probe = readiness_probe_of(here[3]);
    std::vector<std::string> states;
    const auto is_ready = [&] {
        states.push_back(to_string(probe.check()));
        return states.back() == "ready";
    };
    here.await(is_ready, 20s);
    BOOST_TEST(std::ranges::count(states, "receiving_shards") > 0);
    BOOST_TEST(here.placed(3)->space.status().holding == held);
}

BOOST_AUTO_TEST_CASE(a_leaving_node_is_not_ready_but_those_that_take_its_shards_are) {
    lab here;
    here.factor = 2;
    here.bootstrap({disk, disk, disk});
    std::deque<readiness_probe> probes;
    for (const test_node& each : here.nodes()) {
        BOOST_REQUIRE(probes.emplace_back(each.machine().here(), *each).check().is_ready());
    }
    std::optional<result<std::uint64_t>> left;
    here.spawn(here[4], list_of(here[4]).leave(), &left);
    bool has_seen_move = false;
    bool were_all_ready = true;
    const auto has_left = [&] {
        for (std::size_t index = 0; index < 3; ++index) {
            has_seen_move = has_seen_move || here.placed(index + 1)->space.status().loading > 0;
            were_all_ready = were_all_ready && probes[index].check().is_ready();
        }
        return left.has_value();
    };
    here.await(has_left);
    BOOST_TEST(has_seen_move);
    BOOST_TEST(were_all_ready);
    BOOST_TEST(std::ranges::contains(probes[3].check().reasons, unready_reason::not_member));
}

BOOST_AUTO_TEST_CASE(shards_that_wait_for_a_missing_member_delay_readiness_only_for_a_while) {
    lab here;
    here.factor = 3;
    here.bootstrap({disk, disk});
    here.world.kill(here.machine(2));
    here.world.kill(here.machine(3));
    here[1].options.life.starts_leniently = true;
    restart_for_probe(here, here[1]);
    readiness_probe probe = readiness_probe_of(here[1]);
    here.world.run_for(20s);
    BOOST_TEST(to_string(probe.check()) == "receiving_shards");
    here.world.run_for(29s);
    BOOST_TEST(to_string(probe.check()) == "receiving_shards");
    here.world.run_for(2s);
    BOOST_TEST(here.placed(1)->space.status().loading > 0U);
    BOOST_TEST(probe.check().is_ready());
}

BOOST_AUTO_TEST_CASE(a_loop_is_alive_only_while_it_runs_calls) {
    net::loop here;
    liveness_probe probe(here, 2s);
    BOOST_TEST(probe.check(10s));
    BOOST_TEST(probe.check(11s));
    BOOST_TEST(!probe.check(12s));
    net::event done;
    here.post([&done] { done.set(); });
    here.run(wait_until_probed(&done));
    BOOST_TEST(probe.check(20s));
    BOOST_TEST(!probe.check(22s));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::listed
