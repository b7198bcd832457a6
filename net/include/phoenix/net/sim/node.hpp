// A node of a simulated world: a machine, and the process that runs on it.
//
//   sim::node& server = all.add_node([](sim::node& self) { return serve(self); });    // returns a task<>
//   all.kill(server);              // like SIGKILL: the task is cancelled, and has no further effects
//   all.start(server);             // starts the program again
//
// Objects in the program's coroutine are destroyed with the process, in the same order as when a loop stops.
#pragma once

#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/loop_options.hpp>
#include <phoenix/net/sim/node_number.hpp>
#include <phoenix/net/task.hpp>

#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

namespace phoenix::net::sim {

class node;
class sim_driver;
class world;
class world_core;

/// The program of a node, like a main() that runs a loop. When the program returns, the process ends, even if other
/// tasks still run. If the process is killed, its tasks are cancelled and can no longer reach other nodes.
using program = std::function<task<>(node& self)>;

/// How a process ends.
enum class ending : std::uint8_t {
    stopped,   ///< the loop stops; tasks can still communicate while they unwind
    killed,    ///< as by SIGKILL: the kernel closes the connections, and files keep written data
    crashed,   ///< like `killed`, but caused by the process itself
    lost_power ///< the machine is off: peers are not notified, and unsynchronized data may be lost
};

class node {
public:
    /// Called only by world::add_node().
    node(world_core& around, node_number number, program runs, loop_options options);
    node(const node&) = delete;
    node& operator=(const node&) = delete;
    ~node();

    [[nodiscard]] node_number number() const noexcept { return number_; }

    /// True while its process runs.
    [[nodiscard]] bool is_up() const noexcept { return loop_ != nullptr; }

    /// The loop for the node's tasks. The world runs it, so do not call run(). Precondition: is_up().
    [[nodiscard]] loop& here() noexcept;

    /// The address of this node, with port 0.
    [[nodiscard]] endpoint address() const noexcept;

    /// True if tasks of the node have not ended, or its loop is about to run.
    [[nodiscard]] bool is_busy() const noexcept;

    [[nodiscard]] std::uint32_t starts() const noexcept;

    /// The message of the first exception that ended a task. Always empty if plan::restart_after is set.
    [[nodiscard]] const std::string& failure() const noexcept { return failure_; }

    /// Simulates a computation or a blocking call of this length. Call it from code that runs on the node. The node's
    /// monotonic clock advances at once, and its next turn waits until the rest of the world has caught up.
    void block_for(nanoseconds time);

    /// Adds a note about this node to the world's journal, if there is one.
    void note(std::string_view text) const;

    /// Returns loop options that disable logging, since faults would flood the log.
    [[nodiscard]] static loop_options silent();

private:
    // The world ends a node only between events, because code that runs on the node must not destroy its own loop.
    friend class world;

    /// Starts the process, unless it is running. If the process is ending, it restarts once it has ended.
    void start();
    /// Ends the process. `by_itself` means that the program has returned. If start() was called since that return, the
    /// node restarts. Precondition: is_up().
    void end(ending kind, bool by_itself = false);
    /// Delivers a signal. Returns false if the process does not handle it. Precondition: is_up().
    [[nodiscard]] bool take_signal(int signal);
    void fail(const std::exception_ptr& error);
    /// Ends the process when `program` returns, like a main().
    [[nodiscard]] task<> run_to_end(task<> program);
    /// Ends the process after the current event, and starts it again after plan::restart_after.
    void crash();
    /// Calls `options` after the current event, unless the process has ended by then.
    void end_soon(std::function<void()> action);
    /// Calls `what` at the time `when`, between two events.
    void at(monotonic_time when, std::function<void()> what);
    /// Copies the loop's log to the world's journal.
    void journal(log_options& options);
    [[nodiscard]] loop_options adapted(loop_options options);

    world_core& around_;
    const node_number number_;
    const program program_;
    const loop_options options_;
    sim_driver* driver_ = nullptr;
    std::unique_ptr<loop> loop_;
    bool is_ending_ = false;
    /// The program has ended, and the rest of the process is about to end.
    bool is_over_ = false;
    /// start() was called while the process was ending.
    bool starts_anew_ = false;
    /// The process crashed or was ended by a random fault. The simulator will restart it, unless the test calls
    /// start(), stop(), kill() or lose_power() before that.
    bool comes_back_ = false;
    std::string failure_;
};

} // namespace phoenix::net::sim
