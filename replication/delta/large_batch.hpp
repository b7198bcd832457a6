// A batch that consists of one large delta. Its frames are encoded one by one, when they are needed.
//
//   const auto batch = std::make_shared<large_batch>(head, type, key, std::move(delta), part_bytes);
//   for (large_batch::reader parts(batch); !parts.is_done();) {
//       const codec::frame next = parts.next();         // a few in each turn of the event loop
//   }
//
// The delta shares its large strings with the store, so making a batch takes little time and memory. The frames are the
// same on each reading, and on each node that forwards the batch.
//
// Encoding a frame late would give a valid checksum to bytes that were damaged in memory meanwhile. So the batch has a
// checksum of its own, which a reader verifies before it returns the last frame. Not thread-safe.
#pragma once

#include <phoenix/codec/batch.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/crdt/byte_rope.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

class large_batch {
public:
    class reader;

    /// Each frame but the last carries `part_bytes` bytes of `delta`, which must not be empty.
    large_batch(const codec::batch_head& head, std::uint64_t type, std::string_view key,
                crdt::byte_rope delta, std::size_t part_bytes);

    [[nodiscard]] std::uint64_t type() const noexcept { return type_; }

    [[nodiscard]] const std::string& key() const noexcept { return key_; }

    [[nodiscard]] const crdt::byte_rope& delta() const noexcept { return delta_; }

    /// The total size of the frames.
    [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

    /// The size of the largest payload of a frame.
    [[nodiscard]] std::size_t payload_bytes_max() const noexcept { return payload_bytes_max_; }

    /// Extends the checksum over `bytes` more bytes of the delta. Returns true once it covers the whole delta.
    bool extend_checksum(std::size_t bytes) noexcept;

    /// Sets the checksum, if the caller has computed the CRC-32C of the whole delta.
    void set_checksum(std::uint32_t of_delta) noexcept;

    /// True if a reader has found that the batch no longer matches its checksum.
    [[nodiscard]] bool is_damaged() const noexcept { return is_damaged_; }

private:
    [[nodiscard]] codec::frame encode(std::size_t offset, std::span<const std::byte> part) const;
    /// Adds `count` frames to bytes(). Each has the size of the frame that begins at `offset`.
    void count_frames(std::size_t offset, std::size_t count);
    /// Returns the checksum of everything in the frames except the delta.
    [[nodiscard]] std::uint32_t head_checksum() const noexcept;

    codec::batch_head head_;
    std::uint64_t type_;
    std::string key_;
    crdt::byte_rope delta_;
    std::size_t part_bytes_;
    std::size_t bytes_ = 0;
    std::size_t payload_bytes_max_ = 0;
    std::uint32_t head_checksum_;
    /// The checksum of the first `checked_` bytes of the delta.
    std::uint32_t checksum_ = 0;
    std::size_t checked_ = 0;
    bool is_damaged_ = false;
};

/// Encodes the frames of a batch in order, and keeps the batch alive.
class large_batch::reader {
public:
    explicit reader(std::shared_ptr<large_batch> batch) noexcept : batch_(std::move(batch)) {}

    [[nodiscard]] bool is_done() const noexcept { return offset_ == batch_->delta_.size(); }

    /// Returns the next frame, or an empty one if the batch is damaged. Precondition: not is_done().
    [[nodiscard]] codec::frame next();

    /// The number of bytes of the delta in each frame but the last.
    [[nodiscard]] std::size_t part_bytes() const noexcept { return batch_->part_bytes_; }

private:
    std::shared_ptr<large_batch> batch_;
    std::size_t offset_ = 0;
    /// The checksum of the first `offset_` bytes, as they were encoded.
    std::uint32_t checksum_ = 0;
    std::vector<std::byte> scratch_;
};

} // namespace phoenix::replication
