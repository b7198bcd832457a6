#include "shard/rejoin/rejoiner.hpp"

#include <phoenix/config.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

rejoiner::rejoiner(delta_context& context, batch_builder& own, source_selector& selector, rejoin_host& host)
    : context_(context), own_(own), host_(host),
      retired_(context, own, selector, sources_, unsent_, uncovered_) {
    context_.joined.rare = this;
    context_.joined.log.on_overflow([this](const crdt::replica_id& origin, logged_batch batch) {
        unsent_.add(origin, std::move(batch));
    });
}

net::monotonic_time rejoiner::serve(net::monotonic_time now) {
    if (const std::uint64_t changes = context_.members.changes().count(); changes != members_seen_) {
        members_seen_ = changes;
        removals_.members_changed();
    }
    retired_.serve(now);
    const bool has_more_removals = removals_.is_due() && removals_.serve(host_.has_backlog());
    const net::monotonic_time due = uncovered_.serve(now, host_.is_receiving_transfer(), is_publishing());
    if (is_publishing()) {
        host_.request_acks();
    }
    return has_more_removals ? std::min(now, due) : due;
}

void rejoiner::link_down(link_id link) {
    if (const auto gone = context_.acks.links().find(link); gone != context_.acks.links().end()) {
        // The peer may reach the majority before this node does.
        unsent_.split_after(gone->second.has);
    }
    // The vector of an absent peer is about to be dropped (peer_table::retire).
    unsent_.update_held();
}

net::monotonic_time rejoiner::postpone_transfer(net::monotonic_time now) {
    // A loading node would take the delay for a stall of its peer.
    if (unsent_.intervals().empty() || context_.acks.phase() != codec::node_phase::open ||
        !host_.is_memory_short()) {
        return now;
    }
    if (!postponed_) {
        postponed_ = postponement{now, now};
    } else if (host_.is_sending_transfer()) {
        postponed_->active = now;
    }
    // The next peer may ask only at a repeated announcement. But it may also be waiting for the same reason, and steady
    // writes may cause one transfer after another.
    const net::nanoseconds stall_max = context_.options.stall_max;
    return std::min(net::later(postponed_->active, stall_max / 2),
                    net::later(postponed_->since, 6 * stall_max));
}

// --- Changes without batches.

void rejoiner::batch_partly_joined(net::monotonic_time now, const crdt::replica_id& sender,
                                   const batch_vector::entry& batch,
                                   const std::vector<std::size_t>& changed) {
    batch_vector whole;
    whole.advance(batch.replica, batch.counter);
    uncovered_.add(changed);
    uncovered_.cover_by(whole, now);
    if (batch.replica == sender) {
        // No node can have a better copy than the origin.
        uncovered_.stop_waiting(now);
    }
}

bool rejoiner::is_publishing() const {
    return !uncovered_.is_empty() &&
           (context_.acks.links().empty() ? !marks_.is_only_copy()
                                          : host_.is_under_way(uncovered_.last_batch()));
}

batch_vector rejoiner::covered() const {
    batch_vector all = joined();
    all.merge(uncovered_.covered_by());
    if (host_.is_receiving_transfer()) {
        for (const auto& [id, peer] : context_.acks.links()) {
            all.merge(peer.has);
        }
    }
    return all;
}

void rejoiner::publish_leftovers(net::monotonic_time now) {
    while (!uncovered_.is_elsewhere()) {
        uncovered_.publish_some(host_.is_receiving_transfer());
        own_.close(now);
    }
}

bool rejoiner::try_publish_leftovers(net::monotonic_time now) {
    if (!uncovered_.is_elsewhere() && !marks_.probe_staleness()) {
        return false;
    }
    publish_leftovers(now);
    return true;
}

// --- The three steps of a stale node.

const peer_link* rejoiner::detect_staleness(net::monotonic_time now) {
    const bool is_stopping = context_.acks.phase() == codec::node_phase::stopping;
    const peer_link* const source = is_stopping ? nullptr : marks_.find_source();
    if (is_stale_ == (source != nullptr)) [[likely]] {
        return nullptr;
    }
    is_stale_ = source != nullptr;
    context_.objects.set_reloading(is_stale_);
    if (is_stale_) {
        own_.close(now);
        host_.request_acks();
    }
    return source;
}

bool rejoiner::hand_over(net::monotonic_time now) {
    if (host_.is_receiving_transfer() || removals_.is_due()) {
        return false;
    }
    publish_leftovers(now);
    const auto has_all = [all = covered()](const auto& each) {
        const peer_link& peer = each.second;
        return !peer.has_further_watermark || peer.phase != codec::node_phase::open || all.leq(peer.has);
    };
    return !own_.is_open() && std::ranges::all_of(context_.acks.links(), has_all);
}

void rejoiner::drop_state() {
    PHOENIX_ASSERT(is_stale_, "only a stale node drops its state");
    sources_ = {};
    marks_.clear();
    unsent_.clear();
    uncovered_.reset();
    is_stale_ = false;
    context_.objects.set_reloading(false);
}

// --- Recovery from the disk.

void rejoiner::prepare_restore(const batch_vector& has) {
    sources_.add_origins(has);
}

void rejoiner::restore_leftovers(net::monotonic_time now, const std::vector<std::size_t>& indices,
                                 const batch_vector& has) {
    sources_.add_origins(has);
    uncovered_.add(indices);
    uncovered_.cover_by(has, now);
}

} // namespace phoenix::replication
