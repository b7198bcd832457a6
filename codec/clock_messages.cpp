#include <phoenix/codec/clock_messages.hpp>

#include <phoenix/codec/detail/flat.hpp>

#include <algorithm>
#include <span>

#include <membership_generated.h>

namespace phoenix::codec {

namespace {

void check_readings(std::span<const clock_reading> readings) {
    std::uint64_t previous = 0;
    for (const clock_reading& each : readings) {
        if (each.node <= previous) {
            detail::refuse("clock_readings.rows", "nodes in ascending order, each once, from 1 on",
                           each.node);
        }
        if (const std::uint64_t time = std::max(each.time_us, each.restored_us);
            time > clock_reading::time_us_max) {
            detail::refuse("clock_readings.rows", "a time of at most 2^60 microseconds", time);
        }
        if (each.standing > clock_standing::agreed) {
            detail::refuse("clock_readings.rows", "a standing of at most 3",
                           static_cast<std::uint64_t>(each.standing));
        }
        previous = each.node;
    }
}

} // namespace

frame encode(const clock_readings& message, const limits& bounds) {
    check_readings(message.rows);
    detail::message_builder out(clock_readings::kind, bounds, sizeof(clock_reading) * message.rows.size());
    const auto readings = out.rows<wire::ClockReading>(std::span<const clock_reading>(message.rows));
    return out.finish(wire::CreateClockReadings(out.flat(), message.asks, message.answers, readings));
}

template <>
clock_readings decode<clock_readings>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = detail::verified<wire::ClockReadings>(clock_readings::kind, payload, bounds);
    const auto readings = detail::rows<clock_reading>("clock_readings.rows", flat.rows());
    check_readings(readings);
    return {flat.asks(), flat.answers(), {readings.begin(), readings.end()}};
}

} // namespace phoenix::codec
