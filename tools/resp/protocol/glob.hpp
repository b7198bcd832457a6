// Comparisons of names: with glob patterns, and without regard to case.
#pragma once

#include <phoenix/replication/pubsub.hpp>

#include <string>
#include <string_view>

namespace resp {

using phoenix::replication::matches_glob;

/// Ignores the case of ASCII letters.
[[nodiscard]] bool equals_nocase(std::string_view a, std::string_view b) noexcept;

[[nodiscard]] constexpr char to_lower(char c) noexcept {
    return c >= 'A' && c <= 'Z' ? static_cast<char>(c + ('a' - 'A')) : c;
}

/// Returns the text with its ASCII letters in lower case.
[[nodiscard]] std::string lower_case(std::string_view text);

} // namespace resp
