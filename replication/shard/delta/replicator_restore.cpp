// The functions of replicator that restore a node's state from disk, or drop that state.
#include <phoenix/config.hpp>
#include <phoenix/replication/core/identity.hpp>
#include <phoenix/replication/shard/delta/batch_frames.hpp>
#include <phoenix/replication/shard/delta/replicator.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

void replicator::restore_vector(const crdt::version_vector& has) {
    joined_.sources.add_origins(has);
    for (const auto& [origin, number] : has) {
        joined_.vector.advance(origin, number);
    }
}

void replicator::restore_batch(net::monotonic_time now, std::vector<codec::frame> frames,
                                  bool is_stamp_refused, std::function<bool(std::uint64_t)> was_unchecked) {
    const codec::batch_head head = head_of(frames.front(), options_.frames);
    const crdt::replica_id origin = from_wire(head.origin);
    const std::uint64_t joined = joined_.vector.at(origin);
    if (head.last <= joined) {
        return;
    }
    // The verdict from the batch's arrival stands, since this machine's clock may be wrong now.
    if (!is_stamp_refused) {
        objects_.timestamps().restore({head.latest.wall_us, head.latest.logical});
    }
    batch_joiner joiner(objects_, options_.frames, context_.buffers, std::move(was_unchecked));
    for (const codec::frame& each : frames) {
        joiner.join(each);
    }
    const std::vector<std::size_t>& changed = joiner.changed();
    if (!joiner.dropped().empty()) {
        out_.log(net::log_level::warning, "entry_dropped",
                 "the journal has a batch of node " + to_string(origin) +
                     " with an invalid entry: " + joiner.dropped(),
                 {{"peer", origin.node}});
    }
    if (head.first <= joined + 1 && !joiner.dropped().empty()) {
        joined_.skip_log(origin, head.last);
    } else if (head.first <= joined + 1) {
        joined_.append(origin, {head.first, head.last, std::move(frames), 0, now, objects_.self().node,
                                nullptr, changed.size()});
    } else {
        crdt::version_vector whole;
        whole.advance(origin, head.last);
        restore_leftovers(now, changed, whole);
    }
}

void replicator::restore_leftovers(net::monotonic_time now, const std::vector<std::size_t>& indices,
                                      const crdt::version_vector& has) {
    joined_.sources.add_origins(has);
    uncovered_.add(indices);
    uncovered_.cover_by(has, now);
}

void replicator::end_restore(std::uint64_t changes, const crdt::version_vector& has) {
    // A history entry is a promise: the batches in its version vector contain all changes up to its change number. The
    // promise would be false while a batch is open, or while some changes have arrived without their batches
    // (`uncovered_`).
    if (uncovered_.is_empty() && !own_.is_open() && changes > 0) {
        acks_.history().add(changes, has);
        if (objects_.changes() > changes) {
            acks_.history().add(objects_.changes(), joined());
        }
    }
}

crdt::version_vector replicator::covered() const {
    crdt::version_vector all = joined();
    all.merge(uncovered_.covered_by());
    for (const auto& [id, link] : links_) {
        if (incoming_.is_active()) {
            all.merge(link.peer.has);
        }
    }
    return all;
}

bool replicator::hand_over(net::monotonic_time now) {
    if (incoming_.is_active() || removals_.is_due()) {
        return false;
    }
    publish_leftovers(now);
    const auto has_all = [all = covered()](const auto& each) {
        const peer_link& peer = each.second;
        return !peer.has_further_watermark || peer.phase != codec::node_phase::open || all.leq(peer.has);
    };
    return !own_.is_open() && !own_.has_set_aside() && !uncovered_.has_refused() &&
           std::ranges::all_of(acks_.links(), has_all);
}

void replicator::drop_state() {
    PHOENIX_ASSERT(links_.empty() && joined_.vector.at(self()) == 0,
                   "a node drops its state before its new incarnation has links or batches", links_.size(),
                   joined_.vector.at(self()));
    objects_.drop_all();
    joined_.vector.assign({});
    joined_.log.clear();
    context_.unsent.clear();
    joined_.sources = {};
    marks_.clear();
    acks_.history() = {};
    uncovered_.reset();
    incoming_.reset();
    interrupted_ = {};
}

} // namespace phoenix::replication
