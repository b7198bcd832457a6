#include <phoenix/replication/shard/gc/garbage_collector.hpp>

#include <algorithm>
#include <string>
#include <utility>

namespace phoenix::replication {

forgetter::forgetter(forgetting_context with)
    : with_(std::move(with)), collector_(with_), folder_(with_), expiry_(with_), absences_(with_) {
    with_.options.validate();
}

void forgetter::tick(net::monotonic_time now, protocol_output& out) {
    next_tick_ = net::no_deadline;
    // A node that is loading does not know all members yet.
    if (with_.delta.reports().phase() == codec::node_phase::open) {
        next_tick_ = expiry_.serve(now);
        if (with_.options.is_enabled) {
            next_tick_ =
                std::min({next_tick_, absences_.serve(now, out), collector_.serve(now), folder_.serve(now)});
        }
    }
    if (excluded_ != with_.delta.reports().members().excluded()) [[unlikely]] {
        announce_exclusions(out);
    }
    if (draft_ || with_.barrier.needs_seal()) {
        answer(now, out);
    }
}

void forgetter::announce_exclusions(protocol_output& out) {
    report_exchange& reports = with_.delta.reports();
    const std::vector<std::uint64_t> before = std::exchange(excluded_, reports.members().excluded());
    for (const std::uint64_t node : excluded_) {
        if (!std::ranges::binary_search(before, node)) {
            out.log(net::log_level::warning, "member_excluded",
                    "a majority goes on without node " + std::to_string(node) +
                        ", whose absence has pinned too much memory. On its return, it hands over its "
                        "changes and "
                        "loads again; renewals of deadlines that only it has seen may come too late",
                    {{"peer", node}});
        }
    }
    for (const std::uint64_t node : before) {
        if (reports.members().is_awaited(node)) {
            out.log(net::log_level::info, "member_included",
                    "expiry and forgetting wait for node " + std::to_string(node) + " again",
                    {{"peer", node}});
        }
    }
    // The answers bring the peers' new settled times, so that expired objects are removed at once.
    for (const auto& [id, link] : reports.links()) {
        static_cast<void>(reports.ask(id));
    }
    request_tick();
}

void forgetter::answer(net::monotonic_time now, protocol_output& out) {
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
    if (disk_ == nullptr || !awaits_disk(now, out)) {
        with_.barrier.publish(*std::exchange(draft_, std::nullopt));
    }
}

bool forgetter::awaits_disk(net::monotonic_time now, protocol_output& out) {
    if (disk_->has_saved(unsaved_)) {
        skips_disk_ = false;
        return false;
    }
    if (disk_->accepts_changes() || with_.options.on_absence != absence_policy::exclude) {
        return true;
    }
    if (!skips_disk_ && absences_.measure_excess(now)) {
        skips_disk_ = true;
        // Discards the census, which no absence keeps up to date.
        absences_.recheck();
        out.log(
            net::log_level::warning, "disk_skipped",
            "forgetting goes on without this node's disk, which is full or has failed. If the node restarts "
            "before the disk has caught up, it loads again from its peers",
            {});
    }
    return !skips_disk_;
}

void forgetter::members_changed() {
    folder_.members_changed();
    absences_.recheck();
}

void forgetter::reset() {
    draft_.reset();
    collector_.reset();
    folder_.reset();
    absences_.reset();
}

forgetting_status forgetter::status(net::monotonic_time now) const {
    forgetting_status status;
    for (const crdt::version_vector& each : with_.delta.marks().all()) {
        status.watermark.merge(each);
    }
    status.removed_objects = with_.objects.table().removed();
    status.pinned_bytes = collector_.copied_bytes();
    status.unsent_deltas = with_.delta.unsent().deltas();
    collector_.describe(now, status);
    folder_.describe(status);
    absences_.describe(now, status);
    return status;
}

} // namespace phoenix::replication
