// Delta synchronization with unusual timing, and with peers that violate the protocol.
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include "lab.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstdint>
#include <span>
#include <string>
#include <system_error>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(delta_guards_test)

namespace {

using namespace std::chrono_literals;
using codec::frame_kind;

constexpr std::uint64_t endless = ~std::uint64_t{0};

/// Node 1 has requested a transfer from node 0. The test itself sends the frames of the transfer.
struct open_transfer {
    open_transfer() : bench(2, small_buffers()) {
        fill(bench, 0, 10);
        bench.connect(0, 1);
        bench.hold(0, 1);
        bench.pass(1ms);
        bench.let_through(0, 1, 2);
        bench.pass(1ms);
        const auto asked = bench.sent(1, 0, frame_kind::transfer_request);
        BOOST_TEST_REQUIRE(asked.size() == 1U);
        id = codec::decode<codec::transfer_request>(asked[0].payload(), {}).transfer;
    }

    std::error_code begin(std::vector<codec::vector_entry> has = {}) {
        return bench.refusal(0, 1, codec::encode(codec::transfer_begin{id, std::move(has), {}, 1}));
    }

    std::error_code object(std::uint64_t sequence, const std::string& key) {
        text_set state;
        state.add({9, 9}, "tea");
        codec::entries_writer writer{codec::limits()};
        writer.add(lab_types().at<text_set>().id(), key_bytes_of(key), crdt::encode(state));
        return bench.refusal(0, 1, writer.finish(id, sequence));
    }

    /// Sends 400 of an object's 1000 bytes. Returns the error with which node 1 refuses them.
    std::error_code part(std::uint64_t sequence) {
        const std::vector<std::byte> bytes(400);
        codec::transfer_part made;
        made.transfer = id;
        made.part = {lab_types().at<text_set>().id(), key_bytes_of("large"), 0, 1000, bytes};
        made.sequence = sequence;
        return bench.refusal(0, 1, codec::encode(made));
    }

    std::error_code end(std::uint64_t messages, std::uint64_t objects) {
        const std::error_code refused =
            bench.refusal(0, 1, codec::encode(codec::transfer_end{id, messages, objects, 0}));
        bench.tick(1);
        return refused;
    }

    lab bench;
    std::uint64_t id = 0;
};

/// Links node 0 to node 1, and delivers only the first frames of node 0. A transfer to node 1 stays incomplete.
void begin_transfer(lab& bench, int frames) {
    bench.connect(0, 1);
    bench.hold(0, 1);
    for (int i = 0; i < frames; ++i) {
        bench.pass(1ms);
        bench.let_through(0, 1, 1);
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(a_full_batch_is_closed_although_another_is_in_flight) {
    delta_options options;
    options.batch_changes_max = 10;
    options.batch_interval_max = 1s;
    lab bench(2, options);
    bench.connect(0, 1);
    bench.settle();
    bench.hold(0, 1);
    // A large batch gives the peer a backlog, so the next one would stay open for a second.
    add(bench, 0, "first", std::string(20'000, 'x'));
    bench.pass(1ms);
    BOOST_TEST(bench.machine(0).counters().batches_made == 1U);
    for (int i = 0; i < 9; ++i) {
        add(bench, 0, std::to_string(i), "tea");
        bench.pass(1ms);
    }
    BOOST_TEST(bench.machine(0).counters().batches_made == 1U);
    add(bench, 0, "tenth", "tea");
    bench.pass(1ms);
    BOOST_TEST(bench.machine(0).counters().batches_made == 2U);
}

BOOST_AUTO_TEST_CASE(a_batch_is_not_forwarded_at_once_if_the_peer_also_gets_it_from_a_third_node) {
    // Node 0 makes the batch, and node 1 forwards it to nodes 2 and 3. Nodes 2 and 3 are also linked to each other.
    lab bench(4);
    bench.connect(0, 1);
    bench.connect(1, 2);
    bench.connect(1, 3);
    bench.connect(2, 3);
    bench.settle();
    for (int i = 0; i < 10; ++i) {
        add(bench, 0, "basket", std::to_string(i));
        bench.settle();
    }
    for (std::size_t node = 0; node < 4; ++node) {
        BOOST_TEST(bench.set(node, "basket").size() == 10U);
        BOOST_TEST(bench.machine(node).counters().batches_redundant == 0U);
    }
}

BOOST_AUTO_TEST_CASE(a_batch_comes_from_another_peer_if_its_origin_falls_silent) {
    delta_options options;
    lab bench(3, options);
    bench.connect_all();
    bench.settle();
    bench.hold(0, 2);
    add(bench, 0, "basket", "tea");
    bench.pass(options.switch_delay / 2);
    BOOST_TEST(bench.set(1, "basket").contains("tea"));
    BOOST_TEST(!bench.set(2, "basket").contains("tea"));
    bench.pass(options.switch_delay);
    BOOST_TEST(bench.set(2, "basket").contains("tea"));
}

// Galera issue 510: a node that was responsive, but applied nothing, stopped all writers.
BOOST_AUTO_TEST_CASE(a_peer_that_takes_no_batches_holds_up_writers_only_for_a_while) {
    delta_options options;
    options.lag_max = 1s;
    lab bench(2, options);
    bench.connect_all();
    bench.settle();
    bench.hold(1, 0);
    bench.receive(1, 0, codec::encode(codec::batch_subscription{{to_wire(bench.replica(0))}, true}));
    add(bench, 0, "basket", "tea");
    bench.settle();
    BOOST_TEST(bench.machine(0).has_lagging_peer());
    bench.pass(options.stall_max);
    BOOST_TEST(!bench.machine(0).has_lagging_peer());
}

// Lodestar issue 5074: peers announced messages that they never delivered.
BOOST_AUTO_TEST_CASE(busy_peers_that_report_batches_which_they_lack_do_not_keep_the_true_ones_away) {
    lab bench(5);
    bench.connect(3, 4);
    for (const std::size_t peer : {1U, 2U, 3U}) {
        bench.connect(0, peer);
    }
    bench.settle();
    for (const std::size_t faulty : {1U, 2U}) {
        bench.receive(faulty, 0, codec::encode(codec::ack{.has = {{to_wire(bench.replica(4)), 1000}}}));
    }
    add(bench, 4, "basket", "tea");
    for (int step = 0; step < 300 && !bench.set(0, "basket").contains("tea"); ++step) {
        bench.count(1, "hits", 1);
        bench.count(2, "hits", 1);
        bench.pass(100ms);
    }
    BOOST_TEST(bench.set(0, "basket").contains("tea"));
}

BOOST_AUTO_TEST_CASE(a_lost_report_is_repeated) {
    delta_options options;
    lab bench(2, options);
    bench.connect(0, 1);
    bench.settle();
    bench.hold(1, 0);
    add(bench, 0, "basket", "tea");
    const std::uint64_t number = bench.machine(0).close_batch(bench.now());
    bench.pass(1s);
    BOOST_TEST(bench.set(1, "basket").contains("tea"));
    bench.lose(1, 0);
    bench.hold(1, 0, false);
    BOOST_TEST(bench.holders(0, number) == 0U);
    bench.pass(options.acks.repeat_interval);
    BOOST_TEST(bench.holders(0, number) == 1U);
    BOOST_TEST(bench.failures().empty());
}

BOOST_AUTO_TEST_CASE(a_transfer_without_acknowledgements_ends_the_link) {
    delta_options options = small_buffers();
    options.transfer_window_bytes = 1024;
    lab bench(2, options);
    fill(bench, 0, 100);
    bench.connect(0, 1);
    bench.pass(0ns);
    bench.disconnect(0, 1);
    bench.restart(1);
    bench.connect(0, 1);
    bench.hold(1, 0);
    bench.pass(1ms);
    // Let the request for the transfer arrive, but no later frame of node 1.
    while (bench.sent(0, 1, frame_kind::transfer_end).size() < 2 &&
           bench.sent(0, 1, frame_kind::transfer_begin).size() < 2) {
        BOOST_TEST_REQUIRE(bench.let_through(1, 0, 1) == 1U);
        bench.pass(0ns);
    }
    bench.pass(options.stall_max / 2);
    BOOST_TEST(bench.failures().empty());
    bench.pass(options.stall_max);
    BOOST_TEST_REQUIRE(!bench.failures().empty());
    BOOST_TEST(bench.failures()[0].contains("acknowledged nothing in time"));
}

BOOST_AUTO_TEST_CASE(a_link_fails_only_if_no_part_of_a_batch_arrives_in_time) {
    delta_options options = small_buffers();
    options.buffer_bytes_max = 64 * 1024;
    options.acks.repeat_interval = 1h;
    lab bench(2, options);
    bench.connect(0, 1);
    bench.settle();
    bench.hold(0, 1);
    add(bench, 0, "large", std::string(5000, 'x'));
    bench.pass(1ms);
    const std::size_t parts = bench.sent(0, 1, frame_kind::batch_part).size();
    BOOST_TEST_REQUIRE(parts > 4U);
    // Node 0 also sends a report. It is let through first, because control frames overtake the parts.
    bench.pass(options.acks.interval);
    BOOST_TEST_REQUIRE(bench.held(0, 1) == parts + 1);
    bench.let_through(0, 1, 1);
    for (std::size_t i = 0; i < 4; ++i) {
        bench.pass(options.stall_max / 2);
        bench.let_through(0, 1, 1);
    }
    bench.pass(options.stall_max / 2);
    BOOST_TEST(bench.failures().empty());
    BOOST_TEST(bench.set(1, "large").empty());
    bench.pass(options.stall_max);
    BOOST_TEST(bench.failures().size() == 1U);
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(bench.set(1, "large").size() == 1U);
}

BOOST_AUTO_TEST_CASE(an_acknowledgement_of_unsent_parts_is_refused) {
    lab bench(2);
    bench.connect(0, 1);
    BOOST_TEST((bench.refusal(1, 0, codec::encode(codec::batch_ack{0})) == std::error_code()));
    BOOST_TEST((bench.refusal(1, 0, codec::encode(codec::batch_ack{1})) == errc::protocol_violation));
}

BOOST_AUTO_TEST_CASE(frames_of_a_transfer_are_filled_although_keys_are_long) {
    delta_options options = small_buffers();
    lab bench(2, options);
    for (int i = 0; i < 40; ++i) {
        bench.count(0, std::string(100, 'k') + std::to_string(100 + i), 1);
        (void)bench.machine(0).close_batch(bench.now());
    }
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(bench.objects(1).size() == 40U);
    // Each object takes about 160 bytes, so several fit into a frame of 1 KiB.
    BOOST_TEST(bench.sent(0, 1, frame_kind::transfer_objects).size() <= 10U);
}

BOOST_AUTO_TEST_CASE(objects_of_an_interrupted_transfer_are_put_into_a_new_batch_before_the_next_transfer) {
    delta_options options = small_buffers();
    options.transfer_window_bytes = 1;
    lab bench(3, options);
    fill(bench, 0, 100);
    flush_buffer(bench, 1);
    begin_transfer(bench, 8);
    const std::size_t came = bench.objects(1).size() - 1;
    BOOST_TEST_REQUIRE(came > 0U);
    bench.restart(0);
    const std::uint64_t made = bench.machine(1).joined().at(bench.replica(1));
    bench.connect(1, 2);
    bench.settle();
    BOOST_TEST(bench.machine(2).counters().transfers_joined == 1U);
    BOOST_TEST(bench.machine(1).counters().objects_published == came);
    BOOST_TEST(bench.machine(2).joined().at(bench.replica(1)) > made);
}

BOOST_AUTO_TEST_CASE(
    a_node_that_stops_during_a_transfer_first_publishes_objects_of_an_earlier_incomplete_transfer) {
    delta_options options = small_buffers();
    options.transfer_window_bytes = 1;
    lab bench(3, options);
    fill(bench, 0, 100);
    flush_buffer(bench, 2);
    begin_transfer(bench, 8);
    BOOST_TEST_REQUIRE(bench.objects(1).size() > 0U);
    bench.restart(0);
    bench.connect(2, 1);
    bench.hold(2, 1);
    for (int i = 0; i < 10 && !bench.machine(1).is_receiving_transfer(); ++i) {
        bench.pass(1ms);
        bench.let_through(2, 1, 1);
    }
    BOOST_TEST_REQUIRE(bench.machine(1).is_receiving_transfer());
    bench.machine(1).rejoin().publish_leftovers(bench.now());
    BOOST_TEST(bench.machine(1).joined().at(bench.replica(1)) > 0U);
}

BOOST_AUTO_TEST_CASE(a_cancelled_transfer_does_not_end_the_one_in_the_other_direction) {
    lab bench(2, small_buffers());
    fill(bench, 0, 100);
    begin_transfer(bench, 3);
    BOOST_TEST_REQUIRE(bench.machine(1).is_receiving_transfer());
    // Node 0 cancels a transfer with id 1. The transfer that node 1 requested has the same id, but must continue.
    bench.receive(0, 1, codec::encode(codec::transfer_cancel{1}));
    BOOST_TEST(bench.machine(1).is_receiving_transfer());
}

/// Node 0 transfers a set "basket" to node 1, and disconnects without having reported any batches. Node 1 must publish
/// the set, that is, put it into a new batch and send that batch to node 2.
struct silent_transfer {
    silent_transfer() {
        bench.connect(0, 1);
        bench.connect(1, 2);
        bench.settle();
        bench.hold(0, 1);
        bench.receive(0, 1, codec::encode(codec::behind{claimed}));
        bench.pass(1ms);
        BOOST_TEST_REQUIRE(bench.machine(1).is_receiving_transfer());
        bench.receive(0, 1, codec::encode(codec::transfer_begin{id, claimed, {}, 1}));
        const std::vector<std::byte> bytes = crdt::encode(state());
        writer.add(lab_types().at<text_set>().id(), key_bytes_of("basket"), bytes);
    }

    [[nodiscard]] static text_set state() {
        text_set made;
        made.add({9, 9}, "tea");
        return made;
    }

    void expect_heard() {
        bench.disconnect(0, 1);
        bench.settle();
        BOOST_TEST(bench.set(1, "basket").contains("tea"));
        BOOST_TEST(bench.set(2, "basket").contains("tea"));
        BOOST_TEST(bench.machine(1).counters().objects_published == 1U);
    }

    static constexpr std::uint64_t id = 1;
    const std::vector<codec::vector_entry> claimed{{{9, 9}, 4}};
    lab bench{3};
    codec::entries_writer writer{codec::limits()};
};

BOOST_AUTO_TEST_CASE(an_object_is_published_at_once_if_its_sender_has_reported_no_batches) {
    silent_transfer from;
    from.bench.receive(0, 1, from.writer.finish(from.id, 0));
    from.expect_heard();
}

BOOST_AUTO_TEST_CASE(an_object_is_published_although_the_next_object_is_malformed) {
    silent_transfer from;
    from.writer.add(lab_types().at<text_set>().id(), key_bytes_of("second"), key_bytes_of("second"));
    BOOST_TEST((from.bench.refusal(0, 1, from.writer.finish(from.id, 0)) != std::error_code()));
    from.expect_heard();
}

BOOST_AUTO_TEST_CASE(an_object_in_parts_is_published_at_once_if_its_sender_has_reported_no_batches) {
    silent_transfer from;
    const std::vector<std::byte> bytes = crdt::encode(from.state());
    codec::transfer_part made;
    made.transfer = from.id;
    made.part = {lab_types().at<text_set>().id(), key_bytes_of("basket"), 0, bytes.size(), bytes};
    from.bench.receive(0, 1, codec::encode(made));
    from.expect_heard();
}

BOOST_AUTO_TEST_CASE(objects_before_the_start_of_their_transfer_are_refused) {
    open_transfer to;
    BOOST_TEST((to.object(0, "key") == errc::protocol_violation));
    BOOST_TEST((to.part(0) == errc::protocol_violation));
    BOOST_TEST((to.end(0, 0) == errc::protocol_violation));
    BOOST_TEST(to.bench.objects(1).size() == 0U);
}

BOOST_AUTO_TEST_CASE(a_transfer_cannot_begin_twice) {
    open_transfer to;
    BOOST_TEST((to.begin() == std::error_code()));
    BOOST_TEST((to.begin() == errc::protocol_violation));
}

BOOST_AUTO_TEST_CASE(frames_of_a_transfer_out_of_sequence_are_refused) {
    open_transfer to;
    (void)to.begin();
    BOOST_TEST((to.object(1, "key") == errc::protocol_violation));
    BOOST_TEST((to.object(0, "key") == std::error_code()));
    BOOST_TEST((to.object(0, "key") == errc::protocol_violation));
    BOOST_TEST((to.part(0) == errc::protocol_violation));
    BOOST_TEST((to.part(1) == std::error_code()));
}

BOOST_AUTO_TEST_CASE(frames_between_the_parts_of_an_object_are_refused) {
    open_transfer to;
    (void)to.begin();
    BOOST_TEST((to.part(0) == std::error_code()));
    BOOST_TEST((to.object(1, "key") == errc::protocol_violation));
    BOOST_TEST((to.end(1, 0) == errc::protocol_violation));
}

BOOST_AUTO_TEST_CASE(the_end_of_a_transfer_is_refused_if_its_counts_are_wrong) {
    open_transfer to;
    (void)to.begin({{{9, 9}, 4}});
    (void)to.object(0, "key");
    BOOST_TEST((to.end(2, 1) == errc::protocol_violation));
    BOOST_TEST((to.end(1, 2) == errc::protocol_violation));
    BOOST_TEST(to.bench.machine(1).joined().at({9, 9}) == 0U);
    to.bench.receive(0, 1, codec::encode(codec::ack{.has = {{{9, 9}, 4}}}));
    BOOST_TEST((to.end(1, 1) == std::error_code()));
    BOOST_TEST(to.bench.machine(1).joined().at({9, 9}) == 4U);
    BOOST_TEST(!to.bench.machine(1).is_receiving_transfer());
}

BOOST_AUTO_TEST_CASE(a_transfer_is_cancelled_if_it_claims_batches_that_its_sender_has_not_reported) {
    open_transfer to;
    (void)to.begin({{{9, 9}, 4}});
    (void)to.end(0, 0);
    BOOST_TEST(to.bench.machine(1).joined().empty());
    BOOST_TEST(!to.bench.machine(1).is_receiving_transfer());
}

BOOST_AUTO_TEST_CASE(a_transfer_that_was_not_requested_is_ignored) {
    open_transfer to;
    to.id += 1;
    BOOST_TEST((to.begin({{{9, 9}, 4}}) == std::error_code()));
    BOOST_TEST((to.object(7, "key") == std::error_code()));
    BOOST_TEST((to.end(1, 1) == std::error_code()));
    BOOST_TEST(to.bench.objects(1).size() == 0U);
    BOOST_TEST(to.bench.machine(1).joined().empty());
}

BOOST_AUTO_TEST_CASE(numbers_and_times_out_of_range_are_refused_in_every_message) {
    open_transfer to;
    lab& bench = to.bench;
    BOOST_TEST((to.begin({{{9, 9}, endless}}) == errc::protocol_violation));
    BOOST_TEST(
        (bench.refusal(0, 1, codec::encode(codec::behind{{{{9, 9}, endless}}})) == errc::protocol_violation));
    codec::entries_writer writer{codec::limits()};
    writer.add(lab_types().at<text_set>().id(), key_bytes_of("key"), crdt::encode(text_set()));
    BOOST_TEST((bench.refusal(0, 1, writer.finish(codec::batch_head{{9, 9}, 1, endless, {}})) ==
                errc::protocol_violation));
    BOOST_TEST(
        (bench.refusal(0, 1, codec::encode(codec::ack{.joined_us = endless})) == errc::protocol_violation));
    BOOST_TEST(
        (bench.refusal(0, 1, codec::encode(codec::ack{.stable_us = endless})) == errc::protocol_violation));
    // A refused report has no effect.
    for (const auto& [node, known] : bench.machine(1).others().peers().all()) {
        BOOST_TEST(known.stable_us < endless);
    }
    BOOST_TEST(bench.machine(1).joined().empty());
}

BOOST_AUTO_TEST_CASE(the_time_that_a_loading_node_reports_is_ignored) {
    lab bench(2);
    bench.connect(0, 1);
    bench.settle();
    // Node 0 reports a time that is an hour ahead. Node 1 must ignore this time while node 0 is still loading.
    // Later, it counts only up to the time of node 1.
    constexpr std::uint64_t present = 1'000'000;
    bench.objects(1).set_wall_time(present);
    const std::uint64_t ahead = bench.objects(0).wall_time() + 3'600'000'000;
    for (const codec::node_phase phase : {codec::node_phase::loading, codec::node_phase::open}) {
        codec::ack message;
        message.phase = phase;
        message.joined_us = ahead;
        bench.receive(0, 1, codec::encode(message));
        const bool counts = bench.machine(1).others().peers().find(bench.replica(0))->joined_us == present;
        BOOST_TEST(counts == (phase == codec::node_phase::open));
    }
}

BOOST_AUTO_TEST_CASE(incarnations_above_the_maximum_are_refused_in_every_message) {
    constexpr std::uint64_t latest = std::uint64_t{1} << 62;
    const auto refused = [&](auto&& send) {
        open_transfer to;
        return send(to, latest) == std::error_code() && send(to, latest + 1) == errc::protocol_violation &&
               to.bench.machine(1).others().peers().all().size() <= 2;
    };
    BOOST_TEST(refused([](open_transfer& to, std::uint64_t incarnation) {
        return to.bench.refusal(0, 1, codec::encode(codec::ack{.rival = incarnation}));
    }));
    BOOST_TEST(refused([](open_transfer& to, std::uint64_t incarnation) {
        return to.bench.refusal(0, 1, codec::encode(codec::ack{.has = {{{9, incarnation}, 1}}}));
    }));
    BOOST_TEST(refused([](open_transfer& to, std::uint64_t incarnation) {
        return to.bench.refusal(0, 1, codec::encode(codec::behind{{{{9, incarnation}, 1}}}));
    }));
    BOOST_TEST(refused([](open_transfer& to, std::uint64_t incarnation) {
        codec::entries_writer writer{codec::limits()};
        writer.add(lab_types().at<text_set>().id(), key_bytes_of("key"), crdt::encode(text_set()));
        return to.bench.refusal(0, 1, writer.finish(codec::batch_head{{9, incarnation}, 1, 1, {}}));
    }));
    open_transfer to;
    BOOST_TEST((to.begin({{{9, latest + 1}, 1}}) == errc::protocol_violation));
    BOOST_CHECK_THROW(to.bench.machine(1).link_up(to.bench.now(), link_id{99}, {{9, latest + 1}}),
                      std::system_error);
    to.bench.machine(1).link_up(to.bench.now(), link_id{99}, {{9, latest}});
}

BOOST_AUTO_TEST_CASE(the_error_for_a_report_with_too_many_origins_names_the_peer) {
    delta_options options;
    options.acks.origins_max = 10;
    lab bench(3, options);
    bench.connect(0, 1);
    bench.connect(0, 2);
    const auto told = [&](std::uint64_t first, std::uint64_t count) {
        codec::ack message;
        for (std::uint64_t i = 0; i < count; ++i) {
            message.has.push_back({{first + i, 1}, 1});
        }
        return codec::encode(message);
    };
    BOOST_TEST((bench.refusal(1, 0, told(10, 8)) == std::error_code()));
    BOOST_TEST((bench.refusal(1, 0, told(10, 8)) == std::error_code()));
    BOOST_CHECK_EXCEPTION(bench.receive(1, 0, told(20, 3)), std::system_error, [](const auto& e) {
        return e.code() == errc::limit_exceeded && std::string(e.what()).find("node 2/2 reported") == 0;
    });
    BOOST_TEST((bench.refusal(1, 0, told(20, 2)) == std::error_code()));
    BOOST_TEST((bench.refusal(1, 0, told(30, 1)) == errc::limit_exceeded));
    BOOST_TEST(bench.machine(0).others().peers().find(2)->has.size() == 10U);
}

BOOST_AUTO_TEST_CASE(batches_of_too_many_origins_are_refused) {
    delta_options options;
    options.acks.origins_max = 10;
    lab bench(2, options);
    bench.connect(0, 1);
    codec::entries_writer writer{codec::limits()};
    const auto batch = [&](node_id node) {
        writer.clear();
        writer.add(lab_types().at<text_set>().id(), key_bytes_of("key"), crdt::encode(text_set()));
        return writer.finish(codec::batch_head{{node, 1}, 1, 1, {}});
    };
    for (node_id node = 10; node < 20; ++node) {
        BOOST_TEST((bench.refusal(1, 0, batch(node)) == std::error_code()));
    }
    BOOST_TEST((bench.refusal(1, 0, batch(20)) == errc::limit_exceeded));
    BOOST_TEST((bench.refusal(1, 0, batch(10)) == std::error_code()));
    BOOST_TEST(bench.machine(0).joined().size() == 10U);
}

BOOST_AUTO_TEST_CASE(links_to_too_many_nodes_are_refused) {
    delta_options options;
    options.acks.nodes_max = 4;
    lab bench(1, options);
    replicator& machine = bench.machine(0);
    for (node_id node = 10; node < 14; ++node) {
        machine.link_up(bench.now(), link_id{1}, {{node, 1}});
        machine.link_down(bench.now(), link_id{1});
    }
    BOOST_CHECK_THROW(machine.link_up(bench.now(), link_id{2}, {{14, 1}}), std::system_error);
    machine.link_up(bench.now(), link_id{3}, {{12, 2}});
    BOOST_TEST(machine.others().peers().all().size() == 4U);
    BOOST_TEST(machine.links().size() == 1U);
}

BOOST_AUTO_TEST_CASE(an_interrupted_transfer_continues_where_it_stopped) {
    delta_options options = small_buffers();
    options.transfer_window_bytes = 1;
    lab bench(2, options);
    fill(bench, 0, 300);
    bench.connect(0, 1);
    bench.hold(0, 1);
    // The transfer is interrupted twice. Each time, two objects change, of which only one was already transferred.
    for (int part = 0; part < 2; ++part) {
        for (int i = 0; i < 12; ++i) {
            bench.pass(1ms);
            bench.let_through(0, 1, 1);
        }
        bench.pass(1ms);
        BOOST_TEST(bench.machine(1).is_receiving_transfer());
        bench.disconnect(0, 1);
        add(bench, 0, "basket 0", "milk " + std::to_string(part));
        add(bench, 0, "basket 299", "milk");
        (void)bench.machine(0).close_batch(bench.now());
        flush_buffer(bench, 0);
        bench.connect(0, 1);
        bench.hold(0, 1);
    }
    const std::size_t came = bench.objects(1).size();
    BOOST_TEST(came > 50U);
    bench.hold(0, 1, false);
    bench.settle();
    BOOST_TEST((bench.machine(1).joined() == bench.machine(0).joined()));
    for (int i = 0; i < 300; ++i) {
        const std::string key = "basket " + std::to_string(i);
        BOOST_TEST((bench.set(1, key) == bench.set(0, key)));
    }
    std::size_t objects = 0;
    for (const codec::frame& each : bench.sent(0, 1, frame_kind::transfer_objects)) {
        objects += codec::transfer_objects_view::read(each.payload(), codec::limits()).entries().size();
    }
    // Each object is sent once, and again if it changed or was in flight when the link broke.
    BOOST_TEST(objects < 300U + 40U);
}

BOOST_AUTO_TEST_CASE(a_restarted_peer_gets_the_whole_transfer) {
    delta_options options = small_buffers();
    options.transfer_window_bytes = 1;
    lab bench(2, options);
    fill(bench, 0, 300);
    bench.connect(0, 1);
    bench.hold(0, 1);
    for (int i = 0; i < 12; ++i) {
        bench.pass(1ms);
        bench.let_through(0, 1, 1);
    }
    bench.pass(1ms);
    const std::size_t came = bench.objects(1).size();
    BOOST_TEST(came > 0U);
    BOOST_TEST(came < 300U);
    bench.restart(1);
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(bench.objects(1).size() == 300U);
}

BOOST_AUTO_TEST_CASE(messages_about_batches_that_the_receiver_never_made_are_refused) {
    const auto is_refused = [](auto&& send) {
        open_transfer to;
        const crdt::replica_id self = to.bench.replica(1);
        return send(to, codec::identity{self.node, self.incarnation}) == errc::protocol_violation &&
               to.bench.machine(1).acks().guard().take_disputer() == 1;
    };
    BOOST_TEST(
        is_refused([](open_transfer& to, const codec::identity& self) { return to.begin({{self, 5}}); }));
    BOOST_TEST(is_refused([](open_transfer& to, const codec::identity& self) {
        return to.bench.refusal(0, 1, codec::encode(codec::behind{{{self, 5}}}));
    }));
    BOOST_TEST(is_refused([](open_transfer& to, const codec::identity& self) {
        codec::entries_writer writer{codec::limits()};
        writer.add(lab_types().at<text_set>().id(), key_bytes_of("key"), crdt::encode(text_set()));
        return to.bench.refusal(0, 1, writer.finish(codec::batch_head{self, 1, 1, {}}));
    }));
}

BOOST_AUTO_TEST_CASE(a_write_during_a_transfer_replaces_the_transferred_value) {
    delta_options options = small_buffers();
    // Send one frame at a time, so that the transfer still runs when the test makes further changes.
    options.transfer_window_bytes = 1;
    lab bench(2, options);
    constexpr std::uint64_t second = 1'000'000;
    bench.objects(0).set_wall_time(1010 * second);
    bench.objects(1).set_wall_time(1000 * second);
    const auto write = [&](std::size_t node, const std::string& text) {
        bench.objects(node).change<latest_text>("x", [&](auto& value, const auto& self) {
            return value.set(self, text, bench.objects(node).stamp());
        });
    };
    fill(bench, 0, 30);
    write(0, "before");
    flush_buffer(bench, 0);
    bench.connect(0, 1);
    bench.hold(0, 1);
    const auto step = [&] {
        bench.pass(1ms);
        bench.let_through(0, 1, 1);
    };
    for (int i = 0; i < 1000 && bench.sent(0, 1, frame_kind::transfer_objects).empty(); ++i) {
        step();
    }
    // The transfer includes this write, although the write's timestamp is later than the one in `transfer_begin`.
    bench.objects(0).set_wall_time(1015 * second);
    write(0, "of the other");
    const auto seen = [&] {
        return *bench.objects(1).read<latest_text>("x").value();
    };
    for (int i = 0; i < 1000 && bench.objects(1).find<latest_text>("x") == nullptr; ++i) {
        step();
    }
    BOOST_TEST_REQUIRE(seen() == "of the other");
    BOOST_TEST(bench.machine(1).is_receiving_transfer());
    write(1, "after reading it");
    BOOST_TEST(seen() == "after reading it");
    bench.hold(0, 1, false);
    bench.settle();
    BOOST_TEST(*bench.objects(0).read<latest_text>("x").value() == "after reading it");
}

BOOST_AUTO_TEST_CASE(repeated_failures_of_a_batch_do_not_delay_publishing_its_objects) {
    delta_options options;
    options.stall_max = 100ms;
    lab bench(3, options);
    // Node 1 joins the first entry of this batch. The second is malformed, so the batch does not count as received.
    const auto broken = [&] {
        codec::entries_writer batch(options.frames);
        const auto& type = bench.objects(0).types().at<text_set>();
        text_set tea;
        crdt::byte_writer bytes;
        object_store other(lab_types(), {1, 1});
        other.edit<text_set>("a", [](auto set) { set.add("tea"); });
        other.find_object(type, "a")->write_state(bytes);
        batch.add(type.id(), std::as_bytes(std::span("a", 1)), bytes.bytes());
        batch.add(type.id(), std::as_bytes(std::span("b", 1)), bytes.bytes().first(3));
        return batch.finish({{1, 1}, 1, 1, {}});
    }();
    bench.connect(1, 2);
    for (int i = 0; i < 20; ++i) {
        bench.connect(0, 1);
        BOOST_TEST((bench.refusal(0, 1, broken) != std::error_code()));
        bench.disconnect(0, 1);
        bench.pass(50ms);
    }
    BOOST_TEST(bench.set(2, "a").contains("tea"));
    BOOST_TEST(bench.machine(1).counters().objects_published > 0U);
    BOOST_TEST(bench.machine(1).counters().objects_published < 5U);
}

BOOST_AUTO_TEST_CASE(a_node_sends_at_most_the_window_of_its_peer_at_once) {
    delta_options options;
    object_store objects(lab_types(), {1, 1});
    member_list members(objects.self().node);
    replicator machine(objects, members, options);
    const net::monotonic_time now{1s};
    machine.link_up(now, link_id{1}, {{2, 1}, 2000});
    machine.receive(now, link_id{1}, codec::encode(codec::ack{}));
    for (int i = 0; i < 20; ++i) {
        objects.edit<text_set>("x", [&](auto set) { set.add(std::string(400, 'x') + std::to_string(i)); });
        (void)machine.close_batch(now);
    }
    std::size_t sent = 0;
    protocol_output output;
    machine.tick(now, output);
    for (const auto& each : output.frames) {
        sent += each.frame.kind() == frame_kind::batch ? each.frame.bytes().size() : 0;
    }
    BOOST_TEST(sent > 0U);
    BOOST_TEST(sent <= 2000U);
}

BOOST_AUTO_TEST_CASE(an_atomic_transfer_may_bring_objects_without_any_batches) {
    open_transfer one;
    BOOST_TEST(!one.bench.refusal(
        0, 1, codec::encode(codec::transfer_begin{.transfer = one.id, .is_atomic = true})));
    BOOST_TEST(!one.object(0, "basket"));
    BOOST_TEST(!one.bench.refusal(0, 1, codec::encode(codec::transfer_end{one.id, 1, 1})));
    one.bench.pass(10ms);
    BOOST_TEST(one.bench.objects(1).read<text_set>("basket").contains("tea"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
