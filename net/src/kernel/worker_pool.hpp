// A bounded number of threads for calls that would block the loop.
//
// Threads are started on demand, and take the jobs in order. A thread that has finished a job wakes the driver, which
// calls take_finished(). A forked child starts its own threads. Only the loop's thread may use this class.
#pragma once

#include <phoenix/net/cpu_set.hpp>

#include "worker_job.hpp"

#include <cstddef>
#include <memory>

namespace phoenix::net {
class driver;
}

namespace phoenix::net::detail {

class worker_pool {
public:
    using job_function = void (*)(worker_job&) noexcept;

    /// The threads call `work` for each job. With `discard`, jobs may outlive the pool: the destructor waits at most
    /// 100 ms for them, and each job that was not taken is passed to `discard` after its end, on any thread. Such
    /// a pool also keeps only a few idle threads.
    worker_pool(driver& owner, std::size_t threads_max, job_function work,
                job_function discard = nullptr) noexcept
        : settings_{owner, threads_max, work, discard} {}

    /// Lets the threads inherit the signal mask of the loop's thread, instead of blocking all signals.
    void inherit_signal_mask() noexcept { settings_.blocks_signals = false; }

    worker_pool(const worker_pool&) = delete;
    worker_pool& operator=(const worker_pool&) = delete;
    ~worker_pool();

    /// Queues a job. Returns 0, -ENOMEM, or a negated errc::no_thread if there is no thread and none can be started.
    [[nodiscard]] int submit(worker_job& job) noexcept;

    /// Removes a queued job. Returns false if a thread has begun the job, which then finishes as usual.
    [[nodiscard]] bool take_back(worker_job& job) noexcept;

    /// Removes and returns a finished job; null if there is none.
    [[nodiscard]] worker_job* take_finished() noexcept;

private:
    class crew;

    struct settings {
        driver& owner;
        std::size_t threads_max;
        job_function work;
        job_function discard;
        bool blocks_signals = true;
        /// The CPUs for the threads, which must not compete with a pinned loop (loop_options::cpu).
        cpu_set cpus = cpu_set::of_this_thread();
    };

    /// In a forked child, abandons the threads and the lock of the parent.
    void leave_inherited() noexcept;

    settings settings_;
    /// Null until the first job.
    std::shared_ptr<crew> crew_;
};

} // namespace phoenix::net::detail
