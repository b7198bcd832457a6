// The reason for a change of leader. A new leader writes it into the first entry of its term, so all members learn it.
#pragma once

#include <cstdint>
#include <string_view>

namespace phoenix::replication::raft {

/// The values are part of the wire protocol.
enum class election_cause : std::uint8_t {
    no_leader_known = 0, ///< the candidate has not heard of any leader since it started
    leader_silent = 1,
    connection_lost = 2,
    quorum_lost = 3, ///< the candidate was the leader until too few members answered
    requested = 4,
    leader_stopping = 5,
    disk_stalled = 6,
    priority = 7,
    leader_removed = 8,
    recovery = 9,
    leader_unfit = 10,  ///< the previous leader could no longer apply entries
    entry_skipped = 11, ///< a recovery that skips the earlier entries which cannot be applied
};

/// Returns a clause such as "the previous leader stopped answering".
[[nodiscard]] std::string_view to_string(election_cause cause) noexcept;

} // namespace phoenix::replication::raft
