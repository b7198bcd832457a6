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

BOOST_AUTO_TEST_CASE(each_process_draws_its_own_seed_for_all_kinds_of_keys) {
    const auto hashes = [] {
        return std::array{detail::key_hash<std::string>()("tea"), detail::key_hash<int>()(17),
                          detail::key_hash<double>()(1.5)};
    };
    const auto in_new_process = [&hashes] {
        phoenix::detail::has_hash_seed = false;
        return hashes();
    };
    const auto usual = hashes();
    const auto first = in_new_process();
    const auto second = in_new_process();
    for (std::size_t kind = 0; kind < usual.size(); ++kind) {
        BOOST_TEST(first[kind] != second[kind], "kind " << kind);
    }
    seed_hashes(0);
    BOOST_TEST(hashes() == second, "a late seed must not change the hashes");
    phoenix::detail::has_hash_seed = false;
    seed_hashes(0);
    BOOST_TEST(hashes() == usual);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::crdt
