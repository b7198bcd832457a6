// Counts the other peers that have a write to consensus keys, for WAIT and WAITAOF.
//
// Only the leader tracks the logs of the members, and a client may use any peer. So the members are asked.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/rpc.hpp>

#include <resp/commands/executor.hpp>

#include <cstddef>

namespace resp {

namespace raft = phoenix::replication::raft;

class raft_copies {
public:
    /// Also answers the questions of the other peers. `calls` must outlive this object.
    raft_copies(replication::rpc& calls, raft::group group);

    /// Waits until as many other members have the committed entry `index` as `asked` requires, and returns false
    /// after `timeout`. Sets `copies` to their number in both cases.
    [[nodiscard]] net::task<bool> wait(raft::log_index index, const outcome& asked, net::nanoseconds timeout,
                                       std::size_t& copies);

private:
    replication::rpc& calls_;
    raft::group group_;
    replication::subscription serving_;
};

} // namespace resp
