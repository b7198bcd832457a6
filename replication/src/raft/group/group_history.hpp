// The most recent leader and membership changes in a log, as readable events.
#pragma once

#include <phoenix/replication/raft/group.hpp>

#include "raft/consensus/entry_log.hpp"

#include <span>
#include <vector>

namespace phoenix::replication::raft {

class group_history {
public:
    /// Adds the events of an entry, and returns them. Precondition: the entry is after the log's snapshot.
    std::span<const group_event> add(const entry_log& log, log_index index);

    void clear() noexcept { events_.clear(); }

    /// Oldest first.
    [[nodiscard]] const std::vector<group_event>& events() const noexcept { return events_; }

private:
    std::vector<group_event> events_;
};

} // namespace phoenix::replication::raft
