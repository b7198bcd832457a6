#include <phoenix/net/sim/plan.hpp>
#include <phoenix/net/sim/random.hpp>

#include "kernel/require_option.hpp"

#include <fmt/format.h>

#include <initializer_list>
#include <string_view>
#include <utility>

namespace phoenix::net::sim {

disk_plan disk_plan::drawn_from(std::uint64_t seed) {
    disk_plan drawn;
    const auto draw = [seed](std::string_view name, std::uint32_t most) {
        random_source random(seed, name);
        return random.below(2) == 0 ? static_cast<std::uint32_t>(random.below(most)) : 0;
    };
    drawn.stall_rate = draw("stalls", 2'000);
    drawn.interrupt_rate = draw("interrupts", 50'000);
    drawn.read_error_rate = draw("read errors", 20'000);
    drawn.write_error_rate = draw("write errors", 20'000);
    drawn.sync_error_rate = draw("sync errors", 50'000);
    drawn.name_error_rate = draw("name errors", 10'000);
    drawn.shortage_rate = draw("shortages", 5'000);
    drawn.is_copy_on_write = draw("copy on write", 1'000'000) != 0;
    random_source random(seed, "disks");
    if (random.below(4) == 0) {
        drawn.capacity_bytes = random.between(100'000, 2'000'000);
    }
    if (random.below(4) == 0) {
        drawn.corrupt_rate = static_cast<std::uint32_t>(random.between(1, 10'000));
        drawn.misdirect_rate = draw("misdirected writes", 10'000);
    }
    return drawn;
}

void disk_plan::validate() const {
    constexpr std::string_view owner = "sim::disk_plan";
    constexpr nanoseconds longest = std::chrono::hours(1);
    for (const auto& [name, value] : {std::pair<std::string_view, nanoseconds>("operation", operation),
                                      {"sync", sync},
                                      {"jitter", jitter},
                                      {"tail", tail},
                                      {"stall", stall},
                                      {"shortage", shortage}}) {
        if (value < nanoseconds(0) || value > longest) {
            detail::refuse_option(owner, name, fmt::format("{} ns", value.count()), "0 to 1 h");
        }
    }
    constexpr std::uint64_t all = 1'000'000;
    for (const auto& [name, value] : {std::pair<std::string_view, std::uint32_t>("tail_rate", tail_rate),
                                      {"stall_rate", stall_rate},
                                      {"shortage_rate", shortage_rate},
                                      {"interrupt_rate", interrupt_rate},
                                      {"read_error_rate", read_error_rate},
                                      {"write_error_rate", write_error_rate},
                                      {"sync_error_rate", sync_error_rate},
                                      {"name_error_rate", name_error_rate},
                                      {"corrupt_rate", corrupt_rate},
                                      {"misdirect_rate", misdirect_rate}}) {
        detail::require_option_in_range(owner, name, value, 0, all);
    }
    constexpr std::uint64_t capacity_bytes_max = std::uint64_t{1} << 50;
    detail::require_option_in_range(owner, "capacity_bytes", capacity_bytes, 0, capacity_bytes_max);
}

} // namespace phoenix::net::sim
