#include "cluster/identity_watch.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication {

namespace {

constexpr net::nanoseconds patience_max = std::chrono::minutes(5);
constexpr net::nanoseconds wary_time = std::chrono::minutes(10);

} // namespace

void identity_watch::hear_of(net::monotonic_time now, std::uint64_t incarnation) noexcept {
    if (rival_ == 0) {
        silent_since_ = now;
        patience_ = now < wary_until_ ? patience_ : patience_min;
    }
    rival_ = std::max(rival_, incarnation);
}

void identity_watch::see_rival(net::monotonic_time now) noexcept {
    is_fenced_ = true;
    silent_since_ = now;
}

void identity_watch::dispute(net::monotonic_time now, node_id peer) noexcept {
    // A peer that disputes one incarnation after the other is at fault itself.
    if (std::exchange(disputer_, peer) != peer || disputes_ > 0 || now >= wary_until_) {
        ++disputes_;
    }
}

void identity_watch::set_linked(net::monotonic_time now, bool is_linked) noexcept {
    if (!std::exchange(is_linked_, is_linked) && is_fenced_) {
        silent_since_ = now;
    }
}

void identity_watch::renewed(net::monotonic_time now) noexcept {
    patience_ = rival_ != 0 ? std::min(2 * patience_, patience_max) : patience_;
    wary_until_ = net::later(now, wary_time);
    rival_ = disputes_ = 0;
    is_fenced_ = false;
}

net::monotonic_time identity_watch::renewal_due() const noexcept {
    if (rival_ == 0) {
        // Without links, a renewal disturbs nobody.
        return disputes_ > (is_linked_ ? 1U : 0U) ? net::monotonic_time{} : net::no_deadline;
    }
    if (is_fenced_ && !is_linked_) {
        return net::no_deadline;
    }
    // A sign of life comes by way of a common peer, which can delay it by another interval.
    const net::monotonic_time missed =
        net::later(net::later(silent_since_, repeat_interval_), repeat_interval_);
    return is_fenced_ ? net::later(missed, patience_ / 2) : net::later(silent_since_, patience_);
}

} // namespace phoenix::replication
