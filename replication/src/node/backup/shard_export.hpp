// Turns one copy of a shard into the items of a backup, a little at a time, and joins such items into another copy.
//
//   shard_export pass(copy, caller, now);
//   while (!pass.is_done() && pass.is_valid(copy, now)) { write(pass.next(copy, now)); }
//
//   import_chunk(objects, chunk);
//
// The objects are encoded in *chunks*. A chunk has several small objects, or one slice of a large object
// (crdt/slice.hpp). Each entry is a delta, so a chunk can be joined twice. The copy keeps changing during a pass, but
// collects no garbage: a later slice could otherwise lack the removal of data that an earlier one has.
//
// Objects that are read at different times can show a part of a node::batch(). So if one was made during a *round*,
// another round follows with the objects that have changed since. A small round is read in one turn, and so is
// the third repetition, since a backup must end. Not thread-safe.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/slice.hpp>
#include <phoenix/net/time.hpp>

#include "node/backup/backup_file.hpp"
#include "shard/shard.hpp"

#include <cstddef>
#include <optional>
#include <span>
#include <vector>

namespace phoenix::replication::detail {

class shard_export {
public:
    /// `caller` is the node that writes the backup. It has one pass at a time. The copy collects no garbage for
    /// `pause_max` after each item, even if the caller has died or has gone on with another copy.
    shard_export(shard& copy, node_id caller, net::monotonic_time now, net::nanoseconds pause_max);

    /// False if this is another copy, or if the caller has paused for so long that garbage
    /// collection has resumed. The items so far are then void.
    [[nodiscard]] bool is_valid(const shard& copy, net::monotonic_time now) const noexcept;

    /// Returns a `piece`, or finally the `shard_end`. Preconditions: is_valid(), and not is_done().
    [[nodiscard]] std::vector<std::byte> next(shard& copy, net::monotonic_time now);

    [[nodiscard]] bool is_done() const noexcept { return is_done_; }

private:
    /// Begins a further round if the last one may have a part of a batch. Throws errc::unavailable if the copy is torn.
    void repeat_if_torn(shard& copy);
    void fill_chunk(const object_store& objects);
    void add_slice(const object_store& objects, const stored_object& object);
    void count(const object_store& objects, const stored_object& object);

    crdt::replica_id copy_;
    node_id caller_;
    net::nanoseconds pause_max_;
    net::monotonic_time valid_until_;
    /// The index of the next object. Those from `end_` on were created after the pass began.
    std::size_t index_ = 0;
    std::size_t end_;
    /// The present round has the objects with a change after the first number. The second is the last one at its start.
    std::uint64_t changed_after_ = 0;
    std::uint64_t began_at_;
    int repetitions_ = 0;
    bool is_cut_ = false;
    /// Set while the object at `index_` is being sliced.
    std::optional<crdt::slice_cursor> slices_;
    crdt::byte_writer chunk_;
    /// The number of bytes of `chunk_` that next() has returned.
    std::size_t returned_ = 0;
    shard_summary summary_;
    bool is_done_ = false;
};

/// Joins a chunk, and adds it to the pending changes, so that the disk and the other copies get it. Throws
/// crdt::decode_error, and like object_store::edit(). Precondition: the store knows all types of the chunk.
void import_chunk(object_store& objects, std::span<const std::byte> chunk);

} // namespace phoenix::replication::detail
