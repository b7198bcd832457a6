// An attacker who chooses the texts must not be able to make the hashes of many texts collide.
#include <phoenix/crdt/detail/key_hash.hpp>
#include <phoenix/crdt/strings.hpp>

#include <boost/test/unit_test.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <set>
#include <string>

namespace phoenix::crdt {
BOOST_AUTO_TEST_SUITE(key_hash_test)

namespace {

/// Returns texts that collide under libstdc++'s `std::hash` (MurmurHash64A). Each 16-byte block of a text is one of the
/// two `choices`. Both choices have the same effect on the hash.
std::set<std::string> colliding_texts() {
    constexpr std::size_t parts = 8;
    constexpr std::array<std::array<std::uint64_t, 2>, 2> choices{
        {{0x9840'da66'72ad'3bb1U, 0x291f'f8f4'1f22'24d1U}, {0x26e8'c001'8c6a'3bb1U, 0xb7c7'de8f'38df'24d1U}}};
    std::set<std::string> made;
    for (std::size_t number = 0; number < std::size_t{1} << parts; ++number) {
        std::string text;
        for (std::size_t part = 0; part < parts; ++part) {
            for (const std::uint64_t word : choices[number >> part & 1]) {
                text.append(reinterpret_cast<const char*>(&word), sizeof word);
            }
        }
        made.insert(text);
    }
    return made;
}

template <class Hash>
std::size_t count_hashes(const std::set<std::string>& texts, Hash&& hash) {
    std::set<std::uint64_t> found;
    for (const std::string& each : texts) {
        found.insert(hash(each));
    }
    return found.size();
}

} // namespace

BOOST_AUTO_TEST_CASE(texts_with_equal_std_hashes_get_different_hashes) {
    const std::set<std::string> texts = colliding_texts();
    BOOST_TEST_REQUIRE(texts.size() == 256U);
    BOOST_TEST_REQUIRE(count_hashes(texts, std::hash<std::string>()) == 1U,
                       "the texts must have equal std::hash values");
    BOOST_TEST(count_hashes(texts, detail::key_hash<std::string>()) == texts.size());
    BOOST_TEST(count_hashes(texts, detail::key_hash<short_string>()) == texts.size());
}

BOOST_AUTO_TEST_CASE(hashes_depend_on_the_seed) {
    const detail::key_hash<std::string> hash;
    const std::size_t unseeded = hash("tea");
    seed_hashes(1);
    const std::size_t seeded = hash("tea");
    seed_hashes(0);
    BOOST_TEST(seeded != unseeded);
    BOOST_TEST(hash("tea") == unseeded);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
