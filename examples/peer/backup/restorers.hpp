// Writes the keys of a backup anew: ordinary keys, placed keys and consensus keys.
//
// A number that INCR has made is written like a SET, so a repeated restore cannot double it. A key is skipped if the
// present prefixes give it another kind, since no client could reach it. A large hash or set is written in steps, and has
// the marker of replication::restore_step as its deadline meanwhile.
#pragma once

#include <phoenix/replication/node.hpp>

#include <peer/commands/executor.hpp>
#include <peer/consensus/raft_keys.hpp>

#include <string>

namespace resp {

/// `keys` is the state machine of `group`, which has the name `group_name`. All references must stay valid while the
/// node runs.
void enable_restores(replication::node& node, executor& run, const std::string& group_name, raft::group group,
                     const raft_keys& keys);

} // namespace resp
