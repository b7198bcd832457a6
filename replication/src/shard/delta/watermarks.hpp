// A node's watermark, which stands for all tombstones that it has dropped, and the watermarks that its objects keep.
//
//   marks.raise({joined, dots});                    // before tombstones are dropped
//   objects.join(type, key, delta, marks.for_batch(type, key, has_states));
//
//   marks.begin_transfer(sender, theirs, is_sender_behind);
//   objects.join_state(type, key, state, marks.for_transfer(type, key));    // then note_transferred()
//   while (!marks.sweep_some()) { ... }
//   marks.end_transfer(true);
//
// A dot under a node's watermark that one of its objects has not seen was removed. A node *lacks* a watermark unless it
// has joined all of its batches. Between other nodes, a missing dot means nothing, so that a repair restores lost objects.
//
// An object that is joined under a watermark that this node lacks must *keep* it: the transfer may break off, and the
// older batches may then still bring the removed dots. Storing those tombstones in each object would slow down loading,
// and take much memory. So a kept watermark has a set of objects, and goes into an object only when that leaves the node.
// The sets hold store indices, so the store must erase no object while has_kept().
//
// tests/models/watermarks.py is a model of the rules. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/crdt/dot_vector.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

#include "base/batch_vector.hpp"
#include "shard/progress/change_history.hpp"
#include "shard/progress/tracked_vector.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

namespace phoenix::replication {

/// The batches that a node had joined when it last dropped tombstones, and the dots that these batches have created.
struct watermark {
    batch_vector batches = {};
    crdt::dot_vector dots = {};

    friend bool operator==(const watermark&, const watermark&) = default;
};

[[nodiscard]] watermark renamed(const watermark& mark, const crdt::detail::replica_renaming& renaming);

[[nodiscard]] std::vector<codec::vector_entry> dots_to_wire(const crdt::dot_vector& dots);
[[nodiscard]] crdt::dot_vector dots_from_wire(std::span<const codec::vector_entry> entries);

/// Returns the hash by which a transfer names an object that it omits (codec::transfer_end::omitted).
[[nodiscard]] std::uint64_t omission_hash(const stored_object& object) noexcept;

class watermarks {
public:
    /// Receives the index of an object that a kept watermark may have changed, and the batches of that watermark.
    using change_callback = std::function<void(std::size_t, const batch_vector&)>;

    /// `joined` is this node's version vector. All arguments must outlive this object.
    watermarks(object_store& objects, const tracked_vector& joined, change_history& history) noexcept
        : objects_(objects), joined_(joined), history_(history) {}

    watermarks(const watermarks&) = delete;
    watermarks& operator=(const watermarks&) = delete;

    /// Must be called before a watermark is kept.
    void on_change(change_callback callback) noexcept { changed_ = std::move(callback); }

    [[nodiscard]] const watermark& own() const noexcept { return own_; }

    /// Merges `mark` into this node's watermark. Precondition: this node does not lack it.
    void raise(const watermark& mark);

    /// Applies a renaming to all watermarks. Precondition: no transfer is active.
    void rename_origins(const crdt::detail::replica_renaming& renaming);

    // --- Batches.

    /// False if for_batch() and note_batch() have nothing to do.
    [[nodiscard]] bool affects_batch(bool has_states) const noexcept {
        return has_kept() || (has_states && !own_.dots.empty());
    }

    /// Returns the watermarks for one entry of a batch. The result is valid until the next call of any function.
    [[nodiscard]] join_marks for_batch(std::uint64_t type, std::string_view key, bool has_states);

    /// Must be called after an entry of a batch was joined into this object.
    void note_batch(std::size_t index);

    // --- The incoming transfer.

    /// `is_sender_behind` is true if the sender may lack this node's watermark.
    void begin_transfer(const crdt::replica_id& sender, const watermark& theirs, bool is_sender_behind);

    /// Like for_batch(), for an object of the transfer.
    [[nodiscard]] join_marks for_transfer(std::uint64_t type, std::string_view key);

    /// Must be called after that object was joined. `changed` is the result of the join.
    void note_transferred(std::uint64_t type, std::string_view key, std::optional<std::size_t> changed);

    /// True if this node lacks the watermark of the transfer.
    [[nodiscard]] bool lacks_theirs() const noexcept { return incoming_ != nullptr; }

    /// Must be called after the last object. The sweep spares the objects with these hashes, which ascend.
    void begin_sweep(std::vector<std::uint64_t> omitted) { sweep_ = {std::move(omitted)}; }

    /// Treats some more of the objects that were not sent as if they had arrived empty. Returns true if none is left.
    [[nodiscard]] bool sweep_some();

    /// If the transfer `is_complete`, its batches must count as joined by now.
    void end_transfer(bool is_complete);

    // --- Kept watermarks.

    [[nodiscard]] bool has_kept() const noexcept { return !kept_.empty(); }

    /// True if this node still knows which objects an interrupted transfer from this process has brought.
    [[nodiscard]] bool can_resume(const crdt::replica_id& sender) const noexcept;

    /// Makes the objects for which `keeps` returns true keep a watermark whose batches this node has given up.
    void keep(const watermark& mark, const std::function<bool(const stored_object&)>& keeps);

    /// Drops the kept watermarks whose batches have arrived.
    void drop_covered();

    /// Drops all of them. Preconditions: no transfer is active, and each changed object was published or is covered.
    void drop_kept();

    // --- Objects that leave the node.

    /// False if find_tombstones() returns null for all objects.
    [[nodiscard]] bool exceeds(const batch_vector& known) const noexcept;

    /// Returns the object's tombstones under those of its watermarks that `known` does not cover; null if there are none.
    [[nodiscard]] std::unique_ptr<unpacked_object> find_tombstones(const stored_object& object,
                                                                   const batch_vector& known) const;

    /// Adds an object to the pending changes, with all its watermarks as tombstones.
    void publish(std::size_t index);

private:
    struct kept_mark {
        [[nodiscard]] bool has(std::size_t index) const noexcept {
            return index < joined.size() && joined[index];
        }

        [[nodiscard]] bool applies_to(std::size_t index) const noexcept {
            return has(index) && (index >= published.size() || !published[index]);
        }

        watermark mark;
        crdt::replica_id sender;
        /// The objects that were joined under the watermark, and those that have its tombstones in their state by now.
        std::vector<bool> joined = {};
        std::vector<bool> published = {};
    };

    struct sweep_progress {
        std::vector<std::uint64_t> omitted;
        std::size_t next = 0;
    };

    [[nodiscard]] const stored_object* find(std::uint64_t type, std::string_view key) const;
    /// Returns the watermarks under which a join must create no dots. Leaves out `skipped`, which may be null.
    [[nodiscard]] std::span<const crdt::dot_vector* const>
    collect_own(std::uint64_t type, std::string_view key, bool includes_own, const kept_mark* skipped);
    void sweep(std::size_t index);
    void drop_if(const std::function<bool(const kept_mark&)>& is_unneeded);
    /// Tells `history_` which batches a peer needs for repairs.
    void update_history();

    object_store& objects_;
    const tracked_vector& joined_;
    change_history& history_;
    change_callback changed_;
    /// This node has joined all its batches.
    watermark own_;
    std::list<kept_mark> kept_;
    /// The watermark of the incoming transfer in `kept_`; null unless this node lacks it.
    kept_mark* incoming_ = nullptr;
    bool is_sender_behind_ = false;
    std::optional<sweep_progress> sweep_;
    /// The memory of collect_own()'s result.
    std::vector<const crdt::dot_vector*> collected_;
};

} // namespace phoenix::replication
