// Changes that are kept together (`object_store::keep_together`) become visible on every other node in one step. If
// they do not fit into one batch, they are sent as a group of batches.
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/replication/error.hpp>

#include "lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(groups_test)

namespace {

using namespace std::chrono_literals;
using codec::frame_kind;

constexpr int many = 200;

std::string name(int index) {
    return "member " + std::to_string(index);
}

void batch(lab& bench, std::size_t node, const std::string& element) {
    for (int i = 0; i < many; ++i) {
        add(bench, node, name(i), element);
    }
    bench.objects(node).keep_together();
}

/// Returns how many of the sets contain the element.
int shown(lab& bench, std::size_t node, const std::string& element) {
    int count = 0;
    for (int i = 0; i < many; ++i) {
        count += bench.set(node, name(i)).contains(element) ? 1 : 0;
    }
    return count;
}

/// Returns options with which a frame holds only a few changes, but the buffer holds many frames.
delta_options small_frames() {
    delta_options options = small_buffers();
    options.buffer_bytes_max = 1024UL * 1024;
    options.buffer_batches_max = 1000;
    return options;
}

/// Makes node 0 send a group to node 1, and holds back its frames on the link. Returns the number of frames.
std::size_t hold_group(lab& bench) {
    bench.settle();
    bench.hold(0, 1);
    batch(bench, 0, "tea");
    bench.pass(1ms);
    const std::size_t frames = bench.held(0, 1);
    BOOST_TEST_REQUIRE(frames > 3U);
    return frames;
}

} // namespace

BOOST_AUTO_TEST_CASE(changes_kept_together_become_visible_in_one_step) {
    lab bench(2, small_frames());
    bench.connect(0, 1);
    const std::size_t frames = hold_group(bench);
    const batch_vector before = bench.machine(1).joined();
    for (std::size_t i = 1; i < frames; ++i) {
        BOOST_TEST_REQUIRE(bench.let_through(0, 1, 1) == 1U);
        BOOST_TEST(shown(bench, 1, "tea") == 0);
        BOOST_TEST((bench.machine(1).joined() == before));
    }
    BOOST_TEST_REQUIRE(bench.let_through(0, 1, 1) == 1U);
    BOOST_TEST(shown(bench, 1, "tea") == many);
    BOOST_TEST((bench.machine(1).joined() == bench.machine(0).joined()));
}

BOOST_AUTO_TEST_CASE(writes_after_a_group_of_large_objects_get_later_timestamps) {
    lab bench(2, small_frames());
    bench.connect(0, 1);
    bench.settle();
    bench.objects(0).set_wall_clock([] { return std::uint64_t{2'000'000}; });
    bench.objects(1).set_wall_clock([] { return std::uint64_t{1'000'000}; });
    const crdt::timestamp written = bench.objects(0).stamp();
    bench.hold(0, 1);
    for (const char* const key : {"one", "other"}) {
        add(bench, 0, key, std::string(10'000, 'x'));
    }
    bench.objects(0).keep_together();
    bench.pass(1ms);
    // Deliver only the frames with the changes. Node 1 must learn the timestamp from them, not from a report.
    const std::vector<codec::frame> parts = bench.sent(0, 1, frame_kind::batch_part);
    BOOST_TEST_REQUIRE(parts.size() > 2U);
    for (const codec::frame& each : parts) {
        bench.receive(0, 1, each);
    }
    BOOST_TEST(bench.set(1, "other").size() == 1U);
    BOOST_TEST((bench.objects(1).stamp() > written));
}

BOOST_AUTO_TEST_CASE(changes_that_fit_into_one_batch_are_a_group_of_one) {
    lab bench(2);
    bench.connect(0, 1);
    bench.settle();
    batch(bench, 0, "tea");
    bench.settle();
    const auto batches = bench.sent(0, 1, frame_kind::batch);
    BOOST_TEST_REQUIRE(batches.size() == 1U);
    BOOST_TEST(codec::batch_view::read(batches[0].payload(), {}).head().group_last == 1U);
    BOOST_TEST(!bench.objects(0).is_kept_together());
}

BOOST_AUTO_TEST_CASE(a_group_may_contain_objects_larger_than_a_frame) {
    lab bench(2, small_frames());
    bench.connect(0, 1);
    bench.settle();
    bench.hold(0, 1);
    for (const char* const key : {"a", "b", "c"}) {
        add(bench, 0, key, std::string(3000, *key));
    }
    batch(bench, 0, "tea");
    bench.pass(1ms);
    BOOST_TEST(bench.sent(0, 1, frame_kind::batch_part).size() > 6U);
    const std::size_t frames = bench.held(0, 1) - bench.sent(0, 1, frame_kind::ack_request).size();
    BOOST_TEST(bench.let_through(0, 1, frames - 1) == frames - 1);
    BOOST_TEST(shown(bench, 1, "tea") == 0);
    BOOST_TEST(bench.set(1, "a").empty());
    bench.let_through(0, 1, 1);
    BOOST_TEST(shown(bench, 1, "tea") == many);
    BOOST_TEST(bench.set(1, "a").size() == 1U);
    BOOST_TEST(bench.set(1, "c").size() == 1U);
}

BOOST_AUTO_TEST_CASE(a_group_whose_link_breaks_is_sent_again_as_a_whole) {
    lab bench(2, small_frames());
    bench.connect(0, 1);
    const std::size_t frames = hold_group(bench);
    bench.let_through(0, 1, frames / 2);
    bench.disconnect(0, 1);
    bench.pass(1s);
    BOOST_TEST(shown(bench, 1, "tea") == 0);
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(shown(bench, 1, "tea") == many);
    BOOST_TEST(bench.machine(0).counters().transfers_sent == 0U);
}

BOOST_AUTO_TEST_CASE(a_group_is_forwarded_as_a_whole_although_its_origin_died) {
    lab bench(3, small_frames());
    bench.connect(0, 1);
    bench.connect(1, 2);
    add(bench, 0, "first", "node 2 subscribes when it hears of this batch");
    bench.settle();
    bench.hold(1, 2);
    batch(bench, 0, "tea");
    bench.pass(100ms);
    BOOST_TEST(shown(bench, 1, "tea") == many);
    bench.restart(0);
    while (bench.let_through(1, 2, 1) == 1) {
        const int seen = shown(bench, 2, "tea");
        BOOST_TEST((seen == 0 || seen == many));
    }
    BOOST_TEST(shown(bench, 2, "tea") == many);
}

BOOST_AUTO_TEST_CASE(a_group_that_comes_from_two_peers_is_joined_once) {
    delta_options options = small_frames();
    lab bench(3, options);
    bench.connect_all();
    bench.settle();
    bench.hold(0, 2);
    bench.hold(2, 1);
    bench.hold(1, 2);
    batch(bench, 0, "tea");
    bench.pass(options.acks.interval);
    bench.receive(2, 1, codec::encode(codec::batch_subscription{{to_wire(bench.replica(0))}}));
    bench.pass(options.acks.interval);
    const std::size_t from_origin = bench.held(0, 2);
    const std::size_t forwarded = bench.held(1, 2);
    BOOST_TEST_REQUIRE(std::min(from_origin, forwarded) > 3U);
    for (std::size_t i = 0; i < std::max(from_origin, forwarded); ++i) {
        bench.let_through(0, 2, 1);
        bench.let_through(1, 2, 1);
        const int seen = shown(bench, 2, "tea");
        BOOST_TEST((seen == 0 || seen == many));
    }
    BOOST_TEST(shown(bench, 2, "tea") == many);
    BOOST_TEST(bench.machine(2).counters().batches_joined == 1U);
    BOOST_TEST(bench.failures().empty());
}

BOOST_AUTO_TEST_CASE(a_group_larger_than_the_window_is_sent_when_nothing_else_is_in_flight) {
    delta_options options = small_frames();
    options.window_bytes = 1024;
    lab bench(2, options);
    bench.connect(0, 1);
    bench.settle();
    add(bench, 0, "before", "tea");
    (void)bench.machine(0).close_batch(bench.now());
    batch(bench, 0, "tea");
    bench.settle();
    BOOST_TEST(shown(bench, 1, "tea") == many);
    BOOST_TEST(bench.failures().empty());
}

BOOST_AUTO_TEST_CASE(a_group_may_take_longer_than_the_stall_limit) {
    delta_options options = small_frames();
    options.acks.repeat_interval = 1h;
    lab bench(2, options);
    bench.connect(0, 1);
    const std::size_t frames = hold_group(bench);
    // Node 0 also sends a report, which is delivered before the batches.
    bench.pass(options.acks.interval);
    BOOST_TEST_REQUIRE(bench.let_through(0, 1, 1) == 1U);
    for (std::size_t i = 0; i < frames; ++i) {
        bench.pass(options.stall_max / 2);
        BOOST_TEST_REQUIRE(bench.failures() == std::vector<std::string>(), boost::test_tools::per_element());
        bench.let_through(0, 1, 1);
    }
    bench.hold(0, 1, false);
    bench.settle();
    BOOST_TEST(bench.failures().empty());
    BOOST_TEST(shown(bench, 1, "tea") == many);
}

BOOST_AUTO_TEST_CASE(a_group_is_evicted_as_a_whole) {
    delta_options options = small_frames();
    options.buffer_batches_max = 2;
    lab bench(2, options);
    batch(bench, 0, "tea");
    (void)bench.machine(0).close_batch(bench.now());
    BOOST_TEST(bench.machine(0).log().batches() == 1U);
    flush_buffer(bench, 0);
    BOOST_TEST(bench.machine(0).log().find(bench.replica(0), 1) == nullptr);
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(shown(bench, 1, "tea") == many);
    BOOST_TEST(bench.machine(1).counters().transfers_joined == 1U);
}

BOOST_AUTO_TEST_CASE(a_group_larger_than_the_limit_is_sent_as_separate_batches) {
    delta_options options = small_frames();
    options.atomic_batch_bytes_max = 1024;
    lab bench(2, options);
    bench.connect(0, 1);
    const std::size_t frames = hold_group(bench);
    bench.let_through(0, 1, frames / 2);
    const int seen = shown(bench, 1, "tea");
    BOOST_TEST((seen > 0 && seen < many));
    BOOST_TEST(bench.machine(1).blocks().is_torn());
    bench.hold(0, 1, false);
    bench.settle();
    BOOST_TEST(!bench.machine(1).blocks().is_torn());
    BOOST_TEST(shown(bench, 1, "tea") == many);
}

BOOST_AUTO_TEST_CASE(a_group_never_exceeds_the_limit_of_its_receiver) {
    for (const int changes : {20, 40, 80, 160, 1000}) {
        delta_options options = small_frames();
        options.frames.object_bytes_max = 4096;
        lab bench(2, options);
        bench.connect(0, 1);
        for (int i = 0; i < changes; ++i) {
            add(bench, 0, "basket " + std::to_string(i), "tea");
        }
        bench.objects(0).keep_together();
        (void)bench.machine(0).close_batch(bench.now());
        bench.settle();
        BOOST_TEST(bench.objects(1).size() == static_cast<std::size_t>(changes));
    }
}

BOOST_AUTO_TEST_CASE(a_group_of_a_single_batch_is_not_acknowledged_as_a_part) {
    lab bench(2, small_frames());
    bench.connect(0, 1);
    bench.settle();
    add(bench, 0, "basket", "tea");
    bench.objects(0).keep_together();
    bench.pass(1s);
    BOOST_TEST(bench.machine(1).counters().batches_joined == 1U);
    BOOST_TEST(bench.sent(1, 0, frame_kind::batch_ack).empty());
    BOOST_TEST(bench.failures().empty());
}

BOOST_AUTO_TEST_CASE(an_interrupted_atomic_transfer_shows_nothing_and_starts_again) {
    delta_options options = small_frames();
    options.buffer_batches_max = 2;
    options.transfer_window_bytes = 64UL * 1024;
    lab bench(2, options);
    batch(bench, 0, "tea");
    flush_buffer(bench, 0);
    bench.connect(0, 1);
    bench.hold(0, 1);
    for (int step = 0; bench.sent(1, 0, frame_kind::transfer_ack).size() < 3; ++step) {
        BOOST_TEST_REQUIRE(step < 100);
        bench.let_through(0, 1, 1);
        bench.pass(1ms);
    }
    bench.disconnect(0, 1);
    BOOST_TEST(shown(bench, 1, "tea") == 0);
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(shown(bench, 1, "tea") == many);
}

BOOST_AUTO_TEST_CASE(a_batch_that_does_not_continue_the_current_group_is_refused) {
    const auto refused = [](const codec::batch_head& second) {
        lab bench(2, small_frames());
        bench.connect(0, 1);
        bench.settle();
        codec::entries_writer writer(bench.machine(1).options().frames);
        const codec::identity origin{1, bench.replica(0).incarnation};
        bench.receive(0, 1, writer.finish({origin, 1, 1, {}, 3}));
        BOOST_TEST(bench.machine(1).joined().at(bench.replica(0)) == 0U);
        codec::batch_head head = second;
        head.origin = origin;
        return bench.refusal(0, 1, writer.finish(head));
    };
    BOOST_TEST((refused({{}, 2, 2, {}, 3}) == std::error_code()));
    BOOST_TEST((refused({{}, 3, 3, {}, 3}) == errc::protocol_violation));
    BOOST_TEST((refused({{}, 1, 1, {}, 3}) == errc::protocol_violation));
    BOOST_TEST((refused({{}, 2, 2, {}, 4}) == errc::protocol_violation));
    BOOST_TEST((refused({{}, 2, 2, {}, 0}) == errc::protocol_violation));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
