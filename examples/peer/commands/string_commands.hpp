// The commands on parts of strings and on decimal numbers. The templates are defined for `call` and `raft_call`.
#pragma once

#include <peer/commands/raft_call.hpp>

namespace resp {

template <class Call>
void run_bitcount(Call& c);
template <class Call>
void run_getbit(Call& c);
/// Also runs SUBSTR.
template <class Call>
void run_getrange(Call& c);

// These rewrite a whole value. On an ordinary key, they would discard the concurrent changes of other peers.
void run_hincrbyfloat(raft_call& c);
void run_incrbyfloat(raft_call& c);
void run_setrange(raft_call& c);

} // namespace resp
