// Moves a group to a later version of its snapshots. The leader proposes a `version_entry`, so that all members switch
// at the same entry.
#pragma once

#include "raft/consensus/consensus.hpp"
#include "raft/group/applied_state.hpp"

#include <algorithm>
#include <cstdint>
#include <utility>

namespace phoenix::replication::raft {

class version_switch {
public:
    /// Allows the latest version. That lasts across restart().
    void finalize() noexcept { is_finalized_ = true; }

    /// Must be called when the member starts.
    void restart() noexcept {
        raised_at_ = {};
        proposed_ = {};
    }

    /// Proposes a `version_entry` if one is due. Precondition: this member leads.
    void propose(net::monotonic_time now, consensus& core, const applied_state& state);

    /// Records that the entries before `index` may have an earlier version.
    void mark_raised(log_index index) noexcept { raised_at_ = std::max(raised_at_, index); }

    [[nodiscard]] log_index raised_at() const noexcept { return raised_at_; }

private:
    bool is_finalized_ = false;
    log_index raised_at_;
    /// The term and the version of this member's last `version_entry`.
    std::pair<term, std::uint32_t> proposed_;
};

} // namespace phoenix::replication::raft
