// Large strings are shared by states, deltas and encodings, and their memory is taken and freed in steps.
#include <phoenix/crdt/detail/buffer_builder.hpp>
#include <phoenix/crdt/detail/keyed_hash.hpp>
#include <phoenix/crdt/register.hpp>
#include <phoenix/crdt/strings.hpp>

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(shared_string_test)

namespace {

using strings = std::vector<shared_string>;

/// Returns a text of consecutive numbers, so that a comparison detects any misplaced part.
std::string text_of(std::size_t size, std::size_t seed = 0) {
    std::string text;
    while (text.size() < size) {
        text += std::to_string(seed++) + " ";
    }
    return text.substr(0, size);
}

const char* address_of(const shared_string& text) {
    return std::string_view(text).data();
}

std::vector<std::byte> flat(const byte_rope& rope, std::size_t step) {
    std::vector<std::byte> all;
    std::vector<std::byte> scratch;
    while (all.size() < rope.size()) {
        const auto next = rope.read(all.size(), std::min(step, rope.size() - all.size()), scratch);
        all.insert(all.end(), next.begin(), next.end());
    }
    return all;
}

strings mixed() {
    return {shared_string(text_of(large_value_bytes)), shared_string(text_of(large_value_bytes + 1, 7)),
            shared_string("tea"), shared_string(text_of(large_value_bytes, 9))};
}

shared_bytes build(buffer_allocator& from, std::size_t size) {
    buffer_builder made(size, &from);
    made.append(std::vector(size, std::byte{7}));
    return made.finish();
}

} // namespace

BOOST_AUTO_TEST_CASE(a_shared_string_has_the_size_and_the_encoding_of_a_standard_string) {
    static_assert(sizeof(shared_string) == 32);
    for (const std::size_t size : {0UL, 23UL, 24UL, large_value_bytes - 1, large_value_bytes}) {
        const std::string text = text_of(size);
        BOOST_TEST((encode(shared_string(text)) == encode(text)));
        BOOST_TEST((decode<shared_string>(encode(text)) == text));
        BOOST_TEST((shared_string(text).shared() != nullptr) == (size == large_value_bytes));
    }
}

BOOST_AUTO_TEST_CASE(a_register_shares_its_value_with_its_delta_and_with_a_joined_copy) {
    const shared_string value(text_of(large_value_bytes));
    causal_register<shared_string> mine;
    causal_register<shared_string> theirs;
    theirs.join(mine.set({1, 1}, value, {5, 0}));
    BOOST_TEST((address_of(*mine.value()) == address_of(value)));
    BOOST_TEST((address_of(*theirs.value()) == address_of(value)));
}

BOOST_AUTO_TEST_CASE(a_rope_has_the_bytes_of_the_ordinary_encoding_without_copying_large_strings) {
    const strings values = mixed();
    byte_writer out(large_strings::shared);
    out.write_string("earlier");
    encode(out, values);
    const byte_rope rope = out.split_off(8);
    BOOST_TEST(out.size() == 8U);
    BOOST_TEST(rope.base().size() < 32U);
    for (const std::size_t step : {4099UL, large_value_bytes + 5, rope.size()}) {
        BOOST_TEST((flat(rope, step) == encode(values)));
    }
    const auto back = decode<strings>(rope);
    BOOST_TEST_REQUIRE((back == values));
    BOOST_TEST((address_of(back[1]) == address_of(values[1])));
}

BOOST_AUTO_TEST_CASE(a_writer_with_shared_strings_can_be_truncated_and_flattened) {
    byte_writer out(large_strings::shared);
    encode(out, mixed());
    const std::size_t first = out.size();
    encode(out, mixed());
    out.truncate(first);
    BOOST_TEST(!out.is_flat());
    out.flatten();
    BOOST_TEST((out.take() == encode(mixed())));
}

BOOST_AUTO_TEST_CASE(decoding_copies_a_string_that_is_a_small_part_of_the_input_and_shares_a_larger_one) {
    const strings values{shared_string(text_of(large_value_bytes)),
                         shared_string(text_of(8 * large_value_bytes))};
    const byte_rope received{shared_bytes(encode(values))};
    const auto back = decode<strings>(received);
    BOOST_TEST_REQUIRE((back == values));
    const std::string_view all = received.base().text();
    BOOST_TEST((address_of(back[0]) != all.data() + all.find("0 1 2")));
    BOOST_TEST((address_of(back[1]) == all.data() + all.size() - 8 * large_value_bytes));
}

BOOST_AUTO_TEST_CASE(a_hash_in_parts_equals_the_hash_of_the_whole) {
    const keyed_hash hash(7);
    for (const std::size_t size : {0, 200, 100'000}) {
        const std::string text = text_of(size);
        keyed_hash::stream parts(hash);
        for (std::size_t at = 0; at < size; at += 77) {
            parts.add(std::as_bytes(std::span(std::string_view(text).substr(at, 77))));
        }
        BOOST_TEST((parts.result() == hash(std::as_bytes(std::span(text)))));
    }
}

BOOST_AUTO_TEST_CASE(a_buffer_is_released_in_steps_after_its_last_owner_has_gone) {
    constexpr std::size_t step = buffer_allocator::step_bytes;
    buffer_allocator buffers;
    shared_bytes whole = build(buffers, 3 * step);
    shared_bytes part = whole.slice(whole.bytes().last(10));
    whole = {};
    BOOST_TEST(!buffers.release_some());
    BOOST_TEST((part.bytes().back() == std::byte{7}));
    part = {};
    BOOST_TEST(buffers.bytes() == 3 * step);
    BOOST_TEST(buffers.release_some());
    BOOST_TEST(buffers.bytes() == 2 * step);
    // Filling a new buffer releases the same amount of unused memory, so the total stays the same.
    whole = build(buffers, step);
    BOOST_TEST(buffers.bytes() == 2 * step);
    BOOST_TEST(!buffers.release_some());
    BOOST_TEST(buffers.bytes() == step);
}

BOOST_AUTO_TEST_CASE(a_builder_takes_memory_only_for_bytes_that_arrive_and_may_outlive_its_allocator) {
    shared_bytes kept;
    {
        buffer_allocator buffers;
        buffer_builder abandoned(1UL << 30, &buffers);
        abandoned.append(std::vector(100, std::byte{1}));
        BOOST_TEST(buffers.bytes() == 100U);
        abandoned = {};
        kept = build(buffers, 5000);
        BOOST_TEST(buffers.bytes() == 5000U);
    }
    BOOST_TEST(kept.text() == std::string(5000, 7));
}

BOOST_AUTO_TEST_CASE(the_pages_of_a_buffer_are_reused_for_one_of_a_similar_size) {
    constexpr std::size_t step = buffer_allocator::step_bytes;
    buffer_allocator buffers(4 * step);
    static_cast<void>(build(buffers, 3 * step));
    BOOST_TEST(!buffers.release_some());
    BOOST_TEST(buffers.bytes() == 0U);
    BOOST_TEST(buffers.spare_bytes() == 3 * step);
    // A much smaller buffer gets new pages.
    const shared_bytes small = build(buffers, step);
    BOOST_TEST(buffers.spare_bytes() == 3 * step);
    for (const std::size_t size : {3 * step, 4 * step - 1, 3 * step + 5}) {
        const std::string text = text_of(size, size);
        buffer_builder reused(size, &buffers);
        BOOST_TEST(reused.bytes().empty());
        reused.append(std::as_bytes(std::span(text)));
        BOOST_TEST(buffers.spare_bytes() == 0U);
        BOOST_TEST(buffers.bytes() == step + size);
        BOOST_TEST((reused.finish().text() == text));
    }
}

BOOST_AUTO_TEST_CASE(spare_memory_is_bounded_even_if_builders_never_fill_it) {
    constexpr std::size_t step = buffer_allocator::step_bytes;
    buffer_allocator buffers(2 * step);
    std::vector<buffer_builder> stalled;
    for (int each = 0; each < 4; ++each) {
        static_cast<void>(build(buffers, step));
        stalled.emplace_back(step, &buffers);
    }
    BOOST_TEST(!buffers.release_some());
    BOOST_TEST(buffers.bytes() == 0U);
    BOOST_TEST(buffers.spare_bytes() == 2 * step);
    stalled.clear();
    buffers.give_up_spares();
    BOOST_TEST(buffers.spare_bytes() == 0U);
    BOOST_TEST(buffers.bytes() == 2 * step);
    BOOST_TEST(!buffers.release_some(3 * step));
    BOOST_TEST(buffers.bytes() == 0U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
