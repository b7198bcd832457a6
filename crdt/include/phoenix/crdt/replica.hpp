// Replica ids and dots, which identify writers and their writes.
//
// A replica is one run of a node. Each start of a node must use a new, higher incarnation number. Otherwise, two writes
// could get the same dot after a crash, or after a backup was restored.
#pragma once

#include <phoenix/config.hpp>

#include <compare>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>

namespace phoenix::crdt {

/// The id of a node, which stays the same when the node restarts. The value 0 stands for no node.
///
/// An `int`, such as a literal, converts implicitly. Wider numbers need `node_id(number)`, so that an incarnation or a
/// count cannot be passed by mistake. An id converts to its number, for comparing, printing and encoding.
class node_id {
public:
    constexpr node_id() noexcept = default;

    template <std::integral Number>
    constexpr explicit(sizeof(Number) > sizeof(int)) node_id(Number number) noexcept
        : number_(static_cast<std::uint64_t>(number)) {}

    constexpr operator std::uint64_t() const noexcept { return number_; }

    /// Advances to the next id, for loops over the nodes 1 to n.
    constexpr node_id& operator++() noexcept {
        ++number_;
        return *this;
    }

    /// Lets fmt print an id.
    friend constexpr std::uint64_t format_as(std::same_as<node_id> auto id) noexcept { return id; }

private:
    std::uint64_t number_ = 0;
};

struct replica_id {
    node_id node = {};
    std::uint64_t incarnation = 0;

    friend auto operator<=>(const replica_id&, const replica_id&) = default;
};

/// Identifies one write to an object. The counters of a replica rise; under a dot_clock, they may jump.
struct dot {
    replica_id replica;
    std::uint64_t counter = 0;

    friend auto operator<=>(const dot&, const dot&) = default;
};

} // namespace phoenix::crdt

namespace phoenix {
using crdt::node_id;
}

template <>
struct std::hash<phoenix::node_id> : std::hash<std::uint64_t> {};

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
