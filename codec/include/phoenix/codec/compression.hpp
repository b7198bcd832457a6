// The compression algorithms, for links (frame_compression.hpp) and for states (state_compression.hpp).
#pragma once

#include <cstdint>

namespace phoenix::codec {

/// Every build has `zlib`. The later algorithms are optional: see is_supported() in compressor.hpp.
enum class compression : std::uint8_t { none = 0, zlib = 1, lz4 = 2, snappy = 3, zstd = 4 };

} // namespace phoenix::codec
