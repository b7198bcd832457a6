#include <phoenix/crdt/bytes.hpp>

#include "refusal.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdint>
#include <limits>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::crdt {
BOOST_AUTO_TEST_SUITE(bytes_test)

namespace {

using testing::bytes_of;
using testing::refusal_of;
using testing::says;

using numbers = std::set<std::uint64_t>;
using prices = std::map<std::string, std::uint64_t>;

static_assert(!byte_value<std::set<std::uint64_t, std::greater<>>>,
              "a set with another order has no canonical bytes");
static_assert(!byte_value<std::map<std::uint64_t, void*>>);

template <byte_value Value>
bool comes_back(const Value& value) {
    return decode<Value>(encode(value)) == value;
}

} // namespace

BOOST_AUTO_TEST_CASE(containers_survive_a_round_trip) {
    BOOST_TEST(comes_back(numbers{}));
    BOOST_TEST(comes_back(numbers{7, 1, 300}));
    BOOST_TEST(comes_back(prices{}));
    BOOST_TEST(comes_back(prices{{"tea", 3}, {"milk", 1}}));
    BOOST_TEST(
        comes_back(std::map<int, std::set<std::vector<std::string>>>{{-1, {{"a", "b"}, {}}}, {4, {}}}));
    BOOST_TEST(comes_back(std::array<std::string, 3>{"a", "", "c"}));
    BOOST_TEST(comes_back(std::array<int, 0>{}));
    BOOST_TEST(comes_back(std::monostate()));
    BOOST_TEST(comes_back(std::variant<std::monostate, std::string>()));
    BOOST_TEST(comes_back(std::variant<std::monostate, std::string>("tea")));
    BOOST_TEST(comes_back(std::set<double>{-1.5, 0.0, std::numeric_limits<double>::infinity()}));
}

BOOST_AUTO_TEST_CASE(numbers_of_every_length_are_leb128) {
    for (int shift = 0; shift < 64; ++shift) {
        for (const std::uint64_t bits :
             {0xffff'ffff'ffff'ffff, 0x8000'0000'0000'0000, 0x9e37'79b9'7f4a'7c15}) {
            std::vector<std::byte> expected = bytes_of({1});
            for (std::uint64_t rest = bits >> shift; rest > 0; rest /= 128) {
                expected.push_back(static_cast<std::byte>(rest % 128 + (rest >= 128 ? 128 : 0)));
            }
            BOOST_TEST((encode(bits >> shift) == expected));
            BOOST_TEST(decode<std::uint64_t>(expected) == bits >> shift);

            // With further bytes, the reader loads a whole word.
            expected.insert(expected.end(), 8, static_cast<std::byte>(bits));
            byte_reader in(std::span<const std::byte>(expected).subspan(1));
            BOOST_TEST(in.read_varint() == bits >> shift);
            BOOST_TEST(in.remaining() == 8U);
        }
    }
    BOOST_TEST(says(refusal_of<std::uint64_t>({1, 129, 0, 1, 1, 1, 1, 1, 1}), "shortest"));
    BOOST_TEST(says(refusal_of<std::uint64_t>({1, 129, 128, 128, 128, 128, 128, 128, 0}), "shortest"));
}

BOOST_AUTO_TEST_CASE(containers_have_canonical_bytes) {
    BOOST_TEST((encode(numbers{3, 1, 2}) == bytes_of({1, 3, 1, 2, 3})));
    BOOST_TEST((encode(prices{{"b", 2}, {"a", 1}}) == bytes_of({1, 2, 1, 'a', 1, 1, 'b', 2})));
    BOOST_TEST((encode(std::array<std::uint8_t, 2>{5, 6}) == bytes_of({1, 5, 6})));
    BOOST_TEST((encode(std::monostate()) == bytes_of({1})));
}

BOOST_AUTO_TEST_CASE(the_numbers_of_a_list_have_their_full_size) {
    BOOST_TEST((encode(std::vector<std::int16_t>{-2, 300}) == bytes_of({1, 2, 254, 255, 44, 1})));
    BOOST_TEST((encode(std::array<float, 1>{1}) == bytes_of({1, 0, 0, 128, 63})));
    BOOST_TEST(comes_back(std::vector<std::uint64_t>{0, UINT64_MAX}));
    BOOST_TEST(comes_back(std::vector<bool>{true, false}));
    BOOST_TEST(says(refusal_of<std::vector<std::int16_t>>({1, 2, 254, 255, 44}), "no more elements"));
}

BOOST_AUTO_TEST_CASE(a_list_of_enumerations_has_the_bytes_of_their_underlying_type) {
    enum class level : std::int16_t { low = 1, high = 300 };
    enum class answer : bool { no, yes };
    BOOST_TEST((encode(std::vector{level::low, level::high}) == encode(std::vector<std::int16_t>{1, 300})));
    BOOST_TEST((encode(std::array{level::high}) == encode(std::array<std::int16_t, 1>{300})));
    BOOST_TEST(comes_back(std::vector{level::low, level::high}));
    BOOST_TEST((encode(std::vector{answer::yes}) == encode(std::vector{true})));
}

using real_types = std::tuple<float, double>;

BOOST_AUTO_TEST_CASE_TEMPLATE(a_list_of_floats_is_canonical_at_each_position, Real, real_types) {
    using limits = std::numeric_limits<Real>;
    for (const Real odd : {-Real(0), -limits::quiet_NaN(), limits::signaling_NaN(), -limits::infinity()}) {
        for (std::size_t size = 1; size < 10; ++size) {
            for (std::size_t at = 0; at < size; ++at) {
                std::vector<Real> list(size, -limits::denorm_min());
                list[at] = odd;
                byte_writer one_by_one;
                one_by_one.write_byte(bytes_version);
                one_by_one.write_varint(size);
                byte_writer copied = one_by_one;
                std::ranges::for_each(list, [&](Real each) { write_value(one_by_one, each); });
                copied.write_raw(std::as_bytes(std::span(list)));
                const std::vector<std::byte> expected = one_by_one.take();
                BOOST_TEST_REQUIRE((encode(list) == expected));
                BOOST_TEST_REQUIRE(detail::same_bytes(decode<std::vector<Real>>(expected), list));
                if (odd != -limits::infinity()) {
                    BOOST_REQUIRE_THROW(static_cast<void>(decode<std::vector<Real>>(copied.bytes())),
                                        decode_error);
                }
            }
        }
    }
}

BOOST_AUTO_TEST_CASE(unsorted_repeated_and_truncated_elements_are_refused) {
    BOOST_TEST(says(refusal_of<numbers>({1, 2, 2, 1}), "ascending order"));
    BOOST_TEST(says(refusal_of<numbers>({1, 2, 2, 2}), "each once"));
    BOOST_TEST(says(refusal_of<prices>({1, 2, 1, 'b', 2, 1, 'a', 1}), "ascending order"));
    BOOST_TEST(says(refusal_of<prices>({1, 2, 1, 'a', 2, 1, 'a', 1}), "each once"));
    BOOST_TEST(!refusal_of<numbers>({1, 3, 1, 2}).empty());
    BOOST_TEST(!refusal_of<prices>({1, 1, 1, 'a'}).empty());
    BOOST_TEST(!(refusal_of<std::array<std::uint8_t, 2>>({1, 5}).empty()));
    BOOST_TEST(!(refusal_of<std::array<std::uint8_t, 2>>({1, 5, 6, 7}).empty()));
    BOOST_TEST(!refusal_of<std::monostate>({1, 0}).empty());
}

BOOST_AUTO_TEST_CASE(an_impossible_count_is_refused) {
    // The last six bytes encode an element count of 2^35.
    BOOST_TEST(!refusal_of<numbers>({1, 128, 128, 128, 128, 128, 1}).empty());
    BOOST_TEST(!refusal_of<prices>({1, 128, 128, 128, 128, 128, 1}).empty());
}

BOOST_AUTO_TEST_CASE(nan_is_refused_as_a_key) {
    byte_writer out;
    out.write_byte(bytes_version);
    out.write_varint(1);
    write_value(out, std::nan(""));
    BOOST_CHECK_THROW((void)decode<std::set<double>>(out.bytes()), decode_error);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
