// The rules by which a node knows that it has heard of all confirmed writes of a shard.
//
//   if (is_quorum(witnesses, majority) || (are_holders_known && is_census(witnesses, majority))) { ... }
//
// A write is confirmed by a majority (factor / 2 + 1) of *counted* copies. Replicas change, so the copies record who is
// counted, and each write stays on a majority of the counted copies, or on all of them. The record spreads like a write:
// a copy confirms nothing before a quorum has stored that it is counted. So a node with an outdated record learns the
// present one from its answers, or does not get enough answers.
//
// For each rule, tests/models/holders.py shows a schedule that fails without it.
#pragma once

#include <phoenix/codec/detail/generated/membership.hpp>
#include <phoenix/crdt/replica.hpp>

#include <cstddef>
#include <cstdint>
#include <span>

namespace phoenix::replication::detail {

/// The steps of a copy in the record, which repeat. All but the first are counted.
enum class standing : std::uint8_t {
    none,
    enrolling,  ///< the copy waits until a quorum knows of it
    confirming, ///< the copy's acknowledgements count towards levels
    retiring,   ///< they no longer count, but a confirmed write may still rely on this copy
};

[[nodiscard]] constexpr standing standing_of(const codec::member_standing& entry) noexcept {
    return static_cast<standing>(entry.step % 4);
}

enum class answer : std::uint8_t {
    none,
    closed, ///< the node has given all that it has, but it may have lost writes, or have no copy
    open,   ///< the node has given all writes that it has ever confirmed
};

/// A node that is a holder, or counted, or both.
struct witness {
    node_id node = 0;
    standing counted = standing::none;
    answer heard = answer::none;
    bool is_holder = false;
};

/// True if the open answers overlap every majority that may have confirmed a write.
[[nodiscard]] bool is_quorum(std::span<const witness> all, std::size_t majority) noexcept;

/// True if the answers have all confirmed writes that still exist, although they are no quorum. Precondition: no holder
/// is missing from `all`, and no data has moved between the answers.
[[nodiscard]] bool is_census(std::span<const witness> all) noexcept;

} // namespace phoenix::replication::detail
