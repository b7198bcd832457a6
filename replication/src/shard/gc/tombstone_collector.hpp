// Forgets removed objects, and the records of removed data inside other objects.
//
// A collection records the number of the latest change, and then waits for two barriers (shard/progress/barriers.hpp).
// After the first, all members have the removals so far, and this node has all writes concurrent with those removals.
// After the second, all members have these writes too. This node's version vector at the end of the first barrier
// becomes its watermark (shard/progress/watermarks.hpp). The node then erases each removed object, unless the object
// has changed since the collection began.
//
// An object that still exists may change at any time. The collector therefore copies the object's state before the
// first barrier, and later forgets only the removal records that are in the copy.
//
// A removed write may have arrived without its batch (shard/rejoin/uncovered_objects.hpp). The watermark then lacks that
// batch, and a former member that returns with it would undo the removal. So the objects with writes of that batch's
// origin are pinned while a former member may return: nothing in them is forgotten. Not thread-safe.
#pragma once

#include <phoenix/crdt/detail/byte_rope.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/status.hpp>

#include "base/batch_vector.hpp"
#include "shard/gc/gc_context.hpp"

#include <cstddef>
#include <cstdint>
#include <set>
#include <vector>

namespace phoenix::replication {

class tombstone_collector {
public:
    explicit tombstone_collector(gc_context& context) noexcept : context_(context) {}

    /// Does a small part of the work. Returns the latest time for the next call.
    net::monotonic_time serve(net::monotonic_time now);

    /// Abandons the present collection.
    void reset();

    [[nodiscard]] std::size_t copied_bytes() const noexcept { return copied_bytes_; }

    void describe(net::monotonic_time now, gc_status& status) const;

private:
    enum class step : std::uint8_t { idle, searching, first_barrier, second_barrier, erasing };

    struct copied_state {
        std::size_t index;
        crdt::byte_rope state;
    };

    net::monotonic_time begin_if_due(net::monotonic_time now);
    /// Returns true once the search has ended, or has copied as much as one collection can hold.
    bool search(net::monotonic_time now);
    void ask(net::monotonic_time now);
    /// Requests the first barrier.
    void ask_first();
    void begin_erasing();
    /// Returns true if the object is pinned, and notes the cause in `pinned_by_`.
    bool skip_if_pinned(std::size_t index);
    /// Schedules a new visit of all objects if some are no longer pinned. Returns the latest time for the next call.
    net::monotonic_time unpin_if_due(net::monotonic_time now);
    /// Returns true once all copies were used and all removed objects were visited.
    bool erase(net::monotonic_time now);
    void end_erasing(net::monotonic_time now);
    /// Returns the time at which the next collection of removed objects is due.
    [[nodiscard]] net::monotonic_time removals_due() const noexcept;
    [[nodiscard]] bool may_erase() const;

    gc_context& context_;
    step step_ = step::idle;
    net::monotonic_time began_{};
    net::monotonic_time collection_due_{};
    std::uint64_t request_ = 0;
    /// The number of the Raft-managed member list at the first barrier. Both barriers must pass under the same list.
    std::uint64_t list_ = 0;
    /// The value of member_list::arrivals() at the first barrier.
    std::uint64_t arrivals_ = 0;
    /// The replicas whose writes pin an object in this collection.
    std::vector<crdt::replica_id> pinning_;
    /// The replicas that have caused a collection to skip an object, the time of the first skip, and the time to check
    /// whether they still pin the object.
    std::set<crdt::replica_id> pinned_by_;
    net::monotonic_time pinned_since_{};
    net::monotonic_time unpin_due_{};
    /// The number of the last change covered by this collection (`changes_`) and by the previous one (`collected_`).
    std::uint64_t changes_ = 0;
    std::uint64_t collected_ = 0;
    batch_vector stable_;
    /// The next index that erase() visits.
    std::size_t erased_until_ = 0;
    /// Usually the member with the lowest id retires removed objects (crdt::retiring) on behalf of all members. At
    /// `revisit_due_`, this node itself retires the remaining objects with change numbers up to `left_until_`.
    std::uint64_t left_until_ = 0;
    net::monotonic_time revisit_due_ = net::no_deadline;
    bool has_left_any_ = false;
    std::uint64_t collected_objects_ = 0;

    net::monotonic_time search_due_ = net::no_deadline;
    /// No search continues or begins before this time, so that searches take little of the processor's time.
    net::monotonic_time rest_until_{};
    net::nanoseconds search_time_{0};
    /// The index that the current search has reached; no_index if no search is in progress. The search checks objects
    /// whose change number exceeds `searched_`. `search_changes_` is the latest change number as of the search's start.
    std::size_t search_index_ = no_index;
    std::uint64_t searched_ = 0;
    std::uint64_t search_changes_ = 0;
    /// The value of barriers::folds_heard() when the last search began.
    std::uint64_t folds_seen_ = 0;
    std::vector<copied_state> copies_;
    std::size_t copied_bytes_ = 0;
};

} // namespace phoenix::replication
