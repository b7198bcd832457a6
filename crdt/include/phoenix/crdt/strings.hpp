// Strings that take less memory than std::string in large maps and sets, and the seed for hashes of strings.
//
//   or_set<short_string> members;
//   members.edit(here, delta, [](auto&& set) { set.add("element:000000012345"); });
//   members.contains("element:000000012345");
//   causal_register<shared_string> picture;
//   picture.set(here, shared_string(jpeg), now);
//   const std::string_view bytes = *picture.value();
//
// Use short_string for keys and elements, and shared_string for large values.
#pragma once

#include <phoenix/crdt/detail/key_hash.hpp>
#include <phoenix/crdt/detail/shared_bytes.hpp>
#include <phoenix/crdt/memory.hpp>

#include <array>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <functional>
#include <string_view>
#include <type_traits>

namespace phoenix::crdt {

/// Fixes the seed of the hash tables in this process, for example to repeat a measurement. Has no effect once a key was
/// hashed, since the tables would lose their keys.
///
/// Otherwise, the first hash draws a random seed, unless a simulated world was created before. A client that can predict
/// the hashes can send thousands of colliding keys, which must then all be compared with each other. In one measurement,
/// 20,000 such keys kept a node busy for half a minute.
void seed_hashes(std::uint64_t seed) noexcept;

// --- Short strings.

/// A string that stores up to 23 bytes inline, for keys and elements of large maps and sets.
///
/// A short_string takes 24 bytes; libstdc++'s std::string takes 32 and stores only 15 inline. So fewer keys need heap
/// memory, and lookups cause fewer cache misses. A short_string sorts and serializes like a std::string.
class short_string {
public:
    static constexpr bool is_canonical = true;

    short_string() = default;

    explicit short_string(std::string_view text) {
        if (text.size() < bytes_.size()) [[likely]] {
            text.copy(bytes_.data(), text.size());
            bytes_.back() = static_cast<char>(text.size());
        } else {
            allocate(text);
        }
    }

    short_string(const short_string& other) : bytes_(other.bytes_) {
        if (is_long()) [[unlikely]] {
            allocate(other);
        }
    }

    short_string(short_string&& other) noexcept : bytes_(other.bytes_) { other.bytes_.back() = 0; }

    short_string& operator=(const short_string& other) {
        if (this != &other) {
            *this = short_string(other);
        }
        return *this;
    }

    short_string& operator=(short_string&& other) noexcept {
        if (this != &other) {
            if (is_long()) [[unlikely]] {
                release();
            }
            bytes_ = other.bytes_;
            other.bytes_.back() = 0;
        }
        return *this;
    }

    ~short_string() {
        if (is_long()) [[unlikely]] {
            release();
        }
    }

    // NOLINTNEXTLINE(google-explicit-constructor): it converts like a std::string.
    operator std::string_view() const noexcept {
        if (is_long()) [[unlikely]] {
            return heap_text();
        }
        return {bytes_.data(), static_cast<std::size_t>(bytes_.back())};
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter /*meter*/) const {
        return is_long() ? heap_meter::block(heap_text().size()) : 0;
    }

    friend bool operator==(const short_string& a, std::string_view b) noexcept {
        return std::string_view(a) == b;
    }

    friend bool operator==(const short_string& a, const short_string& b) noexcept {
        return a == std::string_view(b);
    }

    friend std::strong_ordering operator<=>(const short_string& a, const short_string& b) noexcept {
        return std::string_view(a) <=> std::string_view(b);
    }

    void write(byte_writer& out) const { out.write_string(*this); }

    [[nodiscard]] static short_string read(byte_reader& in) { return short_string(in.read_string()); }

    static void skip_encoding(byte_reader& in, std::type_identity<short_string> /*own*/) {
        static_cast<void>(in.read_string());
    }

private:
    /// Stored in place of the size if the string is long.
    static constexpr char on_heap = 127;

    [[nodiscard]] bool is_long() const noexcept { return bytes_.back() == on_heap; }

    [[nodiscard]] std::string_view heap_text() const noexcept {
        std::string_view text;
        std::memcpy(&text, bytes_.data(), sizeof text);
        return text;
    }

    void allocate(std::string_view text);
    void release() noexcept;

    /// The characters of a short text, or a std::string_view of a long one. The last byte is the size or `on_heap`.
    alignas(std::string_view) std::array<char, 24> bytes_{};
};

template <>
struct detail::sought_of<short_string> {
    using type = std::string_view;
};

} // namespace phoenix::crdt

template <>
struct std::hash<phoenix::crdt::short_string> {
    [[nodiscard]] std::size_t operator()(std::string_view text) const noexcept {
        return std::hash<std::string_view>()(text);
    }
};

namespace phoenix::crdt {

// --- Shared strings.

/// An immutable string for the values of registers and maps. Copies of a large string share the same characters.
///
/// A large std::string is copied into the delta, into the encoding and out of it again, and each copy blocks the
/// thread. A large shared_string is never copied as a whole: a node encodes, hashes, sends and receives it in small
/// steps. A string below `large_value_bytes` is stored as a short_string. A shared_string has the size and the encoding
/// of a std::string, so either can replace the other without a new version of the replicated type.
class shared_string {
public:
    static constexpr bool is_canonical = true;

    shared_string() = default;

    /// Copies `text`, unless it is large and `owner` is not null. In that case, `owner` must be the buffer that
    /// contains `text`, and the string shares that buffer.
    explicit shared_string(std::string_view text, const shared_bytes* owner = nullptr)
        : small_(text.size() < large_value_bytes ? text : std::string_view()) {
        if (text.size() >= large_value_bytes) [[unlikely]] {
            assign_large(text, owner);
        }
    }

    explicit shared_string(const shared_bytes& whole) : shared_string(whole.text(), &whole) {}

    // NOLINTNEXTLINE(google-explicit-constructor): it converts like a std::string.
    operator std::string_view() const noexcept {
        if (large_) [[unlikely]] {
            return large_.text();
        }
        return small_;
    }

    /// The characters of a large string; null for a small one. Valid until the string changes.
    [[nodiscard]] const shared_bytes* shared() const noexcept { return large_ ? &large_ : nullptr; }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const {
        return large_ ? large_.bytes().size() : meter(small_);
    }

    friend bool operator==(const shared_string& a, std::string_view b) noexcept {
        const std::string_view text = a;
        return text.size() == b.size() && (text.data() == b.data() || text == b);
    }

    friend bool operator==(const shared_string& a, const shared_string& b) noexcept {
        return a == std::string_view(b);
    }

    friend std::strong_ordering operator<=>(const shared_string& a, const shared_string& b) noexcept {
        return std::string_view(a) <=> std::string_view(b);
    }

    void write(byte_writer& out) const {
        if (large_) [[unlikely]] {
            out.write_string(large_);
        } else {
            out.write_string(small_);
        }
    }

    [[nodiscard]] static shared_string read(byte_reader& in) {
        if (in.rope() != nullptr) [[unlikely]] {
            return read_from_rope(in);
        }
        return shared_string(in.read_string());
    }

    static void skip_encoding(byte_reader& in, std::type_identity<shared_string> /*own*/) {
        static_cast<void>(in.read_string());
    }

private:
    void assign_large(std::string_view text, const shared_bytes* owner);
    [[nodiscard]] static shared_string read_from_rope(byte_reader& in);

    /// At least one of `small_` and `large_` is empty.
    short_string small_;
    shared_bytes large_;
};

} // namespace phoenix::crdt
