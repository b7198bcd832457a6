#include <phoenix/codec/detail/frame_reader.hpp>

#include <phoenix/codec/crc32c.hpp>
#include <phoenix/codec/detail/compressor.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <utility>

namespace phoenix::codec {

namespace {

/// Larger buffers are released after each frame. Bulk data usually comes in frames of 128 KiB. Growing a new buffer for
/// each of them would take more time than receiving it.
constexpr std::size_t kept_bytes_max = frame_bytes(128 * 1024);
constexpr std::size_t initial_bytes = 256;

[[nodiscard]] bool is_aligned(const std::byte* at) noexcept {
    return reinterpret_cast<std::uintptr_t>(at) % 8 == 0;
}

template <class Number>
[[nodiscard]] std::string found(Number value) {
    return fmt::format(", found {}", static_cast<std::uint64_t>(value));
}

} // namespace

frame_reader::frame_reader(const limits& bounds) : frame_bytes_max_(bounds.frame_bytes_max) {
    bounds.validate();
}

void frame_reader::set_limits(const limits& bounds) {
    bounds.validate();
    frame_bytes_max_ = bounds.frame_bytes_max;
}

std::optional<received_frame> frame_reader::next(std::span<const std::byte>& data) {
    if (lost_) {
        throw_error(errc::stream_lost, fmt::format("byte {} of the stream", position_));
    }
    if (delivered_) {
        release_frame();
    }
    if (data.empty()) {
        return std::nullopt;
    }
    if (held_ == 0 && data.size() >= frame_header::size && is_aligned(data.data())) {
        const frame_header header = checked_header(data.data());
        const std::size_t whole = frame_bytes(header.length);
        if (data.size() >= whole) {
            const received_frame received = verified(data.data(), header);
            data = data.subspan(whole);
            return received;
        }
    }
    if (held_ < frame_header::size) {
        gather(data, frame_header::size);
        if (held_ < frame_header::size) {
            return std::nullopt;
        }
        header_ = checked_header(buffer());
    }
    const std::size_t whole = frame_bytes(header_.length);
    gather(data, whole);
    if (held_ < whole) {
        return std::nullopt;
    }
    delivered_ = true;
    return verified(buffer(), header_);
}

frame_header frame_reader::checked_header(const std::byte* from) {
    const frame_header header = frame_header::read(from);
    if (is_optional(header.kind)) {
        if (header.lane > lane::bulk) [[unlikely]] {
            refuse(errc::malformed_frame, 5, "lane 0 or 1" + found(header.lane));
        }
    } else if (to_string(header.kind).empty()) [[unlikely]] {
        refuse(errc::malformed_frame, 4,
               "a known kind of frame, or an optional one (128 to 255)" + found(header.kind));
    } else if (!detail::may_use(header.kind, header.lane)) [[unlikely]] {
        refuse(errc::malformed_frame, 5,
               fmt::format("lane {} for {}{}", static_cast<int>(lane_of(header.kind)), to_string(header.kind),
                           found(header.lane)));
    }
    if (header.flags != 0) [[unlikely]] {
        refuse(errc::malformed_frame, 7, "no flags" + found(header.flags));
    }
    if (header.length > frame_bytes_max_) [[unlikely]] {
        refuse(errc::limit_exceeded, 8,
               fmt::format("at most {} bytes of payload{}", frame_bytes_max_, found(header.length)));
    }
    if (header.kind == frame_kind::packed) {
        check_packed(header);
        return header;
    }
    if (header.compression != compression::none) [[unlikely]] {
        refuse(errc::unsupported_compression, 6,
               "compression 0 (none) for any kind but packed" + found(header.compression));
    }
    if (header.raw_length != header.length) [[unlikely]] {
        refuse(errc::malformed_frame, 12,
               fmt::format("raw_length to equal length ({}){}", header.length, found(header.raw_length)));
    }
    return header;
}

void frame_reader::check_packed(const frame_header& header) {
    if (!is_supported(header.compression)) [[unlikely]] {
        refuse(errc::unsupported_compression, 6,
               "a compression that this build supports" + found(header.compression));
    }
    if (header.raw_length == 0 || header.raw_length % 8 != 0) [[unlikely]] {
        refuse(errc::malformed_frame, 12,
               "raw_length to be a positive multiple of 8" + found(header.raw_length));
    }
    const std::uint64_t possible = std::uint64_t{header.length} * ratio_max(header.compression);
    if (const std::uint64_t most = std::min<std::uint64_t>(compressed_block_max, possible);
        header.raw_length > most) [[unlikely]] {
        refuse(errc::limit_exceeded, 12,
               fmt::format("raw_length of at most {} for {} bytes of {}{}", most, header.length,
                           to_string(header.compression), found(header.raw_length)));
    }
}

received_frame frame_reader::verified(const std::byte* data, const frame_header& header) {
    const std::size_t end = frame_header::size + header.length;
    const std::size_t whole = frame_bytes(header.length);
    const std::uint32_t crc =
        verifies_checksums_ ? crc32c({data + sizeof header.crc, end - sizeof header.crc}) : header.crc;
    if (crc != header.crc) [[unlikely]] {
        refuse(errc::bad_checksum, 0,
               fmt::format("checksum {} of a frame of kind {} with {} bytes of payload{}", header.crc,
                           static_cast<int>(header.kind), header.length, found(crc)));
    }
    for (std::size_t at = end; at < whole; ++at) {
        if (data[at] != std::byte{0}) [[unlikely]] {
            refuse(errc::malformed_frame, at, "padding of zero bytes" + found(data[at]));
        }
    }
    position_ += whole;
    return {data, header};
}

void frame_reader::gather(std::span<const std::byte>& data, std::size_t until) {
    const std::size_t taken = std::min(until - held_, data.size());
    if (taken > 0) {
        reserve(held_ + taken, until);
        PHOENIX_ASSERT(held_ + taken <= capacity_, "the buffer has room for the bytes that arrive", held_,
                       taken, capacity_);
        std::memcpy(buffer() + held_, data.data(), taken);
        held_ += taken;
        data = data.subspan(taken);
    }
}

/// Makes room for at least `wanted` bytes. The capacity doubles, but only up to `most`, the size of the header or frame
/// being read.
void frame_reader::reserve(std::size_t wanted, std::size_t most) {
    if (wanted <= capacity_) {
        return;
    }
    const std::size_t capacity = std::max(std::min(std::max(wanted, 2 * capacity_), most), initial_bytes);
    const std::size_t words = (capacity + 7) / 8;
    auto grown = std::make_unique_for_overwrite<std::uint64_t[]>(words);
    if (held_ > 0) {
        std::memcpy(grown.get(), words_.get(), held_);
    }
    words_ = std::move(grown);
    capacity_ = words * 8;
}

void frame_reader::release_frame() {
    delivered_ = false;
    held_ = 0;
    if (capacity_ > kept_bytes_max) {
        shrink();
    }
}

void frame_reader::shrink() noexcept {
    if (held_ == 0 && capacity_ > initial_bytes) {
        words_.reset();
        capacity_ = 0;
    }
}

void frame_reader::refuse(errc code, std::size_t at, const std::string& expected) {
    lost_ = true;
    throw_error(code, fmt::format("byte {} of the stream: expected {}", position_ + at, expected));
}

} // namespace phoenix::codec
