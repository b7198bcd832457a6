// Requests on several kinds of keys, or on several shards: KEYS, FLUSHALL and the like, and DEL, EXISTS, MGET or MSET of
// a mixed list.
//
// A write changes the consensus keys first, then the placed keys, and then the ordinary keys. It ends with the first
// part that fails. The parts are not atomic together.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/raft/group.hpp>

#include <peer/commands/command.hpp>
#include <peer/keyspace/raft_keyspace.hpp>
#include <peer/placed/placed_connection.hpp>
#include <peer/protocol/time_share.hpp>

namespace resp {

/// Answers a request whose outcome was outcome::kind::span. Errors become the reply. `keys` is the state of `group`.
/// `placed` is null if there are no placed keys.
[[nodiscard]] net::task<> answer_spanning(raft::group group, const raft_keyspace& keys,
                                          placed_connection* placed, time_share::user& share, call request);

} // namespace resp
