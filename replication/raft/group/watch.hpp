// The commands that a Raft group has applied, in order and exactly once each, even across leader changes.
//
//   co_await stock.catch_up();                             // then read the state
//   raft::watch changes = stock.watch(stock.applied().next());
//   for (;;) { const raft::change next = co_await changes.next(); ... }
//
// Indexes are the same on all nodes. So a client whose node has failed can connect to another node, and continue from
// the last index that it received.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/raft/core/ids.hpp>

#include <chrono>
#include <cstddef>
#include <vector>

namespace phoenix::replication::raft {

class hosted_group;

/// A copy of an applied command.
struct change {
    log_index index;
    std::chrono::microseconds time{0};
    std::vector<std::byte> data;
};

/// Must not outlive its node.
class watch {
public:
    watch(hosted_group& of, log_index from) noexcept : group_(&of), next_(from) {}

    /// The index at which next() resumes.
    [[nodiscard]] log_index position() const noexcept { return next_; }

    /// Waits for the next command. A cancelled wait skips nothing. Throws errc::compacted if a snapshot has replaced
    /// the entries; in that case, read the state and start a new watch from there. Throws errc::unavailable if this
    /// node has stopped applying entries, or is no longer a member.
    [[nodiscard]] net::task<change> next();

private:
    hosted_group* group_;
    log_index next_;
};

} // namespace phoenix::replication::raft
