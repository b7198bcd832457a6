// Lets another node compute a delta under this node's identity, as agents' fields do if their cell is elsewhere.
//
//   const std::uint64_t floor = loans.lend(clock, until);       // the borrower's dots are above this
//   ...
//   if (loans.redeem(clock, floor)) { ... }                     // the delta may be applied
//
// A batch announces a counter up to which its origin has sent all dots, and watermarks rely on that. So the announced
// counter stays at or below each floor that is lent. Different objects may have equal dots, so other writes go on as
// usual. Only their removals are forgotten later, which is why a loan must be short. Not thread-safe.
#pragma once

#include <phoenix/crdt/dot_vector.hpp>
#include <phoenix/net/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>

namespace phoenix::replication {

class dot_loans {
public:
    /// Returns a floor that no dot so far exceeds.
    [[nodiscard]] std::uint64_t lend(const crdt::dot_clock& clock, net::monotonic_time until) {
        loan& lent = by_floor_[clock.last];
        ++lent.borrowers;
        lent.until = std::max(lent.until, until);
        return clock.last;
    }

    /// Ends a loan. Returns false if it is too late, since a batch has announced dots above its floor.
    [[nodiscard]] bool redeem(const crdt::dot_clock& clock, std::uint64_t floor) noexcept {
        if (const auto found = by_floor_.find(floor);
            found != by_floor_.end() && --found->second.borrowers == 0) {
            by_floor_.erase(found);
        }
        return announced_ <= floor && floor <= clock.last;
    }

    /// Drops the overdue loans. Returns the time for the next call.
    net::monotonic_time expire(net::monotonic_time now) noexcept {
        while (!by_floor_.empty() && by_floor_.begin()->second.until <= now) {
            by_floor_.erase(by_floor_.begin());
        }
        return by_floor_.empty() ? net::no_deadline : by_floor_.begin()->second.until;
    }

    /// Closes the clock, and returns the counter that the batch announces.
    std::uint64_t close(crdt::dot_clock& clock) noexcept { return announced_ = limited(clock.close()); }

    /// True if a loan that has ended has kept earlier batches from announcing their dots.
    [[nodiscard]] bool is_announcement_due(const crdt::dot_clock& clock) const noexcept {
        return announced_ < limited(clock.floor);
    }

private:
    struct loan {
        std::size_t borrowers = 0;
        net::monotonic_time until = {};
    };

    [[nodiscard]] std::uint64_t limited(std::uint64_t counter) const noexcept {
        return by_floor_.empty() ? counter : std::min(counter, by_floor_.begin()->first);
    }

    /// No floor is below `announced_`.
    std::map<std::uint64_t, loan> by_floor_;
    std::uint64_t announced_ = 0;
};

} // namespace phoenix::replication
