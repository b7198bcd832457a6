// The part of an operation that lets it wait for a worker thread (kernel/worker_pool.hpp).
#pragma once

#include <utility>

namespace phoenix::net::detail {

/// A node of a circular list. The list is doubly linked, since a stop may take back thousands of jobs in any order.
class worker_job {
public:
    worker_job() = default;
    worker_job(const worker_job&) = delete;
    worker_job& operator=(const worker_job&) = delete;

private:
    friend class worker_pool;

    [[nodiscard]] bool is_linked() const noexcept { return next_ != this; }

    void append_to(worker_job& list) noexcept {
        next_ = &list;
        previous_ = std::exchange(list.previous_, this);
        previous_->next_ = this;
    }

    worker_job& unlink() noexcept {
        previous_->next_ = next_;
        next_->previous_ = previous_;
        previous_ = next_ = this;
        return *this;
    }

    worker_job* previous_ = this;
    worker_job* next_ = this;
    /// Identifies the threads that were given the job, which a forked child does not have.
    const void* crew_ = nullptr;
    bool has_begun_ = false;
};

} // namespace phoenix::net::detail
