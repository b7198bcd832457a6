#include "shard/rejoin/rejoiner.hpp"

namespace phoenix::replication {

rejoiner::rejoiner(delta_context& context, batch_builder& own, source_selector& selector, rejoin_host& host)
    : context_(context), own_(own), host_(host), retired_(context, selector, uncovered_) {
    context_.joined.rare = this;
    context_.marks.on_change(
        [this](std::size_t index, const batch_vector& has) { uncovered_.add(index, has); });
}

net::monotonic_time rejoiner::serve(net::monotonic_time now) {
    retired_.serve(now);
    context_.marks.drop_covered();
    const net::monotonic_time due = uncovered_.serve(now, host_.is_receiving_transfer(), is_publishing());
    if (is_publishing()) {
        host_.request_acks();
    }
    return due;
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
    // A node that is alone must publish, too, or it could never forget. But it may still be reading its disk.
    const ack_exchange& acks = context_.acks;
    return !uncovered_.is_empty() &&
           (acks.links().empty() ? !acks.has_opened() : host_.is_under_way(uncovered_.last_batch()));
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

// --- Recovery from the disk.

void rejoiner::restore_leftovers(net::monotonic_time now, const std::vector<std::size_t>& indices,
                                 const batch_vector& has) {
    uncovered_.add(indices);
    uncovered_.cover_by(has, now);
}

} // namespace phoenix::replication
