// Frees tombstones: removed objects, and the records of removed data inside other objects.
//
// A tombstone keeps an older write from bringing the data back. So it may be freed only when all of this holds:
//
// 1. It existed before two successive barriers (shard/progress/barriers.hpp). All members then have the removal, and all
//    writes that were concurrent with it, on their disks unless these fail (garbage_collector::awaits_disk). A node that
//    joins meanwhile is announced by the member that feeds it, and the barriers then wait for it. With a Raft-managed
//    list, only the list announces it, so both barriers must pass under one list.
// 2. This copy of the shard runs no transfer, repair or snapshot, each of which may carry an older state of some object.
//    Transfers and repairs are pulled, so their receiver always knows of them.
// 3. The object is not *blocked*. Barriers skip excluded and removed nodes, which learn on their return from the
//    watermark that they must reload (shard/rejoin/watermarks.hpp; accepts_transfer() has the one exception). But the
//    watermark lacks changes that have reached some node without their batch. So while a skipped node may return, an
//    object with writes of such an origin keeps its tombstones.
//
// The object itself is erased once nothing else is left of it, and its subscribers have heard of the removal.
//
// collect() goes through these rules in order. The rest of the class decides only when to collect. Not thread-safe.
#pragma once

#include <phoenix/crdt/detail/byte_rope.hpp>
#include <phoenix/replication/status.hpp>

#include "base/procedure.hpp"
#include "shard/gc/memory_census.hpp"
#include "shard/progress/barriers.hpp"
#include "shard/replicator/replicator.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <utility>
#include <vector>

namespace phoenix::replication {

class tombstone_collector {
public:
    /// The references must outlive the collector. `is_copying` is true during a repair or a snapshot.
    tombstone_collector(procedure& runner, object_store& objects, replicator& delta,
                        const member_list& members, barriers& rounds, const memory_census& census,
                        const gc_options& options, std::function<bool()> is_copying) noexcept
        : procedure_(runner), objects_(objects), delta_(delta), members_(members), barriers_(rounds),
          census_(census), options_(options), is_copying_(std::move(is_copying)) {}

    /// The body of the procedure, which must be restarted when the node has a new incarnation.
    [[nodiscard]] net::task<> run();

    [[nodiscard]] std::size_t copied_bytes() const noexcept {
        return current_ != nullptr ? current_->copied_bytes : 0;
    }

    void describe(net::monotonic_time now, gc_status& status) const;

private:
    struct copied_state {
        std::size_t index;
        crdt::byte_rope state;
    };

    /// The variables of one collect().
    struct collection {
        net::monotonic_time began{};
        /// The tombstones that it may free: those in the copies, and the removed objects with no change after
        /// `last_change`. The indices stay valid, since only the collector erases objects.
        std::vector<copied_state> copies;
        std::size_t copied_bytes = 0;
        std::uint64_t last_change = 0;
        /// The latest barrier; 0 before the first.
        std::uint64_t request = 0;
        /// The replicas whose writes block an object.
        std::vector<crdt::replica_id> blockers;
    };

    /// The schedule of the search for tombstones inside objects. One search can span several collections.
    struct search_plan {
        net::monotonic_time due = net::no_deadline;
        net::monotonic_time rest_until{};
        /// The next index to visit; no_index between searches.
        std::size_t next = no_index;
        /// The numbers of the store's latest change when the previous and the present search began.
        std::uint64_t searched = 0;
        std::uint64_t began_after = 0;
        /// The value of barriers::folds_heard() when the last search was planned.
        std::uint64_t folds_seen = 0;
    };

    /// The schedule of the visits to removed objects.
    struct removal_plan {
        cleanup_time next;
        /// The `last_change` of the previous collection.
        std::uint64_t collected = 0;
        /// Usually the first member retires removed objects (crdt::retiring) on behalf of all members. At
        /// `revisit_due`, or while memory is short, this node itself retires the remaining ones with no change after `left_until`.
        net::monotonic_time revisit_due = net::no_deadline;
        std::uint64_t left_until = 0;
    };

    /// The replicas that have caused a collection to skip an object.
    struct blocks {
        std::set<crdt::replica_id> writers;
        net::monotonic_time since{};
        net::monotonic_time check_due{};
    };

    [[nodiscard]] net::task<> collect();
    /// Copies the changed objects that have tombstones inside, as far as gc_options::copies_bytes_max allows.
    [[nodiscard]] net::task<> copy_objects(collection& round);
    /// Returns the size of the copy; 0 if none is needed.
    std::size_t copy_if_needed(collection& round, std::size_t index);
    [[nodiscard]] bool has_no_copy_under_way() const;
    [[nodiscard]] net::task<> free_inside_objects(collection& round);
    [[nodiscard]] net::task<> erase_removed_objects(collection& round);
    /// Returns true if the object is blocked, and notes the cause in `blocks_`.
    bool skip_if_blocked(const collection& round, std::size_t index);
    /// Calls object_store::collect(), which cannot be undone.
    bool free_tombstones(const collection& round, std::size_t index, const crdt::byte_source& copy = {});
    [[nodiscard]] net::task<> yield_while_freeing();

    // --- The schedule.

    [[nodiscard]] net::task<> until_due();
    /// Returns the time to wait for the next search, if there is a new reason for one.
    [[nodiscard]] std::optional<net::nanoseconds> find_search_delay() const noexcept;
    [[nodiscard]] net::monotonic_time search_due() const noexcept;
    [[nodiscard]] net::monotonic_time removals_due() const;
    /// Schedules a new visit of all objects if some are no longer blocked. Returns the latest time for the next call.
    net::monotonic_time unblock_if_due();

    procedure& procedure_;
    object_store& objects_;
    replicator& delta_;
    const member_list& members_;
    barriers& barriers_;
    const memory_census& census_;
    const gc_options& options_;
    std::function<bool()> is_copying_;
    const procedure::condition may_free_ = [this] {
        return has_no_copy_under_way();
    };
    search_plan search_;
    removal_plan removals_;
    blocks blocks_;
    /// For the status; null between collections.
    const collection* current_ = nullptr;
    std::uint64_t collected_objects_ = 0;
};

} // namespace phoenix::replication
