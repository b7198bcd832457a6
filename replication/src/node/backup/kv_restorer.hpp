// The restore of a raft::kv.
#pragma once

#include <phoenix/replication/backup.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include <memory>

namespace phoenix::replication::detail {

/// `machine` must be the state machine of `target`.
[[nodiscard]] group_restorer kv_restorer(const raft::kv& target,
                                         const std::shared_ptr<const raft::kv_machine>& machine);

} // namespace phoenix::replication::detail
