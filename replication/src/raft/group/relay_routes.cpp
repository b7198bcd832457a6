#include "raft/group/relay_routes.hpp"

#include <phoenix/replication/error.hpp>
#include <phoenix/replication/options.hpp>

#include "raft/raft_component.hpp"

#include <fmt/format.h>

#include <system_error>
#include <vector>

namespace phoenix::replication::raft {

using codec::relay_action;

// --- Finding a path.

void relay_routes::search(net::monotonic_time now, node_id node, const configuration& members) {
    const auto [found, is_new] = searches_.try_emplace(node);
    open_search& own = found->second;
    if (!is_new && now - own.probed_at < probe_interval_) {
        return;
    }
    own.probed_at = now;
    own.number = is_new ? ++last_number_ : own.number;
    const node_id present = links_.relay_of(node).value_or(node);
    send(node, present, relay_action::probe, own.number);
    if (is_new) {
        // A search for a node that was removed never gets an answer.
        std::erase_if(searches_,
                      [&](const auto& each) { return now - each.second.probed_at > 100 * probe_interval_; });
        return;
    }
    constexpr std::size_t relays_max = 3;
    const std::vector<member> all = members.all();
    for (std::size_t tried = 0, asked = 0; tried < all.size() && asked < relays_max; ++tried) {
        const member_id relay = all[own.next_relay++ % all.size()].id;
        if (relay.node != node && relay.node != present && links_.reaches(relay) &&
            !links_.relay_of(relay.node)) {
            send(node, relay.node, relay_action::probe, own.number);
            ++asked;
        }
    }
}

void relay_routes::receive_answer(node_id node, node_id via, std::uint64_t number) {
    if (via == node) {
        searches_.erase(node);
        close(node, "the direct link answers");
        return;
    }
    const auto found = searches_.find(node);
    if (found == searches_.end() || found->second.number != number) {
        return;
    }
    searches_.erase(found);
    if (links_.relay_of(node) != via || !links_.is_route_confirmed(node)) {
        send(node, via, relay_action::open);
        open(node, via);
    }
}

// --- The ends of a route.

void relay_routes::receive(link_id link, const codec::received_frame& frame) {
    const auto message = codec::decode<codec::raft_relay>(frame, codec::limits());
    const node_id via = *links_.node_of(link);
    const node_id node(message.from);
    const bool is_for_self = node_id(message.to) == self_;
    if (node == self_ || (!is_for_self && node != via)) {
        throw_error(
            errc::protocol_violation,
            fmt::format("a relayed Raft frame: expected one from node {} or to node {}, found one from "
                        "node {} to node {}",
                        via, self_, message.from, message.to));
    }
    if (!links_.leads_to_latest_process(link)) {
        return;
    }
    if (!is_for_self) {
        forward(message, frame);
        return;
    }
    switch (message.action) {
    case relay_action::probe:
        if (via == node || links_.own_greeting().disk != 0) {
            send(node, via, relay_action::answer, message.number);
        }
        break;
    case relay_action::answer:
        receive_answer(node, via, message.number);
        break;
    case relay_action::open:
        receive_open(node, via);
        break;
    case relay_action::data:
        links_.relay_of(node) == via ? deliver(message) : send(node, via, relay_action::close);
        break;
    case relay_action::close:
        if (links_.relay_of(node) == via) {
            drop(node, "the relay or the peer has closed it");
        }
        break;
    }
}

void relay_routes::receive_open(node_id node, node_id via) {
    constexpr std::size_t routes_max = 1024;
    // If both ends choose different relays at the same time, the choice of the lower node id holds.
    const bool is_overruled =
        self_ < node && links_.relay_of(node).value_or(via) != via && !links_.is_route_confirmed(node);
    if (via != node && !is_overruled && links_.routed_through(via).size() < routes_max) {
        open(node, via);
    }
}

void relay_routes::deliver(const codec::raft_relay& message) {
    const node_id node(message.from);
    try {
        codec::frame_reader reader{codec::limits()};
        std::span<const std::byte> rest = message.data;
        const std::optional<codec::received_frame> inner = reader.next(rest);
        if (!inner || !rest.empty()) {
            throw_error(errc::protocol_violation,
                        fmt::format("expected one frame, found {} other bytes", message.data.size()));
        }
        if (inner->kind() == codec::frame_kind::raft_hello) {
            links_.set_route_greeting(node, codec::decode<codec::raft_hello>(*inner, codec::limits()));
        }
        on_frame(node, *inner);
    } catch (const std::system_error& e) {
        // The link stays up, since the relay does not check the frames that it passes on.
        loop_.log(net::log_level::warning, raft_component, "raft_route_violated",
                  fmt::format("a relayed Raft frame of node {} is invalid: {}", node, e.what()),
                  {{"node", self_}, {"peer", node}, {"reason", e.what()}});
        close(node, "it has carried an invalid frame");
    }
}

void relay_routes::open(node_id node, node_id via) {
    searches_.erase(node);
    links_.add_route(self_, node, via);
    // One probe is enough: a silent link either delivers it when it recovers, or is replaced.
    send(node, node, relay_action::probe);
    loop_.log(net::log_level::info, raft_component, "raft_route_opened",
              fmt::format("Raft reaches node {} through node {}", node, via),
              {{"node", self_}, {"peer", node}});
    on_reset(node);
}

void relay_routes::close(node_id node, const std::string& reason) {
    if (const std::optional<node_id> via = links_.relay_of(node)) {
        send(node, *via, relay_action::close);
        drop(node, reason);
    }
}

void relay_routes::drop(node_id node, const std::string& reason) {
    links_.remove_route(node);
    loop_.log(net::log_level::info, raft_component, "raft_route_closed",
              fmt::format("Raft's route to node {} has ended: {}", node, reason),
              {{"node", self_}, {"peer", node}, {"reason", reason}});
    on_reset(node);
}

void relay_routes::send(node_id node, node_id via, relay_action action, std::uint64_t number) {
    links_.send_directly(via, codec::encode(codec::raft_relay{self_, node, action, number}));
}

void relay_routes::link_up(node_id node) {
    searches_.erase(node);
    close(node, "there is a new direct link");
    link_down(node); // the new link replaces any other
}

void relay_routes::link_down(node_id node) {
    for (const node_id each : links_.routed_through(node)) {
        drop(each, "the link to the relay has changed");
    }
    if (const auto ends = relayed_.extract(node)) {
        for (const node_id each : ends.mapped()) {
            relayed_[each].erase(node);
            report_loss(each, node);
        }
    }
}

// --- The relay.

void relay_routes::forward(const codec::raft_relay& message, const codec::received_frame& frame) {
    // As on a direct link, entries are dropped if the backlog is large. Snapshots have their own flow control.
    constexpr std::size_t small_bytes_max = 1024;
    const node_id from(message.from);
    const node_id to(message.to);
    if (frame.on() == codec::lane::control && message.data.size() > small_bytes_max &&
        links_.is_overloaded(to)) {
        return;
    }
    const bool is_sent = links_.send_directly(to, frame.share());
    if (message.action != relay_action::open && message.action != relay_action::data) {
        return;
    }
    if (is_sent) {
        relayed_[from].insert(to);
        relayed_[to].insert(from);
    } else {
        report_loss(from, to);
    }
}

void relay_routes::report_loss(node_id node, node_id lost) {
    links_.send_directly(node, codec::encode(codec::raft_relay{lost, node, relay_action::close}));
}

} // namespace phoenix::replication::raft
