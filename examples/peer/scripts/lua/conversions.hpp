// Conversions between replies and values of Lua, by the rules of Valkey.
#pragma once

#include <peer/protocol/protocol.hpp>

#include <string_view>

#include <lua5.1/lua.hpp>

namespace resp::lua {

/// Pushes a table with one field, such as {err = "ERR syntax error"}.
void push_tagged(lua_State* state, const char* tag, std::string_view text);

/// Pushes the first of `replies`, and removes it from them. Precondition: a reply_writer has written them.
void push_reply(lua_State* state, std::string_view& replies);

/// Pops a value, and writes it as a reply. `protocol` is the script's version of RESP. Runs no code of the script.
void pop_reply(lua_State* state, int protocol, reply_writer& reply);

} // namespace resp::lua
