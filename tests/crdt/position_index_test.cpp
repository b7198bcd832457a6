#include <phoenix/crdt/detail/key_hash.hpp>
#include <phoenix/crdt/detail/position_index.hpp>
#include <phoenix/crdt/laws.hpp>

#include "laws_hold.hpp"

#include <boost/test/unit_test.hpp>

#include <cstddef>
#include <cstdint>
#include <vector>

namespace phoenix::crdt {
BOOST_AUTO_TEST_SUITE(position_index_test)

namespace {

using detail::hash_group;

template <class Hash>
bool finds(const detail::position_index& index, Hash&& hash, std::uint32_t position) {
    return index.find(hash(position), [&](std::uint32_t each) { return each == position; }) == position;
}

/// Inserts and erases random places. The range from which they are drawn grows slowly.
template <class Hash>
void finds_exactly_the_inserted_places(Hash&& hash) {
    const std::uint64_t seed = testing::random_seed();
    laws::random_source random(seed);
    detail::position_index index(0);
    std::vector<bool> expected;
    for (int step = 0; step < 10'000; ++step) {
        // 400 places fill 40 groups to the highest load.
        if (step % 10 == 0 && expected.size() < 400) {
            expected.push_back(false);
        }
        const auto position = static_cast<std::uint32_t>(random.below(expected.size()));
        if (!expected[position]) {
            index.make_room(hash(position), position);
            index.insert(hash(position), position);
            expected[position] = true;
        } else if (random.below(8) == 0) {
            index.erase(hash(position), position);
            expected[position] = false;
        }
        const auto sought = static_cast<std::uint32_t>(random.below(expected.size()));
        BOOST_TEST_REQUIRE(finds(index, hash, sought) == expected[sought],
                           "PHOENIX_TEST_SEED=" << seed << ", step " << step);
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(finds_exactly_the_places_that_are_present) {
    finds_exactly_the_inserted_places([](std::uint64_t position) { return detail::mix(position); });
}

BOOST_AUTO_TEST_CASE(distinguishes_places_with_equal_hashes) {
    finds_exactly_the_inserted_places([](std::uint64_t position) { return detail::mix(position % 5); });
}

BOOST_AUTO_TEST_CASE(probing_wraps_around_at_the_end) {
    // Every hash maps to the last group.
    finds_exactly_the_inserted_places(
        [](std::uint64_t position) { return ~std::uint64_t(0) - (position << 32); });
}

BOOST_AUTO_TEST_CASE(a_segment_that_cannot_be_split_grows) {
    const auto hash = [](std::uint64_t position) {
        return detail::mix(position) >> 16;
    };
    detail::position_index index(0);
    for (std::uint32_t position = 0; position < 4000; ++position) {
        index.make_room(hash(position), position);
        index.insert(hash(position), position);
        BOOST_TEST_REQUIRE(finds(index, hash, position / 2));
    }
}

BOOST_AUTO_TEST_CASE(a_search_ends_although_every_group_has_overflow) {
    // Places 0 to 12 hash to the first of two groups. A group has 12 slots, so place 12 overflows.
    const auto first_group = [](std::uint64_t position) {
        return position << 32;
    };
    const auto second_group = [](std::uint64_t position) {
        return ~(position << 32);
    };
    detail::position_index index(20);
    for (std::uint32_t position = 0; position <= 12; ++position) {
        index.make_room(first_group(position), position);
        index.insert(first_group(position), position);
    }
    // Places 0 to 11 move to the second group, and the last of them overflows.
    for (std::uint32_t position = 0; position < 12; ++position) {
        index.erase(first_group(position), position);
        index.insert(second_group(position), position);
    }
    BOOST_TEST(finds(index, first_group, 12));
    BOOST_TEST(finds(index, second_group, 11));
    BOOST_TEST(!finds(index, first_group, 19));
}

BOOST_AUTO_TEST_CASE(a_group_finds_the_same_slots_with_and_without_simd) {
    laws::random_source random(1);
    // These bytes differ in their lowest or highest bit, which is where tricks with 64-bit arithmetic go wrong.
    const std::vector<std::uint8_t> bytes{0x00, 0x01, 0x7f, 0x80, 0x81, 0xfe, 0xff};
    const auto any = [&] {
        return static_cast<hash_group::fingerprint>(bytes[random.below(bytes.size())]);
    };
    for (int round = 0; round < 1000; ++round) {
        const hash_group::fingerprint sought = any();
        hash_group group;
        group.add_overflow();
        hash_group::slot_mask expected = 0;
        for (std::size_t slot = 0; slot < hash_group::slots; ++slot) {
            const hash_group::fingerprint each = any();
            group.set(slot, each);
            expected |= each == sought ? 1U << slot : 0;
        }
        BOOST_TEST_REQUIRE(group.matching(sought) == expected);
        BOOST_TEST_REQUIRE(group.matching_without_simd(sought) == expected);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
