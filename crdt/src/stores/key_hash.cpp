#include <phoenix/crdt/detail/key_hash.hpp>

#include <phoenix/crdt/strings.hpp>

#include <xxhash.h>

namespace phoenix::crdt {

namespace {

constinit std::uint64_t text_seed = 0;

} // namespace

void seed_hashes(std::uint64_t seed) noexcept {
    text_seed = seed;
}

std::uint64_t detail::hash_text(std::string_view text) noexcept {
    return XXH3_64bits_withSeed(text.data(), text.size(), text_seed);
}

} // namespace phoenix::crdt
