#include <phoenix/codec/detail/lengths.hpp>

#include <phoenix/codec/detail/flat.hpp>

#include <array>
#include <cstring>
#include <numeric>
#include <optional>
#include <utility>

#include <delta_generated.h>

namespace phoenix::codec::detail {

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
    if (!make_verifier(kind, payload, bounds).VerifyBuffer<Table>(nullptr)) {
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

} // namespace

frame with_lengths(const frame& original) {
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

frame with_ends(const received_frame& converted) {
    std::optional<end_columns> columns = find_ends(converted);
    if (!columns) {
        refuse_buffer(converted.kind(), converted.payload().size());
    }
    // The columns may overlap each other, so their changes are undone in reverse order.
    std::swap(columns->front(), columns->back());
    const bool is_batch = converted.kind() == frame_kind::packed_batch;
    return changed(converted, is_batch ? frame_kind::batch : frame_kind::transfer_objects, *columns,
                   [](std::span<std::uint32_t> column) {
                       std::partial_sum(column.begin(), column.end(), column.begin());
                   });
}

} // namespace phoenix::codec::detail
