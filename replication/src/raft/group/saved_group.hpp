// The state of a group in a backup, from which a new group is bootstrapped.
//
// The new group's log continues the indexes of the old one. Its members, terms and sessions are new.
#pragma once

#include <phoenix/replication/raft/state_machine.hpp>

#include "raft/log/record_file.hpp"

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>

namespace phoenix::replication::raft {

struct saved_group {
    /// The last entry that the state includes, and the group's time at that entry.
    log_index last;
    std::chrono::microseconds time;
    /// The time that has passed since the state was saved.
    std::chrono::microseconds age;
    /// The records of its snapshot, except the first (snapshot_stream.hpp).
    std::unique_ptr<record_source> records;
    /// True if the cluster has served since it was restored, so that this state may have been changed.
    bool is_outdated = false;
};

/// Returns nothing if there is no saved group with this name.
using saved_group_finder = std::function<std::optional<saved_group>(const std::string& name)>;

} // namespace phoenix::replication::raft
