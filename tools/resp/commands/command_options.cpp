#include <resp/commands/command_options.hpp>

#include <resp/protocol/command_error.hpp>
#include <resp/protocol/glob.hpp>

#include <charconv>
#include <limits>
#include <string>

namespace resp {

namespace {

[[noreturn]] void refuse_time(std::string_view command) {
    refuse("ERR invalid expire time in '" + lower_case(command) + "' command");
}

std::optional<time_unit> find_time_option(std::string_view word) noexcept {
    if (equals_nocase(word, "EX")) {
        return seconds_from_now;
    }
    if (equals_nocase(word, "PX")) {
        return milliseconds_from_now;
    }
    if (equals_nocase(word, "EXAT")) {
        return unix_seconds;
    }
    if (equals_nocase(word, "PXAT")) {
        return unix_millis;
    }
    return std::nullopt;
}

} // namespace

std::int64_t time_argument(std::string_view command, std::string_view text, time_unit unit,
                           std::int64_t now) {
    std::int64_t time = 0;
    if (__builtin_mul_overflow(integer_argument(text), unit.milliseconds, &time) ||
        __builtin_add_overflow(time, unit.is_absolute ? 0 : now, &time)) {
        refuse_time(command);
    }
    return time;
}

std::int64_t positive_time_argument(std::string_view command, std::string_view text, time_unit unit,
                                    std::int64_t now) {
    if (integer_argument(text) <= 0) {
        refuse_time(command);
    }
    return time_argument(command, text, unit, now);
}

std::int64_t decrement_argument(std::string_view text) {
    const std::int64_t amount = integer_argument(text);
    if (amount == std::numeric_limits<std::int64_t>::min()) {
        refuse("ERR decrement would overflow");
    }
    return -amount;
}

std::int64_t checked_sum(std::int64_t before, std::int64_t amount) {
    std::int64_t sum = 0;
    if (__builtin_add_overflow(before, amount, &sum)) {
        refuse("ERR increment or decrement would overflow");
    }
    return sum;
}

string_options::string_options(std::span<const std::string_view> request, command_kind kind) {
    const bool is_set = kind == command_kind::set;
    for (std::size_t i = is_set ? 3 : 2; i < request.size(); ++i) {
        if (is_set && equals_nocase(request[i], "NX") && !only_known && !only_equal) {
            only_new = true;
        } else if (is_set && equals_nocase(request[i], "XX") && !only_new && !only_equal) {
            only_known = true;
        } else if (is_set && equals_nocase(request[i], "IFEQ") && !only_new && !only_known &&
                   i + 1 < request.size()) {
            only_equal = request[++i];
        } else if (is_set && equals_nocase(request[i], "GET")) {
            gets = true;
        } else if (is_set && equals_nocase(request[i], "KEEPTTL") && !unit) {
            keeps_deadline = true;
        } else if (!is_set && equals_nocase(request[i], "PERSIST") && !unit) {
            persists = true;
        } else if (const auto found = find_time_option(request[i]); found && !keeps_deadline && !persists &&
                                                                    (!unit || unit == found) &&
                                                                    i + 1 < request.size()) {
            unit = found;
            time = request[++i];
        } else {
            refuse_syntax();
        }
    }
}

expire_options::expire_options(std::span<const std::string_view> request) {
    for (std::size_t i = 3; i < request.size(); ++i) {
        if (equals_nocase(request[i], "NX")) {
            if_none = true;
        } else if (equals_nocase(request[i], "XX")) {
            if_any = true;
        } else if (equals_nocase(request[i], "GT")) {
            if_later = true;
        } else if (equals_nocase(request[i], "LT")) {
            if_earlier = true;
        } else {
            refuse("ERR Unsupported option " + std::string(request[i]));
        }
    }
    if (if_none && (if_any || if_later || if_earlier)) {
        refuse("ERR NX and XX, GT or LT options at the same time are not compatible");
    }
    if (if_later && if_earlier) {
        refuse("ERR GT and LT options at the same time are not compatible");
    }
}

std::size_t cursor_argument(std::string_view text) {
    std::size_t cursor = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), cursor);
    if (text.empty() || error != std::errc() || end != text.data() + text.size()) {
        refuse("ERR invalid cursor");
    }
    return cursor;
}

scan_options::scan_options(std::span<const std::string_view> request, std::size_t first) {
    for (std::size_t i = first; i < request.size(); i += 2) {
        if (i + 1 == request.size()) {
            refuse_syntax();
        }
        if (equals_nocase(request[i], "MATCH")) {
            pattern = request[i + 1];
        } else if (equals_nocase(request[i], "COUNT")) {
            const std::int64_t wanted = integer_argument(request[i + 1]);
            if (wanted < 1) {
                refuse_syntax();
            }
            count = static_cast<std::size_t>(wanted);
        } else if (equals_nocase(request[i], "TYPE") && first == 2) {
            type = request[i + 1];
        } else {
            refuse_syntax();
        }
    }
}

} // namespace resp
