// Notifications from a store: about changes, about deltas, and about the erasure of removed objects.
#pragma once

#include <phoenix/replication/shard/store/stored_object.hpp>
#include <phoenix/replication/shard/store/type_registry.hpp>

#include <cstddef>
#include <cstdint>
#include <limits>
#include <memory>
#include <span>
#include <string>
#include <utility>

namespace phoenix::replication {

/// An observer that is called after each change. Must not change the store.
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

/// An observer that holds store indices of objects, or pointers to them. It must not change the store.
class erasure_observer {
public:
    virtual ~erasure_observer() = default;

    /// Called before an object is erased. Another object may get its index afterwards.
    virtual void erasing(const stored_object& /*object*/) noexcept {}

    /// Returns the lowest change number that the observer still needs. An object is neither erased nor relocated while
    /// the number of its last change is at least this high.
    [[nodiscard]] virtual std::uint64_t first_change_in_use() const noexcept {
        return std::numeric_limits<std::uint64_t>::max();
    }
};

/// Marks an object that has subscribers, and collects its changes for them.
///
///   object_watch basket(types.at<text_set>(), "basket");
///   basket.collect_deltas();
///   objects.add_watch(basket);
///   ...                                         // the object changes
///   const auto delta = basket.take_delta();       // all changes since collect_deltas(), as one delta
///
/// Use only on the store's thread.
class object_watch {
public:
    object_watch(const object_type& type, std::string key) noexcept : type_(type), key_(std::move(key)) {}

    object_watch(const object_watch&) = delete;
    object_watch& operator=(const object_watch&) = delete;
    ~object_watch() = default;

    [[nodiscard]] const object_type& type() const noexcept { return type_; }

    [[nodiscard]] const std::string& key() const noexcept { return key_; }

    /// Starts to collect the object's changes for take_delta(). This makes each change more expensive.
    void collect_deltas() {
        if (delta_ == nullptr) {
            delta_ = type_.create_delta();
        }
    }

    /// Returns the join of all changes since the last call; null if collect_deltas() was not called.
    [[nodiscard]] std::unique_ptr<object_delta> take_delta() {
        return delta_ != nullptr ? std::exchange(delta_, type_.create_delta()) : nullptr;
    }

private:
    friend class object_store;

    const object_type& type_;
    const std::string key_;
    std::unique_ptr<object_delta> delta_;
};

} // namespace phoenix::replication
