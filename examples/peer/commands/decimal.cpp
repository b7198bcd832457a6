#include <peer/commands/decimal.hpp>

#include <peer/protocol/glob.hpp>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <utility>

namespace resp {

namespace {

constexpr std::size_t decimal_places = 17;
/// These limits follow those of Redis.
constexpr std::size_t decimal_digits_max = 4932 + decimal_places;
constexpr std::size_t decimal_text_bytes_max = 5119;

/// Removes a leading sign. Returns true if it was a minus.
bool take_sign(std::string_view& text) {
    const bool is_negative = text.starts_with('-');
    text.remove_prefix(is_negative || text.starts_with('+') ? 1 : 0);
    return is_negative;
}

std::string_view take_digits(std::string_view& text) {
    const std::string_view digits = text.substr(0, text.find_first_not_of("0123456789"));
    text.remove_prefix(digits.size());
    return digits;
}

/// Parses a text such as "e-5". An empty text means 0.
std::optional<int> parse_exponent(std::string_view text) {
    if (text.empty()) {
        return 0;
    }
    const char letter = to_lower(text.front());
    text.remove_prefix(1);
    const bool is_negative = take_sign(text);
    std::uint16_t exponent = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), exponent);
    if (letter != 'e' || error != std::errc() || end != text.data() + text.size()) {
        return std::nullopt;
    }
    return is_negative ? -exponent : exponent;
}

/// Returns `a + sign * b`, which must not be negative, without leading zeros.
std::string add_digits(std::string_view a, int sign, std::string_view b) {
    const auto digit = [](std::string_view number, std::size_t place) {
        return place < number.size() ? number[number.size() - 1 - place] - '0' : 0;
    };
    std::string sum(std::max(a.size(), b.size()) + 1, '0');
    int carry = 0;
    for (std::size_t place = 0; place < sum.size(); ++place) {
        const int total = digit(a, place) + sign * digit(b, place) + carry;
        carry = total < 0 ? -1 : total / 10;
        sum[sum.size() - 1 - place] = static_cast<char>('0' + total - 10 * carry);
    }
    sum.erase(0, sum.find_first_not_of('0'));
    return sum;
}

} // namespace

std::optional<decimal> decimal::parse(std::string_view text) {
    if (text.size() > decimal_text_bytes_max) {
        return std::nullopt;
    }
    decimal made;
    made.is_negative_ = take_sign(text);
    if (equals_nocase(text, "inf") || equals_nocase(text, "infinity")) {
        made.is_finite_ = false;
        return made;
    }
    std::string digits(take_digits(text));
    const std::size_t before_point = digits.size();
    if (text.starts_with('.')) {
        text.remove_prefix(1);
        digits += take_digits(text);
    }
    const std::optional<int> exponent = parse_exponent(text);
    if (digits.empty() || !exponent) {
        return std::nullopt;
    }
    // One more place is kept for rounding.
    const int kept = static_cast<int>(before_point + decimal_places) + *exponent + 1;
    digits.resize(static_cast<std::size_t>(std::max(kept, 0)), '0');
    made.digits_ = add_digits(digits, 1, "5");
    made.digits_.pop_back();
    if (made.digits_.size() > decimal_digits_max) {
        return std::nullopt;
    }
    return made;
}

std::string decimal::to_string() const {
    std::string padded(decimal_places + 1 - std::min(digits_.size(), decimal_places + 1), '0');
    padded += digits_;
    const std::size_t point = padded.size() - decimal_places;
    std::string text(is_negative_ && !digits_.empty() ? "-" : "");
    text.append(padded, 0, point).append(1, '.').append(padded, point);
    text.resize(text.find_last_not_of('0') + 1);
    if (text.ends_with('.')) {
        text.pop_back();
    }
    return text;
}

decimal operator+(decimal a, decimal b) {
    if (a.digits_.size() != b.digits_.size() ? a.digits_.size() < b.digits_.size() : a.digits_ < b.digits_) {
        std::swap(a, b);
    }
    a.digits_ = add_digits(a.digits_, a.is_negative_ == b.is_negative_ ? 1 : -1, b.digits_);
    a.is_finite_ = a.is_finite_ && b.is_finite_ && a.digits_.size() <= decimal_digits_max;
    return a;
}

} // namespace resp
