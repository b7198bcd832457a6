#include "shard/gc/tombstone_collector.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "shard/gc/despite_full_disk.hpp"

#include <algorithm>
#include <chrono>
#include <cstdlib>

namespace phoenix::replication {

namespace {

/// A turn of the event loop has room for 64 KiB of copies.
constexpr std::size_t copied_bytes_per_step = 64UL * 1024 / procedure::steps_per_turn;
/// The pause after a search is `pause_per_search` times its duration, plus `pause_per_byte` for each byte copied.
/// Searching and garbage collection then take about 1 % of a processor's time at most.
constexpr int pause_per_search = 100;
constexpr net::nanoseconds pause_per_byte = std::chrono::nanoseconds(500);
constexpr int intervals_per_revisit = 30;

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
    blocks_ = blocks();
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

    // The barriers prove nothing about later removals, so note which tombstones exist now. For a removed object, the
    // number of its last change is enough. A live object may never stop changing, and is copied instead.
    if (search_due() <= round.began) {
        co_await copy_objects(round);
    }
    if (round.copies.empty() && removals_due() > procedure_.now()) {
        co_return;
    }
    round.last_change = objects_.changes();
    removals_.next.set(round.began, options_.interval, census_.hurried_pause());

    batch_vector stable;
    std::uint64_t list = 0;
    std::uint64_t arrivals = 0;
    do {
        list = members_.number();
        arrivals = members_.arrivals();
        // After this, all members have the removals, and this node has all writes that were concurrent with them.
        co_await barriers_.pass(round.request);
        stable = delta_.joined();
        // After this, all members have these writes, too. None can bring a removed write here as a new one.
        co_await barriers_.pass(round.request);
        co_await poll_until(&procedure_, &may_free_, options_.interval);
        // A node that a Raft-managed list has admitted meanwhile may have missed one of the barriers.
    } while (list != members_.number());

    // The barriers skip nodes that are excluded or removed. One that has returned meanwhile may have missed them, too,
    // and may not have handed over its batches yet.
    if (members_.find_skipped() != 0 || members_.arrivals() != arrivals) {
        // A removed write may have arrived without its batch (shard/rejoin/uncovered_objects.hpp). The watermark then
        // lacks that batch, and such a node would undo the removal by sending it.
        round.blockers = members_.find_uncovered(stable);
    }
    // A skipped node that lacks part of `stable` must reload, or its state would bring removed data back.
    PHOENIX_ASSERT(barriers_.has_passed(round.request), "all members have the watermark", round.request);
    delta_.rejoin().marks().raise(std::move(stable));

    co_await free_inside_objects(round);
    co_await erase_removed_objects(round);
    objects_.shrink();
    merge_free_blocks();
}

bool tombstone_collector::has_no_copy_under_way() const {
    // An object copied before a removal must not arrive after the removal was forgotten. Likewise, a snapshot in
    // progress must keep its removals, or replaying the journal on top of the snapshot could restore removed data.
    return !delta_.is_transferring() && !is_copying_();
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
            search_.due = net::no_deadline;
            break;
        }
        if (procedure_.spend(1 + copy_if_needed(round, search_.next) / copied_bytes_per_step)) {
            spent += procedure_.worked();
            co_await procedure_.yield();
        }
    }
    spent += procedure_.worked();
    // Up to one `search_interval` of past idle time is deducted from the pause, so a few searches can run back to back.
    const net::monotonic_time rested_from =
        std::max(search_.rest_until, procedure_.now() - options_.search_interval);
    search_.rest_until =
        net::later(rested_from,
                   pause_per_search * spent + static_cast<std::int64_t>(round.copied_bytes) * pause_per_byte);
}

std::size_t tombstone_collector::copy_if_needed(collection& round, std::size_t index) {
    const stored_object& object = objects_.table().at(index);
    // A busy queue may be empty at every search, and yet never rest for long enough to be erased.
    if ((object.is_removed() && !object.type().keeps_tombstones()) || !object.has_garbage()) {
        return 0;
    }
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
    const bool retires = barriers_.is_first_member();
    for (; !round.copies.empty(); round.copies.pop_back()) {
        const copied_state& copy = round.copies.back();
        if (!skip_if_blocked(round, copy.index)) {
            free_tombstones(round, copy.index, copy.state);
            if (retires) {
                despite_full_disk(objects_, [&] { return objects_.retire(copy.index, copy.state); });
            }
        }
        if (procedure_.spend(1 + copy.state.size() / copied_bytes_per_step)) {
            co_await yield_while_freeing();
        }
    }
    round.copies.shrink_to_fit();
    round.copied_bytes = 0;
}

net::task<> tombstone_collector::erase_removed_objects(collection& round) {
    const bool is_first = barriers_.is_first_member();
    const bool is_revisit = removals_.revisit_due <= round.began || census_.needs_collection();
    bool has_left_any = false;
    // The number of objects that this turn must handle, whatever time that takes.
    std::uint64_t owed = 0;
    for (std::size_t index = 0; (index = objects_.table().find_removed(index)) != no_index; ++index) {
        // Subscribers may not have been notified of some removals yet. Leave those objects to the next collection.
        round.last_change = std::min(round.last_change, objects_.first_change_in_use() - 1);
        const std::uint64_t changed = objects_.at(index).changed();
        if (changed <= round.last_change && !skip_if_blocked(round, index)) {
            owed -= owed > 0 ? 1U : 0U;
            const bool retires = is_first || (is_revisit && changed <= removals_.left_until);
            if (free_tombstones(round, index)) {
                ++collected_objects_;
            } else if (!retires || !despite_full_disk(objects_, [&] { return objects_.retire(index); })) {
                has_left_any = true;
            }
        }
        if (procedure_.spend() && owed == 0) {
            const std::uint64_t before = objects_.changes();
            co_await yield_while_freeing();
            // In long turns, a fixed share of time would free fewer tombstones than removals and expiry make.
            owed = census_.needs_collection() ? std::min<std::uint64_t>(2 * (objects_.changes() - before),
                                                                        4 * procedure::steps_per_turn)
                                              : 0;
        }
    }
    removals_.collected = round.last_change;
    if (!has_left_any) {
        removals_.revisit_due = net::no_deadline;
    } else if (is_revisit || removals_.revisit_due == net::no_deadline) {
        removals_.revisit_due = net::later(procedure_.now(), intervals_per_revisit * options_.interval);
        removals_.left_until = round.last_change;
    }
}

bool tombstone_collector::skip_if_blocked(const collection& round, std::size_t index) {
    const auto found = std::ranges::find_if(round.blockers, [&](const crdt::replica_id& writer) {
        return objects_.at(index).has_writes_of(writer);
    });
    if (found == round.blockers.end()) {
        return false;
    }
    blocks_.since = blocks_.writers.empty() ? round.began : blocks_.since;
    blocks_.writers.insert(*found);
    return true;
}

bool tombstone_collector::free_tombstones(const collection& round, std::size_t index,
                                          const crdt::byte_source& copy) {
    PHOENIX_ASSERT(!copy.empty() || objects_.at(index).changed() <= round.last_change,
                   "a tombstone is older than its barriers", index, round.last_change);
    PHOENIX_ASSERT(barriers_.has_passed(round.request), "all members have the removal", round.request);
    PHOENIX_ASSERT(has_no_copy_under_way(), "no older copy of the object can arrive", index);
    return objects_.collect(index, copy);
}

net::task<> tombstone_collector::yield_while_freeing() {
    merge_free_blocks();
    co_await procedure_.yield();
    co_await poll_until(&procedure_, &may_free_, options_.interval);
}

// --- The schedule.

net::task<> tombstone_collector::until_due() {
    for (;;) {
        const net::monotonic_time unblock_due = unblock_if_due();
        if (const std::optional<net::nanoseconds> delay = find_search_delay()) {
            search_.due = net::later(procedure_.now(), *delay);
            search_.folds_seen = barriers_.folds_heard();
        }
        const net::monotonic_time due = std::min(search_due(), removals_due());
        if (due <= procedure_.now()) {
            co_return;
        }
        const auto has_news = [this, due] {
            return removals_due() < due || find_search_delay();
        };
        const net::monotonic_time deadline = std::min(due, unblock_due);
        co_await procedure_.until(has_news, deadline);
    }
}

std::optional<net::nanoseconds> tombstone_collector::find_search_delay() const noexcept {
    if (search_.next == no_index && search_.folds_seen != barriers_.folds_heard()) {
        return net::nanoseconds(0);
    }
    if (search_.due == net::no_deadline && objects_.changes() > search_.searched) {
        // The longest interval would give net::no_deadline, which means that no search is planned.
        return std::min<net::nanoseconds>(options_.search_interval, std::chrono::years(100));
    }
    return std::nullopt;
}

net::monotonic_time tombstone_collector::search_due() const noexcept {
    return std::max(search_.due, search_.rest_until);
}

net::monotonic_time tombstone_collector::removals_due() const {
    if (objects_.table().removed() == 0) {
        return net::no_deadline;
    }
    return objects_.last_removal() > removals_.collected
               ? removals_.next.due(census_.needs_collection())
               : std::max(removals_.next.usual, removals_.revisit_due);
}

net::monotonic_time tombstone_collector::unblock_if_due() {
    if (blocks_.writers.empty() || search_.next != no_index) {
        return net::no_deadline;
    }
    if (blocks_.check_due <= procedure_.now()) {
        blocks_.check_due = net::later(procedure_.now(), options_.interval);
        if (members_.find_skipped() == 0 ||
            !std::ranges::includes(members_.find_uncovered(delta_.joined()), blocks_.writers)) {
            blocks_.writers.clear();
            search_.searched = removals_.collected = 0;
        }
    }
    return blocks_.check_due;
}

void tombstone_collector::describe(net::monotonic_time now, gc_status& status) const {
    status.collected_objects = collected_objects_;
    if (current_ != nullptr && current_->request != 0) {
        status.waiting = now - current_->began;
        status.blocked_by = barriers_.find_blocker(current_->request);
        if (status.blocked_by == 0 && !has_no_copy_under_way()) {
            status.blocked_by = objects_.self().node;
        }
    }
    // Blocked objects take precedence in the status, unless the present collection is overdue.
    const node_id absent = members_.find_skipped();
    if (!blocks_.writers.empty() && absent != 0 && status.waiting <= options_.interval) {
        status.waiting = now - blocks_.since;
        status.blocked_by = absent;
    }
}

} // namespace phoenix::replication
