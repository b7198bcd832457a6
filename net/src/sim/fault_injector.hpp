// Injects the random faults of a plan, and ends them again.
#pragma once

#include <phoenix/net/sim/plan.hpp>
#include <phoenix/net/sim/random.hpp>
#include <phoenix/net/time.hpp>

#include "sim/machine.hpp"

#include <cstdint>
#include <functional>
#include <map>

namespace phoenix::net::sim {

class node;
class world;
class world_core;

class fault_injector {
public:
    fault_injector(world& all, world_core& core);

    fault_injector(const fault_injector&) = delete;
    fault_injector& operator=(const fault_injector&) = delete;

    /// Returns the initial error of a new machine's wall clock.
    [[nodiscard]] nanoseconds draw_clock_skew();
    /// Returns the error in the speed of a new machine's monotonic clock, in millionths.
    [[nodiscard]] std::int32_t draw_clock_drift();

    /// Ends all active faults, and injects no more.
    void calm();

private:
    /// Injects a fault. Returns a function that ends the fault, or an empty function if there is nothing to end.
    using fault = std::function<void()> (fault_injector::*)(nanoseconds lasts);

    /// Schedules the next fault of one kind. The fault is skipped if the world has fewer than `nodes` nodes.
    void expect(const fault_rate& rate, fault what, std::size_t nodes = 1);
    void happen(const fault_rate& rate, fault what, std::size_t nodes);
    [[nodiscard]] nanoseconds draw(nanoseconds least, nanoseconds most);
    /// Returns a time from `-most` to `most`.
    [[nodiscard]] nanoseconds draw_either_way(nanoseconds most);
    [[nodiscard]] node& any_node();

    struct pair {
        node* one;
        node* other;
    };

    /// Returns two different nodes. Precondition: there are at least two.
    [[nodiscard]] pair any_two();

    [[nodiscard]] std::function<void()> partition(nanoseconds lasts);
    [[nodiscard]] std::function<void()> cut(nanoseconds lasts);
    [[nodiscard]] std::function<void()> cut_one_way(nanoseconds lasts);
    [[nodiscard]] std::function<void()> clog(nanoseconds lasts);
    [[nodiscard]] std::function<void()> reset(nanoseconds lasts);
    [[nodiscard]] std::function<void()> silence(nanoseconds lasts);
    [[nodiscard]] std::function<void()> kill(nanoseconds lasts);
    [[nodiscard]] std::function<void()> lose_power(nanoseconds lasts);
    [[nodiscard]] std::function<void()> take_down(bool loses_power);
    [[nodiscard]] std::function<void()> pause(nanoseconds lasts);
    [[nodiscard]] std::function<void()> slow_reader(nanoseconds lasts);
    [[nodiscard]] std::function<void()> hold_up(spells machine::* kind, nanoseconds lasts);
    [[nodiscard]] std::function<void()> jump_clock(nanoseconds lasts);

    world& all_;
    world_core& core_;
    random_source random_;
    bool is_calm_ = false;
    std::map<std::uint64_t, std::function<void()>> ends_;
    std::uint64_t begun_ = 0;
    /// Total change that faults have made to each wall clock. calm() undoes it.
    std::map<node_number, nanoseconds> clock_errors_;
    std::uint32_t down_ = 0;
};

} // namespace phoenix::net::sim
