// The oldest state that a member may show to stale reads, so that it never goes back behind what it has shown before a
// restart, and never shows a state that has yet to arrive as an empty one.
#pragma once

#include "raft/consensus/consensus.hpp"
#include "raft/group/applied_state.hpp"

#include <chrono>
#include <optional>

namespace phoenix::replication::raft {

class read_floor {
public:
    read_floor() = default;
    /// Takes the floor from the log of a member that has just started. See saved_state::is_commit_exact.
    read_floor(const consensus& core, bool is_commit_exact);

    /// False until the log, or the first leader, has named an entry to wait for.
    [[nodiscard]] bool is_known() const noexcept { return first_readable_.has_value(); }

    /// Precondition: !is_known().
    void set(log_index index) noexcept { first_readable_ = index; }

    /// True if `state` may be read. Precondition for both: the state is complete.
    [[nodiscard]] bool is_reached(const applied_state& state, const entry_log& log) const noexcept {
        return first_readable_ && state.index() >= *first_readable_ && state.has_begun() &&
               is_tail_settled(state, log);
    }

    /// True if the state lacks no change that the previous process can have shown.
    [[nodiscard]] bool is_tail_settled(const applied_state& state, const entry_log& log) const noexcept;

    /// False if the previous process cannot have shown any state beyond the recorded commit index.
    [[nodiscard]] bool has_tail() const noexcept { return tail_.last != log_index(); }

private:
    /// The end of the log at the start. The commit index reaches the disk late, so the previous process may have applied
    /// and confirmed entries beyond the recorded one. Empty if that process has recorded the exact index when it
    /// stopped.
    struct log_tail {
        log_index last;
        term last_term;
        std::chrono::microseconds last_time{0};
        /// True if a command follows the recorded commit index.
        bool has_commands = false;
    };

    /// The last entry that an earlier process has recorded as committed, or else the first leader's commit index.
    std::optional<log_index> first_readable_;
    log_tail tail_;
};

} // namespace phoenix::replication::raft
