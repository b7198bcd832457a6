// The rules by which a watermark stands for dropped tombstones. tests/models/watermarks.py has their names.
#include "part_lab.hpp"
#include "shard/delta/batch_frames.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(watermarks_test)

namespace {

using namespace std::chrono_literals;

/// Nodes whose logs keep two batches, and whose transfers have one frame in flight.
struct forgetful_lab : lab {
    explicit forgetful_lab(std::size_t nodes) : lab(nodes, stepwise()) {}

    [[nodiscard]] static delta_options stepwise() {
        delta_options options = small_buffers();
        options.transfer_window_bytes = 1;
        return options;
    }

    void put(std::size_t node, const std::string& key, const std::string& element) {
        add(*this, node, key, element);
        machine(node).close_batch(now());
    }

    void take(std::size_t node, const std::string& key, const std::string& element) {
        set(node, key, [&](auto&& elements) { elements.remove(element); });
    }

    /// Links two nodes until they are equal.
    void exchange(std::size_t a, std::size_t b) {
        connect(a, b);
        settle();
        disconnect(a, b);
    }

    /// Drops all tombstones of a node, and the batches that have made them.
    void forget(std::size_t node) {
        flush_buffer(*this, node);
        replicator& own = machine(node);
        BOOST_TEST_REQUIRE((own.may_forget() && own.is_covered()));
        own.raise_watermark({own.joined(), own.joined_dots()});
        for (std::size_t index = 0; index < objects(node).indices(); ++index) {
            if (objects(node).table().find_at(index) != nullptr) {
                objects(node).forget(index, own.mark().dots);
            }
        }
    }

    /// Links two nodes, and delivers the frames of the first one singly until the condition holds.
    void feed_until(std::size_t from, std::size_t to, const std::function<bool()>& holds) {
        connect(from, to);
        hold(from, to);
        for (int left = 5000; left > 0 && !holds(); --left) {
            pass(100us);
            let_through(from, to, 1);
            tick(to);
        }
        BOOST_TEST_REQUIRE(holds());
    }

    /// Node 1 adds two elements. Node 0 removes "tea" and forgets that, and its transfer to node 2 breaks off.
    void break_transfer() {
        put(1, "shelf", "tea");
        put(1, "shelf", "salt");
        exchange(0, 1);
        take(0, "shelf", "tea");
        fill(*this, 0, 100);
        forget(0);
        feed_until(0, 2, [this] { return set(2, "shelf").contains("salt"); });
        BOOST_TEST_REQUIRE(machine(2).is_receiving_transfer());
        disconnect(0, 2);
    }

    [[nodiscard]] std::uint64_t objects_sent(std::size_t from, std::size_t to) {
        const std::vector<codec::frame> ends = sent(from, to, codec::frame_kind::transfer_end);
        BOOST_TEST_REQUIRE(!ends.empty());
        return codec::decode<codec::transfer_end>(ends.back(), {}).objects;
    }
};

/// Returns the field `last_dot` of each frame in the node's log.
std::vector<std::uint64_t> announced_dots(const part_lab& node) {
    std::vector<std::uint64_t> all;
    for (const logged_batch& batch : node.joined.log.by_origin().at(node.objects.self())) {
        for (const codec::frame& each : batch.frames) {
            all.push_back(head_of(each, {}).last_dot);
        }
    }
    return all;
}

} // namespace

BOOST_AUTO_TEST_CASE(only_the_last_batch_of_a_close_announces_its_dots) {
    delta_options options;
    options.frames = small_buffers().frames;
    for (const bool is_atomic : {false, true}) {
        for (const std::size_t last_bytes : {500U, 1500U}) {
            part_lab node(options);
            node.add("a", std::string(500, 'x'));
            node.add("b", std::string(last_bytes, 'x'));
            if (is_atomic) {
                node.objects.keep_together();
            }
            BOOST_TEST(node.close() == 2U);
            const std::vector<std::uint64_t> announced = announced_dots(node);
            BOOST_TEST(announced.front() == (is_atomic ? 1U : 0U));
            BOOST_TEST(announced.back() == 1U);
            BOOST_TEST(node.joined.dots.at(node.objects.self()) == 1U);
        }
    }
}

BOOST_AUTO_TEST_CASE(joined_dots_rise_with_batches_and_with_transfers) {
    forgetful_lab bench(3);
    bench.put(0, "shelf", "tea");
    bench.exchange(0, 1);
    BOOST_TEST(bench.machine(1).joined_dots().at(bench.replica(0)) == 1U);
    flush_buffer(bench, 0);
    bench.exchange(0, 2);
    BOOST_TEST(bench.machine(2).counters().transfers_joined == 1U);
    BOOST_TEST(bench.machine(2).joined_dots().at(bench.replica(0)) == 5U);
}

BOOST_AUTO_TEST_CASE(the_dots_of_a_restored_backup_are_joined_with_a_batch) {
    forgetful_lab bench(2);
    crdt::dot_vector saved;
    saved.advance({9, 7}, crdt::dot_vector::closed);
    bench.machine(0).announce_restored(bench.now(), saved);
    bench.exchange(0, 1);
    BOOST_TEST(bench.machine(1).counters().transfers_joined == 0U);
    BOOST_TEST(bench.machine(1).joined_dots().is_closed({9, 6}));
}

BOOST_AUTO_TEST_CASE(two_nodes_that_have_both_forgotten_keep_all_removals_and_all_writes) {
    forgetful_lab bench(2);
    for (const char* const key : {"first", "second", "shared", "unchanged"}) {
        bench.put(0, key, "tea");
    }
    bench.put(0, "shared", "salt");
    bench.exchange(0, 1);
    bench.take(0, "first", "tea");
    bench.take(0, "shared", "tea");
    bench.put(0, "shared", "rice");
    bench.take(1, "second", "tea");
    bench.take(1, "shared", "salt");
    bench.put(1, "first", "milk");
    bench.forget(0);
    bench.forget(1);
    bench.exchange(0, 1);
    for (const std::size_t node : {0U, 1U}) {
        BOOST_TEST((bench.set(node, "first").size() == 1 && bench.set(node, "first").contains("milk")));
        BOOST_TEST(bench.set(node, "second").empty());
        BOOST_TEST((bench.set(node, "shared").size() == 1 && bench.set(node, "shared").contains("rice")));
        BOOST_TEST(bench.set(node, "unchanged").contains("tea"));
        BOOST_TEST(bench.machine(node).is_covered());
    }
    BOOST_TEST((bench.machine(0).mark() == bench.machine(1).mark()));
}

BOOST_AUTO_TEST_CASE(a_sender_that_lacks_the_watermark_creates_no_dots_under_it) {
    forgetful_lab bench(2);
    bench.put(0, "shelf", "tea");
    bench.exchange(0, 1);
    bench.take(0, "shelf", "tea");
    bench.forget(0);
    bench.put(1, "shelf", "salt");
    flush_buffer(bench, 1);
    bench.feed_until(1, 0, [&] { return bench.set(0, "shelf").contains("salt"); });
    BOOST_TEST(!bench.set(0, "shelf").contains("tea"));
}

BOOST_AUTO_TEST_CASE(a_peer_that_has_the_watermark_gets_only_what_differs) {
    forgetful_lab bench(2);
    fill(bench, 0, 100);
    bench.forget(0);
    bench.exchange(0, 1);
    BOOST_TEST(bench.objects_sent(0, 1) == 101U);
    flush_buffer(bench, 0);
    bench.exchange(0, 1);
    BOOST_TEST(bench.objects_sent(0, 1) == 1U);
    BOOST_TEST(bench.objects(1).size() == 101U);
}

BOOST_AUTO_TEST_CASE(a_published_object_creates_no_dots_under_the_watermark) {
    forgetful_lab bench(2);
    bench.put(0, "shelf", "tea");
    bench.exchange(0, 1);
    bench.take(0, "shelf", "tea");
    bench.forget(0);
    bench.objects(1).publish(0, bench.objects(1).at(0));
    bench.feed_until(1, 0, [&] { return bench.machine(0).joined().at(bench.replica(1)) == 1; });
    BOOST_TEST(bench.machine(0).counters().transfers_joined == 0U);
    BOOST_TEST(bench.set(0, "shelf").empty());
}

BOOST_AUTO_TEST_CASE(a_published_object_has_the_tombstones_that_its_node_has_forgotten) {
    part_lab node;
    node.add("shelf", "tea");
    text_set elsewhere = node.objects.read<text_set>("shelf");
    node.objects.edit<text_set>("shelf", [](auto&& set) { set.remove("tea"); });
    node.close();
    node.context.marks.raise({node.joined.vector.entries(), node.joined.dots});
    BOOST_TEST_REQUIRE(node.objects.forget(0, node.joined.dots));
    node.add("shelf", "salt");
    node.close();
    text_set with_state = elsewhere;
    with_state.join(node.objects.read<text_set>("shelf"));
    BOOST_TEST_REQUIRE(with_state.contains("tea"));

    node.context.marks.publish(0);
    crdt::byte_writer published;
    node.objects.write_pending(node.objects.at(0), published);
    elsewhere.join(crdt::decode<text_set>(published.bytes()));
    BOOST_TEST((elsewhere.contains("salt") && !elsewhere.contains("tea")));
}

BOOST_AUTO_TEST_CASE(objects_keep_the_watermark_of_a_broken_transfer) {
    forgetful_lab bench(3);
    bench.break_transfer();
    bench.exchange(1, 2);
    BOOST_TEST(bench.machine(2).joined().at(bench.replica(1)) == 2U);
    BOOST_TEST(!bench.set(2, "shelf").contains("tea"));
    BOOST_TEST(!bench.machine(2).may_forget());
}

BOOST_AUTO_TEST_CASE(a_kept_watermark_is_published_as_tombstones_if_its_batches_never_come) {
    forgetful_lab bench(3);
    bench.break_transfer();
    bench.pass(4 * delta_options().stall_max);
    BOOST_TEST((bench.machine(2).may_forget() && bench.machine(2).is_covered()));
    bench.exchange(1, 2);
    for (const std::size_t node : {1U, 2U}) {
        BOOST_TEST((bench.set(node, "shelf").size() == 1 && bench.set(node, "shelf").contains("salt")));
    }
}

BOOST_AUTO_TEST_CASE(a_complete_transfer_resumes_only_under_the_same_watermark) {
    for (const bool forgets_more : {false, true}) {
        forgetful_lab bench(2);
        fill(bench, 0, 100);
        bench.forget(0);
        bench.feed_until(0, 1, [&] { return bench.objects(1).size() > 60; });
        bench.disconnect(0, 1);
        if (forgets_more) {
            bench.take(0, "basket 0", "tea");
            bench.forget(0);
        }
        bench.exchange(0, 1);
        BOOST_TEST((bench.objects_sent(0, 1) == bench.objects(0).size()) == forgets_more);
        BOOST_TEST(bench.set(1, "basket 0").empty() == forgets_more);
        BOOST_TEST(bench.set(1, "basket 1").contains("tea"));
    }
}

BOOST_AUTO_TEST_CASE(the_sweep_takes_several_turns_in_which_writes_are_taken) {
    forgetful_lab bench(2);
    fill(bench, 0, 2000);
    bench.exchange(0, 1);
    for (int i = 0; i < 2000; ++i) {
        bench.take(0, "basket " + std::to_string(i), "tea");
    }
    bench.forget(0);
    bench.feed_until(0, 1, [&] { return bench.set(1, "basket 0").empty(); });
    BOOST_TEST(bench.set(1, "basket 1999").contains("tea"));
    bench.put(1, "basket 1999", "salt");
    bench.hold(0, 1, false);
    bench.settle();
    for (const std::size_t node : {0U, 1U}) {
        BOOST_TEST(bench.set(node, "basket 1999").size() == 1U);
        BOOST_TEST(bench.set(node, "basket 1999").contains("salt"));
    }
}

BOOST_AUTO_TEST_CASE(the_sweep_includes_an_object_that_appears_behind_it) {
    part_lab node;
    watermarks& marks = node.context.marks;
    watermark theirs;
    theirs.batches.advance({3, 1}, 1);
    theirs.dots.advance({3, 1}, 1);
    marks.begin_transfer({2, 1}, theirs, false);
    marks.begin_sweep({});
    BOOST_TEST(marks.sweep_some());
    batch_joiner joiner(node.objects, node.options.frames, node.context.buffers, {});
    joiner.apply(marks, {});
    joiner.join(batch_of(3, 1, "shelf"));
    BOOST_TEST(joiner.changed().size() == 1U);
    BOOST_TEST(!node.has("shelf", "tea"));
}

BOOST_AUTO_TEST_CASE(an_object_that_the_sender_omits_is_not_swept) {
    forgetful_lab bench(2);
    bench.put(0, "damaged", "tea");
    bench.put(0, "removed", "tea");
    bench.exchange(0, 1);
    bench.take(0, "removed", "tea");
    bench.forget(0);
    bench.machine(0).set_corruption_check(
        {{}, [](const stored_object& each) { return each.key() == "damaged"; }});
    bench.exchange(0, 1);
    BOOST_TEST(bench.set(1, "damaged").contains("tea"));
    BOOST_TEST(bench.set(1, "removed").empty());
}

BOOST_AUTO_TEST_CASE(a_watermark_applies_to_all_slices_together) {
    forgetful_lab bench(2);
    for (int i = 0; i < 10'000; ++i) {
        add(bench, 0, "large", std::to_string(i));
    }
    bench.exchange(0, 1);
    bench.take(0, "large", "5000");
    bench.forget(0);
    bench.exchange(0, 1);
    BOOST_TEST(bench.set(1, "large").size() == 9999U);
    BOOST_TEST(!bench.set(1, "large").contains("5000"));
}

BOOST_AUTO_TEST_CASE(vectors_that_exceed_a_frame_come_in_pages) {
    forgetful_lab bench(3);
    for (int life = 0; life < 30; ++life) {
        bench.put(2, "shelf", std::to_string(life));
        bench.exchange(0, 2);
        bench.restart(2);
    }
    bench.forget(0);
    bench.exchange(0, 1);
    BOOST_TEST(bench.sent(0, 1, codec::frame_kind::transfer_begin).size() > 4U);
    BOOST_TEST(bench.machine(1).counters().transfers_joined == 1U);
    BOOST_TEST((bench.machine(1).mark() == bench.machine(0).mark()));
    BOOST_TEST((bench.machine(1).joined_dots() == bench.machine(0).joined_dots()));
}

BOOST_AUTO_TEST_CASE(a_watermark_of_unreported_batches_removes_nothing) {
    forgetful_lab bench(2);
    bench.put(0, "shelf", "tea");
    bench.connect(0, 1);
    bench.settle();
    bench.hold(1, 0);
    const std::vector<codec::vector_entry> claimed{{to_wire(bench.replica(0)), 5}};
    bench.receive(0, 1, codec::encode(codec::behind{claimed}));
    bench.pass(1ms);
    bench.receive(0, 1,
                  codec::encode(codec::transfer_begin{.transfer = 1,
                                                      .dots = claimed,
                                                      .mark_batches = claimed,
                                                      .mark_dots = claimed,
                                                      .is_complete = true}));
    bench.receive(0, 1, codec::encode(codec::transfer_end{.transfer = 1}));
    BOOST_TEST(bench.set(1, "shelf").contains("tea"));
    BOOST_TEST((bench.machine(1).may_forget() && bench.machine(1).mark().batches.empty()));
}

BOOST_AUTO_TEST_CASE(no_object_is_settled_with_a_peer_that_lacks_the_watermark) {
    forgetful_lab bench(2);
    bench.put(0, "shelf", "tea");
    bench.exchange(0, 1);
    const change_history& history = bench.machine(0).history();
    bench.connect(0, 1);
    bench.settle();
    const known_peer* const peer = bench.machine(0).others().peers().find(bench.replica(1));
    BOOST_TEST(history.last_change_at(peer) > 0U);
    bench.forget(0);
    BOOST_TEST(!history.has_watermark(peer));
    BOOST_TEST(history.last_change_at(peer) == 0U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
