#include "shard/gc/tombstone_collector.hpp"

#include <phoenix/config.hpp>
#include <phoenix/crdt/detail/mark_retention.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "shard/gc/despite_full_disk.hpp"

#include <algorithm>
#include <chrono>
#include <cstdlib>

namespace phoenix::replication {

namespace {

/// The most objects that a collection visits beyond its time in one turn, to keep up with changes.
constexpr std::uint64_t owed_objects_max = 8192;
/// The pause after a search is `pause_per_search` times its duration, plus `pause_per_byte` for each byte copied.
/// Searching and garbage collection then take about 1 % of a processor's time at most.
constexpr int pause_per_search = 100;
constexpr net::nanoseconds pause_per_byte = std::chrono::nanoseconds(500);
/// While memory is short, searches that find garbage may take this many times as much.
constexpr int search_hurry = 25;

constexpr int revisit_intervals_max = 30;
/// The most visits to all objects for the marks of logs, within one retention_options::incarnation_retention.
constexpr int mark_visits_max = 32;

/// glibc merges small free blocks only at the next large allocation, however many they are. This function makes one.
void merge_free_blocks() noexcept {
    void* const volatile block = std::malloc(4096);
    std::free(block);
}

/// Like procedure::until(), but also checks the condition after each `interval`. The pause for a backup can end
/// without any event, and an idle shard has no ticks.
net::task<> poll_until(procedure* runner, const procedure::condition* holds, net::nanoseconds interval) {
    do {
        co_await runner->until(*holds, net::later(runner->now(), interval));
    } while (!(*holds)());
}

} // namespace

net::task<> tombstone_collector::run() {
    // An earlier run may have ended in the middle of a collection, so this one visits all objects.
    search_ = search_plan();
    removals_ = removal_plan();
    for (;;) {
        co_await until_due();
        co_await collect();
    }
}

net::task<> tombstone_collector::collect() {
    collection round;
    round.began = procedure_.now();
    current_ = &round;
    const scope_exit at_end([this] { current_ = nullptr; });

    // The proof says nothing about later removals, so note which tombstones exist now. For a removed object, the
    // number of its last change is enough. A live object may never stop changing, and is copied instead.
    if (search_due() <= round.began) {
        co_await copy_objects(round);
    }
    if (round.copies.empty() && removals_due() > procedure_.now()) {
        co_return;
    }
    round.first_change = removals_.collected;
    if (removals_.revisit_due <= round.began) {
        round.first_change = 0;
        removals_.revisit_due = net::no_deadline;
        removals_.revisit_intervals = std::min(2 * removals_.revisit_intervals, revisit_intervals_max);
    }
    round.last_change = objects_.changes();
    removals_.next.set(round.began, options_.interval, census_.hurried_pause());
    const bool has_removed = co_await has_removed_objects(round);
    if (!has_removed && round.copies.empty()) {
        removals_.collected = round.last_change;
        co_return;
    }
    if (closings_ != nullptr) {
        // After the first, all members have the removals. The second brings the writes that were concurrent with them.
        co_await closings_->pass();
        co_await closings_->pass();
        co_await poll_until(&procedure_, &may_free_, options_.interval);
    } else {
        co_await raise_watermark(round);
    }
    co_await free_inside_objects(round);
    co_await erase_removed_objects(round);
    objects_.shrink();
    merge_free_blocks();
}

net::task<bool> tombstone_collector::has_removed_objects(const collection& round) {
    for (std::size_t index = 0; (index = objects_.table().find_removed(index)) != no_index; ++index) {
        if (const stored_object& object = objects_.at(index);
            visits(object) && object.changed() > round.first_change) {
            co_return true;
        }
        if (procedure_.spend()) {
            co_await procedure_.yield();
        }
    }
    co_return false;
}

net::task<> tombstone_collector::raise_watermark(collection& round) {
    // A peer that has the watermark's batches must have every removal that it stands for. So each of these must be in
    // a batch, and must not have come from a transfer that is still incomplete.
    const procedure::condition is_covered = [this] {
        return delta_.is_covered();
    };
    co_await procedure_.until(is_covered);
    delta_.close_batch(procedure_.now());
    round.mark = {delta_.joined(), delta_.joined_dots()};
    round.request = barriers_.ask();
    const procedure::condition may_raise = [this, &round] {
        return (barriers_.has_passed(round.request) || is_out_of_room(round)) && has_no_copy_under_way();
    };
    // An idle shard that waits for an absent member needs no timer.
    while (!may_raise()) {
        const bool is_timed = census_.is_short() || census_.is_above_bound() || !has_no_copy_under_way();
        const procedure::condition has_news = [this, &may_raise, is_timed] {
            return may_raise() || (!is_timed && !has_no_copy_under_way());
        };
        const net::monotonic_time deadline =
            is_timed ? net::later(procedure_.now(), options_.interval) : net::no_deadline;
        co_await procedure_.until(has_news, deadline);
    }
    const auto has_batches = [&](node_id node) {
        return delta_.others().has_joined(node, round.mark.batches);
    };
    early_collections_ += std::ranges::all_of(delta_.others().other_nodes(), has_batches) ? 0 : 1;
    delta_.raise_watermark(round.mark);
}

bool tombstone_collector::is_out_of_room(const collection& round) const {
    const bool is_short = census_.needs_collection() || (!round.copies.empty() && census_.is_critical());
    if (!is_short && !census_.is_above_bound()) {
        return false;
    }
    const auto has_batches = [&](const auto& each) {
        return round.mark.batches.leq(each.second.has);
    };
    return std::ranges::all_of(delta_.acks().links(), has_batches) || census_.is_critical() ||
           procedure_.now() - round.began >= options_.interval;
}

bool tombstone_collector::has_no_copy_under_way() const {
    // An object copied before a removal must not arrive after the removal was forgotten. Likewise, a snapshot in
    // progress must keep its removals, or replaying the journal on top of the snapshot could restore removed data.
    return delta_.may_forget() && !is_copying_();
}

net::task<> tombstone_collector::copy_objects(collection& round) {
    if (search_.next == no_index) {
        search_.next = 0;
        search_.began_after = objects_.changes();
    }
    net::nanoseconds spent{0};
    for (; round.copied_bytes < options_.copies_bytes_max; ++search_.next) {
        search_.next = objects_.table().find_changed(search_.next, search_.searched);
        if (search_.next == no_index) {
            search_.searched = search_.began_after;
            search_.needed_since = net::no_deadline;
            search_.planned = search_.planned > round.began ? search_.planned : net::no_deadline;
            break;
        }
        if (procedure_.spend(
                net::background_slice::steps_for_bytes(2 * copy_if_needed(round, search_.next)))) {
            spent += procedure_.worked();
            co_await procedure_.yield();
        }
    }
    spent += procedure_.worked();
    // Up to one `search_interval` of past idle time is deducted from the pause, so a few searches can run back to back.
    const net::nanoseconds pause =
        pause_per_search * spent + static_cast<std::int64_t>(round.copied_bytes) * pause_per_byte;
    const net::monotonic_time now = procedure_.now();
    search_.rest_until = {
        net::later(std::clamp(search_.rest_until.usual, now - options_.search_interval, now), pause),
        net::later(now,
                   std::max(round.copies.empty() ? pause : pause / search_hurry, census_.hurried_pause()))};
}

std::size_t tombstone_collector::copy_if_needed(collection& round, std::size_t index) {
    // A busy queue may be empty at every search, and yet never rest for long enough to be erased.
    if (const stored_object& found = objects_.at(index);
        !visits(found) || (found.is_removed() && !found.type().keeps_tombstones()) || !found.has_garbage()) {
        return 0;
    }
    tidy(index);
    const stored_object& object = objects_.at(index);
    crdt::byte_writer state(crdt::large_strings::shared);
    if (crdt::slice_cursor outline(crdt::slice_purpose::collect); object.is_large(outline.purpose)) {
        object.slice(outline)->write_state(state);
    } else {
        object.write_state(state);
    }
    const std::size_t bytes = sizeof(copied_state) + state.size();
    round.copies.push_back({index, state.split_off()});
    round.copied_bytes += bytes;
    return bytes;
}

net::task<> tombstone_collector::free_inside_objects(collection& round) {
    for (; !round.copies.empty(); round.copies.pop_back()) {
        const copied_state& copy = round.copies.back();
        free_tombstones(round, copy.index, copy.state);
        const stored_object& object = objects_.at(copy.index);
        if (closings_ == nullptr && object.changed() <= round.last_change && object.has_garbage()) {
            if (!left_) {
                left_ = {object.changed(), round.mark.dots,
                         net::later(round.began, options_.search_interval)};
            }
            left_->first_change = std::min(left_->first_change, object.changed());
        }
        if (procedure_.spend(net::background_slice::steps_for_bytes(2 * copy.state.size()))) {
            co_await yield_while_freeing();
        }
    }
    round.copies.shrink_to_fit();
    round.copied_bytes = 0;
}

net::task<> tombstone_collector::erase_removed_objects(collection& round) {
    bool has_left_any = false;
    // The number of objects that this turn must handle, whatever time that takes.
    std::uint64_t owed = 0;
    for (std::size_t index = 0; (index = objects_.table().find_removed(index)) != no_index; ++index) {
        // Subscribers may not have been notified of some removals yet. Leave those objects to the next collection.
        round.last_change = std::min(round.last_change, objects_.first_change_in_use() - 1);
        const stored_object& object = objects_.at(index);
        if (visits(object) && round.first_change < object.changed() &&
            object.changed() <= round.last_change) {
            owed -= owed > 0 ? 1U : 0U;
            if (const freed result = free_tombstones(round, index); result == freed::object) {
                ++collected_objects_;
            } else {
                tidy(index);
                has_left_any = has_left_any || result == freed::some;
            }
        }
        if (procedure_.spend() && owed == 0) {
            const std::uint64_t before = objects_.changes();
            co_await yield_while_freeing();
            // While memory is short, a share of the time may free fewer tombstones than removals and expiry make.
            owed = census_.needs_collection()
                       ? std::min<std::uint64_t>(2 * (objects_.changes() - before), owed_objects_max)
                       : 0;
        }
    }
    removals_.collected = std::max(removals_.collected, round.last_change);
    if (has_left_any && removals_.revisit_due == net::no_deadline) {
        removals_.revisit_due = net::later(procedure_.now(), removals_.revisit_intervals * options_.interval);
    } else if (removals_.revisit_due == net::no_deadline) {
        removals_.revisit_intervals = 1;
    }
}

tombstone_collector::freed tombstone_collector::free_tombstones(const collection& round, std::size_t index,
                                                                const crdt::byte_source& copy) {
    PHOENIX_ASSERT(!copy.empty() || objects_.at(index).changed() <= round.last_change,
                   "a tombstone is older than its proof", index, round.last_change);
    PHOENIX_ASSERT(has_no_copy_under_way(), "no older copy of the object can arrive", index);
    if (closings_ == nullptr) {
        return objects_.forget(index, round.mark.dots, copy) ? freed::object : freed::some;
    }
    const auto length = std::chrono::ceil<std::chrono::seconds>(
        std::min<net::nanoseconds>(options_.incarnation_retention, std::chrono::years(100)));
    crdt::detail::mark_retention retention{.now = objects_.wall_time() / 1'000'000,
                                           .length = static_cast<std::uint64_t>(length.count())};
    const crdt::detail::mark_retention::scope keeping(retention);
    if (despite_full_disk(objects_, [&] { return objects_.collect(index, copy); })) {
        return freed::object;
    }
    if (retention.next_due == crdt::detail::mark_retention::forever) {
        return freed::some;
    }
    const std::chrono::seconds left(std::min(retention.next_due - retention.now, retention.length + 1));
    marks_due_ = std::min(marks_due_, net::later(procedure_.now(), left + length / mark_visits_max));
    return freed::all_but_marks;
}

void tombstone_collector::tidy(std::size_t index) {
    despite_full_disk(objects_, [&] { return objects_.tidy(index); });
}

net::task<> tombstone_collector::yield_while_freeing() {
    merge_free_blocks();
    co_await procedure_.yield();
    co_await poll_until(&procedure_, &may_free_, options_.interval);
}

// --- The schedule.

net::task<> tombstone_collector::until_due() {
    for (;;) {
        if (are_leftovers_due()) {
            search_.searched =
                std::min(search_.searched, std::exchange(left_, std::nullopt)->first_change - 1);
        }
        if (marks_due_ <= procedure_.now()) {
            marks_due_ = net::no_deadline;
            search_.searched = 0;
            search_.next = no_index;
            removals_.revisit_due = procedure_.now();
        }
        if (has_unplanned_search()) {
            search_.needed_since = procedure_.now();
        }
        const net::monotonic_time due = std::min(search_due(), removals_due());
        if (due <= procedure_.now()) {
            co_return;
        }
        const auto has_news = [this, due] {
            return std::min(search_due(), removals_due()) < due || has_unplanned_search() ||
                   are_leftovers_due();
        };
        const net::monotonic_time deadline =
            left_ && left_->due > procedure_.now() ? std::min(due, left_->due) : due;
        co_await procedure_.until(has_news, std::min(deadline, marks_due_));
    }
}

bool tombstone_collector::has_unplanned_search() const noexcept {
    return search_.needed_since == net::no_deadline && objects_.changes() > search_.searched;
}

bool tombstone_collector::are_leftovers_due() const noexcept {
    return left_ && left_->due <= procedure_.now() && search_.next == no_index &&
           left_->dots != delta_.joined_dots();
}

net::monotonic_time tombstone_collector::search_due() const {
    if (search_.needed_since == net::no_deadline) {
        return net::no_deadline;
    }
    return census_.is_short() ? std::max(search_.needed_since, search_.rest_until.hurried)
                              : std::max(std::min(net::later(search_.needed_since, options_.search_interval),
                                                  search_.planned),
                                         search_.rest_until.usual);
}

net::monotonic_time tombstone_collector::removals_due() const {
    if (objects_.table().removed() == 0) {
        return net::no_deadline;
    }
    return objects_.last_removal() > removals_.collected
               ? removals_.next.due(census_.needs_collection())
               : std::max(removals_.next.usual, removals_.revisit_due);
}

void tombstone_collector::describe(net::monotonic_time now, gc_status& status) const {
    status.collected_objects += collected_objects_;
    status.early_collections += early_collections_;
    status.pinned_bytes += copied_bytes();
    if (current_ == nullptr || (status.blocked_by != 0 && status.waiting >= now - current_->began)) {
        return;
    }
    node_id blocker =
        closings_ != nullptr ? closings_->find_blocker() : barriers_.find_blocker(current_->request);
    if (blocker == 0 && !(has_no_copy_under_way() && delta_.is_covered())) {
        blocker = objects_.self().node;
    }
    if (blocker != 0 || status.blocked_by == 0) {
        status.blocked_by = blocker;
        status.waiting = now - current_->began;
    }
}

} // namespace phoenix::replication
