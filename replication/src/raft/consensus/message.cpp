#include "raft/consensus/message.hpp"

namespace phoenix::replication::raft {

std::string_view to_string(election_cause cause) noexcept {
    switch (cause) {
    case election_cause::no_leader_known:
        return "it found no leader after its start";
    case election_cause::leader_silent:
        return "the previous leader stopped answering";
    case election_cause::connection_lost:
        return "the connection to the previous leader was lost";
    case election_cause::quorum_lost:
        return "it had lost contact with the majority";
    case election_cause::requested:
        return "a transfer was requested";
    case election_cause::leader_stopping:
        return "the previous leader was shutting down";
    case election_cause::disk_stalled:
        return "the disk of the previous leader stalled";
    case election_cause::priority:
        return "it has a higher priority than the previous leader";
    case election_cause::leader_removed:
        return "the previous leader was removed from the voters";
    case election_cause::recovery:
        return "an operator recovered the group";
    case election_cause::entry_skipped:
        return "an operator recovered the group from an entry that could not be applied";
    case election_cause::leader_unfit:
        return "the previous leader could no longer apply commands";
    }
    return "of a reason that this release does not know";
}

std::string_view to_string(replication_state state) noexcept {
    switch (state) {
    case replication_state::probing:
        return "probing";
    case replication_state::replicating:
        return "replicating";
    case replication_state::restoring:
        return "restoring";
    case replication_state::unreliable:
        return "unreliable";
    }
    return "?";
}

std::string_view to_string(refusal why) noexcept {
    switch (why) {
    case refusal::no_leader:
        return "no leader";
    case refusal::leader_changed:
        return "the leader changed";
    case refusal::transferring:
        return "the leader is handing over";
    case refusal::too_much:
        return "too many uncommitted bytes";
    case refusal::change_pending:
        return "another change of members is pending";
    case refusal::invalid_members:
        return "invalid members";
    case refusal::invalid_command:
        return "the leader considers the command invalid: see its log";
    case refusal::no_new_quorum:
        return "a majority of the remaining voters does not answer";
    }
    return "?";
}

std::string_view to_string(role value) noexcept {
    switch (value) {
    case role::follower:
        return "follower";
    case role::pre_candidate:
        return "pre-candidate";
    case role::candidate:
        return "candidate";
    case role::leader:
        return "leader";
    }
    return "?";
}

} // namespace phoenix::replication::raft
