#include <peer/scripts/lua/conversions.hpp>

#include <peer/protocol/command_error.hpp>
#include <peer/scripts/lua/sandbox.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <string>

namespace resp::lua {

namespace {

/// The slots of Lua's stack that one level of a nested value needs.
constexpr int slots_per_level = 8;

/// Replaces the value on top of the stack by a table that has it as its only field.
void wrap_in_table(lua_State* state, const char* tag) {
    lua_createtable(state, 0, 1);
    lua_insert(state, -2);
    lua_setfield(state, -2, tag);
}

void push_aggregate(lua_State* state, char kind, int size, std::string_view& replies) {
    luaL_checkstack(state, slots_per_level, "reply too deep");
    lua_createtable(state, kind == '*' ? size : 0, kind == '*' ? 0 : size);
    for (int index = 1; index <= size; ++index) {
        sandbox::of(state).charge(1);
        push_reply(state, replies);
        if (kind == '*') {
            lua_rawseti(state, -2, index);
        } else {
            kind == '%' ? push_reply(state, replies) : lua_pushboolean(state, 1);
            lua_rawset(state, -3);
        }
    }
    if (kind != '*') {
        wrap_in_table(state, kind == '%' ? "map" : "set");
    }
}

/// Writes the result of a script. Its tables may contain themselves, or share parts, so its size needs limits.
class result_writer {
public:
    result_writer(lua_State* state, int protocol, reply_writer& reply)
        : state_(state), box_(sandbox::of(state)), protocol_(protocol), reply_(reply), begin_(reply.size()) {}

    void pop(int depth) {
        box_.charge(1);
        const int top = lua_gettop(state_);
        const int type = lua_type(state_, top);
        if (type == LUA_TNUMBER) {
            reply_.integer(to_integer(lua_tonumber(state_, top)));
        } else if (type == LUA_TSTRING) {
            reply_.bulk(to_view(state_, top));
        } else if (type == LUA_TTABLE) {
            write_table(depth + 1);
        } else if (type == LUA_TBOOLEAN && protocol_ == 3) {
            reply_.boolean(lua_toboolean(state_, top) != 0);
        } else if (type == LUA_TBOOLEAN && lua_toboolean(state_, top) != 0) {
            reply_.integer(1);
        } else {
            reply_.null();
        }
        lua_settop(state_, top - 1);
        if (reply_.size() - begin_ > box_.limits().memory_max) {
            refuse(fmt::format("ERR the script's reply is larger than {} bytes (--script-memory-max)",
                               box_.limits().memory_max));
        }
    }

private:
    static constexpr int depth_max = 128;

    // These functions write the value on top of the stack, and may leave further values above it.

    void write_table(int depth) {
        if (depth > depth_max || lua_checkstack(state_, slots_per_level) == 0) {
            refuse("ERR reached lua stack limit");
        }
        if (push_field(state_, "err", LUA_TSTRING)) {
            reply_.raw(fmt::format("-{}\r\n", as_line()));
        } else if (push_field(state_, "ok", LUA_TSTRING)) {
            reply_.raw(fmt::format("+{}\r\n", as_line()));
        } else if (push_field(state_, "double", LUA_TNUMBER)) {
            reply_.real(lua_tonumber(state_, -1));
        } else if (push_field(state_, "big_number", LUA_TSTRING)) {
            reply_.protocol() == 3 ? reply_.raw(fmt::format("({}\r\n", as_line())) : reply_.bulk(as_line());
        } else if (push_field(state_, "verbatim_string", LUA_TTABLE)) {
            write_verbatim();
        } else if (push_field(state_, "map", LUA_TTABLE)) {
            write_pairs(true, depth);
        } else if (push_field(state_, "set", LUA_TTABLE)) {
            write_pairs(false, depth);
        } else {
            write_array(depth);
        }
    }

    [[nodiscard]] std::string as_line() const {
        std::string text(to_view(state_, -1));
        std::ranges::replace_if(text, [](char each) { return each == '\r' || each == '\n'; }, ' ');
        return text;
    }

    void write_verbatim() {
        if (!push_field(state_, "format", LUA_TSTRING)) {
            return reply_.array(0);
        }
        std::string format(to_view(state_, -1).substr(0, 3));
        format.resize(3, ' ');
        lua_pop(state_, 1);
        if (!push_field(state_, "string", LUA_TSTRING)) {
            return reply_.array(0);
        }
        const std::string_view text = to_view(state_, -1);
        reply_.protocol() == 3 ? reply_.raw(fmt::format("={}\r\n{}:{}\r\n", text.size() + 4, format, text))
                               : reply_.bulk(text);
    }

    void write_pairs(bool has_values, int depth) {
        // The pairs are copied into an array, since a weak table could lose some after they were counted.
        lua_newtable(state_);
        int size = 0;
        for (lua_pushnil(state_); lua_next(state_, -3) != 0;) {
            box_.charge(1);
            lua_pushvalue(state_, -2);
            lua_rawseti(state_, -4, ++size);
            has_values ? lua_rawseti(state_, -3, ++size) : lua_pop(state_, 1);
        }
        has_values ? reply_.map(static_cast<std::size_t>(size / 2))
                   : reply_.set(static_cast<std::size_t>(size));
        write_elements(size, depth);
    }

    /// An array ends before its first nil.
    void write_array(int depth) {
        int size = 0;
        for (lua_rawgeti(state_, -1, 1); !lua_isnil(state_, -1); lua_rawgeti(state_, -1, ++size + 1)) {
            box_.charge(1);
            lua_pop(state_, 1);
        }
        lua_pop(state_, 1);
        reply_.array(static_cast<std::size_t>(size));
        write_elements(size, depth);
    }

    void write_elements(int size, int depth) {
        for (int index = 1; index <= size; ++index) {
            lua_rawgeti(state_, -1, index);
            pop(depth);
        }
    }

    lua_State* state_;
    sandbox& box_;
    int protocol_;
    reply_writer& reply_;
    std::size_t begin_;
};

} // namespace

void push_tagged(lua_State* state, const char* tag, std::string_view text) {
    push_text(state, text);
    wrap_in_table(state, tag);
}

void push_reply(lua_State* state, std::string_view& replies) {
    const char kind = replies.at(0);
    const std::string_view head = replies.substr(1, replies.find('\r') - 1);
    replies = replies.substr(head.size() + 3);
    const std::int64_t number = parse_integer(head).value_or(-1);
    if (kind == ':') {
        lua_pushnumber(state, static_cast<double>(number));
    } else if (kind == '+' || kind == '-') {
        push_tagged(state, kind == '+' ? "ok" : "err", head);
    } else if (kind == '_') {
        lua_pushnil(state);
    } else if (kind == ',') {
        push_text(state, head);
        lua_pushnumber(state, lua_tonumber(state, -1));
        lua_replace(state, -2);
        wrap_in_table(state, "double");
    } else if (number < 0) {
        // A boolean, or a null of version 2.
        lua_pushboolean(state, head == "t" ? 1 : 0);
    } else if (kind == '$' || kind == '=') {
        const std::string_view text = replies.substr(0, static_cast<std::size_t>(number));
        replies = replies.substr(text.size() + 2);
        if (kind == '$') {
            return push_text(state, text);
        }
        push_tagged(state, "format", text.substr(0, 3));
        push_text(state, text.substr(4));
        lua_setfield(state, -2, "string");
        wrap_in_table(state, "verbatim_string");
    } else {
        push_aggregate(state, kind, static_cast<int>(number), replies);
    }
}

void pop_reply(lua_State* state, int protocol, reply_writer& reply) {
    result_writer(state, protocol, reply).pop(0);
}

} // namespace resp::lua
