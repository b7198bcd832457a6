#include <phoenix/codec/frame.hpp>

#include <phoenix/codec/crc32c.hpp>
#include <phoenix/codec/detail/generated/catalog.hpp>

#include "checks.hpp"

#include <array>
#include <cstring>
#include <utility>

namespace phoenix::codec {

namespace {

constexpr auto traits_by_kind = [] {
    std::array<detail::kind_traits, 256> all;
    for (const detail::kind_traits& each : detail::known_kinds) {
        all[static_cast<std::size_t>(each.kind)] = each;
    }
    return all;
}();

/// Returns the checksum of the frame at `data`, whose payload has `length` bytes.
[[nodiscard]] std::uint32_t checksum_of(const std::byte* data, std::uint32_t length) noexcept {
    return crc32c(std::span(data, frame_header::size + length).subspan(sizeof(frame_header::crc)));
}

} // namespace

std::string_view to_string(frame_kind kind) noexcept {
    return traits_by_kind[static_cast<std::size_t>(kind)].name;
}

lane lane_of(frame_kind kind) noexcept {
    return traits_by_kind[static_cast<std::size_t>(kind)].on;
}

bool detail::may_use(frame_kind kind, lane on) noexcept {
    const kind_traits& traits = traits_by_kind[static_cast<std::size_t>(kind)];
    return on == traits.on || (on <= lane::bulk && (is_optional(kind) || traits.has_either_lane));
}

bool is_compressed(frame_kind kind) noexcept {
    return traits_by_kind[static_cast<std::size_t>(kind)].is_compressed;
}

std::string_view to_string(compression method) noexcept {
    switch (method) {
    case compression::none:
        return "none";
    case compression::zlib:
        return "zlib";
    case compression::lz4:
        return "lz4";
    case compression::snappy:
        return "snappy";
    case compression::zstd:
        return "zstd";
    }
    return {};
}

void frame_header::write(std::byte* to) const noexcept {
    const auto word = [](auto value) {
        return static_cast<std::uint64_t>(value);
    };
    const std::array<std::uint64_t, 2> words{word(crc) | word(kind) << 32 | word(lane) << 40 |
                                                 word(compression) << 48 | word(flags) << 56,
                                             word(length) | word(raw_length) << 32};
    std::memcpy(to, words.data(), size);
}

frame frame::of(frame_kind kind, codec::lane lane, std::span<const std::byte> payload, const limits& bounds) {
    detail::require_at_most("frame.payload in bytes", bounds.frame_bytes_max, payload.size());
    auto words = std::make_shared_for_overwrite<std::uint64_t[]>(frame_bytes(payload.size()) / 8);
    if (!payload.empty()) {
        std::memcpy(words.get() + 2, payload.data(), payload.size());
    }
    return seal(std::move(words), kind, lane, static_cast<std::uint32_t>(payload.size()));
}

frame frame::copy_of(std::span<const std::byte> whole) {
    PHOENIX_ASSERT(whole.size() >= frame_header::size &&
                       whole.size() == frame_bytes(frame_header::read(whole.data()).length),
                   "the bytes must be one whole frame: header, payload and padding", whole.size());
    auto words = std::make_shared_for_overwrite<std::uint64_t[]>(whole.size() / 8);
    std::memcpy(words.get(), whole.data(), whole.size());
    return frame(std::move(words));
}

frame frame::seal(std::shared_ptr<std::uint64_t[]> words, frame_kind kind, codec::lane lane,
                  std::uint32_t length) {
    PHOENIX_ASSERT(detail::may_use(kind, lane),
                   "a frame uses the lane assigned to its kind, unless the kind is optional", kind, lane);
    return finish(std::move(words), {.kind = kind, .lane = lane, .length = length, .raw_length = length});
}

frame frame::seal_packed(std::shared_ptr<std::uint64_t[]> words, compression method, std::uint32_t length,
                         std::uint32_t raw_length) {
    return finish(std::move(words), {.kind = frame_kind::packed,
                                     .lane = lane::bulk,
                                     .compression = method,
                                     .length = length,
                                     .raw_length = raw_length});
}

bool frame::has_correct_checksum() const noexcept {
    return checksum_of(data(), header().length) == header().crc;
}

frame frame::finish(std::shared_ptr<std::uint64_t[]> words, frame_header header) {
    auto* const data = reinterpret_cast<std::byte*>(words.get());
    const std::size_t end = frame_header::size + header.length;
    std::memset(data + end, 0, frame_bytes(header.length) - end);
    header.write(data);
    header.crc = checksum_of(data, header.length);
    header.write(data);
    return frame(std::move(words));
}

} // namespace phoenix::codec
