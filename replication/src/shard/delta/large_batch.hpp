// A batch, or an atomic batch, that contains large deltas. Their frames are encoded one by one, when they are
// needed.
//
//   const auto batch = std::make_shared<large_batch>(std::move(pieces));
//   for (large_batch::reader frames(batch); !frames.is_done();) {
//       const codec::frame next = frames.next();        // a few in each turn of the event loop
//   }
//
// A batch that belongs to no atomic batch has a single piece. Not thread-safe.
#pragma once

#include <phoenix/codec/frame.hpp>
#include <phoenix/crdt/detail/short_vector.hpp>

#include "shard/delta/large_delta.hpp"

#include <cstddef>
#include <memory>
#include <span>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::replication {

/// The frames of a batch. Most batches have one, which needs no allocation here.
using batch_frames = crdt::detail::short_vector<codec::frame, 1>;

/// A frame that is encoded already, or a delta that stands for several frames.
using batch_piece = std::variant<codec::frame, large_delta>;

class large_batch {
public:
    class reader;

    /// `pieces` are in the order in which they are sent.
    explicit large_batch(std::vector<batch_piece> pieces);

    [[nodiscard]] std::span<const batch_piece> pieces() const noexcept { return pieces_; }

    /// The total size of the frames.
    [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

    /// Extends the checksum of one delta over `bytes` more bytes. Returns true once all deltas are covered.
    bool extend_checksums(std::size_t bytes) noexcept;

    /// True if a reader has found that a piece no longer matches its checksum.
    [[nodiscard]] bool is_damaged() const noexcept { return is_damaged_; }

    /// True if all pieces that are encoded already match their checksums.
    [[nodiscard]] bool are_frames_intact() const noexcept;

private:
    /// True if the piece is a delta, or a frame that matches its checksum.
    [[nodiscard]] bool is_intact(std::size_t piece) const noexcept;

    std::vector<batch_piece> pieces_;
    /// The size of the frames of each piece.
    std::vector<std::size_t> piece_bytes_;
    std::size_t bytes_ = 0;
    std::size_t part_bytes_ = 0;
    /// The number of leading pieces whose checksums are complete.
    std::size_t checked_ = 0;
    bool is_damaged_ = false;
};

/// Returns the frames of a batch in order, and keeps the batch alive.
class large_batch::reader {
public:
    explicit reader(std::shared_ptr<large_batch> batch) noexcept : batch_(std::move(batch)) {}

    [[nodiscard]] bool is_done() const noexcept { return piece_ == batch_->pieces_.size(); }

    /// Returns the next frame, or an empty one if the batch is damaged. Precondition: not is_done().
    [[nodiscard]] codec::frame next();

    /// The largest number of bytes of a delta in one frame.
    [[nodiscard]] std::size_t part_bytes() const noexcept { return batch_->part_bytes_; }

private:
    std::shared_ptr<large_batch> batch_;
    std::size_t piece_ = 0;
    /// The position within that piece, if it is a delta.
    large_delta::cursor within_;
};

/// Makes a large batch of `pieces` if one of them is a delta. Otherwise, moves them to `frames` and returns null.
[[nodiscard]] std::shared_ptr<large_batch> to_large_batch(std::vector<batch_piece> pieces,
                                                          batch_frames& frames);

} // namespace phoenix::replication
