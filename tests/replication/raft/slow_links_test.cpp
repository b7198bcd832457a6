// Raft groups on links that are long, or full of other data.
#include <phoenix/net/sim/random.hpp>
#include <phoenix/replication/status.hpp>

#include "raft/consensus/consensus.hpp"
#include "raft/group/wire.hpp"
#include "service_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <vector>

namespace phoenix::replication::raft::testing {

BOOST_AUTO_TEST_SUITE(raft_on_slow_links)

BOOST_AUTO_TEST_CASE(raft_beside_bulk) {
    // Each frame takes a second on the link, and does not compress.
    net::sim::random_source random(1, "bulk");
    std::vector<std::byte> data(1'000'000);
    std::ranges::generate(data, [&] { return static_cast<std::byte>(random.below(256)); });
    const codec::frame large = codec::frame::of(codec::first_application_kind, codec::lane::bulk, data);
    for (const auto& [latency, compression] :
         {std::pair(1ms, link_compression::none), std::pair(1ms, link_compression::zlib),
          std::pair(75ms, link_compression::automatic)}) {
        service_lab here(
            {.nodes = 2, .is_bootstrapped = false, .latency = latency, .bytes_per_second = data.size()});
        here[1].options.links.compression = compression;
        here.restart(1);
        here.world.run_for(2s);
        here.bootstrap();
        here.write(2, "tea");
        const term before = here.status(2).term;
        for (int count = 0; count < 5; ++count) {
            here.process(1).forger->send(2, large);
        }
        net::nanoseconds longest{0};
        for (const net::nanoseconds end = here.world.elapsed() + 4s; here.world.elapsed() < end;) {
            longest = std::max(longest, here.time_of([&] { here.write(2, "tea"); }));
        }
        BOOST_TEST(longest / 1ms < 200 + 6 * latency / 1ms);
        BOOST_TEST((here.status(2).term == before));
        BOOST_TEST(here[2]->status().links.at(0).received_bytes > 3'400'000U);
    }
}

// async-raft issue 103: large entries caused elections. etcd-io/raft issue 72: they were also sent as probes.
BOOST_AUTO_TEST_CASE(a_large_command_delays_no_heartbeat_and_is_sent_once) {
    net::sim::random_source random(1, "command");
    std::string large(400'000, ' ');
    std::ranges::generate(large, [&] { return static_cast<char>(random.below(256)); });
    for (std::uint64_t seed = 1; seed <= 16; ++seed) {
        BOOST_TEST_INFO_SCOPE("seed " << seed);
        lab_options options{.is_bootstrapped = false, .latency = 1ms, .bytes_per_second = 500'000};
        options.seed = seed;
        service_lab here(options);
        here[1].options.links.compression = seed % 4 == 0 ? link_compression::none : link_compression::zlib;
        here.restart(1);
        here.world.run_for(2s);
        here.bootstrap();
        here.write(2, "tea");
        here.world.run_for(100ms);
        here.kill(3);
        const term before = here.status(2).term;
        const std::uint64_t bytes = here.world.counted().bytes;
        here.offer(2, large);
        here.written.push_back(large);
        here.world.run_for(10ms);
        here.write(2, "milk");
        // If both sides dialled, a second link could replace the first, and would begin the command again.
        BOOST_TEST(here[1]->admin().stop_dialling(here[1].options.peers.at(2)));
        here.restart(3);
        BOOST_TEST(here.has_converged());
        BOOST_TEST((here.status(2).term == before));
        BOOST_TEST(here.world.counted().bytes - bytes < 7 * large.size() / 2);
    }
}

BOOST_AUTO_TEST_CASE(raft_far_apart) {
    service_lab here({.is_bootstrapped = false, .latency = 150ms});
    here.world.run_for(2s);
    here.bootstrap();
    const term before = here.status(1).term;
    here.write(2, "tea", 5);
    here.world.run_for(5s); // the group falls quiet
    here.write(3, "milk", 5);
    BOOST_TEST((here.status(1).term == before));
    here.kill(1);
    BOOST_TEST(here.time_of([&] { here.write(2, "sugar"); }) / 1ms < 4000);
}

BOOST_AUTO_TEST_CASE(the_election_timeout_stays_within_its_limits) {
    for (const auto& [limit, expected] : {std::pair(0ms, 200), std::pair(300ms, 300)}) {
        service_lab here(
            {.adjust = [most =
                            limit](service_options& options) { options.group.election_timeout_max = most; },
             .latency = 50ms});
        BOOST_TEST(here.group(1).core()->election_timeout() / 1ms == expected);
    }
}

BOOST_AUTO_TEST_CASE(a_lease_does_not_grow_with_the_election_timeout) {
    service_lab here(
        {.adjust = [](service_options& options) { options.group.uses_leases = true; }, .latency = 60ms});
    here.await(1, here.group(1).transfer(2));
    here.write(2, "tea");
    here.world.isolate(here.machine(2));
    here.world.run_for(200ms);
    BOOST_TEST(here.status(2).is_leader());
    BOOST_TEST(!here.await(2, here.group(2).catch_up(1ms)).is_ok());
}

BOOST_AUTO_TEST_CASE(a_distant_leader_without_a_quorum_overrules_no_log) {
    const member_id one{1, 1};
    const member_id two{2, 2};
    const member_id three{3, 3};
    const auto state_of = [&](term last) {
        saved_state saved;
        saved.vote.term = term(2);
        saved.snapshot.index = saved.committed = log_index(5);
        saved.snapshot.term = last;
        saved.snapshot.members.voters = {member{one}, member{two}, member{three}};
        return saved;
    };
    net::monotonic_time now{};
    consensus leader(one, state_of(term(1)), {}, 1, now);
    consensus follower(two, state_of(term(2)), {}, 2, now);
    leader.set_round_trip(300ms);
    leader.campaign(now);
    leader.step(now, {three, one, term(3), vote_reply{true, true}});
    leader.step(now, {three, one, term(3), vote_reply{false, true}});
    for (output out; leader.leading() != nullptr; now += 50ms) {
        leader.tick(now, out);
        leader.written(now, out.write);
        for (const message& each : out.messages) {
            if (each.to == two) {
                codec::raft_steps steps;
                add_step(steps, 1, 1, each);
                follower.step(now, step_reader(steps).next(1, 2));
            }
        }
    }
    BOOST_TEST_REQUIRE(follower.contradicted().has_value());
    BOOST_TEST(!follower.contradicted()->is_confirmed);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::raft::testing
