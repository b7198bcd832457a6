// Strict parsing of whole numbers in arguments and settings.
//
//   options.id = parse_number<std::uint64_t>(argv[1]);
//   const auto jobs = parse_number<int>(argv[2], 1, 1024);
//   try_parse_number<int>("2,3"); // nullopt, whereas std::stoi returns 2
#pragma once

#include <phoenix/config.hpp>

#include <charconv>
#include <concepts>
#include <cstdint>
#include <limits>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <type_traits>

namespace phoenix::net {

namespace detail {

[[noreturn]] void refuse_number(std::string_view text, bool is_number, std::int64_t min, std::int64_t max);
[[noreturn]] void refuse_number(std::string_view text, bool is_number, std::uint64_t min, std::uint64_t max);

} // namespace detail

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
        using widest = std::conditional_t<std::is_signed_v<Number>, std::int64_t, std::uint64_t>;
        detail::refuse_number(text, value.has_value(), widest{min}, widest{max});
    }
    return *value;
}

} // namespace phoenix::net
