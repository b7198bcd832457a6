// A write and its batch need no tick, leave no work waiting for long, and are paced only where that saves batches.
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/status.hpp>

#include "../../support/test_cluster.hpp"
#include "../shard/delta/part_lab.hpp"
#include "shard/replicator/replicator.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <deque>
#include <random>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(write_path_test)

namespace {

using namespace std::chrono_literals;

class tick_counter final : public protocol {
public:
    std::size_t ticks = 0;

private:
    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override { return {}; }

    void link_up(net::monotonic_time, link_id, const link_peer&) override {}

    void link_down(net::monotonic_time, link_id) noexcept override {}

    void receive(net::monotonic_time, link_id, const codec::received_frame&) override {}

    void tick(net::monotonic_time, protocol_output&) override { ++ticks; }
};

/// Declared before the cluster, since the counters must outlive their nodes.
struct tick_counters {
    std::array<tick_counter, 3> counters;
};

/// Three nodes, 10 us apart.
struct close_mesh : tick_counters, test_cluster {
    [[nodiscard]] static net::sim::plan cable() {
        net::sim::plan made;
        made.latency = 10us;
        made.jitter = 0us;
        made.tail_rate = made.short_rate = made.late_rate = 0;
        return made;
    }

    close_mesh() : test_cluster(1, cable()) {
        std::size_t index = 0;
        for (test_node& each : add_mesh(3)) {
            each.start_with(counters.at(index++));
        }
        settle();
        for (const std::size_t id : {1U, 2U, 3U}) {
            count(id, "work");
        }
        world.run_for(3s);
    }

    void count(std::size_t id, const char* key) {
        at(id)->open<crdt::grow_counter>(key).update([](auto counter) { counter.increment(); });
    }

    [[nodiscard]] std::uint64_t value(std::size_t id, const char* key) const {
        return at(id)->open<crdt::grow_counter>(key)->value();
    }

    [[nodiscard]] std::uint64_t batches(std::size_t id) const { return at(id)->status().delta.batches_made; }
};

} // namespace

BOOST_FIXTURE_TEST_CASE(a_lone_write_reaches_its_peers_without_a_tick, close_mesh) {
    const auto before = counters[0].ticks + counters[1].ticks;
    for (std::uint64_t written = 1; written <= 100; ++written) {
        count(1, "hits");
        world.run_for(100us);
        BOOST_TEST_REQUIRE(value(2, "hits") == written);
    }
    // The timers of other work may expire meanwhile.
    BOOST_TEST(counters[0].ticks + counters[1].ticks - before <= 10U);
}

BOOST_FIXTURE_TEST_CASE(a_tick_follows_a_lone_write_even_if_no_ack_arrives, close_mesh) {
    for (int round = 0; round < 5; ++round) {
        partition({1});
        count(1, "hits");
        world.run_for(1us);
        const std::size_t before = counters[0].ticks;
        world.run_for(41ms);
        BOOST_TEST(counters[0].ticks > before);
        heal();
        world.run_for(3s);
    }
}

BOOST_FIXTURE_TEST_CASE(pacing_does_not_delay_a_dialogue_while_a_third_node_listens, close_mesh) {
    const auto say = [this](std::size_t id, const char* key) {
        count(id, key);
        world.after(15us, [this, id] { count(id, "work"); });
    };
    const subscription answering =
        at(2)->open<crdt::grow_counter>("questions").on_change([&](const crdt::grow_counter&) {
            say(2, "answers");
        });
    std::vector<net::nanoseconds> times;
    for (std::uint64_t asked = 1; asked <= 5000; ++asked) {
        const net::nanoseconds began = world.elapsed();
        say(1, "questions");
        BOOST_TEST_REQUIRE(world.run_until([&] { return value(1, "answers") == asked; }, 1s));
        times.push_back(world.elapsed() - began);
        world.run_for(5us);
    }
    world.run_for(1ms);
    std::ranges::sort(times);
    BOOST_TEST((times[times.size() * 9 / 10] <= 40us));
}

BOOST_FIXTURE_TEST_CASE(writers_that_do_not_wait_for_each_other_are_still_paced, close_mesh) {
    for (const net::nanoseconds gap : {25us, 12us, 3us}) {
        const std::uint64_t before = batches(1);
        for (net::nanoseconds left = 50ms; left > 0s; left -= gap) {
            for (const std::size_t id : {1U, 2U, 3U}) {
                count(id, "work");
            }
            world.run_for(gap);
        }
        // One batch in 250 us makes 200. The budget allows a few more at first.
        BOOST_TEST(batches(1) - before <= 450U);
        world.run_for(1s);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
