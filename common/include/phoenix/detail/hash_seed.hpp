// The seed of all hash tables in this process. It is global, since a container may move between threads and nodes.
#pragma once

#include <atomic>
#include <cstdint>

namespace phoenix::detail {

extern constinit std::atomic<bool> has_hash_seed;
extern constinit std::uint64_t chosen_hash_seed;

/// Chooses the seed, unless there is one already. Thread-safe.
void propose_hash_seed(std::uint64_t seed) noexcept;
void propose_random_hash_seed() noexcept;

/// Returns the seed, which is random unless one was proposed before the first call. Thread-safe.
[[nodiscard]] inline std::uint64_t hash_seed() noexcept {
    if (!has_hash_seed.load(std::memory_order_acquire)) [[unlikely]] {
        propose_random_hash_seed();
    }
    return chosen_hash_seed;
}

} // namespace phoenix::detail
