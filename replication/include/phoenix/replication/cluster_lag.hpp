// How far each member is behind a node, in changes and in seconds.
//
//   const cluster_lag lag = self.lag();
//   std::cout << to_string(lag);
//   // 2 of 3 other members have everything that node 1 has
//   // node 2 is up to date
//   // node 3 is up to date (no direct link)
//   // node 4 is 12 changes and 3.4 s behind (unreachable)
//
// The figures come from the reports that nodes exchange anyway, so a member looks behind until its report has arrived:
// about 20 ms for each hop. An idle cluster has no lag, and no clock of another machine is used.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

enum class member_route : std::uint8_t {
    linked,
    relayed, ///< a peer is linked to the member, or may lead to it and has relayed news of it in the last 30 s
    unreachable, ///< neither of these
};

struct member_lag {
    node_id node = 0;
    member_route reached = member_route::unreachable;
    /// The number of changes at this node that the member has not acknowledged, as in lag_status::changes. For an
    /// unreachable member, this may be only the changes that were made here.
    std::uint64_t changes = 0;
    /// The time since the oldest of these changes was made or arrived here.
    net::nanoseconds age{0};
    /// Objects that differed at the last comparison (convergence.hpp). Only linked members are compared.
    std::uint64_t differing_objects = 0;

    /// False for an unreachable member, since this node may not know which changes that member has.
    [[nodiscard]] bool is_up_to_date() const noexcept {
        return changes == 0 && differing_objects == 0 && reached != member_route::unreachable;
    }
};

struct cluster_lag {
    /// The id of the node from which the cluster is seen.
    node_id self = 0;
    /// All other members, sorted by id.
    std::vector<member_lag> members = {};
    /// Batches that members have reported and this node lacks. This node cannot know how many changes they contain.
    std::uint64_t missing_batches = 0;
    /// True until this node has caught up, and while the first report of a peer is missing.
    bool is_incomplete = false;

    /// The number of other members that are up to date.
    [[nodiscard]] std::size_t up_to_date() const noexcept;

    /// True if all members are known to have the same changes. An unreachable member may have made further ones, so the
    /// result is false while there is such a member. In a partial mesh, a dead member may count as relayed for 30 s.
    [[nodiscard]] bool has_converged() const noexcept;
};

/// Returns the enumerator's name.
[[nodiscard]] std::string_view to_string(member_route route) noexcept;

/// Returns one line, without a line break.
[[nodiscard]] std::string to_string(const member_lag& lag);

/// Returns a summary and a line for each member. Each line ends with a line break.
[[nodiscard]] std::string to_string(const cluster_lag& lag);

} // namespace phoenix::replication
