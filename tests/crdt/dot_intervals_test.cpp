#include <phoenix/crdt/detail/dot_intervals.hpp>

#include "test_memory.hpp"

#include <boost/test/unit_test.hpp>

#include <cstddef>
#include <cstdint>

namespace phoenix::crdt {
BOOST_AUTO_TEST_SUITE(dot_intervals_test)

namespace {

constexpr std::uint64_t highest = 7;

/// Returns the counters whose bits are set; the lowest bit stands for counter 1. Inserts them out of order.
detail::dot_intervals counters_of(unsigned bits) {
    detail::dot_intervals made;
    for (const std::uint64_t counter : {4, 7, 1, 5, 2, 6, 3}) {
        if ((bits >> (counter - 1) & 1) != 0) {
            made.insert(counter);
        }
    }
    return made;
}

unsigned bits_of(const detail::dot_intervals& counters) {
    unsigned bits = 0;
    for (std::uint64_t counter = 1; counter <= highest + 1; ++counter) {
        bits |= counters.contains(counter) ? 1U << (counter - 1) : 0;
    }
    return bits;
}

} // namespace

BOOST_AUTO_TEST_CASE(the_join_of_any_two_small_sets_is_their_union_and_needs_only_the_reserved_memory) {
    for (unsigned mine = 0; mine < 1U << highest; ++mine) {
        for (unsigned theirs = 0; theirs < 1U << highest; ++theirs) {
            detail::dot_intervals joined = counters_of(mine);
            const detail::dot_intervals other = counters_of(theirs);
            joined.make_room(other);
            const std::size_t before = testing::allocations();
            joined.join(other);
            const bool has_allocated = testing::allocations() != before;
            const bool is_union = bits_of(joined) == (mine | theirs) && joined == counters_of(mine | theirs);
            BOOST_TEST_REQUIRE((is_union && !has_allocated), "sets " << mine << " and " << theirs);
        }
    }
}

BOOST_AUTO_TEST_CASE(joining_a_delta_that_replaces_scattered_dots_needs_no_memory) {
    detail::dot_intervals state;
    state.insert({1, 100});
    detail::dot_intervals delta;
    delta.insert(7);
    delta.insert(42);
    delta.insert({101, 102});
    const std::size_t before = testing::allocations();
    state.make_room(delta);
    state.join(delta);
    const std::size_t after = testing::allocations();
    BOOST_TEST(after == before);
    BOOST_TEST(state.floor() == 102U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
