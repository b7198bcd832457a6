// Deadlines of ordinary keys, for the commands that set them.
#pragma once

#include <peer/commands/command.hpp>
#include <peer/commands/command_options.hpp>

#include <string_view>

namespace resp {

/// Converts a time argument, as in SET, to a deadline. Refuses a time that is zero, negative or too large.
[[nodiscard]] unix_milliseconds deadline_argument(call& c, std::string_view text, time_unit unit);

/// Sets the deadline of a key that exists, or deletes the key if the deadline has passed.
void expire(call& c, std::string_view key, unix_milliseconds at);

} // namespace resp
