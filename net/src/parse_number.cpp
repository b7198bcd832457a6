#include <phoenix/net/parse_number.hpp>

#include <fmt/format.h>

namespace phoenix::net::detail {

namespace {

template <class Number>
[[nodiscard]] std::invalid_argument number_error(std::string_view text, bool is_number, Number min,
                                                 Number max) {
    return std::invalid_argument(fmt::format("expected a whole number from {} to {}{}, found '{}'", min, max,
                                             is_number ? "" : " (only digits, no leading zero)", text));
}

} // namespace

void refuse_number(std::string_view text, bool is_number, std::int64_t min, std::int64_t max) {
    throw number_error(text, is_number, min, max);
}

void refuse_number(std::string_view text, bool is_number, std::uint64_t min, std::uint64_t max) {
    throw number_error(text, is_number, min, max);
}

} // namespace phoenix::net::detail
