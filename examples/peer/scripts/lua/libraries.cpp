#include <peer/scripts/lua/libraries.hpp>

#include <peer/scripts/lua/patterns.hpp>
#include <peer/scripts/lua/sandbox.hpp>

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <functional>

namespace resp::lua {

namespace {

// --- Guards: they check the arguments of a function of Lua, which is their upvalue.

int call_original(lua_State* state) {
    return lua_tocfunction(state, lua_upvalueindex(1))(state);
}

int refuse_change(lua_State* state) {
    raise_error(state, "Attempt to modify a readonly table");
}

/// Checks that the first argument is a table, and not a result of make_read_only().
void expect_writable(lua_State* state) {
    luaL_checktype(state, 1, LUA_TTABLE);
    if (luaL_getmetafield(state, 1, "__newindex") != 0) {
        if (lua_tocfunction(state, -1) == refuse_change) {
            lua_pushliteral(state, "Attempt to modify a readonly table");
            lua_error(state);
        }
        lua_pop(state, 1);
    }
}

/// Returns an optional argument. It is small enough that Lua can add or subtract two of them as `int`.
std::int64_t index_argument(lua_State* state, int index, std::size_t otherwise) {
    const double number = luaL_optnumber(state, index, static_cast<double>(otherwise));
    luaL_argcheck(state, std::abs(number) < 0x1p30, index, "out of range");
    return to_integer(number);
}

int guard_change(lua_State* state) {
    expect_writable(state);
    return call_original(state);
}

/// Lua 5.1.5 overflows when it computes the size of a huge range (CVE-2025-46817).
int guard_unpack(lua_State* state) {
    luaL_checktype(state, 1, LUA_TTABLE);
    index_argument(state, 2, 1);
    index_argument(state, 3, lua_objlen(state, 1));
    const int count = call_original(state);
    sandbox::of(state).charge(static_cast<std::uint64_t>(count));
    return count;
}

/// For table.insert and table.remove. They visit each index behind their position, even if the table is sparse.
template <int ArgumentsWithPosition>
int guard_shift(lua_State* state) {
    expect_writable(state);
    const std::size_t size = lua_objlen(state, 1);
    luaL_argcheck(state, size < (1U << 30U), 1, "out of range");
    if (lua_gettop(state) >= ArgumentsWithPosition) {
        const std::int64_t moved = static_cast<std::int64_t>(size) - index_argument(state, 2, size);
        sandbox::of(state).charge(static_cast<std::uint64_t>(std::max<std::int64_t>(moved, 0)));
    }
    return call_original(state);
}

int is_less(lua_State* state) {
    lua_pushboolean(state, lua_lessthan(state, 1, 2));
    return 1;
}

/// Makes each comparison a call, which the sandbox counts.
int guard_sort(lua_State* state) {
    expect_writable(state);
    if (lua_isnoneornil(state, 2)) {
        lua_settop(state, 1);
        lua_pushcfunction(state, is_less);
    }
    return call_original(state);
}

/// Charges a step for each byte of the arguments. This comes first, since a function of Lua cannot be interrupted.
void charge_strings(lua_State* state) {
    for (int index = lua_gettop(state); index > 0; --index) {
        if (lua_type(state, index) == LUA_TSTRING) {
            sandbox::of(state).charge(lua_objlen(state, index));
        }
    }
}

int guard_bytes(lua_State* state) {
    charge_strings(state);
    return call_original(state);
}

int guard_concat(lua_State* state) {
    constexpr std::size_t steps_per_number = 32;
    luaL_checktype(state, 1, LUA_TTABLE);
    const std::size_t separator = to_view(state, 2).size();
    const std::int64_t last = index_argument(state, 4, lua_objlen(state, 1));
    int type = LUA_TSTRING;
    for (std::int64_t index = index_argument(state, 3, 1); index <= last && type != LUA_TNIL; ++index) {
        lua_rawgeti(state, 1, static_cast<int>(index));
        type = lua_type(state, -1);
        sandbox::of(state).charge(1 + separator +
                                  (type == LUA_TSTRING ? lua_objlen(state, -1) : steps_per_number));
        lua_pop(state, 1);
    }
    return call_original(state);
}

/// Lua's own function copies each byte separately, and loops even for an empty string.
int string_rep(lua_State* state) {
    const std::string_view text = text_argument(state, 1);
    luaL_checknumber(state, 2);
    const std::int64_t count = text.empty() ? 0 : std::max<std::int64_t>(index_argument(state, 2, 0), 0);
    const std::size_t size = text.size() * static_cast<std::size_t>(count);
    // This buffer counts as the script's memory, but the script never sees it.
    char* const bytes = static_cast<char*>(lua_newuserdata(state, size));
    for (std::size_t filled = text.copy(bytes, size); filled < size; filled *= 2) {
        std::copy_n(bytes, std::min(filled, size - filled), bytes + filled);
    }
    push_text(state, {bytes, size});
    return 1;
}

// --- Errors.

/// Calls the function at `index` with the values above it. Replaces them by true and its results, or false and its error.
bool try_call(lua_State* state, int index) {
    const bool is_ok = lua_pcall(state, lua_gettop(state) - index, LUA_MULTRET, 0) == 0;
    sandbox::of(state).propagate_stop();
    luaL_checkstack(state, 2, "too many results");
    lua_pushboolean(state, is_ok ? 1 : 0);
    lua_insert(state, index);
    return is_ok;
}

int base_pcall(lua_State* state) {
    luaL_checkany(state, 1);
    // As in Valkey, the error of a command arrives as a string.
    if (!try_call(state, 1) && lua_istable(state, -1) && push_field(state, "err", LUA_TSTRING)) {
        lua_replace(state, -2);
    }
    return lua_gettop(state);
}

/// Calls the handler after unwinding. Lua would call it at the error, where the sandbox's hook may be disabled.
int base_xpcall(lua_State* state) {
    luaL_checkany(state, 2);
    lua_settop(state, 2);
    lua_insert(state, 1);
    if (!try_call(state, 2)) {
        lua_pushvalue(state, 1);
        lua_insert(state, 3);
        try_call(state, 3);
        lua_remove(state, 3);
        lua_settop(state, 3);
    }
    return lua_gettop(state) - 1;
}

int refuse_global(lua_State* state) {
    constexpr auto only_in_valkey = std::to_array<std::string_view>(
        {"cjson", "cmsgpack", "collectgarbage", "coroutine", "gcinfo", "load", "loadstring", "os", "struct"});
    const char* const name = luaL_checkstring(state, 2);
    return luaL_error(state,
                      std::ranges::count(only_in_valkey, to_view(state, 2)) > 0
                          ? "'%s' is not available to scripts of phoenix-peer"
                          : "Script attempted to access nonexistent global variable '%s'",
                      name);
}

// --- Random numbers. Those of Lua share their seed with the whole process.

[[nodiscard]] std::uint64_t& random_state_of(lua_State* state) {
    return *static_cast<std::uint64_t*>(lua_touserdata(state, lua_upvalueindex(1)));
}

int math_randomseed(lua_State* state) {
    random_state_of(state) = static_cast<std::uint64_t>(luaL_checkinteger(state, 1));
    return 0;
}

int math_random(lua_State* state) {
    // Knuth's linear congruential generator for MMIX.
    std::uint64_t& bits = random_state_of(state);
    bits = bits * 6364136223846793005U + 1442695040888963407U;
    double number = static_cast<double>(bits >> 11U) * 0x1p-53;
    if (const int count = lua_gettop(state); count > 2) {
        raise_error(state, "wrong number of arguments");
    } else if (count > 0) {
        const double low = count == 2 ? std::trunc(luaL_checknumber(state, 1)) : 1;
        const double high = std::trunc(luaL_checknumber(state, count));
        luaL_argcheck(state, low <= high, count, "interval is empty");
        number = low + std::floor(number * (high - low + 1));
    }
    lua_pushnumber(state, number);
    return 1;
}

// --- The library `bit`, with the interface of Lua BitOp.

[[nodiscard]] std::uint32_t bits_at(lua_State* state, int index) {
    return static_cast<std::uint32_t>(to_integer(std::nearbyint(luaL_checknumber(state, index))));
}

[[nodiscard]] int shift_argument(lua_State* state) {
    return static_cast<int>(bits_at(state, 2) % 32);
}

int return_bits(lua_State* state, auto bits) {
    lua_pushnumber(state, static_cast<std::int32_t>(bits));
    return 1;
}

template <class Operation>
int fold_bits(lua_State* state) {
    charge_strings(state);
    std::uint32_t bits = bits_at(state, 1);
    for (int index = 2; index <= lua_gettop(state); ++index) {
        bits = Operation()(bits, bits_at(state, index));
    }
    return return_bits(state, bits);
}

int bit_tohex(lua_State* state) {
    std::uint32_t bits = bits_at(state, 1);
    const lua_Integer width = std::clamp<lua_Integer>(luaL_optinteger(state, 2, 8), -8, 8);
    const std::string_view digits = width < 0 ? "0123456789ABCDEF" : "0123456789abcdef";
    std::array<char, 8> text{};
    for (char& each : text) {
        bits = std::rotl(bits, 4);
        each = digits[bits % 16];
    }
    push_text(state, {text.end() - std::abs(width), text.end()});
    return 1;
}

void push_bit_library(lua_State* state) {
    lua_newtable(state);
    set_functions(state, {
                             {"arshift",
                              [](lua_State* s) {
                                  return return_bits(s, static_cast<std::int32_t>(bits_at(s, 1)) >>
                                                            shift_argument(s));
                              }},
                             {"band", fold_bits<std::bit_and<>>},
                             {"bnot",
                              [](lua_State* s) {
                                  return return_bits(s, ~bits_at(s, 1));
                              }},
                             {"bor", fold_bits<std::bit_or<>>},
                             {"bswap",
                              [](lua_State* s) {
                                  return return_bits(s, __builtin_bswap32(bits_at(s, 1)));
                              }},
                             {"bxor", fold_bits<std::bit_xor<>>},
                             {"lshift",
                              [](lua_State* s) {
                                  return return_bits(s, bits_at(s, 1) << shift_argument(s));
                              }},
                             {"rol",
                              [](lua_State* s) {
                                  return return_bits(s, std::rotl(bits_at(s, 1), shift_argument(s)));
                              }},
                             {"ror",
                              [](lua_State* s) {
                                  return return_bits(s, std::rotr(bits_at(s, 1), shift_argument(s)));
                              }},
                             {"rshift",
                              [](lua_State* s) {
                                  return return_bits(s, bits_at(s, 1) >> shift_argument(s));
                              }},
                             {"tobit",
                              [](lua_State* s) {
                                  return return_bits(s, bits_at(s, 1));
                              }},
                             {"tohex", bit_tohex},
                         });
}

// --- Assembly.

/// Pushes a new table with some fields of a library of Lua: those in `kept` as they are, and others behind guards.
void push_selection(lua_State* state, lua_CFunction open, std::initializer_list<const char*> kept,
                    std::initializer_list<luaL_Reg> guards) {
    lua_newtable(state);
    lua_pushcfunction(state, open);
    lua_call(state, 0, 1);
    for (const char* const name : kept) {
        lua_getfield(state, -1, name);
        lua_setfield(state, -3, name);
    }
    for (const luaL_Reg& guard : guards) {
        lua_getfield(state, -1, guard.name);
        lua_pushcclosure(state, guard.func, 1);
        lua_setfield(state, -3, guard.name);
    }
    lua_pop(state, 1);
}

/// Makes the read-only table on top of the stack the methods of all strings.
void set_string_methods(lua_State* state) {
    lua_pushliteral(state, "");
    lua_newtable(state);
    lua_pushvalue(state, -3);
    lua_setfield(state, -2, "__index");
    lua_pushvalue(state, -1);
    make_read_only(state);
    lua_setfield(state, -2, "__metatable");
    lua_setmetatable(state, -2);
    lua_pop(state, 1);
}

} // namespace

void make_read_only(lua_State* state) {
    // The view stays empty, so every access goes through its metatable, which scripts cannot reach.
    lua_newtable(state);
    lua_newtable(state);
    lua_pushvalue(state, -3);
    lua_setfield(state, -2, "__index");
    set_functions(state, {{"__newindex", refuse_change}});
    lua_pushboolean(state, 0);
    lua_setfield(state, -2, "__metatable");
    lua_setmetatable(state, -2);
    lua_replace(state, -2);
}

void push_standard_globals(lua_State* state, std::uint64_t& random_state) {
    push_selection(state, luaopen_base,
                   {"_VERSION", "assert", "error", "getmetatable", "ipairs", "next", "pairs", "rawequal",
                    "rawget", "select", "tonumber", "tostring", "type"},
                   {{"rawset", guard_change}, {"setmetatable", guard_change}, {"unpack", guard_unpack}});
    set_functions(state, {{"pcall", base_pcall}, {"xpcall", base_xpcall}});

    push_selection(state, luaopen_table, {"foreach", "foreachi", "getn", "maxn"},
                   {{"concat", guard_concat},
                    {"insert", guard_shift<3>},
                    {"remove", guard_shift<2>},
                    {"sort", guard_sort}});
    make_read_only(state);
    lua_setfield(state, -2, "table");

    push_selection(state, luaopen_string, {"byte", "len", "sub"},
                   {{"char", guard_bytes},
                    {"format", guard_bytes},
                    {"lower", guard_bytes},
                    {"reverse", guard_bytes},
                    {"upper", guard_bytes}});
    set_functions(state, {{"rep", string_rep}});
    add_pattern_functions(state);
    make_read_only(state);
    set_string_methods(state);
    lua_setfield(state, -2, "string");

    push_selection(state, luaopen_math,
                   {"abs",  "acos",  "asin", "atan",  "atan2", "ceil",  "cos",  "cosh",  "deg",
                    "exp",  "floor", "fmod", "frexp", "huge",  "ldexp", "log",  "log10", "mod",
                    "modf", "pi",    "pow",  "rad",   "sin",   "sinh",  "sqrt", "tan",   "tanh"},
                   {{"max", guard_bytes}, {"min", guard_bytes}});
    set_functions(state, {{"random", math_random}, {"randomseed", math_randomseed}}, &random_state);
    make_read_only(state);
    lua_setfield(state, -2, "math");

    push_bit_library(state);
    make_read_only(state);
    lua_setfield(state, -2, "bit");

    lua_newtable(state);
    set_functions(state, {{"__index", refuse_global}});
    lua_setmetatable(state, -2);
}

} // namespace resp::lua
