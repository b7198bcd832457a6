// The part of list_exchange that requests changes of the list, and relays the requests of other nodes.
#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/shard/progress/progress_queries.hpp>
#include <phoenix/replication/cluster/list_exchange.hpp>
#include <phoenix/replication/cluster/list_rules.hpp>

#include <algorithm>
#include <utility>
#include <vector>

namespace phoenix::replication {

codec::list_row list_exchange::own_row(const codec::raft_member_list& in) const {
    return joining_row(
        in, {.node = self_, .address = address_, .can_vote = can_vote_, .keeps_data = node_->keeps_data()});
}

std::optional<codec::list_row> list_exchange::own_request() const {
    // The row of an overtaken process belongs to its successor.
    if (current_.number == 0 || node_->is_fenced()) {
        return std::nullopt;
    }
    const codec::list_row* const own = find_row(current_, self_);
    const bool is_member = own != nullptr && own->is_member();
    if (!has_handed_over_) {
        const bool is_up_to_date = is_member && own->address == address_ && own->can_vote == can_vote_ &&
                                   own->keeps_data == node_->keeps_data();
        return is_up_to_date ? std::nullopt : std::optional(own_row(current_));
    }
    if (has_left() || is_handing_over()) {
        return std::nullopt;
    }
    codec::list_row removed = removing_row(*own, departure_);
    removed.keeps_data = node_->keeps_data();
    removed.disks = confirmed_disks_;
    return removed;
}

void list_exchange::request(const codec::list_row& wanted) {
    outgoing_.insert_or_assign(wanted.node, outgoing_request{wanted, std::nullopt});
    collect(wanted);
    request_tick();
}

void list_exchange::receive_request(link_id link, const codec::list_request& message) {
    const codec::list_row& wanted = message.row;
    check_row(wanted);
    if (const std::uint64_t sender = links_.at(link).node;
        wanted.is_member() && (wanted.is_dismissed || (!message.is_relayed && wanted.node != sender))) {
        throw_error(errc::protocol_violation,
                    "expected node " + std::to_string(sender) +
                        " to request a removal or its own membership, found " +
                        (wanted.is_dismissed ? "a dismissed member, node " : "the membership of node ") +
                        std::to_string(wanted.node));
    }
    if (current_.number == 0 || message.cluster_id != current_.cluster_id) {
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
            codec::encode(codec::list_request{current_.cluster_id, each.row, each.from.has_value()});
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
    // Another call may have overtaken this one in member_options::before_leaving.
    if (std::exchange(is_leaving_, true)) {
        return;
    }
    to_hand_over_ = node_->refuse_writes();
    node_->set_leaving(leaving_step::handing_over);
}

void list_exchange::advance_leaving() {
    if (!node_->leaving_obstacle().empty()) {
        is_in_second_round_ = false;
        return;
    }
    // The first round may take long, and the node acknowledges further writes meanwhile. A second round hands these
    // over. Waiting until nothing is left would never end while the others keep writing.
    if (!is_in_second_round_ && try_hand_over()) {
        is_in_second_round_ = true;
        to_hand_over_.reset();
    }
    if (is_in_second_round_ && try_hand_over() && try_confirm_disks()) {
        has_handed_over_ = true;
        node_->set_leaving(leaving_step::done);
    }
}

void list_exchange::repeat_handover() {
    if (!has_member(current_, self_)) {
        // An operator has removed this node. Only members exchange data, so it joins again.
        is_in_second_round_ = has_handed_over_ = false;
        retry_due_ = {};
        node_->set_leaving(leaving_step::handing_over);
    } else if (try_hand_over()) {
        try_confirm_disks();
    }
}

bool list_exchange::try_confirm_disks() {
    // If the data stayed only in the memory of the others, their crash would lose durable writes. This node could then
    // also return with changes that no member has. So without another disk, the members must expect its return.
    const std::vector<std::uint64_t> disks = other_disks();
    if (!disks.empty() && !is_held_by(disks, [this](std::uint64_t node) { return is_on_disk_of(node); })) {
        return false;
    }
    departure_ = node_->keeps_data() && disks.empty() ? departure::for_now : departure::for_good;
    confirmed_disks_ = hash_other_disks(current_, self_);
    retry_due_ = {};
    return true;
}

bool list_exchange::is_handing_over() const {
    if (!has_handed_over_) {
        return is_leaving_;
    }
    return !has_left() && node_->keeps_data() && confirmed_disks_ != hash_other_disks(current_, self_);
}

bool list_exchange::has_left() const noexcept {
    // A recovered list may lack the row.
    const codec::list_row* const own = find_row(current_, self_);
    return has_handed_over_ &&
           (own == nullptr || (!own->is_member() && (own->is_dismissed || departure_ == departure::for_now)));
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
    return is_held_by(other_members(others_->peers(), others_->members()), [this](std::uint64_t node) {
        const known_peer* const known = others_->peers().find(node);
        return known != nullptr && to_hand_over_->leq(known->has.entries());
    });
}

bool list_exchange::is_held_by(const std::vector<std::uint64_t>& members,
                               const std::function<bool(std::uint64_t)>& holds) const {
    // A majority is needed, so that majority reads see all writes of this node. A member that has skipped objects
    // does not count.
    const auto counts = [&](std::uint64_t node) {
        return holds(node) && others_->members().has_all_for(node, self_);
    };
    // The nodes of that majority may be leaving, too. So every linked member needs the data as well.
    const auto lags = [&](std::uint64_t node) {
        return list_at(node) && !holds(node);
    };
    return 2 * static_cast<std::size_t>(std::ranges::count_if(members, counts)) > members.size() &&
           std::ranges::none_of(members, lags);
}

std::vector<std::uint64_t> list_exchange::other_disks() const {
    return node_->keeps_data() ? other_members_with_data(current_, self_) : std::vector<std::uint64_t>();
}

bool list_exchange::is_on_disk_of(std::uint64_t node) const noexcept {
    const known_peer* const known = others_->peers().find(node);
    return known != nullptr && node_->is_durable_at(known->replica, *to_hand_over_);
}

std::string list_exchange::handover_obstacle() const {
    std::string text = node_->leaving_obstacle();
    if (!text.empty()) {
        return text;
    }
    text = "too few members have all data of this node";
    for (const std::uint64_t node : other_members(others_->peers(), others_->members())) {
        if (!others_->members().has_all_for(node, self_)) {
            text += "; node " + std::to_string(node) + " lacks a type or has lower limits";
        }
    }
    for (const std::uint64_t node : other_disks()) {
        if (is_in_second_round_ && to_hand_over_ && !is_on_disk_of(node)) {
            text += "; node " + std::to_string(node) + " has not confirmed that the data is on its disk";
        }
    }
    return text;
}

bool list_exchange::has_left_with_last_disk() const {
    const codec::list_row* const own = find_row(current_, self_);
    return has_left() && own != nullptr && !own->is_dismissed;
}

void list_exchange::cancel_leaving(protocol_output& out) {
    is_leaving_ = is_in_second_round_ = has_handed_over_ = false;
    to_hand_over_.reset();
    // A request that is left over would remove this node as soon as another voter has joined.
    outgoing_.erase(self_);
    collected_.erase(self_);
    node_->accept_writes();
    node_->set_leaving(leaving_step::none);
    changed_();
    out.log(net::log_level::warning, "leaving_cancelled",
            "this node stays a member, and accepts writes again: no other member can vote any more");
}

} // namespace phoenix::replication
