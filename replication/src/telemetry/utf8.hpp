// Decodes UTF-8 (RFC 3629), and escapes texts from peers.
#pragma once

#include <phoenix/crdt/explain.hpp>

#include <array>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace phoenix::replication::detail {

struct utf8_character {
    char32_t code = 0;
    std::size_t bytes = 1;

    /// True for the control characters of ASCII and Latin-1, which terminals interpret.
    [[nodiscard]] bool is_control() const noexcept { return code < 0x20 || (code >= 0x7f && code <= 0x9f); }
};

/// Returns the first character of a text, or nothing if its encoding is invalid. Precondition: `text` is not empty.
[[nodiscard]] inline std::optional<utf8_character> first_character(std::string_view text) noexcept {
    const auto lead = static_cast<unsigned char>(text.front());
    if (lead < 0x80) {
        return utf8_character{lead, 1};
    }
    const std::size_t bytes = lead >= 0xf0 ? 4 : lead >= 0xe0 ? 3 : 2;
    if (lead < 0xc0 || lead > 0xf7 || text.size() < bytes) {
        return std::nullopt;
    }
    char32_t code = lead & (0x7fU >> bytes);
    for (const char each : text.substr(1, bytes - 1)) {
        const auto next = static_cast<unsigned char>(each);
        if ((next & 0xc0U) != 0x80) {
            return std::nullopt;
        }
        code = code << 6 | (next & 0x3fU);
    }
    constexpr std::array<char32_t, 3> lowest{0x80, 0x800, 0x10000};
    const bool is_surrogate = code >= 0xd800 && code <= 0xdfff;
    if (code < lowest[bytes - 2] || code > 0x10ffff || is_surrogate) {
        return std::nullopt;
    }
    return utf8_character{code, bytes};
}

/// Writes characters that may control a terminal or break a line as \uXXXX, and invalid bytes as U+FFFD in that form.
/// Applied to the result of crdt::quoted_text(), this gives a valid JSON string.
[[nodiscard]] inline std::string without_controls(std::string_view text) {
    std::string result;
    while (!text.empty()) {
        const std::optional<utf8_character> valid = first_character(text);
        const utf8_character next = valid.value_or(utf8_character{0xfffd, 1});
        if (!valid || next.is_control() || next.code == 0x2028 || next.code == 0x2029) {
            const std::array code{static_cast<std::byte>(next.code >> 8), static_cast<std::byte>(next.code)};
            result += "\\u" + crdt::hex_text(code).substr(2);
        } else {
            result += text.substr(0, next.bytes);
        }
        text.remove_prefix(next.bytes);
    }
    return result;
}

} // namespace phoenix::replication::detail
