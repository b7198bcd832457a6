// The identifiers of Raft: terms, log indexes and member ids.
#pragma once

#include <phoenix/crdt/replica.hpp>

#include <compare>
#include <cstdint>
#include <ostream>

namespace phoenix::replication::raft {

/// A term: a period with at most one leader. Terms are numbered from 1; 0 means "before the first election".
struct term {
    constexpr term() noexcept = default;

    constexpr explicit term(std::uint64_t number) noexcept : value(number) {}

    [[nodiscard]] constexpr term next() const noexcept { return term(value + 1); }

    friend constexpr auto operator<=>(const term&, const term&) noexcept = default;

    friend std::ostream& operator<<(std::ostream& out, term shown) { return out << shown.value; }

    std::uint64_t value = 0;
};

/// The position of an entry in the log of a group. The first entry has index 1.
struct log_index {
    constexpr log_index() noexcept = default;

    constexpr explicit log_index(std::uint64_t number) noexcept : value(number) {}

    [[nodiscard]] constexpr log_index next() const noexcept { return log_index(value + 1); }

    /// Precondition: this is not index 0.
    [[nodiscard]] constexpr log_index previous() const noexcept { return log_index(value - 1); }

    friend constexpr auto operator<=>(const log_index&, const log_index&) noexcept = default;

    friend std::ostream& operator<<(std::ostream& out, log_index shown) { return out << shown.value; }

    std::uint64_t value = 0;
};

/// A member of a group: a node with the data directory that it uses. A node whose directory was emptied or copied has a
/// new disk id, and is therefore a new member. If it kept its old identity, it could vote twice in the same term.
struct member_id {
    constexpr member_id() noexcept = default;

    constexpr member_id(node_id its_node, std::uint64_t its_disk) noexcept : node(its_node), disk(its_disk) {}

    /// False for the default value, which stands for "nobody".
    constexpr explicit operator bool() const noexcept { return node != 0; }

    friend constexpr auto operator<=>(const member_id&, const member_id&) noexcept = default;

    node_id node = 0;
    std::uint64_t disk = 0;
};

} // namespace phoenix::replication::raft
