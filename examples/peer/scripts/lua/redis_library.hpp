// The library that scripts know as `redis` and as `server`.
#pragma once

#include <peer/scripts/interpreter.hpp>

#include <string_view>
#include <vector>

#include <lua5.1/lua.hpp>

namespace resp::lua {

/// The library's state. The interpreter resets it for each run.
struct redis_session {
    /// Receives the reply to each command. Its protocol is the one that the script has chosen.
    reply_writer reply;
    std::vector<std::string_view> request = {};
    script_context* context = nullptr;
};

/// `session` must outlive all runs.
void push_redis_library(lua_State* state, redis_session& session);

} // namespace resp::lua
