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

/// Two linked replicators. Records every frame between them.
class replicator_pair {
public:
    explicit replicator_pair(bool skips_ticks) : skips_ticks_(skips_ticks) {
        sides_.emplace_back(1);
        sides_.emplace_back(2);
        for (std::size_t index = 0; index < 2; ++index) {
            link_peer peer;
            peer.replica = sides_[1 - index].objects.self();
            sides_[index].delta.link_up(now_, link, peer);
        }
        serve(0, true);
        serve(1, true);
    }

    void write(std::size_t index, const std::string& key, const std::string& element) {
        sides_[index].objects.edit<text_set>(key, [&](auto&& set) { set.add(element); });
        serve(index, false);
    }

    /// Delivers the oldest frame that is on its way to a side, if there is one.
    void deliver(std::size_t index) {
        if (side& to = sides_[index]; !to.arriving.empty()) {
            const codec::frame frame = std::move(to.arriving.front());
            to.arriving.pop_front();
            to.delta.receive(now_, link, frame);
            serve(index, frame.kind() != codec::frame_kind::batch);
        }
    }

    void pass(net::nanoseconds time) {
        now_ += time;
        for (std::size_t index = 0; index < 2; ++index) {
            if (sides_[index].delta.next_tick() <= now_) {
                serve(index, true);
            }
        }
    }

    std::vector<std::vector<std::byte>> frames;
    std::size_t skipped_ticks = 0;

private:
    static constexpr link_id link{1};

    struct side {
        explicit side(node_id node) : objects(lab_types(), {node, 1}), members(node, {}) {}

        object_store objects;
        member_list members;
        replicator delta{objects, members};
        std::deque<codec::frame> arriving;
    };

    void serve(std::size_t index, bool needs_tick) {
        replicator& delta = sides_[index].delta;
        protocol_output out;
        if (needs_tick || !skips_ticks_ || delta.needs_tick()) {
            delta.tick(now_, out);
        } else {
            delta.send_batches(now_, out);
            ++skipped_ticks;
        }
        BOOST_TEST_REQUIRE(out.failed.empty());
        for (const protocol_output::outgoing& each : out.frames) {
            frames.emplace_back(each.frame.bytes().begin(), each.frame.bytes().end());
            sides_[1 - index].arriving.push_back(each.frame);
        }
    }

    const bool skips_ticks_;
    net::monotonic_time now_{1s};
    std::deque<side> sides_;
};

} // namespace

BOOST_AUTO_TEST_CASE(sending_batches_directly_gives_the_same_frames_as_ticks) {
    for (std::uint32_t seed = 1; seed <= 20; ++seed) {
        BOOST_TEST_INFO_SCOPE("seed " << seed);
        replicator_pair ticked(false);
        replicator_pair direct(true);
        for (replicator_pair* const each : {&ticked, &direct}) {
            std::mt19937 random(seed);
            for (int step = 0; step < 3000; ++step) {
                const std::size_t side = random() % 2;
                if (const auto choice = random() % 8; choice < 2) {
                    each->write(side, std::to_string(random() % 20), std::to_string(step));
                } else if (choice < 7) {
                    each->deliver(side);
                } else {
                    each->pass(std::chrono::microseconds(random() % (seed % 2 == 0 ? 50 : 10'000)));
                }
            }
        }
        BOOST_TEST(direct.skipped_ticks > 500U);
        BOOST_TEST((direct.frames == ticked.frames));
    }
}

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
