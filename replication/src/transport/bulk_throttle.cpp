#include "transport/bulk_throttle.hpp"

#include <algorithm>
#include <bit>
#include <chrono>
#include <limits>
#include <utility>

namespace phoenix::replication {

namespace {

constexpr std::uint64_t throttle_step_min = 4UL * 1024;
constexpr std::uint64_t throttle_step_max = 256UL * 1024;
/// A session may always queue this much. So sessions that share a bottleneck get equal shares of it.
constexpr std::uint64_t throttle_window_min = 2 * throttle_step_min;
constexpr std::uint64_t throttle_window_max = 128UL * 1024 * 1024;
constexpr std::size_t open_pings_max = 1024;

/// Returns `bytes * wanted / taken`, but at most twice `bytes`.
[[nodiscard]] std::uint64_t scale_bytes(std::uint64_t bytes, net::nanoseconds wanted,
                                        net::nanoseconds taken) noexcept {
    if (wanted >= 2 * taken) {
        return 2 * bytes;
    }
    const double factor = static_cast<double>(wanted.count()) / static_cast<double>(taken.count());
    return static_cast<std::uint64_t>(static_cast<double>(bytes) * factor);
}

} // namespace

net::monotonic_time bulk_throttle::ready_at(net::monotonic_time now) noexcept {
    if (delay_.count() == 0) {
        return now;
    }
    // Two compressed frames can fall just short of the window. A third would exceed it by half, which on a slow link
    // holds up heartbeats for too long.
    if (is_draining_ || sent_ - confirmed_ >= window_ - window_ / 32) {
        current_.was_full = true;
        awaits_pace_ = false;
        return net::no_deadline;
    }
    // Time that a late timer has lost is made up for. Idle time earns no credit.
    if (awaits_pace_) {
        resumed_ = now;
    } else if (now != resumed_) {
        paced_until_ = std::max(paced_until_, now);
    }
    const net::monotonic_time due = paced_until_ - delay_;
    awaits_pace_ = due > now;
    current_.was_full = current_.was_full || (awaits_pace_ && sent_ - confirmed_ >= window_ / 2);
    return due;
}

void bulk_throttle::sent(std::size_t bytes) noexcept {
    sent_ += bytes;
    if (is_busy()) {
        // On a long link, a whole window at once would be a long queue. So it is spread over most of a round trip.
        const double share = static_cast<double>(bytes) / static_cast<double>(window_);
        paced_until_ += std::chrono::duration_cast<net::nanoseconds>(base_ * share * 0.75);
    }
}

std::size_t bulk_throttle::frame_bytes_max() const noexcept {
    if (delay_.count() == 0) {
        return std::numeric_limits<std::size_t>::max();
    }
    const std::uint64_t bytes = is_busy() ? scale_bytes(window_, delay_, base_ + delay_) : window_;
    return std::max<std::size_t>(bytes / 2, step_bytes());
}

std::size_t bulk_throttle::step_bytes() const noexcept {
    return std::clamp(window_ / (is_busy() ? 16 : 4), throttle_step_min, throttle_step_max) / 8 * 8;
}

bool bulk_throttle::wants_ping() const noexcept {
    if (is_draining_) {
        return sent_ > pinged_ || open_.empty();
    }
    return delay_.count() > 0 && sent_ - pinged_ >= step_bytes();
}

std::uint64_t bulk_throttle::ping_sent(net::monotonic_time now) {
    if (open_.size() == open_pings_max) {
        open_.pop_front();
    }
    open_.push_back({now, sent_, sent_ - confirmed_});
    pinged_ = sent_;
    return ++pings_;
}

std::optional<net::monotonic_time> bulk_throttle::pong_received(net::monotonic_time now,
                                                                std::uint64_t number) noexcept {
    if (number > pings_ || pings_ - number >= open_.size()) {
        return std::nullopt;
    }
    const auto later_pings = open_.end() - static_cast<std::ptrdiff_t>(pings_ - number);
    const open_ping answered = *(later_pings - 1);
    open_.erase(open_.begin(), later_pings);

    if (now - burst_began_ > delay_ / 4) {
        burst_began_ = now;
        burst_bytes_ = 0;
    }
    burst_bytes_ += answered.position - std::exchange(confirmed_, answered.position);
    latest_ = now - answered.sent;
    if (answered.in_flight == 0) {
        base_ = latest_;
        base_measured_ = now;
        if (std::exchange(is_draining_, false)) {
            return answered.sent;
        }
    }
    base_ = std::min(base_, latest_);
    adjust_window(answered.in_flight);
    if (number >= current_.last_ping) {
        // The window shrinks only after two slow rounds, since a single one may be due to a stall.
        window_ = std::max({current_.window, previous_.window,
                            is_busy() ? throttle_window_min : std::min(window_, initial_window)});
        previous_ = std::exchange(current_, {.last_ping = pings_ + 1});
    }
    is_draining_ = is_draining_ || (is_congested() && is_base_stale(now));
    return answered.sent;
}

void bulk_throttle::adjust_window(std::uint64_t in_flight) noexcept {
    // Long links have more jitter, which must not be taken for a queue.
    const net::nanoseconds allowed = delay_ + base_ / 8;
    const bool has_queue = latest_ - base_ > allowed / 2;
    const std::uint64_t by_rate = has_queue
                                      ? scale_bytes(in_flight, base_ + allowed, latest_) + throttle_window_min
                                      : std::max(window_, 2 * in_flight);
    // A busy loop on either side confirms much data at once, but late. A smaller window would not cure that delay.
    const std::uint64_t by_burst = scale_bytes(burst_bytes_, base_ + base_ / 4 + 8 * delay_, latest_);
    const std::uint64_t wanted = std::min(std::max({by_rate, by_burst, in_flight / 2}), throttle_window_max);
    window_ = std::max(window_, wanted);
    current_.window = std::max(current_.window, wanted);
    current_.had_queue = current_.had_queue && has_queue;
}

bool bulk_throttle::is_base_stale(net::monotonic_time now) const noexcept {
    // A longer route looks like a queue, so the base is measured again from time to time. That costs two round trips.
    // The periods are aligned, so that the sessions of a node pause together, and do not measure each other's queues.
    using namespace std::chrono_literals;
    const std::chrono::seconds period(std::bit_ceil(static_cast<std::uint64_t>(32 * base_ / 1s) + 1));
    return now.time_since_epoch() / period != base_measured_.time_since_epoch() / period;
}

} // namespace phoenix::replication
