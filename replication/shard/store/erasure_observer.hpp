// Notifications about the erasure of objects. A store erases an object once it has been removed and forgotten.
#pragma once

#include <phoenix/replication/shard/store/stored_object.hpp>

#include <cstdint>
#include <limits>

namespace phoenix::replication {

/// An observer that holds store indexes (places) of objects, or pointers to them. It must not change the store.
class erasure_observer {
public:
    virtual ~erasure_observer() = default;

    /// Called before an object is erased. Another object may get its place afterwards.
    virtual void erasing(const stored_object& /*object*/) noexcept {}

    /// Returns the lowest change number that the observer still needs. An object is neither erased nor relocated while
    /// the number of its last change is at least this high.
    [[nodiscard]] virtual std::uint64_t first_change_in_use() const noexcept {
        return std::numeric_limits<std::uint64_t>::max();
    }
};

} // namespace phoenix::replication
