// The compression of a link: its setting, and statistics of the frames that this node has compressed.
#pragma once

#include <phoenix/net/time.hpp>

#include <cstdint>
#include <optional>
#include <string_view>

namespace phoenix::codec {
enum class compression : std::uint8_t; // codec/frame.hpp
}

namespace phoenix::replication {

/// `zlib` and the values after it select a fixed method. If the peer does not support it, frames are not packed.
/// All values but `none` also use the short forms of small batches and reports (codec/detail/frame_shortener.hpp).
enum class link_compression : std::uint8_t {
    automatic, ///< whichever method delivers data fastest, often no compression (compression_choice.hpp)
    none,      ///< every payload, in both directions, is a plain FlatBuffer
    zlib,
    lz4,
    snappy,
    zstd,
};

/// Returns the choice with this name: "auto", "none" or the name of a method. Returns nothing for other names.
[[nodiscard]] std::optional<link_compression> link_compression_of(std::string_view name) noexcept;

/// Statistics of the frames that a session has packed. A short form counts with its own size in `raw_bytes`.
struct compression_figures {
    /// The current method; at first `none`.
    codec::compression method{};
    std::uint64_t raw_bytes = 0;
    std::uint64_t compressed_bytes = 0;
    /// The time spent on compression.
    net::nanoseconds time{0};
};

} // namespace phoenix::replication
