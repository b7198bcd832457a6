#include <phoenix/net/sim/plan.hpp>
#include <phoenix/net/sim/random.hpp>

#include "kernel/require_option.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string>
#include <string_view>
#include <utility>

namespace phoenix::net::sim {

namespace {

using namespace std::chrono_literals;

constexpr std::string_view owner = "sim::fault_plan";
constexpr nanoseconds longest_time = 24h;

constexpr std::array<std::pair<std::string_view, fault_rate fault_plan::*>, 11> rates{{
    {"partitions", &fault_plan::partitions},
    {"cuts", &fault_plan::cuts},
    {"one_way_cuts", &fault_plan::one_way_cuts},
    {"clogs", &fault_plan::clogs},
    {"resets", &fault_plan::resets},
    {"silences", &fault_plan::silences},
    {"kills", &fault_plan::kills},
    {"power_losses", &fault_plan::power_losses},
    {"pauses", &fault_plan::pauses},
    {"slow_readers", &fault_plan::slow_readers},
    {"clock_jumps", &fault_plan::clock_jumps},
}};

void require_time(std::string_view name, nanoseconds value) {
    if (value < 0ns || value > longest_time) {
        detail::refuse_option(owner, name, fmt::format("{} ns", value.count()), "0 to 24 h");
    }
}

void require_rate(const std::string& name, const fault_rate& rate) {
    require_time(name + ".every", rate.every);
    require_time(name + ".shortest", rate.shortest);
    require_time(name + ".longest", rate.longest);
    if (rate.shortest > rate.longest) {
        detail::refuse_option(owner, name + ".shortest", fmt::format("{} ns", rate.shortest.count()),
                              "not more than " + name + ".longest");
    }
}

/// Draws a time, evenly on a logarithmic scale: 1 to 10 ms is as likely as 1 to 10 s.
nanoseconds draw_time(random_source& random, nanoseconds least, nanoseconds most) {
    // Integers only, since floating-point results may depend on the compiler.
    std::uint32_t doublings = 0;
    for (nanoseconds at = least; at * 2 <= most; at *= 2) {
        ++doublings;
    }
    const nanoseconds from = least * (std::int64_t{1} << random.between(0, doublings));
    const auto until = static_cast<std::uint64_t>(std::min(from * 2, most).count());
    return nanoseconds(random.between(static_cast<std::uint64_t>(from.count()), until));
}

fault_rate draw_rate(random_source random, nanoseconds length) {
    constexpr std::uint32_t half = 500'000;
    constexpr int often = 50;
    const nanoseconds longest = std::max<nanoseconds>(length / 4, 2ms);
    if (!random.chance(half)) {
        return {};
    }
    const nanoseconds every = draw_time(random, std::max<nanoseconds>(length / often, 1ms), length);
    return {.every = every, .shortest = 1ms, .longest = draw_time(random, 1ms, longest)};
}

} // namespace

fault_plan fault_plan::drawn_from(std::uint64_t seed, nanoseconds length) {
    length = std::clamp<nanoseconds>(length, 2ms, longest_time);
    fault_plan drawn;
    for (const auto& [name, rate] : rates) {
        drawn.*rate = draw_rate({seed, name}, length);
    }
    random_source random(seed, "others");
    drawn.down_max = static_cast<std::uint32_t>(random.between(1, 2));
    // Jump and skew add up to an error of at most 14 s in either direction, so two wall clocks differ by at most 28 s.
    drawn.clock_jump = draw_time(random, 1ms, 7s);
    drawn.clock_skew = draw_time(random, 1ms, 7s);
    drawn.clock_drift = static_cast<std::uint32_t>(random.below(10'000));
    drawn.buggify_sites = static_cast<std::uint32_t>(random.below(500'000));
    drawn.buggify_rate = static_cast<std::uint32_t>(random.below(100'000));
    drawn.resolve_error_rate = static_cast<std::uint32_t>(random.below(200'000));
    drawn.datagram_loss_rate = static_cast<std::uint32_t>(random.below(200'000));
    drawn.datagram_repeat_rate = static_cast<std::uint32_t>(random.below(100'000));
    return drawn;
}

void fault_plan::validate() const {
    for (const auto& [name, rate] : rates) {
        require_rate(std::string(name), this->*rate);
    }
    require_time("clock_jump", clock_jump);
    require_time("clock_skew", clock_skew);
    constexpr std::uint64_t all = 1'000'000;
    detail::require_option_in_range(owner, "clock_drift", clock_drift, 0, all / 10);
    detail::require_option_in_range(owner, "resolve_error_rate", resolve_error_rate, 0, all);
    detail::require_option_in_range(owner, "datagram_loss_rate", datagram_loss_rate, 0, all);
    detail::require_option_in_range(owner, "datagram_repeat_rate", datagram_repeat_rate, 0, all);
    detail::require_option_in_range(owner, "buggify_sites", buggify_sites, 0, all);
    detail::require_option_in_range(owner, "buggify_rate", buggify_rate, 0, all);
}

} // namespace phoenix::net::sim
