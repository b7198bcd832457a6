#include "agents/fields/update_queue.hpp"

#include <phoenix/net/when_any.hpp>

#include <algorithm>
#include <system_error>
#include <utility>
#include <variant>

namespace phoenix::replication::agents::detail {

net::task<> shared_commit::run(std::shared_ptr<shared_commit> self, raft::group group,
                               net::nanoseconds timeout) {
    try {
        auto first = co_await net::when_any(group.propose(std::move(self->command), timeout),
                                            self->is_abandoned.wait());
        if (first.index() == 0) {
            self->sent = std::get<0>(std::move(first));
        }
    } catch (const std::exception& e) {
        // The node is stopping, or out of memory. The callers of the updates may outlive it.
        self->sent =
            result<>::unknown(errc::unavailable, std::string("the commit was interrupted: ") + e.what());
    }
    for (waiting_update* const each : std::exchange(self->updates, {})) {
        each->changed.set();
    }
}

waiting_update::waiting_update(update_queue& queue, field_operation* operation, net::monotonic_time end)
    : change(operation), deadline(end), number(++queue.last_number), queue_(queue),
      position_(queue.waiting.insert(queue.waiting.end(), this)) {}

waiting_update::~waiting_update() {
    if (commit && std::erase(commit->updates, this) > 0 && commit->updates.empty()) {
        commit->is_abandoned.set();
    }
    queue_.waiting.erase(position_);
    if (!queue_.waiting.empty()) {
        queue_.waiting.front()->changed.set();
    }
}

void waiting_update::join(std::shared_ptr<shared_commit> next, std::exception_ptr thrown) {
    next->updates.push_back(this);
    next->deadline = std::max(next->deadline, deadline);
    commit = std::move(next);
    failure = std::move(thrown);
}

} // namespace phoenix::replication::agents::detail
