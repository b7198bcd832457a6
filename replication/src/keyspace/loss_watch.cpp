#include "keyspace/loss_watch.hpp"

#include "keyspace/shard_quorum.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace phoenix::replication::detail {

std::string advice_on_loss(node_id node) {
    return fmt::format(
        "its last copy was on node {}, and is lost: bring that node's data back, or accept the "
        "loss: stop the node, remove it with departure::with_loss, and start it again empty",
        node);
}

void loss_watch::update(own_copy own) {
    if (space_.options.is_cache) {
        return;
    }
    if (const node_id seen = own == own_copy::whole ? space_.shared.self.node : find_whole_peer()) {
        // Until a restore is complete, the backup replaces a lost copy.
        sighting_ = space_.shared.is_restoring ? sighting::given_up : sighting::present;
        node_ = seen;
        bans_ = {};
        return;
    }
    bans_sum_ = 0;
    for (const auto& [node, row] : space_.shared.node.members->rows()) {
        bans_sum_ += static_cast<std::uint32_t>(row.ban);
    }
    if (sighting_ == sighting::present) {
        begin_missing(node_);
    } else if (sighting_ == sighting::never && space_.was_on_disk && first_replicas_.empty()) {
        first_replicas_ = replicas_;
        record_bans();
    }
    const auto is_banned_since = [this](const auto& each) {
        return row_of(each.first).ban > each.second;
    };
    if (std::ranges::any_of(bans_, is_banned_since) ||
        (sighting_ == sighting::missed && row_of(node_).is_banned())) {
        sighting_ = sighting::given_up;
        bans_ = {};
    }
    if (const node_id emptied = sighting_ == sighting::never ? find_emptied_node(own) : node_id()) {
        begin_missing(emptied);
    }
    // No ban of another node excuses a damaged copy: the damage may have erased old bans, which would then seem new.
    if (own == own_copy::damaged && sighting_ != sighting::missed) {
        begin_missing(space_.shared.self.node);
    }
    for (const auto& [link, peer] : peers_) {
        // A peer with other bans may not have heard of the acceptance yet. Its claim counts only while it lasts.
        const node_id named(peer.theirs.missed_node);
        if (sighting_ != sighting::missed && named != 0 && peer.theirs.bans == bans_sum_ &&
            !row_of(named).is_banned()) {
            begin_missing(named);
        }
    }
}

bool loss_watch::is_given_up_with(node_id node) const noexcept {
    return std::ranges::any_of(bans_, [node](const auto& each) { return each.first == node; });
}

void loss_watch::begin_missing(node_id node) {
    sighting_ = sighting::missed;
    node_ = node;
    record_bans();
    bans_.emplace_back(node, row_of(node).ban);
}

void loss_watch::record_bans() {
    bans_.clear();
    for (const node_id node : find_holders(space_, number_)) {
        bans_.emplace_back(node, row_of(node).ban);
    }
}

const codec::member& loss_watch::row_of(node_id node) const noexcept {
    static const codec::member unknown;
    const auto& rows = space_.shared.node.members->rows();
    const auto row = rows.find(node);
    return row != rows.end() ? row->second : unknown;
}

node_id loss_watch::find_whole_peer() const noexcept {
    for (const auto& [link, peer] : peers_) {
        // The link to a machine that has lost power stays up for a while, even after its next process has linked.
        if (peer.theirs.is_whole &&
            space_.shared.links.at(link).replica.incarnation >= row_of(peer.node).incarnation) {
            return peer.node;
        }
    }
    return 0;
}

node_id loss_watch::find_emptied_node(own_copy own) const {
    const service_state& shared = space_.shared;
    if (shared.is_restoring) {
        return 0; // a node that has crashed before its first sync looks emptied, but the backup has its shards
    }
    std::vector<node_id> nodes;
    if (shared.node.members->number() == 0 && space_.was_on_disk) {
        nodes = first_replicas_;
        nodes.insert(nodes.end(), replicas_.begin(), replicas_.end());
        // A separated directory gets a new first incarnation, and keeps its data.
        std::erase(nodes, shared.self.node);
    } else if (shared.node.log != nullptr) {
        const holder_record& holders = shared.node.placed->holders();
        const bool has_past = row_of(shared.self.node).first_incarnation != shared.self.incarnation;
        nodes = holders.at_start(space_.id, number_);
        // A node whose loss this disk already knew may have claimed the shard afterwards, for a new keyspace. Only its
        // own list tells whether it has done so in an earlier process, so such a node reports itself. A separated
        // directory also has a former incarnation, but its copies are whole, or it is alone.
        std::erase_if(nodes, [&](node_id node) {
            return node == shared.self.node ? own == own_copy::open || shared.members.size() <= 1
                                            : !has_past || !holders.is_newly_emptied(node);
        });
    }
    const auto found = std::ranges::find_if(
        nodes, [this](node_id node) { return row_of(node).former_incarnation > row_of(node).ban; });
    return found != nodes.end() ? *found : node_id();
}

void loss_watch::describe(codec::announced_copy& own) const noexcept {
    if (sighting_ == sighting::missed) {
        own.missed_node = node_;
        own.bans = bans_sum_;
    }
}

bool loss_watch::has_whole_peer() const noexcept {
    return std::ranges::any_of(peers_, [](const auto& each) { return each.second.theirs.is_whole; });
}

node_id loss_watch::missed_node() const noexcept {
    if (sighting_ == sighting::missed || sighting_ == sighting::present) {
        // The last whole copy may have gone since the last update().
        return node_;
    }
    const auto found =
        std::ranges::find_if(peers_, [](const auto& each) { return each.second.theirs.missed_node != 0; });
    return found != peers_.end() ? node_id(found->second.theirs.missed_node) : node_id();
}

} // namespace phoenix::replication::detail
