#include <bench/report/text.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <span>

namespace phoenix::bench {

namespace {

constexpr double thousand = 1000;

/// Each unit in `units` must be a thousand times as large as the previous one.
std::string with_unit(double value, std::span<const std::string_view> units) {
    // 999.6 is shown as "1.00" of the next unit, not as "1,000" of this one.
    constexpr double rounded_up = 999.5;
    while (value >= rounded_up && units.size() > 1) {
        value /= thousand;
        units = units.subspan(1);
    }
    return short_number(value).append(" ").append(units.front());
}

} // namespace

std::string count(std::uint64_t value) {
    std::string digits = std::to_string(value);
    for (std::size_t at = digits.size(); at > 3;) {
        at -= 3;
        digits.insert(at, ",");
    }
    return digits;
}

std::string plural(std::uint64_t number, std::string_view noun) {
    return count(number).append(" ").append(noun).append(number == 1 ? "" : "s");
}

std::string short_number(double value) {
    if (value < 0) {
        return "-" + short_number(-value);
    }
    if (value == 0) {
        return "0";
    }
    constexpr double hundred = 99.95;
    if (value >= hundred) {
        return count(static_cast<std::uint64_t>(std::llround(value)));
    }
    // Rounding can raise the magnitude: 9.996 must be shown as "10.0", not as "10.00".
    constexpr double rounding = 1.0005;
    const int magnitude = static_cast<int>(std::floor(std::log10(value * rounding)));
    return with_decimals(value, std::clamp(2 - magnitude, 0, 12));
}

std::string with_decimals(double value, int decimals) {
    return fmt::format("{:.{}f}", value, decimals);
}

std::string short_time(double seconds) {
    constexpr std::array<std::string_view, 4> units{"ns", "us", "ms", "s"};
    return with_unit(seconds * 1e9, units);
}

std::string short_bytes(double bytes) {
    constexpr std::array<std::string_view, 4> units{"B", "kB", "MB", "GB"};
    return with_unit(bytes, units);
}

std::string short_bits(double bits_per_s) {
    constexpr std::array<std::string_view, 4> units{"bit/s", "kbit/s", "Mbit/s", "Gbit/s"};
    return with_unit(bits_per_s, units);
}

std::string printable(std::string_view text) {
    std::string made(text);
    std::ranges::replace_if(made, [](char each) { return each < ' ' || each > '~'; }, '?');
    return made;
}

} // namespace phoenix::bench
