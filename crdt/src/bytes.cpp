#include <phoenix/crdt/bytes.hpp>

#include <fmt/format.h>

#include <bit>
#include <cstring>
#include <utility>

#include <xxhash.h>

namespace phoenix::crdt {

namespace {

constexpr std::size_t varint_bytes_max = 10;

// Varints of up to eight bytes, such as times and incarnations, are converted as one word.
constexpr std::uint64_t word_varint_max = (std::uint64_t{1} << 56) - 1;
constexpr std::uint64_t high_bits = 0x8080'8080'8080'8080;

/// Puts seven bits of `value` into each byte.
[[nodiscard]] constexpr std::uint64_t spread_septets(std::uint64_t value) noexcept {
    value = (value & 0x0fff'ffff) | value >> 28 << 32;
    value += 3 * (value & 0x0fff'c000'0fff'c000);
    return value + (value & 0x3f80'3f80'3f80'3f80);
}

/// Reverses spread_septets().
[[nodiscard]] constexpr std::uint64_t gather_septets(std::uint64_t word) noexcept {
    word -= (word & 0x7f00'7f00'7f00'7f00) >> 1;
    word -= 3 * ((word & 0x3fff'0000'3fff'0000) >> 2);
    return (word & 0x0fff'ffff) | word >> 32 << 28;
}

/// Returns true if any of the floating-point numbers is -0.0 or NaN. `Bits` is an unsigned number of their size.
template <class Bits>
[[nodiscard]] bool find_odd_floats(std::span<const std::byte> numbers, Bits infinity) noexcept {
    // Explicit vectors make the speed independent of what a compiler vectorizes at -O2.
    using lanes [[gnu::vector_size(16)]] = Bits;
    constexpr Bits sign = Bits{1} << (8 * sizeof(Bits) - 1);
    lanes found{};
    const auto add = [&](const std::byte* from, std::size_t size) {
        lanes raw{};
        std::memcpy(&raw, from, size);
        const lanes magnitude = raw & ~sign;
        // The first difference is negative for NaN, and the second for a zero.
        found |= (infinity - magnitude) | ((magnitude - 1) & raw);
    };
    const std::size_t whole = numbers.size() - numbers.size() % sizeof(lanes);
    for (std::size_t at = 0; at < whole; at += sizeof(lanes)) {
        add(&numbers[at], sizeof(lanes));
    }
    if (whole < numbers.size()) {
        add(&numbers[whole], numbers.size() - whole);
    }
    Bits any = 0;
    for (std::size_t lane = 0; lane < sizeof(lanes) / sizeof(Bits); ++lane) {
        any |= found[lane];
    }
    return (any & sign) != 0;
}

} // namespace

bool detail::has_odd_floats(std::span<const std::byte> numbers, std::size_t bytes_each) noexcept {
    return bytes_each == 4 ? find_odd_floats(numbers, value_bytes<float>::infinity)
                           : find_odd_floats(numbers, value_bytes<double>::infinity);
}

void byte_writer::append(std::span<const std::byte> data) {
    constexpr std::size_t capacity_min = 32;
    // resize() zero-fills the spare room, so limit the amount that is added at a time.
    constexpr std::size_t room_max = 4096;
    buffer_.resize(size_);
    if (buffer_.capacity() == 0) {
        buffer_.reserve(std::max(data.size(), capacity_min));
    }
    buffer_.insert(buffer_.end(), data.begin(), data.end());
    size_ = buffer_.size();
    buffer_.resize(std::min(buffer_.capacity(), size_ + room_max));
}

void byte_writer::write_string(const shared_bytes& text) {
    if (large_strings_ == large_strings::copied || text.size() == 0) {
        return write_string(text.text());
    }
    write_varint(text.size());
    insertions_.push_back({size_, text});
    inserted_bytes_ += text.size();
}

byte_rope byte_writer::split_off(std::size_t size) {
    PHOENIX_ASSERT(size <= size_ && (is_flat() || size < insertions_.front().at),
                   "a writer is split before its first large string", size, size_);
    std::vector<byte_rope::insertion> insertions = std::exchange(insertions_, {});
    inserted_bytes_ = 0;
    for (byte_rope::insertion& each : insertions) {
        each.at -= size;
    }
    // The buffer itself is handed over only if little of it would be wasted.
    const std::span<const std::byte> rest = bytes().subspan(size);
    const bool is_whole = size == 0 && size_ >= capacity() / 2;
    std::vector<std::byte> base = is_whole ? take() : std::vector(rest.begin(), rest.end());
    truncate(size);
    return byte_rope(shared_bytes(std::move(base)), std::move(insertions));
}

void byte_writer::finish_frame(std::size_t start) {
    const std::size_t end = size_;
    if (end - start < 0x80) [[likely]] {
        buffer_[start - 1] = static_cast<std::byte>(end - start);
        return;
    }
    write_long_varint(end - start);
    std::array<std::byte, varint_bytes_max> prefix;
    const std::size_t prefix_size = size_ - end;
    --size_;
    std::byte* const data = buffer_.data();
    std::copy_n(data + end, prefix_size, prefix.begin());
    std::copy_backward(data + start, data + end, data + size_);
    std::copy_n(prefix.begin(), prefix_size, data + start - 1);
}

void byte_writer::copy_insertions() {
    const std::size_t flat = insertions_.front().at - 1;
    const byte_rope rest = split_off(flat);
    reserve(flat + rest.size());
    while (size_ - flat < rest.size()) {
        write_raw(rest.piece(size_ - flat, rest.size()));
    }
}

void byte_writer::drop_insertions(std::size_t size) noexcept {
    while (!is_flat() && insertions_.back().at + inserted_bytes_ > size) {
        size_ = insertions_.back().at;
        inserted_bytes_ -= insertions_.back().bytes.size();
        insertions_.pop_back();
    }
}

byte_writer::byte_writer(const byte_writer& other) = default;
byte_writer& byte_writer::operator=(const byte_writer& other) = default;
byte_writer::~byte_writer() = default;

byte_writer::byte_writer(byte_writer&& other) noexcept {
    *this = std::move(other);
}

byte_writer& byte_writer::operator=(byte_writer&& other) noexcept {
    buffer_ = std::exchange(other.buffer_, {});
    size_ = std::exchange(other.size_, 0);
    inserted_bytes_ = std::exchange(other.inserted_bytes_, 0);
    insertions_ = std::exchange(other.insertions_, {});
    large_strings_ = other.large_strings_;
    marks_defaults_ = other.marks_defaults_;
    return *this;
}

void byte_writer::write_long_varint(std::uint64_t value) {
    if (value - 0x80 <= word_varint_max - 0x80 && room() >= sizeof value) [[likely]] {
        if (value < 0x4000) {
            const auto pair = static_cast<std::uint16_t>((value + (value & 0x3f80)) | 0x80);
            std::memcpy(buffer_.data() + std::exchange(size_, size_ + sizeof pair), &pair, sizeof pair);
            return;
        }
        const std::size_t further = static_cast<std::size_t>(63 - std::countl_zero(value)) * 37 >> 8; // / 7
        const std::uint64_t word = spread_septets(value) | high_bits >> (64 - 8 * further);
        std::memcpy(buffer_.data() + std::exchange(size_, size_ + further + 1), &word, sizeof word);
        return;
    }
    write_varint_bytewise(value);
}

[[gnu::noinline]] void byte_writer::write_varint_bytewise(std::uint64_t value) {
    std::array<std::byte, varint_bytes_max> spare;
    const bool has_room = room() >= varint_bytes_max;
    std::byte* const begin = has_room ? buffer_.data() + size_ : spare.data();
    std::byte* end = begin;
    for (; value >= 0x80; value >>= 7) {
        *end++ = static_cast<std::byte>(value | 0x80);
    }
    *end++ = static_cast<std::byte>(value);
    if (has_room) [[likely]] {
        size_ += static_cast<std::size_t>(end - begin);
    } else {
        write_raw({begin, end});
    }
}

std::uint64_t byte_reader::read_long_varint() {
    if (std::uint64_t word = 0; remaining() >= sizeof word) {
        std::memcpy(&word, data_.data() + position_, sizeof word);
        if ((word & 0x8000) == 0 && (word & 0x7f00) != 0) {
            position_ += 2;
            return (word & 0x7f) | (word & 0x7f00) >> 1;
        }
        // The number ends with the first byte whose high bit is clear. If that byte is 0, the loop below refuses it.
        const int bits = std::countr_zero(~word & high_bits) + 1;
        if (bits <= 64 && (word >> (bits - 8) & 0xff) != 0) {
            position_ += static_cast<std::size_t>(bits) / 8;
            return gather_septets(word & (~high_bits >> (64 - bits)));
        }
    }
    return read_varint_bytewise();
}

[[gnu::noinline]] std::uint64_t byte_reader::read_varint_bytewise() {
    const std::span<const std::byte> bytes =
        data_.subspan(position_, std::min(remaining(), varint_bytes_max));
    std::uint64_t value = 0;
    // Unrolling makes each shift a constant.
#pragma GCC unroll 10
    for (std::size_t at = 0; at < bytes.size(); ++at) {
        const auto part = static_cast<std::uint64_t>(bytes[at]);
        value |= (part & 0x7f) << (7 * at);
        if (part >= 0x80) {
            continue;
        }
        if (part == 0 && at > 0) {
            fail("the shortest encoding of a number");
        }
        if (part > 1 && at + 1 == varint_bytes_max) {
            break;
        }
        position_ += at + 1;
        return value;
    }
    if (bytes.size() == varint_bytes_max) {
        fail("a number of at most 64 bits");
    }
    refuse_end();
}

void byte_reader::refuse_end() const {
    fail_at(data_.size(), "one more byte, found the end");
}

void byte_reader::finish_struct(std::size_t known, std::uint64_t found, std::uint64_t defaults) const {
    if (found <= known) {
        expect_end();
    } else if (unknown_ == unknown_members::refuse && found - defaults > known) {
        throw decode_error(errc::unknown_members, position_,
                           fmt::format("a struct of at most {} members, found {}. Leave new members at their "
                                       "defaults until all nodes are upgraded",
                                       known, found));
    }
}

void byte_reader::fail_at(std::size_t offset, const std::string& expected) {
    throw decode_error(errc::malformed_bytes, offset, expected);
}

void byte_reader::refuse_bits(std::size_t offset, std::size_t bits, std::int64_t found) {
    fail_at(offset, fmt::format("a number of {} bits, found {}", bits, found));
}

void byte_reader::refuse_float(std::size_t offset) {
    fail_at(offset, "the canonical form of a floating-point number");
}

void byte_reader::refuse_version(std::uint8_t found) {
    fail_at(0, fmt::format("bytes of version {}, found version {}", bytes_version, found));
}

void byte_reader::refuse_number(std::size_t offset, const char* what, std::uint64_t max,
                                std::uint64_t found) {
    fail_at(offset, fmt::format("{} of at most {}, found {}", what, max, found));
}

void byte_reader::refuse_count(std::size_t offset, const char* what, std::uint64_t found) const {
    fail_at(offset, fmt::format("no more {} than fit into the remaining {} bytes, found {}", what,
                                remaining(), found));
}

void byte_reader::refuse_size(std::size_t wanted) const {
    fail(fmt::format("{} more bytes, found {}", wanted, remaining()));
}

void byte_reader::refuse_rest() const {
    fail(fmt::format("the end, found {} more bytes", remaining()));
}

std::uint64_t hash_bytes(std::span<const std::byte> data) noexcept {
    return XXH3_64bits(data.data(), data.size());
}

std::vector<std::byte> byte_writer::take() noexcept {
    buffer_.resize(bytes().size());
    size_ = 0;
    return std::exchange(buffer_, {});
}

void byte_writer::reserve(std::size_t size) {
    buffer_.reserve(size);
}

} // namespace phoenix::crdt
