// Worker threads for file operations that would block the loop.
//
// At most two threads are started, on demand. When a thread has finished an operation, it wakes the driver, which calls
// take_finished(). The destructor waits for operations in progress. A forked child starts its own threads. Only the
// loop's thread may use this class.
#pragma once

#include <phoenix/net/cpu_set.hpp>
#include <phoenix/net/file_op.hpp>

#include <memory>

namespace phoenix::net {
class driver;
}

namespace phoenix::net::detail {

class file_threads {
public:
    explicit file_threads(driver& owner) noexcept;

    file_threads(const file_threads&) = delete;
    file_threads& operator=(const file_threads&) = delete;
    ~file_threads();

    /// Queues an operation. If that fails, sets the operation's `result` and returns false.
    [[nodiscard]] bool submit(file_op& operation) noexcept;

    /// Removes a queued operation. Returns false if a thread has begun the operation, which then completes as usual.
    [[nodiscard]] bool take_back(file_op& operation) noexcept;

    [[nodiscard]] bool has_finished() const noexcept;

    /// Appends to `taken` the operations that have ended since the last call.
    void take_finished(run_queue& taken) noexcept;

private:
    class crew;

    /// In a forked child, abandons the threads and the lock of the parent.
    void leave_inherited() noexcept;

    driver& owner_;
    /// The CPUs for the threads, which must not compete with a pinned loop (loop_options::cpu).
    const cpu_set cpus_ = cpu_set::of_this_thread();
    std::unique_ptr<crew> crew_;
};

} // namespace phoenix::net::detail
