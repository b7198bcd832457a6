// A value in the cache (cache_service.hpp), with its version.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

namespace phoenix::replication::agents {

struct cache_entry {
    /// Identifies the put that stored the value; never 0. Versions have no order. Each process counts on from a random
    /// 64-bit number, so two puts have the same version with a probability of 2^-64 at most.
    std::uint64_t version = 0;
    std::vector<std::byte> value = {};

    friend bool operator==(const cache_entry&, const cache_entry&) = default;
};

} // namespace phoenix::replication::agents
