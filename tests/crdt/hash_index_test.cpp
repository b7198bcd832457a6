#include <phoenix/crdt/detail/hash_index.hpp>
#include <phoenix/crdt/detail/key_hash.hpp>
#include <phoenix/crdt/laws.hpp>

#include "laws_hold.hpp"

#include <boost/test/unit_test.hpp>

#include <cstdint>
#include <map>

namespace phoenix::crdt {
BOOST_AUTO_TEST_SUITE(hash_index)

namespace {

template <class Hash>
void agrees_with_a_map(Hash&& hash) {
    laws::random_source random(testing::random_seed());
    constexpr std::uint64_t range = 600;
    detail::hash_index<std::uint64_t> index;
    std::map<std::uint64_t, std::uint64_t> expected;
    for (int step = 0; step < 20'000; ++step) {
        const std::uint64_t key = random.below(range);
        // Alternate between growing the index and almost emptying it.
        const bool adds = random.below(10) < (step / 4000 % 2 == 0 ? 8U : 1U);
        if (adds && step % 2 == 0) {
            const auto add = [&] {
                BOOST_TEST_REQUIRE(expected.emplace(key, key).second);
                return key;
            };
            const std::uint64_t position =
                index.find_or_insert(hash(key), [&](std::uint64_t each) { return each == key; }, add);
            BOOST_TEST_REQUIRE(position == key);
        } else if (adds && !expected.contains(key)) {
            index.make_room();
            index.insert(hash(key), key);
            expected.emplace(key, key);
        } else if (!adds && expected.erase(key) > 0) {
            index.erase(hash(key), key);
        }
        BOOST_TEST_REQUIRE(index.size() == expected.size());
        const std::uint64_t sought = random.below(range);
        const std::uint64_t* const found =
            index.find(hash(sought), [&](std::uint64_t each) { return each == sought; });
        BOOST_TEST_REQUIRE((found != nullptr) == expected.contains(sought));
        BOOST_TEST_REQUIRE((found == nullptr || *found == sought));
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(finds_exactly_the_keys_that_are_present) {
    agrees_with_a_map([](std::uint64_t key) { return detail::mix(key); });
}

BOOST_AUTO_TEST_CASE(distinguishes_keys_with_equal_hashes) {
    agrees_with_a_map([](std::uint64_t key) { return detail::mix(key % 5); });
}

BOOST_AUTO_TEST_CASE(probing_wraps_around_at_the_end) {
    // Every hash maps to the last slot.
    agrees_with_a_map([](std::uint64_t key) { return ~std::uint64_t(0) - (key << 48); });
}

BOOST_AUTO_TEST_CASE(a_large_index_grows_and_shrinks) {
    constexpr std::uint64_t count = 15'000;
    // Leading zeros make splits lopsided. With 16 of them, no split helps.
    for (const int zeros : {0, 3, 16}) {
        detail::hash_index<std::uint64_t> index;
        const auto hash = [&](std::uint64_t key) {
            return detail::mix(key) >> zeros;
        };
        const auto has = [&](std::uint64_t key) {
            return index.find(hash(key), [&](std::uint64_t each) { return each == key; }) != nullptr;
        };
        for (const bool shrinks : {false, true}) {
            for (std::uint64_t key = 0; key < count; ++key) {
                index.make_room();
                index.insert(hash(key), key);
            }
            for (std::uint64_t key = 0; key < count; ++key) {
                BOOST_TEST_REQUIRE((has(key) && !has(key - 1)));
                index.erase(hash(key), key);
                if (shrinks) {
                    index.shrink();
                }
            }
        }
    }
}

BOOST_AUTO_TEST_CASE(a_reserved_index_moves_no_place_until_it_holds_more_than_expected) {
    constexpr std::uint64_t count = 20'000;
    detail::hash_index<std::uint64_t> index;
    index.reserve(count);
    const auto find = [&](std::uint64_t key) {
        return index.find(detail::mix(key), [&](std::uint64_t each) { return each == key; });
    };
    const std::uint64_t* first = nullptr;
    for (std::uint64_t key = 0; key < 2 * count; ++key) {
        index.make_room();
        index.insert(detail::mix(key), key);
        first = key == 0 ? find(0) : first;
        BOOST_TEST_REQUIRE((key >= count || find(0) == first));
    }
    index.reserve(4 * count);
    for (std::uint64_t key = 0; key < 2 * count; ++key) {
        BOOST_TEST_REQUIRE(find(key) != nullptr);
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
