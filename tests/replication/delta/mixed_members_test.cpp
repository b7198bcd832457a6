// Synchronization between nodes that know different types, or accept changes of different sizes.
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
        bench.machine(each).acks().members().merge(row);
    }
}

bool has_first_basket(lab& bench, std::size_t node) {
    return bench.set(node, "basket 0").size() == 1;
}

} // namespace

BOOST_AUTO_TEST_CASE(a_node_that_skipped_changes_transfers_its_state_if_no_complete_node_can) {
    // Node 0 does not know `new_type`, and has skipped changes of that type. Node 1 knows the type, but has no peer
    // with the complete state. So after a while, node 1 accepts the incomplete state of node 0.
    lab bench(2, small_buffers());
    fill(bench, 0, 10);
    announce(bench, 2, 0, {.types = {5}, .skipped = {new_type}});
    announce(bench, 2, 1, {.types = {5, new_type}});
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(!has_first_basket(bench, 1));
    bench.pass(15s);
    BOOST_TEST(has_first_basket(bench, 1));
    BOOST_TEST_REQUIRE(bench.logged().size() == 1U);
    BOOST_TEST(bench.logged()[0].find("has skipped some objects or changes") != std::string::npos);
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

BOOST_AUTO_TEST_CASE(the_receiver_of_a_transfer_learns_which_types_are_missing) {
    lab bench(2, small_buffers());
    fill(bench, 0, 10);
    announce(bench, 2, 0, {.types = {5}, .skipped = {new_type}});
    announce(bench, 2, 1, {.types = {5}});
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(has_first_basket(bench, 1));
    BOOST_TEST((bench.objects(1).skipped_types() == std::vector<std::uint64_t>{new_type}));
}

BOOST_AUTO_TEST_CASE(a_node_that_lacks_an_object_does_not_transfer_its_state_if_a_complete_node_can) {
    lab bench(3, small_buffers());
    add(bench, 0, "large", std::string(5000, 'x'));
    fill(bench, 0, 10);
    announce(bench, 3, 1, {.object_bytes_max = 4096});
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(has_first_basket(bench, 1));
    BOOST_TEST(bench.set(1, "large").size() == 0U);
    const std::uint64_t set = lab_types().at<text_set>().id();
    BOOST_TEST((bench.objects(1).skipped_types() == std::vector<std::uint64_t>{set}));
    announce(bench, 3, 1, {.types = {set}, .skipped = bench.objects(1).skipped_types()});
    announce(bench, 3, 2, {.types = {set}});
    bench.connect(1, 2);
    bench.pass(1s);
    bench.connect(0, 2);
    bench.pass(1s);
    BOOST_TEST(bench.set(2, "large").size() == 1U);
}

BOOST_AUTO_TEST_CASE(a_node_that_lacks_an_object_gets_other_writes_but_is_no_holder) {
    lab bench(2, small_buffers());
    add(bench, 0, "large", std::string(5000, 'x'));
    fill(bench, 0, 10);
    const std::uint64_t set = lab_types().at<text_set>().id();
    announce(bench, 2, 0, {.types = {set}});
    announce(bench, 2, 1, {.object_bytes_max = 4096, .types = {set}});
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST_REQUIRE(bench.objects(1).skipped_types().size() == 1U);
    announce(bench, 2, 1, {.types = {set}, .skipped = bench.objects(1).skipped_types()});
    add(bench, 0, "small", "tea");
    const std::uint64_t written = bench.machine(0).close_batch(bench.now());
    bench.settle();
    BOOST_TEST(bench.set(1, "small").size() == 1U);
    // The batches up to `written` include the one with the large object.
    BOOST_TEST(bench.holders(0, written) == 0U);
}

BOOST_AUTO_TEST_CASE(a_change_whose_key_is_too_long_for_a_member_does_not_delay_other_changes) {
    lab bench(2);
    announce(bench, 2, 1, {.key_bytes_max = 8});
    bench.connect(0, 1);
    add(bench, 0, "a key of many bytes", "tea");
    add(bench, 0, "short", "tea");
    bench.settle();
    BOOST_TEST(bench.set(1, "short").size() == 1U);
    BOOST_TEST(bench.logged().size() == 1U);
    BOOST_TEST(bench.failures().empty());
}

BOOST_AUTO_TEST_CASE(a_change_that_was_too_large_is_sent_as_soon_as_all_members_accept_it) {
    lab bench(2);
    announce(bench, 2, 1, {.object_bytes_max = 4096});
    bench.connect(0, 1);
    add(bench, 0, "large", std::string(5000, 'x'));
    bench.settle();
    BOOST_TEST(bench.set(1, "large").size() == 0U);
    // Node 0 learns that node 1 accepts larger objects now, as after an upgrade of node 1.
    codec::member upgraded{.node = 2, .incarnation = 1000, .object_bytes_max = 1 << 20};
    bench.machine(0).acks().members().merge(upgraded);
    bench.settle();
    BOOST_TEST(bench.set(1, "large").size() == 1U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
