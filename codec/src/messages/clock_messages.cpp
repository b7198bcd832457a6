#include <phoenix/codec/detail/clock_messages.hpp>

#include "flat.hpp"

#include <algorithm>
#include <span>

#include <membership_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

void check_readings(std::span<const clock_reading> readings) {
    std::uint64_t previous = 0;
    for (const clock_reading& each : readings) {
        if (each.node <= previous) {
            refuse("clock_readings.rows", "nodes in ascending order, each once, from 1 on", each.node);
        }
        if (const std::uint64_t time = std::max(each.time_us, each.restored_us);
            time > clock_reading::time_us_max) {
            refuse("clock_readings.rows", "a time of at most 2^60 microseconds", time);
        }
        if (each.standing > clock_standing::agreed) {
            refuse("clock_readings.rows", "a standing of at most 3",
                   static_cast<std::uint64_t>(each.standing));
        }
        previous = each.node;
    }
}

} // namespace

frame encode(const clock_readings& message, const limits& bounds) {
    check_readings(message.rows);
    message_builder out(clock_readings::kind, bounds, sizeof(clock_reading) * message.rows.size());
    return out.finish(wire::CreateClockReadings(out.flat(), message.asks, message.answers,
                                                out.rows<wire::ClockReading>(message.rows)));
}

clock_readings clock_readings::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::ClockReadings>(kind, payload, bounds);
    const auto readings = detail::rows<clock_reading>("clock_readings.rows", flat.rows());
    check_readings(readings);
    return {flat.asks(), flat.answers(), owned(readings)};
}

} // namespace phoenix::codec
