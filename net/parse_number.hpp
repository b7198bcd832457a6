// Strict parsing of whole numbers in arguments and settings.
//
//   options.id = parse_number<std::uint64_t>(argv[1]);
//   const auto jobs = parse_number<int>(argv[2], 1, 1024);
//   try_parse_number<int>("2,3"); // nullopt, whereas std::stoi returns 2
#pragma once

#include <charconv>
#include <concepts>
#include <limits>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>

namespace phoenix::net {

/// Returns nullopt unless `text` consists of decimal digits, and their value fits into Number. Signs are refused. So
/// are leading zeros, since other programs read 010 as 8.
template <std::integral Number>
[[nodiscard]] std::optional<Number> try_parse_number(std::string_view text) noexcept {
    if (text.starts_with('-') || (text.starts_with('0') && text.size() > 1)) {
        return std::nullopt;
    }
    Number value = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
    return error == std::errc() && end == text.data() + text.size() ? std::optional(value) : std::nullopt;
}

/// Like try_parse_number(), but also checks a range. Throws std::invalid_argument, whose message quotes `text`.
template <std::integral Number>
[[nodiscard]] Number parse_number(std::string_view text, Number min = 0,
                                  Number max = std::numeric_limits<Number>::max()) {
    const std::optional<Number> value = try_parse_number<Number>(text);
    if (!value || *value < min || *value > max) {
        throw std::invalid_argument("expected a whole number from " + std::to_string(min) + " to " +
                                    std::to_string(max) + (value ? "" : " (only digits, no leading zero)") +
                                    ", found '" + std::string(text) + "'");
    }
    return *value;
}

} // namespace phoenix::net
