#include "services/causal/publish_queue.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace phoenix::replication::causal::detail {

void publish_queue::push(std::vector<std::byte> payload, const crdt::version_vector& after) {
    const std::size_t bytes = memory_bytes(after, payload.size());
    if (bytes > shared_.options.queue_bytes_max - bytes_) {
        throw_error(errc::overloaded,
                    fmt::format("queueing an operation: expected at most {} bytes in the queue, found {}: "
                                "try again later",
                                shared_.options.queue_bytes_max, bytes_ + bytes));
    }
    operations_.push_back({std::move(payload), after});
    bytes_ += bytes;
}

bool publish_queue::has_ready(const crdt::version_vector& delivered) const noexcept {
    return std::ranges::any_of(operations_,
                               [&](const queued_operation& each) { return each.after.leq(delivered); });
}

std::list<queued_operation> publish_queue::take(net::monotonic_time now,
                                                const std::function<bool(const queued_operation&)>& is_due) {
    std::list<queued_operation> taken;
    for (auto next = operations_.begin(); next != operations_.end();) {
        const auto each = next++;
        each->deadline = std::min(each->deadline, net::later(now, shared_.options.queue_timeout));
        if (now >= each->deadline || is_due(*each)) {
            bytes_ -= memory_bytes(each->after, each->payload.size());
            taken.splice(taken.end(), operations_, each);
        } else {
            shared_.wake_at(each->deadline);
        }
    }
    return taken;
}

} // namespace phoenix::replication::causal::detail
