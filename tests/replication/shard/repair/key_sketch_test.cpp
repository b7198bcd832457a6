// A `key_sketch` is a small summary of a set of objects. Comparing two sketches reveals which objects differ.
#include "../../../net/random_seed.hpp"
#include "shard/repair/key_sketch.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstddef>
#include <map>
#include <random>
#include <vector>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(key_sketch_test)

namespace {

using differences = std::vector<key_sketch::difference>;

field_element any_element(std::mt19937_64& random) {
    return field_element(std::uniform_int_distribution<std::uint64_t>(1, field_element::prime - 1)(random));
}

/// Returns `count` random objects with distinct names, sorted by name.
differences any_objects(std::size_t count, std::mt19937_64& random) {
    std::map<field_element, field_element> made;
    while (made.size() < count) {
        made[any_element(random)] = any_element(random);
    }
    differences all;
    for (const auto& [name, state] : made) {
        all.push_back({name, state});
    }
    return all;
}

key_sketch sketch_of(const differences& objects) {
    key_sketch made;
    for (const key_sketch::difference& each : objects) {
        made.add(each.key_hash, each.value_hash);
    }
    return made;
}

} // namespace

BOOST_AUTO_TEST_CASE(field_elements_use_arithmetic_modulo_the_prime) {
    std::mt19937_64 random(net::testing::random_seed());
    const field_element one(1);
    const field_element last(field_element::prime - 1);
    BOOST_TEST((field_element(field_element::prime) == field_element()));
    BOOST_TEST((field_element(~std::uint64_t{0}) == field_element(7)));
    BOOST_TEST((last + one == field_element()));
    BOOST_TEST((field_element() - one == last));
    BOOST_TEST((last * last == one));
    for (int i = 0; i < 100; ++i) {
        const field_element a = any_element(random);
        const field_element b = any_element(random);
        BOOST_TEST((a * a.inverse() == one));
        BOOST_TEST(((a + b) * (a - b) == a * a - b * b));
    }
    product_sum sum;
    for (int i = 0; i < 63; ++i) {
        sum.add(last, last);
    }
    BOOST_TEST((sum.result() == field_element(63)));
}

BOOST_AUTO_TEST_CASE(up_to_twenty_differences_are_found) {
    std::mt19937_64 random(net::testing::random_seed());
    const differences common = any_objects(1000, random);
    for (std::size_t count = 0; count <= key_sketch::capacity; ++count) {
        const differences expected = any_objects(count, random);
        key_sketch ours = sketch_of(common);
        ours += sketch_of(expected);
        ours -= sketch_of(common);
        const auto found = ours.decode();
        BOOST_TEST_REQUIRE(found.has_value());
        BOOST_TEST((*found == expected), "with " << count << " differences");
    }
}

BOOST_AUTO_TEST_CASE(a_changed_object_is_found_with_the_difference_of_its_states) {
    const field_element name(17);
    key_sketch ours;
    key_sketch theirs;
    ours.add(name, field_element(5));
    theirs.add(name, field_element(8));
    theirs.add(field_element(18), field_element(1));
    theirs -= ours;
    BOOST_TEST(
        (theirs.decode() == differences{{name, field_element(3)}, {field_element(18), field_element(1)}}));
}

BOOST_AUTO_TEST_CASE(trap_too_many_differences_are_never_taken_for_few) {
    std::mt19937_64 random(net::testing::random_seed());
    for (std::size_t count = key_sketch::capacity + 1; count < 10 * key_sketch::capacity; ++count) {
        BOOST_TEST(!sketch_of(any_objects(count, random)).decode(), "with " << count << " differences");
    }
}

BOOST_AUTO_TEST_CASE(sums_from_a_hostile_peer_are_refused_or_decoded_consistently) {
    std::mt19937_64 random(net::testing::random_seed());
    for (int i = 0; i < 1000; ++i) {
        key_sketch::power_sums sums{};
        // Some sums are 0 or equal, so that decode() finds recurrences of all lengths.
        const std::size_t filled = std::uniform_int_distribution<std::size_t>(0, sums.size())(random);
        std::generate_n(sums.begin(), filled,
                        [&] { return i % 3 == 0 ? field_element(1) : any_element(random); });
        const auto found = key_sketch(sums).decode();
        if (found) {
            BOOST_TEST((sketch_of(*found).sums()[0] == sums[0]));
        }
    }
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
