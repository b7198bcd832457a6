#include "shard/gc/garbage_collector.hpp"

#include <phoenix/replication/detail/scope_exit.hpp>

#include "base/options_check.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

namespace {

/// Serves a part whose writes free memory. The first member makes these writes for all, so its full disk must not stop
/// them. If a crash loses one, the node gets it back from its peers, or repeats it.
template <class Part>
[[nodiscard]] net::monotonic_time serve_despite_disk(Part& part, object_store& objects,
                                                     net::monotonic_time now) {
    if (!objects.is_disk_full()) [[likely]] {
        return part.serve(now);
    }
    const scope_exit restore([&objects] { objects.set_disk_full(true); });
    objects.set_disk_full(false);
    return part.serve(now);
}

} // namespace

garbage_collector::garbage_collector(gc_context context)
    : context_(std::move(context)), collector_(context_), pruner_(context_), rights_(context_),
      incarnations_(context_), expiry_(context_), census_(context_), absences_(context_, census_) {
    context_.options.validate();
}

void garbage_collector::tick(net::monotonic_time now, protocol_output& out) {
    next_tick_ = census_.serve(now);
    // A node that is loading does not know all members yet.
    if (context_.delta.acks().phase() == codec::node_phase::open) {
        next_tick_ =
            std::min({next_tick_, serve_despite_disk(expiry_, context_.objects, now), rights_.serve(now)});
        if (context_.options.is_enabled) {
            next_tick_ = std::min({next_tick_, absences_.serve(now, out),
                                   serve_despite_disk(collector_, context_.objects, now), pruner_.serve(now),
                                   incarnations_.serve(now)});
        }
    }
    if (excluded_ != context_.delta.acks().members().excluded()) [[unlikely]] {
        announce_exclusions(out);
    }
    if (draft_ || context_.barrier.needs_seal()) {
        answer(now, out);
    }
}

void garbage_collector::announce_exclusions(protocol_output& out) {
    ack_exchange& acks = context_.delta.acks();
    const std::vector<node_id> before = std::exchange(excluded_, acks.members().excluded());
    for (const node_id node : excluded_) {
        if (!std::ranges::binary_search(before, node)) {
            out.log(acks.members().is_cluster() ? net::log_level::warning : net::log_level::info,
                    "member_excluded",
                    fmt::format("a majority goes on without node {}, whose absence has pinned too much "
                                "memory. On its return, it hands over its changes and loads again; renewals "
                                "of deadlines that only it has seen may come too late",
                                node),
                    {{"peer", node}});
        }
    }
    for (const node_id node : before) {
        if (acks.members().is_awaited(node)) {
            out.log(net::log_level::info, "member_included",
                    fmt::format("expiry and garbage collection wait for node {} again", node),
                    {{"peer", node}});
        }
    }
    // The answers bring the peers' new settled times, so that expired objects are removed at once.
    for (const auto& [id, link] : acks.links()) {
        static_cast<void>(acks.ask(id));
    }
    request_tick();
}

void garbage_collector::answer(net::monotonic_time now, protocol_output& out) {
    if (!draft_) {
        if (!context_.delta.is_covered() || context_.delta.has_skipped_changes()) {
            return;
        }
        if (now < next_seal_) {
            next_tick_ = std::min(next_tick_, next_seal_);
            return;
        }
        context_.delta.close_batch(now);
        draft_ = context_.barrier.seal();
        context_.objects.note_barrier();
        next_seal_ = net::later(now, context_.delta.acks().pace().round());
        if (disk_ != nullptr) {
            unsaved_ = disk_->save();
        }
        request_tick();
    }
    if (disk_ == nullptr || !awaits_disk(now, out)) {
        context_.barrier.publish(*std::exchange(draft_, std::nullopt));
    }
}

bool garbage_collector::awaits_disk(net::monotonic_time now, protocol_output& out) {
    if (disk_->has_saved(unsaved_)) {
        skips_disk_ = false;
        return false;
    }
    if ((disk_->accepts_changes() && !disk_->is_stalled()) ||
        context_.options.on_absence != absence_policy::exclude) {
        return true;
    }
    next_tick_ = std::min(next_tick_, net::later(now, context_.options.interval));
    if (!skips_disk_ && disk_->accepts_changes() &&
        now < net::later(next_seal_, context_.options.absence_min)) {
        return true; // the stall may end soon
    }
    // An exclusion needs this node's answer, and the shards that call for it may all be on other nodes.
    const bool delays_exclusion =
        census_.has_placed_shards() && !(absences_.absent().empty() && excluded_.empty());
    if (!skips_disk_ && (delays_exclusion || absences_.measure_excess(now))) {
        skips_disk_ = true;
        // Discards the census, which no absence keeps up to date.
        absences_.recheck();
        out.log(net::log_level::warning, "disk_skipped",
                "garbage collection goes on without this node's disk, which is full, has failed or hangs. If "
                "the node restarts before the disk has caught up, it loads again from its peers",
                {});
    }
    return !skips_disk_;
}

void garbage_collector::members_changed() {
    pruner_.members_changed();
    incarnations_.reset();
    absences_.recheck();
}

void garbage_collector::reset() {
    draft_.reset();
    collector_.reset();
    pruner_.reset();
    rights_.reset();
    incarnations_.reset();
    absences_.reset();
}

gc_status garbage_collector::status(net::monotonic_time now) const {
    gc_status status;
    for (const batch_vector& each : context_.delta.marks().all()) {
        status.watermark.merge(each);
    }
    status.removed_objects = context_.objects.table().removed();
    status.pinned_bytes = collector_.copied_bytes();
    status.unsent_deltas = context_.delta.unsent().deltas();
    status.expired_objects = expiry_.expired();
    collector_.describe(now, status);
    pruner_.describe(status);
    rights_.describe(status);
    absences_.describe(now, status);
    return status;
}

void gc_options::validate() const {
    constexpr options_check expect("node_options");
    expect(interval > net::nanoseconds(0), "tuning.gc.interval", "above zero");
    expect(search_interval > net::nanoseconds(0), "tuning.gc.search_interval", "above zero");
    expect(copies_bytes_max > 0, "tuning.gc.copies_bytes_max", "at least 1");
    expect(absence_min >= net::nanoseconds(0), "tuning.gc.absence_min", "no less than zero");
    expect(incarnations_kept > 0, "tuning.gc.incarnations_kept", "at least 1");
    expect(incarnation_retention >= net::nanoseconds(0), "gc.incarnation_retention", "no less than zero");
}

} // namespace phoenix::replication
