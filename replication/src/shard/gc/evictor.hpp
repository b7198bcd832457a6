// Removes cached objects while a node is short of memory. An eviction is an ordinary, replicated removal.
//
//   evictor cache(loop, census, self);                          // one for each node
//   eviction_queue queue(cache, objects, acks, {"page:"});      // one for each store with cached objects
//   if (!cache.make_room()) { ... }                             // before a write that may add data
//   const net::monotonic_time due = cache.serve(now, true);     // in each tick of each shard
//
// The objects are ordered by their last changes, which all nodes see in about the same order. A hand moves from the
// oldest to the newest. It evicts an object unless that was read at this node since the hand's last visit. Such an object
// keeps its place, so new objects that nobody reads go long before the popular ones.
//
// Each node evicts only as much as it is above its mark, and its peers' evictions lower its memory, too. So the nodes
// together evict no more than one would. Not thread-safe.
//
// Source: Y. Zhang, J. Yang, Y. Yue, Y. Vigfusson, K. V. Rashmi, SIEVE is Simpler than LRU (NSDI 2024).
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

#include "shard/progress/ack_exchange.hpp"
#include "shard/store/sparse_array.hpp"

#include <cstddef>
#include <cstdint>
#include <limits>
#include <string>
#include <vector>

namespace phoenix::replication {

class eviction_queue;
class memory_census;

class evictor {
public:
    /// The arguments must outlive the evictor, which must outlive its queues.
    evictor(net::loop& loop, const memory_census& census, node_id self) noexcept;
    evictor(const evictor&) = delete;
    evictor& operator=(const evictor&) = delete;

    /// See object_store::make_room().
    [[nodiscard]] bool make_room();

    /// Evicts for the changes that have not called make_room(), such as those of peers. `has_changes` is true if the
    /// shard has had any since its last tick. Returns the latest time for the next call.
    [[nodiscard]] net::monotonic_time serve(net::monotonic_time now, bool has_changes);

    /// The memory of the queues.
    [[nodiscard]] std::size_t bytes() const noexcept;

    [[nodiscard]] std::uint64_t evicted() const noexcept { return evicted_; }

private:
    friend class eviction_queue;

    /// The memory in use above which this node evicts for its own writes.
    [[nodiscard]] std::size_t own_mark() const noexcept;
    /// Evicts a limited number of objects if the node is above `mark`. Returns true if the limit has ended the step.
    bool lower_to(std::size_t mark);
    /// Returns the memory in use, less the parts that go by themselves, and that evictions would only add to.
    [[nodiscard]] std::size_t measure() const;
    /// Estimates the memory that the stores with cached objects will free by packing.
    [[nodiscard]] std::size_t unpacked_bytes() const noexcept;

    struct step {
        std::size_t objects = 0;
        std::size_t bytes = 0;
        bool is_cut_short = false;
    };

    /// Evicts objects of about this total size.
    [[nodiscard]] step evict(std::size_t bytes);

    net::loop& loop_;
    const memory_census& census_;
    const node_id self_;
    std::vector<eviction_queue*> queues_;
    /// The number of objects in all queues.
    std::size_t size_ = 0;
    /// Numbers the changes of all queues. It may wrap around.
    std::uint32_t changes_ = 0;
    /// Differs after each tick, and is never 0.
    std::uint16_t epoch_ = 1;
    /// The values of `changes_` and `evicted_` at the last tick.
    std::uint32_t changes_at_tick_ = 0;
    std::uint64_t evicted_at_tick_ = 0;
    /// The objects that the hand has spared and evicted since it began at the oldest.
    std::size_t spared_in_round_ = 0;
    std::size_t evicted_in_round_ = 0;
    /// The bytes by which recent evictions have yet to lower measure(), and the time at which that wait ends.
    std::size_t awaited_bytes_ = 0;
    net::monotonic_time awaited_until_{};
    /// The last result of measure().
    std::size_t measured_ = 0;
    /// True if the objects of the last step were not much larger than their tombstones.
    bool are_objects_small_ = true;
    /// True if the next tick must go on evicting.
    bool is_behind_ = false;
    std::uint64_t evicted_ = 0;
};

/// The cached objects of one store, in the order of their last changes.
class eviction_queue final : private change_observer, private erasure_observer {
public:
    /// The references must outlive the queue. Objects that exist already are added in the order of their indices.
    eviction_queue(evictor& owner, object_store& objects, const ack_exchange& acks,
                   std::vector<std::string> prefixes);
    eviction_queue(const eviction_queue&) = delete;
    eviction_queue& operator=(const eviction_queue&) = delete;

    ~eviction_queue() override { detach(); }

    [[nodiscard]] bool is_cached(const stored_object& object) const noexcept;

    [[nodiscard]] std::uint64_t evicted() const noexcept { return evicted_; }

private:
    friend class evictor;

    static constexpr std::uint32_t none = std::numeric_limits<std::uint32_t>::max();

    struct entry {
        /// The indices of the neighbours.
        std::uint32_t older = none;
        std::uint32_t newer = none;
        /// The values of evictor::changes_ at the last change, and of evictor::epoch_ at the last read.
        std::uint32_t changed = 0;
        std::uint16_t read_in = 0;
        bool is_read = false;
        bool is_queued = false;
    };

    void changed_locally(const stored_object& object) noexcept override { note_change(object); }

    void changed_remotely(const stored_object& object) noexcept override { note_change(object); }

    void erasing(const stored_object& object) noexcept override { erase(object.index()); }

    void detach() noexcept;
    void note_change(const stored_object& object) noexcept;
    void note_read(std::size_t index) noexcept;
    void append(std::uint32_t index) noexcept;
    void unlink(std::uint32_t index) noexcept;
    /// Does nothing if the object is not in the queue.
    void erase(std::size_t index) noexcept;

    /// False while the queue is empty, or its shard is loading or accepts no changes.
    [[nodiscard]] bool may_evict() const noexcept;

    /// The number of changes since that of the object under the hand. Precondition: there is one.
    [[nodiscard]] std::uint32_t age() const noexcept { return owner_.changes_ - entries_[hand_].changed; }

    /// Evicts or spares the object under the hand, and advances the hand. Returns the size of an evicted object, or 0.
    std::size_t visit();

    evictor& owner_;
    object_store& objects_;
    const ack_exchange& acks_;
    const std::vector<std::string> prefixes_;
    /// By the index of an object.
    sparse_array<entry> entries_;
    std::uint32_t oldest_ = none;
    std::uint32_t newest_ = none;
    /// The next object to visit; `none` if the hand has passed the newest.
    std::uint32_t hand_ = none;
    /// The size of the largest type that the queue has had.
    std::size_t unpacked_object_bytes_ = 0;
    std::uint64_t evicted_ = 0;
};

} // namespace phoenix::replication
