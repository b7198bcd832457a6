// A state of Lua whose work is bounded in steps, CPU time and memory.
//
//   sandbox box(limits);
//   box.protect(budget, [&](lua_State* state) { lua_call(state, 0, 1); });       // throws at a limit
//
// Lua must be compiled as C++. Its errors are then exceptions, which run the destructors of the functions here.
#pragma once

#include <peer/scripts/script.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <initializer_list>
#include <limits>
#include <string_view>

#include <lua5.1/lua.hpp>

namespace resp::lua {

class sandbox {
public:
    explicit sandbox(const script_limits& limits);
    sandbox(const sandbox&) = delete;
    sandbox& operator=(const sandbox&) = delete;
    ~sandbox();

    [[nodiscard]] static sandbox& of(lua_State* state) noexcept {
        void* box = nullptr;
        lua_getallocf(state, &box);
        return *static_cast<sandbox*>(box);
    }

    /// Calls `work(state)` with an empty stack. Throws the exceptions of `work`, the argument of
    /// stop(), and command_error for a limit or an error of Lua.
    template <class Work>
    void protect(script_budget& budget, Work work);

    /// Counts work that Lua's instructions do not show. Stops at a limit.
    void charge(std::uint64_t steps) {
        budget_.steps += steps;
        if (budget_.steps >= next_check_) {
            check_limits();
        }
    }

    /// If a string of this size can make an instruction slow, checks the limits after each one until protect() ends.
    void prepare_for_string(std::size_t bytes) noexcept;

    /// Ends protect() with an exception. A script cannot catch it.
    [[noreturn]] void stop(std::exception_ptr reason);

    /// Continues a stop that a protected call of Lua has caught. Every such call must be followed by this one.
    void propagate_stop();

    /// Frees a result of luaL_ref() for the registry. Needs no protection.
    void release(int reference) noexcept { luaL_unref(state_, LUA_REGISTRYINDEX, reference); }

    [[nodiscard]] const script_limits& limits() const noexcept { return limits_; }

    /// Includes garbage.
    [[nodiscard]] std::size_t used_bytes() const noexcept { return used_bytes_; }

private:
    static constexpr std::size_t unlimited = std::numeric_limits<std::size_t>::max();

    static void* allocate(void* owner, void* block, std::size_t old_size, std::size_t new_size) noexcept;
    static void on_hook(lua_State* state, lua_Debug* event);

    void call_protected(script_budget& budget, lua_CFunction function, void* argument);
    void check_limits();

    const script_limits limits_;
    lua_State* state_ = nullptr;
    std::size_t used_bytes_ = 0;
    /// The used bytes after the last full collection outside protect().
    std::size_t live_bytes_ = 0;

    // --- The current call of protect().
    std::size_t bytes_max_ = unlimited;
    std::size_t collect_above_ = unlimited;
    bool is_out_of_memory_ = false;
    script_budget budget_;
    std::uint64_t next_check_ = 0;
    /// Reading the CPU time is a system call, so it is done only when the kernel's coarse clock has ticked.
    std::chrono::nanoseconds last_tick_{0};
    std::exception_ptr stop_reason_;
};

/// Adapts a function that may throw. Lua would otherwise swallow the exception.
template <lua_CFunction Function>
int stopping_on_exception(lua_State* state) {
    try {
        return Function(state);
    } catch (const std::exception&) {
        sandbox::of(state).stop(std::current_exception());
    }
}

template <class Work>
int invoke_work(lua_State* state) {
    Work& work = *static_cast<Work*>(lua_touserdata(state, 1));
    lua_settop(state, 0);
    work(state);
    return 0;
}

template <class Work>
void sandbox::protect(script_budget& budget, Work work) {
    call_protected(budget, stopping_on_exception<invoke_work<Work>>, &work);
}

/// Raises an error that a script can catch. It begins with the script's current line.
[[noreturn]] void raise_error(lua_State* state, const char* message);

inline void push_text(lua_State* state, std::string_view text) {
    lua_pushlstring(state, text.empty() ? "" : text.data(), text.size());
}

/// Returns the text of a string or a number, and an empty text for other values. Valid while the value is on the stack.
[[nodiscard]] inline std::string_view to_view(lua_State* state, int index) {
    std::size_t size = 0;
    const char* const text = lua_tolstring(state, index, &size);
    return text != nullptr ? std::string_view(text, size) : "";
}

/// Like to_view(), but raises an error for other values.
[[nodiscard]] inline std::string_view text_argument(lua_State* state, int index) {
    std::size_t size = 0;
    const char* const text = luaL_checklstring(state, index, &size);
    return {text, size};
}

/// Truncates a number. Returns the lowest integer if it is out of range, as Valkey does on x86-64.
[[nodiscard]] inline std::int64_t to_integer(double number) noexcept {
    return number >= -0x1p63 && number < 0x1p63 ? static_cast<std::int64_t>(number)
                                                : std::numeric_limits<std::int64_t>::min();
}

/// Pushes a field of the table on top of the stack, if it has this type. Runs no metamethod.
[[nodiscard]] bool push_field(lua_State* state, std::string_view name, int type);

/// Sets fields of the table on top of the stack. Each function gets `upvalue` as light userdata.
void set_functions(lua_State* state, std::initializer_list<luaL_Reg> functions, void* upvalue = nullptr);

} // namespace resp::lua
