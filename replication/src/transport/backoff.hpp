// Exponential backoff with jitter. Pauses double up to a limit. Each is shortened at random, by up to a half,
// so that nodes do not all retry at the same time.
//
//   backoff pauses(loop, 50ms, 2s);
//   co_await net::sleep_for(pauses.next());
//
// Use only on the loop's thread.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/time.hpp>

#include <algorithm>
#include <cstdint>

namespace phoenix::replication {

/// Returns twice `interval`, but at most `longest`. Does not overflow.
[[nodiscard]] constexpr net::nanoseconds doubled(net::nanoseconds interval,
                                                 net::nanoseconds longest) noexcept {
    return interval + std::min(interval, longest - interval);
}

class backoff {
public:
    /// Precondition: 0 < first <= longest.
    backoff(net::loop& owner, net::nanoseconds first, net::nanoseconds longest) noexcept
        : loop_(owner), first_(first), longest_(longest), pause_(first) {}

    [[nodiscard]] net::nanoseconds next() noexcept {
        const net::nanoseconds whole = pause_;
        pause_ = doubled(pause_, longest_);
        const auto half = static_cast<std::uint64_t>(whole.count() / 2);
        return whole - net::nanoseconds(static_cast<std::int64_t>(loop_.random() % (half + 1)));
    }

    void reset() noexcept { pause_ = first_; }

private:
    net::loop& loop_;
    net::nanoseconds first_;
    net::nanoseconds longest_;
    net::nanoseconds pause_;
};

} // namespace phoenix::replication
