// The presence entries that a node knows, with their values as bytes. Programs use the typed handles of
// replication/presence.hpp, which documents the behaviour.
//
//   const std::uint64_t id = registry.join("lobby", crdt::encode(name));
//   for (const encoded_entry& each : registry.entries("lobby")) { ... each.owner, each.record->value ... }
//   registry.leave(id);
//
// Use it only on the loop's thread.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/events.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

/// One value of an entry. An update replaces the record, so a pointer to a record keeps a consistent value.
struct presence_record {
    /// Unique among all entries that the owner has ever made.
    std::uint64_t id = 0;
    std::string room;
    std::vector<std::byte> value;
};

struct encoded_entry {
    crdt::replica_id owner;
    std::shared_ptr<const presence_record> record;
};

struct encoded_change {
    presence_event what;
    encoded_entry entry;
};

class presence_registry {
public:
    using callback = std::function<void(const encoded_change&)>;

    virtual ~presence_registry() = default;

    /// Adds an entry of this node, and returns its id. Throws errc::invalid_options for an empty or reserved `room`,
    /// errc::limit_exceeded, errc::stopping and errc::fenced.
    [[nodiscard]] virtual std::uint64_t join(std::string_view room, std::vector<std::byte> value) = 0;

    /// Replaces the value of an entry of this node. Throws like join(). Precondition: the entry has not left.
    virtual void update(std::uint64_t id, std::vector<std::byte> value) = 0;

    virtual void leave(std::uint64_t id) noexcept = 0;

    /// Returns the visible entries of a room, ordered by owner and id.
    [[nodiscard]] virtual std::vector<encoded_entry> entries(std::string_view room) const = 0;

    [[nodiscard]] virtual std::size_t size(std::string_view room) const noexcept = 0;

    /// Reports each visible entry of a room as `joined`, and then all changes.
    [[nodiscard]] virtual subscription subscribe(std::string_view room, callback handler) = 0;
};

} // namespace phoenix::replication
