#include "shard/progress/handover.hpp"

#include <phoenix/config.hpp>

#include <algorithm>

namespace phoenix::replication {

void handover::link_down(const peer_link& link) {
    if (link.phase == codec::node_phase::stopping) {
        met_.erase(link.peer.node);
        ended_.insert(link.peer.node);
        add_holdings(acks_, link, wanted_, at_ended_);
    }
    check();
}

bool handover::can_take_over(const ack_exchange& acks, const peer_link& link) {
    return link.phase != codec::node_phase::stopping && !link.is_guest() &&
           !acks.others().is_replaced(link.peer);
}

bool handover::is_delivered() const {
    return std::ranges::any_of(acks_.links(), [&](const auto& each) {
        const peer_link& link = each.second;
        return link.has_acked && can_take_over(acks_, link) && acks_.others().is_complete(link.peer.node) &&
               wanted_.leq(link.has);
    });
}

void handover::add_holdings(const ack_exchange& acks, const peer_link& link, const batch_vector& wanted,
                            batch_vector& to) {
    if (link.is_guest()) {
        return;
    }
    if (acks.others().is_complete(link.peer.node)) {
        to.merge(link.has);
    }
    to.advance(link.peer, wanted.at(link.peer));
}

std::uint64_t handover::undelivered() const {
    // Only nodes that are linked, or have stopped together with this one, count. Others may have lost their data.
    return undelivered(acks_, wanted_, at_ended_, [](const peer_link&) { return true; });
}

std::uint64_t handover::undelivered(const ack_exchange& acks, const batch_vector& wanted,
                                    batch_vector elsewhere,
                                    const std::function<bool(const peer_link&)>& counts) {
    for (const auto& [id, link] : acks.links()) {
        if (counts(link)) {
            add_holdings(acks, link, wanted, elsewhere);
        }
    }
    std::uint64_t count = 0;
    for (const auto& [origin, number] : wanted) {
        count += batch_vector::distance(elsewhere.at(origin), number);
    }
    return count;
}

bool handover::is_everybody_stopping(const named_peers& named) const {
    const member_list& members = acks_.others().members();
    const auto is_going = [&](node_id node) {
        bool is_linked = false;
        for (const auto& [id, link] : acks_.links()) {
            if (link.peer.node == node && link.phase == codec::node_phase::stopping) {
                return true;
            }
            is_linked = is_linked || link.peer.node == node;
        }
        return ended_.contains(node) || (!is_linked && !members.is_known(node));
    };
    // The member list shows whether an address that has never answered can belong to a further member.
    const bool are_members_going =
        members.number() != 0 && std::ranges::all_of(acks_.others().other_nodes(), is_going);
    return std::ranges::all_of(met_, is_going) && std::ranges::all_of(named, [&](const named_peer& each) {
               return each.node != 0 ? is_going(each.node) : are_members_going;
           });
}

bool handover::is_done(const named_peers& named) const {
    check();
    return wanted_.empty() || is_delivered() || is_everybody_stopping(named);
}

void handover::check() const noexcept {
    PHOENIX_ASSERT(acks_.phase() == codec::node_phase::stopping, "only a stopping node hands over",
                   acks_.phase());
    PHOENIX_ASSERT(wanted_.leq(acks_.joined()), "a node hands over only batches that it has", wanted_.size(),
                   acks_.joined().size());
}

} // namespace phoenix::replication
