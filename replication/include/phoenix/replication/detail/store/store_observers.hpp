// Notifications from a store: about changes, about deltas, and about the erasure of removed objects.
#pragma once

#include <phoenix/replication/detail/store/stored_object.hpp>
#include <phoenix/replication/type_registry.hpp>

#include <cstddef>
#include <cstdint>
#include <limits>
#include <memory>
#include <span>
#include <string>
#include <utility>

namespace phoenix::replication {

/// An observer that is called after each change. Must not change the store. The object may be packed if its type has
/// a plain form (crdt/detail/plain_form.hpp).
class change_observer {
public:
    virtual ~change_observer() = default;

    virtual void changed_locally(const stored_object& object) noexcept = 0;

    virtual void changed_remotely(const stored_object& object) noexcept = 0;
};

/// An observer that must not change the store. Whole states and deltas that arrive in parts are not reported.
class delta_observer {
public:
    virtual ~delta_observer() = default;

    /// Called after a delta was joined, and before the change observers. `delta` has the type's latest version.
    virtual void joined(const stored_object& object, std::span<const std::byte> delta) noexcept = 0;

    /// Called before the object's pending delta is cleared.
    virtual void settling(const stored_object& object) noexcept = 0;
};

/// An observer that holds store indices of objects. It must not change the store.
class erasure_observer {
public:
    virtual ~erasure_observer() = default;

    /// Called before an object is erased. Another object may get its index afterwards.
    virtual void erasing(const stored_object& /*object*/) noexcept {}

    /// Called after an object was replaced by its packed form.
    virtual void packed(const stored_object& /*object*/) noexcept {}

    /// Returns the lowest change number that the observer still needs. An object is neither erased nor relocated while
    /// the number of its last change is at least this high.
    [[nodiscard]] virtual std::uint64_t first_change_in_use() const noexcept {
        return std::numeric_limits<std::uint64_t>::max();
    }
};

enum class cleanup_kind : std::uint8_t { collect, forget, compact };

/// An observer of every step that changes the state of a watched object (object_store::set_watched), even if readers
/// see no difference. It must not change any state.
class store_watcher {
public:
    virtual ~store_watcher() = default;

    /// Decides whether a new object is watched.
    [[nodiscard]] virtual bool watches(const stored_object& object) const noexcept = 0;

    /// Called before each change that readers may see. Returns the delta into which the store joins the effect, or null.
    [[nodiscard]] virtual object_delta* delta_for(const stored_object& object) = 0;

    /// Called before an object is erased that was created for a join without effect. Erasure observers are not told.
    virtual void discarding(const stored_object& object) noexcept = 0;

    /// Called after a change that no delta describes.
    virtual void replaced(const stored_object& object) noexcept = 0;

    /// Called after object_store::collect(), forget() or compact(), with their arguments.
    virtual void cleaned(const stored_object& object, cleanup_kind kind, const crdt::byte_source& stable,
                         const crdt::dot_vector& watermark = {}) noexcept = 0;
};

} // namespace phoenix::replication
