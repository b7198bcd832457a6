#include "agents/cache/authority.hpp"

#include <phoenix/config.hpp>

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

namespace phoenix::replication::agents::detail {

namespace {

/// A promise is renewed after this fraction of its duration.
constexpr int renewals_per_promise = 4;
/// A refused ask is repeated after this fraction of a lease.
constexpr int retries_per_lease = 16;
/// A node without own entries keeps its authority for this many leases after an update.
constexpr int idle_leases = 4;
/// A promise is up to two round trips old when it backs a lease, and that lease needs another one to reach its holder.
constexpr int round_trips_per_lease = 6;

} // namespace

void authority::change_view(net::monotonic_time now, std::uint64_t view) {
    if (view != 0 && !std::exchange(has_had_view_, true)) {
        // The previous process may still run. Its peers have backed it until they heard of this one, during the load.
        // Its leases may have grown. No peer can rule that out, since their holders need not be members any more.
        const cache_options& options = shared_.options;
        obligations_end_ = now + std::max({options.lease, options.lease_max, options.previous_lease});
    }
    shared_.store.flush();
    view_ = view;
    grace_end_ = obligations_end_;
    given_.clear();
    received_.clear();
    end_ = majority_end();
    for (auto& [id, link] : shared_.links) {
        link.next_ask = now;
    }
}

net::monotonic_time authority::majority_end() const {
    const std::size_t others_needed = shared_.members.size() / 2;
    if (view_ == 0 || received_.size() < others_needed) {
        return {};
    }
    if (others_needed == 0) {
        return net::no_deadline;
    }
    std::vector<net::monotonic_time> ends;
    ends.reserve(received_.size());
    for (const auto& [node, end] : received_) {
        ends.push_back(end);
    }
    std::ranges::sort(ends, std::greater<>());
    return ends[others_needed - 1];
}

void authority::flush_if_lapsed(net::monotonic_time now) noexcept {
    if (!is_held(now) && shared_.store.has_own_entries()) {
        shared_.store.flush();
    }
}

void authority::request(net::monotonic_time now) noexcept {
    requested_until_ = now + idle_leases * shared_.lease;
}

net::monotonic_time authority::back_lease(net::monotonic_time now, net::nanoseconds wanted) noexcept {
    PHOENIX_ASSERT(is_held(now), "only an owner with authority grants leases");
    const net::monotonic_time end = std::min(end_, now + std::min(wanted, shared_.lease));
    obligations_end_ = std::max(obligations_end_, end);
    return end;
}

codec::cache_promise authority::promise(net::monotonic_time now, const crdt::replica_id& asker,
                                        const codec::cache_promise_request& ask, bool is_replaced) {
    codec::cache_promise answer;
    if (view_ != 0 && ask.view == view_ && is_free(now) && !is_replaced &&
        std::ranges::binary_search(shared_.members, asker.node)) {
        given_promise& given = given_[asker.node];
        if (given.incarnation == asker.incarnation || now >= given.end) {
            answer.duration = std::min(ask.duration, shared_.lease);
            given = {asker.incarnation, std::max(given.end, now + answer.duration)};
            obligations_end_ = std::max(obligations_end_, given.end);
        }
    }
    return answer;
}

void authority::receive_answer(link_id link, std::uint64_t view, net::monotonic_time asked,
                               const result<codec::cache_promise>& answer) {
    const auto found = shared_.links.find(link);
    if (found == shared_.links.end()) {
        return;
    }
    cache_link& from = found->second;
    const net::monotonic_time now = shared_.now();
    const net::nanoseconds duration = std::min(answer.value.duration, shared_.lease);
    from.lacks_cache = answer.error == errc::unknown_method;
    if (!answer || view != view_ || duration == net::nanoseconds(0)) {
        from.next_ask = now + (from.lacks_cache ? shared_.lease : shared_.lease / retries_per_lease);
        return;
    }
    // The new promise must not hide a gap after the previous ones.
    flush_if_lapsed(now);
    net::monotonic_time& end = received_[from.peer.node];
    end = std::max(end, shared_.end_of(asked, duration));
    end_ = majority_end();
    from.next_ask = asked + duration / renewals_per_promise;
}

void authority::follow_round_trip(net::monotonic_time now) {
    const cache_options& options = shared_.options;
    round_trip_due_ = now + options.lease / retries_per_lease;
    net::nanoseconds longest{0};
    for (const auto& [id, link] : shared_.links) {
        if (link.round_trip && !link.lacks_cache) {
            longest = std::max(longest, link.round_trip());
        }
    }
    shared_.lease = std::max(options.lease, std::min(round_trips_per_lease * longest, options.lease_max));
}

net::monotonic_time authority::tick(net::monotonic_time now) {
    if (now >= round_trip_due_) {
        follow_round_trip(now);
    }
    flush_if_lapsed(now);
    const bool has_entries = shared_.store.has_own_entries();
    if (view_ == 0 || (!has_entries && now >= requested_until_)) {
        return net::no_deadline;
    }
    net::monotonic_time next = has_entries ? end_ : net::no_deadline;
    for (auto& [id, link] : shared_.links) {
        if (!shared_.calls->has_room(id, promise_method) || link.peer.node == shared_.self.node ||
            !std::ranges::binary_search(shared_.members, link.peer.node)) {
            continue;
        }
        if (now < link.next_ask) {
            next = std::min(next, link.next_ask);
        } else {
            shared_.calls->start<codec::cache_promise>(
                id, promise_method, codec::cache_promise_request{view_, shared_.lease}, no_timeout,
                std::bind_front(&authority::receive_answer, this, id, view_, now));
        }
    }
    return next;
}

} // namespace phoenix::replication::agents::detail
