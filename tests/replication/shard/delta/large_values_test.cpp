// Large values are encoded, sent, hashed and freed in steps, and reach other nodes in the order of their batches.
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/crdt/strings.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include "lab.hpp"
#include "shard/delta/large_batch.hpp"
#include "shard/repair/state_index.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(large_values_test)

namespace {

using namespace std::chrono_literals;
using codec::frame_kind;
using picture = crdt::causal_register<crdt::shared_string>;

constexpr std::size_t picture_bytes = 3UL * 1024 * 1024;

const type_registry& picture_types() {
    static const type_registry made = [] {
        type_registry all;
        all.add<picture>("picture");
        all.add<text_set>("set");
        return all;
    }();
    return made;
}

delta_options narrow_window() {
    delta_options options;
    options.window_bytes = options.frames.frame_bytes_max;
    return options;
}

crdt::shared_string pixels(std::size_t seed) {
    std::string text;
    while (text.size() < picture_bytes) {
        text += std::to_string(seed++) + std::string(1000, '.');
    }
    return crdt::shared_string(text);
}

void paint(object_store& objects, const crdt::shared_string& value) {
    objects.edit<picture>("wall", [&](auto&& wall) { wall.set(value, {1, 0}); });
}

bool shows(object_store& objects, const crdt::shared_string& value) {
    const crdt::shared_string* const found = objects.read<picture>("wall").value();
    return found != nullptr && *found == value;
}

bool are_same(const codec::frame& a, const codec::frame& b) {
    return std::ranges::equal(a.bytes(), b.bytes());
}

/// Ticks node 0 and delivers its frames until node 1 shows `value`. Returns the most bytes sent in one tick.
std::size_t largest_step(lab& bench, const crdt::shared_string& value) {
    std::size_t largest = 0;
    for (int step = 0; step < 1000 && !shows(bench.objects(1), value); ++step) {
        const std::uint64_t before = bench.machine(0).counters().bytes_sent;
        bench.tick(0);
        largest = std::max<std::size_t>(largest, bench.machine(0).counters().bytes_sent - before);
        bench.let_through(0, 1, 1000);
        bench.tick(1);
        bench.let_through(1, 0, 1000);
    }
    BOOST_TEST(shows(bench.objects(1), value));
    return largest;
}

std::size_t step_max() {
    return delta_options().step_bytes + delta_options().filled_frame_bytes;
}

/// Returns the first large delta in the first batch of node 0, as `node` has logged it.
const crdt::byte_rope& first_delta(lab& bench, std::size_t node) {
    const logged_batch* const batch = bench.machine(node).log().find(bench.replica(0), 1);
    BOOST_TEST_REQUIRE((batch != nullptr && batch->large != nullptr));
    const auto is_delta = [](const batch_piece& each) {
        return std::holds_alternative<large_delta>(each);
    };
    return std::get<large_delta>(*std::ranges::find_if(batch->large->pieces(), is_delta)).delta();
}

/// Makes a group at node 0: small pictures, a picture of a few frames, and two large ones, of which "wall" is the last.
void paint_together(lab& bench, const crdt::shared_string& value) {
    const auto put = [&](const char* key, const crdt::shared_string& content) {
        bench.objects(0).edit<picture>(key, [&](auto&& index) { index.set(content, {1, 0}); });
    };
    put("ceiling", crdt::shared_string("white"));
    put("door", pixels(7));
    put("floor", crdt::shared_string(std::string(200'000, 'f')));
    put("stairs", crdt::shared_string("red"));
    put("wall", value);
    bench.objects(0).keep_together();
}

} // namespace

BOOST_AUTO_TEST_CASE(a_large_delta_knows_the_size_of_its_frames_without_encoding_them) {
    for (std::size_t total = 100; total < 450; ++total) {
        const std::size_t part = 128 + total % 11;
        large_delta delta(codec::batch_head{{1, 1}, 2, 2, {total % 2, 0}, 0}, 7, std::string(total % 9, 'k'),
                          crdt::byte_rope(crdt::shared_bytes(std::vector<std::byte>(total))), part);
        std::size_t bytes = 0;
        for (large_delta::cursor at; at.offset < total;) {
            const codec::frame next = delta.next_frame(at);
            bytes += next.bytes().size();
        }
        BOOST_TEST_REQUIRE(delta.bytes() == bytes);
    }
}

BOOST_AUTO_TEST_CASE(a_batch_is_closed_without_a_copy_and_sent_in_steps) {
    lab bench(2, {}, picture_types());
    bench.connect(0, 1);
    bench.settle();
    const crdt::shared_string value = pixels(0);
    paint(bench.objects(0), value);
    BOOST_TEST(bench.machine(0).close_batch(bench.now()) == 1U);
    BOOST_TEST(first_delta(bench, 0).base().size() < 100U);
    BOOST_TEST(bench.machine(0).log().bytes() > picture_bytes);
    BOOST_TEST(largest_step(bench, value) < step_max());
    // The receiver's object and its log share the buffer in which the parts were assembled.
    const std::string_view received = first_delta(bench, 1).base().text();
    const std::string_view stored = *bench.objects(1).read<picture>("wall").value();
    BOOST_TEST((stored.data() == received.data() + received.find("0...")));
}

BOOST_AUTO_TEST_CASE(encoding_in_steps_and_forwarding_give_the_same_frames_as_encoding_in_one_step) {
    delta_options at_once;
    at_once.step_bytes = 2 * picture_bytes;
    lab reference(2, at_once, picture_types());
    lab line(3, {}, picture_types());
    line.connect(1, 2);
    for (lab* const bench : {&reference, &line}) {
        bench->connect(0, 1);
        paint(bench->objects(0), pixels(0));
        bench->settle();
    }
    const std::vector<codec::frame> expected = reference.sent(0, 1, frame_kind::batch_part);
    BOOST_TEST(expected.size() > 20U);
    BOOST_TEST(std::ranges::equal(line.sent(0, 1, frame_kind::batch_part), expected, are_same));
    BOOST_TEST(std::ranges::equal(line.sent(1, 2, frame_kind::batch_part), expected, are_same));
}

BOOST_AUTO_TEST_CASE(a_group_with_large_values_is_sent_in_steps_and_joined_in_one_without_a_copy) {
    delta_options options = narrow_window();
    options.buffer_bytes_kept = options.buffer_bytes_max; // the logs are examined after the acks
    lab bench(2, options, picture_types());
    bench.connect(0, 1);
    bench.settle();
    const crdt::shared_string value = pixels(0);
    paint_together(bench, value);
    bench.hold(0, 1);
    bench.pass(1ms);
    bench.let_through(0, 1, 1000);
    BOOST_TEST(bench.sent(0, 1, frame_kind::batch).size() == 1U);
    BOOST_TEST(bench.objects(1).size() == 0U);
    BOOST_TEST(largest_step(bench, value) < step_max());
    BOOST_TEST(bench.objects(1).size() == 5U);
    BOOST_TEST(first_delta(bench, 0).base().size() < 100U);
    const std::string_view received = first_delta(bench, 1).base().text();
    const std::string_view stored = *bench.objects(1).read<picture>("door").value();
    BOOST_TEST((stored.data() == received.data() + received.find("7...")));
}

BOOST_AUTO_TEST_CASE(
    a_group_has_the_same_frames_whether_it_is_encoded_in_steps_forwarded_or_encoded_at_once) {
    delta_options at_once;
    at_once.step_bytes = 2 * picture_bytes;
    lab reference(2, at_once, picture_types());
    lab line(3, {}, picture_types());
    line.connect(1, 2);
    for (lab* const bench : {&reference, &line}) {
        bench->connect(0, 1);
        paint_together(*bench, pixels(0));
        bench->settle();
    }
    for (const frame_kind kind : {frame_kind::batch, frame_kind::batch_part}) {
        const std::vector<codec::frame> expected = reference.sent(0, 1, kind);
        BOOST_TEST(expected.size() >= 2U);
        BOOST_TEST(std::ranges::equal(line.sent(0, 1, kind), expected, are_same));
        BOOST_TEST(std::ranges::equal(line.sent(1, 2, kind), expected, are_same));
    }
    BOOST_TEST(shows(line.objects(2), pixels(0)));
    BOOST_TEST(line.machine(1).log().bytes() == reference.machine(1).log().bytes());
}

BOOST_AUTO_TEST_CASE(a_large_group_with_a_damaged_frame_is_replaced_by_a_state_transfer) {
    lab bench(2, {}, picture_types());
    paint_together(bench, pixels(0));
    bench.pass(10ms);
    const batch_piece& first = bench.machine(0).log().find(bench.replica(0), 1)->large->pieces().front();
    const_cast<std::byte&>(std::get<codec::frame>(first).payload().back()) ^= std::byte{1};
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(bench.sent(0, 1, frame_kind::batch).empty());
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(bench.objects(1).size() == 5U);
    BOOST_TEST(bench.machine(1).counters().transfers_joined == 1U);
}

BOOST_AUTO_TEST_CASE(an_old_large_group_is_checked_before_any_part_of_it_is_sent) {
    lab bench(2, {}, picture_types());
    paint_together(bench, pixels(0));
    bench.settle();
    bench.pass(2s);
    const batch_piece& first = bench.machine(0).log().find(bench.replica(0), 1)->large->pieces().front();
    const_cast<std::byte&>(std::get<codec::frame>(first).payload().front()) ^= std::byte{0xff};
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(bench.failures().empty());
    BOOST_TEST(bench.objects(1).size() == 5U);
}

BOOST_AUTO_TEST_CASE(later_batches_and_the_request_for_a_report_wait_for_the_last_part) {
    lab bench(2, narrow_window(), picture_types());
    bench.connect(0, 1);
    bench.settle();
    bench.hold(1, 0);
    paint(bench.objects(0), pixels(0));
    bench.pass(10ms);
    add(bench, 0, "basket", "tea");
    bench.machine(0).request_acks();
    bench.pass(100ms);
    BOOST_TEST(bench.sent(0, 1, frame_kind::batch_part).size() == 8U); // one window
    BOOST_TEST(bench.sent(0, 1, frame_kind::batch).empty());
    BOOST_TEST(bench.sent(0, 1, frame_kind::ack_request).empty());
    BOOST_TEST(bench.holders(0, 1) == 0U);
    bench.hold(1, 0, false);
    bench.pass(1ms);
    BOOST_TEST(shows(bench.objects(1), pixels(0)));
    BOOST_TEST(bench.holders(0, 2) == 1U);
}

BOOST_AUTO_TEST_CASE(all_parts_are_sent_even_if_the_peer_gets_the_batch_elsewhere_meanwhile) {
    lab bench(3, narrow_window(), picture_types());
    bench.connect_all();
    bench.settle();
    bench.hold(0, 2);
    paint(bench.objects(0), pixels(0));
    bench.settle();
    BOOST_TEST(shows(bench.objects(2), pixels(0)));
    bench.disconnect(1, 2);
    add(bench, 0, "basket", "tea");
    bench.hold(0, 2, false);
    bench.settle();
    BOOST_TEST(bench.set(2, "basket").contains("tea"));
    BOOST_TEST(bench.failures().empty());
}

BOOST_AUTO_TEST_CASE(a_value_that_was_damaged_in_memory_is_not_delivered_in_a_batch) {
    lab bench(2, {}, picture_types());
    const crdt::shared_string damaged = pixels(0);
    paint(bench.objects(0), damaged);
    bench.settle();
    paint(bench.objects(0), pixels(1));
    const_cast<char&>(std::string_view(damaged)[picture_bytes / 2]) ^= 1;
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(bench.failures().size() == 1U);
    BOOST_TEST(bench.objects(1).size() == 0U);
    bench.connect(0, 1);
    bench.settle();
    BOOST_TEST(shows(bench.objects(1), pixels(1)));
    BOOST_TEST(bench.machine(1).counters().transfers_joined == 1U);
}

BOOST_AUTO_TEST_CASE(a_state_transfer_is_sent_in_steps_and_an_overwritten_value_is_freed) {
    delta_options options;
    options.buffer_batches_max = 1;
    lab bench(2, options, picture_types());
    const crdt::shared_string value = pixels(0);
    paint(bench.objects(0), value);
    bench.settle();
    add(bench, 0, "basket", "tea");
    bench.settle();
    bench.connect(0, 1);
    BOOST_TEST(largest_step(bench, value) < step_max());
    bench.settle();
    BOOST_TEST(bench.machine(1).counters().transfers_joined == 1U);
    paint(bench.objects(1), crdt::shared_string("white"));
    // Its memory is kept for reuse for a second at most.
    const crdt::buffer_allocator& buffers = bench.machine(1).buffers();
    bench.tick(1);
    BOOST_TEST(buffers.spare_bytes() > picture_bytes);
    bench.pass(1001ms);
    BOOST_TEST(buffers.bytes() + buffers.spare_bytes() == 0U);
}

BOOST_AUTO_TEST_CASE(a_value_is_hashed_in_steps_even_if_it_changes_meanwhile) {
    constexpr std::size_t step = 64UL * 1024;
    object_store objects(picture_types(), {1, 1});
    state_index index(objects, {});
    paint(objects, pixels(0));
    BOOST_TEST(!index.update(step));
    paint(objects, pixels(1));
    std::size_t steps = 1;
    for (bool is_done = false; !is_done; ++steps) {
        const std::uint64_t before = index.work();
        is_done = index.update(step);
        BOOST_TEST_REQUIRE(index.work() - before <= step + 1024);
    }
    BOOST_TEST(steps > 2 * picture_bytes / step);
    BOOST_TEST(!index.is_corrupt(0));

    // On another node, the type "picture" holds a std::string. That node gets the same hash in a single step.
    type_registry plain_types;
    plain_types.add<text_register>("picture");
    plain_types.add<text_set>("set");
    object_store plain(plain_types, {2, 1});
    crdt::byte_writer state;
    const std::uint64_t type = objects.write_state(objects.at(0), state);
    plain.join_state(type, "wall", state.bytes());
    state_index reference(plain, {});
    BOOST_TEST(reference.update());
    BOOST_TEST((index.summary() == reference.summary()));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
