// Parts of a delta or an object that is too large for one frame, and the messages that carry these parts.
//
//   const std::uint64_t most = part_bytes_max(key.size(), bounds);
//   for (std::uint64_t at = 0; at < all.size(); at += most) {
//       const auto piece = all.subspan(at, std::min(most, all.size() - at));
//       send(encode(batch_part{head, {type, key, at, all.size(), piece}}, bounds));
//   }
//
// Parts must be sent in order. No other batch may come between the parts of a batch. Likewise, no other object of the
// same transfer may come between the parts of an object.
#pragma once

#include <phoenix/codec/detail/batch.hpp>
#include <phoenix/codec/detail/message.hpp>

#include <cstddef>
#include <cstdint>
#include <span>

namespace phoenix::codec {

struct object_part {
    std::uint64_t type = 0;
    std::span<const std::byte> key = {};
    /// Offset of `bytes` in the whole delta or object.
    std::uint64_t offset = 0;
    /// Size of the whole delta or object.
    std::uint64_t total = 0;
    /// Not empty.
    std::span<const std::byte> bytes = {};
};

/// A part of a large delta; a view into the payload. A batch that is sent in parts contains only this delta.
struct batch_part {
    static constexpr frame_kind kind = frame_kind::batch_part;

    batch_head head = {};
    object_part part = {};

    [[nodiscard]] static batch_part read(std::span<const std::byte> payload, const limits& bounds);
};

/// A part of an object in a state transfer; a view into the payload.
struct transfer_part {
    static constexpr frame_kind kind = frame_kind::transfer_part;

    std::uint64_t transfer = 0;
    object_part part = {};
    /// Position among the `transfer_objects` and `transfer_part` frames of the transfer, from 0.
    std::uint64_t sequence = 0;
    /// If the object is sent in slices (crdt/slice.hpp), `part` belongs to the slice with this number, from 0.
    std::uint64_t slice = 0;
    bool has_more_slices = false;

    [[nodiscard]] static transfer_part read(std::span<const std::byte> payload, const limits& bounds);
};

/// Returns the size of the largest part that fits into a frame beside a key of `key_bytes` bytes; 0 if none fits.
[[nodiscard]] std::size_t part_bytes_max(std::size_t key_bytes, const limits& bounds) noexcept;

[[nodiscard]] frame encode(const batch_part& message, const limits& bounds = {});
[[nodiscard]] frame encode(const transfer_part& message, const limits& bounds = {});

} // namespace phoenix::codec
