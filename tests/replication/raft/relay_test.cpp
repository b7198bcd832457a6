// Members that cannot reach each other directly. Node 1 leads.
#include <phoenix/codec/detail/generated/raft.hpp>

#include "service_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <string>
#include <string_view>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_relays)

namespace {

/// Checks that node 2 writes and reads in time, and that there was no election.
void expect_service(service_lab& here, net::nanoseconds limit = 1s) {
    const net::nanoseconds taken = here.time_of([&] {
        here.write(2, "tea");
        here.write(1, "milk");
        here.await(2, or_throw(here.group(2).catch_up()));
    });
    BOOST_TEST(taken / 1ms < limit / 1ms);
    BOOST_TEST(here.state(2).all() == here.written);
    BOOST_TEST(here.status(2).term.value == 1U);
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
            expect_service(here);
            here.world.run_for(20s); // the link times out
            expect_service(here, 100ms);
        }
    }
}

BOOST_AUTO_TEST_CASE(distant_members_use_a_relay_only_when_a_link_fails) {
    service_lab here({.is_bootstrapped = false, .latency = 150ms});
    here.world.run_for(5s);
    here.bootstrap();
    here.world.run_for(10s);
    expect_service(here, 4s);
    BOOST_TEST(!here[2].has_event("through node"));
    here.world.cut(here.machine(1), here.machine(2));
    here.world.run_for(3s);
    expect_service(here, 5s);
    here.world.run_for(20s);
    expect_service(here, 4s);
    BOOST_TEST(!here[2].has_event("has ended"));
}

BOOST_AUTO_TEST_CASE(a_route_ends_when_the_direct_link_works_again) {
    for (const net::nanoseconds outage : {0s, 20s}) {
        service_lab here;
        here.world.cut(here.machine(1), here.machine(2));
        expect_service(here);
        here.world.run_for(outage);
        here.world.heal(here.machine(1), here.machine(2));
        here.world.run_for(15s);
        here.world.isolate(here.machine(3));
        expect_service(here, 100ms);
    }
}

BOOST_AUTO_TEST_CASE(a_learner_finds_another_relay_when_its_relay_fails) {
    for (const bool is_silent : {false, true}) {
        service_lab here({.nodes = 4});
        here.await(1, here.group(1).add_member(2, member_kind::learner));
        here.world.cut(here.machine(1), here.machine(2));
        expect_service(here, 2s);
        const node_id relay = here[1].has_event("node 2 through node 3") ? 3 : 4;
        is_silent ? here.world.isolate(here.machine(relay)) : here.kill(relay);
        expect_service(here, 2s);
    }
}

BOOST_AUTO_TEST_CASE(a_member_that_never_links_to_the_leader_gets_a_snapshot_and_large_commands) {
    service_lab here({.snapshot_after = 20});
    here.kill(2);
    here.world.run_for(3s); // the leader keeps no entries for a silent member
    here.world.cut(here.machine(1), here.machine(2));
    here.write(1, std::string(5000, 'x'), 50);
    here.world.run_for(5s);
    here.restart(2);
    here.write(2, std::string(command_bytes_max, 'y'));
    expect_service(here);
    BOOST_TEST(here.status(1).counters.snapshot_bytes_sent > 0U);
}

BOOST_AUTO_TEST_CASE(an_invalid_frame_ends_its_route_but_no_link) {
    service_lab here;
    here.world.cut(here.machine(1), here.machine(2));
    expect_service(here);
    const std::uint64_t lost = here.process(3).forger->links_lost;
    const std::vector<std::byte> junk = bytes_of("this is not a frame at all");
    here.process(2).forger->send(3,
                                 codec::encode(codec::raft_relay{2, 1, codec::relay_action::data, 0, junk}));
    expect_service(here);
    BOOST_TEST(here[1].has_event("a relayed Raft frame of node 2 is invalid"));
    BOOST_TEST(here.process(3).forger->links_lost == lost);
}

BOOST_AUTO_TEST_CASE(a_relay_refuses_a_frame_in_the_name_of_another_node) {
    service_lab here;
    const std::uint64_t lost = here.process(3).forger->links_lost;
    here.process(2).forger->send(3, codec::encode(codec::raft_relay{9, 1, codec::relay_action::open}));
    here.world.run_for(100ms);
    BOOST_TEST(here.process(3).forger->links_lost > lost);
    BOOST_TEST(!here[1].has_event("node 9"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
