// The notification that an object has changed.
//
//   subscription watching = self.on_change([](const change& seen) { ... seen.state<counter>() ... });
#pragma once

#include <phoenix/replication/core/subscription.hpp>
#include <phoenix/replication/shard/store/typed_object.hpp>

#include <functional>
#include <string>

namespace phoenix::replication {

class change_feed;

struct change {
    const stored_object& object;
    /// True if a local write changed the object.
    bool here = false;
    /// True if a delta or a state from another node changed the object.
    bool elsewhere = false;
    /// The join of all changes since the last notification; null unless a subscriber of this object has asked for it.
    const object_delta* delta = nullptr;

    /// Returns the object's state; null if the state is not a `T`. Ignores the deadline.
    template <class T>
    [[nodiscard]] const T* state() const noexcept {
        const auto* const typed = dynamic_cast<const typed_object<stored_type<T>>*>(&object);
        if constexpr (std::is_same_v<stored_type<T>, T>) {
            return typed != nullptr ? &typed->state() : nullptr;
        } else {
            return typed != nullptr ? &typed->state().at(0) : nullptr;
        }
    }
};

using change_callback = std::function<void(const change&)>;

namespace detail {

/// Calls change_feed::subscribe(), whose header is not installed.
[[nodiscard]] subscription subscribe(change_feed& changes, const object_type& type, std::string key,
                                     change_callback callback, bool wants_delta);

} // namespace detail

} // namespace phoenix::replication
