#include "shard/gc/garbage_collector.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/identity.hpp>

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
            .report_failure = [this](std::exception_ptr failure) { failure_ = std::move(failure); }},
      census_(given.loop, objects_, delta_, options_, given.memory_max, given.objects_share),
      closings_(delta_, barriers_, options_, given.ticked),
      forgetter_(forgetting_, objects_, delta_, barriers_, nullptr, census_, options_, given.is_copying),
      collector_(collecting_, objects_, delta_, barriers_, &closings_, census_, options_, given.is_copying),
      pruner_(folding_, objects_, delta_, closings_, options_),
      rights_(taking_over_, objects_, delta_, barriers_, closings_, options_),
      incarnations_(retiring_, objects_, delta_, closings_, options_),
      expiry_(objects_, acks_, delta_.times(), barriers_, census_, options_) {
    options_.validate();
    objects_.set_joined_dots(delta_.joined_dots());
    census_.set_obstacle([this] {
        const std::vector<node_id> nodes = absent();
        return nodes.empty()
                   ? ""
                   : fmt::format("Expired and removed data may be waiting for the absent {}: bring the "
                                 "absent members back, or remove them",
                                 describe_nodes(nodes));
    });
}

void garbage_collector::start(net::scope& children) {
    children.spawn(closing_.run([this] { return runner_.run(); }));
    const bool is_guest = codec::is_guest(members_.self());
    if (!is_guest && std::ranges::any_of(objects_.types().all(), &object_type::keeps_rights)) {
        children.spawn(taking_over_.run([this] { return rights_.run(); }));
    }
    if (options_.is_enabled && std::ranges::any_of(objects_.types().all(), &object_type::needs_closings)) {
        children.spawn(collecting_.run([this] { return collector_.run(); }));
    }
    if (options_.is_enabled) {
        children.spawn(forgetting_.run([this] { return forgetter_.run(); }));
    }
    if (options_.is_enabled && !is_guest) {
        children.spawn(folding_.run([this] { return pruner_.run(); }));
        children.spawn(retiring_.run([this] { return incarnations_.run(); }));
    }
}

void garbage_collector::tick(net::monotonic_time now, protocol_output& out) {
    next_tick_ = census_.serve(now);
    if (is_open()) {
        next_tick_ = std::min(next_tick_, despite_full_disk(objects_, [&] { return expiry_.serve(now); }));
        if (members_.is_cluster()) {
            if (check_due_ <= now ||
                (check_due_ == net::no_deadline &&
                 (expired_early_ != expiry_.expired_early() || census_.counts_expired()))) [[unlikely]] {
                check_absences(now, out);
            }
            next_tick_ = std::min(next_tick_, check_due_);
        }
    }
    if (objects_.late_renewals() != reported_renewals_) [[unlikely]] {
        report_late_renewals(now, out);
    }
    if (std::exchange(arrivals_, members_.resident_arrivals()) != members_.resident_arrivals()) [[unlikely]] {
        taking_over_.restart();
    }
    if (std::exchange(closing_seen_, closings_.settled().id) != closings_.settled().id &&
        std::exchange(ended_seen_, closings_.settled().ended) != closings_.settled().ended) [[unlikely]] {
        // Folds follow at once, and leave tombstones in many objects.
        forgetter_.plan_search(net::later(now, options_.interval));
        if (!members_.guest_rows().empty()) {
            rights_.search_again();
        }
    }
    if (draft_ || barriers_.needs_seal()) {
        answer(now);
    }
    if (failure_) [[unlikely]] {
        std::rethrow_exception(std::exchange(failure_, nullptr));
    }
}

void garbage_collector::report_late_renewals(net::monotonic_time now, protocol_output& out) {
    if (now < renewals_due_) {
        next_tick_ = std::min(next_tick_, renewals_due_);
        return;
    }
    const std::uint64_t count =
        objects_.late_renewals() - std::exchange(reported_renewals_, objects_.late_renewals());
    out.log(net::log_level::warning, "late_renewal",
            fmt::format(
                "deadlines were renewed for objects that had already expired here, or had been removed ({} "
                "since the last warning): these keep only their later writes. To avoid that, wait for a "
                "majority after a renewal",
                count));
    renewals_due_ = net::later(now, std::chrono::minutes(1));
}

std::vector<node_id> garbage_collector::absent() const {
    std::vector<node_id> nodes = delta_.others().other_nodes();
    std::erase_if(nodes, [this](node_id node) { return delta_.others().is_linked(node); });
    return nodes;
}

void garbage_collector::check_absences(net::monotonic_time now, protocol_output& out) {
    std::vector<node_id> nodes = absent();
    census_.count_expired(!nodes.empty());
    // The pressure may come and go between two checks. The sweepers of placed shards are not counted here.
    const bool has_expired =
        std::exchange(expired_early_, expiry_.expired_early()) != expiry_.expired_early();
    if (nodes.empty() && has_expired) {
        // Two other members may lack their link to each other.
        nodes = delta_.others().other_nodes();
        std::erase_if(nodes, [this](node_id node) {
            const known_peer* const known = delta_.others().find_latest(node);
            return known != nullptr && std::min(known->joined_us, known->stable_us) > delta_.times().stable();
        });
    }
    const bool is_early =
        !nodes.empty() && (has_expired || (census_.frees_early() && census_.expired_bytes() > 0 &&
                                           expiry_.due_time() > delta_.times().stable()));
    if (is_early && !has_warned_of_expiry_) {
        out.log(net::log_level::warning, "early_expiry",
                fmt::format("expired objects take too much memory, so expiry goes on without {}: renewals "
                            "that no majority has "
                            "seen may come too late",
                            describe_nodes(nodes)),
                {{"peer", nodes.front()}});
    }
    has_warned_of_expiry_ = !nodes.empty() && (has_warned_of_expiry_ || is_early);
    check_due_ =
        nodes.empty() && !census_.counts_expired() ? net::no_deadline : net::later(now, options_.interval);
}

void garbage_collector::answer(net::monotonic_time now) {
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
        closings_.seal(*draft_);
        objects_.note_barrier();
        next_seal_ = net::later(now, acks_.pace().round());
        if (disk_ != nullptr) {
            unsaved_ = disk_->save();
        }
        request_tick();
    }
    // A node that answered from memory could crash, and return from its disk with data whose tombstones are gone.
    if (disk_ == nullptr || disk_->has_saved(unsaved_)) {
        barriers_.publish(*std::exchange(draft_, std::nullopt));
        unsaved_ = {};
    }
}

void garbage_collector::set_limits(const gc_options& shares) noexcept {
    options_.pinned_bytes_max = shares.pinned_bytes_max;
    options_.copies_bytes_max = shares.copies_bytes_max;
}

void garbage_collector::members_changed() {
    check_due_ = {};
}

void garbage_collector::restart() {
    draft_.reset();
    closings_.restart();
    for (procedure* const each :
         {&closing_, &forgetting_, &collecting_, &folding_, &taking_over_, &retiring_}) {
        each->restart();
    }
}

gc_status garbage_collector::status(net::monotonic_time now) const {
    gc_status status;
    status.watermark = delta_.mark().batches;
    status.removed_objects = objects_.table().removed();
    status.pinned_bytes = objects_.table().removed_bytes() + census_.expired_bytes();
    status.absent = absent();
    status.expired_objects = expiry_.expired();
    status.early_expirations = expiry_.expired_early();
    status.late_renewals = objects_.late_renewals();
    forgetter_.describe(now, status);
    collector_.describe(now, status);
    pruner_.describe(status);
    status.fold_blocked_by = closings_.find_blocker();
    if (status.blocked_by == 0 && census_.expired_bytes() > 0 && !status.absent.empty()) {
        status.blocked_by = status.absent.front();
    }
    return status;
}

void gc_options::validate() const {
    constexpr options_check expect("node_options");
    expect(interval > net::nanoseconds(0), "tuning.gc.interval", "above zero");
    expect(search_interval > net::nanoseconds(0), "tuning.gc.search_interval", "above zero");
    expect(copies_bytes_max > 0, "tuning.gc.copies_bytes_max", "at least 1");
    expect(incarnations_kept > 0, "tuning.gc.incarnations_kept", "at least 1");
    expect(incarnation_retention >= net::nanoseconds(0), "gc.incarnation_retention", "no less than zero");
}

} // namespace phoenix::replication
