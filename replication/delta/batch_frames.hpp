// Reads the frames of a batch, or of a group of batches, and joins their changes into the store.
//
//   std::vector<std::size_t> changed;
//   join_frames(objects, frames, limits, buffers, changed);
//
// After an exception, the changes joined so far are kept, and `changed` lists the store indexes of their objects.
#pragma once

#include <phoenix/codec/batch.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/crdt/buffer_builder.hpp>
#include <phoenix/replication/delta/large_batch.hpp>
#include <phoenix/replication/store/object_prefetcher.hpp>
#include <phoenix/replication/store/object_store.hpp>

#include <cstddef>
#include <span>
#include <vector>

namespace phoenix::replication {

/// Returns the head of the batch or group that begins with `first`, which is a `batch` or `batch_part` frame. For a
/// group, `last` is the number of its last batch. Throws std::system_error if the frame is invalid.
[[nodiscard]] codec::batch_head head_of(const codec::frame& first, const codec::limits& limits);

/// Returns true if the frames have `bytes` bytes in total, and their checksums are correct.
[[nodiscard]] bool are_intact(std::span<const codec::frame> frames, std::size_t bytes) noexcept;

/// Prefetches the objects of entries during a loop over these entries.
class entry_prefetcher {
public:
    /// Both arguments must outlive the prefetcher.
    entry_prefetcher(const object_store& objects, const codec::entries_view& entries) noexcept;

    /// Must be called before each entry is handled.
    void advance() noexcept;

private:
    void announce_next() noexcept;

    const type_registry& types_;
    object_prefetcher objects_;
    codec::entries_view::iterator next_;
    codec::entries_view::iterator end_;
};

/// Joins the entries of one `batch` frame into `objects`. Appends the store indexes of the objects to `changed`.
void join_entries(object_store& objects, const codec::batch_view& batch, std::vector<std::size_t>& changed);

/// Joins all entries in these frames. An object that spans several frames is joined after its last part. Throws
/// std::system_error if a frame is invalid.
void join_frames(object_store& objects, std::span<const codec::frame> frames, const codec::limits& limits,
                 crdt::buffer_allocator& buffers, std::vector<std::size_t>& changed);

/// Like join_frames(), but some of the batches may be large deltas, whose large strings the objects then share.
void join_pieces(object_store& objects, std::span<const batch_piece> pieces, const codec::limits& limits,
                 crdt::buffer_allocator& buffers, std::vector<std::size_t>& changed);

} // namespace phoenix::replication
