// The operations of this node that cannot be delivered yet. They have no numbers, so no other operation depends on
// them.
#pragma once

#include "services/causal/shared_state.hpp"

#include <cstddef>
#include <functional>
#include <list>
#include <vector>

namespace phoenix::replication::causal::detail {

struct queued_operation {
    std::vector<std::byte> payload;
    crdt::version_vector after;
    /// Set by the first publish_queue::take() after the operation was queued.
    net::monotonic_time deadline = net::no_deadline;
};

class publish_queue {
public:
    explicit publish_queue(shared_state& shared) noexcept : shared_(shared) {}

    /// Throws errc::limit_exceeded if the queue is full.
    void push(std::vector<std::byte> payload, const crdt::version_vector& after);

    /// True if `delivered` contains all dependencies of some operation.
    [[nodiscard]] bool has_ready(const crdt::version_vector& delivered) const noexcept;

    /// Removes and returns the operations that are past their deadline, or for which is_due() is true, in order.
    [[nodiscard]] std::list<queued_operation>
    take(net::monotonic_time now, const std::function<bool(const queued_operation&)>& is_due);

    [[nodiscard]] buffer_usage usage() const noexcept { return {operations_.size(), bytes_}; }

private:
    shared_state& shared_;
    std::list<queued_operation> operations_;
    /// At most causal_options::queue_bytes_max.
    std::size_t bytes_ = 0;
};

} // namespace phoenix::replication::causal::detail
