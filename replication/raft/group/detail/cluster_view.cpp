#include <phoenix/replication/raft/group/detail/cluster_view.hpp>

#include <phoenix/replication/cluster/member_source.hpp>
#include <phoenix/replication/cluster/membership.hpp>

#include <fmt/format.h>

#include <algorithm>

namespace phoenix::replication::raft {

void cluster_view::tick() {
    if (is_fresh_.is_set() || others_ == nullptr) {
        return;
    }
    const member_list& list = others_->members();
    self_ = list.self();
    members_ = list.configured();
    is_closed_ = !members_.empty();
    is_agreed_ = list.number() != 0;
    if (!is_closed_) {
        members_ = others_->other_members();
        members_.insert(std::ranges::lower_bound(members_, self_), self_);
    }
    removed_.clear();
    for (const auto& [node, row] : list.rows()) {
        if (row.listing % 2 != 0) {
            removed_.push_back(node);
        }
    }
    is_loading_ = others_->phase() == codec::node_phase::loading;
    missing_peers_ = host_->missing_peers();
    is_fresh_.set();
}

net::task<> cluster_view::refresh() {
    is_fresh_.reset();
    request_tick_();
    co_await is_fresh_.wait();
}

std::vector<node_id> cluster_view::linked_hosts() const {
    std::vector<node_id> nodes;
    for (const auto& [link, peer] : links_) {
        if (peer.has_groups) {
            nodes.push_back(peer.node);
        }
    }
    return nodes;
}

bool cluster_view::is_former(node_id node) const noexcept {
    return !std::ranges::binary_search(members_, node) &&
           (is_closed_ || std::ranges::binary_search(removed_, node));
}

std::string cluster_view::absent_peers() const {
    if (missing_peers_.empty()) {
        return {};
    }
    return "expected all peers to confirm that they do not have the group, found no link to " +
           missing_peers_ + ". Start them, or remove them from this node's peers";
}

std::string cluster_view::absent_members() const {
    for (const node_id node : members_) {
        const auto leads_there = [node](const auto& link) {
            return link.second.node == node;
        };
        if (node != self_ && std::ranges::none_of(links_, leads_there)) {
            return fmt::format("expected all members to confirm that they do not have the group, found no "
                               "link to node {}. Start it, or remove it from the members",
                               node);
        }
    }
    return is_loading_ && !is_closed_ ? "this node is still loading, and may not know all members yet" : "";
}

} // namespace phoenix::replication::raft
