// The operations of this node that cannot be delivered yet. They have no numbers, so no other operation depends on
// them.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/causal.hpp>

#include <cstddef>
#include <functional>
#include <list>
#include <vector>

namespace phoenix::replication::causal::detail {

struct queued_operation {
    std::vector<std::byte> payload;
    crdt::version_vector after;
    net::monotonic_time deadline;
};

class publish_queue {
public:
    explicit publish_queue(std::size_t bytes_max) noexcept : bytes_max_(bytes_max) {}

    /// Throws errc::overloaded if the queue is full. Precondition: no queued operation has a later deadline.
    void push(queued_operation added);

    /// True if `delivered` contains all dependencies of some operation.
    [[nodiscard]] bool has_ready(const crdt::version_vector& delivered) const noexcept;

    /// Removes and returns the operations for which is_due() is true, in order.
    [[nodiscard]] std::list<queued_operation>
    take(const std::function<bool(const queued_operation&)>& is_due);

    [[nodiscard]] net::monotonic_time next_deadline() const noexcept {
        return operations_.empty() ? net::no_deadline : operations_.front().deadline;
    }

    [[nodiscard]] buffer_usage usage() const noexcept { return {operations_.size(), bytes_}; }

private:
    const std::size_t bytes_max_;
    std::list<queued_operation> operations_;
    std::size_t bytes_ = 0;
};

} // namespace phoenix::replication::causal::detail
