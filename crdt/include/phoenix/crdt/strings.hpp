// A string that stores up to 23 bytes inline, for keys and elements of large maps and sets.
//
//   or_set<short_string> members;
//   members.edit(here, delta, [](auto&& set) { set.add("element:000000012345"); });
//   members.contains("element:000000012345");
//
// A short_string takes 24 bytes; libstdc++'s std::string takes 32 and stores only 15 inline. So fewer keys need heap
// memory, and lookups cause fewer cache misses. A short_string sorts and serializes like a std::string.
#pragma once

#include <phoenix/crdt/detail/heap_meter.hpp>
#include <phoenix/crdt/detail/key_hash.hpp>

#include <array>
#include <compare>
#include <cstddef>
#include <cstring>
#include <functional>
#include <string_view>

namespace phoenix::crdt {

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
