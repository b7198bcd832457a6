// Encodes the frames of one state transfer. At the start of a transfer, the sender records its own version vector. Each
// object is then sent in its current state, which contains all changes that the vector covers, and possibly later ones.
// Writes never wait for the transfer: their changes are sent in batches. A peer that has completed an earlier
// transfer from this process gets only the objects that have changed since then. A large collection is sent
// as a series of slices (crdt/slice.hpp), which the receiver joins after the last one. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/batch.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/net/background.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

#include "shard/delta/corruption_check.hpp"
#include "shard/delta/readable_types.hpp"
#include "shard/delta/watermarks.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

/// Progress of a peer in an interrupted transfer: it has the objects before `index` (an index in the store),
/// with all changes up to change number `until`. The next transfer resumes there.
struct transfer_mark {
    std::size_t index = 0;
    std::uint64_t until = 0;
    /// The types of which the peer's version cannot hold all data (codec::transfer_end::left_out).
    std::set<std::uint64_t> left_out = {};
    /// The corrupt objects (codec::transfer_end::omitted).
    std::set<std::uint64_t> omitted = {};
};

class transfer_source {
public:
    /// Sends the objects that changed after change number `since`. The peer already has the objects at indices
    /// below `reached.index`, so those objects are sent only if they changed after `reached.until`. Each object is
    /// encoded in the version of its type that `readable` chooses.
    transfer_source(std::uint64_t id, const object_store& objects, std::uint64_t since,
                    const transfer_mark& reached = {}, readable_types readable = {});

    /// Adds the tombstones to each object for which a watermark stands, unless the receiver has the watermark's batches,
    /// or is told of it. `known` has such batches, and adds to those of earlier calls. `marks` must outlive the source.
    void carry(const watermarks& marks, const batch_vector& known) {
        marks_ = &marks;
        known_.merge(known);
    }

    /// Makes the final frame name the corrupt objects. If there are more than `count_max`, it withdraws the transfer.
    void name_omitted(std::size_t count_max) noexcept { omitted_max_ = count_max; }

    [[nodiscard]] bool is_withdrawn() const noexcept { return is_over_ && omitted_.size() > omitted_max_; }

    [[nodiscard]] std::uint64_t id() const noexcept { return id_; }

    [[nodiscard]] std::size_t in_flight() const noexcept { return in_flight_; }

    /// The number of objects that were sent completely or in part.
    [[nodiscard]] std::uint64_t objects() const noexcept { return objects_ - further_slices_; }

    /// The total size of the sent frames that carry objects.
    [[nodiscard]] std::uint64_t bytes() const noexcept { return bytes_; }

    /// Returns the next frame: whole objects, a part of a large object, or the final `transfer_end`. Must not be called
    /// after the final frame. The final frame lists each type of which the peer has an older version that cannot hold
    /// the whole state. Corrupt objects are left out: the peer gets them in a later repair.
    /// If `time` is given, each whole object is counted in it, and the frame ends early when it runs out. The caller
    /// counts the frame's bytes.
    [[nodiscard]] codec::frame next(const object_store& objects, const codec::limits& limits,
                                    const corruption_check& corruption = {},
                                    net::background_slice* time = nullptr);

    /// False if the next frame is the final one.
    [[nodiscard]] bool has_objects(const object_store& objects) { return large_key_ || find_next(objects); }

    /// Begins the *second pass*, over the objects that have changed since the transfer began.
    /// Preconditions: has_objects() is false, and so is is_repeating().
    void repeat_changed(const object_store& objects);

    [[nodiscard]] bool is_repeating() const noexcept { return repeated_until_.has_value(); }

    /// True if the next frame begins a further slice, which is enough work for a turn of its own.
    [[nodiscard]] bool is_between_slices() const noexcept { return sliced_ && !large_key_; }

    /// Returns the progress that the peer has acknowledged, in this transfer or in the interrupted transfer before it.
    [[nodiscard]] transfer_mark reached() const;

    [[nodiscard]] bool is_over() const noexcept { return is_over_; }

    /// Records that the peer has processed the first `messages` frames of this transfer.
    /// Returns true if any of them was not acknowledged before. Frames that the peer holds back add nothing to
    /// reached().
    bool acked(std::uint64_t messages, bool is_held = false);

private:
    /// An object of the next frame, and the position of its encoded state.
    struct picked {
        std::uint64_t type;
        std::string_view key;
        std::size_t begin;
        std::size_t end;
    };

    /// The object at `index_`, while it is sent in slices.
    struct sliced_object {
        const object_type* type;
        std::string key;
        crdt::slice_cursor cursor{crdt::slice_purpose::transfer};
        bool is_checked = false;
        std::uint64_t slices = 0;
    };

    /// Appends the state of an object or slice to `states`, with the tombstones of `whole` if that is not null.
    void write(const stored_object& part, const stored_object* whole, crdt::byte_writer& states);
    /// Returns true if the object must be left out.
    [[nodiscard]] bool omit_if_corrupt(const stored_object& object, const corruption_check& corruption);
    [[nodiscard]] codec::frame finish(const codec::limits& limits);
    /// Passes the next slice to begin_parts(). Returns false if the object is corrupt.
    [[nodiscard]] bool begin_slice(const stored_object& object, const corruption_check& corruption);
    /// Keeps the state of an object that is too large for a frame. Its parts are sent after the current frame.
    void begin_parts(std::uint64_t type, const stored_object& object, crdt::byte_rope state);
    [[nodiscard]] codec::frame next_part(const codec::limits& limits);
    [[nodiscard]] codec::frame count(codec::frame made);
    [[nodiscard]] bool find_next(const object_store& objects);
    void check() const noexcept;

    std::uint64_t id_;
    std::uint64_t since_;
    readable_types readable_;
    const watermarks* marks_ = nullptr;
    batch_vector known_;
    /// The result of watermarks::exceeds() for the present frame.
    bool adds_tombstones_ = false;
    transfer_mark before_;
    /// The store's last change number and its number of indices, both as of the start of the transfer.
    std::uint64_t until_;
    std::size_t indices_;
    std::size_t index_ = 0;
    /// The store's last change number at the start of the second pass.
    std::optional<std::uint64_t> repeated_until_;
    /// The value of `index_` at the end of the first pass. The second pass adds nothing to reached().
    std::size_t first_end_ = 0;
    std::uint64_t messages_ = 0;
    /// Counts each slice, as codec::transfer_end does.
    std::uint64_t objects_ = 0;
    std::uint64_t further_slices_ = 0;
    std::uint64_t bytes_ = 0;
    /// The types that were left out (transfer_mark::left_out), in this transfer or in the interrupted one before it.
    std::set<std::uint64_t> left_out_;
    std::set<std::uint64_t> omitted_;
    std::size_t omitted_max_ = 0;
    bool is_over_ = false;

    /// The state of an object that is sent in parts, and the number of bytes that were sent.
    std::optional<std::string> large_key_;
    std::uint64_t large_type_ = 0;
    crdt::byte_rope large_bytes_;
    std::size_t large_sent_ = 0;
    std::size_t large_index_ = 0;
    std::uint64_t large_slice_ = 0;
    std::optional<sliced_object> sliced_;

    struct flight {
        std::size_t bytes;
        /// Once the frame has arrived, the receiver has all objects before this index.
        std::size_t index;
    };

    std::deque<flight> unacked_;
    std::uint64_t acked_ = 0;
    std::size_t acked_index_ = 0;
    std::size_t in_flight_ = 0;
};

} // namespace phoenix::replication
