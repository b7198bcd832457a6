// How nodes start and stop on simulated machines. The tests include missing peers, pauses and wrong clocks.
#include <phoenix/codec/detail/identity.hpp>

#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"
#include "base/part_options.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(restart_test)

namespace {

using namespace std::chrono_literals;

[[nodiscard]] bool is_open(const test_node& peer) {
    return peer.is_running() && !peer->is_loading();
}

void count(const test_node& peer) {
    peer->open<crdt::grow_counter>("hits").update(
        [](auto& counter, auto& here) { return counter.increment(here); });
}

[[nodiscard]] std::uint64_t counted(const test_node& peer) {
    return peer->open<crdt::grow_counter>("hits")->value();
}

} // namespace

BOOST_AUTO_TEST_CASE(a_starting_node_waits_three_seconds_for_a_missing_peer_if_another_peer_is_ready) {
    test_cluster here;
    test_node& one = here.add(here.options(1));
    one.options.bootstrap_expect = 1;
    BOOST_TEST(here.world.run_until([&] { return is_open(one); }, 4s));
    const test_node& two = here.add(here.options(2, {"10.0.0.1:7000", "10.0.0.99:7000"}));
    here.world.run_for(2900ms);
    BOOST_TEST(!is_open(two));
    // No other event wakes node 2 during this time, so it must have set a timer.
    BOOST_TEST(here.world.run_until([&] { return is_open(two); }, 200ms));
}

BOOST_AUTO_TEST_CASE(a_node_keeps_its_link_after_a_pause_longer_than_its_silence_timeout) {
    test_cluster here;
    node_options patient = here.options(1);
    patient.links.silence_max = 20s;
    const test_node& one = here.add(patient);
    const test_node& two = here.add(here.options(2, {"10.0.0.1:7000"}));
    BOOST_TEST(here.world.run_until([&] { return two.is_linked(1); }, 5s));
    // The pause exceeds the silence timeout of node 2. When node 2 continues, it finds the pings that node 1 has sent.
    here.world.pause(two.machine(), 8s);
    here.world.run_for(10s);
    BOOST_TEST(one.is_linked(2));
    BOOST_TEST(!two.has_said("nothing came"));
}

BOOST_AUTO_TEST_CASE(answers_that_arrive_during_a_pause_beat_the_timeouts_of_the_node) {
    test_cluster here;
    here.add_mesh(5);
    here.settle();
    here[1]->open<crdt::grow_counter>("hits").update([](auto hits) { hits.increment(); });
    // The peers answer only after the pause of node 1 has begun, but long before its timeout.
    for (std::size_t peer = 2; peer <= 5; ++peer) {
        here.world.pause(here.machine(peer), 200ms);
    }
    const auto written =
        here.spawn(here[1], here[1]->write_barrier(call_options(consistency_level::all, 1s)));
    here.world.run_for(100ms);
    BOOST_TEST(!written->has_value());
    here.world.pause(here.machine(1), 2s);
    BOOST_TEST(here.await(written).is_ok());
}

BOOST_AUTO_TEST_CASE(a_whole_version_vector_fits_into_the_queue_for_control_frames) {
    // A new peer gets the whole version vector at once. If the queue cannot hold it, the session ends.
    BOOST_TEST(session_options().control_bytes_max >=
               delta_options().acks.origins_max * sizeof(codec::vector_entry));
}

BOOST_AUTO_TEST_CASE(a_node_that_stops_while_loading_delivers_its_changes_even_with_a_wrong_clock) {
    for (const std::chrono::hours wrong : {-10'000h, 10'000h}) {
        test_cluster here;
        const test_node& one = here.add(here.options(1));
        test_node& two = here.add(here.options(2, {"10.0.0.1:7000"}));
        BOOST_TEST(here.world.run_until([&] { return is_open(one) && is_open(two); }, 10s));
        here.world.stop(two.machine());
        here.world.run_for(1s);
        const std::uint64_t time = one->cluster_time();
        here.world.isolate(two.machine());
        here.world.jump_clock(two.machine(), wrong);
        here.world.start(two.machine());
        here.world.run_for(1s);
        BOOST_TEST_REQUIRE(two.is_running());
        count(two);
        here.world.after(1s, [&] { here.world.rejoin(two.machine()); });
        here.world.stop(two.machine());
        BOOST_TEST(counted(one) == 1U);
        BOOST_TEST(one->cluster_time() < time + 12'000'000);
    }
}

BOOST_AUTO_TEST_CASE(a_node_with_a_wrong_clock_does_not_change_the_cluster_time_of_other_nodes) {
    test_cluster here;
    const std::string all[] = {"10.0.0.1:7000", "10.0.0.2:7000", "10.0.0.3:7000"};
    test_node& one = here.add(here.options(1, {all[0], all[1], all[2]}));
    test_node& two = here.add(here.options(2, {all[0], all[1], all[2]}));
    test_node& three = here.add(here.options(3, {all[0], all[1], all[2]}));
    for (test_node* const each : {&one, &two, &three}) {
        each->options.life.starts_leniently = true;
    }
    here.world.stop(three.machine());
    // Node 3 starts alone, with a clock that is a year ahead.
    here.world.jump_clock(three.machine(), 365 * 24h);
    here.world.isolate(three.machine());
    here.world.start(three.machine());
    BOOST_TEST(here.world.run_until([&] { return is_open(three); }, 15s));
    const std::uint64_t time = one->cluster_time();
    here.world.rejoin(three.machine());
    here.world.run_for(10s);
    BOOST_TEST(three.links() == 2U);
    here.world.stop(two.machine());
    here.world.start(two.machine());
    here.world.run_for(20s);
    BOOST_TEST(three.links() == 2U);
    BOOST_TEST(one->cluster_time() < time + 60'000'000);
    BOOST_TEST(two->cluster_time() < time + 60'000'000);
    BOOST_TEST(three->cluster_time() < time + 60'000'000);
}

BOOST_AUTO_TEST_CASE(a_node_started_offline_with_a_wrong_clock_is_linked_and_adopts_the_time) {
    for (const std::chrono::hours wrong : {-10'000h, 10'000h}) {
        test_cluster here;
        const test_node& one = here.add(here.options(1));
        test_node& two = here.add(here.options(2, {"10.0.0.1:7000"}));
        BOOST_TEST(here.world.run_until([&] { return two.is_linked(1); }, 5s));
        here.world.stop(two.machine());
        here.world.isolate(two.machine());
        here.world.jump_clock(two.machine(), wrong);
        two.options.life.starts_leniently = true;
        here.world.start(two.machine());
        BOOST_TEST(here.world.run_until([&] { return is_open(two); }, 15s));
        count(two);
        here.world.rejoin(two.machine());
        here.world.run_for(5s);
        BOOST_TEST(two.links() == 1U);
        // NTP corrects the clock once the network is available.
        here.world.jump_clock(two.machine(), -wrong);
        here.world.run_for(10s);
        BOOST_TEST(two.is_linked(1));
        BOOST_TEST(!two->admin().is_fenced());
        const auto apart = static_cast<std::int64_t>(two->cluster_time() - one->cluster_time());
        BOOST_TEST(std::abs(apart) < 1'000'000);
        count(two);
        here.world.run_for(1s);
        BOOST_TEST(counted(one) == 2U);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
