// Notifications about objects and peers, and the subscriptions that deliver them.
//
//   subscription one = guests.on_change([](const set<std::string>& all, const auto& event) {
//       for (const std::string& name : event.removed) { ... }
//       if (event.kind == change_kind::expired) { ... }
//   });
//   subscription any = node.on_any_change([](const change& seen) { ... seen.state<counter>() ... });
//
// docs/guides/events.md describes when callbacks run.
#pragma once

#include <phoenix/crdt/diff.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/detail/store/typed_object.hpp>
#include <phoenix/replication/type_registry.hpp>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::replication {

// --- Subscriptions.

/// A registered callback, which is called until this handle is destroyed. May outlive the source of its events.
class [[nodiscard]] subscription {
public:
    subscription() = default;

    /// Owns `callback`. The source of the notifications must keep only weak references to it.
    explicit subscription(std::shared_ptr<void> callback) noexcept : callback_(std::move(callback)) {}

    [[nodiscard]] bool is_active() const noexcept { return callback_ != nullptr; }

    void end() noexcept { callback_.reset(); }

private:
    std::shared_ptr<void> callback_;
};

// --- Changes of objects.

/// The effect of a change on an object as a whole.
enum class change_kind : std::uint8_t {
    added,   ///< the object is new, has returned, or existed when the subscription began
    changed, ///< the object existed before, and still exists
    removed, ///< the object was removed, or has lost its last element
    expired, ///< the deadline has passed
};

namespace detail {
template <class Value>
using event_diff = std::conditional_t<crdt::lattice<Value>, crdt::diff<Value>, crdt::value_diff<Value>>;
}

/// The difference (crdt/diff.hpp) between an object's value and the value that the subscriber has seen last. After a
/// removal or an expiry, it lists the whole former content. For a field with a plain value, it has `before` and
/// `after`. Valid during the callback.
template <class Value>
struct change_event : detail::event_diff<Value> {
    change_kind kind = change_kind::changed;
    std::string_view key;
    /// Only for a field with a plain value: true while its conflict is unresolved. A conflict that opens, changes or
    /// ends is an event, even if the value stays the same.
    bool has_conflict = false;
};

/// A change of an object of any type. Valid during the callback.
struct change {
    /// The object as it is now. Of its members, only key() and type() are supported.
    const stored_object& object;
    /// True if a local write changed the object.
    bool here = false;
    /// True if a delta or a state from another node changed the object.
    bool elsewhere = false;
    /// True if the object's deadline has passed.
    bool is_expired = false;

    /// Returns the object's state; null if the state is not a `T`. Ignores the deadline.
    template <class T>
    [[nodiscard]] const T* state() const noexcept {
        if (object.is_packed() || !object.type().is<stored_type<T>>()) {
            return nullptr;
        }
        const stored_type<T>& stored = typed_object<stored_type<T>>::from(object).state();
        if constexpr (std::is_same_v<stored_type<T>, T>) {
            return &stored;
        } else {
            return &stored.value();
        }
    }
};

using change_callback = std::function<void(const change&)>;

// --- Links to peers.

/// The start or the end of a link to a process.
///
///   subscription watching = node.admin().on_peer([](const peer_event& seen) { ... seen.peer.node, seen.is_up ... });
///
/// Events are delivered in the order in which they happened. There is no event if a new connection to the same process
/// replaces the previous one.
struct peer_event {
    crdt::replica_id peer;
    bool is_up = false;
    /// Human-readable reason for the end of the link; empty if `is_up` is set.
    std::string reason;
};

/// The change of an entry of presence.hpp.
enum class presence_event : std::uint8_t {
    joined,  ///< the entry is new, or is shown again
    updated, ///< the entry has a new value
    left,    ///< the entry was removed or hidden
};

namespace agents {

/// A conflict that the strategy of a field could not resolve, so that a person or a program must decide.
///
///   for (const field_conflict& each : co_await node.agents().conflicts()) {
///       co_await or_throw(node.agents().resolve(each, 0));      // keeps each.writes[0]
///   }
struct field_conflict {
    struct write {
        node_id node = 0;
        crdt::timestamp time;
        /// The value as readable text. A function `to_string(value)` in the value's namespace supplies it, if there is
        /// one.
        std::string value;
    };

    /// The kind of the agent and the name of the field, such as "worker.owner".
    std::string field;
    std::string agent;
    /// Identifies this set of writes, on all nodes. A decision is refused if the set has changed since.
    std::uint64_t ticket = 0;
    /// The reason why the field's strategy found no value.
    std::string reason;
    /// The concurrent writes, in the same order on all nodes.
    std::vector<write> writes;
};

/// A field that another member declares differently.
struct dispute {
    std::string field;
    /// The member that disagrees with this node.
    node_id node = 0;
    /// A text that names the field, both nodes, both declarations and the remedy.
    std::string reason;
};

} // namespace agents

} // namespace phoenix::replication
