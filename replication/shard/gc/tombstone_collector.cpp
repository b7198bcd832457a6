#include <phoenix/replication/shard/gc/tombstone_collector.hpp>

#include <phoenix/config.hpp>
#include <phoenix/crdt/bytes.hpp>

#include <algorithm>
#include <chrono>
#include <utility>

namespace phoenix::replication {

namespace {

/// Limits on the work done in one turn of the event loop.
constexpr std::size_t objects_per_turn = 2048;
constexpr std::size_t copied_bytes_per_turn = 64UL * 1024;
/// The pause after a search is `pause_per_search` times its duration, plus `pause_per_byte` for each byte copied.
/// Searching and forgetting then take about 1 % of a processor's time at most.
constexpr int pause_per_search = 100;
constexpr net::nanoseconds pause_per_byte = std::chrono::nanoseconds(500);

} // namespace

net::monotonic_time collector::serve(net::monotonic_time now) {
    switch (step_) {
    case step::idle:
        return begin_if_due(now);
    case step::searching:
        if (search(now)) {
            ask(now);
        }
        return now;
    case step::first_barrier:
        if (is_known_to_all()) {
            stable_ = with_.delta.joined();
            request_ = PHOENIX_PLANTED(forgotten_after_one_step) ? 0 : with_.barrier.ask();
            step_ = step::second_barrier;
            return now;
        }
        return net::no_deadline;
    case step::second_barrier:
        if (!with_.barrier.has_passed(request_) || !may_erase()) {
            return net::no_deadline;
        }
        if (list_ != with_.delta.reports().members().number()) {
            // A new member may have missed one of the barriers.
            ask_first();
            return now;
        }
        begin_erasing();
        return now;
    case step::erasing:
        if (!may_erase()) {
            return net::no_deadline;
        }
        step_ = erase(now) ? step::idle : step::erasing;
        return now;
    }
    return net::no_deadline;
}

net::monotonic_time collector::removals_due() const noexcept {
    if (with_.objects.table().removed() == 0) {
        return net::no_deadline;
    }
    return with_.objects.last_removal() > collected_ ? collection_due_
                                                     : std::max(collection_due_, revisit_due_);
}

net::monotonic_time collector::begin_if_due(net::monotonic_time now) {
    const object_store& objects = with_.objects;
    const net::monotonic_time unpin_due = unpin_if_due(now);
    if (search_place_ == no_place && folds_seen_ != with_.barrier.folds_heard()) {
        folds_seen_ = with_.barrier.folds_heard();
        search_due_ = now;
    }
    if (search_due_ == net::no_deadline && objects.changes() > searched_) {
        search_due_ = net::later(now, with_.options.search_interval);
    }
    const net::monotonic_time search_due = std::max(search_due_, rest_until_);
    const net::monotonic_time due = std::min(search_due, removals_due());
    if (due > now) {
        return std::min(due, unpin_due);
    }
    began_ = now;
    if (search_due > now) {
        ask(now);
        return now;
    }
    if (search_place_ == no_place) {
        search_place_ = 0;
        search_changes_ = objects.changes();
    }
    step_ = step::searching;
    return now;
}

bool collector::search(net::monotonic_time now) {
    const object_table& all = with_.objects.table();
    const std::size_t bytes_max =
        std::min(copied_bytes_ + copied_bytes_per_turn, with_.options.copies_bytes_max);
    const net::monotonic_time began = with_.clock();
    net::nanoseconds spent{0};
    for (std::size_t left = objects_per_turn; left > 0 && copied_bytes_ < bytes_max && spent < with_.turn_max;
         --left, ++search_place_, spent = with_.clock() - began) {
        search_place_ = all.find_changed(search_place_, searched_);
        if (search_place_ == no_place) {
            searched_ = search_changes_;
            search_due_ = net::no_deadline;
            break;
        }
        const stored_object& object = all.at(search_place_);
        if (!object.is_removed() && object.has_garbage()) {
            crdt::byte_writer state(crdt::large_strings::shared);
            object.write_state(state);
            copied_bytes_ += sizeof(copied_state) + state.size();
            copies_.push_back({search_place_, state.split_off()});
        }
    }
    search_time_ += spent;
    if (search_place_ != no_place && copied_bytes_ < with_.options.copies_bytes_max) {
        return false;
    }
    // Up to one `search_interval` of past idle time is deducted from the pause, so a few searches can run back to back.
    const net::monotonic_time rested_from = std::max(rest_until_, now - with_.options.search_interval);
    rest_until_ = net::later(rested_from, pause_per_search * std::exchange(search_time_, {}) +
                                              static_cast<std::int64_t>(copied_bytes_) * pause_per_byte);
    return true;
}

void collector::ask(net::monotonic_time now) {
    const object_store& objects = with_.objects;
    if (copies_.empty() && removals_due() > now) {
        step_ = step::idle;
        return;
    }
    changes_ = objects.changes();
    collection_due_ = net::later(began_, with_.options.interval);
    ask_first();
}

void collector::ask_first() {
    list_ = with_.delta.reports().members().number();
    arrivals_ = with_.delta.reports().members().arrivals();
    stable_ = with_.delta.joined();
    request_ = with_.barrier.ask();
    step_ = step::first_barrier;
}

bool collector::is_known_to_all() const {
    if (PHOENIX_PLANTED(forgotten_after_one_step)) {
        return with_.delta.reports().holders(stable_) >= with_.barrier.participants().size();
    }
    return with_.barrier.has_passed(request_);
}

bool collector::may_erase() const {
    // An object copied before a removal must not arrive after the removal was forgotten. Likewise, a snapshot in
    // progress must keep its removals, or replaying the journal on top of the snapshot could restore removed data.
    return !with_.delta.is_transferring() && !with_.is_copying();
}

void collector::begin_erasing() {
    const member_list& members = with_.delta.reports().members();
    // A node that has returned during the barriers may have missed them, and may not have handed over its batches yet.
    const bool may_return = members.find_absent() != 0 || members.arrivals() != arrivals_;
    pinning_ = may_return ? members.find_uncovered(stable_) : std::vector<crdt::replica_id>();
    with_.delta.marks().raise(std::move(stable_));
    erased_until_ = 0;
    step_ = step::erasing;
}

bool collector::skip_if_pinned(std::size_t place) {
    const auto pins = [&](const crdt::replica_id& writer) {
        return with_.objects.at(place).has_writes_of(writer);
    };
    const auto found = std::ranges::find_if(pinning_, pins);
    if (found == pinning_.end()) {
        return false;
    }
    pinned_since_ = pinned_by_.empty() ? began_ : pinned_since_;
    pinned_by_.insert(*found);
    return true;
}

net::monotonic_time collector::unpin_if_due(net::monotonic_time now) {
    if (pinned_by_.empty() || search_place_ != no_place) {
        return net::no_deadline;
    }
    if (unpin_due_ <= now) {
        unpin_due_ = net::later(now, with_.options.interval);
        const member_list& members = with_.delta.reports().members();
        if (members.find_absent() == 0 ||
            !std::ranges::includes(members.find_uncovered(with_.delta.joined()), pinned_by_)) {
            pinned_by_.clear();
            searched_ = collected_ = 0;
        }
    }
    return unpin_due_;
}

bool collector::erase(net::monotonic_time now) {
    object_store& objects = with_.objects;
    const bool retires = with_.is_first_member();
    for (std::size_t bytes = 0; !copies_.empty(); copies_.pop_back()) {
        if (bytes >= copied_bytes_per_turn) {
            return false;
        }
        const auto& [place, state] = copies_.back();
        bytes += sizeof(copied_state) + state.size();
        if (skip_if_pinned(place)) {
            continue;
        }
        objects.forget(place, state);
        if (retires) {
            objects.retire(place, state);
        }
    }
    copies_.shrink_to_fit();
    copied_bytes_ = 0;
    // Subscribers may not have been notified of some removals yet. Leave those objects to the next collection.
    changes_ = std::min(changes_, objects.first_change_in_use() - 1);
    for (std::size_t left = objects_per_turn; left > 0; --left, ++erased_until_) {
        erased_until_ = objects.table().find_removed(erased_until_);
        if (erased_until_ == no_place) {
            end_erasing(now);
            return true;
        }
        const std::uint64_t changed = objects.at(erased_until_).changed();
        if (changed > changes_ || skip_if_pinned(erased_until_)) {
            continue;
        }
        if (objects.forget(erased_until_)) {
            ++forgotten_;
        } else if (!(retires || (revisit_due_ <= began_ && changed <= left_until_)) ||
                   !objects.retire(erased_until_)) {
            has_left_any_ = true;
        }
    }
    return false;
}

void collector::end_erasing(net::monotonic_time now) {
    collected_ = changes_;
    if (!std::exchange(has_left_any_, false)) {
        revisit_due_ = net::no_deadline;
    } else if (revisit_due_ <= began_ || revisit_due_ == net::no_deadline) {
        constexpr int intervals_per_revisit = 30;
        revisit_due_ = net::later(now, intervals_per_revisit * with_.options.interval);
        left_until_ = changes_;
    }
    with_.objects.shrink();
}

void collector::reset() {
    step_ = step::idle;
    search_place_ = no_place;
    copies_.clear();
    copied_bytes_ = 0;
}

void collector::describe(net::monotonic_time now, forgetting_status& status) const {
    status.forgotten_objects = forgotten_;
    const bool is_collecting = step_ != step::idle && step_ != step::searching;
    if (is_collecting) {
        status.waiting = now - began_;
        status.blocked_by = with_.barrier.find_blocker(request_);
        if (status.blocked_by == 0 && !may_erase()) {
            status.blocked_by = with_.objects.self().node;
        }
    }
    // Pinned objects take precedence in the status, unless the present collection is overdue.
    const std::uint64_t absent = with_.delta.reports().members().find_absent();
    if (!pinned_by_.empty() && absent != 0 && status.waiting <= with_.options.interval) {
        status.waiting = now - pinned_since_;
        status.blocked_by = absent;
    }
}

} // namespace phoenix::replication
