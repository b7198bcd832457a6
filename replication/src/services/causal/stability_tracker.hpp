// Finds the causally stable operations, from the progress reports of all members.
//
// An operation is stable here once every member has sent a report that contains it, and this node has delivered
// everything in these reports. All later operations of a member then depend on that operation.
//
// Restarts add two dangers: operations of a former incarnation may still be in transit, and a new incarnation starts
// empty. So a report counts only if it carries the same view as this node: a hash of the members and their
// incarnations. A node has no view while it is linked with a former incarnation. Hence an incarnation that is not in
// the view can have linked to a member only after that member sent its report. Such an incarnation loads the stable
// operation before it publishes any of its own.
//
// Source: C. Baquero, P. S. Almeida, A. Shoker, Pure Operation-Based Replicated Data Types (2017), section 5.
#pragma once

#include <phoenix/crdt/replica.hpp>

#include "cluster/member_list.hpp"
#include "services/causal/shared_state.hpp"

#include <cstdint>
#include <map>
#include <optional>

namespace phoenix::replication::causal::detail {

struct member_progress {
    /// According to the member list; 0 if unknown.
    std::uint64_t incarnation = 0;
    std::optional<progress> latest;
    /// The vector of the latest report that has the current view, and that lists only operations delivered here.
    std::optional<crdt::version_vector> covered;
    /// The next candidate for `covered`. It stays fixed until this node has caught up with it, since under steady load
    /// the node would never catch up with `latest`.
    std::optional<crdt::version_vector> awaited;
};

class stability_tracker {
public:
    explicit stability_tracker(const shared_state& shared) noexcept : shared_(shared) {}

    /// Adopts the member list, and examines the links.
    void observe(const member_list& listed);

    /// Keeps a report if it is about a member, and newer than the previous one.
    void record(const progress& report);

    /// Returns the operations that are stable according to the current reports; empty if a member's report is missing.
    [[nodiscard]] std::optional<crdt::version_vector> find_stable(const crdt::version_vector& delivered);

    /// Returns a member whose progress is needed for all of `delivered` to become stable; 0 if there is none.
    [[nodiscard]] node_id find_blocker(const crdt::version_vector& delivered) const noexcept;

    /// 0 while this node is a former incarnation, or is linked with one.
    [[nodiscard]] std::uint64_t view() const noexcept { return former_ != 0 ? 0 : view_; }

    /// All members except this node.
    [[nodiscard]] const std::map<node_id, member_progress>& members() const noexcept { return members_; }

private:
    void adopt(const member_list& listed);

    const shared_state& shared_;
    std::map<node_id, member_progress> members_;
    /// The value of member_list::arrivals() that `members_` and `view_` reflect.
    std::optional<std::uint64_t> arrivals_;
    std::uint64_t view_ = 0;
    /// A node whose former incarnation is this process or a linked one; 0 if there is none.
    node_id former_ = 0;
};

} // namespace phoenix::replication::causal::detail
