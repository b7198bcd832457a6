// Snapshots: files with the state of all objects of a shard.
//
//   co_await write_snapshot(path, head, content, objects, marks, limits, algorithm, until_durable);
//
//   const std::optional<snapshot_head> head = co_await read_snapshot_head(path);
//   if (head) {
//       const snapshot_content found = co_await read_snapshot(path, *head, objects, formats);
//   }
//
// A snapshot is a state transfer in a file: a head of 4 KiB, followed by the frames of a transfer
// (codec/schema/delta.fbs). Each frame is compressed as one item of block_file.hpp.
//
// Objects can change while the snapshot is written, so it may contain changes made after its start. These changes are
// also in the journal. The head is written last, once these changes are durable in the journal. So a snapshot with a
// head is complete, and never contains a change whose batch could be lost.
//
// The vectors and the watermark are those of the start, so the node must drop no tombstones meanwhile. Any other watermark
// that applies to an object is saved as tombstones in it. The `transfer_begin` is repeated after the objects, so that a
// salvage finds the watermark even if the first block is damaged. Only that copy has all `blocks` (block_record.hpp).
#pragma once

#include <phoenix/codec/detail/frame_reader.hpp>
#include <phoenix/codec/detail/generated/membership.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/crdt/detail/buffer_builder.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

#include "base/batch_vector.hpp"
#include "cluster/format_catalog.hpp"
#include "shard/transfer/transfer_vectors.hpp"
#include "storage/block_file.hpp"

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication {

struct snapshot_content {
    /// `has` names the batches that the snapshot's objects contain completely.
    transfer_vectors vectors;
    /// The node's latest timestamp when the snapshot was begun.
    crdt::timestamp latest;
    std::vector<codec::member> members;
    /// read_snapshot() also passes them to the catalog.
    std::vector<codec::data_format> formats;
    /// A result of closing_ledger::save(), or empty.
    std::vector<std::byte> closings;
    /// A version vector that covers every change in the objects. It exceeds `vectors.has` if the objects changed while the
    /// snapshot was being written, or if they contain changes from batches that were not joined
    /// (uncovered_objects.hpp).
    batch_vector covered;
    /// False if a part of the snapshot cannot be read. The objects before that part were still joined.
    bool is_complete = false;
};

/// Called after all objects were written. Waits until every change in them is durable in the journal. Returns
/// snapshot_content::covered.
using snapshot_gate = std::function<net::task<batch_vector>()>;

/// Replaces the file with a snapshot. `content` describes the node at the time of the call; its fields `covered` and
/// `is_complete` are ignored. Returns the head with its sizes set. Yields to other tasks often. Throws
/// std::system_error, in which case the file's previous content may be lost. `blocks` is block_record::last(), which
/// may rise meanwhile; null if there are no blocks.
[[nodiscard]] net::task<snapshot_head>
write_snapshot(std::string path, snapshot_head head, snapshot_content content, const object_store& objects,
               const watermarks& marks, codec::limits limits, codec::compression algorithm,
               snapshot_gate until_durable, const batch_vector* blocks = nullptr);

/// Size of a snapshot's head. The blocks follow it.
inline constexpr std::size_t snapshot_head_bytes = 4096;

/// Returns the head of the latest snapshot in a node's directory; nothing if there is none.
[[nodiscard]] net::task<std::optional<snapshot_head>> find_snapshot(std::string directory);

/// Returns nothing if the file does not exist, or contains no complete snapshot. Throws errc::unsupported_format.
[[nodiscard]] net::task<std::optional<snapshot_head>> read_snapshot_head(std::string path);

/// Writes the head again, and syncs it. Call this after a restart, since the previous process may have ended before the
/// head was durable.
[[nodiscard]] net::task<> renew_snapshot_head(std::string path, snapshot_head head);

using frame_visitor = std::function<void(const codec::received_frame&)>;

/// Calls visit(frame) for each frame of a snapshot. Returns false if any of them is damaged, or if `visit` refuses one.
/// Yields to other tasks often. Throws errc::unsupported_format if this build lacks the compression algorithm.
[[nodiscard]] net::task<bool> visit_frames(std::string path, snapshot_head head, frame_visitor visit,
                                           on_damage reaction);

/// Joins the objects of a snapshot into a store. Throws errc::unknown_type if the store does not know a type.
/// First restores `formats`, which may throw errc::schema_mismatch.
/// The memory of large objects comes from `buffers`, if that is not null.
[[nodiscard]] net::task<snapshot_content> read_snapshot(std::string path, snapshot_head head,
                                                        object_store& objects, format_catalog& formats,
                                                        crdt::buffer_allocator* buffers = nullptr);

} // namespace phoenix::replication
