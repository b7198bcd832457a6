#include "kernel/worker_pool.hpp"

#include <phoenix/net/driver.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/signals.hpp>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <new>
#include <optional>
#include <thread>
#include <vector>

#include <unistd.h>

namespace phoenix::net::detail {

/// The threads, and the state that they share with the loop's thread. Each thread owns a reference, since a job may
/// outlive the pool.
class worker_pool::crew : public std::enable_shared_from_this<crew> {
public:
    explicit crew(const settings& chosen) : settings_(chosen) {}

    ~crew() {
        while (settings_.discard != nullptr && finished_.is_linked()) {
            settings_.discard(finished_.next_->unlink());
        }
    }

    [[nodiscard]] bool is_ours() const noexcept { return process_ == ::getpid(); }

    [[nodiscard]] bool has_finished() const noexcept { return has_finished_.load(); }

    /// Returns false if there is no thread, and none can be started.
    [[nodiscard]] bool push(worker_job& job) noexcept {
        std::unique_lock lock(mutex_);
        if (unfinished_ >= threads_.size() && threads_.size() < settings_.threads_max) {
            try_start_thread();
        }
        if (threads_.empty()) {
            return false;
        }
        job.crew_ = this;
        job.has_begun_ = false;
        job.append_to(waiting_);
        ++unfinished_;
        lock.unlock();
        has_work_.notify_one();
        return true;
    }

    [[nodiscard]] bool take_back(worker_job& job) noexcept {
        const std::lock_guard lock(mutex_);
        if (job.has_begun_) {
            return false;
        }
        job.unlink();
        --unfinished_;
        return true;
    }

    /// Precondition: has_finished().
    [[nodiscard]] worker_job& take_finished() noexcept {
        const std::lock_guard lock(mutex_);
        worker_job& job = finished_.next_->unlink();
        has_finished_.store(finished_.is_linked());
        return job;
    }

    /// Ends the threads. Those that are left behind no longer use the driver.
    void dismiss() noexcept {
        std::unique_lock lock(mutex_);
        is_dismissed_ = true;
        has_work_.notify_all();
        // The short wait lets most jobs close their descriptors before the loop is gone.
        const bool joins =
            settings_.discard == nullptr ||
            job_ended_.wait_for(lock, std::chrono::milliseconds(100), [this] { return unfinished_ == 0; });
        lock.unlock();
        for (std::thread& each : threads_) {
            if (joins) {
                each.join();
            } else {
                each.detach();
            }
        }
    }

private:
    void try_start_thread() noexcept {
        try {
            std::optional<without_signals> masked;
            if (settings_.blocks_signals) {
                masked.emplace();
            }
            threads_.emplace_back([self = shared_from_this()] { self->work(); });
        } catch (const std::exception&) { // NOLINT(bugprone-empty-catch)
            // The job waits for one of the existing threads.
        }
    }

    void work() noexcept {
        settings_.cpus.apply();
        std::unique_lock lock(mutex_);
        for (;;) {
            has_work_.wait(lock, [this] { return is_dismissed_ || waiting_.is_linked(); });
            if (!waiting_.is_linked()) {
                return;
            }
            worker_job& job = waiting_.next_->unlink();
            job.has_begun_ = true;
            lock.unlock();
            settings_.work(job);
            lock.lock();
            PHOENIX_ASSERT(unfinished_ > 0, "each job is counted until it has finished", unfinished_);
            --unfinished_;
            job.append_to(finished_);
            has_finished_.store(true);
            if (is_dismissed_) {
                job_ended_.notify_one();
            } else {
                // The lock keeps the driver alive during this call.
                settings_.owner.wake();
                if (retire()) {
                    return;
                }
            }
        }
    }

    /// Removes the calling thread from the pool if enough others are idle. Returns true if the thread must end. The
    /// caller holds the mutex.
    [[nodiscard]] bool retire() noexcept {
        constexpr std::size_t idle_threads_max = 8;
        if (settings_.discard == nullptr || threads_.size() <= unfinished_ + idle_threads_max) {
            return false;
        }
        const auto own = std::ranges::find(threads_, std::this_thread::get_id(), &std::thread::get_id);
        own->detach();
        threads_.erase(own);
        return true;
    }

    const settings settings_;
    const pid_t process_ = ::getpid();
    std::mutex mutex_;
    std::condition_variable has_work_;
    std::condition_variable job_ended_;
    /// Equals finished_.is_linked(), but can be read without the mutex.
    std::atomic<bool> has_finished_{false};
    // Protected by the mutex.
    worker_job waiting_;
    worker_job finished_;
    /// Number of jobs that wait or run.
    std::size_t unfinished_ = 0;
    bool is_dismissed_ = false;
    /// Does not change once `is_dismissed_` is set.
    std::vector<std::thread> threads_;
};

worker_pool::~worker_pool() {
    leave_inherited();
    if (crew_ != nullptr) {
        crew_->dismiss();
    }
}

void worker_pool::leave_inherited() noexcept {
    if (crew_ != nullptr && !crew_->is_ours()) {
        // This leaks the crew on purpose: the parent's threads never release their references here, and one of them may
        // hold the lock.
        crew_.reset();
    }
}

int worker_pool::submit(worker_job& job) noexcept {
    leave_inherited();
    if (crew_ == nullptr) {
        try {
            crew_ = std::make_shared<crew>(settings_);
        } catch (const std::bad_alloc&) {
            return -ENOMEM;
        }
    }
    return crew_->push(job) ? 0 : -static_cast<int>(errc::no_thread);
}

bool worker_pool::take_back(worker_job& job) noexcept {
    leave_inherited();
    // A job of the parent process would never finish in a forked child.
    return job.crew_ != crew_.get() || crew_->take_back(job);
}

worker_job* worker_pool::take_finished() noexcept {
    if (crew_ == nullptr || !crew_->has_finished()) {
        return nullptr;
    }
    leave_inherited();
    return crew_ != nullptr ? &crew_->take_finished() : nullptr;
}

} // namespace phoenix::net::detail
