#include "shard/gc/garbage_collector.hpp"

#include <phoenix/config.hpp>

#include "base/options_check.hpp"
#include "shard/gc/despite_full_disk.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace phoenix::replication {

garbage_collector::garbage_collector(const context& given, const gc_options& options)
    : options_(options), objects_(given.objects), delta_(given.delta), acks_(delta_.acks()),
      members_(given.members.list()), barriers_(given.rounds),
      host_{.loop = given.loop,
            .ticked = given.ticked,
            .may_run = [this] { return is_open() && !is_closed_; },
            .request_tick = [this] { request_tick(); },
            .report_failure =
                [this](std::exception_ptr failure) {
                    failure_ = std::move(failure);
                }},
      census_(given.loop, objects_, delta_, options_, given.memory_max, given.objects_share),
      collector_(collecting_, objects_, delta_, members_, barriers_, census_, options_, given.is_copying),
      pruner_(folding_, objects_, delta_, members_, barriers_),
      rights_(taking_over_, objects_, delta_, members_, barriers_, options_),
      incarnations_(retiring_, objects_, delta_, members_, barriers_, options_),
      expiry_(objects_, acks_, barriers_, census_, options_),
      absences_(objects_, acks_, given.members, barriers_, census_, options_) {
    options_.validate();
}

void garbage_collector::start(net::scope& children) {
    if (std::ranges::any_of(objects_.types().all(), &object_type::keeps_rights)) {
        children.spawn(taking_over_.run([this] { return rights_.run(); }));
    }
    if (options_.is_enabled) {
        children.spawn(collecting_.run([this] { return collector_.run(); }));
        children.spawn(folding_.run([this] { return pruner_.run(); }));
        children.spawn(retiring_.run([this] { return incarnations_.run(); }));
    }
}

void garbage_collector::tick(net::monotonic_time now, protocol_output& out) {
    next_tick_ = census_.serve(now);
    if (is_open()) {
        next_tick_ = std::min(next_tick_, despite_full_disk(objects_, [&] { return expiry_.serve(now); }));
        if (options_.is_enabled) {
            next_tick_ = std::min(next_tick_, absences_.serve(now, out));
        }
    }
    if (std::exchange(arrivals_, members_.arrivals()) != members_.arrivals()) [[unlikely]] {
        taking_over_.restart();
    }
    if (excluded_ != members_.excluded()) [[unlikely]] {
        announce_exclusions(out);
    }
    if (draft_ || barriers_.needs_seal()) {
        answer(now, out);
    }
    if (failure_) [[unlikely]] {
        std::rethrow_exception(std::exchange(failure_, nullptr));
    }
}

void garbage_collector::announce_exclusions(protocol_output& out) {
    const std::vector<node_id> before = std::exchange(excluded_, members_.excluded());
    for (const node_id node : excluded_) {
        if (!std::ranges::binary_search(before, node)) {
            out.log(members_.is_cluster() ? net::log_level::warning : net::log_level::info, "member_excluded",
                    fmt::format("a majority goes on without node {}, whose absence has pinned too much "
                                "memory. On its return, it hands over its changes and loads again; renewals "
                                "of deadlines that only it has seen may come too late",
                                node),
                    {{"peer", node}});
        }
    }
    for (const node_id node : before) {
        if (members_.is_awaited(node)) {
            out.log(net::log_level::info, "member_included",
                    fmt::format("expiry and garbage collection wait for node {} again", node),
                    {{"peer", node}});
        }
    }
    // The answers bring the peers' new settled times, so that expired objects are removed at once.
    for (const auto& [id, link] : acks_.links()) {
        static_cast<void>(acks_.ask(id));
    }
    request_tick();
}

void garbage_collector::answer(net::monotonic_time now, protocol_output& out) {
    if (!draft_) {
        // An answer promises that this node's batches and its data are the same. With data outside of batches, the
        // asker could miss a concurrent write. With skipped changes, this node could lack a removal.
        if (!delta_.is_covered() || delta_.has_skipped_changes()) {
            return;
        }
        if (now < next_seal_) {
            next_tick_ = std::min(next_tick_, next_seal_);
            return;
        }
        delta_.close_batch(now);
        draft_ = barriers_.seal();
        objects_.note_barrier();
        next_seal_ = net::later(now, acks_.pace().round());
        if (disk_ != nullptr) {
            unsaved_ = disk_->save();
        }
        request_tick();
    }
    // A node that answered from memory could crash, and return from its disk with data whose tombstones are gone.
    if (disk_ == nullptr || !awaits_disk(now, out)) {
        PHOENIX_ASSERT(disk_ == nullptr || skips_disk_ || disk_->has_saved(unsaved_),
                       "an answer survives a crash, unless the disk is skipped", draft_->version);
        barriers_.publish(*std::exchange(draft_, std::nullopt));
        unsaved_ = {};
    }
}

bool garbage_collector::awaits_disk(net::monotonic_time now, protocol_output& out) {
    if (disk_->has_saved(unsaved_)) {
        skips_disk_ = false;
        return false;
    }
    if ((disk_->accepts_changes() && !disk_->is_stalled()) ||
        options_.on_absence != absence_policy::exclude) {
        return true;
    }
    next_tick_ = std::min(next_tick_, net::later(now, options_.interval));
    if (!skips_disk_ && disk_->accepts_changes() && now < net::later(next_seal_, options_.absence_min)) {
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

void garbage_collector::set_limits(const gc_options& shares) noexcept {
    options_.pinned_bytes_max = shares.pinned_bytes_max;
    options_.copies_bytes_max = shares.copies_bytes_max;
}

void garbage_collector::members_changed() {
    pruner_.members_changed();
    absences_.recheck();
}

void garbage_collector::restart() {
    draft_.reset();
    for (procedure* const each : {&collecting_, &folding_, &taking_over_, &retiring_}) {
        each->restart();
    }
    absences_.reset();
}

gc_status garbage_collector::status(net::monotonic_time now) const {
    gc_status status;
    for (const batch_vector& each : delta_.rejoin().marks().all()) {
        status.watermark.merge(each);
    }
    status.removed_objects = objects_.table().removed();
    status.pinned_bytes = collector_.copied_bytes();
    status.unsent_deltas = delta_.rejoin().unsent().deltas();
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
