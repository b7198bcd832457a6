// The class `batch_builder` decides when a batch is closed, and how changes are divided among batches.
#include "part_lab.hpp"

#include <boost/test/unit_test.hpp>

#include <deque>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(batch_builder_test)

namespace {

using namespace std::chrono_literals;

/// Returns options with which two changes of 350 bytes fill a frame.
delta_options small_frames() {
    delta_options options;
    options.frames.frame_bytes_max = 1024;
    options.frames.key_bytes_max = 256;
    return options;
}

} // namespace

BOOST_AUTO_TEST_CASE(a_change_is_sent_at_once_if_no_batch_is_in_flight) {
    part_lab node;
    batch_builder own(node.context);
    BOOST_TEST((own.close_if_due(node.now, in_flight::nothing) == net::no_deadline));
    BOOST_TEST(node.counters.batches_made == 0U);
    node.add("basket", "tea");
    BOOST_TEST(own.is_open());
    BOOST_TEST((own.close_if_due(node.now, in_flight::nothing) == net::no_deadline));
    BOOST_TEST(!own.is_open());
    BOOST_TEST(node.joined.vector.at(node.objects.self()) == 1U);
}

BOOST_AUTO_TEST_CASE(changes_are_collected_for_a_limited_time_while_a_peer_has_a_backlog) {
    part_lab node;
    batch_builder own(node.context);
    node.add("basket", "tea");
    const net::monotonic_time due = own.close_if_due(node.now, in_flight::backlog);
    BOOST_TEST((due == node.now + node.options.batch_interval_max));
    // A later change does not delay the batch.
    node.add("basket", "milk");
    BOOST_TEST((own.close_if_due(due - 1ns, in_flight::backlog) == due));
    BOOST_TEST(node.counters.batches_made == 0U);
    own.close_if_due(due, in_flight::backlog);
    BOOST_TEST(node.counters.batches_made == 1U);
}

BOOST_AUTO_TEST_CASE(closing_a_batch_without_changes_returns_the_last_batch_number) {
    part_lab node;
    batch_builder own(node.context);
    BOOST_TEST(own.close(node.now) == 0U);
    node.add("basket", "tea");
    BOOST_TEST(own.close(node.now) == 1U);
    BOOST_TEST(own.close(node.now) == 1U);
    BOOST_TEST(node.joined.log.batches() == 1U);
}

BOOST_AUTO_TEST_CASE(changes_kept_together_become_one_entry_of_the_batch_log) {
    part_lab node(small_frames());
    batch_builder own(node.context);
    const auto write = [&] {
        for (const char* const key : {"a", "b", "c"}) {
            node.add(key, std::string(350, 'x'));
        }
    };
    write();
    BOOST_TEST(own.close(node.now) == 2U);
    BOOST_TEST(node.joined.log.batches() == 2U);
    write();
    node.objects.keep_together();
    BOOST_TEST(own.close(node.now) == 4U);
    BOOST_TEST(node.joined.log.batches() == 3U);
    const logged_batch* const group = node.joined.log.find(node.objects.self(), 3);
    BOOST_TEST_REQUIRE(group != nullptr);
    BOOST_TEST(group->last == 4U);
    BOOST_TEST(group->frames.size() == 2U);
}

BOOST_AUTO_TEST_CASE(shards_that_share_a_pacer_wait_when_their_load_adds_up) {
    batch_pacer shared;
    std::deque<part_lab> shards(64);
    std::deque<batch_builder> builders;
    for (part_lab& each : shards) {
        builders.emplace_back(each.context).set_pacer(shared);
    }
    // Returns the number of batches for a change every `gap`, over 50 ms. The shards take turns.
    net::monotonic_time now = shards[0].now;
    const auto count_batches = [&](net::nanoseconds gap) {
        std::uint64_t batches = 0;
        for (std::size_t next = 0; next * gap < 50ms; ++next, now += gap) {
            shards[next % shards.size()].add("basket", std::to_string(next % 1000));
            for (batch_builder& each : builders) {
                const bool was_open = each.is_open();
                const net::monotonic_time due = each.close_if_due(now, in_flight::nothing);
                BOOST_TEST_REQUIRE((due == net::no_deadline || due <= now + 2ms));
                batches += was_open && !each.is_open() ? 1 : 0;
            }
        }
        return batches;
    };
    BOOST_TEST(count_batches(50us) == 1000U);
    // 10,000 changes. No shard alone would exceed the budget of 32,000 a second.
    BOOST_TEST(count_batches(5us) <= 1700U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
