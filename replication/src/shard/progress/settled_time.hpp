// The cluster times up to which changes are known to have spread.
//
//   settled_time times(objects, others);
//   if (deadline <= times.stable()) { ... }         // no renewal of this deadline can be under way
//
// Some acks contain the sender's time: once the receiver has joined all batches that were reported until then, it has
// everything that the sender had at that time. A node remembers the latest such time of every other member. The earliest
// of these is its *settled time*, which it reports in turn. The earliest settled time of all members is the *stable
// time*. So it stands still while any two members have no link.
//
// All times are in microseconds since 1970, and 0 if unknown. Not thread-safe.
#pragma once

#include <phoenix/replication/detail/store/object_store.hpp>

#include "shard/progress/shard_membership.hpp"

#include <cstddef>
#include <cstdint>

namespace phoenix::replication {

class settled_time {
public:
    /// Both arguments must outlive this object.
    settled_time(const object_store& objects, const shard_membership& others) noexcept
        : objects_(objects), others_(others) {}

    /// Returns a time such that this node has joined everything that any member had then.
    [[nodiscard]] std::uint64_t here() const noexcept;

    /// Returns a time such that all earlier changes have reached every member. It is unknown while a member restarts.
    [[nodiscard]] std::uint64_t stable() const noexcept;

    /// Returns a time such that this node has all changes that a majority had then. It has heard from copies that
    /// overlap every majority, and counts itself. So one of a pair needs no other.
    [[nodiscard]] std::uint64_t overlap() const;

    /// True if this node and those that are linked to it are at least half of the members, so that overlap() advances.
    [[nodiscard]] bool reaches_half() const;

private:
    const object_store& objects_;
    const shard_membership& others_;
};

} // namespace phoenix::replication
