// The order of objects in batches: by type, then by key.
#pragma once

#include <phoenix/replication/store/stored_object.hpp>

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace phoenix::replication {

/// An object with its position in the order by type and key. Whole keys are compared only if their `bytes` match.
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
