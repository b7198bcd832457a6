#include "message_builder.hpp"

#include "checks.hpp"

#include <string>
#include <utility>

namespace phoenix::codec::detail {

message_builder::message_builder(frame_kind kind, const limits& bounds, std::size_t bytes)
    : message_builder(to_string(kind), bounds, bytes) {
    kind_ = kind;
    lane_ = lane_of(kind);
}

message_builder::message_builder(std::string_view table, const limits& bounds, std::size_t bytes)
    : table_(table), bytes_max_(bounds.frame_bytes_max),
      capacity_(frame_bytes(table_bytes + bytes) - frame_header::size),
      words_(std::make_shared_for_overwrite<std::uint64_t[]>(frame_bytes(capacity_) / sizeof(std::uint64_t))),
      out_{reinterpret_cast<std::byte*>(words_.get()) + frame_bytes(capacity_)} {}

std::byte* message_builder::add_vector(std::size_t count, std::size_t bytes, std::size_t alignment) noexcept {
    PHOENIX_ASSERT(bytes + vector_bytes_max <= capacity_ - out_.used,
                   "a column fits into the memory of its message", bytes, out_.used, capacity_);
    backward_writer out = out_;
    out.align(alignment, bytes);
    out.used += bytes;
    std::byte* const elements = out.front();
    out_.used = out.push(static_cast<flatbuffers::uoffset_t>(count));
    return elements;
}

flatbuffers::Offset<flatbuffers::String> message_builder::text(std::string_view value) noexcept {
    if (value.empty()) {
        return 0;
    }
    std::byte* const characters = add_vector(value.size(), value.size() + 1, sizeof(flatbuffers::uoffset_t));
    std::memcpy(characters, value.data(), value.size());
    characters[value.size()] = std::byte{0};
    return last_offset();
}

void message_builder::add_root(std::size_t fields_end, std::span<const std::size_t> positions) noexcept {
    using flatbuffers::voffset_t;
    while (!positions.empty() && positions.back() == 0) {
        positions = positions.first(positions.size() - 1);
    }
    // The vtable lies directly before the table, so its size is also the table's offset to it.
    const auto vtable_bytes = static_cast<voffset_t>((2 + positions.size()) * sizeof(voffset_t));
    backward_writer out{out_.end, fields_end};
    const std::size_t table = out.push_aligned(flatbuffers::soffset_t{vtable_bytes});
    for (auto each = positions.rbegin(); each != positions.rend(); ++each) {
        out.push(static_cast<voffset_t>(*each != 0 ? table - *each : 0));
    }
    out.push(static_cast<voffset_t>(table - out_.used));
    out.push(vtable_bytes);

    // The message is padded to a multiple of 8 bytes, so that its beginning is aligned like its end.
    constexpr std::size_t identifier_bytes = 4;
    out.align(sizeof(std::uint64_t),
              sizeof(flatbuffers::uoffset_t) + (identifier_ != nullptr ? identifier_bytes : 0));
    if (identifier_ != nullptr) {
        out.used += identifier_bytes;
        std::memcpy(out.front(), identifier_, identifier_bytes);
    }
    out_.used = out.push_reference(table);
}

std::uint32_t message_builder::checked_length() const {
    if (out_.used > bytes_max_) {
        refuse_limit(std::string(table_) + " in bytes", bytes_max_, out_.used);
    }
    return static_cast<std::uint32_t>(out_.used);
}

frame message_builder::seal() {
    const std::uint32_t length = checked_length();
    std::uint64_t* const header = words_.get() + (capacity_ - length) / sizeof(std::uint64_t);
    return frame::seal({std::move(words_), header}, kind_, lane_, length);
}

} // namespace phoenix::codec::detail
