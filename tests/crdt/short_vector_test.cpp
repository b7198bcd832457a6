#include <phoenix/crdt/detail/short_vector.hpp>
#include <phoenix/crdt/laws.hpp>

#include "laws_hold.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

namespace phoenix::crdt {
BOOST_AUTO_TEST_SUITE(short_vector)

namespace {

using numbers = detail::short_vector<std::uint64_t, 4>;

[[nodiscard]] bool same(const numbers& found, const std::vector<std::uint64_t>& expected) {
    return std::vector<std::uint64_t>(found.begin(), found.end()) == expected;
}

} // namespace

BOOST_AUTO_TEST_CASE(has_the_same_elements_as_a_standard_vector_after_random_changes) {
    laws::random_source random(testing::random_seed());
    for (int round = 0; round < 500; ++round) {
        numbers found;
        std::vector<std::uint64_t> expected;
        for (int step = 0; step < 30; ++step) {
            const std::size_t index = random.below(expected.size() + 1);
            const auto offset = static_cast<std::ptrdiff_t>(index);
            switch (random.below(5)) {
            case 0:
                found.truncate(found.begin() + offset);
                expected.resize(index);
                break;
            case 1:
                found.grow_to(found.size() + 2);
                expected.resize(expected.size() + 2);
                break;
            default: {
                const std::uint64_t value = random.below(1000);
                BOOST_TEST_REQUIRE(*found.insert(found.begin() + offset, value) == value);
                expected.insert(expected.begin() + offset, value);
            }
            }
            BOOST_TEST_REQUIRE(same(found, expected));
        }
    }
}

BOOST_AUTO_TEST_CASE(copies_are_independent_and_moves_leave_the_source_empty) {
    for (const std::size_t from_size : {0, 3, 4, 5, 20}) {
        for (const std::size_t to_size : {0, 4, 9}) {
            numbers from;
            from.grow_to(from_size);
            const std::vector<std::uint64_t> expected(from_size);
            numbers to;
            to.grow_to(to_size);
            to = from;
            BOOST_TEST(same(to, expected));
            to.push_back(1);
            BOOST_TEST(same(from, expected));
            to = std::move(from);
            BOOST_TEST(same(to, expected));
            BOOST_TEST(from.empty()); // NOLINT(bugprone-use-after-move): a moved-from short_vector is empty
            from.push_back(7);
            BOOST_TEST(same(from, {7}));
        }
    }
}

BOOST_AUTO_TEST_CASE(holds_each_owning_element_exactly_once) {
    laws::random_source random(testing::random_seed());
    for (int round = 0; round < 200; ++round) {
        detail::short_vector<std::shared_ptr<int>, 2> found;
        std::vector<std::shared_ptr<int>> expected;
        for (int step = 0; step < 20; ++step) {
            const auto index = static_cast<std::ptrdiff_t>(random.below(expected.size() + 1));
            if (index < std::ssize(expected) && random.below(2) == 0) {
                found.erase(found.begin() + index);
                BOOST_TEST_REQUIRE(expected[index].use_count() == 1);
                expected.erase(expected.begin() + index);
            } else {
                found.insert(found.begin() + index,
                             *expected.insert(expected.begin() + index, std::make_shared<int>()));
            }
            auto copy = found;
            found = std::move(copy);
            BOOST_TEST_REQUIRE(std::ranges::equal(found, expected));
            BOOST_TEST_REQUIRE(
                std::ranges::all_of(expected, [](const auto& each) { return each.use_count() == 2; }));
        }
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
