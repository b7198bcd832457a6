#include <phoenix/codec/detail/frame_compression.hpp>

#include <phoenix/codec/error.hpp>
#include <phoenix/config.hpp>

#include "flat.hpp"

#include <array>
#include <cstring>
#include <numeric>
#include <optional>
#include <utility>

#include <delta_generated.h>

namespace phoenix::codec {

namespace {

/// The location of a column of 32-bit numbers: its byte offset in the payload, and the number of its elements.
struct column_location {
    std::size_t offset = 0;
    std::size_t count = 0;

    friend bool operator==(const column_location&, const column_location&) = default;
};

/// The locations of the columns `key_ends` and `delta_ends`.
using end_columns = std::array<column_location, 2>;

template <class Table>
[[nodiscard]] std::optional<end_columns> find_ends(frame_kind kind, std::span<const std::byte> payload) {
    // The size of the payload was checked when the frame was built or received.
    const limits bounds{.frame_bytes_max = static_cast<std::uint32_t>(payload.size())};
    if (!detail::make_verifier(to_string(kind), payload, bounds).VerifyBuffer<Table>(nullptr)) {
        return std::nullopt;
    }
    const auto locate = [&](const flatbuffers::Vector<std::uint32_t>* column) -> column_location {
        if (column == nullptr) {
            return {};
        }
        const auto* const first = reinterpret_cast<const std::byte*>(column->Data());
        return {static_cast<std::size_t>(first - payload.data()), column->size()};
    };
    const Table& flat = *flatbuffers::GetRoot<Table>(payload.data());
    return end_columns{locate(flat.key_ends()), locate(flat.delta_ends())};
}

[[nodiscard]] std::optional<end_columns> find_ends(const received_frame& of) {
    const bool is_batch = of.kind() == frame_kind::batch || of.kind() == frame_kind::packed_batch;
    return is_batch ? find_ends<wire::Batch>(of.kind(), of.payload())
                    : find_ends<wire::TransferObjects>(of.kind(), of.payload());
}

/// Copies a frame, gives the copy the new `kind`, and calls `change(column)` for each of `columns` in the copy.
template <class Change>
[[nodiscard]] frame changed(const received_frame& original, frame_kind kind, const end_columns& columns,
                            const Change& change) {
    const std::span<const std::byte> payload = original.payload();
    auto words = std::make_shared_for_overwrite<std::uint64_t[]>(frame_bytes(payload.size()) / 8);
    std::byte* const copy = reinterpret_cast<std::byte*>(words.get()) + frame_header::size;
    std::memcpy(copy, payload.data(), payload.size());
    for (const column_location& each : columns) {
        change(std::span(reinterpret_cast<std::uint32_t*>(copy + each.offset), each.count));
    }
    return frame::seal(std::move(words), kind, lane::bulk, original.header().length);
}

/// Turns end positions into lengths. End positions allow random access, but they never repeat, so they do not compress.
/// Returns a `packed_batch` for a `batch`, or `packed_objects` for `transfer_objects`. Returns an empty frame if
/// with_ends() could not restore the original.
[[nodiscard]] frame with_lengths(const frame& original) {
    const std::optional<end_columns> columns = find_ends(original);
    // Verify the original's checksum: the converted frame gets a new one, which would hide any damage.
    if (!columns || !original.has_correct_checksum()) {
        return {};
    }
    const bool is_batch = original.kind() == frame_kind::batch;
    frame converted = changed(original, is_batch ? frame_kind::packed_batch : frame_kind::packed_objects,
                              *columns, [](std::span<std::uint32_t> column) {
                                  std::adjacent_difference(column.begin(), column.end(), column.begin());
                              });
    // Another writer may have laid out a forwarded batch so that a column overlaps the offsets that locate the columns.
    // Converting the column then destroys these offsets.
    return find_ends(converted) == columns ? converted : frame();
}

/// The reverse of with_lengths(). Throws errc::malformed_message if the payload is not a valid FlatBuffer.
[[nodiscard]] frame with_ends(const received_frame& converted) {
    std::optional<end_columns> columns = find_ends(converted);
    if (!columns) {
        detail::refuse_buffer(to_string(converted.kind()), converted.payload().size());
    }
    // The columns may overlap each other, so their changes are undone in reverse order.
    std::swap(columns->front(), columns->back());
    const bool is_batch = converted.kind() == frame_kind::packed_batch;
    return changed(converted, is_batch ? frame_kind::batch : frame_kind::transfer_objects, *columns,
                   [](std::span<std::uint32_t> column) {
                       std::partial_sum(column.begin(), column.end(), column.begin());
                   });
}

} // namespace

frame compressible(frame original) {
    // Smaller frames have too few entries to gain anything.
    constexpr std::size_t bytes_min = 512;
    const bool has_ends =
        original.kind() == frame_kind::batch || original.kind() == frame_kind::transfer_objects;
    if (!has_ends || original.payload().size() < bytes_min) {
        return original;
    }
    frame converted = with_lengths(original);
    return converted.empty() ? std::move(original) : std::move(converted);
}

frame pack(compressor& with, compression method, std::span<const std::byte> raw) {
    PHOENIX_ASSERT(!raw.empty() && raw.size() % 8 == 0 && raw.size() <= compressed_block_max,
                   "a packed frame contains 8 bytes to 64 KiB", raw.size());
    const std::size_t room = compressed_bytes_max(raw.size());
    auto words = std::make_shared_for_overwrite<std::uint64_t[]>(frame_bytes(room) / 8);
    const std::size_t size =
        with.compress(raw, {reinterpret_cast<std::byte*>(words.get()) + frame_header::size, room});
    return frame::seal_packed(std::move(words), method, static_cast<std::uint32_t>(size),
                              static_cast<std::uint32_t>(raw.size()));
}

void frame_decompressor::unpack(const received_frame& packed) {
    PHOENIX_ASSERT(unpacked_.empty(), "all frames are taken before the next are unpacked", unpacked_.size());
    const frame_header& header = packed.header();
    if (header.compression != method_) {
        // The peer has begun a new stream with an empty window.
        from_ = make_decompressor(header.compression, window_bytes_);
        method_ = header.compression;
    }
    unpacked_ = from_->decompress(packed.payload(), header.raw_length);
}

std::optional<received_frame> frame_decompressor::next() {
    restored_ = {};
    if (unpacked_.empty()) {
        return std::nullopt;
    }
    const std::optional<received_frame> received = reader_.next(unpacked_);
    if (!received) {
        return std::nullopt;
    }
    if (received->kind() == frame_kind::packed) {
        throw_error(errc::bad_compression, "expected no packed frame inside of a packed frame");
    }
    if (received->kind() == frame_kind::packed_batch || received->kind() == frame_kind::packed_objects) {
        restored_ = with_ends(*received);
        return restored_;
    }
    return received;
}

} // namespace phoenix::codec
