#include <phoenix/replication/raft/core/message.hpp>

namespace phoenix::replication::raft {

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
