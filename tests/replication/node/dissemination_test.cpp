// Batches on long and slow links, and in large clusters: their copies, their staleness and their acks.
#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/crdt/register.hpp>
#include <phoenix/replication/testing.hpp>

#include "../../support/test_cluster.hpp"
#include "../shared_types.hpp"
#include "set_options.hpp"

#include <boost/test/unit_test.hpp>

#include <random>
#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(dissemination_test)

namespace {

using namespace std::chrono_literals;
using text_value = crdt::lww_register<std::string>;

/// A full mesh in which node 1 overwrites keys.
class wide_mesh : public test_cluster {
public:
    static constexpr std::size_t value_bytes = 2000;
    /// A link of this speed carries one value in each step of 10 ms.
    static constexpr std::uint64_t slow = 200'000;

    wide_mesh(std::size_t count, net::nanoseconds round_trip, std::uint64_t bytes_per_second = 0,
              const delta_options& delta = {})
        : test_cluster(1, plan_of(round_trip, bytes_per_second)) {
        for (test_node& each : add_mesh(count)) {
            set_options(each.options, delta);
            each.options.tuning.store.key_bytes_max = delta.frames.key_bytes_max;
            each.types.add<text_value>("text");
        }
        world.run_for(4s);
    }

    void set(std::size_t id, const std::string& key, const std::string& value) const {
        at(id)->open<text_value>(key).update([&](auto text) { text.set(value, at(id)->stamp()); });
    }

    [[nodiscard]] std::string get(std::size_t id, const std::string& key) const {
        const auto text = at(id)->open<text_value>(key);
        return text->value().value_or("0");
    }

    /// Overwrites the next of `keys` keys with bytes that cannot be compressed, and notes the time.
    void write(std::size_t keys) {
        std::string value(value_bytes, ' ');
        std::ranges::generate(value, [this] { return static_cast<char>(random_()); });
        set(1, std::to_string(writes++ % keys), value);
        set(1, "clock", std::to_string(world.elapsed() / 1ms));
    }

    /// The age of the last write that the last node shows, in milliseconds.
    [[nodiscard]] std::int64_t age() const {
        return world.elapsed() / 1ms - std::stoll(get(nodes().size(), "clock"));
    }

    /// Writes once in each `interval`, unless the node is throttled. Returns the highest age() of the second half.
    std::int64_t load(net::nanoseconds length, net::nanoseconds interval, std::size_t keys = 10) {
        std::int64_t highest = 0;
        for (net::nanoseconds passed{0}; passed < length; passed += interval) {
            if (!at(1)->admin().is_throttled()) {
                write(keys);
            }
            world.run_for(interval);
            highest = passed > length / 2 ? std::max(highest, age()) : 0;
        }
        return highest;
    }

    [[nodiscard]] delta_counters counters(std::size_t id) const {
        return at(id)->status(status_scope::brief).delta;
    }

    std::size_t writes = 0;

private:
    [[nodiscard]] static net::sim::plan plan_of(net::nanoseconds round_trip, std::uint64_t bytes_per_second) {
        net::sim::plan plan;
        plan.latency = round_trip / 2;
        plan.tail_rate = 0;
        plan.bytes_per_second = bytes_per_second;
        return plan;
    }

    std::minstd_rand random_;
};

/// Overloads the link to the last node with 20 keys, which take ten frames. A block changes the first and the last object.
struct block_mesh : wide_mesh {
    block_mesh(std::size_t count, std::size_t window_bytes)
        : wide_mesh(count, 10ms, slow, options_of(window_bytes)) {
        set(1, "first", "0");
        load(400ms, 20ms, 20);
        set(1, "last", "0");
        world.run_for(100ms);
    }

    [[nodiscard]] static delta_options options_of(std::size_t window_bytes) {
        delta_options made;
        made.filled_frame_bytes = 5000;
        made.frames.key_bytes_max = 64;
        made.transfer_window_bytes = window_bytes;
        return made;
    }

    void run_blocks(std::size_t writer, std::size_t reader) {
        for (int round = 1; round <= 300; ++round) {
            at(writer)->batch([&] {
                set(writer, "first", std::to_string(round));
                set(writer, "last", std::to_string(round));
            });
            load(20ms, 4ms, 20);
            BOOST_TEST_REQUIRE(get(reader, "first") == get(reader, "last"));
        }
    }
};

delta_options with_lag_max() {
    delta_options options;
    options.lag_max = 500ms;
    return options;
}

net::task<> write_at_full_speed(wide_mesh* lab, std::size_t count) {
    while (lab->writes < count) {
        co_await (*lab)[1]->throttle();
        lab->write(count);
    }
}

net::task<> wait_for_all_received(node* writer, std::optional<bool>* is_met) {
    const auto found = co_await writer->write_barrier(call_options(consistency_level::all, 100ms));
    *is_met = static_cast<bool>(found);
}

} // namespace

// --- Copies.

BOOST_AUTO_TEST_CASE(far_links_flood) {
    for (const net::nanoseconds round_trip : {80ms, 300ms}) {
        wide_mesh lab(5, round_trip);
        lab.load(2s, 50ms);
        lab.world.run_for(1s);
        BOOST_TEST(lab.counters(5).batches_joined == lab.writes);
        BOOST_TEST(lab.counters(5).batches_redundant == 0U);
    }
}

BOOST_AUTO_TEST_CASE(pause_starts_flood) {
    wide_mesh lab(5, 1ms, wide_mesh::slow);
    lab.load(1s, 20ms);
    lab.world.pause(lab[5].machine(), 1s);
    BOOST_TEST(lab.load(6s, 20ms) < 100);
    BOOST_TEST(lab.counters(5).batches_redundant == 0U);
}

BOOST_AUTO_TEST_CASE(a_restarted_node_gets_its_backlog_once) {
    wide_mesh lab(5, 100ms, wide_mesh::slow);
    lab.load(2s, 20ms, 1000);
    lab.world.kill(lab[5].machine());
    // The other nodes are linked first, and the origin follows while the backlog is on its way.
    lab.world.cut(lab[1].machine(), lab[5].machine());
    lab.world.run_for(100ms);
    lab.world.start(lab[5].machine());
    lab.world.run_for(500ms);
    lab.world.heal(lab[1].machine(), lab[5].machine());
    lab.world.run_for(5s);
    BOOST_TEST(lab.counters(5).batches_joined == lab.writes);
    BOOST_TEST(lab.counters(5).batches_redundant == 0U);
    BOOST_TEST(lab.load(1s, 20ms) < 100, "the origin is the source again");
}

BOOST_AUTO_TEST_CASE(one_peer_stands_in_for_a_silent_origin_until_it_speaks_again) {
    wide_mesh lab(5, 20ms);
    const auto forwarded = [&] {
        return lab.counters(2).batches_sent + lab.counters(3).batches_sent + lab.counters(4).batches_sent;
    };
    lab.world.clog(lab[1].machine(), lab[5].machine());
    // After a longer silence, a relay would take over.
    BOOST_TEST(lab.load(1s, 50ms) < 100);
    BOOST_TEST(forwarded() == lab.writes);
    lab.world.unclog(lab[1].machine(), lab[5].machine());
    lab.load(1s, 50ms);
    const std::uint64_t before = forwarded();
    BOOST_TEST(lab.load(1s, 50ms) < 100);
    BOOST_TEST(forwarded() == before);
    BOOST_TEST(lab.counters(5).source_switches == 1U);
}

// --- Staleness.

BOOST_AUTO_TEST_CASE(slow_link_staleness) {
    wide_mesh lab(2, 1ms, wide_mesh::slow);
    BOOST_TEST(lab.load(12s, 4ms) < 3000);
    BOOST_TEST(!lab[1].has_event("lag_growing"));
}

BOOST_AUTO_TEST_CASE(values_that_are_sent_in_parts_are_skipped_too) {
    delta_options options;
    options.filled_frame_bytes = 1024;
    options.frames.key_bytes_max = 64;
    options.step_bytes = 1024;
    wide_mesh lab(2, 20ms, wide_mesh::slow, options);
    BOOST_TEST(lab.load(20s, 4ms, 1) < 3000);
}

BOOST_AUTO_TEST_CASE(a_returning_peer_gets_the_changed_keys_and_not_their_history) {
    wide_mesh lab(2, 1ms);
    testing::cut(*lab[1], 2);
    lab.load(10s, 10ms);
    const std::uint64_t before = lab.world.counted().bytes;
    testing::heal(*lab[1], 2);
    lab.world.run_for(5s);
    BOOST_TEST(lab.get(2, "clock") == lab.get(1, "clock"));
    BOOST_TEST(lab.world.counted().bytes - before < lab.writes * wide_mesh::value_bytes / 10);
}

BOOST_AUTO_TEST_CASE(blocks_stay_whole_and_fresh_on_a_slow_link) {
    block_mesh lab(2, 100'000);
    lab.run_blocks(1, 2);
    BOOST_TEST(lab.age() < 2000);
}

BOOST_AUTO_TEST_CASE(the_blocks_of_another_node_stay_whole) {
    block_mesh lab(3, 100'000);
    testing::cut(*lab[2], 3);
    lab.run_blocks(2, 3);
    BOOST_TEST(lab.counters(3).transfers_joined > 0U);
    BOOST_TEST(std::stoi(lab.get(3, "first")) > 200);
}

BOOST_AUTO_TEST_CASE(a_block_ends_a_transfer_that_is_too_large_for_one_step) {
    block_mesh lab(2, 10'000);
    while (lab.counters(1).transfers_sent == 0 && lab.writes < 1000) {
        lab.load(4ms, 4ms, 20);
    }
    lab.run_blocks(1, 2);
    BOOST_TEST(lab.counters(1).transfers_sent == 1U);
    BOOST_TEST(lab.counters(2).transfers_joined == 0U);
    BOOST_TEST(std::stoi(lab.get(2, "first")) > 25); // the batches follow at once
}

BOOST_AUTO_TEST_CASE(a_growing_lag_is_logged_and_so_is_its_end) {
    wide_mesh lab(2, 1ms, wide_mesh::slow);
    lab.load(10s, 4ms, 100'000);
    BOOST_TEST(lab[1].has_said("node 2 is 5 s behind the writes of this node, and its lag grows"));
    BOOST_TEST(!lab[1].has_event("lag_recovered"));
    lab.world.run_for(25s);
    BOOST_TEST(lab[1].has_event("lag_recovered"));
    BOOST_TEST(lab.counters(1).transfers_sent == 0U, "the objects are no smaller than the batches");
}

BOOST_AUTO_TEST_CASE(a_throttled_writer_fills_the_link_and_keeps_the_lag_near_its_limit) {
    wide_mesh lab(2, 20ms, wide_mesh::slow, with_lag_max());
    lab[1].machine().here().spawn(write_at_full_speed(&lab, 1000));
    lab.world.run_for(1s);
    for (int step = 0; step < 50; ++step) {
        lab.world.run_for(100ms);
        BOOST_TEST_REQUIRE(lab.age() < 750);
    }
    BOOST_TEST(lab.writes > 500U);
    lab.world.kill(lab[2].machine());
    lab.world.run_for(100ms);
    BOOST_TEST(lab.writes == 1000U, "an absent peer holds up no writer");
}

BOOST_AUTO_TEST_CASE(a_peer_that_catches_up_after_an_absence_holds_up_no_writer) {
    wide_mesh lab(2, 1ms, wide_mesh::slow, with_lag_max());
    testing::cut(*lab[1], 2);
    lab.load(5s, 10ms, 1000);
    testing::heal(*lab[1], 2);
    lab.load(4s, 100ms, 1000);
    BOOST_TEST(lab[1].is_linked(2));
    BOOST_TEST(lab.writes == 540U);
}

// --- Many links.

BOOST_AUTO_TEST_CASE(mesh_growth) {
    const auto bytes_per_delivery = [](std::size_t count) {
        delta_options options;
        options.acks.links_per_turn = 2;
        wide_mesh lab(count, 1ms, 0, options);
        const std::uint64_t before = lab.world.counted().bytes;
        for (int write = 0; write < 60; ++write) {
            lab.set(1, "key", "value");
            lab.world.run_for(50ms);
        }
        return (lab.world.counted().bytes - before) / 60 / (count - 1);
    };
    BOOST_TEST(bytes_per_delivery(12) < 2 * bytes_per_delivery(3));
}

BOOST_AUTO_TEST_CASE(a_writer_does_not_wait_for_the_turns_of_its_peers) {
    delta_options options;
    options.acks.links_per_turn = 1;
    wide_mesh lab(8, 1ms, 0, options);
    for (const std::size_t origin : {1U, 2U, 3U}) {
        lab.set(origin, "key", "value");
        lab.world.run_for(5ms);
        std::optional<bool> is_met;
        lab[1].machine().here().spawn(wait_for_all_received(&*lab[1], &is_met));
        lab.world.run_for(200ms);
        BOOST_TEST(is_met.value_or(false));
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
