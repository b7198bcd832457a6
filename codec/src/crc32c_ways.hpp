// The two implementations of CRC-32C, separate so that tests can compare them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

namespace phoenix::codec::detail {

/// Returns true if the processor has an instruction for CRC-32C and this build supports it.
[[nodiscard]] bool has_crc32c_instruction() noexcept;

/// Precondition: has_crc32c_instruction().
[[nodiscard]] std::uint32_t crc32c_by_instruction(std::span<const std::byte> data,
                                                  std::uint32_t before) noexcept;

[[nodiscard]] std::uint32_t crc32c_by_tables(std::span<const std::byte> data, std::uint32_t before) noexcept;

} // namespace phoenix::codec::detail
