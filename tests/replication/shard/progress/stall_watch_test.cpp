// A linked peer keeps a node loading only as long as it makes progress. The tests play the peers' parts.
#include "../../task_runner.hpp"
#include "../delta/part_lab.hpp"
#include "shard/progress/life_cycle.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstdint>
#include <functional>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(stall_watch_test)

namespace {

using namespace std::chrono_literals;

struct loading_node : part_lab, life_host {
    ~loading_node() override { tasks.end(); }

    [[nodiscard]] named_peers expected_peers() const override { return {}; }

    void request_tick() override {}

    void loaded(const loading_gaps& gaps) override { stalled = gaps.stalled; }

    static void answer(peer_link& peer) {
        peer.has_acked = true;
        peer.has_more = false;
        peer.phase = codec::node_phase::open;
        peer.probes.receive_answer(peer.probes.take_probe());
    }

    /// Calls `act` ten times a second until loading ends, for at most 100 s. Returns the number of seconds, rounded.
    std::int64_t seconds_to_load(const std::function<void()>& act) {
        const net::monotonic_time began = now;
        life.begin();
        tasks.spawn(life.run());
        tasks.run_for();
        while (life.phase() == codec::node_phase::loading && now - began < 100s) {
            act();
            static_cast<void>(life.notice());
            tasks.run_for(100ms);
            now += 100ms;
        }
        return std::chrono::round<std::chrono::seconds>(now - began).count();
    }

    task_runner tasks;
    life_cycle life{tasks.loop(), acks, *this, {}};
    stalled_peers stalled;
};

} // namespace

BOOST_AUTO_TEST_CASE(wire_unfinished_peer_blocks_start) {
    const auto check = [](const char* fault, void (*misbehave)(peer_link&)) {
        loading_node here;
        peer_link& healthy = here.link(2);
        peer_link& faulty = here.link(9);
        std::uint64_t writes = 0;
        const std::int64_t seconds = here.seconds_to_load([&] {
            // The writes of a healthy peer are no progress of the faulty one.
            here.joined.vector.advance({2, 1}, ++writes);
            healthy.has.advance({2, 1}, writes);
            faulty.has.advance({2, 1}, writes);
            loading_node::answer(healthy);
            misbehave(faulty);
        });
        BOOST_TEST(seconds == 10);
        BOOST_TEST((here.stalled == stalled_peers{{9, fault}}));
    };
    check("has sent no report", [](peer_link&) {});
    check("does not answer which batches it has", [](peer_link& peer) { peer.has_acked = true; });
    check("does not send the batches that it has reported", [](peer_link& peer) {
        loading_node::answer(peer);
        peer.has.advance({9, 1}, 1);
    });
}

BOOST_FIXTURE_TEST_CASE(a_new_link_does_not_give_a_silent_peer_more_time, loading_node) {
    link(9);
    const std::int64_t seconds = seconds_to_load([&] {
        acks.link_down(now, link_id{9});
        link(9);
    });
    BOOST_TEST(seconds == 10);
}

BOOST_FIXTURE_TEST_CASE(the_only_source_is_awaited_until_long_after_its_last_progress, loading_node) {
    peer_link& source = link(2);
    source.has.advance({2, 1}, 5);
    const net::monotonic_time began = now;
    const std::int64_t seconds = seconds_to_load([&] {
        answer(source);
        if (now == began + 25s) {
            joined.vector.advance({2, 1}, 1);
        } else if (now == began + 50s) {
            life.record_progress(2);
        }
    });
    BOOST_TEST(seconds == 80);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
