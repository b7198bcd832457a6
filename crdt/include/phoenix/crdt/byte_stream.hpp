// A bounds-checked reader and a growing writer of bytes, used to serialize states and values.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/crdt/detail/byte_rope.hpp>
#include <phoenix/crdt/error.hpp>

#include <algorithm>
#include <array>
#include <bit>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::crdt {

static_assert(std::endian::native == std::endian::little, "numbers of a fixed size are copied as they are");

/// Selects whether a byte_writer copies a large shared_string or refers to it.
enum class large_strings : std::uint8_t {
    copied,
    /// The writer does not copy them. The result is available from split_off(), or from bytes() after flatten().
    shared,
};

/// Selects what a byte_reader does with members of a struct that only a later release knows (memberwise.hpp).
enum class unknown_members : std::uint8_t {
    /// Throws errc::unknown_members, unless their writer has marked them all as defaults.
    refuse,
    /// Only for data that is neither stored nor obeyed, such as the reply to a call.
    skip,
};

class byte_writer {
public:
    /// While this object exists, each struct marks the members at its end that have their defaults, so that an earlier
    /// release can do without them. Otherwise, a struct marks none: all releases must hash a key alike, even if one
    /// of them has changed a default.
    class [[nodiscard]] marking_defaults {
    public:
        explicit marking_defaults(byte_writer& out) noexcept
            : out_(out), before_(std::exchange(out.marks_defaults_, true)) {}

        marking_defaults(const marking_defaults&) = delete;
        marking_defaults& operator=(const marking_defaults&) = delete;

        ~marking_defaults() { out_.marks_defaults_ = before_; }

    private:
        byte_writer& out_;
        bool before_;
    };

    byte_writer() = default;

    explicit byte_writer(large_strings options) noexcept : large_strings_(options) {}

    // Defined out of line, because their code is slow to compile.
    byte_writer(const byte_writer& other);
    byte_writer& operator=(const byte_writer& other);
    byte_writer(byte_writer&& other) noexcept;
    byte_writer& operator=(byte_writer&& other) noexcept;
    ~byte_writer();

    void write_byte(std::uint8_t value) {
        if (room() == 0) [[unlikely]] {
            append(std::array{std::byte{value}});
            return;
        }
        buffer_[size_++] = std::byte{value};
    }

    /// Writes a LEB128 varint of 1 to 10 bytes.
    [[gnu::always_inline]] void write_varint(std::uint64_t value) {
        if (value < 0x80 && size_ != buffer_.size()) [[likely]] {
            buffer_[size_++] = static_cast<std::byte>(value);
        } else {
            write_long_varint(value);
        }
    }

    /// Eight bytes, little-endian.
    void write_fixed64(std::uint64_t value) { write_fixed(value); }

    /// Four bytes, little-endian.
    void write_fixed32(std::uint32_t value) { write_fixed(value); }

    void write_raw(std::span<const std::byte> data) {
        if (data.size() > room()) [[unlikely]] {
            append(data);
            return;
        }
        std::copy(data.begin(), data.end(), buffer_.data() + size_);
        size_ += data.size();
    }

    void write_string(std::string_view text) {
        write_varint(text.size());
        write_raw(std::as_bytes(std::span(text.data(), text.size())));
    }

    /// Writes the same bytes as the overload above. In a byte_rope, only shared_string::read() can read these bytes.
    void write_string(const shared_bytes& text);

    /// Calls write(), and copies all strings that it writes, so that a reader finds its bytes in one piece.
    template <class Write>
    void write_flat(Write&& write) {
        const large_strings before = std::exchange(large_strings_, large_strings::copied);
        try {
            std::forward<Write>(write)();
        } catch (...) {
            large_strings_ = before;
            throw;
        }
        large_strings_ = before;
    }

    /// Like write_flat(), but puts the size in front, so that a reader can skip the bytes.
    template <class Write>
    void write_frame(Write&& write) {
        write_byte(0);
        const std::size_t start = size_;
        write_flat(std::forward<Write>(write));
        finish_frame(start);
    }

    [[nodiscard]] std::size_t size() const noexcept { return size_ + inserted_bytes_; }

    [[nodiscard]] bool marks_defaults() const noexcept { return marks_defaults_; }

    /// False if the writer refers to large strings.
    [[nodiscard]] bool is_flat() const noexcept { return inserted_bytes_ == 0; }

    /// Replaces the writer's references to large strings by copies.
    void flatten() {
        if (!is_flat()) [[unlikely]] {
            copy_insertions();
        }
    }

    /// Valid until the writer changes. Precondition: is_flat().
    [[nodiscard]] std::span<const std::byte> bytes() const noexcept {
        PHOENIX_ASSERT(is_flat(), "a writer that refers to large strings is flattened before it is read");
        return {buffer_.data(), size_};
    }

    /// Precondition: is_flat().
    [[nodiscard]] std::vector<std::byte> take() noexcept;

    /// Removes and returns everything after the first `size` bytes. Precondition: is_flat() was true at that size.
    [[nodiscard]] byte_rope split_off(std::size_t size = 0);

    void reserve(std::size_t size);

    [[nodiscard]] std::size_t capacity() const noexcept { return buffer_.capacity(); }

    void clear() noexcept { truncate(0); }

    /// Discards everything after the first `size` bytes. The cut must not lie within a string that is shared.
    void truncate(std::size_t size) noexcept {
        if (!is_flat()) [[unlikely]] {
            drop_insertions(size);
            size -= inserted_bytes_;
        }
        size_ = std::min(size_, size);
    }

private:
    [[nodiscard]] std::size_t room() const noexcept { return buffer_.size() - size_; }

    template <class Number>
    [[gnu::always_inline]] void write_fixed(Number value) {
        if (room() < sizeof value) [[unlikely]] {
            return append(std::bit_cast<std::array<std::byte, sizeof value>>(value));
        }
        std::memcpy(buffer_.data() + std::exchange(size_, size_ + sizeof value), &value, sizeof value);
    }

    void write_long_varint(std::uint64_t value);
    void write_varint_bytewise(std::uint64_t value);
    /// Grows the buffer and writes `data`, which did not fit. Also makes room for later writes.
    void append(std::span<const std::byte> data);
    /// Replaces the byte before `start` by the number of bytes from `start` on.
    void finish_frame(std::size_t start);
    void copy_insertions();
    /// Drops the insertions that end after the first `size` bytes.
    void drop_insertions(std::size_t size) noexcept;

    /// The first `size_` bytes are data. The others are spare: overwriting them is much faster than appending.
    std::vector<std::byte> buffer_;
    std::size_t size_ = 0;
    /// The total size of `insertions_`.
    std::size_t inserted_bytes_ = 0;
    std::vector<byte_rope::insertion> insertions_;
    large_strings large_strings_ = large_strings::copied;
    bool marks_defaults_ = false;
};

/// A view of an encoding: either plain bytes, or a rope whose large strings a reader may share.
struct byte_source {
    byte_source() = default;

    template <std::convertible_to<std::span<const std::byte>> Bytes>
    byte_source(const Bytes& plain) noexcept : base(plain) {} // NOLINT(google-explicit-constructor)

    // NOLINTNEXTLINE(google-explicit-constructor)
    byte_source(const byte_rope& whole) noexcept : base(whole.base().bytes()), rope(&whole) {}

    [[nodiscard]] bool empty() const noexcept { return base.empty(); }

    /// All bytes, except for the insertions of a rope.
    std::span<const std::byte> base;
    const byte_rope* rope = nullptr;
};

/// Reads bytes from front to back. The bytes must outlive the reader and all views that it returns.
class byte_reader {
public:
    /// For a rope, positions and sizes do not count the insertions.
    explicit byte_reader(const byte_source& from, unknown_members unknown = unknown_members::refuse) noexcept
        : data_(from.base), rope_(from.rope), unknown_(unknown) {}

    /// Returns a reader at the same position, for bytes from byte_writer::write_flat(). It sets `*is_foreign`, unless
    /// that is null, when it meets a struct that this release would have encoded differently.
    [[nodiscard]] byte_reader skipping_unknown_members(bool* is_foreign = nullptr) const noexcept {
        byte_reader copy(data_, unknown_members::skip);
        copy.position_ = position_;
        copy.is_foreign_ = is_foreign;
        return copy;
    }

    /// The argument of skipping_unknown_members(); otherwise null.
    [[nodiscard]] bool* foreign_flag() const noexcept { return is_foreign_; }

    /// Returns the bytes that were read since position() was `start`.
    [[nodiscard]] std::span<const std::byte> since(std::size_t start) const noexcept {
        return data_.subspan(start, position_ - start);
    }

    /// Null if the reader has plain bytes.
    [[nodiscard]] const byte_rope* rope() const noexcept { return rope_; }

    [[nodiscard]] std::uint8_t read_byte() {
        if (position_ == data_.size()) [[unlikely]] {
            refuse_end();
        }
        return static_cast<std::uint8_t>(data_[position_++]);
    }

    [[nodiscard, gnu::always_inline]] std::uint64_t read_varint() {
        if (position_ < data_.size() && static_cast<std::uint8_t>(data_[position_]) < 0x80) [[likely]] {
            return static_cast<std::uint8_t>(data_[position_++]);
        }
        return read_long_varint();
    }

    /// Reads a varint and refuses values above `max`. `what` names the value in the error message.
    [[nodiscard, gnu::always_inline]] std::uint64_t read_varint(std::uint64_t max, const char* what) {
        const std::size_t at = position_;
        const std::uint64_t value = read_varint();
        if (value > max) [[unlikely]] {
            refuse_number(at, what, max, value);
        }
        return value;
    }

    /// Reads the count that precedes a list of elements. Each element takes at least `least_bytes`. Throws if that many
    /// elements cannot fit into the remaining bytes, so that a forged count cannot cause a huge allocation.
    [[nodiscard, gnu::always_inline]] std::size_t read_count(std::size_t least_bytes, const char* what) {
        const std::size_t at = position_;
        const std::uint64_t count = read_varint();
        if (count > remaining() / least_bytes) [[unlikely]] {
            refuse_count(at, what, count);
        }
        return static_cast<std::size_t>(count);
    }

    [[nodiscard]] std::uint64_t read_fixed64() { return read_fixed<std::uint64_t>(); }

    [[nodiscard]] std::uint32_t read_fixed32() { return read_fixed<std::uint32_t>(); }

    [[nodiscard]] std::span<const std::byte> read_raw(std::size_t size) {
        if (size > remaining()) [[unlikely]] {
            refuse_size(size);
        }
        const auto found = data_.subspan(position_, size);
        position_ += size;
        return found;
    }

    [[nodiscard]] std::string_view read_string() {
        const auto raw = read_raw(read_count(1, "characters"));
        return {reinterpret_cast<const char*>(raw.data()), raw.size()};
    }

    /// Skips the bytes from byte_writer::write_frame(), and returns a reader for them.
    [[nodiscard]] byte_reader read_frame() {
        const std::size_t size = read_count(1, "bytes");
        byte_reader frame = *this;
        position_ += size;
        frame.data_ = data_.first(position_);
        return frame;
    }

    /// Checks the end of a struct's frame, after the known members have been read. Of the `found` members, the
    /// last `defaults` have their defaults.
    void finish_struct(std::size_t known, std::uint64_t found, std::uint64_t defaults = 0) const;

    [[nodiscard]] std::size_t position() const noexcept { return position_; }

    [[nodiscard]] std::size_t remaining() const noexcept { return data_.size() - position_; }

    void expect_end() const {
        if (remaining() > 0) [[unlikely]] {
            refuse_rest();
        }
    }

    /// Throws decode_error for the current position; fail_at() throws it for an earlier position.
    [[noreturn]] void fail(const std::string& expected) const { fail_at(position_, expected); }

    [[noreturn]] static void fail_at(std::size_t offset, const std::string& expected);

    /// Called by the templates in bytes.hpp to report invalid values.
    [[noreturn]] static void refuse_bits(std::size_t offset, std::size_t bits, std::int64_t found);
    [[noreturn]] static void refuse_float(std::size_t offset);
    [[noreturn]] static void refuse_version(std::uint8_t found);

private:
    [[noreturn]] static void refuse_number(std::size_t offset, const char* what, std::uint64_t max,
                                           std::uint64_t found);
    [[noreturn]] void refuse_count(std::size_t offset, const char* what, std::uint64_t found) const;
    [[noreturn]] void refuse_size(std::size_t wanted) const;
    [[noreturn]] void refuse_rest() const;
    [[noreturn]] void refuse_end() const;

    template <class Number>
    [[nodiscard, gnu::always_inline]] Number read_fixed() {
        Number value;
        std::memcpy(&value, read_raw(sizeof value).data(), sizeof value);
        return value;
    }

    [[nodiscard]] std::uint64_t read_long_varint();
    [[nodiscard]] std::uint64_t read_varint_bytewise();

    std::span<const std::byte> data_;
    std::size_t position_ = 0;
    const byte_rope* rope_;
    bool* is_foreign_ = nullptr;
    unknown_members unknown_;
};

} // namespace phoenix::crdt
