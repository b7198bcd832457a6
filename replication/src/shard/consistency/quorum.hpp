// Counts acknowledgements over the member list, and waits for them. Writes and reads share this code.
//
//   const acknowledgements now = members.count(wanted, true, [&](const known_peer& peer) { return ...; });
//
// Use it only on the loop's thread.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/consistency.hpp>

#include "base/change_signal.hpp"
#include "shard/progress/shard_membership.hpp"

#include <cstdint>
#include <functional>

namespace phoenix::replication::detail {

class quorum {
public:
    /// `others` must outlive this object.
    explicit quorum(const shard_membership& others) noexcept : others_(others) {}

    /// A process does not count while a later one has taken over its node id.
    void set_fenced(bool is_fenced) noexcept { counts_self_ = !is_fenced; }

    /// Counts this node if `has_self` is true. Counts another member if `has_acknowledged` returns true for the
    /// member's latest incarnation. For the levels that do not depend on the members, every known node counts.
    /// A guest counts only for its own level `local`.
    [[nodiscard]] acknowledgements
    count(consistency_level wanted, bool has_self,
          const std::function<bool(const known_peer&)>& has_acknowledged) const;

private:
    const shard_membership& others_;
    bool counts_self_ = true;
};

/// Totals of the waits for a level or a token. A wait that is cancelled or refused is not counted.
struct wait_totals {
    std::uint64_t met = 0;
    std::uint64_t timed_out = 0;
    net::nanoseconds time{0};

    void add(bool is_met, net::nanoseconds took) noexcept {
        ++(is_met ? met : timed_out);
        time += took;
    }
};

} // namespace phoenix::replication::detail
