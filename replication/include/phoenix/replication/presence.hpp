// Presence: entries that disappear by themselves when the node, or the handle, that made them is gone.
//
//   replication::presence<std::string> lobby = node.open_presence<std::string>("lobby");
//   const auto watching = lobby.on_change([](presence_event what, const auto& entry) { ... entry.value ... });
//   const replication::presence_handle<std::string> ann = lobby.join("Ann");    // until `ann` is destroyed
//   for (const auto& each : lobby.entries()) { ... each.owner.node, each.value ... }
//
// An entry is hidden once its node has been out of reach for 5 s, and is shown again if the node returns. Presence
// is not a lock: nodes that are cut off from each other see different entries. docs/guides/messages.md has the details.
// The names of rooms that begin with "phoenix." are reserved.
//
// T needs an encoding (crdt/bytes.hpp), but no registration. Use the same T for a room on all nodes: an entry that
// cannot be decoded is an error. Use all handles only on the loop's thread. They may outlive the node.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/detail/presence_registry.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/events.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication {

/// A copy of an entry. `owner` and `id` together identify the entry; several entries may have equal values.
template <class T>
struct presence_entry {
    crdt::replica_id owner;
    std::uint64_t id = 0;
    T value;

    /// Returns nothing if the value is not an encoding of T.
    [[nodiscard]] static std::optional<presence_entry> decode(const encoded_entry& from) {
        try {
            return presence_entry{
                from.owner, from.record->id,
                crdt::decode<T>(std::span<const std::byte>(from.record->value), crdt::unknown_members::skip)};
        } catch (const crdt::decode_error&) {
            return std::nullopt;
        }
    }
};

template <class T>
class presence;

/// Owns an entry of this node. Destruction removes the entry on all nodes.
template <class T>
class [[nodiscard]] presence_handle {
public:
    presence_handle() = default;
    presence_handle(presence_handle&&) noexcept = default;

    presence_handle& operator=(presence_handle&& other) noexcept {
        if (this != &other) {
            leave();
            registry_ = std::move(other.registry_);
            id_ = other.id_;
        }
        return *this;
    }

    ~presence_handle() { leave(); }

    /// False if the handle is default-constructed or moved from, or after leave().
    [[nodiscard]] bool is_active() const noexcept { return registry_ != nullptr; }

    /// Replaces the value. Other nodes may skip values that are replaced quickly. Throws like presence::join(), and
    /// then keeps the old value. Precondition: is_active().
    void update(const T& value) {
        PHOENIX_ASSERT(is_active(), "an entry is not updated after it has left");
        registry_->update(id_, crdt::encode(value));
    }

    void leave() noexcept {
        if (const std::shared_ptr<presence_registry> registry = std::move(registry_)) {
            registry->leave(id_);
        }
    }

private:
    friend class presence<T>;

    presence_handle(std::shared_ptr<presence_registry> registry, std::uint64_t id) noexcept
        : registry_(std::move(registry)), id_(id) {}

    std::shared_ptr<presence_registry> registry_;
    std::uint64_t id_ = 0;
};

/// A handle on one room, from node::open_presence(). Copies refer to the same room.
template <class T>
class presence {
public:
    static_assert(crdt::byte_value<T>, "the value of a presence entry needs an encoding: see crdt/bytes.hpp");

    using callback = std::function<void(presence_event, const presence_entry<T>&)>;

    presence(std::shared_ptr<presence_registry> registry, std::string room) noexcept
        : registry_(std::move(registry)), room_(std::move(room)) {}

    /// Adds an entry, which this node shows at once. Throws errc::limit_exceeded if the room's name and the encoded
    /// value exceed 4 KiB together, or if this node's entries would exceed presence_options::own_bytes_max. Throws
    /// errc::invalid_options if the room's name is empty, or if the node's limit for frames is below 8 KiB. Throws
    /// errc::stopping and errc::fenced.
    presence_handle<T> join(const T& value) {
        return presence_handle<T>(registry_, registry_->join(room_, crdt::encode(value)));
    }

    /// Returns the visible entries of all nodes, ordered by owner and then by the order in which they joined. Throws
    /// errc::schema_mismatch if one of them is not a T.
    [[nodiscard]] std::vector<presence_entry<T>> entries() const {
        std::vector<presence_entry<T>> found;
        for (const encoded_entry& each : registry_->entries(room_)) {
            found.push_back(decode(each));
        }
        return found;
    }

    /// Returns the number of visible entries, without decoding them. So it also counts entries of another type.
    [[nodiscard]] std::size_t size() const noexcept { return registry_->size(room_); }

    /// Calls `callback` with presence_event::joined for each entry that is visible now, and then for every change, here
    /// or on another node. Applying the events in order therefore gives the result of entries(). Calls come at the end
    /// of a turn while the node runs, never from join() or on_change(). The callback may use the node and all handles.
    /// Its exceptions are logged, and so is each entry that is not a T.
    [[nodiscard]] subscription on_change(callback handler) {
        return registry_->subscribe(room_, [handler = std::move(handler)](const encoded_change& change) {
            handler(change.what, decode(change.entry));
        });
    }

private:
    [[nodiscard]] static presence_entry<T> decode(const encoded_entry& from) {
        std::optional<presence_entry<T>> decoded = presence_entry<T>::decode(from);
        if (!decoded) {
            throw_error(errc::schema_mismatch, "reading the room " + from.record->room +
                                                   ": an entry of node " + std::to_string(from.owner.node) +
                                                   " has another type: use the same type on all nodes");
        }
        return *std::move(decoded);
    }

    std::shared_ptr<presence_registry> registry_;
    std::string room_;
};

} // namespace phoenix::replication
