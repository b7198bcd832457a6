// Synchronization between nodes that know different types.
#include "lab.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(mixed_members_test)

namespace {

using namespace std::chrono_literals;

/// A type that is not registered in the lab.
constexpr std::uint64_t new_type = 6;

/// Adds a row to the member list of every machine.
void announce(lab& bench, std::size_t nodes, std::size_t about, codec::member row) {
    row.node = bench.replica(about).node;
    row.incarnation = bench.replica(about).incarnation;
    for (std::size_t each = 0; each < nodes; ++each) {
        bench.machine(each).others().members().merge(row);
    }
}

bool has_first_basket(lab& bench, std::size_t node) {
    return bench.set(node, "basket 0").size() == 1;
}

} // namespace

BOOST_AUTO_TEST_CASE(a_node_that_skipped_changes_sends_no_transfer_even_if_no_other_node_can) {
    // Node 0 does not know `new_type`, and has skipped changes of that type. Node 1 knows the type.
    lab bench(2, small_buffers());
    fill(bench, 0, 10);
    announce(bench, 2, 0, {.types = {5}, .skipped = {new_type}});
    announce(bench, 2, 1, {.types = {5, new_type}});
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(!has_first_basket(bench, 1));
    bench.pass(15s);
    BOOST_TEST(!has_first_basket(bench, 1));
    BOOST_TEST_REQUIRE(bench.logged().size() == 1U);
    BOOST_TEST(bench.logged()[0].contains("has skipped some objects or changes"));
}

BOOST_AUTO_TEST_CASE(a_node_that_skipped_changes_does_not_transfer_its_state_if_a_complete_node_can) {
    lab bench(3, small_buffers());
    fill(bench, 0, 10);
    bench.connect(0, 2);
    bench.settle();
    announce(bench, 3, 0, {.types = {5}, .skipped = {new_type}});
    announce(bench, 3, 1, {.types = {5, new_type}});
    announce(bench, 3, 2, {.types = {5, new_type}});
    bench.connect(0, 1);
    bench.pass(1s);
    bench.connect(1, 2);
    bench.pass(30s);
    BOOST_TEST(has_first_basket(bench, 1));
    BOOST_TEST(bench.machine(0).counters().transfers_sent == 1U);
    BOOST_TEST(bench.machine(2).counters().transfers_sent == 1U);
}

BOOST_AUTO_TEST_CASE(a_transfer_is_cancelled_if_its_sender_has_skipped_changes_since_the_request) {
    lab bench(2, small_buffers());
    fill(bench, 0, 10);
    announce(bench, 2, 1, {.types = {5, new_type}});
    bench.connect(0, 1);
    bench.hold(0, 1);
    bench.pass(1ms);
    bench.let_through(0, 1, 2);
    bench.pass(1ms);
    BOOST_TEST(bench.machine(1).is_receiving_transfer());
    announce(bench, 2, 0, {.types = {5}, .skipped = {new_type}});
    bench.hold(0, 1, false);
    bench.settle();
    BOOST_TEST(!has_first_basket(bench, 1));
}

BOOST_AUTO_TEST_CASE(a_transfer_is_cancelled_if_only_its_beginning_names_a_skipped_type) {
    lab bench(2, small_buffers());
    fill(bench, 0, 10);
    bench.objects(0).skip_type(lab_types().at<crdt::pn_counter>().id());
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(bench.machine(0).counters().transfers_sent > 0U);
    BOOST_TEST(!has_first_basket(bench, 1));
}

BOOST_AUTO_TEST_CASE(the_receiver_of_a_transfer_learns_which_types_are_missing) {
    lab bench(2, small_buffers());
    fill(bench, 0, 10);
    bench.objects(0).skip_type(new_type);
    announce(bench, 2, 0, {.types = {5}, .skipped = {new_type}});
    announce(bench, 2, 1, {.types = {5}});
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(has_first_basket(bench, 1));
    BOOST_TEST((bench.objects(1).skipped_types() == std::vector<std::uint64_t>{new_type}));
}

BOOST_AUTO_TEST_CASE(a_node_that_lacks_an_object_does_not_transfer_its_state_if_a_complete_node_can) {
    lab bench(3, small_buffers());
    fill(bench, 0, 10);
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(has_first_basket(bench, 1));
    const std::uint64_t set = lab_types().at<text_set>().id();
    bench.objects(1).skip_type(set);
    announce(bench, 3, 1, {.types = {set}, .skipped = bench.objects(1).skipped_types()});
    announce(bench, 3, 2, {.types = {set}});
    bench.connect(1, 2);
    bench.pass(1s);
    bench.connect(0, 2);
    bench.pass(1s);
    BOOST_TEST(has_first_basket(bench, 2));
    BOOST_TEST(bench.machine(1).counters().transfers_sent == 0U);
}

BOOST_AUTO_TEST_CASE(a_node_that_lacks_an_object_gets_other_writes_but_is_no_holder) {
    lab bench(2, small_buffers());
    fill(bench, 0, 10);
    const std::uint64_t set = lab_types().at<text_set>().id();
    announce(bench, 2, 0, {.types = {set}});
    announce(bench, 2, 1, {.types = {set}});
    bench.connect(0, 1);
    bench.settle();
    bench.objects(1).skip_type(set);
    announce(bench, 2, 1, {.types = {set}, .skipped = bench.objects(1).skipped_types()});
    add(bench, 0, "small", "tea");
    const std::uint64_t written = bench.machine(0).close_batch(bench.now());
    bench.settle();
    BOOST_TEST(bench.set(1, "small").size() == 1U);
    // The batches up to `written` include those with the skipped data.
    BOOST_TEST(bench.holders(0, written) == 0U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
