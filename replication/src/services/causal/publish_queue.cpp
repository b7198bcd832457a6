#include "services/causal/publish_queue.hpp"

#include <phoenix/replication/error.hpp>

#include "services/causal/causal_log.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace phoenix::replication::causal::detail {

void publish_queue::push(queued_operation added) {
    const std::size_t bytes = memory_bytes(added.after, added.payload.size());
    if (bytes > bytes_max_ - bytes_) {
        throw_error(errc::overloaded,
                    fmt::format("queueing an operation: expected at most {} bytes in the queue, found {}: "
                                "try again later",
                                bytes_max_, bytes_ + bytes));
    }
    operations_.push_back(std::move(added));
    bytes_ += bytes;
}

bool publish_queue::has_ready(const crdt::version_vector& delivered) const noexcept {
    return std::ranges::any_of(operations_,
                               [&](const queued_operation& each) { return each.after.leq(delivered); });
}

std::list<queued_operation> publish_queue::take(const std::function<bool(const queued_operation&)>& is_due) {
    std::list<queued_operation> taken;
    for (auto next = operations_.begin(); next != operations_.end();) {
        const auto each = next++;
        if (is_due(*each)) {
            bytes_ -= memory_bytes(each->after, each->payload.size());
            taken.splice(taken.end(), operations_, each);
        }
    }
    return taken;
}

} // namespace phoenix::replication::causal::detail
