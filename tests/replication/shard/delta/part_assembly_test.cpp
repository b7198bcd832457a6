// A `part_assembly` accepts the parts of one object at a time, in order, and only up to a size limit.
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/error.hpp>

#include "shard/delta/part_assembly.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstddef>
#include <span>
#include <string>
#include <system_error>
#include <vector>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(part_assembly_test)

namespace {

std::vector<std::byte> some_bytes() {
    std::vector<std::byte> all(1000);
    for (std::size_t i = 0; i < all.size(); ++i) {
        all[i] = static_cast<std::byte>(i * 7);
    }
    return all;
}

const std::vector<std::byte> object = some_bytes();

codec::object_part part(std::size_t from, std::size_t to) {
    return {7, key_bytes_of("key"), from, object.size(), std::span(object).subspan(from, to - from)};
}

std::error_code refusal_of(part_assembly& parts, const codec::object_part& next) {
    try {
        (void)parts.take(next);
    } catch (const std::system_error& e) {
        return e.code();
    }
    return {};
}

part_assembly begun() {
    part_assembly parts;
    BOOST_TEST(!parts.take(part(0, 400)));
    return parts;
}

} // namespace

BOOST_AUTO_TEST_CASE(parts_in_order_make_the_object) {
    part_assembly parts = begun();
    BOOST_TEST(!parts.empty());
    BOOST_TEST(!parts.take(part(400, 990)));
    BOOST_TEST(parts.take(part(990, 1000)));
    BOOST_TEST(parts.type() == 7U);
    BOOST_TEST(parts.key() == "key");
    BOOST_TEST(std::ranges::equal(parts.bytes(), object));
}

BOOST_AUTO_TEST_CASE(an_object_may_have_a_single_part) {
    part_assembly parts;
    BOOST_TEST(parts.empty());
    BOOST_TEST(parts.take(part(0, 1000)));
}

BOOST_AUTO_TEST_CASE(parts_out_of_sequence_are_refused) {
    part_assembly parts = begun();
    BOOST_TEST((refusal_of(parts, part(401, 800)) == errc::protocol_violation));
    BOOST_TEST((refusal_of(parts, part(0, 400)) == errc::protocol_violation));
    part_assembly none;
    BOOST_TEST((refusal_of(none, part(1, 400)) == errc::protocol_violation));
}

BOOST_AUTO_TEST_CASE(a_part_of_another_object_is_refused) {
    part_assembly parts = begun();
    codec::object_part next = part(400, 800);
    next.type = 8;
    BOOST_TEST((refusal_of(parts, next) == errc::protocol_violation));
    next = part(400, 800);
    next.key = key_bytes_of("other");
    BOOST_TEST((refusal_of(parts, next) == errc::protocol_violation));
    next = part(400, 800);
    next.total = 1001;
    BOOST_TEST((refusal_of(parts, next) == errc::protocol_violation));
}

BOOST_AUTO_TEST_CASE(parts_that_are_too_large_too_small_or_empty_are_refused) {
    part_assembly parts = begun();
    codec::object_part next = part(400, 1000);
    const std::vector<std::byte> long_one(601);
    next.bytes = long_one;
    BOOST_TEST((refusal_of(parts, next) == errc::protocol_violation));
    BOOST_TEST((refusal_of(parts, part(400, 400)) == errc::protocol_violation));
    BOOST_TEST((refusal_of(parts, part(400, 400 + part_bytes_min - 1)) == errc::protocol_violation));
    BOOST_TEST(!parts.take(part(400, 400 + part_bytes_min)));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
