// The subscribers of group::on_leader(). They are called in the rounds of the node's change_feed.
#pragma once

#include <phoenix/replication/events.hpp>
#include <phoenix/replication/raft/group.hpp>

#include "raft/group/service_context.hpp"

#include <memory>
#include <vector>

namespace phoenix::replication::raft {

class leader_feed {
public:
    /// `context` must outlive the feed.
    explicit leader_feed(const service_context& context) noexcept : context_(context) {}

    [[nodiscard]] subscription subscribe(leader_callback callback);

    /// Queues a call of each subscriber, unless the status is unchanged.
    void publish(const leader_status& status);

    [[nodiscard]] const leader_status& status() const noexcept { return status_; }

private:
    void queue_call(const std::weak_ptr<leader_callback>& subscriber) const;

    const service_context& context_;
    leader_status status_;
    std::vector<std::weak_ptr<leader_callback>> subscribers_;
};

} // namespace phoenix::replication::raft
