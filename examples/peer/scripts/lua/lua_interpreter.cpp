#include <peer/protocol/command_error.hpp>
#include <peer/protocol/scope_guard.hpp>
#include <peer/scripts/interpreter.hpp>
#include <peer/scripts/lua/conversions.hpp>
#include <peer/scripts/lua/libraries.hpp>
#include <peer/scripts/lua/redis_library.hpp>
#include <peer/scripts/lua/sandbox.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <random>
#include <string>
#include <utility>

namespace resp::lua {

namespace {

constexpr const char* chunk_name = "@user_script";

struct compiled_script : script {
    compiled_script(std::string_view text, std::shared_ptr<sandbox> owner)
        : script(text), box(std::move(owner)) {}

    compiled_script(const compiled_script&) = delete;
    compiled_script& operator=(const compiled_script&) = delete;

    ~compiled_script() { box->release(function); }

    std::shared_ptr<sandbox> box;
    /// A reference into Lua's registry.
    int function = LUA_NOREF;
};

/// Feeds the parser in small pieces, so that the limit on time applies: some sources take quadratic time.
const char* read_source(lua_State* state, void* source, std::size_t* size) {
    constexpr std::size_t piece_bytes = 64;
    sandbox::of(state).charge(1);
    std::string_view& rest = *static_cast<std::string_view*>(source);
    const char* const piece = rest.data();
    *size = std::min(rest.size(), piece_bytes);
    rest.remove_prefix(*size);
    return piece;
}

/// The error handler. It stores the script's current line in the `int` to which its upvalue points.
int record_error_line(lua_State* state) {
    int& line = *static_cast<int*>(lua_touserdata(state, lua_upvalueindex(1)));
    lua_Debug frame{};
    for (int level = 1; line <= 0 && lua_getstack(state, level, &frame) != 0; ++level) {
        lua_getinfo(state, "l", &frame);
        line = frame.currentline;
    }
    return 1;
}

/// Returns the reply for the error value on top of the stack.
[[nodiscard]] std::string describe_error(lua_State* state, int line) {
    constexpr std::size_t bytes_max = 4096;
    const bool is_table = lua_istable(state, -1);
    const bool has_code = is_table && push_field(state, "err", LUA_TSTRING);
    const std::string_view text = lua_isstring(state, -1) != 0 ? to_view(state, -1)
                                  : is_table                   ? "unknown error"
                                                               : luaL_typename(state, -1);
    return fmt::format("{}{} script: on {}:{}.", has_code ? "" : "ERR ", text.substr(0, bytes_max),
                       chunk_name, line);
}

void push_texts(lua_State* state, std::span<const std::string_view> texts) {
    sandbox& box = sandbox::of(state);
    lua_createtable(state, static_cast<int>(texts.size()), 0);
    int index = 0;
    for (const std::string_view each : texts) {
        box.charge(1);
        push_text(state, each);
        lua_rawseti(state, -2, ++index);
    }
}

class lua_interpreter final : public interpreter {
public:
    explicit lua_interpreter(const script_limits& limits)
        : box_(std::make_shared<sandbox>(limits)), session_{reply_writer(2, limits.memory_max)} {
        script_budget budget;
        box_->protect(budget, [this](lua_State* state) { set_up(state); });
    }

    std::shared_ptr<const script> compile(std::string_view source, script_budget& budget) override {
        auto code = std::make_shared<compiled_script>(source, box_);
        std::string_view body = code->body();
        if (body.starts_with(LUA_SIGNATURE[0])) {
            refuse("ERR Error compiling script (new function): expected source text, found bytecode");
        }
        box_->protect(budget, [&](lua_State* state) {
            // Lua 5.1.5 can collect the chunk's name while it parses (CVE-2025-49844). So the name is kept on the
            // stack. The collector pauses, too, which makes the size of the result known.
            lua_pushstring(state, chunk_name);
            lua_gc(state, LUA_GCSTOP, 0);
            const std::size_t before = box_->used_bytes();
            const int status = lua_load(state, read_source, &body, chunk_name);
            code->compiled_bytes = box_->used_bytes() - before;
            lua_gc(state, LUA_GCRESTART, 0);
            box_->propagate_stop();
            if (status != 0) {
                refuse(fmt::format("ERR Error compiling script (new function): {}", to_view(state, -1)));
            }
            code->function = luaL_ref(state, LUA_REGISTRYINDEX);
        });
        return code;
    }

    void run(const script& code, std::span<const std::string_view> keys,
             std::span<const std::string_view> arguments, script_context& context, reply_writer& reply,
             script_budget& budget) override {
        session_.context = &context;
        session_.reply.set_protocol(2);
        random_state_ = seeds_();
        error_line_ = 0;
        const scope_guard release_reply([this] { session_.reply.clear(); });
        std::string error;
        box_->protect(budget, [&](lua_State* state) {
            constexpr int globals = 1;
            constexpr int handler = 2;
            box_->prepare_for_string(code.source.size());
            lua_rawgeti(state, LUA_REGISTRYINDEX, globals_);
            lua_rawgeti(state, LUA_REGISTRYINDEX, error_handler_);
            lua_rawgeti(state, LUA_REGISTRYINDEX, static_cast<const compiled_script&>(code).function);
            push_texts(state, keys);
            push_texts(state, arguments);
            pop_inputs(state, globals);
            const int status = lua_pcall(state, 0, 1, handler);
            // All that the script has stored in these tables becomes garbage.
            lua_pushboolean(state, 0);
            lua_pushboolean(state, 0);
            pop_inputs(state, globals);
            box_->propagate_stop();
            if (status != 0) {
                error = describe_error(state, error_line_);
            } else {
                pop_reply(state, session_.reply.protocol(), reply);
            }
        });
        if (!error.empty()) {
            throw command_error(error);
        }
    }

private:
    static void pop_inputs(lua_State* state, int globals) {
        lua_setfield(state, globals, "ARGV");
        lua_setfield(state, globals, "KEYS");
    }

    void set_up(lua_State* state) {
        // Creates the head of the list of free references, so that sandbox::release() never allocates.
        lua_pushinteger(state, 0);
        lua_rawseti(state, LUA_REGISTRYINDEX, 0);

        push_standard_globals(state, random_state_);
        push_redis_library(state, session_);
        make_read_only(state);
        lua_pushvalue(state, -1);
        lua_setfield(state, 1, "redis");
        lua_setfield(state, 1, "server");

        lua_pushvalue(state, 1);
        make_read_only(state);
        lua_pushvalue(state, -1);
        lua_setfield(state, 1, "_G");
        lua_replace(state, LUA_GLOBALSINDEX);
        globals_ = luaL_ref(state, LUA_REGISTRYINDEX);

        lua_pushlightuserdata(state, &error_line_);
        lua_pushcclosure(state, record_error_line, 1);
        error_handler_ = luaL_ref(state, LUA_REGISTRYINDEX);
    }

    std::shared_ptr<sandbox> box_;
    redis_session session_;
    /// References into Lua's registry. Scripts see only a read-only view of the globals.
    int globals_ = LUA_NOREF;
    int error_handler_ = LUA_NOREF;
    int error_line_ = 0;
    /// Each run gets a new seed, so math.randomseed() affects no other script.
    std::mt19937_64 seeds_{std::random_device()()};
    std::uint64_t random_state_ = 0;
};

} // namespace

} // namespace resp::lua

std::unique_ptr<resp::interpreter> resp::make_interpreter(const script_limits& limits) {
    return std::make_unique<lua::lua_interpreter>(limits);
}
