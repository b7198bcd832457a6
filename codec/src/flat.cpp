#include "flat.hpp"

#include <phoenix/codec/error.hpp>

#include <fmt/format.h>

namespace phoenix::codec::detail {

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
