// The format of the records in a journal's segments.
//
//   append_record(buffer, {kind, 7, 5, 1}, pieces);
//   if (const auto next = read_record(segment, at)) { ... at += record_bytes(next->payload.size()); }
//
// A record has a header of 32 bytes, and a payload that is padded to a multiple of 8 bytes. Both have a checksum
// (CRC-32C). Numbers are little-endian:
//
//   payload checksum, payload length, kind, header checksum     4 bytes each
//   number                                                      8 bytes
//   generation of the segment, number minus durable             4 bytes each
//
// Segments are reused. Stale records from an earlier use have a different generation.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

namespace phoenix::replication {

/// The meaning of a record. Each user of a journal defines kinds of its own, from 1 on.
enum class record_kind : std::uint32_t {
    segment_begin = 0, ///< the first record of each segment (segment.hpp)
};

struct record_head {
    record_kind kind = {};
    std::uint64_t number = 0;
    /// All records up to this number were durable when this one was appended. If one of them cannot be read, the disk
    /// has damaged it. An unreadable record after this number may just be a torn write.
    std::uint64_t durable = 0;
    /// Increases with each new segment.
    std::uint32_t generation = 0;
};

/// A view of a record in its segment.
struct record : record_head {
    /// Aligned to 8 bytes if the segment is.
    std::span<const std::byte> payload;
};

inline constexpr std::size_t record_header_bytes = 32;

/// Returns the size of a record in a segment, including its header and padding.
[[nodiscard]] constexpr std::size_t record_bytes(std::size_t payload_bytes) noexcept {
    return record_header_bytes + ((payload_bytes + 7) & ~std::size_t{7});
}

/// Appends a record whose payload is the concatenation of `pieces`. Precondition: the payload is smaller than 4 GiB.
void append_record(std::vector<std::byte>& to, const record_head& head,
                   std::span<const std::span<const std::byte>> pieces);

inline void append_record(std::vector<std::byte>& to, const record_head& head,
                          std::span<const std::byte> payload) {
    append_record(to, head, std::span(&payload, 1));
}

/// Appends only the header of a record. `checksum` is the CRC-32C of the payload. The caller then appends the payload,
/// and pads the record with zeros up to record_bytes().
void append_record_header(std::vector<std::byte>& to, const record_head& head, std::size_t payload_bytes,
                          std::uint32_t checksum);

/// Returns the size of the whole record that begins with this header; nothing if the header is damaged.
[[nodiscard]] std::optional<std::size_t> record_size(std::span<const std::byte> header_bytes) noexcept;

/// Returns the record at the offset `at`, a multiple of 8. Returns nothing if there is no intact record.
[[nodiscard]] std::optional<record> read_record(std::span<const std::byte> segment, std::size_t at) noexcept;

} // namespace phoenix::replication
