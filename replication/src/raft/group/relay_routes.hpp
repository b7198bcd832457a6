// Finds routes to nodes that this node cannot reach directly, and serves as the relay in the routes of others.
//
//   routes.search(now, silent_node, members);       // repeatedly, while a group misses that node
//   routes.receive(link, frame);                    // for each raft_relay frame
//
// A route leads through one other node, and acts like a link (peer_links.hpp): it begins with greetings, keeps the
// order of each lane, and both ends learn when it ends. No timeout decides whether a path works. Probes race along the
// present path and through relays, and the first answer wins. docs/internals/raft.md describes the protocol.
#pragma once

#include <phoenix/net/loop.hpp>

#include "raft/group/peer_links.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>

namespace phoenix::replication::raft {

class relay_routes {
public:
    /// `probe_interval` only limits the traffic. Answers may take longer.
    relay_routes(net::loop& owner, node_id self, peer_links& links, net::nanoseconds probe_interval) noexcept
        : loop_(owner), self_(self), links_(links), probe_interval_(probe_interval) {}

    /// Called when the path to a node has changed, so that frames may have been lost.
    std::function<void(node_id)> on_reset;
    /// Called for each frame that arrives over a route. A std::system_error ends the route.
    std::function<void(node_id, const codec::received_frame&)> on_frame;

    /// Probes the present path to `node`. If an earlier probe is unanswered, also probes through some of `members`.
    void search(net::monotonic_time now, node_id node, const configuration& members);

    /// Throws std::system_error if the node at the end of `link` has violated the protocol.
    /// Precondition: the link is known.
    void receive(link_id link, const codec::received_frame& frame);

    /// Both functions end the routes that use the node's links. Call them before `links` is changed.
    void link_up(node_id node);
    void link_down(node_id node);

private:
    struct open_search {
        /// Identifies the probes of this search.
        std::uint64_t number = 0;
        net::monotonic_time probed_at;
        /// The position in the list of members at which the choice of relays continues.
        std::size_t next_relay = 0;
    };

    void forward(const codec::raft_relay& message, const codec::received_frame& frame);
    void receive_answer(node_id node, node_id via, std::uint64_t number);
    void receive_open(node_id node, node_id via);
    void deliver(const codec::raft_relay& message);
    void open(node_id node, node_id via);
    /// Ends the route to `node`, if there is one. Unlike drop(), tells its other end.
    void close(node_id node, const std::string& reason);
    void drop(node_id node, const std::string& reason);
    /// Uses the direct link if `via` equals `node`.
    void send(node_id node, node_id via, codec::relay_action action, std::uint64_t number = 0);
    /// As a relay, ends the route from `node` to `lost`.
    void report_loss(node_id node, node_id lost);

    net::loop& loop_;
    const node_id self_;
    peer_links& links_;
    const net::nanoseconds probe_interval_;
    std::uint64_t last_number_ = 0;
    std::map<node_id, open_search> searches_;
    /// The ends of the routes that this node has relayed, in both orders. All of these nodes are linked.
    std::map<node_id, std::set<node_id>> relayed_;
};

} // namespace phoenix::replication::raft
