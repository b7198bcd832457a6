// Serialization of std::chrono's durations, time points and dates (bytes.hpp). memberwise.hpp includes this header.
//
//   struct ban {
//       static constexpr bool is_memberwise = true;
//       std::chrono::sys_seconds since;
//       std::chrono::minutes length{10};
//   };
//
// Only the count is written, so another unit makes another type. Name the unit: that of system_clock::time_point
// depends on the standard library.
#pragma once

#include <phoenix/crdt/bytes.hpp>

#include <chrono>
#include <cstdint>

namespace phoenix::crdt {

template <byte_value Count, class Period>
struct value_bytes<std::chrono::duration<Count, Period>> {
    using duration = std::chrono::duration<Count, Period>;

    static constexpr bool is_canonical = canonical_value<Count>;

    static void write(byte_writer& out, duration value) { write_value(out, value.count()); }

    static duration read(byte_reader& in) { return duration(read_value<Count>(in)); }
};

template <class Clock, byte_value Duration>
struct value_bytes<std::chrono::time_point<Clock, Duration>> {
    static_assert(
        !std::same_as<Clock, std::chrono::steady_clock>,
        "a time of steady_clock means nothing on another machine or after a reboot: use system_clock");

    using time_point = std::chrono::time_point<Clock, Duration>;

    static constexpr bool is_canonical = canonical_value<Duration>;

    static void write(byte_writer& out, time_point value) { write_value(out, value.time_since_epoch()); }

    static time_point read(byte_reader& in) { return time_point(read_value<Duration>(in)); }
};

/// Invalid dates, such as 30 February, are preserved.
template <>
struct value_bytes<std::chrono::year_month_day> {
    static constexpr bool is_canonical = true;

    static void write(byte_writer& out, std::chrono::year_month_day date) {
        write_value(out, static_cast<int>(date.year()));
        write_value(out, static_cast<unsigned>(date.month()));
        write_value(out, static_cast<unsigned>(date.day()));
    }

    static std::chrono::year_month_day read(byte_reader& in) {
        return {std::chrono::year(read_value<std::int16_t>(in)),
                std::chrono::month(read_value<std::uint8_t>(in)),
                std::chrono::day(read_value<std::uint8_t>(in))};
    }
};

} // namespace phoenix::crdt
