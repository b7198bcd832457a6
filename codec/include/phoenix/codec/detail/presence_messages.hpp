// The messages of presence: the heartbeats of owners, and the requests and replies that copy their entries.
//
//   const rpc_body asked = encode(presence_fetch{.version = 7});
//   const auto page = decode<presence_page>(answer.body, bounds);
#pragma once

#include <phoenix/codec/detail/generated/presence.hpp>

#include <cstddef>
#include <cstdint>

namespace phoenix::codec {

/// A node takes part in presence only if it accepts frames of this size.
inline constexpr std::uint32_t presence_frame_bytes_min = 8192;
/// Maximum size of an entry's room and value together.
inline constexpr std::size_t presence_entry_bytes_max = 4096;
/// An upper bound for the bytes of a presence_page, apart from its changes.
inline constexpr std::size_t presence_overhead_bytes = 192;

} // namespace phoenix::codec
