// Two stores repair an object: one sends the digest of its state, and the other returns what the sender lacks.
#include <phoenix/crdt/error.hpp>
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

#include "../../shared_types.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string>

namespace phoenix::replication {

BOOST_AUTO_TEST_SUITE(object_digest_test)

namespace {

using number_set = crdt::or_set<std::uint64_t>;

/// A type without digests.
struct highest {
    void join(const highest& theirs) { value = std::max(value, theirs.value); }

    [[nodiscard]] bool leq(const highest& theirs) const { return value <= theirs.value; }

    friend bool operator==(const highest&, const highest&) = default;

    void write(crdt::byte_writer& out) const { out.write_varint(value); }

    [[nodiscard]] static highest read(crdt::byte_reader& in) { return {in.read_varint()}; }

    std::uint64_t value = 0;
};

const type_registry& digested_types() {
    static const type_registry made = [] {
        type_registry all;
        all.add<number_set>("numbers");
        all.add<highest>("highest");
        return all;
    }();
    return made;
}

} // namespace

BOOST_AUTO_TEST_CASE(an_object_is_repaired_by_the_delta_for_its_digest) {
    object_store mine(digested_types(), {1, 10});
    object_store theirs(digested_types(), {2, 20});
    mine.edit<number_set>("a", [](auto&& set) {
        for (std::uint32_t number = 0; number < 1000; ++number) {
            set.add(number);
        }
    });
    crdt::byte_writer state;
    mine.at(0).write_state(state);
    const std::uint64_t type = mine.at(0).type().id();
    const auto index = theirs.join(type, "a", state.bytes());
    BOOST_TEST_REQUIRE(index.has_value());
    mine.edit<number_set>("a", [](auto&& set) {
        set.remove(7);
        set.add(1000);
    });
    theirs.edit<number_set>("a", [](auto&& set) { set.add(1001); });
    crdt::byte_writer digest;
    crdt::byte_writer delta;
    BOOST_TEST(theirs.at(*index).write_digest(77, digest));
    BOOST_TEST(mine.at(0).write_delta_since(digest.bytes(), delta));
    BOOST_TEST(digest.size() + delta.size() < 50U);
    theirs.join(type, "a", delta.bytes());
    const auto& repaired = theirs.read<number_set>("a");
    BOOST_TEST(repaired.size() == 1001U);
    BOOST_TEST(!repaired.contains(7));
    BOOST_TEST((repaired.contains(1000) && repaired.contains(1001)));
    constexpr std::array<std::byte, 2> nonsense{std::byte{1}, std::byte{99}};
    BOOST_CHECK_THROW((void)mine.at(0).write_delta_since(nonsense, delta), crdt::decode_error);
}

BOOST_AUTO_TEST_CASE(write_digest_and_write_delta_since_return_false_for_types_without_digests) {
    object_store objects(digested_types(), {1, 10});
    objects.change<highest>("a", [](highest& state, const crdt::replica_id&) { return state = highest{3}; });
    crdt::byte_writer out;
    BOOST_TEST(!objects.at(0).write_digest(77, out));
    BOOST_TEST(!objects.at(0).write_delta_since({}, out));
    BOOST_TEST(out.size() == 0U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication
