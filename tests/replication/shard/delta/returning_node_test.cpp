// A node that returns after an absence gets only what has changed since then.
#include <phoenix/codec/detail/messages.hpp>

#include "lab.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstddef>
#include <string>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(returning_node_test)

namespace {

using namespace std::chrono_literals;
using codec::frame_kind;

} // namespace

BOOST_AUTO_TEST_CASE(a_second_transfer_contains_only_later_changes) {
    lab bench(2, small_buffers());
    fill(bench, 0, 100);
    bench.connect(0, 1);
    bench.settle();
    bench.disconnect(0, 1);
    const std::size_t before = bench.sent(0, 1, frame_kind::transfer_objects).size();
    flush_buffer(bench, 0);
    bench.connect(0, 1);
    bench.settle();
    const auto frames = bench.sent(0, 1, frame_kind::transfer_objects);
    BOOST_TEST_REQUIRE(frames.size() == before + 1);
    BOOST_TEST(
        codec::transfer_objects_view::read(frames.back().payload(), codec::limits()).entries().size() == 1U);
    BOOST_TEST((bench.set(1, "flush") == bench.set(0, "flush")));
}

BOOST_AUTO_TEST_CASE(a_node_that_returns_gets_only_objects_that_have_changed_meanwhile) {
    lab bench(2, small_buffers());
    bench.connect(0, 1);
    for (int i = 0; i < 100; ++i) {
        add(bench, 0, "basket " + std::to_string(i), "tea");
        bench.pass(100ms);
    }
    BOOST_TEST(bench.machine(1).counters().transfers_joined == 0U);
    bench.disconnect(0, 1);
    flush_buffer(bench, 0);
    add(bench, 0, "basket 7", "milk");
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(bench.machine(1).counters().transfers_joined == 1U);
    const auto frames = bench.sent(0, 1, frame_kind::transfer_objects);
    BOOST_TEST_REQUIRE(frames.size() == 1U);
    const auto sent = codec::transfer_objects_view::read(frames[0].payload(), codec::limits());
    BOOST_TEST(sent.entries().size() == 2U);
    BOOST_TEST((bench.set(1, "flush") == bench.set(0, "flush")));
    BOOST_TEST((bench.set(1, "basket 7") == bench.set(0, "basket 7")));
}

BOOST_AUTO_TEST_CASE(a_change_that_arrived_before_its_batch_is_transferred) {
    lab bench(3, small_buffers());
    bench.connect(0, 1);
    fill(bench, 0, 10);
    bench.settle();
    add(bench, 2, "early", "tea");
    const text_set& written = bench.set(2, "early");
    // As in a repair, node 0 gets the object without the batch that contains its change.
    bench.objects(0).join_state(lab_types().at<text_set>().id(), "early", crdt::encode(written));
    bench.settle();
    bench.disconnect(0, 1);
    bench.connect(0, 2);
    bench.settle();
    bench.disconnect(0, 2);
    flush_buffer(bench, 0);
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST((bench.set(1, "early") == written));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
