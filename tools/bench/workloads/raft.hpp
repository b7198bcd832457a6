// The clients of the workload `raft`, which can also put load on other groups.
#pragma once

#include <phoenix/replication/raft/group.hpp>

#include <bench/workloads/workload.hpp>

namespace bench {

/// Proposes commands of random bytes as client `number`, until it is cancelled. Throws std::runtime_error if one fails.
[[nodiscard]] net::task<> propose_commands(phoenix::replication::raft::group* group, const plan* wanted,
                                           recorder* seen, std::uint64_t number);

} // namespace bench
