// A node shows each block whole, or knows that it is torn, at every frame of a state transfer.
#include <phoenix/codec/detail/messages.hpp>

#include "lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <functional>
#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(blocks_test)

namespace {

using namespace std::chrono_literals;

/// Nodes whose logs keep two batches, and whose transfers have one frame in flight. Node 0 makes the blocks.
struct block_lab : lab {
    static constexpr int accounts = 200;
    static constexpr std::size_t plenty = 1024UL * 1024;
    static constexpr std::size_t too_little = 2048;

    block_lab(std::size_t nodes, std::size_t atomic_bytes_max) : lab(nodes, options_of(atomic_bytes_max)) {}

    [[nodiscard]] static delta_options options_of(std::size_t atomic_bytes_max) {
        delta_options options = small_buffers();
        options.transfer_window_bytes = 1;
        options.atomic_batch_bytes_max = atomic_bytes_max;
        return options;
    }

    [[nodiscard]] static std::string account(int index) { return "account " + std::to_string(index); }

    void open_accounts() {
        for (int index = 0; index < accounts; ++index) {
            count(0, account(index), 100);
        }
        flush_buffer(*this, 0);
    }

    void end_block() {
        objects(0).keep_together();
        machine(0).close_batch(now());
    }

    /// Raises two accounts that travel in different frames.
    void raise(int index) {
        count(0, account(index), 1);
        count(0, account(accounts - 1 - index), 1);
        end_block();
    }

    void raise_all() {
        for (int index = 0; index < accounts / 2; ++index) {
            raise(index);
        }
    }

    /// True if each pair of accounts is equal.
    [[nodiscard]] bool is_balanced(std::size_t node) {
        for (int index = 0; index < accounts / 2; ++index) {
            if (count(node, account(index)) != count(node, account(accounts - 1 - index))) {
                return false;
            }
        }
        return true;
    }

    [[nodiscard]] bool is_torn(std::size_t node) { return machine(node).blocks().is_torn(); }

    [[nodiscard]] bool has_all(std::size_t node) { return machine(0).joined().leq(machine(node).joined()); }

    [[nodiscard]] std::size_t frames_taken(std::size_t from, std::size_t to) {
        return sent(to, from, codec::frame_kind::transfer_ack).size();
    }

    /// Links two nodes until they are equal.
    void exchange(std::size_t a, std::size_t b) {
        connect(a, b);
        settle();
        disconnect(a, b);
    }

    /// Links two nodes, and delivers the frames of the first one singly until `step` returns true.
    void feed_until(std::size_t from, std::size_t to, const std::function<bool()>& step) {
        connect(from, to);
        hold(from, to);
        for (int left = 5000; !step(); --left) {
            BOOST_TEST_REQUIRE(left > 0);
            pass(1ms);
            let_through(from, to, 1);
        }
    }

    /// Leaves a node with a part of the blocks of node 0, and without a link to it.
    void tear(std::size_t node) {
        feed_until(0, node, [&] { return !is_balanced(node); });
        disconnect(0, node);
        BOOST_TEST_REQUIRE(is_torn(node));
    }
};

} // namespace

BOOST_AUTO_TEST_CASE(a_transfer_ends_with_the_blocks_that_were_made_meanwhile) {
    for (const bool begins_with_blocks : {true, false}) {
        block_lab bench(2, block_lab::plenty);
        bench.open_accounts();
        bench.exchange(0, 1);
        for (int index = 0; index < block_lab::accounts; ++index) {
            bench.count(0, block_lab::account(index), 1);
        }
        if (begins_with_blocks) {
            bench.end_block();
        }
        flush_buffer(bench, 0);
        const std::uint64_t before = bench.machine(1).counters().transfers_joined;
        const std::size_t frames_before = bench.frames_taken(0, 1);
        // The first account has been sent before each block, and the last one is sent after it.
        const auto gain = [&](int index) {
            return bench.count(1, block_lab::account(index)) - 100;
        };
        int blocks = 0;
        bench.feed_until(0, 1, [&] {
            BOOST_TEST_REQUIRE(!bench.is_torn(1));
            if (bench.frames_taken(0, 1) > frames_before + static_cast<std::size_t>(blocks)) {
                bench.count(0, block_lab::account(0), 10);
                bench.count(0, block_lab::account(block_lab::accounts - 1), 10);
                bench.end_block();
                ++blocks;
            }
            BOOST_TEST_REQUIRE(gain(0) / 10 == gain(block_lab::accounts - 1) / 10);
            BOOST_TEST_REQUIRE((!begins_with_blocks || bench.is_balanced(1)));
            return bench.machine(1).counters().transfers_joined > before;
        });
        BOOST_TEST(gain(0) > 20);
        bench.tick(1);
        BOOST_TEST(bench.machine(1).is_covered(), "the vector of the cut covers all of its changes");
    }
}

BOOST_AUTO_TEST_CASE(a_forgotten_removal_becomes_visible_with_the_rest_of_its_block) {
    block_lab bench(2, block_lab::plenty);
    add(bench, 0, "shelf", "tea");
    bench.open_accounts();
    bench.exchange(0, 1);
    bench.set(0, "shelf", [](auto&& shelf) { shelf.remove("tea"); });
    add(bench, 0, "basket", "tea");
    bench.end_block();
    flush_buffer(bench, 0);
    replicator& sender = bench.machine(0);
    sender.raise_watermark({sender.joined(), sender.joined_dots()});
    bench.objects(0).forget(0, sender.mark().dots);
    BOOST_TEST_REQUIRE(bench.objects(0).table().find_at(0) == nullptr);
    bench.feed_until(0, 1, [&] {
        BOOST_TEST_REQUIRE(!bench.is_torn(1));
        BOOST_TEST_REQUIRE(bench.set(1, "shelf").size() + bench.set(1, "basket").size() == 1U);
        return bench.has_all(1);
    });
    BOOST_TEST(bench.set(1, "basket").contains("tea"));
}

BOOST_AUTO_TEST_CASE(held_objects_are_sent_again_but_a_bad_link_cannot_stop_all_progress) {
    block_lab bench(2, block_lab::plenty);
    bench.open_accounts();
    bench.exchange(0, 1);
    bench.raise_all();
    int attempts = 0;
    for (; !bench.has_all(1); ++attempts) {
        BOOST_TEST_REQUIRE(attempts < 20);
        const std::size_t before = bench.frames_taken(0, 1);
        bench.feed_until(0, 1, [&] {
            BOOST_TEST_REQUIRE((bench.is_balanced(1) || bench.is_torn(1)));
            BOOST_TEST_REQUIRE((attempts >= 3 || !bench.is_torn(1)));
            return bench.frames_taken(0, 1) >= before + 3 || bench.has_all(1);
        });
        bench.pass(1ms);
        bench.disconnect(0, 1);
    }
    BOOST_TEST(attempts > 3);
    BOOST_TEST(!bench.is_torn(1));
    BOOST_TEST(bench.is_balanced(1));
    BOOST_TEST(bench.count(1, block_lab::account(0)) == 101);
}

BOOST_AUTO_TEST_CASE(a_transfer_without_blocks_tears_nothing) {
    block_lab bench(2, block_lab::too_little);
    bench.open_accounts();
    bench.feed_until(0, 1, [&] {
        BOOST_TEST_REQUIRE(!bench.is_torn(1));
        return bench.has_all(1);
    });
    BOOST_TEST(bench.frames_taken(0, 1) > 3U);
}

BOOST_AUTO_TEST_CASE(a_torn_node_tells_the_peers_to_which_it_passes_its_objects) {
    for (const bool needs_transfer : {true, false}) {
        block_lab bench(3, block_lab::too_little);
        bench.open_accounts();
        bench.exchange(0, 1);
        bench.exchange(0, 2);
        bench.raise_all();
        bench.tear(1);
        if (needs_transfer) {
            flush_buffer(bench, 1);
        } else {
            bench.machine(1).rejoin().uncovered().stop_waiting(bench.now());
        }
        bench.feed_until(1, 2, [&] { return !bench.is_balanced(2); });
        BOOST_TEST(bench.is_torn(2));
        bench.hold(1, 2, false);
        bench.connect(0, 2);
        bench.settle();
        for (const std::size_t node : {1U, 2U}) {
            BOOST_TEST(!bench.is_torn(node));
            BOOST_TEST(bench.is_balanced(node));
        }
    }
}

BOOST_AUTO_TEST_CASE(only_a_majority_without_the_rest_of_a_block_ends_the_wait) {
    block_lab bench(3, block_lab::too_little);
    bench.open_accounts();
    bench.exchange(0, 1);
    bench.exchange(0, 2);
    bench.exchange(1, 2);
    bench.raise_all();
    bench.tear(1);
    bench.pass(5min);
    BOOST_TEST(bench.is_torn(1));
    bench.connect(1, 2);
    bench.pass(25s);
    BOOST_TEST(bench.is_torn(1));
    bench.pass(1min);
    BOOST_TEST(!bench.is_torn(1));
    BOOST_TEST(!bench.is_torn(2));
    BOOST_TEST(std::ranges::any_of(bench.logged(), [](const std::string& each) {
        return each.contains("only a part of a node::batch()");
    }));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
