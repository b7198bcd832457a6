// The delta of a batch in a large_batch, together with the other contents of the batch's frames.
//
//   large_delta made(head, type, key, std::move(delta), part_bytes);
//   for (large_delta::cursor at; at.offset < made.delta().size();) {
//       const codec::frame next = made.next_frame(at);  // empty if the memory is damaged
//   }
//
// The delta shares its large strings with the store, so making a batch takes little time and memory. The frames are the
// same on each reading, and on each node that forwards the batch.
//
// Encoding a frame late would give a valid checksum to bytes that were damaged in memory meanwhile. So the delta has a
// checksum of its own, which next_frame() verifies before it returns the last frame. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/batch.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/crdt/detail/byte_rope.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

class large_delta {
public:
    /// The position of one reading.
    struct cursor {
        std::size_t offset = 0;
        /// The checksum of the first `offset` bytes of the delta, as they were encoded.
        std::uint32_t checksum = 0;
        std::vector<std::byte> scratch;
    };

    /// Each frame but the last carries `part_bytes` bytes of `delta`, which must not be empty.
    large_delta(const codec::batch_head& head, std::uint64_t type, std::string_view key,
                crdt::byte_rope delta, std::size_t part_bytes);

    [[nodiscard]] std::uint64_t type() const noexcept { return type_; }

    [[nodiscard]] const std::string& key() const noexcept { return key_; }

    [[nodiscard]] const crdt::byte_rope& delta() const noexcept { return delta_; }

    [[nodiscard]] std::size_t part_bytes() const noexcept { return part_bytes_; }

    /// The total size of the frames.
    [[nodiscard]] std::size_t bytes() const noexcept { return bytes_; }

    /// Extends the checksum over `bytes` more bytes of the delta. Returns true once it covers the whole delta.
    bool extend_checksum(std::size_t bytes) noexcept;

    /// Sets the checksum, if the caller has computed the CRC-32C of the whole delta.
    void set_checksum(std::uint32_t of_delta) noexcept;

    /// Returns the frame that begins at `at`, and advances `at`. Returns an empty frame if the memory is found to be
    /// damaged. Precondition: `at.offset < delta().size()`.
    [[nodiscard]] codec::frame next_frame(cursor& at);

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
    std::uint32_t head_checksum_;
    /// The checksum of the first `checked_` bytes of the delta.
    std::uint32_t checksum_ = 0;
    std::size_t checked_ = 0;
};

} // namespace phoenix::replication
