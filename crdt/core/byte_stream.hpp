// A bounds-checked reader and a growing writer of bytes, used to serialize states and values.
#pragma once

#include <phoenix/crdt/error.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::crdt {

class byte_writer {
public:
    byte_writer() = default;
    byte_writer(const byte_writer&) = default;
    byte_writer& operator=(const byte_writer&) = default;

    byte_writer(byte_writer&& other) noexcept
        : buffer_(std::move(other.buffer_)), size_(std::exchange(other.size_, 0)) {}

    byte_writer& operator=(byte_writer&& other) noexcept {
        buffer_ = std::exchange(other.buffer_, {});
        size_ = std::exchange(other.size_, 0);
        return *this;
    }

    ~byte_writer() = default;

    void write_byte(std::uint8_t value) {
        if (room() == 0) [[unlikely]] {
            append(std::array{std::byte{value}});
            return;
        }
        buffer_[size_++] = std::byte{value};
    }

    /// Writes a LEB128 varint of 1 to 10 bytes.
    void write_varint(std::uint64_t value) {
        if (value < 0x80) [[likely]] {
            write_byte(static_cast<std::uint8_t>(value));
        } else {
            write_long_varint(value);
        }
    }

    /// Eight bytes, little-endian.
    void write_fixed64(std::uint64_t value);

    /// Four bytes, little-endian.
    void write_fixed32(std::uint32_t value);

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

    [[nodiscard]] std::size_t size() const noexcept { return size_; }

    /// Valid until the writer changes.
    [[nodiscard]] std::span<const std::byte> bytes() const noexcept { return {buffer_.data(), size_}; }

    [[nodiscard]] std::vector<std::byte> take() noexcept {
        buffer_.resize(std::exchange(size_, 0));
        return std::exchange(buffer_, {});
    }

    void reserve(std::size_t size) { buffer_.reserve(size); }

    [[nodiscard]] std::size_t capacity() const noexcept { return buffer_.capacity(); }

    void clear() noexcept { size_ = 0; }

    /// Discards everything after the first `size` bytes.
    void truncate(std::size_t size) noexcept { size_ = std::min(size_, size); }

private:
    [[nodiscard]] std::size_t room() const noexcept { return buffer_.size() - size_; }

    void write_long_varint(std::uint64_t value);
    /// Grows the buffer and writes `data`, which did not fit. Also makes room for later writes.
    void append(std::span<const std::byte> data);

    /// The first `size_` bytes are data. The others are spare: overwriting them is much faster than appending.
    std::vector<std::byte> buffer_;
    std::size_t size_ = 0;
};

/// Reads bytes from front to back. The bytes must outlive the reader and all views that it returns.
class byte_reader {
public:
    explicit byte_reader(std::span<const std::byte> data) noexcept : data_(data) {}

    [[nodiscard]] std::uint8_t read_byte() {
        if (position_ == data_.size()) [[unlikely]] {
            fail("one more byte, found the end");
        }
        return static_cast<std::uint8_t>(data_[position_++]);
    }

    [[nodiscard]] std::uint64_t read_varint() {
        if (position_ < data_.size() && static_cast<std::uint8_t>(data_[position_]) < 0x80) [[likely]] {
            return static_cast<std::uint8_t>(data_[position_++]);
        }
        return read_long_varint();
    }

    /// Reads a varint and refuses values above `max`. `what` names the value in the error message.
    [[nodiscard]] std::uint64_t read_varint(std::uint64_t max, const char* what) {
        const std::size_t at = position_;
        const std::uint64_t value = read_varint();
        if (value > max) [[unlikely]] {
            refuse_number(at, what, max, value);
        }
        return value;
    }

    /// Reads the count that precedes a list of elements. Each element takes at least `least_bytes`. Throws if that many
    /// elements cannot fit into the remaining bytes, so that a forged count cannot cause a huge allocation.
    [[nodiscard]] std::size_t read_count(std::size_t least_bytes, const char* what) {
        const std::size_t at = position_;
        const std::uint64_t count = read_varint();
        if (count > remaining() / least_bytes) [[unlikely]] {
            refuse_count(at, what, count);
        }
        return static_cast<std::size_t>(count);
    }

    [[nodiscard]] std::uint64_t read_fixed64();
    [[nodiscard]] std::uint32_t read_fixed32();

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
    [[noreturn]] static void refuse_version(std::uint8_t found);

private:
    [[noreturn]] static void refuse_number(std::size_t offset, const char* what, std::uint64_t max,
                                           std::uint64_t found);
    [[noreturn]] void refuse_count(std::size_t offset, const char* what, std::uint64_t found) const;
    [[noreturn]] void refuse_size(std::size_t wanted) const;
    [[noreturn]] void refuse_rest() const;
    [[nodiscard]] std::uint64_t read_long_varint();

    std::span<const std::byte> data_;
    std::size_t position_ = 0;
};

} // namespace phoenix::crdt
