#include <peer/scripts/lua/sandbox.hpp>

#include <peer/protocol/command_error.hpp>

#include <fmt/format.h>

#include <cstdlib>
#include <ctime>
#include <new>
#include <utility>

namespace resp::lua {

namespace {

constexpr int steps_per_check = 32;
constexpr std::size_t slow_string_bytes = 256UL * 1024;
/// Garbage that may remain after a script, beyond the size of the live data, in bytes.
constexpr std::size_t tolerated_garbage = 4UL * 1024 * 1024;

[[nodiscard]] std::chrono::nanoseconds read_clock(clockid_t clock) noexcept {
    timespec time{};
    ::clock_gettime(clock, &time);
    return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
}

[[nodiscard]] std::exception_ptr limit_error(auto limit, std::string_view unit, std::string_view option) {
    return std::make_exception_ptr(command_error(
        fmt::format("ERR the script was stopped at its limit of {} {} ({})", limit, unit, option)));
}

int collect_garbage(lua_State* state) {
    lua_gc(state, LUA_GCCOLLECT, 0);
    return 0;
}

} // namespace

sandbox::sandbox(const script_limits& limits) : limits_(limits) {
    state_ = lua_newstate(allocate, this);
    if (state_ == nullptr) {
        throw std::bad_alloc();
    }
}

sandbox::~sandbox() {
    lua_close(state_);
}

void* sandbox::allocate(void* owner, void* block, std::size_t old_size, std::size_t new_size) noexcept {
    sandbox& box = *static_cast<sandbox*>(owner);
    if (new_size == 0) {
        std::free(block);
        box.used_bytes_ -= old_size;
        return nullptr;
    }
    const bool fits = new_size <= old_size || new_size - old_size <= box.bytes_max_ - box.used_bytes_;
    void* const moved = fits ? std::realloc(block, new_size) : nullptr;
    if (moved == nullptr) {
        box.is_out_of_memory_ = true;
        return nullptr;
    }
    box.used_bytes_ = box.used_bytes_ - old_size + new_size;
    if (block == nullptr) {
        box.prepare_for_string(new_size);
    }
    return moved;
}

void sandbox::prepare_for_string(std::size_t bytes) noexcept {
    if (bytes >= slow_string_bytes && lua_gethookcount(state_) > 1) {
        lua_sethook(state_, on_hook, lua_gethookmask(state_), 1);
    }
}

void sandbox::on_hook(lua_State* state, lua_Debug* event) {
    sandbox& box = of(state);
    box.budget_.steps += event->event == LUA_HOOKCOUNT ? static_cast<unsigned>(lua_gethookcount(state)) : 1U;
    box.check_limits();
    if (box.used_bytes_ > box.collect_above_) {
        // Lua 5.1 does not collect when an allocation fails, so garbage must go before it reaches the limit.
        collect_garbage(state);
        box.collect_above_ = box.used_bytes_ + (box.bytes_max_ - box.used_bytes_) / 2;
    }
}

void sandbox::check_limits() {
    next_check_ = budget_.steps + steps_per_check;
    if (stop_reason_) {
        return; // Lua is calling the error handler
    }
    if (budget_.steps > limits_.steps_max) {
        stop(limit_error(limits_.steps_max, "steps", "--script-steps-max"));
    }
    if (const auto tick = read_clock(CLOCK_MONOTONIC_COARSE); tick != last_tick_) {
        last_tick_ = tick;
        const auto cpu_time = read_clock(CLOCK_THREAD_CPUTIME_ID);
        if (!budget_.started) {
            budget_.started = cpu_time;
        }
        budget_.is_overdue = cpu_time - *budget_.started > limits_.time_max;
    }
    if (budget_.is_overdue) {
        stop(limit_error(limits_.time_max.count(), "ms", "--script-time-max"));
    }
}

void sandbox::stop(std::exception_ptr reason) {
    stop_reason_ = std::move(reason);
    raise_error(state_, "stopped");
}

void sandbox::propagate_stop() {
    if (stop_reason_ || is_out_of_memory_) {
        raise_error(state_, "stopped");
    }
}

void sandbox::call_protected(script_budget& budget, lua_CFunction function, void* argument) {
    budget_ = budget;
    next_check_ = 0;
    is_out_of_memory_ = false;
    bytes_max_ = used_bytes_ + limits_.memory_max;
    collect_above_ = used_bytes_ + limits_.memory_max / 2;
    // Calls are hooked, too, since a library function can call others in a loop without running an instruction.
    lua_sethook(state_, on_hook, LUA_MASKCOUNT | LUA_MASKCALL, steps_per_check);
    const int status = lua_cpcall(state_, function, argument);
    // A later run could get such a string back from the garbage, without an allocation.
    const bool had_slow_string = lua_gethookcount(state_) == 1;
    lua_sethook(state_, nullptr, 0, 0);
    bytes_max_ = unlimited;
    budget = budget_;
    budget.was_stopped = status != 0;

    std::exception_ptr failure = std::exchange(stop_reason_, nullptr);
    if (status != 0 && !failure) {
        failure = is_out_of_memory_
                      ? limit_error(limits_.memory_max, "bytes", "--script-memory-max")
                      : std::make_exception_ptr(command_error(fmt::format("ERR {}", to_view(state_, -1))));
    }
    if (had_slow_string || used_bytes_ > 2 * live_bytes_ + tolerated_garbage) {
        lua_cpcall(state_, collect_garbage, nullptr);
        live_bytes_ = used_bytes_;
    }
    lua_settop(state_, 0);
    if (failure) {
        std::rethrow_exception(failure);
    }
}

void raise_error(lua_State* state, const char* message) {
    luaL_error(state, "%s", message);
    std::abort(); // luaL_error() does not return
}

bool push_field(lua_State* state, std::string_view name, int type) {
    push_text(state, name);
    lua_rawget(state, -2);
    if (lua_type(state, -1) == type) {
        return true;
    }
    lua_pop(state, 1);
    return false;
}

void set_functions(lua_State* state, std::initializer_list<luaL_Reg> functions, void* upvalue) {
    for (const luaL_Reg& each : functions) {
        lua_pushlightuserdata(state, upvalue);
        lua_pushcclosure(state, each.func, 1);
        lua_setfield(state, -2, each.name);
    }
}

} // namespace resp::lua
