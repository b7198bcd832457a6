// A state transfer between two nodes, without a `replicator`. The last tests are about `uncovered_objects`, which
// tracks objects whose changes reached a node without their batches.
#include "../../task_runner.hpp"
#include "part_lab.hpp"
#include "shard/rejoin/uncovered_objects.hpp"
#include "shard/transfer/incoming_transfer.hpp"
#include "shard/transfer/outgoing_transfer.hpp"

#include <boost/test/unit_test.hpp>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(transfer_test)

namespace {

using namespace std::chrono_literals;
using codec::frame_kind;

/// Node 1 has three large objects, and transfers them to node 2.
struct transfer_lab {
    explicit transfer_lab(std::size_t window_bytes = 1'000'000) {
        source.options.transfer_window_bytes = window_bytes;
        for (const char* const key : {"a", "b", "c"}) {
            source.add(key, std::string(60'000, 'x'));
            source.close();
        }
        from.has = source.joined.vector.entries();
    }

    void to_target() {
        for (const protocol_output::outgoing& each : std::exchange(source.out.frames, {})) {
            incoming.receive(target.now, from, each.frame);
        }
        if (incoming.is_active()) {
            serve_incoming(target.now);
        }
    }

    /// Delivers all frames that node 2 has sent. Returns how many there were.
    std::size_t to_source() {
        const auto frames = std::exchange(target.out.frames, {});
        for (const protocol_output::outgoing& each : frames) {
            const std::span<const std::byte> payload = each.frame.payload();
            if (each.frame.kind() == frame_kind::transfer_request) {
                outgoing.receive(source.now, codec::decode<codec::transfer_request>(payload, {}));
            } else if (each.frame.kind() == frame_kind::transfer_ack) {
                outgoing.receive(source.now, codec::decode<codec::transfer_ack>(payload, {}));
            } else {
                outgoing.receive(source.now, codec::decode<codec::transfer_cancel>(payload, {}));
            }
        }
        return frames.size();
    }

    /// Announces the transfer and delivers the request.
    void begin() {
        outgoing.announce(source.now);
        to_target();
        serve_incoming(target.now);
        to_source();
    }

    /// Lets the coroutine of the receiver take its steps. Returns the time of its next tick.
    net::monotonic_time serve_incoming(net::monotonic_time now) {
        if (!std::exchange(is_spawned, true)) {
            tasks.spawn(incoming.run());
            tasks.run_for();
        }
        do {
            incoming.serve(now);
            tasks.run_for();
        } while (std::exchange(is_tick_requested, false));
        return incoming.serve(now);
    }

    part_lab source;
    part_lab target{{}, 2};
    peer_link& to = source.link(2);
    peer_link& from = target.link(1);
    batch_sender sender{source.context, to, 1'000'000};
    transfer_progress interrupted;
    outgoing_transfer outgoing{source.context, sender, to, interrupted};
    incoming_transfer incoming{target.context, target.rejoin, [this] { is_tick_requested = true; }};
    bool is_tick_requested = false;
    task_runner tasks;
    bool is_spawned = false;
};

} // namespace

BOOST_AUTO_TEST_CASE(a_transfer_begins_with_a_request_and_ends_with_the_version_vector) {
    transfer_lab nodes;
    nodes.outgoing.announce(nodes.source.now);
    BOOST_TEST(!nodes.outgoing.is_active());
    nodes.begin();
    BOOST_TEST(nodes.outgoing.is_active());
    BOOST_TEST(nodes.outgoing.serve(), "180 KB are more than the background work of one turn");
    BOOST_TEST(!nodes.outgoing.serve());
    BOOST_TEST(nodes.target.joined.vector.entries().empty());
    nodes.to_target();
    BOOST_TEST(!nodes.incoming.is_active());
    BOOST_TEST(nodes.target.objects.size() == 3U);
    BOOST_TEST((nodes.target.joined.vector.entries() == nodes.source.joined.vector.entries()));
    // The sender ends the transfer once the peer has reported that it has the batches.
    BOOST_TEST(!nodes.outgoing.serve());
    nodes.to.has = nodes.target.joined.vector.entries();
    BOOST_TEST(nodes.outgoing.serve());
    BOOST_TEST(!nodes.outgoing.is_active());
}

BOOST_AUTO_TEST_CASE(a_full_sync_needs_an_open_peer_and_ends_if_it_stalls) {
    transfer_lab nodes;
    std::vector<std::error_code> errors;
    nodes.from.has_acked = true;
    for (const codec::node_phase phase : {codec::node_phase::loading, codec::node_phase::open}) {
        nodes.from.phase = phase;
        nodes.incoming.request_full_sync(
            1, [&](const result<transfer_status>& result) { errors.push_back(result.error); });
        nodes.serve_incoming(nodes.target.now);
    }
    BOOST_TEST(nodes.target.take(frame_kind::transfer_request).size() == 1U);
    nodes.serve_incoming(nodes.target.now + nodes.target.options.stall_max);
    BOOST_TEST((errors == std::vector<std::error_code>{errc::not_ready, errc::interrupted}));
}

BOOST_AUTO_TEST_CASE(objects_wait_for_acknowledgements_of_earlier_ones) {
    transfer_lab nodes(1);
    nodes.begin();
    nodes.source.take(frame_kind::transfer_begin);
    nodes.outgoing.serve();
    nodes.outgoing.serve();
    BOOST_TEST(nodes.source.out.frames.size() == 1U);
    BOOST_TEST(!nodes.outgoing.has_room());
    nodes.outgoing.receive(nodes.source.now, codec::transfer_ack{1, 1});
    nodes.outgoing.serve();
    BOOST_TEST(nodes.source.out.frames.size() == 2U);
}

BOOST_AUTO_TEST_CASE(a_large_set_travels_in_slices_and_is_repeated_after_an_interruption) {
    part_lab node;
    node.add("before", "tea");
    for (int i = 0; i < 5000; ++i) {
        node.add("large", std::to_string(i));
    }
    node.add("after", "tea");
    transfer_source interrupted(1, node.objects, 0);
    for (std::uint64_t frames = 1; frames <= 4; ++frames) {
        (void)interrupted.next(node.objects, {});
        interrupted.acked(frames);
    }
    transfer_source source(2, node.objects, 0, interrupted.reached());
    object_store copy(lab_types(), {2, 20});
    transfer_target target(2, link_id{}, {});
    target.begin({});
    std::vector<std::size_t> changed;
    for (int turn = 0; !source.is_over(); ++turn) {
        node.add("large", std::to_string(4999 - turn));
        const codec::frame next = source.next(node.objects, {});
        BOOST_TEST(next.bytes().size() < 8000U);
        if (next.kind() == frame_kind::transfer_part) {
            target.take(codec::decode<codec::transfer_part>(next.payload(), {}), copy, changed);
        } else if (next.kind() == frame_kind::transfer_objects) {
            target.take(codec::transfer_objects_view::read(next.payload(), {}), copy, changed);
        } else {
            (void)target.finish(codec::decode<codec::transfer_end>(next.payload(), {}));
        }
    }
    BOOST_TEST(copy.read<text_set>("large").size() == 5000U);
    BOOST_TEST(changed.size() == 2U);
    BOOST_TEST(source.objects() == 2U);
    BOOST_TEST(target.status({}).objects == 2U);
}

BOOST_AUTO_TEST_CASE(an_abandoned_series_of_slices_is_dropped_and_one_with_a_gap_is_refused) {
    object_store copy(lab_types(), {2, 20});
    transfer_target target(1, link_id{}, {});
    target.begin({});
    text_set theirs;
    std::uint64_t sequence = 0;
    const auto send = [&](std::string_view key, std::uint64_t slice, bool has_more) {
        const std::vector<std::byte> state = crdt::encode(theirs.add({1, 1}, std::to_string(sequence)));
        const codec::object_part part{lab_types().at<text_set>().id(), key_bytes_of(key), 0, state.size(),
                                      state};
        std::vector<std::size_t> changed;
        sequence = target.take(codec::transfer_part{1, part, sequence, slice, has_more}, copy, changed);
    };
    send("erased", 0, true);
    send("basket", 0, true);
    BOOST_CHECK_THROW(send("erased", 1, false), std::system_error);
    BOOST_CHECK_THROW(send("basket", 2, false), std::system_error);
    send("basket", 1, false);
    BOOST_TEST((copy.size() == 1 && copy.read<text_set>("basket").size() == 2));
    BOOST_CHECK_THROW(send("basket", 2, false), std::system_error);
}

BOOST_AUTO_TEST_CASE(gathered_slices_are_moved_into_a_small_copy_and_omit_the_entries_of_a_large_one) {
    part_lab node;
    node.add("basket", "tea");
    text_set theirs;
    for (int i = 0; i < 5000; ++i) {
        theirs.add({2, 1}, std::to_string(i));
    }
    for (const char* const added : {"rum", "salt"}) {
        theirs.add({2, 1}, added);
        slice_assembly slices(node.objects, lab_types().at<text_set>().id(), "basket");
        for (crdt::slice_cursor at(crdt::slice_purpose::transfer); !at.is_done; at.adapt(0)) {
            slices.add(crdt::encode(theirs.slice(at)));
        }
        BOOST_TEST(slices.finish().has_value());
        BOOST_TEST(node.objects.read<text_set>("basket").size() == theirs.size() + 1);
        BOOST_TEST(node.objects.reclaimer().empty(), "no second large table was built");
    }
    crdt::byte_writer pending;
    node.objects.at(0).write_pending(pending);
    BOOST_TEST(crdt::decode<text_set>(pending.bytes()).size() == 1U);
}

BOOST_AUTO_TEST_CASE(a_transfer_is_requested_from_one_peer_at_a_time) {
    transfer_lab nodes;
    peer_link& other = nodes.target.link(3);
    const codec::behind announced{{{{1, 1}, 3}}};
    nodes.incoming.receive(nodes.target.now, nodes.from, codec::encode(announced));
    nodes.incoming.receive(nodes.target.now, other, codec::encode(announced));
    nodes.serve_incoming(nodes.target.now);
    BOOST_TEST(nodes.target.take(frame_kind::transfer_request).size() == 1U);
    nodes.serve_incoming(nodes.target.now);
    BOOST_TEST(nodes.target.out.frames.empty());
    nodes.incoming.link_down(nodes.target.now, nodes.from);
    nodes.serve_incoming(nodes.target.now);
    BOOST_TEST_REQUIRE(nodes.target.out.frames.size() == 1U);
    BOOST_TEST((nodes.target.out.frames[0].link == other.id));
}

BOOST_AUTO_TEST_CASE(a_node_that_has_all_announced_batches_requests_nothing) {
    transfer_lab nodes;
    nodes.target.joined.vector.advance({1, 1}, 3);
    nodes.begin();
    BOOST_TEST(!nodes.incoming.is_active());
    BOOST_TEST(!nodes.outgoing.is_active());
}

BOOST_AUTO_TEST_CASE(a_stalled_transfer_is_cancelled) {
    transfer_lab nodes;
    nodes.begin();
    const net::monotonic_time due = nodes.serve_incoming(nodes.target.now);
    BOOST_TEST((due == nodes.target.now + nodes.target.options.stall_max));
    nodes.serve_incoming(due);
    BOOST_TEST(!nodes.incoming.is_active());
    BOOST_TEST(nodes.to_source() == 1U);
    BOOST_TEST(!nodes.outgoing.is_active());
}

namespace {

/// Node 1 has a change from the first batch of node 3, but not the batch itself, as after an interrupted
/// transfer. To publish the change, node 1 puts it into a new batch and sends that batch.
struct uncovered_lab : part_lab {
    uncovered_lab() {
        const codec::frame batch = batch_of(3, 1, "basket");
        const codec::entry entry = codec::batch_view::read(batch.payload(), {}).entries()[0];
        objects.join(entry.type, key_text(entry.key), entry.delta);
        link_empty_peer(4);
        whole.advance({3, 1}, 1);
        uncovered.add(0, whole);
        uncovered.cover_by(whole, now);
        due = uncovered.serve(now, false, false);
    }

    crdt::version_vector whole;
    net::monotonic_time due;
};

} // namespace

BOOST_AUTO_TEST_CASE(an_object_is_published_if_its_batch_does_not_arrive_in_time) {
    uncovered_lab node;
    BOOST_TEST((node.due == node.now + 3 * node.options.stall_max));
    node.uncovered.serve(node.due - 1ns, false, false);
    BOOST_TEST(node.objects.pending() == 0U);
    node.uncovered.serve(node.due, false, false);
    BOOST_TEST(node.objects.pending() == 1U);
    BOOST_TEST(node.counters.objects_published == 1U);
}

BOOST_AUTO_TEST_CASE(objects_are_published_one_batch_at_a_time) {
    uncovered_lab node;
    node.options.batch_changes_max = 1;
    node.add("shelf", "tea");
    node.close();
    node.uncovered.add(1, node.whole);
    // The last argument says that an earlier batch is still in flight.
    node.uncovered.serve(node.due, false, true);
    BOOST_TEST(node.objects.pending() == 0U);
    node.uncovered.serve(node.due, false, false);
    BOOST_TEST(node.objects.pending() == 1U);
    node.close();
    node.uncovered.serve(node.due, false, false);
    BOOST_TEST(node.objects.pending() == 1U);
    BOOST_TEST(node.counters.objects_published == 2U);
    BOOST_TEST(node.uncovered.is_elsewhere());
}

BOOST_AUTO_TEST_CASE(objects_are_not_published_for_a_peer_that_has_their_batches) {
    uncovered_lab node;
    peer_link& peer = node.link(2);
    BOOST_TEST(!node.uncovered.is_held_by(peer, false));
    peer.has = node.whole;
    BOOST_TEST(node.uncovered.is_held_by(peer, false));
    BOOST_TEST(!node.uncovered.is_held_by(peer, true));
}

BOOST_AUTO_TEST_CASE(an_object_whose_batch_has_arrived_is_not_published) {
    uncovered_lab node;
    node.joined.vector.advance({3, 1}, 1);
    BOOST_TEST((node.uncovered.serve(node.now, false, false) == net::no_deadline));
    node.uncovered.serve(node.due, false, false);
    BOOST_TEST(node.objects.pending() == 0U);
}

BOOST_AUTO_TEST_CASE(an_object_is_not_published_while_a_linked_peer_has_its_batch) {
    uncovered_lab node;
    BOOST_TEST(!node.uncovered.is_elsewhere());
    peer_link& peer = node.link(2);
    peer.has = node.whole;
    BOOST_TEST(node.uncovered.is_elsewhere());
    BOOST_TEST((node.uncovered.serve(node.due, false, false) == node.due + node.options.stall_max));
    peer.phase = codec::node_phase::stopping;
    BOOST_TEST(!node.uncovered.is_elsewhere());
}

BOOST_AUTO_TEST_CASE(a_peer_gets_a_state_transfer_instead_of_a_damaged_batch) {
    lab bench(2);
    bench.set(0, "basket", [](auto set) { set.add("tea"); });
    bench.settle();
    const logged_batch& batch = *bench.machine(0).log().find(bench.objects(0).self(), 1);
    const_cast<std::byte&>(batch.frames.front().payload().back()) ^= std::byte{1};
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(bench.set(1, "basket").contains("tea"));
    BOOST_TEST(bench.machine(0).counters().batches_sent == 0U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
