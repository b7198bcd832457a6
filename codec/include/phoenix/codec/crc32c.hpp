// CRC-32C (Castagnoli), the checksum of frames.
//
//   const std::uint32_t whole = crc32c(bytes);
//   const std::uint32_t same = crc32c(bytes.subspan(10), crc32c(bytes.first(10)));
//
// The parameters are those of RFC 3720, appendix B.4. The code uses the CPU's CRC instruction on x86-64 and
// aarch64, or lookup tables if it has none. The instruction takes up to three cycles, but a new one can start in each
// cycle. Data of 768 bytes or more is therefore processed in three parts at once, whose checksums are combined as in
// M. Adler, crc32c.c (2013).
#pragma once

#include <phoenix/config.hpp>

#include <cstddef>
#include <cstdint>
#include <span>

namespace phoenix::codec {

/// Returns the checksum of `data`. If other data precedes it, pass the checksum of that data as `before`.
[[nodiscard]] std::uint32_t crc32c(std::span<const std::byte> data, std::uint32_t before = 0) noexcept;

} // namespace phoenix::codec
