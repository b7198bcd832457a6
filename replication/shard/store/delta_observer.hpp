// Notifications about the deltas that pass through a store.
#pragma once

#include <phoenix/replication/shard/store/stored_object.hpp>

#include <cstddef>
#include <span>

namespace phoenix::replication {

/// An observer that must not change the store. Whole states and deltas that arrive in parts are not reported.
class delta_observer {
public:
    virtual ~delta_observer() = default;

    /// Called after a delta was joined, and before the change observers. `delta` has the type's latest version.
    virtual void joined(const stored_object& object, std::span<const std::byte> delta) noexcept = 0;

    /// Called before the object's pending delta is cleared.
    virtual void settling(const stored_object& object) noexcept = 0;
};

} // namespace phoenix::replication
