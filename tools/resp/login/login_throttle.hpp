// Slows down the guessing of passwords, for each source of clients separately.
//
//   if (throttle.applies_to(source, now)) {
//       co_await sleep_for(login_throttle::delay);
//   }
//   if (!user.accepts(password)) { throttle.count_failure(source, now); }
//
// The delay comes before the check, and so also applies to correct passwords. Otherwise, a guesser would take a missing
// reply for a refusal. Delays do not queue up, so nobody is locked out by a guesser at the same address.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/client_source.hpp>

#include <chrono>
#include <cstddef>
#include <deque>
#include <map>

namespace resp {

using phoenix::replication::detail::client_source;

/// A leaky bucket for each source. Times count from any fixed moment. Not thread-safe.
class login_throttle {
public:
    static constexpr std::chrono::seconds delay{1};
    /// Logins are delayed while this many failures are remembered.
    static constexpr int failures_free = 10;
    static constexpr int failures_max = 30;
    /// One failure is forgotten in each such period. It exceeds `delay`, so that a guesser stays throttled.
    static constexpr std::chrono::seconds failure_lifetime{2};
    /// Beyond this number, the source that was added first is forgotten.
    static constexpr std::size_t sources_max = 10'000;

    [[nodiscard]] bool applies_to(const client_source& source, phoenix::net::nanoseconds now) const noexcept;

    void count_failure(const client_source& source, phoenix::net::nanoseconds now);

private:
    /// The time at which the last failure of each source is forgotten.
    std::map<client_source, phoenix::net::nanoseconds> forgotten_at_;
    /// The keys of `forgotten_at_`, the oldest first.
    std::deque<client_source> sources_;
};

} // namespace resp
