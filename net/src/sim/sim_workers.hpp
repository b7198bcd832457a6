// The worker threads of a simulated node, for offload().
//
// An operation waits for a free worker, and then for a random time; it can be cancelled until then. Its function is
// called in one event, and the worker stays busy for another random time before the operation completes.
#pragma once

#include "offload_op.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>

namespace phoenix::net::sim {

class sim_driver;

class sim_workers {
public:
    sim_workers(sim_driver& owner, std::size_t count) : owner_(owner), count_(count) {}

    sim_workers(const sim_workers&) = delete;
    sim_workers& operator=(const sim_workers&) = delete;

    ~sim_workers() { *self_ = nullptr; }

    /// Starts an operation. It never completes within this call.
    void submit(offload_op& operation);

    /// Cancels an operation. Returns false if its function was called already.
    [[nodiscard]] bool take_back(offload_op& operation);

    /// Completes all operations with -ECANCELED, and calls no further function.
    void end_process();

private:
    struct job {
        offload_op* operation;
        /// Identifies the job to its events, since a later operation may have the same address.
        std::uint64_t number;
    };

    void schedule_step(std::uint64_t number);
    void step(std::uint64_t number);
    void remove(const std::deque<job>::iterator& position);

    sim_driver& owner_;
    const std::size_t count_;
    /// The oldest job first. The first `count_` jobs each have a worker, and a scheduled step.
    std::deque<job> jobs_;
    std::uint64_t submitted_ = 0;
    // Scheduled events use this pointer, which is null once this object is destroyed.
    const std::shared_ptr<sim_workers*> self_ = std::make_shared<sim_workers*>(this);
};

} // namespace phoenix::net::sim
