#include "../raft/service_lab.hpp"
#include "scrape.hpp"

#include <boost/test/unit_test.hpp>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_metrics_test)

using replication::testing::scrape;

BOOST_AUTO_TEST_CASE(a_leader_shows_its_proposals_and_the_backlog_of_each_follower) {
    service_lab lab({.has_disks = false});
    BOOST_TEST_REQUIRE(lab.leader() == 1U);
    lab.world.run_for(1s);
    const double before = scrape(*lab[1]).value("phoenix_raft_proposals_total", {{"outcome", "committed"}});
    lab.kill(3);
    lab.write(1, "tea", 5);
    const scrape seen(*lab[1]);
    BOOST_TEST(seen.value("phoenix_raft_groups", {{"state", "leader"}}) == 1);
    BOOST_TEST(seen.value("phoenix_raft_leader_id") == 1);
    BOOST_TEST(seen.value("phoenix_raft_voters") == 3);
    BOOST_TEST(seen.value("phoenix_raft_proposals_total", {{"outcome", "committed"}}) == before + 5);
    BOOST_TEST(seen.value("phoenix_raft_index", {{"stage", "applied"}}) ==
               static_cast<double>(lab.status(1).applied.value));
    BOOST_TEST(seen.value("phoenix_raft_follower_backlog_entries", {{"peer", "2"}}) == 0);
    BOOST_TEST(seen.value("phoenix_raft_follower_backlog_entries", {{"peer", "3"}}) >= 5);
    BOOST_TEST(seen.value("phoenix_protocol_frames_total", {{"direction", "out"}, {"protocol", "raft"}}) >=
               5);
}

BOOST_AUTO_TEST_CASE(only_a_limited_number_of_groups_get_metrics_with_extra_room_for_leaderless_ones) {
    constexpr std::size_t groups = 6;
    service_lab lab(
        {.nodes = 2, .has_disks = false, .groups = groups, .adjust = [](service_options& options) {
             options.metrics_groups_max = 2;
         }});
    for (std::size_t each = 1; each < groups; ++each) {
        lab.bootstrap(each);
    }
    const scrape healthy(*lab[1]);
    BOOST_TEST(healthy.value("phoenix_raft_groups", {{"state", "leader"}}) == 6);
    BOOST_TEST(healthy.select("phoenix_raft_term").size() == 2U);

    lab.kill(1);
    lab.world.run_for(10s);
    const scrape leaderless(*lab[2]);
    BOOST_TEST(leaderless.value("phoenix_raft_groups", {{"state", "leaderless"}}) == 6);
    BOOST_TEST(leaderless.select("phoenix_raft_term").size() == 4U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
