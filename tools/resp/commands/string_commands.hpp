// The commands on parts of strings.
#pragma once

#include <resp/commands/command.hpp>

namespace resp {

void run_bitcount(call& c);
void run_getbit(call& c);
/// Also runs SUBSTR.
void run_getrange(call& c);

} // namespace resp
