// A leader's record of which members keep up with its log.
//
//   watch.observe(loop.now(), group.status());      // several times per second
//   if (watch.is_lost(3)) { ... }
//
// A member keeps up if it is linked, and has stored the entries that were committed when it last kept up. So a distant
// member does, but one whose disk hangs does not. The record begins anew in each term: a node that was cut off must not
// blame the others for that time.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/raft/group.hpp>

#include <chrono>
#include <map>
#include <optional>
#include <vector>

namespace phoenix::replication::raft {

class member_watch {
public:
    /// Long enough for the restart of a process, and short enough to act before the next failure. It stands in for no
    /// fact: a voter that is replaced by mistake stays a learner, and loses nothing.
    static constexpr std::chrono::seconds patience{10};

    /// Takes the leader's status. Returns the members that have become lost with this call.
    std::vector<node_id> observe(net::monotonic_time now, const group_status& group);

    /// True if the member has kept up at the last observation.
    [[nodiscard]] bool keeps_up(node_id node) const noexcept;

    /// True if the member has not kept up for `patience`.
    [[nodiscard]] bool is_lost(node_id node) const noexcept;

    /// True if the member is lost, or was less than `patience` ago.
    [[nodiscard]] bool was_lost(node_id node) const noexcept;

private:
    struct record {
        /// The entry that the member must store next.
        log_index mark;
        std::optional<net::monotonic_time> behind_since = {};
        /// The last observation at which the member was lost.
        std::optional<net::monotonic_time> lost_at = {};
    };

    raft::term term_;
    net::monotonic_time now_;
    std::map<node_id, record> records_;
};

} // namespace phoenix::replication::raft
