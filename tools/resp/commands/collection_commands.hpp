// The commands that list, combine, sample or copy whole values.
#pragma once

#include <resp/commands/command.hpp>

namespace resp {

/// Also runs HKEYS and HVALS.
void run_hgetall(call& c);
void run_smembers(call& c);
/// Runs SDIFF, SINTER and SUNION.
void run_combine(call& c);
/// Runs SDIFFSTORE, SINTERSTORE and SUNIONSTORE.
void run_combine_and_store(call& c);
void run_copy(call& c);
void run_hrandfield(call& c);
void run_sintercard(call& c);
void run_srandmember(call& c);

} // namespace resp
