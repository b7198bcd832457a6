// The knowledge of a node about its cluster, as the tasks of a raft_service see it.
//
//   co_await view.refresh();
//   if (view.is_former(node)) { ... }
//
// A protocol may read its node only during calls from that node. So the view is a copy, which the service's tick() makes
// on request.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/core/protocol.hpp>

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication {
class membership;
}

namespace phoenix::replication::raft {

class cluster_view {
public:
    explicit cluster_view(std::function<void()> request_tick) noexcept
        : request_tick_(std::move(request_tick)) {}

    // --- Calls from the node.

    void attach(const node_context& node) noexcept {
        others_ = &node.members;
        host_ = &node.host;
    }

    /// `has_groups` is true if the peer can take part in Raft groups, even if it is still starting.
    void link_up(link_id link, node_id node, bool has_groups) { links_[link] = {node, has_groups}; }

    void link_down(link_id link) noexcept { links_.erase(link); }

    void tick();

    // --- Queries.

    /// Returns the linked nodes that can take part in Raft groups. Always up to date.
    [[nodiscard]] std::vector<node_id> linked_hosts() const;

    /// Waits until the results of the functions below are up to date. Never ends unless the node runs.
    [[nodiscard]] net::task<> refresh();

    /// The members, ascending.
    [[nodiscard]] const std::vector<node_id>& members() const noexcept { return members_; }

    /// True if the members are those of an agreed list.
    [[nodiscard]] bool is_agreed() const noexcept { return is_agreed_; }

    /// True if a node is known to be no member. Not having heard of the node is not enough.
    [[nodiscard]] bool is_former(node_id node) const noexcept;

    /// Each returns an error text if some node of that kind may be unlinked, otherwise an empty string.
    [[nodiscard]] std::string absent_peers() const;
    [[nodiscard]] std::string absent_members() const;

private:
    struct linked_node {
        node_id node = 0;
        bool has_groups = false;
    };

    const std::function<void()> request_tick_;
    const membership* others_ = nullptr;
    const member_host* host_ = nullptr;
    std::map<link_id, linked_node> links_;

    net::event is_fresh_;
    node_id self_ = 0;
    std::vector<node_id> members_;
    /// The nodes that were taken off the list, ascending.
    std::vector<node_id> removed_;
    /// True if the members are configured or agreed.
    bool is_closed_ = false;
    bool is_agreed_ = false;
    bool is_loading_ = true;
    std::string missing_peers_;
};

} // namespace phoenix::replication::raft
