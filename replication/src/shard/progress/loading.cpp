#include "shard/progress/loading.hpp"

#include <phoenix/config.hpp>

#include "base/options_check.hpp"

#include <algorithm>
#include <ranges>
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

net::task<loading_gaps> loading::run() {
    observe();
    for (;;) {
        while (awaits_links()) {
            co_await next_change();
        }
        if (!co_await catch_up()) {
            continue;
        }
        if (verdict_ && host_.is_ready_to_open()) {
            break;
        }
        if (!verdict_ && !began_ && block_ == block::none) {
            set_block(block::despite_source);
        }
        co_await next_change();
    }
    facts_.starts_leniently = false;
    const opening_verdict strict = may_open(facts_);
    co_return loading_gaps{stalls_.stalled(), strict ? std::nullopt : std::optional(strict.error())};
}

net::task<bool> loading::catch_up() {
    while (!awaits_links()) {
        if (asked_among_ != acks_.link_changes()) {
            if (steps_.now() < next_ask_ && !are_all_linked()) {
                co_await next_change(next_ask_);
                continue;
            }
            acks_.ask_all();
            asked_among_ = acks_.link_changes();
            next_ask_ = net::later(steps_.now(), acks_.pace().round());
            wanted_.reset();
        }
        if (!wanted_ && have_all_answered()) {
            wanted_.emplace();
            for (const auto& [id, link] : acks_.links()) {
                if (!stalls_.is_stalled(link.peer.node)) {
                    wanted_->merge(link.has);
                }
            }
        }
        if (wanted_ && wanted_->leq(acks_.joined())) {
            co_return true;
        }
        co_await next_change();
    }
    co_return false;
}

// --- Observing.

net::task<> loading::next_change(net::monotonic_time deadline) {
    if (acks_.next_due() <= steps_.now()) {
        steps_.request_tick();
    }
    co_await steps_.next_tick(std::min({deadline, stalls_.next(), links_due()}));
    observe();
}

void loading::observe() {
    named_ = host_.expected_peers();
    if (stalls_.update(steps_.now())) {
        wanted_.reset();
    }
    judge();
    // The peer gets time to return.
    if (!is_promise_kept() && std::exchange(may_wait_again_, false)) {
        restart_wait();
    }
    const auto lacks_source = [this] {
        return !verdict_ && (std::holds_alternative<awaited::acceptance>(verdict_.error()) || !has_source());
    };
    if (block_ == block::without_source && !lacks_source() && !acks_.links().empty()) {
        // The first link has just come up, so the other peers get time to follow.
        restart_wait();
    }
    if (links_due() <= steps_.now()) {
        began_.reset();
        promised_ = {};
        judge();
    }
    if (verdict_ || began_) {
        block_ = block::none;
    } else if (lacks_source()) {
        set_block(block::without_source);
    }
}

void loading::judge() {
    facts_ = {.founding = host_.founding(),
              .has_waited = !began_,
              .is_refused = host_.is_refused(),
              .is_beside_open = std::ranges::any_of(acks_.links(),
                                                    [](const auto& each) {
                                                        return each.second.has_acked &&
                                                               each.second.phase == codec::node_phase::open;
                                                    }),
              .starts_leniently = options_.starts_leniently,
              .damage = host_.ask_witnesses()};
    if (evidence_) {
        facts_.emptiness = evidence_->update();
    }
    if (const member_list& members = acks_.others().members(); codec::is_guest(members.self())) {
        const auto is_source = [&](const peer_link& link) {
            return members.is_member(link.peer.node) && link.has_loaded && link.has_answered() &&
                   !stalls_.is_stalled(link.peer.node) && !acks_.others().is_replaced(link.peer);
        };
        const auto sources = std::ranges::count_if(acks_.links() | std::views::values, is_source);
        facts_.guest = {members.member_ids().size(), static_cast<std::size_t>(sources)};
    }
    // Damaged data shows that the cluster is not new, so no peer may conclude that all nodes are empty.
    acks_.set_empty(evidence_ && facts_.emptiness->unfinished.empty() && !facts_.damage &&
                    !facts_.is_refused);
    const auto is_hopeless = [this] {
        const auto* const wait = verdict_ ? nullptr : std::get_if<awaited::witnesses>(&verdict_.error());
        return wait != nullptr && wait->is_hopeless;
    };
    const bool was_hopeless = is_hopeless();
    verdict_ = may_open(facts_);
    if (is_blocked() && is_hopeless() && !was_hopeless) {
        host_.loading_blocked();
    }
}

void loading::set_block(block next) {
    if (std::exchange(block_, next) == block::none) {
        host_.loading_blocked();
    }
}

void loading::restart_wait() noexcept {
    began_ = steps_.now();
}

void loading::link_down(const peer_link& gone) {
    if (++breaks_[gone.peer] <= breaks_max && !stalls_.is_stalled(gone.peer.node)) {
        promised_.merge(gone.has);
        may_wait_again_ = true;
    }
}

// --- Conditions.

bool loading::awaits_links() const {
    return began_ && (acks_.links().empty() || !are_all_linked() || !is_promise_kept());
}

net::monotonic_time loading::links_due() const noexcept {
    const loading_options& limits = options_.loading;
    const bool is_short = named_.empty() || facts_.is_beside_open;
    return began_ ? net::later(*began_, is_short ? limits.links_max_beside_open : limits.links_max)
                  : net::no_deadline;
}

bool loading::are_all_linked() const noexcept {
    return std::ranges::all_of(named_, &named_peer::is_linked);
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

bool loading::has_source() const noexcept {
    return std::ranges::any_of(acks_.links(), [this](const auto& each) {
        return each.second.has_loaded && !stalls_.is_stalled(each.second.peer.node);
    });
}

bool loading::have_all_answered() const noexcept {
    return std::ranges::all_of(acks_.links(), [this](const auto& each) {
        return each.second.has_answered() || stalls_.is_stalled(each.second.peer.node);
    });
}

} // namespace phoenix::replication
