// The states of the members of a group, and the reasons for a change of leader.
#pragma once

#include <cstdint>
#include <string_view>

namespace phoenix::replication::raft {

/// The reason for a change of leader. A new leader writes it into the first entry of its term, so all members learn it.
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

enum class replication_state : std::uint8_t {
    probing,     ///< searches for the last common entry, one message at a time
    replicating, ///< sends new entries without waiting for replies
    restoring,   ///< waits until the member has installed a snapshot
    unreliable,  ///< the member has lost durable entries, and is sent nothing more
};

[[nodiscard]] std::string_view to_string(replication_state state) noexcept;

enum class role : std::uint8_t { follower, pre_candidate, candidate, leader };

[[nodiscard]] std::string_view to_string(role value) noexcept;

} // namespace phoenix::replication::raft
