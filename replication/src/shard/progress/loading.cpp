#include "shard/progress/loading.hpp"

#include <phoenix/config.hpp>

#include "base/options_check.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication {

namespace {

/// Maximum number of times that a broken link to the same process can delay loading. A node with data must open even if
/// the link breaks every time, for example because of an invalid object.
constexpr std::size_t breaks_max = 3;

} // namespace

void loading_options::validate() const {
    constexpr options_check expect("node_options", "tuning.loading.");
    expect(links_max >= net::nanoseconds(0), "links_max", "no less than zero");
    expect(links_max_beside_open >= net::nanoseconds(0), "links_max_beside_open", "no less than zero");
    expect(stall_max > net::nanoseconds(0), "stall_max", "more than zero");
    expect(stall_max_of_source >= stall_max, "stall_max_of_source", "at least stall_max");
}

bool loading::is_beside_open() const noexcept {
    return std::ranges::any_of(acks_.links(), [](const auto& each) {
        return each.second.has_acked && each.second.phase == codec::node_phase::open;
    });
}

bool loading::has_source() const noexcept {
    return std::ranges::any_of(acks_.links(), [this](const auto& each) {
        return each.second.has_loaded && !stalls_.is_stalled(each.second.peer.node);
    });
}

net::monotonic_time loading::links_due(const named_peers& named) const noexcept {
    return net::later(began_, named.empty() || is_beside_open() ? options_.links_max_beside_open
                                                                : options_.links_max);
}

void loading::link_down(const peer_link& gone) {
    if (++breaks_[gone.peer] <= breaks_max && !stalls_.is_stalled(gone.peer.node)) {
        promised_.merge(gone.has);
        may_wait_again_ = true;
    }
}

bool loading::is_promise_kept() const {
    if (promised_.leq(acks_.joined())) {
        return true;
    }
    batch_vector within_reach = acks_.joined();
    for (const auto& [id, link] : acks_.links()) {
        within_reach.merge(link.has);
    }
    return promised_.leq(within_reach);
}

void loading::ask(net::monotonic_time now) {
    next_ask_ = net::later(now, acks_.pace().round());
    acks_.ask_all();
    asked_among_ = acks_.link_changes();
    wanted_.reset();
}

void loading::update_links(net::monotonic_time now, const named_peers& named) {
    if (const bool was_interrupted = std::exchange(is_interrupted_, !is_promise_kept());
        is_interrupted_ && !was_interrupted && std::exchange(may_wait_again_, false)) {
        // Starts the wait again, to give the peer time to return.
        began_ = now;
        waited_ = false;
    }
    if (asked_among_ != acks_.link_changes() &&
        (next_ask_ <= now || std::ranges::all_of(named, &named_peer::is_linked))) {
        ask(now);
    }
    if (!waited_ && links_due(named) <= now) {
        waited_ = true;
        promised_ = {};
        is_interrupted_ = false;
        // Peers may have received more batches during the wait, so they are asked again.
        ask(now);
    }
    check();
}

bool loading::is_done(net::monotonic_time now, const named_peers& named, bool needs_open_peer,
                      bool lacks_evidence) {
    const bool must_wait = (needs_open_peer && !is_beside_open()) || (lacks_evidence && !has_source());
    if (is_blocked_ && !must_wait) {
        // The first link has just come up, so the other peers get time to follow.
        began_ = now;
        waited_ = false;
    }
    update_links(now, named);
    if (stalls_.update(now)) {
        wanted_.reset();
    }
    next_ = stalls_.next();
    has_drained_sources_ = has_drained_sources_ && lacks_evidence;
    is_blocked_ = must_wait && waited_;
    if (is_blocked_) {
        return false;
    }
    const bool is_linked = !acks_.links().empty() && std::ranges::all_of(named, &named_peer::is_linked);
    if ((!is_linked || is_interrupted_ || must_wait) && !waited_) {
        next_ = std::min(next_, links_due(named));
        return false;
    }
    if (asked_among_ != acks_.link_changes()) {
        next_ = std::min(next_, next_ask_);
        return false;
    }
    const auto owes_answer = [this](const auto& each) {
        return !each.second.has_answered() && !stalls_.is_stalled(each.second.peer.node);
    };
    if (std::ranges::any_of(acks_.links(), owes_answer)) {
        return false;
    }
    if (!wanted_) {
        wanted_.emplace();
        for (const auto& [id, link] : acks_.links()) {
            if (!stalls_.is_stalled(link.peer.node)) {
                wanted_->merge(link.has);
            }
        }
    }
    if (lacks_evidence && wanted_->leq(acks_.joined())) {
        // A damaged node needs more than one source, so it can be blocked beside an open peer.
        has_drained_sources_ = has_drained_sources_ || waited_;
        next_ = waited_ ? next_ : std::min(next_, links_due(named));
    }
    return !lacks_evidence && wanted_->leq(acks_.joined());
}

void loading::check() const noexcept {
    PHOENIX_ASSERT(!waited_ || !is_interrupted_,
                   "the wait for links is over, so no broken link interrupts it", waited_, is_interrupted_);
}

} // namespace phoenix::replication
