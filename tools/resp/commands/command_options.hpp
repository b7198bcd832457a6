// Parsers for options and arguments. They are used both for ordinary keys and for consensus keys.
//
// `request` is a command's name, followed by its arguments. Invalid arguments throw command_error with Redis's message.
#pragma once

#include <resp/keyspace/deadlines.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

namespace resp {

struct time_unit {
    std::int64_t milliseconds;
    /// True for a time since 1970 by the client's clock, false for a time from now.
    bool is_absolute;

    friend bool operator==(const time_unit&, const time_unit&) = default;
};

inline constexpr time_unit seconds_from_now{1000, false};
inline constexpr time_unit milliseconds_from_now{1, false};
inline constexpr time_unit unix_seconds{1000, true};
inline constexpr time_unit unix_millis{1, true};

/// Converts the time argument of a command such as EXPIRE to milliseconds since 1970. The result may be negative.
[[nodiscard]] std::int64_t time_argument(std::string_view command, std::string_view text, time_unit unit,
                                         std::int64_t now);

/// Like time_argument(), but the argument must be positive. Used by commands such as SET.
[[nodiscard]] std::int64_t positive_time_argument(std::string_view command, std::string_view text,
                                                  time_unit unit, std::int64_t now);

/// Rounds to the nearest second, like the TTL command.
[[nodiscard]] constexpr std::int64_t to_seconds(std::int64_t milliseconds) noexcept {
    return milliseconds / 1000 + (milliseconds % 1000 >= 500 ? 1 : 0);
}

/// Returns the amount that DECRBY adds.
[[nodiscard]] std::int64_t decrement_argument(std::string_view text);

/// Returns the result of an increment. Refuses a sum that exceeds 64 bits.
[[nodiscard]] std::int64_t checked_sum(std::int64_t before, std::int64_t amount);

/// The options of SET and GETEX. An option may be repeated, as in Redis.
struct string_options {
    enum class command_kind : std::uint8_t { set, getex };

    string_options(std::span<const std::string_view> request, command_kind kind);

    bool only_new = false;
    bool only_known = false;
    /// The argument of IFEQ.
    std::optional<std::string_view> only_equal;
    bool gets = false;
    bool keeps_deadline = false;
    bool persists = false;
    std::optional<time_unit> unit;
    std::string_view time;
};

/// The options of EXPIRE and its variants.
struct expire_options {
    explicit expire_options(std::span<const std::string_view> request);

    /// True if the options allow changing the deadline from `before` to `after`. `never` is later than any deadline.
    [[nodiscard]] bool allow(unix_milliseconds before, unix_milliseconds after) const noexcept {
        return (!if_none || before == never) && (!if_any || before != never) &&
               (!if_later || after > before) && (!if_earlier || after < before);
    }

    bool if_none = false;
    bool if_any = false;
    bool if_later = false;
    bool if_earlier = false;
};

[[nodiscard]] std::size_t cursor_argument(std::string_view text);

/// The options of SCAN, SSCAN and HSCAN.
struct scan_options {
    /// `first` is the position of the first option: 2 for SCAN, and 3 for the others.
    scan_options(std::span<const std::string_view> request, std::size_t first);

    std::string_view pattern = "*";
    std::size_t count = 10;
    /// For SCAN only.
    std::optional<std::string_view> type;
};

} // namespace resp
