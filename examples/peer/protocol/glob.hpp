// Glob patterns of KEYS and SCAN: `*`, `?`, `[a-z]`, `[^a]`, and a backslash to escape a character.
#pragma once

#include <string_view>

namespace resp {

/// The running time is at most proportional to `pattern.size() * text.size()`.
[[nodiscard]] bool matches_glob(std::string_view pattern, std::string_view text) noexcept;

/// Ignores the case of ASCII letters.
[[nodiscard]] bool equals_nocase(std::string_view a, std::string_view b) noexcept;

[[nodiscard]] constexpr char to_lower(char c) noexcept {
    return c >= 'A' && c <= 'Z' ? static_cast<char>(c + ('a' - 'A')) : c;
}

} // namespace resp
