#include <phoenix/crdt/hybrid_clock.hpp>

#include <phoenix/config.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <limits>

namespace phoenix::crdt {

std::string to_string(const timestamp& when) {
    constexpr std::uint64_t second_us = 1'000'000;
    return fmt::format("{}.{:06}+{}", when.wall_us / second_us, when.wall_us % second_us, when.logical);
}

void hybrid_clock_options::validate() const {
    if (future_max.count() <= 0) {
        throw_error(errc::invalid_operation,
                    fmt::format("hybrid_clock_options.future_max: expected more than 0, found {} us: use at "
                                "least the clock skew between the machines",
                                future_max.count()));
    }
}

hybrid_clock::hybrid_clock(const hybrid_clock_options& options, const timestamp& last)
    : options_(options), last_(last) {
    options_.validate();
}

timestamp hybrid_clock::receive(const timestamp& remote, std::uint64_t wall_us) {
    if (!accepts(remote, wall_us)) {
        throw_error(errc::clock_too_far_ahead,
                    fmt::format("hybrid_clock: expected a timestamp at most {} us after {}, found {}: "
                                "correct the clock of the sender or of this machine",
                                options_.future_max.count(), to_string(timestamp{wall_us}),
                                to_string(remote)));
    }
    return advance(std::max(last_, remote), wall_us);
}

timestamp hybrid_clock::advance(const timestamp& latest, std::uint64_t wall_us) {
    const timestamp next = after(latest, wall_us);
    PHOENIX_ASSERT(next > last_, "a clock never goes back", next.wall_us, next.logical, last_.wall_us,
                   last_.logical);
    last_ = next;
    return last_;
}

bool hybrid_clock::accepts(const timestamp& remote, std::uint64_t wall_us) const noexcept {
    // A timestamp no later than `last_` is always accepted, because it cannot pull the clock ahead.
    return remote <= last_ || remote.wall_us <= wall_us ||
           remote.wall_us - wall_us <= static_cast<std::uint64_t>(options_.future_max.count());
}

timestamp hybrid_clock::after(const timestamp& latest, std::uint64_t wall_us) {
    if (wall_us > latest.wall_us) {
        return {wall_us, 0};
    }
    if (latest.logical < std::numeric_limits<std::uint32_t>::max()) {
        return {latest.wall_us, latest.logical + 1};
    }
    // The logical counter is at its maximum, so use the next microsecond.
    if (latest.wall_us == std::numeric_limits<std::uint64_t>::max()) {
        throw_error(
            errc::limit_exceeded,
            "hybrid_clock: expected a wall time below 2^64 - 1 us, found 2^64 - 1: set the machine's clock");
    }
    return {latest.wall_us + 1, 0};
}

} // namespace phoenix::crdt
