#include "keyspace/shard_quorum.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <iterator>

namespace phoenix::replication::detail {

std::vector<node_id> find_holders(const keyspace_state& space, std::uint32_t shard) {
    return space.shared.node.placed->holders().of(space.id, shard);
}

std::string advice_on_holders(std::span<const node_id> absent) {
    return fmt::format("its data may be on {}: bring that back, or accept the loss by a removal with "
                       "departure::with_loss",
                       describe_nodes(absent));
}

// --- The record.

codec::member_standing shard_quorum::entry_of(node_id node) const noexcept {
    const auto& rows = copy_.members().rows();
    const auto row = rows.find(node);
    return row != rows.end() ? row->second.standing : codec::member_standing();
}

std::vector<node_id> shard_quorum::counted() const {
    std::vector<node_id> found;
    for (const auto& [node, row] : copy_.members().rows()) {
        if (detail::standing_of(row.standing) != standing::none) {
            found.push_back(node);
        }
    }
    return found;
}

bool shard_quorum::may_any_confirm() const noexcept {
    return std::ranges::any_of(copy_.members().rows(), [](const auto& each) {
        return detail::standing_of(each.second.standing) == standing::confirming;
    });
}

const shard_peer* shard_quorum::find_peer(node_id node) const {
    for (const auto& [link, channel] : copy_.channels()) {
        if (channel.peer == crdt::replica_id{node, copy_.data().others().incarnation_of(node)}) {
            return &peers_.at(link);
        }
    }
    return nullptr;
}

bool shard_quorum::is_open(node_id node) const {
    if (node == self()) {
        return copy_.data().progress().has_opened() && !copy_.is_incomplete() &&
               !space_.shared.gives_up_shards;
    }
    const shard_peer* const peer = find_peer(node);
    return peer != nullptr && peer->theirs.stage == codec::copy_stage::loaded;
}

bool shard_quorum::vouches() const {
    return is_open(self()) && standing_of(self()) >= standing::confirming;
}

// --- Evidence.

bool shard_quorum::is_recorded() {
    holder_record& holders = space_.shared.node.placed->holders();
    claim_ = claim_ != 0 ? claim_ : holders.renew();
    return holders.is_committed(claim_);
}

bool shard_quorum::may_open(bool is_late) {
    // Loading asks all channels after this has become true, and again whenever they change. Unlike the ordinary shard,
    // it skips no slow peer (placed_shards.cpp), so the copy gets the data of each node that counts here.
    return is_enough([this](node_id node) { return is_open(node) ? answer::open : answer::closed; }, is_late);
}

std::vector<witness> shard_quorum::list_counted(const answers& heard) const {
    std::vector<witness> all;
    for (const node_id node : counted()) {
        all.push_back({.node = node, .counted = standing_of(node), .heard = heard(node)});
    }
    return all;
}

bool shard_quorum::is_enough(const answers& heard, bool is_late) {
    const answers on_channels = [&](node_id node) {
        return node == self() || find_peer(node) != nullptr ? heard(node) : answer::none;
    };
    const bool has_evidence =
        is_quorum(list_counted(on_channels), space_.majority()) || has_census(on_channels);
    has_given_up_ = !has_evidence && space_.options.is_cache && (is_late || has_given_up_);
    return has_evidence || has_given_up_;
}

bool shard_quorum::has_census(const answers& heard) {
    const auto& cluster = space_.shared.node.members->rows();
    std::map<node_id, witness> nodes;
    for (const node_id node : find_holders(space_, number_)) {
        nodes[node].is_holder = true;
    }
    // A counted node may have become a holder after this node's list was committed.
    for (const node_id node : counted()) {
        const auto row = cluster.find(node);
        nodes[node].is_holder = row != cluster.end() && !row->second.is_removed();
    }
    // A node without data needs no channel: its announcement is its answer.
    std::map<node_id, bool> has_nothing;
    for (const auto& [link, peer] : peers_) {
        const bool is_empty = space_.links.at(link).view != 0 && !peer.has_data() &&
                              peer.theirs.stage != codec::copy_stage::incomplete;
        has_nothing.try_emplace(peer.node, true).first->second &= is_empty;
    }
    std::vector<witness> all;
    for (const auto& [node, each] : nodes) {
        all.push_back({.node = node,
                       .counted = standing_of(node),
                       .heard = has_nothing[node] ? answer::closed : heard(node),
                       .is_holder = each.is_holder});
    }
    if (!is_census(all) || !is_recorded()) {
        return false;
    }
    // Data can move from a node that answers late to one that has answered early. So the holders are asked once more,
    // and any change in between restarts the census. A holder with a later list may have given data to a new holder.
    question_ = question_ != 0 ? question_ : space_.ask();
    return std::ranges::all_of(peers_, [&](const auto& each) {
        const keyspace_link& link = space_.links.at(each.first);
        return !nodes.contains(each.second.node) || link.view == 0 ||
               (link.answer >= question_ && link.list <= space_.shared.node.members->number());
    });
}

bool shard_quorum::has_heard_all_peers() {
    question_ = question_ != 0 ? question_ : space_.ask();
    return std::ranges::all_of(space_.links, [this](const auto& each) {
        return each.second.view == 0 || each.second.answer >= question_;
    });
}

// --- Rounds.

void shard_quorum::restart() noexcept {
    question_ = 0;
    round_.reset();
}

void shard_quorum::advance(net::monotonic_time now, bool is_remembered) {
    if (const std::uint64_t step = entry_of(self()).step;
        standing_of(self()) == standing::none || standing_of(self()) == standing::retiring) {
        copy_.set_standing(self(), {.step = (step + 3) / 4 * 4 + 1});
        restart();
    }
    is_busy_ = false;
    mark_former_replicas(now);
    const auto is_retiring = [this](node_id node) {
        return standing_of(node) == standing::retiring;
    };
    const std::vector<node_id> nodes = counted();
    if (may_confirm(self()) && std::ranges::none_of(nodes, is_retiring)) {
        return restart();
    }
    is_busy_ = true;
    if (!round_) {
        round_ = round{.barrier = copy_.data().rounds().ask(), .began = now};
        for (const node_id node : nodes) {
            round_->steps[node] = entry_of(node).step;
        }
    }
    // No stage has changed since the round began, so an open copy was open when it answered.
    const auto heard = [this](node_id node) {
        return !has_answered(node) ? answer::none : is_open(node) ? answer::open : answer::closed;
    };
    if (!round_->is_second) {
        if (is_remembered && has_answered(self()) &&
            is_enough(heard, now - round_->began >= space_.shared.options.load_timeout)) {
            end_first_round();
        }
    } else if (is_written_back()) {
        for (const auto& [node, step] : round_->steps) {
            if (detail::standing_of({step}) == standing::retiring) {
                copy_.set_standing(node, {.step = step + 1});
            }
        }
        restart();
    }
}

void shard_quorum::mark_former_replicas(net::monotonic_time now) {
    const auto is_ready = [this](node_id node) {
        return may_confirm(node) && is_open(node) && (node == self() || find_peer(node)->theirs.is_assigned);
    };
    const auto ready = static_cast<std::size_t>(std::ranges::count_if(replicas_, is_ready));
    if (ready < std::min(space_.majority(), replicas_.size())) {
        return;
    }
    std::vector<node_id> former = counted();
    std::erase_if(former, [this](node_id node) {
        const shard_peer* const peer = find_peer(node);
        return std::ranges::binary_search(replicas_, node) || standing_of(node) == standing::retiring ||
               (peer != nullptr && peer->theirs.is_assigned);
    });
    // A former replica keeps the place of each one that has not enrolled yet. More counted copies than replicas would
    // make the quorums larger, and fewer would leave no room for a failure.
    std::ranges::sort(former, {}, [this](node_id node) { return std::pair(is_open(node), node); });
    for (const node_id node : replicas_) {
        if (!may_confirm(node) && !former.empty()) {
            former.pop_back();
        }
    }
    is_busy_ = !former.empty();
    if (former.empty() || now < next_mark_) {
        return;
    }
    for (const node_id node : former) {
        copy_.set_standing(node, {.step = entry_of(node).step | 3});
    }
    next_mark_ = net::later(now, std::chrono::milliseconds(250));
    restart();
}

bool shard_quorum::has_answered(node_id node) const {
    const barriers& rounds = copy_.data().rounds();
    return node == self() ? rounds.find_blocker(round_->barrier) != self()
                          : rounds.answer_of(node) >= round_->barrier;
}

void shard_quorum::end_first_round() {
    // Entries only grow, so this has no effect if a replica has marked this copy meanwhile.
    const std::uint64_t step = round_->steps.at(self());
    copy_.set_standing(self(), {.step = step / 4 * 4 + 2});
    const bool retires = std::ranges::any_of(round_->steps, [](const auto& each) {
        return detail::standing_of({each.second}) == standing::retiring;
    });
    if (!retires) {
        return restart();
    }
    round_->is_second = true;
    round_->barrier = copy_.data().rounds().ask();
}

bool shard_quorum::is_written_back() const {
    std::size_t stored = 0;
    bool is_everywhere = true;
    for (const node_id node : counted()) {
        // A copy answers only once this one's batches are on its disk.
        const bool has_all = has_answered(node);
        stored += has_all && may_confirm(node) ? 1 : 0;
        is_everywhere = is_everywhere && (has_all || standing_of(node) == standing::retiring);
    }
    return has_answered(self()) && stored > 0 && (stored >= space_.majority() || is_everywhere);
}

net::monotonic_time shard_quorum::next_tick(net::monotonic_time now) const noexcept {
    net::monotonic_time due = is_busy_ && next_mark_ > now ? next_mark_ : net::no_deadline;
    if (round_ && space_.options.is_cache) {
        const net::monotonic_time late = net::later(round_->began, space_.shared.options.load_timeout);
        due = late > now ? std::min(due, late) : due;
    }
    return due;
}

// --- Levels.

bool shard_quorum::is_met_alone(std::size_t copies) const {
    // With the factor 1, a single copy is a majority, and a read must hear the others that are counted.
    return copies == 0 || (copies == 1 && may_confirm(self()) && is_open(self()) &&
                           (space_.majority() > 1 || counted().size() == 1));
}

shard_quorum::tally shard_quorum::count_write(std::span<const node_id> acknowledged,
                                              std::size_t copies) const {
    tally found;
    // Former replicas only fill up a majority. The higher levels are promises about the replicas.
    for (const bool takes_replicas : {true, false}) {
        for (const node_id node : acknowledged) {
            if (std::ranges::binary_search(replicas_, node) == takes_replicas &&
                (takes_replicas || found.nodes.size() < space_.majority()) && may_confirm(node) &&
                is_open(node)) {
                found.nodes.insert(std::ranges::lower_bound(found.nodes, node), node);
            }
        }
    }
    std::ranges::set_difference(replicas_, found.nodes, std::back_inserter(found.missing));
    found.is_met = found.nodes.size() >= copies;
    return found;
}

shard_quorum::tally shard_quorum::count_read(std::span<const node_id> acknowledged,
                                             std::size_t copies) const {
    tally found = count_write(acknowledged, copies);
    if (copies < space_.majority() || (found.is_met && space_.options.is_cache)) {
        return found;
    }
    const std::vector<witness> all = list_counted([&](node_id node) {
        return std::ranges::binary_search(acknowledged, node) && is_open(node) ? answer::open : answer::none;
    });
    // A quorum has all confirmed writes, even in a cluster that is too small to confirm further ones.
    found.is_met = (found.is_met || copies == space_.majority()) && is_quorum(all, space_.majority());
    for (const witness& each : all) {
        if (each.heard == answer::none && !std::ranges::binary_search(found.missing, each.node)) {
            found.missing.insert(std::ranges::lower_bound(found.missing, each.node), each.node);
        }
    }
    return found;
}

} // namespace phoenix::replication::detail
