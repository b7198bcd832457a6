#include "sim/sim_workers.hpp"

#include "sim/sim_driver.hpp"

#include <algorithm>
#include <cerrno>
#include <utility>

namespace phoenix::net::sim {

namespace {

/// Longest delay before a function is called, and between the call and the completion.
constexpr std::uint64_t step_ns_max = 1'000'000;

} // namespace

void sim_workers::submit(offload_op& operation) {
    operation.state = op_state::queued;
    jobs_.push_back({&operation, ++submitted_});
    if (jobs_.size() <= count_) {
        schedule_step(submitted_);
    }
}

void sim_workers::schedule_step(std::uint64_t number) {
    const nanoseconds delay(1 + owner_.random() % step_ns_max);
    owner_.around().at(owner_.around().now() + delay, [self = self_, number] {
        if (sim_workers* const here = *self) {
            here->step(number);
        }
    });
}

void sim_workers::step(std::uint64_t number) {
    const auto found = std::ranges::find(jobs_, number, &job::number);
    if (found == jobs_.end()) {
        return;
    }
    offload_op& operation = *found->operation;
    if (operation.state == op_state::queued) {
        operation.state = op_state::in_flight;
        operation.call();
        schedule_step(number);
    } else {
        remove(found);
        owner_.complete(operation, 0);
    }
}

void sim_workers::remove(const std::deque<job>::iterator& position) {
    const bool had_worker = std::cmp_less(position - jobs_.begin(), count_);
    jobs_.erase(position);
    if (had_worker && jobs_.size() >= count_) {
        schedule_step(jobs_[count_ - 1].number);
    }
}

bool sim_workers::take_back(offload_op& operation) {
    if (operation.state != op_state::queued) {
        operation.stop_source.request_stop();
        return false;
    }
    remove(std::ranges::find(jobs_, &operation, &job::operation));
    return true;
}

void sim_workers::end_process() {
    for (const job& each : std::exchange(jobs_, {})) {
        owner_.complete(*each.operation, -ECANCELED);
    }
}

} // namespace phoenix::net::sim
