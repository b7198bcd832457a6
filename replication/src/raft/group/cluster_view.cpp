#include "raft/group/cluster_view.hpp"

#include "cluster/member_host.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace phoenix::replication::raft {

std::vector<node_id> cluster_view::members() const {
    return others_->knows_members() ? others_->members().member_ids() : std::vector<node_id>();
}

void cluster_view::allow_lone_founding() {
    host_->allow_lone_founding();
}

net::task<> cluster_view::until_tick() {
    has_ticked_.reset();
    request_tick_();
    co_await has_ticked_.wait();
}

std::vector<node_id> cluster_view::linked_hosts(bool with_guests) const {
    std::vector<node_id> nodes;
    for (const auto& [link, peer] : links_) {
        if (peer.has_groups && (with_guests || !codec::is_guest(peer.node))) {
            nodes.push_back(peer.node);
        }
    }
    return nodes;
}

bool cluster_view::is_former(node_id node) const noexcept {
    const member_list& known = others_->members();
    const bool stays =
        codec::is_guest(node) ? known.rows().contains(node) && known.is_known(node) : known.is_member(node);
    return others_->knows_members() && !stays;
}

std::optional<std::uint64_t> cluster_view::zone_of(node_id node) const {
    const auto& rows = others_->members().rows();
    const auto row = rows.find(node);
    return row != rows.end() && row->second.incarnation != 0 ? std::optional(row->second.zone.id)
                                                             : std::nullopt;
}

std::string cluster_view::absent_members() const {
    for (const node_id node : members()) {
        const auto leads_there = [node](const auto& link) {
            return link.second.node == node;
        };
        if (node != others_->members().self() && std::ranges::none_of(links_, leads_there)) {
            return fmt::format("expected all members to confirm that they do not have the group, found no "
                               "link to node {}. Start it, or remove it from the members",
                               node);
        }
    }
    return others_->knows_members() ? "" : "the cluster is not founded yet: see the status of this node";
}

} // namespace phoenix::replication::raft
