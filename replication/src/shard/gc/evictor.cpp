#include "shard/gc/evictor.hpp"

#include <phoenix/crdt/detail/value_limit.hpp>

#include "shard/gc/despite_full_disk.hpp"
#include "shard/gc/memory_census.hpp"

#include <algorithm>
#include <chrono>
#include <functional>
#include <iterator>
#include <new>
#include <utility>

namespace phoenix::replication {

namespace {

/// The limits of one step. An evicted object stays unpacked until its removal is in a batch, so the eviction of a small
/// one takes memory at first.
constexpr std::size_t evictions_per_step = 1024;
constexpr std::size_t small_evictions_per_step = 256;
constexpr std::size_t eviction_visits_per_step = 16 * evictions_per_step;
/// A step frees this much beyond the mark, so that only a few of many small writes need one.
constexpr std::size_t eviction_surplus_bytes = 16UL * 1024;
/// An eviction shows in the gauge within this time, if it ever does.
constexpr net::nanoseconds eviction_delay_max = std::chrono::milliseconds(50);
/// The hand returns to the oldest object after this many evictions for each object in the cache. In SIEVE, it stays
/// among the newest for as long as nobody reads them, and the older ones are kept for ever.
constexpr std::size_t turnovers_per_round = 4;

} // namespace

evictor::evictor(net::loop& loop, const memory_census& census, node_id self) noexcept
    : loop_(loop), census_(census), self_(self) {}

std::size_t evictor::bytes() const noexcept {
    return size_ * sizeof(eviction_queue::entry);
}

// --- How much to evict.

std::size_t evictor::own_mark() const noexcept {
    // Nodes with equal marks would evict at the same moment, and send the same removals.
    constexpr std::uint64_t marks = 4;
    return census_.critical_bytes() + census_.memory_max() / 128 * ((self_ - 1) % marks);
}

bool evictor::make_room() {
    const std::size_t limit = census_.memory_max();
    if (limit == 0 || census_.used_bytes() <= own_mark()) [[likely]] {
        return true;
    }
    const bool has_objects = size_ > 0;
    // Within the change of another object, that object could be evicted in the middle of its change.
    if (has_objects && crdt::detail::value_limit::current == nullptr) {
        is_behind_ = lower_to(own_mark()) || is_behind_;
    }
    // Evictions take a moment to free their memory, so a write may exceed the limit. But their tombstones stay for as long
    // as a member is awaited, and would then grow without a bound.
    const std::size_t used = census_.used_bytes();
    return used <= limit ||
           (has_objects && used <= limit + limit / 8 + std::min(unpacked_bytes(), limit / 16));
}

net::monotonic_time evictor::serve(net::monotonic_time now, bool has_changes) {
    epoch_ = static_cast<std::uint16_t>(epoch_ % std::numeric_limits<std::uint16_t>::max() + 1);
    changes_at_tick_ = changes_;
    evicted_at_tick_ = evicted_;
    if (has_changes || is_behind_) {
        // The higher mark leaves the choice to a node whose clients write, and so probably knows what they read.
        is_behind_ = census_.memory_max() != 0 && lower_to(own_mark() + census_.memory_max() / 16);
    }
    return is_behind_ ? now : net::no_deadline;
}

std::size_t evictor::unpacked_bytes() const noexcept {
    std::size_t bytes = 0;
    for (const eviction_queue* const each : queues_) {
        bytes += each->objects_.briefly_unpacked() * each->unpacked_object_bytes_;
    }
    return bytes;
}

std::size_t evictor::measure() const {
    // Writes, evictions and collections all unpack their objects, which makes a small one several times as large. Its
    // eviction also frees little until the tombstone is collected. Evicting for either would empty the cache.
    const std::size_t passing = unpacked_bytes() + (are_objects_small_ ? census_.tombstone_bytes() : 0);
    // Kept batches shrink with the next acks, too. They are larger at the receivers, which would evict in the writer's
    // place. A gauge leaves no room for them above the mark, since it also counts requests and replies.
    const std::size_t batches = census_.has_gauge() ? 0 : census_.kept_batch_bytes();
    const std::size_t used = census_.used_bytes();
    return used - std::min(used, passing + batches);
}

bool evictor::lower_to(std::size_t mark) {
    // Until the next tick, each eviction of a small object takes memory. So these only keep pace with the writes.
    const std::uint32_t writes = changes_ - changes_at_tick_;
    if (are_objects_small_ &&
        evicted_ - evicted_at_tick_ >= small_evictions_per_step + 2 * std::uint64_t{writes}) {
        return true;
    }
    // The gauge lags: a removal may leave only a gap in a slab, or a table that is freed in
    // steps. So the estimated size counts as freed until the gauge has fallen by as much.
    const std::size_t before = measure();
    const std::size_t fallen = measured_ - std::min(measured_, before);
    awaited_bytes_ -= loop_.now() < awaited_until_ ? std::min(awaited_bytes_, fallen) : awaited_bytes_;
    measured_ = before;
    if (before <= mark + awaited_bytes_) {
        return false;
    }
    const step done = evict(before - awaited_bytes_ - mark + eviction_surplus_bytes);
    if (done.objects > 0) {
        const std::size_t after = measure();
        if (loop_.now() >= awaited_until_) {
            awaited_until_ = net::later(loop_.now(), eviction_delay_max);
        }
        awaited_bytes_ += after + done.bytes - std::min(after + done.bytes, before);
        are_objects_small_ = done.bytes / done.objects < 2 * memory_census::bytes_per_tombstone;
        measured_ = measure();
    }
    return done.is_cut_short;
}

// --- What to evict.

evictor::step evictor::evict(std::size_t bytes) {
    std::vector<eviction_queue*> open;
    std::ranges::copy_if(queues_, std::back_inserter(open), &eviction_queue::may_evict);
    std::size_t objects = 0;
    for (const eviction_queue* const each : open) {
        objects += each->entries_.size();
    }
    // The queues whose hands have not reached the end, as a heap with the oldest object on top.
    std::vector<eviction_queue*> hands;
    const auto gather_hands = [&] {
        hands.clear();
        std::ranges::copy_if(open, std::back_inserter(hands),
                             [](const eviction_queue* each) { return each->hand_ != eviction_queue::none; });
        std::ranges::make_heap(hands, {}, &eviction_queue::age);
    };
    gather_hands();
    const std::size_t objects_max = are_objects_small_ ? small_evictions_per_step : evictions_per_step;
    step done;
    bool has_met_reads = false;
    // Three visits for each object reach all that may be evicted now.
    for (std::size_t visits = 0; done.bytes < bytes && visits < 3 * objects; ++visits) {
        if (done.objects == objects_max || visits == eviction_visits_per_step) {
            // A further step would be in vain if none of the objects could be changed.
            done.is_cut_short = done.objects > 0 || has_met_reads;
            break;
        }
        // The hand leaves out the newest quarter, so that a new object has time to be read.
        if (hands.empty() || spared_in_round_ > objects / 4 * 3 ||
            evicted_in_round_ >= turnovers_per_round * objects) {
            spared_in_round_ = evicted_in_round_ = 0;
            for (eviction_queue* const each : queues_) {
                each->hand_ = each->oldest_;
            }
            gather_hands();
            if (hands.empty()) {
                break;
            }
        }
        std::ranges::pop_heap(hands, {}, &eviction_queue::age);
        eviction_queue& oldest = *hands.back();
        has_met_reads = has_met_reads || oldest.entries_[oldest.hand_].is_read;
        if (const std::size_t freed = oldest.visit()) {
            done.bytes += freed;
            ++done.objects;
            ++evicted_in_round_;
            ++evicted_;
        } else {
            ++spared_in_round_;
        }
        if (oldest.hand_ == eviction_queue::none) {
            hands.pop_back();
        } else {
            std::ranges::push_heap(hands, {}, &eviction_queue::age);
        }
    }
    return done;
}

// --- The queue of a store.

eviction_queue::eviction_queue(evictor& owner, object_store& objects, const ack_exchange& acks,
                               std::vector<std::string> prefixes)
    : owner_(owner), objects_(objects), acks_(acks), prefixes_(std::move(prefixes)) {
    try {
        owner_.queues_.push_back(this);
        objects_.add_observer(*this);
        objects_.add_erasure_observer(*this);
        objects_.set_read_observer([this](std::size_t index) { note_read(index); });
    } catch (...) {
        detach();
        throw;
    }
    for (std::size_t index = 0; (index = objects_.table().find_present(index)) != no_index; ++index) {
        note_change(objects_.at(index));
    }
}

void eviction_queue::detach() noexcept {
    objects_.set_read_observer(nullptr);
    objects_.remove_erasure_observer(*this);
    objects_.remove_observer(*this);
    std::erase(owner_.queues_, this);
    owner_.size_ -= entries_.size();
}

bool eviction_queue::is_cached(const stored_object& object) const noexcept {
    return object.type().is_evictable() &&
           std::ranges::any_of(
               prefixes_, [key = object.key()](const std::string& each) { return key.starts_with(each); });
}

void eviction_queue::note_change(const stored_object& object) noexcept {
    const auto index = static_cast<std::uint32_t>(object.index());
    if (object.is_removed()) {
        erase(index);
    } else if (entries_[index].is_queued) {
        unlink(index);
        append(index);
    } else if (is_cached(object)) {
        try {
            entries_.insert(index).is_queued = true;
        } catch (const std::bad_alloc&) {
            // The object can be evicted only after its next change.
            return;
        }
        ++owner_.size_;
        unpacked_object_bytes_ = std::max(unpacked_object_bytes_, object.type().object_bytes());
        append(index);
    }
}

void eviction_queue::note_read(std::size_t index) noexcept {
    if (entries_[index].is_queued) {
        entries_.at(index).is_read = true;
        entries_.at(index).read_in = owner_.epoch_;
    }
}

void eviction_queue::append(std::uint32_t index) noexcept {
    entry& added = entries_.at(index);
    added.older = newest_;
    added.newer = none;
    added.changed = ++owner_.changes_;
    (newest_ != none ? entries_.at(newest_).newer : oldest_) = index;
    newest_ = index;
    hand_ = hand_ != none ? hand_ : index;
}

void eviction_queue::unlink(std::uint32_t index) noexcept {
    const entry& gone = entries_.at(index);
    (gone.older != none ? entries_.at(gone.older).newer : oldest_) = gone.newer;
    (gone.newer != none ? entries_.at(gone.newer).older : newest_) = gone.older;
    hand_ = hand_ != index ? hand_ : gone.newer;
}

void eviction_queue::erase(std::size_t index) noexcept {
    if (entries_[index].is_queued) {
        unlink(static_cast<std::uint32_t>(index));
        entries_.erase(index);
        --owner_.size_;
    }
}

bool eviction_queue::may_evict() const noexcept {
    // A copy that is being dropped is frozen. It frees its objects without telling the observers.
    return oldest_ != none && acks_.phase() == codec::node_phase::open && objects_.accepts_changes();
}

std::size_t eviction_queue::visit() {
    const std::uint32_t index = hand_;
    entry& visited = entries_.at(index);
    hand_ = visited.newer;
    // The caller of the write may still hold a reference to an object that it has read since the last tick.
    if (std::exchange(visited.is_read, false) || visited.read_in == owner_.epoch_) {
        return 0;
    }
    return despite_full_disk(objects_, [&]() -> std::size_t {
        const stored_object& object = objects_.at(index);
        if (!objects_.can_change(object.type(), object.key())) {
            return 0;
        }
        // The place of an unpacked object in the working set goes to another one.
        const std::size_t reused = object.is_packed() ? 0 : object.block_bytes();
        const std::size_t bytes = memory_of(object) - reused + sizeof(entry);
        objects_.remove(index);
        ++evicted_;
        return bytes;
    });
}

} // namespace phoenix::replication
