#include <phoenix/crdt/detail/sorted_keys.hpp>
#include <phoenix/crdt/laws.hpp>

#include "laws_hold.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::crdt {

BOOST_AUTO_TEST_SUITE(sorted_keys)

namespace {

struct shuffled {
    using value_type = std::string;

    [[nodiscard]] std::size_t size() const { return all.size(); }

    [[nodiscard]] auto begin() const { return all.begin(); }

    [[nodiscard]] auto end() const { return all.end(); }

    std::vector<std::string> all;
};

/// Returns `shared` followed by up to 11 random bytes. Uses only five byte values, so texts often share a prefix.
std::string random_text(laws::random_source& random, const std::string& shared) {
    static const std::string letters("\0a\x7f\x80\xff", 5);
    std::string text = shared;
    for (std::size_t left = random.below(12); left > 0; --left) {
        text += letters[random.below(letters.size())];
    }
    return text;
}

} // namespace

BOOST_AUTO_TEST_CASE(strings_are_sorted_lexicographically) {
    laws::random_source random(testing::random_seed());
    for (int round = 0; round < 300; ++round) {
        const std::string shared = random.below(2) == 0 ? "" : "element:000000";
        std::set<std::string> sorted;
        for (std::size_t left = random.below(60); left > 0; --left) {
            sorted.insert(random_text(random, shared));
        }
        shuffled table{{sorted.begin(), sorted.end()}};
        for (std::size_t i = table.all.size(); i > 1; --i) {
            std::swap(table.all[i - 1], table.all[random.below(i)]);
        }
        std::vector<std::string> found;
        for (const std::string* each : detail::sorted_keys(table)) {
            found.push_back(*each);
        }
        BOOST_TEST_REQUIRE(std::ranges::equal(found, sorted),
                           "PHOENIX_TEST_SEED=" << testing::random_seed() << ", round " << round);
    }
}

BOOST_AUTO_TEST_CASE(negative_integers_come_before_positive_ones) {
    std::vector<int> table;
    for (int i = 0; i < 41; ++i) {
        table.push_back(i * 17 % 41 - 20);
    }
    int expected = -20;
    for (const int* each : detail::sorted_keys(table)) {
        BOOST_TEST(*each == expected++);
    }
    BOOST_TEST(expected == 21);
}

BOOST_AUTO_TEST_CASE(the_highest_unsigned_integers_come_last) {
    std::vector<std::uint64_t> table{UINT64_MAX, 0, std::uint64_t{1} << 63, INT64_MAX};
    std::vector<std::uint64_t> found;
    for (const std::uint64_t* each : detail::sorted_keys(table)) {
        found.push_back(*each);
    }
    std::ranges::sort(table);
    BOOST_TEST(found == table);
}

BOOST_AUTO_TEST_CASE(a_key_that_converts_to_a_string_keeps_its_own_order) {
    struct descending {
        operator std::string_view() const { return text; }

        bool operator<(const descending& other) const { return other.text < text; }

        std::string text;
    };

    std::vector<descending> table;
    for (char letter = 'a'; letter <= 'z'; ++letter) {
        table.push_back({std::string(1, letter)});
    }
    std::string found;
    for (const descending* each : detail::sorted_keys(table)) {
        found += each->text;
    }
    BOOST_TEST(found == "zyxwvutsrqponmlkjihgfedcba");
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
