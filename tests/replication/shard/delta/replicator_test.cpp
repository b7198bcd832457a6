// Each test checks one guarantee of delta synchronization. Tests named `trap_...` check for common mistakes.
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/replication/error.hpp>

#include "lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <stdexcept>
#include <string>
#include <system_error>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(replicator_test)

namespace {

using namespace std::chrono_literals;
using codec::frame_kind;

void remove(lab& bench, std::size_t node, const std::string& key, const std::string& element) {
    bench.set(node, key, [&](auto&& set) { set.remove(element); });
}

} // namespace

BOOST_AUTO_TEST_CASE(changes_reach_the_peer_and_are_acknowledged) {
    lab bench(2);
    bench.connect(0, 1);
    add(bench, 0, "basket", "tea");
    const std::uint64_t number = bench.machine(0).close_batch(bench.now());
    BOOST_TEST(bench.holders(0, number) == 0U);
    bench.settle();
    BOOST_TEST(bench.set(1, "basket").contains("tea"));
    BOOST_TEST(bench.holders(0, number) == 1U);
}

BOOST_AUTO_TEST_CASE(every_node_frees_a_removed_large_set_over_several_ticks) {
    lab bench(2);
    bench.connect(0, 1);
    bench.set(0, "basket", [](auto&& set) {
        for (int i = 0; i < 6000; ++i) {
            set.add(std::to_string(i));
        }
    });
    bench.settle();
    bench.objects(0).remove(0);
    bench.tick(0);
    BOOST_TEST(!bench.objects(0).reclaimer().empty());
    bench.settle();
    for (const std::size_t node : {0U, 1U}) {
        BOOST_TEST(bench.set(node, "basket").empty());
        BOOST_TEST(bench.objects(node).reclaimer().empty());
        BOOST_TEST(bench.objects(node).reclaimer().steps() > 5U);
    }
}

BOOST_AUTO_TEST_CASE(no_node_of_a_full_mesh_receives_a_batch_twice) {
    lab bench(5);
    bench.connect_all();
    bench.settle();
    for (int round = 0; round < 20; ++round) {
        for (std::size_t node = 0; node < 5; ++node) {
            add(bench, node, "basket", std::to_string(round * 5 + static_cast<int>(node)));
        }
        bench.pass(3ms);
    }
    bench.settle();
    for (std::size_t node = 0; node < 5; ++node) {
        BOOST_TEST(bench.set(node, "basket").size() == 100U);
        BOOST_TEST(bench.machine(node).counters().batches_redundant == 0U);
    }
}

BOOST_AUTO_TEST_CASE(a_change_crosses_a_line_of_nodes_but_only_the_linked_one_acknowledges_it) {
    lab bench(4);
    bench.connect(0, 1);
    bench.connect(1, 2);
    bench.connect(2, 3);
    bench.settle();
    add(bench, 0, "basket", "tea");
    const std::uint64_t number = bench.machine(0).close_batch(bench.now());
    bench.settle();
    BOOST_TEST(bench.set(3, "basket").contains("tea"));
    BOOST_TEST(bench.holders(0, number) == 1U);
    BOOST_TEST(bench.machine(0).counters().batches_redundant == 0U);
}

BOOST_AUTO_TEST_CASE(a_batch_spreads_from_one_peer_to_all_nodes_after_its_origin_dies) {
    lab bench(4);
    bench.connect_all();
    bench.settle();
    bench.hold(0, 2);
    bench.hold(0, 3);
    add(bench, 0, "basket", "tea");
    bench.pass(1ms);
    BOOST_TEST(bench.set(1, "basket").contains("tea"));
    BOOST_TEST(!bench.set(2, "basket").contains("tea"));
    bench.restart(0);
    bench.settle();
    BOOST_TEST(bench.set(2, "basket").contains("tea"));
    BOOST_TEST(bench.set(3, "basket").contains("tea"));
}

BOOST_AUTO_TEST_CASE(a_batch_is_forwarded_byte_for_byte) {
    lab bench(3);
    bench.connect(0, 1);
    bench.connect(1, 2);
    bench.settle();
    add(bench, 0, "basket", "tea");
    bench.settle();
    const auto first = bench.sent(0, 1, frame_kind::batch);
    const auto second = bench.sent(1, 2, frame_kind::batch);
    BOOST_TEST_REQUIRE(first.size() == 1U);
    BOOST_TEST_REQUIRE(second.size() == 1U);
    BOOST_TEST(std::ranges::equal(first[0].bytes(), second[0].bytes()));
}

BOOST_AUTO_TEST_CASE(a_delta_larger_than_a_frame_is_sent_in_parts_and_joined_when_complete) {
    delta_options options = small_buffers();
    options.buffer_bytes_max = 64 * 1024;
    lab bench(3, options);
    bench.connect(0, 1);
    bench.connect(1, 2);
    bench.settle();
    bench.hold(0, 1);
    add(bench, 0, "large", std::string(5000, 'x'));
    bench.pass(1ms);
    while (bench.held(0, 1) > 1) {
        bench.let_through(0, 1, 1);
        BOOST_TEST(bench.set(1, "large").empty());
    }
    bench.hold(0, 1, false);
    bench.settle();
    BOOST_TEST(bench.set(2, "large").contains(std::string(5000, 'x')));
}

BOOST_AUTO_TEST_CASE(trap_additive_delta) {
    lab bench(2);
    bench.connect(0, 1);
    bench.settle();
    bench.count(0, "hits", 3);
    bench.settle();
    const auto batches = bench.sent(0, 1, frame_kind::batch);
    BOOST_TEST_REQUIRE(batches.size() == 1U);
    bench.receive(0, 1, batches[0]);
    BOOST_TEST(bench.count(1, "hits") == 3);
    BOOST_TEST(bench.machine(1).counters().batches_redundant == 1U);
    // The delta holds the counter's total, so joining it again does not count twice.
    const auto delta = codec::batch_view::read(batches[0].payload(), codec::limits());
    bench.objects(1).join(delta.entries()[0].type, "hits", delta.entries()[0].delta);
    BOOST_TEST(bench.count(1, "hits") == 3);
}

BOOST_AUTO_TEST_CASE(trap_residue_under_old_number) {
    // Node 0 adds tea and milk. Node 1 already has tea, but must still forward the whole batch to node 2.
    lab bench(3);
    bench.connect(1, 2);
    add(bench, 1, "basket", "tea");
    bench.settle();
    bench.connect(0, 1);
    bench.settle();
    add(bench, 0, "basket", "tea");
    add(bench, 0, "basket", "milk");
    bench.settle();
    BOOST_TEST((bench.set(2, "basket") == bench.set(0, "basket")));
    BOOST_TEST(bench.set(2, "basket").contains("milk"));
}

/// A returning peer still has a removed element, but must not bring it back.
BOOST_AUTO_TEST_CASE(trap_stale_peer_reinserts) {
    lab bench(3, small_buffers());
    bench.connect_all();
    add(bench, 0, "basket", "tea");
    bench.settle();
    bench.disconnect(2, 0);
    bench.disconnect(2, 1);
    remove(bench, 0, "basket", "tea");
    flush_buffer(bench, 0);
    bench.settle();
    BOOST_TEST(bench.set(2, "basket").contains("tea"));
    bench.connect(1, 2);
    bench.settle();
    for (std::size_t node = 0; node < 3; ++node) {
        BOOST_TEST(!bench.set(node, "basket").contains("tea"));
    }
}

BOOST_AUTO_TEST_CASE(trap_present_in_both_still_removed) {
    // Node 0 removes elements that node 1 still has. Only the milk may return, since node 1 adds it again.
    lab bench(2, small_buffers());
    bench.connect(0, 1);
    add(bench, 0, "basket", "tea");
    add(bench, 0, "basket", "milk");
    bench.settle();
    bench.disconnect(0, 1);
    remove(bench, 0, "basket", "tea");
    add(bench, 1, "basket", "milk");
    remove(bench, 0, "basket", "milk");
    flush_buffer(bench, 0);
    bench.connect(0, 1);
    bench.settle();
    for (std::size_t node = 0; node < 2; ++node) {
        BOOST_TEST(!bench.set(node, "basket").contains("tea"));
        BOOST_TEST(bench.set(node, "basket").contains("milk"));
    }
}

BOOST_AUTO_TEST_CASE(trap_sent_is_not_acked) {
    delta_options options;
    options.frames.frame_bytes_max = 1024;
    options.frames.key_bytes_max = 256;
    options.buffer_bytes_max = 8 * 1024;
    options.window_bytes = 4 * 1024;
    options.stall_max = 10s;
    lab bench(2, options);
    bench.connect(0, 1);
    bench.settle();
    // The peer's acknowledgements do not arrive.
    bench.hold(1, 0);
    std::size_t most_under_way = 0;
    for (int i = 0; i < 200; ++i) {
        add(bench, 0, "basket", std::string(400, 'a') + std::to_string(i));
        bench.pass(10ms);
        for (const auto& [id, link] : bench.machine(0).links()) {
            most_under_way = std::max(most_under_way, link.sender.window().bytes());
        }
    }
    BOOST_TEST(most_under_way <= options.window_bytes);
    BOOST_TEST(bench.machine(0).log().bytes() <= options.buffer_bytes_max);
    BOOST_TEST(bench.holders(0, 1) == 0U);
    bench.pass(options.stall_max);
    BOOST_TEST_REQUIRE(!bench.failures().empty());
    // A state transfer replaces the evicted batches, so no change is lost.
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(bench.set(1, "basket").size() == 200U);
}

BOOST_AUTO_TEST_CASE(trap_remote_merge_keeps_own_delta) {
    lab bench(3);
    bench.connect(0, 1);
    bench.connect(1, 2);
    bench.settle();
    bench.hold(1, 2);
    add(bench, 1, "shelf", "salt");
    bench.machine(1).request_acks();
    bench.pass(1ms);
    // The milk is not put into a batch yet, since node 1 still waits for node 2 to acknowledge the salt.
    add(bench, 1, "basket", "milk");
    add(bench, 0, "basket", "tea");
    bench.pass(1ms);
    BOOST_TEST_REQUIRE(bench.set(1, "basket").contains("tea"));
    BOOST_TEST_REQUIRE(bench.objects(1).pending() == 1U);
    bench.hold(1, 2, false);
    bench.settle();
    for (std::size_t node = 0; node < 3; ++node) {
        BOOST_TEST(bench.set(node, "basket").size() == 2U);
    }
}

BOOST_AUTO_TEST_CASE(trap_restarted_peer_first_batches) {
    // After a restart, a node's batch numbers begin at 1 again. Peers must not mistake the new batches for old ones.
    lab bench(2);
    bench.connect(0, 1);
    for (int i = 0; i < 10; ++i) {
        bench.count(0, "hits", 1);
        bench.settle();
    }
    bench.restart(0);
    bench.connect(0, 1);
    bench.count(0, "hits", 1);
    BOOST_TEST(bench.machine(0).close_batch(bench.now()) == 1U);
    bench.settle();
    BOOST_TEST(bench.count(0, "hits") == 11);
    BOOST_TEST(bench.count(1, "hits") == 11);
}

BOOST_AUTO_TEST_CASE(trap_node_id_reuse) {
    lab bench(3);
    bench.connect(0, 1);
    bench.settle();
    add(bench, 0, "basket", "tea");
    bench.settle();
    // Node 1 reports that a later process has taken the id of node 0.
    bench.receive(1, 0, codec::encode(codec::ack{.rival = 1000}));
    BOOST_TEST(bench.machine(0).acks().guard().fenced_by() != 0U);
    // Node 1 reports five batches that node 0 never made. That alone proves no other process.
    lab other(2);
    other.connect(0, 1);
    const codec::ack impossible{.has = {{{1, 1}, 5}}};
    BOOST_TEST((other.refusal(1, 0, codec::encode(impossible)) == errc::protocol_violation));
    BOOST_TEST(other.machine(0).acks().guard().fenced_by() == 0U);
}

BOOST_AUTO_TEST_CASE(a_restarted_peer_does_not_count_as_a_holder_of_earlier_batches) {
    lab bench(2);
    bench.connect(0, 1);
    add(bench, 0, "basket", "tea");
    const std::uint64_t number = bench.machine(0).close_batch(bench.now());
    bench.settle();
    BOOST_TEST(bench.holders(0, number) == 1U);
    bench.restart(1);
    bench.connect(0, 1);
    BOOST_TEST(bench.holders(0, number) == 0U);
    bench.settle();
    BOOST_TEST(bench.holders(0, number) == 1U);
}

/// Removing a counter cancels only the increments that the remover has seen. A concurrent increment survives.
BOOST_AUTO_TEST_CASE(trap_reset_remove_counter) {
    lab bench(2);
    bench.connect(0, 1);
    bench.objects(0).edit<counter_map>("totals",
                                       [](auto&& map) { map.update("a", [](auto&& c) { c.increment(7); }); });
    bench.settle();
    bench.disconnect(0, 1);
    bench.objects(0).edit<counter_map>("totals", [](auto&& map) { map.remove("a"); });
    bench.objects(1).edit<counter_map>("totals",
                                       [](auto&& map) { map.update("a", [](auto&& c) { c.increment(2); }); });
    bench.connect(0, 1);
    bench.settle();
    for (std::size_t node = 0; node < 2; ++node) {
        const counter_map& totals = bench.objects(node).read<counter_map>("totals");
        BOOST_TEST_REQUIRE(totals.contains("a"));
        BOOST_TEST(totals.find("a")->value() == 2);
    }
}

BOOST_AUTO_TEST_CASE(a_peer_that_needs_evicted_batches_gets_a_state_transfer) {
    lab bench(2, small_buffers());
    fill(bench, 0, 50);
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(bench.machine(1).counters().transfers_joined == 1U);
    BOOST_TEST(bench.objects(1).size() == 50U);
    BOOST_TEST((bench.machine(1).joined() == bench.machine(0).joined()));
}

BOOST_AUTO_TEST_CASE(the_version_vector_is_adopted_only_at_the_end_of_a_transfer) {
    lab broken(2, small_buffers());
    fill(broken, 0, 200);
    broken.connect(0, 1);
    broken.hold(0, 1);
    for (int i = 0; i < 6; ++i) {
        broken.pass(1ms);
        broken.let_through(0, 1, 1);
    }
    BOOST_TEST(broken.machine(1).is_receiving_transfer());
    BOOST_TEST(broken.objects(1).size() > 0U);
    BOOST_TEST(broken.objects(1).size() < 200U);
    BOOST_TEST(broken.machine(1).joined().empty());
    broken.disconnect(0, 1);
    BOOST_TEST(broken.machine(1).joined().empty());
    broken.connect(0, 1);
    broken.settle();
    BOOST_TEST(broken.objects(1).size() == 200U);
    BOOST_TEST((broken.machine(1).joined() == broken.machine(0).joined()));
}

BOOST_AUTO_TEST_CASE(trap_partial_state_full_context) {
    // The set arrives at node 1 in several parts. An element must not count as removed while its part is in flight.
    lab bench(2, small_buffers());
    bench.connect(0, 1);
    for (int i = 0; i < 20; ++i) {
        add(bench, 0, "large", std::string(200, 'a') + std::to_string(i));
        bench.settle();
    }
    BOOST_TEST_REQUIRE(bench.set(1, "large").size() == 20U);
    bench.disconnect(0, 1);
    remove(bench, 0, "large", std::string(200, 'a') + "0");
    flush_buffer(bench, 0);
    bench.connect(0, 1);
    bench.hold(0, 1);
    while (bench.sent(0, 1, frame_kind::transfer_part).size() < 2 || bench.held(0, 1) > 3) {
        bench.pass(1ms);
        bench.let_through(0, 1, 1);
        BOOST_TEST_REQUIRE(bench.set(1, "large").size() == 20U);
    }
    bench.hold(0, 1, false);
    bench.settle();
    BOOST_TEST(bench.set(1, "large").size() == 19U);
}

BOOST_AUTO_TEST_CASE(trap_chunk_forgets_removes) {
    // Node 0 clears the set. The transferred set lists no elements, but must still remove those that node 1 has.
    lab bench(2, small_buffers());
    bench.connect(0, 1);
    for (int i = 0; i < 20; ++i) {
        add(bench, 0, "large", std::string(200, 'a') + std::to_string(i));
    }
    bench.settle();
    bench.disconnect(0, 1);
    bench.set(0, "large", [](auto&& set) { set.clear(); });
    flush_buffer(bench, 0);
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(bench.machine(1).counters().transfers_joined > 0U);
    BOOST_TEST(bench.set(1, "large").empty());
}

BOOST_AUTO_TEST_CASE(trap_slices_revive_an_expired_set) {
    using basket = crdt::expiring<text_set>;
    type_registry types;
    types.add<text_set>("set");
    types.add<basket>("basket");
    for (const bool source_dies : {false, true}) {
        lab bench(2, small_buffers(), types);
        const auto write = [&](std::uint64_t time, const std::string& element) {
            bench.objects(0).change<basket>("large", [&](basket& state, const crdt::replica_id& here) {
                basket delta =
                    state.change(here, time, [&](text_set& set) { return set.add(here, element); });
                delta.join(state.expire_at(here, time + 5));
                return delta;
            });
        };
        const auto shown = [&](std::size_t node) {
            return bench.objects(node).read<basket>("large").at(10).size();
        };
        bench.connect(0, 1);
        write(0, "expired");
        bench.settle();
        bench.disconnect(0, 1);
        for (int i = 0; i < 5000; ++i) {
            write(10, std::to_string(i));
        }
        flush_buffer(bench, 0);
        bench.connect(0, 1);
        bench.hold(0, 1);
        for (int frame = 0; frame < (source_dies ? 25 : 200); ++frame) {
            bench.pass(1ms);
            bench.let_through(0, 1, 1);
            BOOST_TEST_REQUIRE((shown(1) == 0 || shown(1) == 5000));
        }
        if (source_dies) {
            BOOST_TEST(bench.sent(1, 0, frame_kind::transfer_ack).size() > 10U);
            bench.restart(0);
            bench.connect(0, 1);
            bench.settle();
        }
        BOOST_TEST(shown(0) == (source_dies ? 0U : 5000U));
        BOOST_TEST(shown(1) == shown(0));
    }
}

BOOST_AUTO_TEST_CASE(writes_during_a_transfer_arrive) {
    delta_options options = small_buffers();
    options.transfer_window_bytes = 1;
    lab bench(2, options);
    fill(bench, 0, 100);
    bench.connect(0, 1);
    bench.hold(0, 1);
    for (int i = 0; i < 60; ++i) {
        bench.pass(1ms);
        bench.let_through(0, 1, 1);
        remove(bench, 0, "basket " + std::to_string(i), "tea");
        add(bench, 0, "basket " + std::to_string(i), "milk");
    }
    bench.hold(0, 1, false);
    bench.settle();
    for (int i = 0; i < 100; ++i) {
        const std::string key = "basket " + std::to_string(i);
        BOOST_TEST((bench.set(1, key) == bench.set(0, key)));
    }
}

BOOST_AUTO_TEST_CASE(objects_from_an_interrupted_transfer_reach_all_nodes) {
    delta_options options = small_buffers();
    options.transfer_window_bytes = 1;
    lab bench(3, options);
    bench.connect(1, 2);
    fill(bench, 0, 100);
    bench.connect(0, 1);
    bench.hold(0, 1);
    for (int i = 0; i < 8; ++i) {
        bench.pass(1ms);
        bench.let_through(0, 1, 1);
    }
    const std::size_t came = bench.objects(1).size();
    BOOST_TEST_REQUIRE(came > 0U);
    BOOST_TEST_REQUIRE(came < 100U);
    bench.restart(0);
    bench.settle();
    BOOST_TEST(bench.objects(2).size() == 0U);
    bench.pass(4 * options.stall_max);
    BOOST_TEST(bench.machine(1).counters().objects_published == came);
    BOOST_TEST(bench.objects(2).size() == came);
}

BOOST_AUTO_TEST_CASE(pending_changes_are_put_into_a_batch_before_a_transfer_includes_them) {
    lab bench(3, small_buffers());
    bench.connect(1, 2);
    flush_buffer(bench, 0);
    bench.connect(0, 1);
    bench.hold(0, 1);
    bench.pass(1ms);
    bench.let_through(0, 1, 2);
    // Node 0 makes a change shortly before the transfer, and dies before the batch with this change arrives.
    add(bench, 0, "basket", "tea");
    bench.pass(1ms);
    while (bench.machine(1).counters().transfers_joined == 0 && bench.let_through(0, 1, 1) > 0) {
        bench.pass(0ns);
    }
    bench.restart(0);
    bench.pass(5 * delta_options().stall_max);
    BOOST_TEST((bench.set(1, "basket") == bench.set(2, "basket")));
}

BOOST_AUTO_TEST_CASE(after_a_stalled_transfer_another_peer_is_asked) {
    lab bench(3, small_buffers());
    fill(bench, 0, 30);
    bench.connect(0, 2);
    bench.settle();
    bench.connect(0, 1);
    bench.hold(0, 1);
    bench.pass(1ms);
    bench.let_through(0, 1, 2);
    bench.connect(1, 2);
    bench.pass(2 * delta_options().stall_max);
    BOOST_TEST(bench.objects(1).size() == 30U);
}

BOOST_AUTO_TEST_CASE(trap_overtaken_state_is_joined) {
    lab bench(3);
    bench.connect(0, 2);
    bench.settle();
    // Node 1 was cut off, and a later process took its id. Node 1 now returns with writes that it has accepted.
    bench.machine(0).link_up(bench.now(), link_id{99}, {{2, 1000}});
    bench.machine(0).link_down(bench.now(), link_id{99});
    add(bench, 1, "orders", "tea");
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(bench.failures().empty());
    BOOST_TEST(bench.set(0, "orders").contains("tea"));
    BOOST_TEST(bench.set(2, "orders").contains("tea"));
    BOOST_TEST(bench.machine(1).acks().guard().fenced_by() == 1000U);
    // Node 1 was superseded by the later process, so holders() does not count it.
    const std::uint64_t number = bench.machine(0).close_batch(bench.now());
    add(bench, 0, "orders", "coffee");
    const std::uint64_t next = bench.machine(0).close_batch(bench.now());
    bench.settle();
    BOOST_TEST(next == number + 1);
    BOOST_TEST(bench.holders(0, next) == 1U);
}

BOOST_AUTO_TEST_CASE(changes_made_before_an_edit_throws_are_synchronized) {
    lab bench(2, small_buffers());
    flush_buffer(bench, 0);
    bench.connect(0, 1);
    bench.settle();
    bench.disconnect(0, 1);
    BOOST_CHECK_THROW(bench.set(0, "basket",
                                [](auto&& set) {
                                    set.add("tea");
                                    throw std::runtime_error("no more");
                                }),
                      std::runtime_error);
    (void)bench.machine(0).close_batch(bench.now());
    flush_buffer(bench, 0);
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(bench.machine(1).counters().transfers_joined == 2U);
    BOOST_TEST(bench.set(1, "basket").contains("tea"));
}

BOOST_AUTO_TEST_CASE(the_joined_part_of_a_malformed_batch_reaches_all_nodes_if_its_origin_dies) {
    lab bench(3);
    bench.connect(0, 1);
    bench.connect(1, 2);
    bench.settle();
    bench.objects(0).edit<text_set>("basket", [](auto&& set) { set.add("tea"); });
    bench.hold(0, 1);
    bench.pass(1ms);
    const auto sent = bench.sent(0, 1, frame_kind::batch);
    BOOST_TEST_REQUIRE(sent.size() == 1U);
    const auto whole = codec::batch_view::read(sent[0].payload(), codec::limits());
    codec::entries_writer writer{codec::limits()};
    const codec::entry good = whole.entries()[0];
    writer.add(good.type, good.key, good.delta);
    writer.add(good.type, std::as_bytes(std::span("second", 6)), good.key);
    BOOST_CHECK_THROW(bench.receive(0, 1, writer.finish(whole.head())), std::system_error);
    BOOST_TEST(bench.set(1, "basket").contains("tea"));
    bench.restart(0);
    bench.settle();
    BOOST_TEST(bench.set(2, "basket").contains("tea"));
}

BOOST_AUTO_TEST_CASE(objects_from_two_interrupted_transfers_reach_all_nodes) {
    delta_options options = small_buffers();
    options.transfer_window_bytes = 1;
    lab bench(4, options);
    fill(bench, 0, 100);
    flush_buffer(bench, 1);
    bench.connect(0, 1);
    bench.hold(0, 1);
    for (int i = 0; i < 8; ++i) {
        bench.pass(1ms);
        bench.let_through(0, 1, 1);
    }
    bench.restart(0);
    const std::size_t came = bench.objects(1).size();
    BOOST_TEST_REQUIRE(came > 1U);
    bench.connect(1, 2);
    bench.settle();
    BOOST_TEST(bench.objects(2).size() == came);
    bench.restart(1);
    bench.connect(2, 3);
    bench.pass(5 * options.stall_max);
    BOOST_TEST(bench.objects(3).size() == bench.objects(2).size());
}

BOOST_AUTO_TEST_CASE(many_restarts_of_a_node_do_not_prevent_synchronization) {
    lab bench(3, small_buffers());
    bench.connect(0, 1);
    for (int i = 0; i < 100; ++i) {
        bench.connect(1, 2);
        add(bench, 2, "basket", std::to_string(i));
        bench.pass(100ms);
        bench.restart(2);
    }
    bench.connect(1, 2);
    bench.settle();
    BOOST_TEST(bench.failures().empty());
    for (std::size_t node = 0; node < 3; ++node) {
        BOOST_TEST(bench.set(node, "basket").size() == 100U);
        BOOST_TEST((bench.machine(node).joined() == bench.machine(0).joined()));
    }
}

BOOST_AUTO_TEST_CASE(trap_gone_members_cost_nothing) {
    constexpr std::uint64_t former = 3000;
    lab bench(2);
    for (node_id node = 1000; node < 1000 + former; ++node) {
        bench.machine(0).link_up(bench.now(), link_id{99}, {{node, 1}});
        bench.machine(0).link_down(bench.now(), link_id{99});
    }
    bench.connect(0, 1);
    add(bench, 1, "basket", "tea");
    const std::uint64_t number = bench.machine(1).close_batch(bench.now());
    bench.pass(5ms);
    BOOST_TEST(bench.holders(1, number) == 1U);
    bench.settle();
    BOOST_TEST(bench.machine(1).others().peers().all().size() == 1U);
    for (const codec::frame& each : bench.sent(0, 1, frame_kind::ack)) {
        BOOST_TEST(each.bytes().size() < 256U);
    }
    BOOST_TEST(bench.failures().empty());
}

BOOST_AUTO_TEST_CASE(transfers_carry_objects_that_have_outgrown_the_limit) {
    delta_options options = small_buffers();
    options.frames.object_bytes_max = 2048;
    lab bench(3, options);
    bench.connect(0, 2);
    for (int i = 0; i < 40; ++i) {
        add(bench, 0, "large", std::string(100, 'x') + std::to_string(i));
        bench.pass(50ms);
    }
    for (int i = 0; i < 4; ++i) {
        add(bench, 0, "flush", std::to_string(i));
        bench.pass(50ms);
    }
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(bench.failures().empty());
    BOOST_TEST(bench.machine(0).counters().transfers_sent > 0U);
    BOOST_TEST(bench.set(1, "large").size() == 40U);
    BOOST_TEST(bench.set(1, "flush").size() == 4U);
}

BOOST_AUTO_TEST_CASE(a_busy_origin_does_not_monopolize_the_window) {
    delta_options options;
    options.frames.frame_bytes_max = 1024;
    options.frames.key_bytes_max = 256;
    options.window_bytes = 1024;
    options.batch_interval_max = 0ns;
    lab bench(3, options);
    bench.connect(0, 1);
    bench.connect(1, 2);
    bench.settle();
    bench.hold(1, 2);
    bench.hold(2, 1);
    for (int i = 0; i < 20; ++i) {
        add(bench, 0, "flood", std::string(400, 'x') + std::to_string(i));
        bench.pass(1ms);
    }
    add(bench, 1, "basket", "tea");
    int rounds = 0;
    for (; rounds < 100 && !bench.set(2, "basket").contains("tea"); ++rounds) {
        add(bench, 0, "flood", std::string(400, 'y') + std::to_string(rounds));
        bench.pass(1ms);
        bench.let_through(1, 2, 2);
        bench.pass(1ms);
        bench.let_through(2, 1, 10);
    }
    BOOST_TEST(rounds < 10);
}

BOOST_AUTO_TEST_CASE(trap_lww_monotonic_clock) {
    // A node's new write gets a later timestamp than all writes that the node has seen, even if its wall clock is slow.
    lab bench(2);
    bench.objects(0).set_wall_time(50'000'000);
    bench.objects(1).set_wall_time(1'000'000);
    bench.connect(0, 1);
    const auto write = [&](std::size_t node, const std::string& what) {
        bench.objects(node).edit<text_register>(
            "name", [&](auto&& name) { name.set(what, bench.objects(node).stamp()); });
    };
    write(0, "first");
    const crdt::timestamp first = bench.objects(0).timestamps().last();
    bench.settle();
    BOOST_TEST((bench.objects(1).stamp() > first));
    write(1, "second");
    bench.settle();
    BOOST_TEST(*bench.objects(0).read<text_register>("name").value() == "second");
    // A write with a timestamp too far in the future is joined, but does not advance the clock.
    bench.objects(0).set_wall_time(5'000'000'000);
    write(0, "far");
    bench.settle();
    BOOST_TEST(*bench.objects(1).read<text_register>("name").value() == "far");
    BOOST_TEST(bench.machine(1).counters().stamps_refused > 0U);
    BOOST_TEST(bench.objects(1).stamp().wall_us < 100'000'000U);
}

BOOST_AUTO_TEST_CASE(batch_numbers_out_of_range_are_refused) {
    lab bench(2);
    bench.connect(0, 1);
    const codec::ack endless{.has = {{{7, 7}, ~std::uint64_t{0}}}};
    BOOST_TEST((bench.refusal(0, 1, codec::encode(endless)) == errc::protocol_violation));
}

BOOST_AUTO_TEST_CASE(a_concurrent_second_transfer_is_refused) {
    delta_options options = small_buffers();
    options.transfer_window_bytes = 1;
    lab bench(2, options);
    fill(bench, 0, 200);
    bench.connect(0, 1);
    bench.hold(0, 1);
    bench.pass(1ms);
    bench.let_through(0, 1, 2);
    bench.pass(1ms);
    BOOST_TEST((bench.refusal(1, 0, codec::encode(codec::transfer_request{77, {1, 1}, 0})) ==
                errc::protocol_violation));
}

BOOST_AUTO_TEST_CASE(a_batch_after_a_gap_is_refused_and_changes_nothing) {
    lab bench(2);
    bench.connect(0, 1);
    bench.settle();
    bench.hold(0, 1);
    add(bench, 0, "basket", "tea");
    bench.pass(10ms);
    add(bench, 0, "basket", "milk");
    bench.pass(10ms);
    const auto batches = bench.sent(0, 1, frame_kind::batch);
    BOOST_TEST_REQUIRE(batches.size() == 2U);
    BOOST_TEST((bench.refusal(0, 1, batches[1]) == errc::protocol_violation));
    BOOST_TEST(bench.set(1, "basket").empty());
    BOOST_TEST(bench.machine(1).joined().empty());
}

BOOST_AUTO_TEST_CASE(an_undecodable_delta_is_refused_and_does_not_create_an_object) {
    lab bench(2);
    bench.connect(0, 1);
    const std::vector<std::byte> garbage(20, std::byte{0xee});
    const auto key = std::as_bytes(std::span("key", 3));
    const codec::batch_head head{{1, 1}, 1, 1, {}};
    codec::entries_writer writer{codec::limits()};
    writer.add(lab_types().at<text_set>().id(), key, garbage);
    const codec::frame undecodable = writer.finish(head);
    BOOST_CHECK_THROW(bench.receive(0, 1, undecodable), std::system_error);
    BOOST_TEST(bench.objects(1).size() == 0U);
    BOOST_TEST(bench.machine(1).joined().empty());
}

BOOST_AUTO_TEST_CASE(session_frames_are_refused) {
    lab bench(2);
    bench.connect(0, 1);
    BOOST_TEST((bench.refusal(0, 1, codec::encode(codec::ping{1})) == errc::protocol_violation));
}

BOOST_AUTO_TEST_CASE(the_error_for_an_invalid_option_names_the_option) {
    const auto refuses = [](auto change, const std::string& field) {
        delta_options options;
        change(options);
        try {
            options.validate();
        } catch (const std::system_error& e) {
            return e.code() == errc::invalid_options && std::string(e.what()).contains(field);
        }
        return false;
    };
    BOOST_TEST(refuses([](auto& options) { options.buffer_bytes_max = 1; }, "buffer_bytes_max"));
    BOOST_TEST(refuses([](auto& options) { options.buffer_batches_max = 0; }, "buffer_batches_max"));
    BOOST_TEST(refuses([](auto& options) { options.window_bytes = 1; }, "window_bytes"));
    BOOST_TEST(refuses([](auto& options) { options.transfer_window_bytes = 0; }, "transfer_window_bytes"));
    BOOST_TEST(refuses([](auto& options) { options.batch_interval_min = -1ns; }, "batch_interval_min"));
    BOOST_TEST(refuses([](auto& options) { options.batch_interval_max = -1ns; }, "batch_interval_max"));
    BOOST_TEST(refuses([](auto& options) { options.batch_changes_max = 0; }, "batch_changes_max"));
    BOOST_TEST(refuses([](auto& options) { options.frames.key_bytes_max = options.frames.frame_bytes_max; },
                       "frames.key_bytes_max"));
    BOOST_TEST(refuses([](auto& options) { options.switch_delay = 0ns; }, "switch_delay"));
    BOOST_TEST(refuses([](auto& options) { options.acks.repeat_interval = 0ns; }, "repeat_interval"));
    BOOST_TEST(refuses([](auto& options) { options.stall_max = 0ns; }, "stall_max"));
    BOOST_TEST(refuses([](auto& options) { options.acks.nodes_max = 0; }, "nodes_max"));
    BOOST_TEST(refuses([](auto& options) { options.acks.origins_max = 0; }, "origins_max"));
    delta_options().validate();
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
