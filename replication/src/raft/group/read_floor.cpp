#include "raft/group/read_floor.hpp"

namespace phoenix::replication::raft {

read_floor::read_floor(const consensus& core, bool is_commit_exact) {
    const entry_log& log = core.log();
    const log_index recorded = log.committed();
    // A process may have stopped during its first catch-up. The entry that adds this member follows all older data.
    const bool has_caught_up = recorded != log_index() && log.members_at(recorded).has(core.self());
    first_readable_ = has_caught_up ? std::optional(recorded) : std::nullopt;
    if (is_commit_exact || log.last() == recorded) {
        return;
    }
    tail_ = {log.last(), log.last_term(), log.last_time()};
    for (log_index index = log.last(); index > recorded && !tail_.has_commands; index = index.previous()) {
        tail_.has_commands = is_command(log.at(index).kind);
    }
}

bool read_floor::is_tail_settled(const applied_state& state, const entry_log& log) const noexcept {
    // An entry of a later term follows all entries of the tail that were committed.
    if (state.index() >= tail_.last || log.term_at(state.index()) > tail_.last_term) {
        return true;
    }
    // Other entries than commands change the state only by their time.
    const std::optional<std::chrono::microseconds> deadline = state.next_deadline();
    return !tail_.has_commands && (!deadline || *deadline > tail_.last_time);
}

} // namespace phoenix::replication::raft
