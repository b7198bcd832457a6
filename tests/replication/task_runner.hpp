// A simulated machine for the coroutines of a part that a test drives by hand.
//
//   task_runner tasks;                              // declared after the part, so that its tasks end first
//   tasks.spawn(part.run());
//   tasks.run_for(5ms);
#pragma once

#include <phoenix/net/sim/world.hpp>

#include <chrono>
#include <stdexcept>
#include <utility>

namespace phoenix::replication::testing {

class task_runner {
public:
    task_runner() = default;
    task_runner(const task_runner&) = delete;
    task_runner& operator=(const task_runner&) = delete;

    ~task_runner() { end(); }

    [[nodiscard]] net::loop& loop() noexcept { return machine_.here(); }

    void spawn(net::task<> work) { loop().spawn(std::move(work)); }

    /// Runs the tasks that are ready, and those that become ready within `length`. Throws if a task has failed.
    void run_for(net::nanoseconds length = std::chrono::microseconds(1)) {
        world_.run_for(length);
        if (!machine_.is_up()) {
            throw std::runtime_error(machine_.failure());
        }
    }

    /// Cancels all tasks, and waits until they have ended.
    void end() {
        world_.kill(machine_);
        world_.run_for(std::chrono::milliseconds(1));
    }

private:
    net::sim::world world_{1};
    net::sim::node& machine_ = world_.add_node();
};

} // namespace phoenix::replication::testing
