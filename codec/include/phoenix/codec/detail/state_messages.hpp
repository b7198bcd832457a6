// The messages of fields with policies: the fields of a node, the progress of their Raft group, and their conflicts.
//
//   const frame sent = encode(field_schema{.fields = {{"worker.owner", "string", "crdt, manual"}}});
//   const commit_query asked = decode<commit_query>(request.body, bounds);
#pragma once

#include <phoenix/codec/detail/generated/state.hpp>
