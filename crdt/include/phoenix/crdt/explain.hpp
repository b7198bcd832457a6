// Explains why a state has its current value: which writes are visible, and which ones lost or were removed.
//
//   std::cout << to_string(explain(basket)); // for people
//   to_json(explain(basket));              // for tools, one object per line
//
// explain() supports all replicated types of the library. Other types need a member `void explain(explanation&) const`.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/replica.hpp>

#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

namespace phoenix::crdt {

class causal_context;

struct explanation {
    enum class verdict : std::uint8_t {
        stands, ///< in effect
        loses,  ///< present, but hidden
        gone,   ///< removed, superseded, or skipped by a dot_clock
    };

    struct entry {
        /// The path of keys and fields, such as `cart/"tea"`; empty for the state itself.
        std::string where;
        verdict outcome = verdict::stands;
        /// The value as text, if there is one.
        std::string value;
        /// The reason for the outcome, such as the deciding rule or a timestamp.
        std::string why;
        /// The dots of the writes. A run of consecutive dots of one replica may be abbreviated to its first and last.
        std::vector<dot> dots;
    };

    std::vector<entry> entries;

    /// The path of keys and fields that add() gives to new entries.
    std::vector<std::string> path;

    void add(verdict outcome, std::string value, std::string why, std::vector<dot> dots = {});
    /// Adds an entry for each range of consecutive dots that are in `context` but not in `live`.
    void add_gone(const causal_context& context, const causal_context& live);
};

[[nodiscard]] std::string to_string(const explanation& facts);
[[nodiscard]] std::string to_json(const explanation& facts);
[[nodiscard]] std::string to_string(const dot& d);
[[nodiscard]] const char* to_string(explanation::verdict outcome) noexcept;

template <class T>
concept explainable = requires(const T& value, explanation& facts) { value.explain(facts); };

template <explainable T>
[[nodiscard]] explanation explain(const T& state) {
    explanation facts;
    state.explain(facts);
    return facts;
}

[[nodiscard]] std::string quoted_text(std::string_view text);
[[nodiscard]] std::string hex_text(std::span<const std::byte> bytes);

/// Returns the shortest text that parses to the same number. Appends `.0` if the text would look like an integer.
[[nodiscard]] std::string real_text(double number);
[[nodiscard]] std::string real_text(float number);

namespace detail {

[[nodiscard]] bool is_utf8(std::string_view text) noexcept;

} // namespace detail

/// Returns a value as readable text. Anything but numbers, bools and valid UTF-8 strings becomes hexadecimal bytes.
template <byte_value T>
[[nodiscard]] std::string value_text(const T& value) {
    if constexpr (requires {
                      requires std::is_convertible_v<const typename T::kept_type&, std::string_view>;
                  }) {
        return value_text(*value);
    } else if constexpr (std::is_same_v<T, bool>) {
        return value ? "true" : "false";
    } else if constexpr (std::is_floating_point_v<T>) {
        return real_text(value);
    } else if constexpr (std::is_same_v<T, char>) {
        return std::to_string(static_cast<unsigned char>(value));
    } else if constexpr (std::is_arithmetic_v<T>) {
        return std::to_string(value);
    } else if constexpr (std::is_convertible_v<const T&, std::string_view>) {
        const std::string_view text = value;
        return detail::is_utf8(text) ? quoted_text(text) : hex_text(std::as_bytes(std::span(text)));
    } else {
        byte_writer out;
        write_value(out, value);
        return hex_text(out.bytes());
    }
}

} // namespace phoenix::crdt
