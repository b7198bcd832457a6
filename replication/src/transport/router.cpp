#include "transport/router.hpp"

#include <phoenix/net/connect.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "transport/backoff.hpp"
#include "transport/session_constants.hpp"
#include "transport/socket_transport.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <utility>

namespace phoenix::replication {

namespace {

/// The number of peers that get a probe in one round. The next round continues with others.
constexpr std::size_t probes_max = 8;

/// For each time that this many members are absent, the longest pause between two attempts grows by its usual length.
constexpr std::int64_t absent_members_few = 16;

/// Returns the text of the present exception, unless that is a cancellation.
[[nodiscard]] std::string message_unless_canceled() {
    if (net::loop::is_cancellation(std::current_exception())) {
        throw;
    }
    return net::message_of(std::current_exception());
}

[[nodiscard]] bool is_at(const target_status& target, const std::string& address) noexcept {
    return !address.empty() && (target.address == address || target.name == address);
}

} // namespace

void router::set_members(const std::map<node_id, std::string>& addresses) {
    std::erase_if(members_, [&](const auto& each) {
        each.second->is_removed = !addresses.contains(each.first);
        if (each.second->is_removed) {
            relay_.close(each.first);
            state_.sessions.set_announced(each.first, "");
            state_.sessions.notify(each.first);
        }
        return each.second->is_removed;
    });
    for (const auto& [node, address] : addresses) {
        state_.sessions.set_announced(node, address);
        if (member_ptr& known = members_[node]; known == nullptr) {
            known = std::make_shared<member>(member{.node = node});
            follow(known);
        }
    }
}

void router::attribute(std::vector<target_status>& targets) const {
    for (target_status& each : targets) {
        for (auto known = members_.begin(); each.is_missing() && known != members_.end(); ++known) {
            const node_id node = known->first;
            const session* const link = state_.sessions.find(node);
            if (link != nullptr && link->relay() != 0 &&
                (each.node == node || is_at(each, state_.sessions.announced(node)))) {
                each.node = node;
                each.is_linked = true;
                each.failure.clear();
            }
        }
    }
}

net::task<> router::run() {
    co_await net::with_scope(&router::serve, this);
}

net::task<> router::serve(net::scope& children, router* self) {
    self->children_ = &children;
    const scope_exit stopped([self] { self->children_ = nullptr; });
    for (const auto& [node, each] : self->members_) {
        self->follow(each);
    }
    co_await net::sleep_until(net::no_deadline);
}

void router::follow(const member_ptr& added) {
    if (children_ != nullptr) {
        children_->spawn(keep_direct(added));
        children_->spawn(keep_linked(added));
    }
}

// --- The direct path.

net::task<> router::keep_direct(member_ptr peer) {
    const session_options& options = state_.options;
    const std::string& address = state_.sessions.announced(peer->node);
    const auto is_due = [&] {
        return !peer->is_removed && !address.empty() && neighbour(peer->node) == nullptr &&
               !state_.sessions.is_cut(peer->node);
    };
    const auto is_dialled = [&](const target_status& each) {
        return is_at(each, address);
    };
    // If both nodes dialled at once, one session would replace the other.
    const int delay = state_.who.self.node < peer->node ? 1 : 4;
    backoff pauses(state_.loop, std::min(delay * options.first_pause, options.longest_pause),
                   options.longest_pause);
    for (std::string last_failure; !peer->is_removed;) {
        const net::monotonic_time began = state_.loop.now();
        while (!peer->is_removed && !is_due()) {
            co_await state_.sessions.until_changed(peer->node);
        }
        if (state_.loop.now() - began >= options.longest_pause) {
            pauses.reset();
        }
        // Members dial no guests, so one that returns must be found soon.
        const bool is_sole_dialer = codec::is_guest(state_.who.self.node) && !codec::is_guest(peer->node);
        const net::nanoseconds pause = is_sole_dialer ? pauses.next() : spaced(pauses.next());
        co_await net::sleep_for(pause);
        if (!is_due() || std::ranges::any_of(seeds_.status(), is_dialled)) {
            continue;
        }
        const std::string failure = co_await dial(peer, address);
        if (!failure.empty()) {
            state_.loop.log(
                last_failure.empty() ? net::log_level::info : net::log_level::debug, session_component,
                "dial_failed",
                fmt::format("no direct link to node {} at {}, retrying: {}", peer->node, address, failure),
                {{"node", state_.who.self.node}, {"address", address}, {"reason", failure}});
        }
        last_failure = failure;
    }
}

net::task<std::string> router::dial(member_ptr peer, std::string address) {
    std::string failure;
    try {
        const std::vector<net::endpoint> found = co_await net::resolve_address(address);
        for (const net::endpoint& each : found) {
            const dial_result result = co_await opener_.connect_to(peer->node, each);
            if (neighbour(peer->node) != nullptr) {
                co_return std::string();
            }
            failure = result.is_self ? "the address leads back to this node" : result.failure;
        }
    } catch (...) {
        failure = message_unless_canceled();
    }
    co_return failure;
}

// --- Detours.

net::task<> router::keep_linked(member_ptr peer) {
    const session_options& options = state_.options;
    // The first pause is the time for a direct connection.
    const net::nanoseconds first = options.ping_interval / 2 + net::nanoseconds(1);
    backoff pauses(state_.loop, first, std::max(first, options.longest_pause));
    while (!peer->is_removed) {
        if (!lacks_link(peer->node)) {
            peer->is_probing = false;
            peer->tried.clear();
            const net::monotonic_time began = state_.loop.now();
            co_await state_.sessions.until_changed(peer->node);
            peer->linked_at = state_.loop.now();
            if (state_.loop.now() - began >= options.ping_interval) {
                pauses.reset();
            }
        }
        const session* const quiet = state_.sessions.find(peer->node);
        if (quiet != nullptr) {
            // A long pause could outlast each session on a path that stalls soon after the handshake.
            pauses.reset();
        }
        const net::nanoseconds grace = quiet != nullptr ? quiet->grace() : net::nanoseconds(0);
        co_await net::sleep_for(std::max(spaced(pauses.next()), grace));
        // In a storm, links are late because nodes are overloaded. Detours would add to that load.
        const net::monotonic_time now = state_.loop.now();
        if (!peer->is_removed && lacks_link(peer->node) && now >= peer->busy_until &&
            !storm_.is_raging(now)) {
            probe(*peer);
        }
    }
}

void router::probe(member& target) {
    const bool was_unanswered = std::exchange(target.is_probing, true);
    if (was_unanswered) {
        target.tried.clear();
    }
    const codec::frame frame = codec::encode(codec::route{
        .step = codec::route_step::probe, .origin = state_.who.self.node, .target = target.node});
    // A member that stays away must not disable the hold-downs for good.
    if (was_unanswered && state_.loop.now() - session_host::hold_down_max < target.linked_at) {
        release_hold_downs(frame);
    }
    auto next = members_.upper_bound(target.last_asked);
    for (std::size_t seen = 0, sent = 0; seen < members_.size() && sent < probes_max; ++seen, ++next) {
        next = next == members_.end() ? members_.begin() : next;
        session* const link = neighbour(next->first);
        if (link != nullptr && link->routes() && next->first != target.node && !link->is_silent() &&
            !target.tried.contains(next->first) && !codec::is_guest(next->first)) {
            link->send(frame);
            target.last_asked = next->first;
            ++sent;
        }
    }
}

void router::release_hold_downs(const codec::frame& probe) {
    for (const auto& [node, each] : members_) {
        if (session* const link = state_.sessions.find(node);
            link != nullptr && link->relay() != 0 && link->routes()) {
            host_.release_hold_down(node);
            link->send(probe);
        }
    }
}

void router::received(const session& from, const codec::route& message) {
    const node_id self = state_.who.self.node;
    const node_id sender = from.peer().replica.node;
    if (from.relay() != 0 && message.step == codec::route_step::probe) {
        return host_.release_hold_down(sender);
    }
    // The two nodes may not have the same list of members yet, so this is no violation.
    if (children_ == nullptr || neighbour(sender) != &from || message.origin == message.target) {
        return;
    }
    if (message.origin == self || message.target == self) {
        serve_as_end(sender, message);
    } else {
        serve_as_relay(sender, message);
    }
}

void router::serve_as_relay(node_id sender, codec::route message) {
    using enum codec::route_step;
    session* const origin = neighbour(node_id(message.origin));
    session* const target = neighbour(node_id(message.target));
    if (origin == nullptr || target == nullptr || !origin->routes() || !target->routes() ||
        !relay_.has_room_for(node_id(message.origin), node_id(message.target))) {
        return;
    }
    if (message.step == probe && sender == message.origin) {
        target->send(codec::encode(message));
    } else if (message.step == answer && sender == message.target) {
        origin->send(codec::encode(message));
    } else if (message.step == open && sender == message.origin) {
        relay::offer made = relay_.open(node_id(message.origin), node_id(message.target));
        children_->spawn(std::move(made.work));
        message.step = offer;
        message.ticket = made.tickets[0];
        origin->send(codec::encode(message));
        message.ticket = made.tickets[1];
        target->send(codec::encode(message));
    }
}

void router::serve_as_end(node_id via, codec::route message) {
    using enum codec::route_step;
    const node_id self = state_.who.self.node;
    const bool is_origin = message.origin == self;
    const auto found = members_.find(node_id(is_origin ? message.target : message.origin));
    const std::string address = address_of(via);
    if (found == members_.end() || found->first == via || address.empty()) {
        return;
    }
    member& peer = *found->second;
    session& link = *neighbour(via);
    const auto hold_back = [&] {
        peer.is_probing = false;
        peer.busy_until = net::later(state_.loop.now(), state_.options.ping_interval + 8 * link.round_trip());
    };
    // If both ends are probing, the one with the lower id opens the detour. The other's probe shows it a way, too.
    const bool shows_way = is_origin ? message.step == answer : message.step == probe && self < peer.node;
    if (shows_way && peer.is_probing && lacks_link(peer.node) && peer.tried.insert(via).second) {
        hold_back();
        link.send(codec::encode(codec::route{.step = open, .origin = self, .target = peer.node}));
    } else if (message.step == probe && !is_origin) {
        peer.is_probing = false;
        message.step = answer;
        link.send(codec::encode(message));
    } else if (message.step == offer && peer.detours < relay::splices_of_pair_max) {
        hold_back();
        const handshake::side side = is_origin ? handshake::side::dialer : handshake::side::acceptor;
        children_->spawn(open_detour(found->second, {side, address, peer.node, via}, message.ticket));
        ++peer.detours;
    }
}

net::task<> router::open_detour(member_ptr peer, link_route route, digest256 ticket) {
    const scope_exit ended([&] { --peer->detours; });
    const session_options& options = state_.options;
    std::string failure;
    try {
        net::stream socket = co_await net::with_deadline(net::connect_to(route.address, options.stream),
                                                         options.connect_deadline);
        socket.enqueue(std::as_bytes(std::span(relay_opening)));
        socket.enqueue(ticket);
        frame_stream frames(make_transport(std::move(socket)), state_.who.frames);
        const bool is_dialer = route.side == handshake::side::dialer;
        const std::size_t secret = is_dialer ? peer->secret : 0;
        const greeting met = co_await host_.open(frames, route, secret);
        if (is_dialer && met.refusal && met.refusal->reason() == close_reason::wrong_proof) {
            peer->secret = (peer->secret + 1) % (state_.who.secret_fallbacks.size() + 1);
        }
        if (met.refusal) {
            state_.check_fenced(*met.refusal);
        }
        failure = met.failure && !met.is_duplicate() ? net::message_of(met.failure) : "";
    } catch (...) {
        failure = message_unless_canceled();
    }
    if (!failure.empty()) {
        state_.loop.log(net::log_level::info, session_component, "detour_failed",
                        fmt::format("no link to node {} through node {} at {}: {}", peer->node, route.relay,
                                    route.address, failure),
                        {{"node", state_.who.self.node},
                         {"peer", peer->node},
                         {"relay", route.relay},
                         {"reason", failure}});
    }
}

net::nanoseconds router::spaced(net::nanoseconds pause) const noexcept {
    // A member that returns dials by itself. So a long list of dead ones need not keep this node busy.
    const auto absent =
        static_cast<std::int64_t>(members_.size() - std::min(members_.size(), state_.sessions.peers()));
    return 2 * pause > state_.options.longest_pause ? pause * (1 + absent / absent_members_few) : pause;
}

bool router::lacks_link(node_id node) const noexcept {
    const session* const link = state_.sessions.find(node);
    return link == nullptr || link->is_silent();
}

session* router::neighbour(node_id node) const noexcept {
    session* const link = state_.sessions.find(node);
    return link != nullptr && link->relay() == 0 && members_.contains(node) ? link : nullptr;
}

std::string router::address_of(node_id node) const {
    // An address that has worked from here is better than the one that the node has announced.
    if (const session& link = *neighbour(node); link.side() == handshake::side::dialer) {
        return link.address();
    }
    for (const target_status& each : seeds_.status()) {
        if (each.node == node && each.is_linked) {
            return each.address;
        }
    }
    return state_.sessions.announced(node);
}

} // namespace phoenix::replication
