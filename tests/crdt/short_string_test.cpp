#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/strings.hpp>

#include "replicas.hpp"

#include <boost/test/unit_test.hpp>

#include <cstddef>
#include <string>
#include <utility>

namespace phoenix::crdt {

using testing::alice;

BOOST_AUTO_TEST_SUITE(short_string_test)

BOOST_AUTO_TEST_CASE(is_serialized_like_a_standard_string) {
    for (const std::size_t size : {0, 1, 15, 16, 23, 24, 300}) {
        const std::string text(size, 'x');
        const short_string same(text);
        BOOST_TEST((encode(same) == encode(text)));
        BOOST_TEST((decode<short_string>(encode(text)) == same));
        BOOST_TEST(std::string_view(same) == text);
    }
}

BOOST_AUTO_TEST_CASE(copies_and_moves_keep_the_text) {
    for (const std::size_t size : {0, 23, 24, 300}) {
        for (const std::size_t former : {0, 23, 24}) {
            const std::string text(size, 'x');
            const short_string original(text);
            short_string assigned(std::string(former, 'y'));
            assigned = original;
            short_string copy(assigned);
            assigned = short_string("another");
            BOOST_TEST(std::string_view(copy) == text);
            short_string moved(std::string(former, 'y'));
            moved = std::move(copy);
            const short_string last(std::move(moved));
            BOOST_TEST(std::string_view(last) == text);
            BOOST_TEST(std::string_view(original) == text);
        }
    }
}

BOOST_AUTO_TEST_CASE(sets_of_strings_and_of_short_strings_are_serialized_identically) {
    or_set<std::string> strings;
    or_set<short_string> shorts;
    for (int number = 0; number < 100; ++number) {
        // The texts have up to 29 bytes. Most contain bytes above 127, which must sort after all other bytes.
        const std::string text =
            std::string(static_cast<std::size_t>(number) % 28, '\xff') + std::to_string(number);
        (void)strings.add(alice, text);
        (void)shorts.add(alice, short_string(text));
        BOOST_TEST(shorts.contains(text));
    }
    BOOST_TEST((encode(shorts) == encode(strings)));
    BOOST_TEST((decode<or_set<short_string>>(encode(strings)) == shorts));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
