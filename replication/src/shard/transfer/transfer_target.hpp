// Joins the objects of one state transfer. Each object is joined as soon as it is complete, and is kept even if the
// transfer is interrupted. This node adopts the sender's version vector only after the last object.
// The slices of a large collection are joined together after the last one, and are dropped if that never comes.
// Frames can also be held, and joined later in one step. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/batch.hpp>
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/status.hpp>

#include "base/batch_vector.hpp"
#include "shard/delta/part_assembly.hpp"
#include "shard/store/slice_assembly.hpp"
#include "shard/transfer/transfer_vectors.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

class transfer_target {
public:
    transfer_target(std::uint64_t id, link_id from, net::monotonic_time now) noexcept
        : progress(now), id_(id), from_(from), began_(now) {}

    [[nodiscard]] std::uint64_t id() const noexcept { return id_; }

    [[nodiscard]] link_id from() const noexcept { return from_; }

    /// Takes one page of the vectors, at the start or with a cut (outgoing_transfer.hpp).
    void begin(const codec::transfer_begin& message);

    [[nodiscard]] bool has_begun() const noexcept { return has_begun_; }

    void add_blocks(const batch_vector& batches) { vectors_.blocks.merge(batches); }

    /// Joins all objects under the watermarks that `marks` selects. It must outlive this object.
    void apply(watermarks& marks) noexcept { marks_ = &marks; }

    /// Joins the objects of a frame into `objects`. Appends the store index of each changed object to `changed`.
    /// Returns the number of frames taken so far. Throws errc::protocol_violation if a frame is missing.
    std::uint64_t take(const codec::transfer_objects_view& message, object_store& objects,
                       std::vector<std::size_t>& changed);

    /// Like the overload above, for one part of an object. The object is joined when its last part has arrived. For
    /// `buffers`, see part_assembly::take().
    std::uint64_t take(const codec::transfer_part& message, object_store& objects,
                       std::vector<std::size_t>& changed, crdt::buffer_allocator* buffers = nullptr);

    [[nodiscard]] bool is_atomic() const noexcept { return is_atomic_; }

    /// Keeps a frame, and returns the number of frames so far. Throws errc::limit_exceeded if held_bytes() would exceed
    /// `bytes_max`.
    std::uint64_t hold(codec::frame frame, std::size_t bytes_max);

    [[nodiscard]] std::size_t held_bytes() const noexcept { return held_bytes_; }

    /// Passes the held frames to take().
    void take_held(object_store& objects, const codec::limits& limits, std::vector<std::size_t>& changed);

    /// Returns has() if the transfer is complete. Throws errc::protocol_violation if frames or objects are missing.
    [[nodiscard]] const batch_vector& finish(const codec::transfer_end& message) const;

    /// The batches that the sender had at the start of the transfer, or at its cut, and that this node may lack.
    [[nodiscard]] const batch_vector& has() const noexcept { return vectors_.has; }

    [[nodiscard]] const transfer_vectors& vectors() const noexcept { return vectors_; }

    /// The latest timestamp that the sender knew at the start of the transfer.
    [[nodiscard]] const crdt::timestamp& latest() const noexcept { return latest_; }

    [[nodiscard]] transfer_status status(net::monotonic_time now) const noexcept {
        return {objects_ - further_slices_, bytes, objects_expected_, now - began_};
    }

    /// The arrival time of the last frame.
    net::monotonic_time progress;
    /// The total size of the received frames that carry objects.
    std::uint64_t bytes = 0;

private:
    void expect_begun() const;
    void expect_next(std::uint64_t sequence) const;
    /// Calls `join`, which returns the index of the object if it has changed. Errors name the type and the key.
    template <class Join>
    void take_state(const object_store& objects, std::uint64_t type, std::string_view key,
                    std::vector<std::size_t>& changed, Join join);
    /// Handles the object or slice whose last part is `last`. Returns the index of the object if it has changed.
    std::optional<std::size_t> join_parts(object_store& objects, const part_assembly& parts,
                                          const codec::transfer_part& last);
    /// Calls join(marks) for a whole object, and returns its result.
    template <class Join>
    std::optional<std::size_t> join_whole(std::uint64_t type, std::string_view key, Join join);
    void drop_slices(object_store& objects) noexcept;

    std::uint64_t id_;
    link_id from_;
    net::monotonic_time began_;
    bool has_begun_ = false;
    bool is_atomic_ = false;
    std::vector<codec::frame> held_;
    std::size_t held_bytes_ = 0;
    transfer_vectors vectors_;
    watermarks* marks_ = nullptr;
    crdt::timestamp latest_;
    part_assembly part_;
    std::uint64_t messages_ = 0;
    /// Counts each slice, as codec::transfer_end does.
    std::uint64_t objects_ = 0;
    std::uint64_t further_slices_ = 0;
    std::unique_ptr<slice_assembly> sliced_;
    std::uint64_t next_slice_ = 0;
    std::uint64_t objects_expected_ = 0;
};

} // namespace phoenix::replication
