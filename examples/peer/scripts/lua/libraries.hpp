// The parts of Lua's standard library that scripts may use.
//
// A function is offered only if it reaches nothing outside the script, and if one call takes about as long as a pass
// over the script's memory at most. Nothing returns userdata (and so finalizers) or coroutines, or loads code.
#pragma once

#include <cstdint>

#include <lua5.1/lua.hpp>

namespace resp::lua {

/// Pushes a new table of globals, whose libraries are read-only. `random_state` is the state of math.random, and must
/// outlive all scripts.
void push_standard_globals(lua_State* state, std::uint64_t& random_state);

/// Replaces the table on top of the stack by a read-only view of it.
void make_read_only(lua_State* state);

} // namespace resp::lua
