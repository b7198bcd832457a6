// The table of the drivers that the conformance suite tests.
//
// To test another driver, add a `driver_row` for it to `rows` in driver_table.cpp.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>

#include <memory>
#include <span>
#include <string>
#include <thread>

namespace phoenix::net::conformance {

/// A loop on one driver, together with the asio::io_context or the simulated world that runs it, if any.
class world {
public:
    world() = default;
    world(const world&) = delete;
    world& operator=(const world&) = delete;
    virtual ~world() = default;

    [[nodiscard]] virtual loop& here() noexcept = 0;

    /// Runs the loop until `work` has ended. Rethrows its exception, unless loop::stop() cancelled the task.
    virtual void run(task<> work) = 0;

    /// Runs the loop for the given time, as measured by the loop's clock. May return earlier if no task is left.
    virtual void run_for(nanoseconds time) = 0;

    /// Blocks the loop's thread, as a debugger or a slow handler does. Call this from a task.
    virtual void stand_still(nanoseconds time) { std::this_thread::sleep_for(time); }

    enum class fork_stage { prepare, parent, child };

    /// Tells the io_context that hosts the loop about a fork.
    virtual void notify_fork(fork_stage) {}
};

struct driver_row {
    /// The suffix of the test suite's name, such as `uring` in `conformance_uring`.
    const char* name;
    /// The expected result of loop::driver_name().
    const char* driver_name;
    /// True if sockets and descriptors belong to the kernel, and false if they are simulated.
    bool uses_kernel;
    /// True if the driver supports file operations, on this machine or on a simulated disk that is initially empty.
    bool has_files;
    bool has_ring;
    /// True if the loop runs by itself, and false if an asio::io_context or a simulated world drives it.
    bool drives_itself;
    std::unique_ptr<world> (*open)(const loop_options& options);
    /// Returns why this machine does not support the driver; empty if it does.
    std::string (*refusal)();
};

[[nodiscard]] std::span<const driver_row> all_drivers() noexcept;

} // namespace phoenix::net::conformance
