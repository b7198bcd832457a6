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
    void add_founding(std::uint64_t group, std::uint64_t cluster_id);

    // --- Queries.

    /// Returns the linked nodes that can take part in Raft groups.
    [[nodiscard]] std::vector<node_id> linked_hosts() const;

    /// Waits for the next tick. Call this before the functions below: a node ticks only once it has read its disk.
    [[nodiscard]] net::task<> until_tick();

    /// The members, ascending.
    [[nodiscard]] std::vector<node_id> members() const;

    /// True if the members are those of a Raft-managed list.
    [[nodiscard]] bool is_raft_managed() const noexcept { return others_->members().number() != 0; }

    /// True if a node is known to be no member. Not having heard of the node is not enough.
    [[nodiscard]] bool is_former(node_id node) const noexcept;

    /// Returns codec::member_zone::id, or nothing until the node's own row has arrived.
    [[nodiscard]] std::optional<std::uint64_t> zone_of(node_id node) const;

    /// Each returns an error text if some node of that kind may be unlinked, otherwise an empty string.
    [[nodiscard]] std::string absent_peers() const;
    [[nodiscard]] std::string absent_members() const;

private:
    struct linked_node {
        node_id node = 0;
        bool has_groups = false;
    };

    /// True if the members are configured or Raft-managed.
    [[nodiscard]] bool is_closed() const noexcept { return !others_->members().configured().empty(); }

    const std::function<void()> request_tick_;
    const membership* others_ = nullptr;
    member_host* host_ = nullptr;
    std::map<link_id, linked_node> links_;
    net::event has_ticked_;
};

} // namespace phoenix::replication::raft
