// The knowledge of a node about its cluster, as the tasks of a raft_service see it.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/protocol.hpp>

#include "base/builtin_protocol.hpp"
#include "cluster/membership.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::raft {

class cluster_view {
public:
    explicit cluster_view(std::function<void()> request_tick) noexcept
        : request_tick_(std::move(request_tick)) {}

    // --- Calls from the node.

    void attach(const node_context& node) noexcept {
        others_ = &node.internals.members;
        host_ = &node.internals.host;
    }

    /// `has_groups` is true if the peer can take part in Raft groups, even if it is still starting.
    void link_up(link_id link, node_id node, bool has_groups) { links_[link] = {node, has_groups}; }

    void link_down(link_id link) noexcept { links_.erase(link); }

    void tick() noexcept { has_ticked_.set(); }

    // --- Calls from the groups.

    /// See member_list::add_founding().
    /// See member_host::allow_lone_founding().
    void allow_lone_founding();

    // --- Queries.

    /// Returns the linked nodes that can take part in Raft groups.
    [[nodiscard]] std::vector<node_id> linked_hosts(bool with_guests = false) const;

    /// Waits for the next tick. Call this before the functions below: a node ticks only once it has read its disk.
    [[nodiscard]] net::task<> until_tick();

    /// The members, ascending; none until the cluster is founded.
    [[nodiscard]] std::vector<node_id> members() const;

    /// True if the cluster is founded, and a node is neither a member nor a known guest.
    [[nodiscard]] bool is_former(node_id node) const noexcept;

    /// Returns codec::member_zone::id, or nothing until the node's own row has arrived.
    [[nodiscard]] std::optional<std::uint64_t> zone_of(node_id node) const;

    /// Returns an error text unless the cluster is founded, and all members are linked.
    [[nodiscard]] std::string absent_members() const;

private:
    struct linked_node {
        node_id node = 0;
        bool has_groups = false;
    };

    const std::function<void()> request_tick_;
    const membership* others_ = nullptr;
    member_host* host_ = nullptr;
    std::map<link_id, linked_node> links_;
    net::event has_ticked_;
};

} // namespace phoenix::replication::raft
