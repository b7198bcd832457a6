// The order of objects in batches: by type, then by key.
#pragma once

#include <phoenix/replication/store/stored_object.hpp>

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace phoenix::replication {

/// A sort key for an object. The full keys of two objects are compared only if their `bytes` are equal.
struct object_order {
    std::uint64_t type;
    /// The first eight bytes of the key after the prefix that all keys share, as an order-preserving integer.
    std::uint64_t bytes;
    stored_object* object;

    friend bool operator<(const object_order& a, const object_order& b) noexcept {
        if (a.type != b.type) {
            return a.type < b.type;
        }
        return a.bytes != b.bytes ? a.bytes < b.bytes : a.object->key() < b.object->key();
    }
};

} // namespace phoenix::replication
