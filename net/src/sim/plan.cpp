#include <phoenix/net/sim/plan.hpp>

#include <phoenix/net/sim/random.hpp>

#include "kernel/require_option.hpp"

#include <fmt/format.h>

#include <initializer_list>
#include <string_view>
#include <utility>

namespace phoenix::net::sim {

plan plan::drawn_from(std::uint64_t seed, nanoseconds length) {
    random_source random(seed, "links");
    plan drawn;
    drawn.latency = std::chrono::microseconds(random.between(10, 20'000));
    drawn.jitter = std::chrono::microseconds(random.between(0, 5'000));
    drawn.tail_rate = static_cast<std::uint32_t>(random.below(20'000));
    drawn.short_rate = static_cast<std::uint32_t>(random.below(200'000));
    drawn.late_rate = static_cast<std::uint32_t>(random.below(300'000));
    drawn.disk = disk_plan::drawn_from(seed);
    drawn.faults = fault_plan::drawn_from(seed, length);
    return drawn;
}

void plan::validate() const {
    constexpr std::string_view owner = "sim::plan";
    constexpr std::uint64_t all = 1'000'000;
    constexpr nanoseconds longest = std::chrono::hours(1);
    for (const auto& [name, value] : {std::pair<std::string_view, nanoseconds>("latency", latency),
                                      {"jitter", jitter},
                                      {"tail", tail},
                                      {"loopback_latency", loopback_latency},
                                      {"restart_after", restart_after},
                                      {"connect_timeout", connect_timeout}}) {
        if (value < nanoseconds(0) || value > longest) {
            detail::refuse_option(owner, name, fmt::format("{} ns", value.count()), "0 to 1 h");
        }
    }
    for (const auto& [name, value] :
         {std::pair<std::string_view, nanoseconds>("connect_retry", connect_retry),
          {"retransmit_timeout", retransmit_timeout},
          {"retransmit_max", retransmit_max}}) {
        if (value <= nanoseconds(0) || value > longest) {
            detail::refuse_option(owner, name, fmt::format("{} ns", value.count()),
                                  "more than 0, at most 1 h");
        }
    }
    detail::require_option_in_range(owner, "tail_rate", tail_rate, 0, all);
    detail::require_option_in_range(owner, "short_rate", short_rate, 0, all);
    detail::require_option_in_range(owner, "late_rate", late_rate, 0, all);
    constexpr std::uint64_t bytes_per_second_max = std::uint64_t{1} << 40;
    detail::require_option_in_range(owner, "bytes_per_second", bytes_per_second, 0, bytes_per_second_max);
    constexpr std::uint64_t connection_bytes_max = std::uint64_t{1} << 30;
    detail::require_option_in_range(owner, "connection_bytes", connection_bytes, 1, connection_bytes_max);
    disk.validate();
    faults.validate();
}

} // namespace phoenix::net::sim
