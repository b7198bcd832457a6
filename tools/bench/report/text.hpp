// Formats numbers ("41,203", "23.5 us", "1.2 GB"), and sanitizes untrusted text for the terminal.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace phoenix::bench {

/// Returns a whole number with separators: "41,203".
[[nodiscard]] std::string count(std::uint64_t value);

/// Returns "1 run" or "1,234 runs" for the noun "run".
[[nodiscard]] std::string plural(std::uint64_t number, std::string_view noun);

/// Returns three or more significant digits: "0.00123", "1.23", "12.3", "41,203".
[[nodiscard]] std::string short_number(double value);

/// Returns `value` with `decimals` digits after the point: "12.30".
[[nodiscard]] std::string with_decimals(double value, int decimals);

/// Returns a duration with the unit ns, us, ms or s: "23.5 us".
[[nodiscard]] std::string short_time(double seconds);

/// Returns a number of bytes with the unit B, kB, MB or GB: "1.2 kB".
[[nodiscard]] std::string short_bytes(double bytes);

/// Returns a rate with the unit bit/s, kbit/s, Mbit/s or Gbit/s: "941 Mbit/s".
[[nodiscard]] std::string short_bits(double bits_per_s);

/// Replaces all characters except printable ASCII by '?'.
[[nodiscard]] std::string printable(std::string_view text);

} // namespace phoenix::bench
