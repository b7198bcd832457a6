#include "shard/delta/source_selector.hpp"

#include <phoenix/replication/detail/identity.hpp>

#include <algorithm>
#include <tuple>

namespace phoenix::replication {

namespace {

/// Limits the backoff to 2^5 times delta_options::switch_delay.
constexpr int switches_counted_max = 5;
/// A node stays away from an origin that was late for this many times its patience.
constexpr int return_backoff = 8;

} // namespace

// --- Events.

void source_selector::link_up(net::monotonic_time now, peer_link& added) {
    peers_[added.id] = {};
    const auto found = origins_.find(added.peer);
    if (found == origins_.end()) {
        return;
    }
    const peer_link* const source = found->second.source;
    if (source->has.at(added.peer) > context_.joined.vector.at(added.peer)) {
        // The origin would send the same backlog. This cancellation precedes the first ack, for which the origin waits.
        unsent_[added.id][added.peer] = true;
    } else {
        set_source(*found, &added);
        unsent_.erase(added.id);
        watch(now, *found);
    }
}

void source_selector::link_down(net::monotonic_time now, const peer_link& gone) {
    peers_.erase(gone.id);
    for (auto each = origins_.begin(); each != origins_.end();) {
        auto& [origin, state] = *each;
        state.failed.erase(gone.id);
        if (origin == gone.peer) {
            state.returns_after.reset();
        }
        if (state.probes && state.probes->rival == &gone) {
            state.probes.reset();
        }
        if (state.source == &gone) {
            peer_link* const own = origin != gone.peer ? context_.acks.find_link(origin) : nullptr;
            set_source(*each, own != nullptr ? own : find_rival(*each));
            watch(now, *each);
        }
        if (state.source != nullptr) {
            ++each;
        } else {
            set_timer(*each, net::no_deadline);
            each = origins_.erase(each);
        }
    }
    unsent_.erase(gone.id);
}

void source_selector::ack_received(net::monotonic_time now, peer_link& from) {
    for (const auto& [origin, number] : from.reported) {
        if (number <= context_.joined.vector.at(origin)) {
            continue;
        }
        const auto [found, is_new] = origins_.try_emplace(origin);
        origin_state& state = found->second;
        state.reported = std::max(state.reported, number);
        if (is_new) {
            state.source = context_.acks.find_link(origin);
        }
        if (state.source == nullptr) {
            set_source(*found, &from);
        }
        if (state.due == net::no_deadline) {
            watch(now, *found);
        }
    }
    const auto own = origins_.find(from.peer);
    if (own != origins_.end() && own->second.source != &from) {
        origin_state& state = own->second;
        state.returns_after = state.returns_after.value_or(from.has.at(from.peer));
        if (state.due == net::no_deadline) {
            watch(now, *own);
        }
    }
}

void source_selector::erase_retired() {
    const batch_vector& joined = context_.joined.vector.entries();
    std::erase_if(timers_, [&](const auto& each) { return joined.is_retired(each.second); });
    std::erase_if(origins_, [&](const entry& each) { return joined.is_retired(each.first); });
}

// --- Judging sources.

net::monotonic_time source_selector::serve(net::monotonic_time now, bool is_transferring) {
    while (!is_transferring && !timers_.empty() && timers_.begin()->first <= now) {
        examine(now, *origins_.find(timers_.begin()->second));
    }
    if (!unsent_.empty()) [[unlikely]] {
        send_subscriptions();
    }
    return is_transferring || timers_.empty() ? net::no_deadline : timers_.begin()->first;
}

net::nanoseconds source_selector::patience(const origin_state& origin) const noexcept {
    const std::int64_t factor = context_.acks.pace().turns() << origin.switches;
    const net::nanoseconds half =
        std::min(context_.options.switch_delay / 2, context_.options.stall_max / 8 / factor);
    return std::max(half * factor, net::nanoseconds(1));
}

void source_selector::set_timer(entry& origin, net::monotonic_time due) {
    timers_.erase({origin.second.due, origin.first});
    origin.second.due = due;
    if (due != net::no_deadline) {
        timers_.emplace(due, origin.first);
    }
}

void source_selector::watch(net::monotonic_time now, entry& origin) {
    origin_state& state = origin.second;
    if ((now - state.switched) / 3 > context_.options.stall_max) {
        state.switches = 0;
    }
    state.joined = context_.joined.vector.at(origin.first);
    state.wanted = state.reported;
    state.since = now;
    state.probes.reset();
    const bool has_work = state.joined < state.wanted || state.returns_after;
    set_timer(origin, has_work ? net::later(now, patience(state)) : net::no_deadline);
}

void source_selector::examine(net::monotonic_time now, entry& origin) {
    auto& [id, state] = origin;
    const std::uint64_t joined = context_.joined.vector.at(id);
    const bool has_waited = state.switches == 0 || now - state.switched >= return_backoff * patience(state);
    if (state.returns_after && joined >= *state.returns_after && has_waited) {
        set_source(origin, context_.acks.find_link(id));
        return watch(now, origin);
    }
    const peer_link& source = *state.source;
    const bool is_busy = (source.peer == id || source.has.at(id) >= state.wanted) &&
                         peers_.at(source.id).delivered > state.since;
    if (joined >= state.wanted || (is_busy && joined > state.joined)) {
        state.failed.erase(source.id);
        return watch(now, origin);
    }
    set_timer(origin, net::later(now, std::max(patience(state) / 2, net::nanoseconds(1))));
    // The source may be sending a large batch, or the batches of other origins.
    if (!is_busy || state.failed.contains(source.id) ||
        now - peers_.at(source.id).delivered > patience(state) + source.round_trip() ||
        now - state.since > context_.options.stall_max) {
        judge(now, origin);
    }
}

void source_selector::judge(net::monotonic_time now, entry& origin) {
    auto& [id, state] = origin;
    const peer_link& source = *state.source;
    const auto acquit = [&] {
        origin.second.reported = 0;
        watch(now, origin);
    };
    const std::uint64_t joined = context_.joined.vector.at(id);
    const bool is_overdue = now - state.since >= context_.options.stall_max / 4;
    // Acks overtake batches, and one frame can take long on a slow link.
    const bool is_under_way = source.has.at(id) > joined;
    if (is_under_way && !is_overdue && !has_failed(state, source)) {
        return;
    }
    if (!state.probes) {
        if (peer_link* const rival = find_rival(origin)) {
            state.probes = trial{rival, context_.acks.ask(rival->id), context_.acks.ask(source.id), now};
            return;
        }
        if (is_under_way) {
            // The source may have missed the subscription. Repeating it causes no second copy.
            unsent_[source.id][id] = false;
        }
        return acquit();
    }
    trial& asked = *state.probes;
    if (!asked.rival->probes.is_answered(asked.rival_probe)) {
        if (now - asked.began > context_.options.stall_max / 4 + asked.rival->round_trip()) {
            state.failed.insert(asked.rival->id);
            state.probes.reset();
        }
        return;
    }
    asked.deadline = std::min(asked.deadline, net::later(now, patience(state) + 2 * source.round_trip()));
    if (now < asked.deadline) {
        return;
    }
    if (asked.rival->has.at(id) <= joined || (joined > state.joined && has_failed(state, *asked.rival))) {
        return watch(now, origin);
    }
    if (source.peer == id && !is_under_way && source.probes.is_answered(asked.source_probe)) {
        // The rival has reported batches that were never made.
        return acquit();
    }
    if (is_under_way) {
        state.failed.insert(source.id);
    }
    ++context_.counters.source_switches;
    state.switches = std::min(state.switches + 1, switches_counted_max);
    state.switched = now;
    set_source(origin, asked.rival);
    watch(now, origin);
}

bool source_selector::has_failed(const origin_state& origin, const peer_link& link) const {
    return peers_.at(link.id).is_unable || origin.failed.contains(link.id);
}

peer_link* source_selector::find_rival(const entry& origin) {
    const peer_link& source = *origin.second.source;
    // Peers that have failed take turns, so that the one which can deliver is found in the end.
    const auto rank = [&](const peer_link& link) {
        if (has_failed(origin.second, link)) {
            return std::tuple(false, std::uint64_t{0}, link.id > source.id);
        }
        return std::tuple(true, link.has.at(origin.first), link.peer == origin.first);
    };
    const std::uint64_t joined = context_.joined.vector.at(origin.first);
    const peer_link* best = nullptr;
    for (const auto& [id, link] : context_.acks.links()) {
        if (&link != &source && link.has.at(origin.first) > joined &&
            (best == nullptr || rank(link) > rank(*best))) {
            best = &link;
        }
    }
    return best != nullptr ? &context_.acks.link(best->id) : nullptr;
}

// --- Subscriptions.

void source_selector::set_source(entry& origin, peer_link* source) {
    if (const peer_link* const former = std::exchange(origin.second.source, source)) {
        unsent_[former->id][origin.first] = true;
    }
    if (source != nullptr) {
        unsent_[source->id][origin.first] = false;
    }
    origin.second.returns_after.reset();
}

void source_selector::send_subscriptions() {
    for (const auto& [link, changes] : unsent_) {
        if (peer_link& to = context_.acks.link(link); to.reported_phase) {
            // The source begins after the last batch that this node has reported to it.
            context_.acks.acknowledge_all(to);
        }
        for (const bool cancels : {true, false}) {
            codec::batch_subscription message{{}, cancels};
            for (const auto& [origin, is_cancelled] : changes) {
                if (message.origins.size() == entries_per_frame(context_.options.frames)) {
                    context_.out.send(link, codec::encode(message, context_.options.frames));
                    message.origins.clear();
                }
                if (is_cancelled == cancels) {
                    message.origins.push_back(to_wire(origin));
                }
            }
            if (!message.origins.empty()) {
                context_.out.send(link, codec::encode(message, context_.options.frames));
            }
        }
    }
    unsent_.clear();
}

} // namespace phoenix::replication
