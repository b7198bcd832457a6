// A `batch_sender` sends batches of changes to one peer. This file also tests `send_window` and `batch_log`.
#include <phoenix/replication/error.hpp>

#include "part_lab.hpp"
#include "shard/delta/batch_sender.hpp"

#include <boost/test/unit_test.hpp>

#include <system_error>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(batch_sender_test)

namespace {

using namespace std::chrono_literals;
using codec::frame_kind;

/// Node 1, which sends batches to node 2.
struct sender_lab : part_lab {
    explicit sender_lab(const delta_options& options = {}, std::uint64_t window_bytes = 1'000'000)
        : part_lab(options), sender(context, peer, window_bytes) {}

    /// Joins a batch that node `from` has sent.
    void receive(node_id origin, std::uint64_t number, node_id from) {
        batch_frames frames;
        frames.push_back(batch_of(origin, number, "basket"));
        joined.append({origin, 1}, {number, number, std::move(frames), 0, now, from});
    }

    void subscribe(node_id origin, bool cancels = false) { sender.subscribe({{{origin, 1}}, cancels}); }

    void make_batches(int count) {
        for (int i = 0; i < count; ++i) {
            add("basket", std::to_string(i));
            close();
        }
    }

    /// Sends all batches that may be sent now. Returns how many were sent.
    std::size_t serve() {
        next = sender.serve(now);
        return take(frame_kind::batch).size();
    }

    /// Delivers a report in which the peer confirms this node's batches up to `number`.
    void report(std::uint64_t number) {
        crdt::version_vector has;
        has.advance(objects.self(), number);
        peer.has.merge(has);
        sender.apply_peer_vector(now, has);
    }

    peer_link& peer = link(2);
    batch_sender sender;
    net::monotonic_time next{};
};

} // namespace

BOOST_AUTO_TEST_CASE(each_batch_is_sent_once) {
    sender_lab node;
    node.make_batches(3);
    BOOST_TEST(node.serve() == 3U);
    BOOST_TEST(node.serve() == 0U);
    node.report(1);
    BOOST_TEST(node.serve() == 0U);
    node.make_batches(1);
    BOOST_TEST(node.serve() == 1U);
}

BOOST_AUTO_TEST_CASE(batches_wait_while_the_window_is_full) {
    sender_lab node({}, 1);
    node.make_batches(3);
    // A batch larger than the window is sent alone.
    BOOST_TEST(node.serve() == 1U);
    BOOST_TEST(node.serve() == 0U);
    node.report(1);
    BOOST_TEST(node.serve() == 1U);
    BOOST_TEST(node.sender.window().batches() == 1U);
}

BOOST_AUTO_TEST_CASE(a_batch_never_returns_to_its_origin) {
    sender_lab node;
    node.receive(2, 1, 3);
    node.subscribe(2);
    BOOST_TEST(node.serve() == 0U);
    node.receive(3, 1, 3);
    node.subscribe(3);
    BOOST_TEST(node.serve() == 1U);
}

BOOST_AUTO_TEST_CASE(a_batch_is_forwarded_only_to_a_peer_that_has_subscribed) {
    sender_lab node;
    node.receive(3, 1, 3);
    node.receive(3, 2, 3);
    node.now += 1h;
    BOOST_TEST(node.serve() == 0U);
    BOOST_TEST((node.next == net::no_deadline));
    // The peer gets the first batch directly from node 3.
    node.peer.has.advance({3, 1}, 1);
    node.sender.apply_peer_vector(node.now, node.peer.has);
    node.subscribe(3);
    BOOST_TEST(node.serve() == 1U);
}

BOOST_AUTO_TEST_CASE(a_peer_can_cancel_the_batches_of_this_node_and_ask_for_them_again) {
    sender_lab node;
    node.subscribe(1, true);
    node.make_batches(3);
    BOOST_TEST(node.serve() == 0U);
    node.report(1);
    node.subscribe(1);
    BOOST_TEST(node.serve() == 2U);
}

BOOST_AUTO_TEST_CASE(subscriptions_to_unknown_origins_take_no_memory) {
    sender_lab node;
    node.subscribe(7);
    BOOST_TEST(node.context.subscribers.empty());
}

BOOST_AUTO_TEST_CASE(batches_are_not_sent_while_the_peer_lacks_an_evicted_batch) {
    delta_options options;
    options.buffer_batches_max = 2;
    sender_lab node(options);
    node.make_batches(3);
    BOOST_TEST(node.serve() == 0U);
    BOOST_TEST(node.sender.is_peer_behind());
    // The peer gets the first batch from another node.
    node.report(1);
    BOOST_TEST(node.serve() == 2U);
    BOOST_TEST(!node.sender.is_peer_behind());
}

BOOST_AUTO_TEST_CASE(sending_further_batches_does_not_count_as_progress) {
    sender_lab node;
    node.make_batches(2);
    node.serve();
    const net::monotonic_time sent = node.now;
    node.now += 1s;
    node.make_batches(1);
    node.serve();
    BOOST_TEST((node.sender.last_progress() == sent));
    node.report(1);
    BOOST_TEST((node.sender.last_progress() == node.now));
}

BOOST_AUTO_TEST_CASE(a_report_confirms_the_batches_that_it_covers) {
    send_window window;
    window.sent({1, 1}, 3, 100);
    window.sent({1, 1}, 4, 10);
    window.sent({2, 1}, 9, 1);
    crdt::version_vector has;
    has.advance({1, 1}, 3);
    has.advance({2, 1}, 8);
    BOOST_TEST(window.confirm(has));
    BOOST_TEST(!window.confirm(has));
    BOOST_TEST(window.bytes() == 11U);
    BOOST_TEST(window.has_any_of({1, 1}));
    has.advance({1, 1}, 4);
    BOOST_TEST(window.confirm(has));
    BOOST_TEST(!window.has_any_of({1, 1}));
    BOOST_TEST(window.batches() == 1U);
}

BOOST_AUTO_TEST_CASE(the_log_evicts_the_oldest_batch_and_keeps_the_newest) {
    batch_log log(100, 10);
    log.append({1, 1}, {1, 1, {}, 60, {}, 1});
    log.append({2, 1}, {1, 1, {}, 60, {}, 2});
    BOOST_TEST(log.find({1, 1}, 1) == nullptr);
    BOOST_TEST(log.find({2, 1}, 1) != nullptr);
    log.append({1, 1}, {2, 2, {}, 500, {}, 1});
    BOOST_TEST(log.find({1, 1}, 2) != nullptr);
    BOOST_TEST(log.bytes() == 500U);
    BOOST_TEST(log.evicted() == 2U);
}

BOOST_AUTO_TEST_CASE(the_log_remembers_the_age_of_evicted_batches_through_a_long_outage) {
    const auto at = [](std::uint64_t second) {
        return net::monotonic_time(std::chrono::seconds(second));
    };
    batch_log log(1000, 10);
    log.append({1, 1}, {1, 1, {}, 1, at(0), 1});
    for (std::uint64_t second = 1; second <= 3 * batch_log::samples_max; ++second) {
        log.append({2, 1}, {second, second, {}, 1, at(second), 2});
    }
    BOOST_TEST((log.evicted_after({1, 1}, 0) == at(0)));
    BOOST_TEST((log.evicted_after({2, 1}, 100).value() <= at(200)));
}

BOOST_AUTO_TEST_CASE(a_log_with_few_samples_knows_old_times_less_precisely) {
    const auto at = [](std::uint64_t second) {
        return net::monotonic_time(std::chrono::seconds(second));
    };
    batch_log usual(1000, 10);
    batch_log small(1000, 10, 64);
    for (std::uint64_t second = 1; second <= 1000; ++second) {
        usual.append({2, 1}, {second, second, {}, 1, at(second), 2});
        small.append({2, 1}, {second, second, {}, 1, at(second), 2});
    }
    BOOST_TEST((usual.evicted_after({2, 1}, 100) == at(101)));
    BOOST_TEST((small.evicted_after({2, 1}, 100) > at(101)));
    BOOST_TEST((small.evicted_after({2, 1}, 988) == at(989)));
}

BOOST_AUTO_TEST_CASE(the_log_finds_a_group_by_the_number_of_any_of_its_batches) {
    batch_log log(1000, 10);
    log.append({1, 1}, {1, 3, {}, 1, {}, 1});
    // The changes of batches 4 to 9 came in a state transfer, so the log has none of these batches.
    log.append({1, 1}, {10, 10, {}, 1, {}, 1});
    BOOST_TEST_REQUIRE(log.find({1, 1}, 2) != nullptr);
    BOOST_TEST(log.find({1, 1}, 2)->last == 3U);
    BOOST_TEST(log.find({1, 1}, 5) == nullptr);
    BOOST_TEST(log.find({1, 1}, 10)->first == 10U);
    BOOST_TEST(log.find({1, 1}, 11) == nullptr);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
