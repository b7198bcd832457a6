// An immutable string for the values of registers and maps. Copies of a large string share the same characters.
//
//   causal_register<shared_string> picture;
//   picture.set(here, shared_string(builder.finish()), now);    // see buffer_builder.hpp
//   const std::string_view bytes = *picture.value();
//
// A large std::string is copied into the delta, into the encoding and out of it again, and each copy blocks the thread.
// A large shared_string is never copied as a whole: a node encodes, hashes, sends and receives it in small steps. A
// string below `large_value_bytes` is stored as a short_string. A shared_string has the size and the encoding of a
// std::string, so either can replace the other without a new version of the replicated type.
#pragma once

#include <phoenix/crdt/detail/shared_bytes.hpp>
#include <phoenix/crdt/strings.hpp>

#include <compare>
#include <string_view>

namespace phoenix::crdt {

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

private:
    void assign_large(std::string_view text, const shared_bytes* owner);
    [[nodiscard]] static shared_string read_from_rope(byte_reader& in);

    /// At least one of `small_` and `large_` is empty.
    short_string small_;
    shared_bytes large_;
};

} // namespace phoenix::crdt
