#include <phoenix/codec/detail/batch.hpp>

#include <phoenix/config.hpp>

#include "batch_head.hpp"
#include "flat.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>

#include <delta_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

/// Maximum size of a payload without the contents of its columns.
constexpr std::size_t fixed_bytes = 224;
constexpr std::size_t bytes_a_run = sizeof(std::uint64_t) + sizeof(std::uint32_t);
constexpr std::size_t bytes_an_entry = 2 * sizeof(std::uint32_t);

[[nodiscard]] std::strong_ordering compare(std::span<const std::byte> a,
                                           std::span<const std::byte> b) noexcept {
    const std::size_t both = std::min(a.size(), b.size());
    const int order = both == 0 ? 0 : std::memcmp(a.data(), b.data(), both);
    return order != 0 ? order <=> 0 : a.size() <=> b.size();
}

void check_runs(const entry_columns& columns) {
    const std::size_t count = columns.key_ends.size();
    require_rows("entries.type_ends", columns.types.size(), columns.type_ends.size());
    require_ascending("entries.types", columns.types);
    for (std::size_t run = 0; run < columns.type_ends.size(); ++run) {
        const std::size_t from = run == 0 ? 0 : columns.type_ends[run - 1];
        if (columns.type_ends[run] <= from) [[unlikely]] {
            refuse("entries.type_ends", fmt::format("an end position above {}", from),
                   columns.type_ends[run]);
        }
    }
    const std::size_t last = columns.type_ends.empty() ? 0 : columns.type_ends.back();
    if (last != count) [[unlikely]] {
        refuse("entries.type_ends",
               fmt::format("the last end position to be {} (the number of entries)", count), last);
    }
}

/// Checks the sizes of the keys, and their order within each type. Precondition: the end positions were checked.
void check_keys(const entry_columns& columns, const limits& bounds) {
    std::size_t index = 0;
    std::size_t from = 0;
    for (const std::uint32_t run_end : columns.type_ends) {
        for (const std::size_t run_begin = index; index < run_end; ++index) {
            const auto key = columns.keys.subspan(from, columns.key_ends[index] - from);
            require_at_most("entries.keys in bytes", bounds.key_bytes_max, key.size());
            if (index > run_begin) {
                const std::size_t before = index == 1 ? 0 : columns.key_ends[index - 2];
                if (compare(columns.keys.subspan(before, from - before), key) >= 0) [[unlikely]] {
                    refuse(fmt::format("entries.keys[{}]", index),
                           "keys of a type in ascending order, each once",
                           "one that does not sort after the previous one");
                }
            }
            from = columns.key_ends[index];
        }
    }
}

template <class Table>
[[nodiscard]] entry_columns entry_columns_of(const Table& flat) {
    return {column("entries.types", flat.types()),           column("entries.type_ends", flat.type_ends()),
            column("entries.key_ends", flat.key_ends()),     bytes(flat.keys()),
            column("entries.delta_ends", flat.delta_ends()), bytes(flat.deltas())};
}

template <class Table>
[[nodiscard]] entry_columns read_entries(const Table& flat, const limits& bounds) {
    const entry_columns columns = entry_columns_of(flat);
    const std::size_t count = columns.key_ends.size();
    require_at_most("entries.key_ends", bounds.entries_max, count);
    require_rows("entries.delta_ends", count, columns.delta_ends.size());
    check_runs(columns);
    require_ends("entries.key_ends", columns.key_ends, columns.keys.size());
    require_ends("entries.delta_ends", columns.delta_ends, columns.deltas.size());
    check_keys(columns, bounds);
    return columns;
}

[[nodiscard]] std::size_t bytes_of(const entry_columns& columns) noexcept {
    return bytes_a_run * columns.types.size() + bytes_an_entry * columns.key_ends.size() +
           columns.keys.size() + columns.deltas.size();
}

/// The positions of the columns in a message that is being built. The order of the members determines the layout.
struct written_columns {
    written_columns(message_builder& out, const entry_columns& from)
        : deltas(out.column(from.deltas)), keys(out.column(from.keys)),
          delta_ends(out.column(from.delta_ends)), key_ends(out.column(from.key_ends)),
          type_ends(out.column(from.type_ends)), types(out.column(from.types)) {}

    template <class Number>
    using position = flatbuffers::Offset<flatbuffers::Vector<Number>>;

    position<std::uint8_t> deltas;
    position<std::uint8_t> keys;
    position<std::uint32_t> delta_ends;
    position<std::uint32_t> key_ends;
    position<std::uint32_t> type_ends;
    position<std::uint64_t> types;
};

} // namespace

entries_writer::entries_writer(const limits& bounds) : bounds_(bounds) {
    bounds.validate();
}

std::size_t entries_writer::bytes() const noexcept {
    return fixed_bytes + bytes_a_run * types_.size() + bytes_an_entry * key_ends_.size() + keys_.size() +
           deltas_.size();
}

bool entries_writer::fits(std::size_t key_bytes, std::size_t delta_bytes) const noexcept {
    return key_bytes <= bounds_.key_bytes_max && has_room(1, key_bytes, delta_bytes);
}

bool entries_writer::has_room(std::size_t entries, std::size_t key_bytes,
                              std::size_t delta_bytes) const noexcept {
    // Each value is compared with a limit first, so that the sum below cannot overflow.
    return entries <= bounds_.entries_max - size() && key_bytes <= bounds_.frame_bytes_max &&
           delta_bytes <= bounds_.frame_bytes_max &&
           bytes() + entries * (bytes_a_run + bytes_an_entry) + key_bytes + delta_bytes <=
               bounds_.frame_bytes_max;
}

void entries_writer::add(std::uint64_t type, std::span<const std::byte> key,
                         std::span<const std::byte> delta) {
    PHOENIX_ASSERT(fits(key.size(), delta.size()),
                   "an entry must fit: call fits() first, and finish the frame if it returns false",
                   key.size(), delta.size(), size(), bytes());
    if (types_.empty() || types_.back() != type) {
        PHOENIX_ASSERT(types_.empty() || types_.back() < type,
                       "entries must be added in ascending order of type", types_.back(), type);
        types_.push_back(type);
        type_ends_.push_back(static_cast<std::uint32_t>(size()));
    } else {
        const std::size_t before = size() == 1 ? 0 : key_ends_[size() - 2];
        PHOENIX_ASSERT(compare(std::span(keys_).subspan(before), key) < 0,
                       "entries of a type must be added in ascending order of key, each key once", type,
                       size(), text(std::span(keys_).subspan(before)), text(key));
    }
    ++type_ends_.back();
    keys_.insert(keys_.end(), key.begin(), key.end());
    key_ends_.push_back(static_cast<std::uint32_t>(keys_.size()));
    deltas_.insert(deltas_.end(), delta.begin(), delta.end());
    delta_ends_.push_back(static_cast<std::uint32_t>(deltas_.size()));
    PHOENIX_ASSERT(bytes() <= bounds_.frame_bytes_max, "a frame stays within its size limit", bytes(),
                   bounds_.frame_bytes_max);
    PHOENIX_ASSERT(type_ends_.size() == types_.size() && type_ends_.back() == size(),
                   "the runs of entries with the same type cover all entries", types_.size(),
                   type_ends_.size(), type_ends_.back(), size());
}

void entries_writer::clear() noexcept {
    types_.clear();
    type_ends_.clear();
    key_ends_.clear();
    keys_.clear();
    delta_ends_.clear();
    deltas_.clear();
}

entries_view entries_writer::entries() const noexcept {
    return entries_view({types_, type_ends_, key_ends_, keys_, delta_ends_, deltas_});
}

frame entries_writer::finish(const batch_head& head) {
    frame made = encode_batch(head, entries().columns_, bounds_);
    clear();
    return made;
}

frame entries_writer::finish(std::uint64_t transfer, std::uint64_t sequence) {
    message_builder out(frame_kind::transfer_objects, bounds_, bytes() - fixed_bytes);
    const written_columns all(out, entries().columns_);
    frame made = out.finish<wire::CreateTransferObjects>(transfer, sequence, all.types, all.type_ends,
                                                         all.key_ends, all.keys, all.delta_ends, all.deltas);
    clear();
    return made;
}

frame detail::encode_batch(const batch_head& head, const entry_columns& columns, const limits& bounds) {
    check_head("batch", head);
    message_builder out(frame_kind::batch, bounds, bytes_of(columns));
    const written_columns all(out, columns);
    return out.finish<wire::CreateBatch>(head.origin.node, head.origin.incarnation, head.first, head.last,
                                         head.latest.wall_us, head.latest.logical, all.types, all.type_ends,
                                         all.key_ends, all.keys, all.delta_ends, all.deltas, head.group_last);
}

entry entries_view::operator[](std::size_t index) const noexcept {
    PHOENIX_ASSERT(index < size(), "an index must be below the number of entries", index, size());
    const auto run = std::ranges::upper_bound(columns_.type_ends, index);
    return at(index, static_cast<std::size_t>(run - columns_.type_ends.begin()));
}

batch_view batch_view::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::Batch>(kind, payload, bounds);
    batch_view view;
    view.head_ = read_head(flat);
    check_head("batch", view.head_);
    view.entries_ = entries_view(read_entries(flat, bounds));
    return view;
}

batch_view batch_view::read_trusted(std::span<const std::byte> payload) {
    const auto& flat = *flatbuffers::GetRoot<wire::Batch>(payload.data());
    batch_view view;
    view.head_ = read_head(flat);
    view.entries_ = entries_view(entry_columns_of(flat));
    return view;
}

transfer_objects_view transfer_objects_view::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::TransferObjects>(kind, payload, bounds);
    transfer_objects_view view;
    view.transfer_ = flat.transfer();
    view.sequence_ = flat.sequence();
    view.entries_ = entries_view(read_entries(flat, bounds));
    return view;
}

} // namespace phoenix::codec
