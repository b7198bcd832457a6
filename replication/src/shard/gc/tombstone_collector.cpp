#include "shard/gc/tombstone_collector.hpp"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <utility>

namespace phoenix::replication {

namespace {

/// Limits on the work done in one turn of the event loop.
constexpr std::size_t objects_per_turn = 2048;
constexpr std::size_t copied_bytes_per_turn = 64UL * 1024;
/// The pause after a search is `pause_per_search` times its duration, plus `pause_per_byte` for each byte copied.
/// Searching and garbage collection then take about 1 % of a processor's time at most.
constexpr int pause_per_search = 100;
constexpr net::nanoseconds pause_per_byte = std::chrono::nanoseconds(500);

/// glibc merges small free blocks only at the next large allocation, however many they are. This function makes one.
void merge_free_blocks() noexcept {
    void* const volatile block = std::malloc(4096);
    std::free(block);
}

} // namespace

net::monotonic_time tombstone_collector::serve(net::monotonic_time now) {
    switch (step_) {
    case step::idle:
        return begin_if_due(now);
    case step::searching:
        if (search(now)) {
            ask(now);
        }
        return now;
    case step::first_barrier:
        if (context_.barrier.has_passed(request_)) {
            stable_ = context_.delta.joined();
            request_ = context_.barrier.ask();
            step_ = step::second_barrier;
            return now;
        }
        return net::no_deadline;
    case step::second_barrier:
        if (!context_.barrier.has_passed(request_) || !may_erase()) {
            return net::no_deadline;
        }
        if (list_ != context_.delta.acks().members().number()) {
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
        merge_free_blocks();
        return now;
    }
    return net::no_deadline;
}

net::monotonic_time tombstone_collector::removals_due() const noexcept {
    if (context_.objects.table().removed() == 0) {
        return net::no_deadline;
    }
    return context_.objects.last_removal() > collected_ ? collection_due_
                                                        : std::max(collection_due_, revisit_due_);
}

net::monotonic_time tombstone_collector::begin_if_due(net::monotonic_time now) {
    const object_store& objects = context_.objects;
    const net::monotonic_time unpin_due = unpin_if_due(now);
    if (search_index_ == no_index && folds_seen_ != context_.barrier.folds_heard()) {
        folds_seen_ = context_.barrier.folds_heard();
        search_due_ = now;
    }
    if (search_due_ == net::no_deadline && objects.changes() > searched_) {
        search_due_ = net::later(now, context_.options.search_interval);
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
    if (search_index_ == no_index) {
        search_index_ = 0;
        search_changes_ = objects.changes();
    }
    step_ = step::searching;
    return now;
}

bool tombstone_collector::search(net::monotonic_time now) {
    const object_table& all = context_.objects.table();
    const std::size_t bytes_max =
        std::min(copied_bytes_ + copied_bytes_per_turn, context_.options.copies_bytes_max);
    const net::monotonic_time began = context_.clock();
    net::nanoseconds spent{0};
    for (std::size_t left = objects_per_turn;
         left > 0 && copied_bytes_ < bytes_max && spent < context_.turn_max;
         --left, ++search_index_, spent = context_.clock() - began) {
        search_index_ = all.find_changed(search_index_, searched_);
        if (search_index_ == no_index) {
            searched_ = search_changes_;
            search_due_ = net::no_deadline;
            break;
        }
        const stored_object& object = all.at(search_index_);
        // A busy queue may be empty at every search, and yet never rest for long enough to be erased.
        if ((!object.is_removed() || object.type().keeps_tombstones()) && object.has_garbage()) {
            crdt::byte_writer state(crdt::large_strings::shared);
            if (crdt::slice_cursor outline(crdt::slice_purpose::collect); object.is_large(outline.purpose)) {
                object.slice(outline)->write_state(state);
            } else {
                object.write_state(state);
            }
            copied_bytes_ += sizeof(copied_state) + state.size();
            copies_.push_back({search_index_, state.split_off()});
        }
    }
    search_time_ += spent;
    if (search_index_ != no_index && copied_bytes_ < context_.options.copies_bytes_max) {
        return false;
    }
    // Up to one `search_interval` of past idle time is deducted from the pause, so a few searches can run back to back.
    const net::monotonic_time rested_from = std::max(rest_until_, now - context_.options.search_interval);
    rest_until_ = net::later(rested_from, pause_per_search * std::exchange(search_time_, {}) +
                                              static_cast<std::int64_t>(copied_bytes_) * pause_per_byte);
    return true;
}

void tombstone_collector::ask(net::monotonic_time now) {
    const object_store& objects = context_.objects;
    if (copies_.empty() && removals_due() > now) {
        step_ = step::idle;
        return;
    }
    changes_ = objects.changes();
    collection_due_ = net::later(began_, context_.options.interval);
    ask_first();
}

void tombstone_collector::ask_first() {
    list_ = context_.delta.acks().members().number();
    arrivals_ = context_.delta.acks().members().arrivals();
    stable_ = context_.delta.joined();
    request_ = context_.barrier.ask();
    step_ = step::first_barrier;
}

bool tombstone_collector::may_erase() const {
    // An object copied before a removal must not arrive after the removal was forgotten. Likewise, a snapshot in
    // progress must keep its removals, or replaying the journal on top of the snapshot could restore removed data.
    return !context_.delta.is_transferring() && !context_.is_copying();
}

void tombstone_collector::begin_erasing() {
    const member_list& members = context_.delta.acks().members();
    // A node that has returned during the barriers may have missed them, and may not have handed over its batches yet.
    const bool may_return = members.find_absent() != 0 || members.arrivals() != arrivals_;
    pinning_ = may_return ? members.find_uncovered(stable_) : std::vector<crdt::replica_id>();
    context_.delta.marks().raise(std::move(stable_));
    erased_until_ = 0;
    step_ = step::erasing;
}

bool tombstone_collector::skip_if_pinned(std::size_t index) {
    const auto pins = [&](const crdt::replica_id& writer) {
        return context_.objects.at(index).has_writes_of(writer);
    };
    const auto found = std::ranges::find_if(pinning_, pins);
    if (found == pinning_.end()) {
        return false;
    }
    pinned_since_ = pinned_by_.empty() ? began_ : pinned_since_;
    pinned_by_.insert(*found);
    return true;
}

net::monotonic_time tombstone_collector::unpin_if_due(net::monotonic_time now) {
    if (pinned_by_.empty() || search_index_ != no_index) {
        return net::no_deadline;
    }
    if (unpin_due_ <= now) {
        unpin_due_ = net::later(now, context_.options.interval);
        const member_list& members = context_.delta.acks().members();
        if (members.find_absent() == 0 ||
            !std::ranges::includes(members.find_uncovered(context_.delta.joined()), pinned_by_)) {
            pinned_by_.clear();
            searched_ = collected_ = 0;
        }
    }
    return unpin_due_;
}

bool tombstone_collector::erase(net::monotonic_time now) {
    object_store& objects = context_.objects;
    const bool retires = context_.is_first_member();
    const net::monotonic_time end = context_.clock() + context_.turn_max;
    for (std::size_t bytes = 0; !copies_.empty(); copies_.pop_back()) {
        if (bytes >= copied_bytes_per_turn || context_.clock() >= end) {
            return false;
        }
        const auto& [index, state] = copies_.back();
        bytes += sizeof(copied_state) + state.size();
        if (skip_if_pinned(index)) {
            continue;
        }
        objects.collect(index, state);
        if (retires) {
            objects.retire(index, state);
        }
    }
    copies_.shrink_to_fit();
    copied_bytes_ = 0;
    // Subscribers may not have been notified of some removals yet. Leave those objects to the next collection.
    changes_ = std::min(changes_, objects.first_change_in_use() - 1);
    for (std::size_t left = objects_per_turn; left > 0 && context_.clock() < end; --left, ++erased_until_) {
        erased_until_ = objects.table().find_removed(erased_until_);
        if (erased_until_ == no_index) {
            end_erasing(now);
            return true;
        }
        const std::uint64_t changed = objects.at(erased_until_).changed();
        if (changed > changes_ || skip_if_pinned(erased_until_)) {
            continue;
        }
        if (objects.collect(erased_until_)) {
            ++collected_objects_;
        } else if (!(retires || (revisit_due_ <= began_ && changed <= left_until_)) ||
                   !objects.retire(erased_until_)) {
            has_left_any_ = true;
        }
    }
    return false;
}

void tombstone_collector::end_erasing(net::monotonic_time now) {
    collected_ = changes_;
    if (!std::exchange(has_left_any_, false)) {
        revisit_due_ = net::no_deadline;
    } else if (revisit_due_ <= began_ || revisit_due_ == net::no_deadline) {
        constexpr int intervals_per_revisit = 30;
        revisit_due_ = net::later(now, intervals_per_revisit * context_.options.interval);
        left_until_ = changes_;
    }
    context_.objects.shrink();
}

void tombstone_collector::reset() {
    step_ = step::idle;
    search_index_ = no_index;
    copies_.clear();
    copied_bytes_ = 0;
}

void tombstone_collector::describe(net::monotonic_time now, gc_status& status) const {
    status.collected_objects = collected_objects_;
    const bool is_collecting = step_ != step::idle && step_ != step::searching;
    if (is_collecting) {
        status.waiting = now - began_;
        status.blocked_by = context_.barrier.find_blocker(request_);
        if (status.blocked_by == 0 && !may_erase()) {
            status.blocked_by = context_.objects.self().node;
        }
    }
    // Pinned objects take precedence in the status, unless the present collection is overdue.
    const node_id absent = context_.delta.acks().members().find_absent();
    if (!pinned_by_.empty() && absent != 0 && status.waiting <= context_.options.interval) {
        status.waiting = now - pinned_since_;
        status.blocked_by = absent;
    }
}

} // namespace phoenix::replication
