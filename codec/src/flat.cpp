#include "flat.hpp"

#include <phoenix/codec/error.hpp>

#include <fmt/format.h>

#include <utility>

namespace phoenix::codec::detail {

namespace {

constexpr std::size_t header_words = frame_header::size / sizeof(std::uint64_t);

/// Room for the builder's scratch data, and for the largest message apart from its columns and texts.
constexpr std::size_t table_bytes = 448;

} // namespace

std::uint8_t* frame_memory::front() const noexcept {
    return reinterpret_cast<std::uint8_t*>(words_.get() + header_words);
}

std::uint8_t* frame_memory::allocate(std::size_t size) {
    // The builder fills its memory backwards, so the end of the memory must be aligned.
    PHOENIX_ASSERT(size % sizeof(std::uint64_t) == 0, "the builder allocates whole words", size);
    words_ = std::make_shared_for_overwrite<std::uint64_t[]>(header_words + size / sizeof(std::uint64_t));
    return front();
}

void frame_memory::deallocate(std::uint8_t* /*at*/, std::size_t /*size*/) {
    words_.reset();
}

std::uint8_t* frame_memory::reallocate_downward(std::uint8_t* old_at, std::size_t old_size,
                                                std::size_t new_size, std::size_t in_use_back,
                                                std::size_t in_use_front) {
    const auto old_words = std::move(words_);
    std::uint8_t* const new_at = allocate(new_size);
    memcpy_downward(old_at, old_size, new_at, new_size, in_use_back, in_use_front);
    return new_at;
}

std::shared_ptr<std::uint64_t[]> frame_memory::words_before(const std::uint8_t* payload) const {
    const auto distance = static_cast<std::size_t>(payload - front());
    PHOENIX_ASSERT(distance % sizeof(std::uint64_t) == 0, "a payload is aligned to 8 bytes", distance);
    return {words_, words_.get() + distance / sizeof(std::uint64_t)};
}

message_builder::message_builder(frame_kind kind, const limits& bounds, std::size_t bytes)
    : message_builder(to_string(kind), bounds, bytes) {
    kind_ = kind;
    lane_ = lane_of(kind);
}

message_builder::message_builder(std::string_view table, const limits& bounds, std::size_t bytes)
    : table_(table), bytes_max_(bounds.frame_bytes_max), builder_(table_bytes + bytes, &memory_) {
    // Makes Finish() pad the message to a multiple of 8 bytes, so that its beginning is aligned like its end.
    builder_.Align(sizeof(std::uint64_t));
}

std::uint32_t message_builder::checked_length() const {
    const auto length = static_cast<std::uint32_t>(builder_.GetSize());
    if (length > bytes_max_) {
        refuse_limit(std::string(table_) + " in bytes", bytes_max_, length);
    }
    return length;
}

frame message_builder::seal() {
    return frame::seal(memory_.words_before(builder_.GetBufferPointer()), kind_, lane_, checked_length());
}

flatbuffers::Verifier make_verifier(std::string_view table, std::span<const std::byte> payload,
                                    const limits& bounds) {
    // The verifier checks offsets, but not the address of the buffer. Reading a misaligned buffer is undefined.
    const auto misaligned_by = reinterpret_cast<std::uintptr_t>(payload.data()) % 8;
    PHOENIX_ASSERT(misaligned_by == 0, "a payload must be aligned to 8 bytes: copy it to aligned memory",
                   misaligned_by);
    require_at_most(table, bounds.frame_bytes_max, payload.size());
    flatbuffers::Verifier::Options options;
    options.max_depth = 1;
    options.max_tables = 1;
    return flatbuffers::Verifier(reinterpret_cast<const std::uint8_t*>(payload.data()), payload.size(),
                                 options);
}

void refuse_buffer(std::string_view table, std::size_t size) {
    refuse(table, "a valid FlatBuffer of this kind", fmt::format("{} bytes that do not form one", size));
}

void require_aligned(std::string_view where, const void* at, std::size_t alignment) {
    if (reinterpret_cast<std::uintptr_t>(at) % alignment != 0) [[unlikely]] {
        refuse(where, fmt::format("elements aligned to {} bytes", alignment), "misaligned ones");
    }
}

std::span<const std::byte> bytes(const flatbuffers::Vector<std::uint8_t>* values) noexcept {
    return values == nullptr ? std::span<const std::byte>()
                             : std::as_bytes(std::span(values->Data(), values->size()));
}

std::string_view text(const flatbuffers::String* value) noexcept {
    return value == nullptr ? std::string_view() : std::string_view(value->c_str(), value->size());
}

} // namespace phoenix::codec::detail
