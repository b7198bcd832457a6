// Requests on both kinds of keys: KEYS, FLUSHALL and the like, and DEL, EXISTS or MGET of a mixed list.
//
// The consensus keys come first. If the Raft group does not answer, no ordinary key is changed. The two parts are not
// atomic together.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/raft/group/group.hpp>

#include <peer/commands/command.hpp>
#include <peer/keyspace/raft_keyspace.hpp>

namespace resp {

/// Answers a request whose outcome was outcome::kind::span. Errors become the reply. `keys` is the state of `group`.
[[nodiscard]] net::task<> answer_spanning(raft::group group, const raft_keyspace& keys, call request);

} // namespace resp
