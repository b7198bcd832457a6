#include <phoenix/crdt/detail/key_hash.hpp>

#include <phoenix/crdt/strings.hpp>

#include <xxhash.h>

namespace phoenix::crdt {

void seed_hashes(std::uint64_t seed) noexcept {
    phoenix::detail::propose_hash_seed(seed);
}

std::uint64_t detail::hash_text(std::string_view text) noexcept {
    return XXH3_64bits_withSeed(text.data(), text.size(), phoenix::detail::hash_seed());
}

} // namespace phoenix::crdt
