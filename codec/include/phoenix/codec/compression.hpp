// The compression algorithms, and the compression of encoded states. A compressed state names its algorithm, and
// carries its length and a checksum.
//
//   const std::vector<std::byte> stored = compress_state(state, select_compression_algorithm(state));
//   const std::vector<std::byte> again = decompress_state(stored, 64 * 1024 * 1024);
//
// replication/state_compression.hpp has the same functions for CRDTs. No function yields, and zlib takes up to 30 ms
// for a megabyte. On an event loop, compress a large state in pieces, as snapshots do. All functions are thread-safe.
//
// The format, with little-endian numbers:
//
//   "PXS", the version 1      4 bytes
//   algorithm                 1 byte
//   length of the state       8 bytes
//   content                   for `none`, the state; else a 4-byte size and a block for each 64 KiB
//   CRC-32C of all the above  4 bytes
#pragma once

#include <phoenix/config.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace phoenix::codec {

/// Every build has `zlib`. The later algorithms are optional: see is_available().
enum class compression : std::uint8_t { none = 0, zlib = 1, lz4 = 2, snappy = 3, zstd = 4 };

/// The number of bytes by which compress_state() enlarges a state at most.
inline constexpr std::size_t state_overhead_bytes = 17;

enum class compression_goal : std::uint8_t {
    portability, ///< every build can read the result: zlib
    speed,       ///< the first of lz4, snappy, zstd and zlib that this build has
    size,        ///< zstd if this build has it, otherwise zlib
};

/// Returns true if this build can compress and decompress states with the algorithm. That includes `none`.
[[nodiscard]] bool is_available(compression algorithm) noexcept;

/// Returns false if the state has fewer than 1,000 bytes, or if a sample of its bytes looks random, as encrypted or
/// compressed data does. Takes a few microseconds.
[[nodiscard]] bool is_worth_compressing(std::span<const std::byte> state) noexcept;

/// Returns `none` unless the state is worth compressing, and otherwise the best available algorithm for the goal.
[[nodiscard]] compression
select_compression_algorithm(std::span<const std::byte> state,
                             compression_goal goal = compression_goal::portability) noexcept;

/// Returns the compressed state. Uses `none` instead of an algorithm that saves nothing. Throws
/// errc::unsupported_compression if the algorithm is not available.
[[nodiscard]] std::vector<std::byte> compress_state(std::span<const std::byte> state,
                                                    compression algorithm = compression::zlib);

/// Returns the original state. The input need not be trusted: memory is allocated only for bytes that were
/// decompressed. Throws errc::malformed_state for damaged input. For intact input, throws errc::limit_exceeded if the
/// state has more than `bytes_max` bytes, and errc::unsupported_compression if its algorithm is not available.
[[nodiscard]] std::vector<std::byte> decompress_state(std::span<const std::byte> compressed,
                                                      std::size_t bytes_max);

} // namespace phoenix::codec
