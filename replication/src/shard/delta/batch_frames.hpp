// Reads the frames of a batch, or of an atomic batch, and joins their changes into the store.
//
//   batch_joiner joiner(objects, limits, buffers, was_unchecked);
//   joiner.join(frame);                             // for each frame
//
// After an exception, the changes joined so far are kept, and changed() lists the store indexes of their objects.
#pragma once

#include <phoenix/codec/detail/batch.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/crdt/detail/buffer_builder.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/detail/store/object_table.hpp>

#include "shard/delta/batch_log.hpp"
#include "shard/delta/large_batch.hpp"
#include "shard/delta/part_assembly.hpp"
#include "shard/delta/watermarks.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

/// Returns the head of the batch or atomic batch that begins with `first`, which is a `batch` or `batch_part` frame.
/// For an atomic batch, `last` is the number of its last batch. Throws std::system_error if the frame is invalid.
[[nodiscard]] codec::batch_head head_of(const codec::frame& first, const codec::limits& limits);

/// Returns true if a peer with these limits accepts the frames of a batch.
[[nodiscard]] bool are_within(std::span<const codec::frame> frames, const codec::limits& limits);

/// Returns true if the frames have `bytes` bytes in total, and their checksums are correct.
[[nodiscard]] bool are_intact(std::span<const codec::frame> frames, std::size_t bytes) noexcept;

/// Prefetches the objects of entries during a loop over these entries.
class entry_prefetcher {
public:
    /// Both arguments must outlive the prefetcher.
    entry_prefetcher(const object_store& objects, const codec::entries_view& entries) noexcept;

    /// Must be called before each entry is handled.
    void advance() noexcept {
        if (is_needed_) {
            load_ahead();
        }
    }

private:
    void load_ahead() noexcept;
    void announce_next() noexcept;

    const type_registry& types_;
    object_prefetcher objects_;
    codec::entries_view::iterator next_;
    codec::entries_view::iterator end_;
    bool is_needed_;
};

/// Joins one batch, atomic or not. Its functions throw std::system_error, with the type and key of an invalid entry.
class batch_joiner {
public:
    /// Returns true if the batch was accepted earlier, here or by its sender, without knowledge of this type. It is too
    /// late to refuse such a batch, so its invalid entries of the type are dropped.
    using type_test = std::function<bool(std::uint64_t)>;

    /// The first three arguments must outlive the joiner.
    batch_joiner(object_store& objects, const codec::limits& limits, crdt::buffer_allocator& buffers,
                 type_test was_unchecked) noexcept
        : objects_(objects), limits_(limits), buffers_(buffers), was_unchecked_(std::move(was_unchecked)) {}

    /// Keeps the batch from creating dots that the node has forgotten. `marks` must outlive the joiner.
    void apply(watermarks& marks, const codec::batch_head& head) noexcept {
        marks_ = marks.affects_batch(head.has_states) ? &marks : nullptr;
        has_states_ = head.has_states;
    }

    void join(const codec::batch_view& batch);
    /// Joins a `batch` or a `batch_part`. An object that spans several frames is joined after its last part.
    void join(const codec::frame& frame);
    void join(const large_delta& large);
    void join(const part_assembly& complete);
    void join(const logged_batch& batch);

    /// Returns the indices of the objects that have changed.
    [[nodiscard]] std::vector<std::size_t> changed() const { return {changed_.begin(), changed_.end()}; }

    [[nodiscard]] std::size_t changes() const noexcept { return changed_.size(); }

    /// See codec::batch_view::restored().
    [[nodiscard]] const crdt::dot_vector& restored() const noexcept { return restored_; }

    /// Describes the last entry that was dropped; empty if none. A batch with such an entry must not be passed on.
    [[nodiscard]] const std::string& dropped() const noexcept { return dropped_; }

private:
    template <class Delta>
    void join_entry(std::uint64_t type, std::string_view key, const Delta& delta);

    object_store& objects_;
    const codec::limits& limits_;
    crdt::buffer_allocator& buffers_;
    type_test was_unchecked_;
    /// Null if no watermark can affect the batch.
    watermarks* marks_ = nullptr;
    bool has_states_ = false;
    crdt::dot_vector restored_;
    std::optional<part_assembly> parts_;
    crdt::detail::short_vector<std::size_t, 8> changed_;
    std::string dropped_;
};

} // namespace phoenix::replication
