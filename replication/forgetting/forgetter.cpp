#include <phoenix/replication/forgetting/forgetter.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

forgetter::forgetter(forgetting_context with)
    : with_(std::move(with)), collector_(with_), folder_(with_), expiry_(with_) {
    with_.options.validate();
}

void forgetter::tick(net::monotonic_time now, protocol_output& /*out*/) {
    next_tick_ = net::no_deadline;
    // A node that is loading does not know all members yet.
    if (with_.delta.reports().phase() == codec::node_phase::open) {
        next_tick_ = expiry_.serve(now);
        if (with_.options.is_enabled) {
            next_tick_ = std::min({next_tick_, collector_.serve(now), folder_.serve(now)});
        }
    }
    if (draft_ || with_.barrier.needs_seal()) {
        answer(now);
    }
}

void forgetter::answer(net::monotonic_time now) {
    if (!draft_) {
        if (!with_.delta.is_covered() || with_.delta.has_skipped_changes()) {
            return;
        }
        with_.delta.close_batch(now);
        if (with_.delta.has_unsendable_changes()) {
            return;
        }
        draft_ = with_.barrier.seal();
        if (disk_ != nullptr) {
            unsaved_ = disk_->save();
        }
        request_tick();
    }
    if (disk_ == nullptr || disk_->has_saved(unsaved_)) {
        with_.barrier.publish(*std::exchange(draft_, std::nullopt));
    }
}

void forgetter::members_changed() {
    folder_.members_changed();
}

void forgetter::reset() {
    draft_.reset();
    collector_.reset();
    folder_.reset();
}

forgetting_status forgetter::status(net::monotonic_time now) const {
    forgetting_status status;
    for (const crdt::version_vector& each : with_.delta.marks().all()) {
        status.watermark.merge(each);
    }
    status.removed_objects = with_.objects.table().removed();
    status.pinned_bytes = with_.objects.table().removed_bytes() + collector_.copied_bytes();
    collector_.describe(now, status);
    folder_.describe(status);
    return status;
}

} // namespace phoenix::replication
