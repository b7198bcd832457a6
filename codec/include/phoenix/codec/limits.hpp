// The limits that a reader imposes on frames and messages.
//
//   limits mine;
//   mine.frame_bytes_max = 256 * 1024;
//   mine.validate();
//   frame_reader reader(mine);
//
// Encoding checks the limits too, so a peer with the same limits accepts every encoded frame. All members of a cluster
// must have equal limits, and clients adopt them (docs/internals/replication.md, "Large values").
#pragma once

#include <phoenix/config.hpp>

#include <cstdint>

namespace phoenix::codec {

/// The size of the largest delta or state that can be sent in parts. Concurrent writes add up in an object, so no
/// setting limits its size.
inline constexpr std::uint64_t parts_total_max = std::uint64_t{1} << 40;

struct limits {
    /// Bytes of a frame's payload; 1 KiB to 256 MiB.
    std::uint32_t frame_bytes_max = 1024 * 1024;
    /// Entries in a batch or transfer frame; 1 to 16'777'216.
    std::uint32_t entries_max = 65'536;
    /// Bytes of a key; 1 to 16 MiB.
    std::uint32_t key_bytes_max = 64 * 1024;
    /// Bytes of a value or element that a write puts into an object, and of an atomic batch; 1 KiB to 1 TiB.
    std::uint64_t object_bytes_max = std::uint64_t{1} << 30;
    /// Entries of all version vectors in a frame; 1 to 1'048'576.
    std::uint32_t vector_entries_max = 16'384;
    /// Nodes in a `members` frame; 1 to 65'536.
    std::uint32_t peers_max = 4096;
    /// Types in each list of a `welcome` or `members` frame; 1 to 65'536.
    std::uint32_t types_max = 4096;
    /// Bytes of the name of a cluster or type; 1 to 65'536.
    std::uint32_t name_bytes_max = 255;
    /// Bytes of other text; 1 to 65'536.
    std::uint32_t text_bytes_max = 1024;

    /// Throws std::system_error (errc::invalid_options) if a field is outside its range. what() names the field.
    void validate() const;

    friend bool operator==(const limits&, const limits&) = default;
};

} // namespace phoenix::codec
