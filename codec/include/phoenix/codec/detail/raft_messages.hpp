// Messages between the members of Raft groups.
//
//   raft_steps all;
//   all.steps.push_back({.group = group, .to_disk = disk, .term = 3, .kind = raft_kind::read_index});
//   all.reads.push_back({.id = 17});
//   const frame sent = encode(all, bounds);
//
// One frame carries the messages of any number of groups. docs/reference/wire.md describes how Raft uses these
// messages.
#pragma once

#include <phoenix/codec/detail/generated/raft.hpp>
