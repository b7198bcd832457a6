// The order of objects in batches: by type, then by key.
#pragma once

#include <phoenix/crdt/core/prefetch.hpp>
#include <phoenix/replication/shard/store/stored_object.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

namespace phoenix::replication {

/// A sort key for an object. The full keys of two objects are compared only if their `bytes` are equal.
struct object_order {
    std::uint64_t type;
    /// The eight bytes of the key that follow the common prefix of all keys, encoded as an order-preserving integer.
    std::uint64_t bytes;
    stored_object* object;

    friend bool operator<(const object_order& a, const object_order& b) noexcept {
        if (a.type != b.type) {
            return a.type < b.type;
        }
        return a.bytes != b.bytes ? a.bytes < b.bytes : a.object->key() < b.object->key();
    }
};

/// Prefetches the key of an object that a loop over `all` will reach soon; `at` is the loop's index. By the time a
/// large batch is closed, its objects are no longer in the CPU cache.
inline void prefetch_ahead(std::span<stored_object* const> all, std::size_t at) noexcept {
    constexpr std::size_t distance = 12;
    const stored_object* const later = all[std::min(at + distance, all.size() - 1)];
    crdt::detail::prefetch(later);
    crdt::detail::prefetch(later + 1);
}

} // namespace phoenix::replication
