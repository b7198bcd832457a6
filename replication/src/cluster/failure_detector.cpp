#include "cluster/failure_detector.hpp"

#include <phoenix/config.hpp>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <numbers>
#include <utility>

namespace phoenix::replication {

namespace {

/// A lower limit on the standard deviation of the intervals between heartbeats. Without it, a peer with very
/// regular heartbeats would be suspected after a delay of a few milliseconds.
constexpr net::nanoseconds deviation_min = std::chrono::milliseconds(150);

} // namespace

void failure_detector::history::add(net::nanoseconds interval) noexcept {
    PHOENIX_ASSERT(intervals.capacity() >= samples_max, "adding a sample allocates no memory",
                   intervals.capacity());
    const float seconds = std::chrono::duration<float>(interval).count();
    if (intervals.size() < samples_max) {
        intervals.push_back(seconds);
    } else {
        intervals[std::exchange(oldest, (oldest + 1) % samples_max)] = seconds;
    }
    // The sums are computed anew, since running sums would accumulate rounding errors.
    double sum = 0;
    double squares = 0;
    for (const float each : intervals) {
        const auto sample = static_cast<double>(each);
        sum += sample;
        squares += sample * sample;
    }
    const auto count = static_cast<double>(intervals.size());
    mean = sum / count;
    deviation = std::sqrt(std::max(squares / count - mean * mean, 0.0));
}

void failure_detector::history::discount_stall(net::monotonic_time now) noexcept {
    if (now > own_due) {
        heard += now - own_due;
        own_due = now;
        is_exact = false;
    }
}

void failure_detector::link_up(net::monotonic_time now, const crdt::replica_id& peer) {
    auto found = nodes_.find(peer.node);
    if (found == nodes_.end() || found->second.incarnation < peer.incarnation) {
        history fresh;
        fresh.incarnation = peer.incarnation;
        fresh.intervals.reserve(samples_max);
        fresh.add(interval_);
        if (found == nodes_.end() && nodes_.size() >= nodes_max) {
            evict_oldest();
        }
        found = nodes_.insert_or_assign(peer.node, std::move(fresh)).first;
    }
    if (history& known = found->second; known.incarnation == peer.incarnation) {
        known.heard = now;
        known.own_due = now;
        known.is_exact = false;
        heartbeat_sent(now, peer);
    }
}

void failure_detector::link_down(net::monotonic_time now, const crdt::replica_id& peer) noexcept {
    if (history* const known = find_linked(peer)) {
        known->discount_stall(now);
        known->own_due = net::no_deadline;
    }
}

void failure_detector::heartbeat_received(net::monotonic_time now, const crdt::replica_id& peer) noexcept {
    if (history* const known = find_linked(peer)) {
        known->discount_stall(now);
        if (known->is_exact) {
            known->add(now - known->heard);
        }
        known->heard = now;
        // After a stall, heartbeats that have waited in the socket arrive all at once.
        known->is_exact = now < known->own_due;
    }
}

void failure_detector::heartbeat_sent(net::monotonic_time now, const crdt::replica_id& peer) noexcept {
    if (history* const known = find_linked(peer)) {
        known->discount_stall(now);
        // The margin keeps the usual lateness of a timer from counting as a stall.
        known->own_due = now + interval_ + interval_ / 16;
    }
}

double failure_detector::phi(net::monotonic_time now, node_id node) const noexcept {
    const auto found = nodes_.find(node);
    if (found == nodes_.end()) {
        return 0;
    }
    using seconds = std::chrono::duration<double>;
    const history& known = found->second;
    const double silence = seconds(std::min(now, known.own_due) - known.heard).count();
    const double deviation = std::max(known.deviation, seconds(deviation_min).count());
    const double later = std::erfc((silence - known.mean) / (deviation * std::numbers::sqrt2)) / 2;
    if (later >= 1) {
        return 0;
    }
    return later > 0 ? std::min(-std::log10(later), phi_max) : phi_max;
}

failure_detector::history* failure_detector::find_linked(const crdt::replica_id& peer) noexcept {
    const auto found = nodes_.find(peer.node);
    const bool is_linked = found != nodes_.end() && found->second.incarnation == peer.incarnation &&
                           found->second.own_due != net::no_deadline;
    return is_linked ? &found->second : nullptr;
}

void failure_detector::evict_oldest() noexcept {
    const auto oldest = std::ranges::min_element(nodes_, {}, [](const auto& each) {
        return each.second.own_due == net::no_deadline ? each.second.heard : net::no_deadline;
    });
    // A linked node keeps its history even beyond the limit, since a node without one is never suspected.
    if (oldest->second.own_due == net::no_deadline) {
        nodes_.erase(oldest);
    }
}

} // namespace phoenix::replication
