#include <phoenix/detail/hash_seed.hpp>

#include <mutex>
#include <random>

namespace phoenix::detail {

constinit std::atomic<bool> has_hash_seed = false;
constinit std::uint64_t chosen_hash_seed = 0;

void propose_hash_seed(std::uint64_t seed) noexcept {
    static constinit std::mutex choosing;
    const std::lock_guard lock(choosing);
    if (!has_hash_seed) {
        chosen_hash_seed = seed;
        has_hash_seed = true;
    }
}

[[gnu::cold]] void propose_random_hash_seed() noexcept {
    std::random_device source;
    propose_hash_seed(std::uniform_int_distribution<std::uint64_t>()(source));
}

} // namespace phoenix::detail
