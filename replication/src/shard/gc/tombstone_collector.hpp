// Frees tombstones: removed objects, and the records of removed data inside other objects.
//
// A tombstone keeps an older write from bringing the data back. A shard has two collectors, which differ in the types
// that they visit (crdt/gc.hpp), and in the proof that they await:
//
// - Types that forget alone need only this node. Its vector becomes its watermark (shard/delta/watermarks.hpp), which
//   then stands for the tombstones. A peer that lacks these batches may need a complete state transfer, so the collector
//   waits for the members while it has room.
// - The other types wait for two closings (closings.hpp), and thus for all members.
//
// Neither frees anything during a transfer, a repair or a snapshot, each of which may carry an older state of some
// object. An object is erased once nothing is left of it, and its subscribers have heard of the removal.
// A log keeps its marks for longer (crdt/detail/mark_retention.hpp), and is left alone until they are due.
//
// collect() goes through these rules in order. The rest of the class decides only when to collect. Not thread-safe.
#pragma once

#include <phoenix/crdt/detail/byte_rope.hpp>
#include <phoenix/replication/status.hpp>

#include "base/procedure.hpp"
#include "shard/gc/closings.hpp"
#include "shard/gc/memory_census.hpp"
#include "shard/progress/barriers.hpp"
#include "shard/replicator/replicator.hpp"

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

namespace phoenix::replication {

class tombstone_collector {
public:
    /// The references must outlive the collector. `is_copying` is true during a repair or a snapshot. With `closer`,
    /// the collector visits the types that need closings, and otherwise all others.
    tombstone_collector(procedure& runner, object_store& objects, replicator& delta, barriers& rounds,
                        closings* closer, const memory_census& census, const gc_options& options,
                        std::function<bool()> is_copying) noexcept
        : procedure_(runner), objects_(objects), delta_(delta), barriers_(rounds), closings_(closer),
          census_(census), options_(options), is_copying_(std::move(is_copying)) {}

    /// The body of the procedure, which must be restarted when the node has a new incarnation.
    [[nodiscard]] net::task<> run();

    /// Makes a search begin at this time at the latest, if any object has changed.
    void plan_search(net::monotonic_time time) noexcept { search_.planned = time; }

    [[nodiscard]] std::size_t copied_bytes() const noexcept {
        return current_ != nullptr ? current_->copied_bytes : 0;
    }

    /// Adds to the counters, and names a blocker unless the status has one that has lasted longer.
    void describe(net::monotonic_time now, gc_status& status) const;

private:
    struct copied_state {
        std::size_t index;
        crdt::byte_rope state;
    };

    /// The variables of one collect().
    struct collection {
        net::monotonic_time began{};

        /// The tombstones that it may free: those in the copies, and the removed objects whose last change is after
        /// `first_change` and not after `last_change`. The indices stay valid, since only one collector erases an object.
        std::vector<copied_state> copies;
        std::size_t copied_bytes = 0;
        std::uint64_t first_change = 0;
        std::uint64_t last_change = 0;

        /// Without closings: the batches of all these changes, and the barrier that shows that all members have them.
        watermark mark;
        std::uint64_t request = 0;
    };

    /// The schedule of the search for tombstones inside objects. One search can span several collections.
    struct search_plan {
        /// The time of the first change after the previous search.
        net::monotonic_time needed_since = net::no_deadline;
        net::monotonic_time planned = net::no_deadline;
        cleanup_time rest_until;

        /// The next index to visit; no_index between searches.
        std::size_t next = no_index;

        /// The numbers of the store's latest change when the previous and the present search began.
        std::uint64_t searched = 0;
        std::uint64_t began_after = 0;
    };

    /// Live objects that have kept tombstones above the watermark. They need not change again, so a later search must
    /// include them once the node has more dots.
    struct leftovers {
        std::uint64_t first_change = 0;
        crdt::dot_vector dots;
        net::monotonic_time due{};
    };

    /// The schedule of the visits to removed objects.
    struct removal_plan {
        cleanup_time next;

        /// The `last_change` of the previous collection.
        std::uint64_t collected = 0;

        /// An object stays if a removal has overtaken its write, or if it has a floor for another writer. It usually
        /// changes again when that is over. Otherwise, it waits for a revisit, whose pause doubles.
        net::monotonic_time revisit_due = net::no_deadline;
        int revisit_intervals = 1;
    };

    [[nodiscard]] bool visits(const stored_object& object) const noexcept {
        return object.type().needs_closings() == (closings_ != nullptr);
    }

    [[nodiscard]] net::task<> collect();

    /// Copies the changed objects that have tombstones inside, as far as gc_options::copies_bytes_max allows.
    [[nodiscard]] net::task<> copy_objects(collection& round);

    /// Returns the size of the copy; 0 if none is needed.
    std::size_t copy_if_needed(collection& round, std::size_t index);

    /// Returns true if the collection has a removed object to visit.
    [[nodiscard]] net::task<bool> has_removed_objects(const collection& round);

    [[nodiscard]] net::task<> raise_watermark(collection& round);

    /// True if the collection should no longer wait for its barrier.
    [[nodiscard]] bool is_out_of_room(const collection& round) const;

    [[nodiscard]] bool has_no_copy_under_way() const;
    [[nodiscard]] net::task<> free_inside_objects(collection& round);
    [[nodiscard]] net::task<> erase_removed_objects(collection& round);

    enum class freed : std::uint8_t { object, all_but_marks, some };

    /// Calls object_store::collect() or forget(), which cannot be undone.
    freed free_tombstones(const collection& round, std::size_t index, const crdt::byte_source& copy = {});
    void tidy(std::size_t index);

    [[nodiscard]] net::task<> yield_while_freeing();

    // --- The schedule.
    [[nodiscard]] net::task<> until_due();
    [[nodiscard]] bool has_unplanned_search() const noexcept;
    [[nodiscard]] bool are_leftovers_due() const noexcept;
    [[nodiscard]] net::monotonic_time search_due() const;
    [[nodiscard]] net::monotonic_time removals_due() const;

    procedure& procedure_;
    object_store& objects_;
    replicator& delta_;
    barriers& barriers_;
    closings* const closings_;
    const memory_census& census_;
    const gc_options& options_;
    std::function<bool()> is_copying_;

    const procedure::condition may_free_ = [this] {
        return has_no_copy_under_way();
    };

    search_plan search_;
    std::optional<leftovers> left_;
    removal_plan removals_;
    /// The time at which all objects are visited again, since logs can release marks.
    net::monotonic_time marks_due_ = net::no_deadline;

    /// For the status; null between collections.
    const collection* current_ = nullptr;
    std::uint64_t collected_objects_ = 0;
    std::uint64_t early_collections_ = 0;
};

} // namespace phoenix::replication
