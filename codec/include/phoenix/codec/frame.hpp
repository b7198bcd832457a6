// A frame: a header and a payload, encoded once and sent to any number of peers.
//
//   const frame ping = encode(codec::ping{.token = 7});
//   for (peer& each : peers)
//       each.queue(ping);                // copies share the bytes
//
//   constexpr auto chat = frame_kind{192};                       // a kind of your own
//   peer.queue(frame::of(chat, lane::control, bytes, bounds));
//
// docs/reference/wire.md specifies the format. Frames are aligned to 8 bytes, so that payloads can be read in place.
#pragma once

#include <phoenix/codec/compression.hpp>
#include <phoenix/codec/detail/generated/frame_kind.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/config.hpp>

#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <span>
#include <string_view>

namespace phoenix::codec {

static_assert(std::endian::native == std::endian::little,
              "numbers in frames are read in place: expected a little-endian machine");

/// Kinds below 128 are required: a node refuses unknown ones. Kinds from 128 on are optional: a node skips unknown
/// ones. Applications may use 192 to 255 for their own protocols. The enumerators come from codec/schema, and
/// docs/reference/wire.md lists them.
enum class frame_kind : std::uint8_t; // NOLINT(readability-redundant-declaration)

inline constexpr frame_kind first_optional_kind{128};
inline constexpr frame_kind first_application_kind{192};

[[nodiscard]] constexpr bool is_optional(frame_kind kind) noexcept {
    return kind >= first_optional_kind;
}

/// True for the kinds that are compressed forms of other frames. Only sessions see them. Every other kind of Phoenix
/// has a FlatBuffers table as its payload.
[[nodiscard]] bool is_compressed(frame_kind kind) noexcept;

/// Frames of one lane arrive in the order in which they were queued. Control frames may overtake bulk frames.
enum class lane : std::uint8_t { control = 0, bulk = 1 };

/// Returns the enumerator's name, or an empty text if there is none.
[[nodiscard]] std::string_view to_string(frame_kind kind) noexcept;
[[nodiscard]] std::string_view to_string(compression method) noexcept;

/// Returns the usual lane for `kind`.
[[nodiscard]] lane lane_of(frame_kind kind) noexcept;

namespace detail {

/// True if frames of this kind may use the lane. Most required kinds must use lane_of(); optional ones may use either.
[[nodiscard]] bool may_use(frame_kind kind, lane on) noexcept;

} // namespace detail

struct frame_header {
    static constexpr std::size_t size = 16;

    std::uint32_t crc = 0;
    frame_kind kind = {};
    codec::lane lane = codec::lane::control;
    /// `none`, except in a `packed` frame (frame_compression.hpp).
    codec::compression compression = codec::compression::none;
    std::uint8_t flags = 0;
    std::uint32_t length = 0;
    std::uint32_t raw_length = 0;

    /// Reads `size` bytes, which need not be aligned. Does not check the fields.
    [[nodiscard]] static frame_header read(const std::byte* from) noexcept {
        frame_header found;
        std::memcpy(static_cast<void*>(&found), from, size);
        return found;
    }

    /// Writes `size` bytes to `to`, which need not be aligned. It stores two 8-byte words: if each
    /// field were stored separately, a read() soon afterwards would have to wait for the stores.
    void write(std::byte* to) const noexcept;
};

static_assert(sizeof(frame_header) == frame_header::size, "the members have the layout of the wire");

[[nodiscard]] constexpr std::size_t frame_bytes(std::size_t payload_bytes) noexcept {
    return frame_header::size + ((payload_bytes + 7) & ~std::size_t{7});
}

/// An immutable, encoded frame. Copies share the bytes. As with std::shared_ptr, different threads may use different
/// copies, but not the same object.
class frame {
public:
    frame() = default;

    /// Copies a payload of arbitrary bytes into a new frame. Throws std::system_error (errc::limit_exceeded) if the
    /// payload exceeds `bounds.frame_bytes_max`. Precondition: the kind is optional, or `lane == lane_of(kind)`.
    [[nodiscard]] static frame of(frame_kind kind, codec::lane lane, std::span<const std::byte> payload,
                                  const limits& bounds = {});

    /// Copies a complete, verified frame.
    [[nodiscard]] static frame copy_of(std::span<const std::byte> whole);

    /// Adds header and padding to the payload that starts at `words[2]`. `words` must hold `frame_bytes(length)` bytes.
    [[nodiscard]] static frame seal(std::shared_ptr<std::uint64_t[]> words, frame_kind kind, codec::lane lane,
                                    std::uint32_t length);

    /// Like seal(), for a `packed` frame. `raw_length` is the length of its payload before compression.
    [[nodiscard]] static frame seal_packed(std::shared_ptr<std::uint64_t[]> words, compression method,
                                           std::uint32_t length, std::uint32_t raw_length);

    /// True if the frame is default-constructed or moved from. Of the functions below, only bytes() may then be called.
    [[nodiscard]] bool empty() const noexcept { return words_ == nullptr; }

    /// Header, payload and padding, aligned to 8 bytes. Valid until the last copy is destroyed.
    [[nodiscard]] std::span<const std::byte> bytes() const noexcept {
        return empty() ? std::span<const std::byte>() : std::span(data(), frame_bytes(header().length));
    }

    /// Aligned to 8 bytes. Valid until the last copy is destroyed.
    [[nodiscard]] std::span<const std::byte> payload() const noexcept {
        return {data() + frame_header::size, header().length};
    }

    [[nodiscard]] frame_kind kind() const noexcept { return header().kind; }

    [[nodiscard]] lane on() const noexcept { return header().lane; }

    /// False if the frame was damaged in memory. Reads the whole payload, and trusts the length in the header.
    [[nodiscard]] bool has_correct_checksum() const noexcept;

    [[nodiscard]] frame_header header() const noexcept {
        PHOENIX_ASSERT(!empty(), "an empty frame has neither kind nor payload");
        return frame_header::read(data());
    }

private:
    explicit frame(std::shared_ptr<const std::uint64_t[]> words) noexcept : words_(std::move(words)) {}

    [[nodiscard]] static frame finish(std::shared_ptr<std::uint64_t[]> words, frame_header header);

    [[nodiscard]] const std::byte* data() const noexcept {
        return reinterpret_cast<const std::byte*>(words_.get());
    }

    std::shared_ptr<const std::uint64_t[]> words_;
};

/// A view of a frame that has arrived intact, with a valid header and padding.
class received_frame {
public:
    /// Refers to an existing frame. Valid until the last copy of that frame is destroyed.
    received_frame(const frame& whole) noexcept // NOLINT(google-explicit-constructor)
        : received_frame(whole.bytes().data(), whole.header()) {}

    [[nodiscard]] frame_kind kind() const noexcept { return header_.kind; }

    [[nodiscard]] lane on() const noexcept { return header_.lane; }

    [[nodiscard]] const frame_header& header() const noexcept { return header_; }

    /// Aligned to 8 bytes.
    [[nodiscard]] std::span<const std::byte> payload() const noexcept {
        return {data_ + frame_header::size, header_.length};
    }

    /// Header, payload and padding.
    [[nodiscard]] std::span<const std::byte> bytes() const noexcept {
        return {data_, frame_bytes(header_.length)};
    }

    /// Returns a copy that owns its bytes.
    [[nodiscard]] frame share() const { return frame::copy_of(bytes()); }

private:
    friend class frame_reader;

    received_frame(const std::byte* data, const frame_header& header) noexcept
        : data_(data), header_(header) {}

    const std::byte* data_;
    frame_header header_;
};

} // namespace phoenix::codec
