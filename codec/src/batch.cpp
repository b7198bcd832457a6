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
    return fixed_bytes + bytes_a_run * types_.size() + bytes_an_entry * size() + keys_.size + deltas_.size;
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

void entries_writer::string_column::append(std::span<const std::byte> added) {
    if (size + added.size() > room.size()) [[unlikely]] {
        room.resize(std::max(size + added.size(), 2 * room.size()));
    }
    ends.push_back(static_cast<std::uint32_t>(size + added.size()));
    std::copy(added.begin(), added.end(), room.data() + size);
    size += added.size();
}

void entries_writer::string_column::clear() noexcept {
    ends.clear();
    size = 0;
}

[[gnu::flatten]] void entries_writer::add(std::uint64_t type, std::span<const std::byte> key,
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
        const auto previous = columns().keys.subspan(size() == 1 ? 0 : keys_.ends[size() - 2]);
        PHOENIX_ASSERT(compare(previous, key) < 0,
                       "entries of a type must be added in ascending order of key, each key once", type,
                       size(), text(previous), text(key));
    }
    ++type_ends_.back();
    keys_.append(key);
    deltas_.append(delta);
}

void entries_writer::clear() noexcept {
    types_.clear();
    type_ends_.clear();
    keys_.clear();
    deltas_.clear();
}

entry_columns entries_writer::columns() const noexcept {
    return {types_,       type_ends_,
            keys_.ends,   std::span(keys_.room).first(keys_.size),
            deltas_.ends, std::span(deltas_.room).first(deltas_.size)};
}

// Flattened, as is batch_view::read(): g++ would otherwise make several calls for each field.
[[gnu::flatten]] frame entries_writer::finish(const batch_head& head, std::span<const vector_entry> restored,
                                              std::span<const vector_entry> blocks) {
    check_head("batch", head);
    message_builder out(frame_kind::batch, bounds_,
                        bytes() - fixed_bytes + restored.size_bytes() + blocks.size_bytes());
    const auto dots = out.rows<wire::VectorEntry>(restored);
    const auto awaited = out.rows<wire::VectorEntry>(blocks);
    const written_columns all(out, columns());
    frame made = out.finish<wire::CreateBatch>(
        head.origin.node, head.origin.incarnation, head.first, head.last, head.latest.wall_us,
        head.latest.logical, all.types, all.type_ends, all.key_ends, all.keys, all.delta_ends, all.deltas,
        head.group_last, head.last_dot, head.has_states, dots, awaited);
    clear();
    return made;
}

frame entries_writer::finish(std::uint64_t transfer, std::uint64_t sequence) {
    message_builder out(frame_kind::transfer_objects, bounds_, bytes() - fixed_bytes);
    const written_columns all(out, columns());
    frame made = out.finish<wire::CreateTransferObjects>(transfer, sequence, all.types, all.type_ends,
                                                         all.key_ends, all.keys, all.delta_ends, all.deltas);
    clear();
    return made;
}

entry entries_view::operator[](std::size_t index) const noexcept {
    PHOENIX_ASSERT(index < size(), "an index must be below the number of entries", index, size());
    const auto run = std::ranges::upper_bound(columns_.type_ends, index);
    return at(index, static_cast<std::size_t>(run - columns_.type_ends.begin()));
}

[[gnu::flatten]] batch_view batch_view::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::Batch>(kind, payload, bounds);
    batch_view view;
    view.head_ = read_head(flat);
    check_head("batch", view.head_);
    if (flat.restored() != nullptr) [[unlikely]] {
        view.restored_ = rows<vector_entry>("batch.restored", flat.restored());
        require_at_most("batch.restored", bounds.vector_entries_max, view.restored_.size());
        require_version_vector("batch.restored", view.restored_);
    }
    if (flat.blocks() != nullptr) [[unlikely]] {
        view.blocks_ = rows<vector_entry>("batch.blocks", flat.blocks());
        require_at_most("batch.blocks", bounds.vector_entries_max, view.blocks_.size());
        require_version_vector("batch.blocks", view.blocks_);
    }
    view.entries_ = entries_view(read_entries(flat, bounds));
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
