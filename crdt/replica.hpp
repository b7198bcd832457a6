// Replica ids and dots, which identify writers and their writes.
//
// A replica is one run of a node. Each start of a node must use a new, higher incarnation number. Otherwise, two writes
// could get the same dot after a crash, or after a backup was restored.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>

namespace phoenix::crdt {

struct replica_id {
    std::uint64_t node = 0;
    std::uint64_t incarnation = 0;

    friend auto operator<=>(const replica_id&, const replica_id&) = default;
};

/// Identifies one write to an object. Each replica numbers its writes to the object, starting at 1.
struct dot {
    replica_id replica;
    std::uint64_t counter = 0;

    friend auto operator<=>(const dot&, const dot&) = default;
};

} // namespace phoenix::crdt

template <>
struct std::hash<phoenix::crdt::replica_id> {
    [[nodiscard]] std::size_t operator()(const phoenix::crdt::replica_id& id) const noexcept {
        return std::hash<std::uint64_t>()(id.node * 0x9e3779b97f4a7c15U ^ id.incarnation);
    }
};

template <>
struct std::hash<phoenix::crdt::dot> {
    [[nodiscard]] std::size_t operator()(const phoenix::crdt::dot& d) const noexcept {
        return std::hash<phoenix::crdt::replica_id>()(d.replica) * 0x9e3779b97f4a7c15U ^ d.counter;
    }
};
