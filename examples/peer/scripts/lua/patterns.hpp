// The pattern functions of Lua's string library (section 5.4.1 of the manual of Lua 5.1).
//
// Lua's own matcher cannot be interrupted, and its recursion has no limit. This one charges its work to the sandbox.
#pragma once

#include <lua5.1/lua.hpp>

namespace resp::lua {

/// Sets find, match, gmatch and gsub in the table on top of the stack.
void add_pattern_functions(lua_State* state);

} // namespace resp::lua
