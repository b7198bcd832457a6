// The part of list_exchange that requests changes of the list, and relays the requests of other nodes.
#include <phoenix/replication/membership/holders.hpp>
#include <phoenix/replication/membership/list_exchange.hpp>
#include <phoenix/replication/membership/list_rules.hpp>

#include <algorithm>
#include <utility>
#include <vector>

namespace phoenix::replication {

std::optional<codec::list_row> list_exchange::own_request() const {
    // The row of an overtaken process belongs to its successor.
    if (current_.number == 0 || node_->is_overtaken()) {
        return std::nullopt;
    }
    const codec::list_row* const own = find_row(current_, self_);
    const bool is_member = own != nullptr && own->is_member();
    if (has_handed_over_) {
        return is_member ? std::optional(removing_row(*own, departure::for_good)) : std::nullopt;
    }
    if (is_member && own->address == address_ && own->can_vote == can_vote_) {
        return std::nullopt;
    }
    return joining_row(current_, self_, address_, can_vote_);
}

void list_exchange::request(const codec::list_row& wanted) {
    outgoing_.insert_or_assign(wanted.node, outgoing_request{wanted, std::nullopt});
    collect(wanted);
    request_tick();
}

void list_exchange::receive_request(link_id link, const codec::list_request& message) {
    const codec::list_row& wanted = message.row;
    check_row(wanted);
    if (current_.number == 0 || message.founding != current_.founding) {
        return;
    }
    if (!message.is_relayed && outgoing_.size() < list_members_max) {
        outgoing_.try_emplace(wanted.node, outgoing_request{wanted, link});
    }
    collect(wanted);
    if (wanted.node != self_ && !wanted.address.empty() && has_member(current_, wanted.node) &&
        is_applicable(current_, wanted) && std::exchange(moves_[wanted.node], wanted) != wanted) {
        update_dialling();
    }
}

void list_exchange::collect(const codec::list_row& wanted) {
    // Requests are repeated, so one that does not fit can be dropped.
    if (can_vote_ && collected_.size() < list_members_max && is_applicable(latest_, wanted)) {
        collected_.insert_or_assign(wanted.node, wanted);
        changed_();
    }
}

list_exchange::requests list_exchange::take_requests() noexcept {
    return std::exchange(collected_, {});
}

void list_exchange::send_requests(protocol_output& out) {
    if (outgoing_.empty()) {
        return;
    }
    std::vector<link_id> usable;
    for (const auto& [id, link] : links_) {
        if (link.theirs && !is_foreign(link)) {
            usable.push_back(id);
        }
    }
    const auto later = std::ranges::upper_bound(usable, last_asked_);
    const auto asked = later != usable.end() ? later : usable.begin();
    for (const auto& [node, each] : std::exchange(outgoing_, {})) {
        const codec::frame frame =
            codec::encode(codec::list_request{current_.founding, each.row, each.from.has_value()});
        if (each.from) {
            for (const link_id id : usable) {
                if (id != *each.from) {
                    out.send(id, frame);
                }
            }
        } else if (asked != usable.end()) {
            last_asked_ = *asked;
            out.send(*asked, frame);
        }
    }
}

// --- Leaving.

void list_exchange::leave() {
    is_leaving_ = true;
    to_hand_over_ = node_->refuse_writes();
    request_tick();
}

void list_exchange::advance_leaving() {
    // The first round may take long, and the node acknowledges further writes meanwhile. A second round hands these
    // over. Waiting until nothing is left would never end while the others keep writing.
    if (!is_in_second_round_ && try_hand_over()) {
        is_in_second_round_ = true;
        to_hand_over_.reset();
    }
    if (is_in_second_round_ && try_hand_over()) {
        has_handed_over_ = true;
        retry_due_ = {};
    }
}

bool list_exchange::try_hand_over() {
    // A node that reloads drops its batches. It may never get them back, if the peer that took them over dies.
    if (!to_hand_over_ || !to_hand_over_->leq(others_->joined())) {
        to_hand_over_ = node_->refuse_writes();
    }
    // A node that is removed too early joins again, since only members exchange data.
    if (!to_hand_over_ || !has_member(current_, self_)) {
        return false;
    }
    // A majority of the remaining members is needed, so that their majority reads see all writes of this node.
    const std::vector<std::uint64_t> remaining = other_members(others_->peers(), others_->members());
    const auto holds = [this](std::uint64_t node) {
        const known_peer* const known = others_->peers().find(node);
        return known != nullptr && to_hand_over_->leq(known->has.entries());
    };
    // The nodes of that majority may be leaving, too. So every linked member needs the data as well.
    const auto lags = [&](std::uint64_t node) {
        return list_at(node) && !holds(node);
    };
    return 2 * static_cast<std::size_t>(std::ranges::count_if(remaining, holds)) > remaining.size() &&
           std::ranges::none_of(remaining, lags);
}

void list_exchange::cancel_leaving(protocol_output& out) {
    is_leaving_ = is_in_second_round_ = has_handed_over_ = false;
    to_hand_over_.reset();
    // A request that is left over would remove this node as soon as another voter has joined.
    outgoing_.erase(self_);
    collected_.erase(self_);
    node_->accept_writes();
    changed_();
    out.log(net::log_level::warning, "leaving_cancelled",
            "this node stays a member, and accepts writes again: no other member can vote any more");
}

} // namespace phoenix::replication
