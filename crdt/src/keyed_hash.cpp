#include <phoenix/crdt/detail/keyed_hash.hpp>

#include <new>

#include <xxhash.h>

namespace phoenix::crdt {

static_assert(XXH_VERSION_NUMBER >= 800, "expected xxHash 0.8 or newer: older versions give other hashes");

keyed_hash::keyed_hash(std::span<const std::byte> key) noexcept {
    static_assert(sizeof secret_ >= XXH3_SECRET_SIZE_MIN);
    std::uint64_t word = 0;
    for (std::size_t index = 0; index < secret_.size(); ++index) {
        if (index % sizeof word == 0) {
            word = XXH3_64bits_withSeed(key.data(), key.size(), index / sizeof word);
        }
        secret_[index] = static_cast<std::byte>(word >> 8 * (index % sizeof word));
    }
}

keyed_hash::keyed_hash(std::uint64_t seed) noexcept
    : keyed_hash([&] {
          std::array<std::byte, sizeof seed> key;
          for (std::size_t index = 0; index < key.size(); ++index) {
              key[index] = static_cast<std::byte>(seed >> 8 * index);
          }
          return key;
      }()) {}

hash128 keyed_hash::operator()(std::span<const std::byte> data) const noexcept {
    const XXH128_hash_t made =
        XXH3_128bits_withSecret(data.data(), data.size(), secret_.data(), secret_.size());
    return {made.high64, made.low64};
}

keyed_hash::stream::stream(const keyed_hash& function)
    : state_(XXH3_createState(), [](void* state) { XXH3_freeState(static_cast<XXH3_state_t*>(state)); }) {
    if (state_ == nullptr) {
        throw std::bad_alloc();
    }
    XXH3_128bits_reset_withSecret(static_cast<XXH3_state_t*>(state_.get()), function.secret_.data(),
                                  function.secret_.size());
}

void keyed_hash::stream::add(std::span<const std::byte> part) noexcept {
    XXH3_128bits_update(static_cast<XXH3_state_t*>(state_.get()), part.data(), part.size());
}

hash128 keyed_hash::stream::result() const noexcept {
    const XXH128_hash_t made = XXH3_128bits_digest(static_cast<const XXH3_state_t*>(state_.get()));
    return {made.high64, made.low64};
}

} // namespace phoenix::crdt
