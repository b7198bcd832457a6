// Keeps a link to each member: a direct one if that is possible, and otherwise one through a common neighbour.
//
//   router routes(state, host, opener, peers, splices);
//   routes.set_members({{2, "10.0.0.2:7001"}, {3, ""}});       // whenever the members change
//   co_await routes.run();
//
// A node dials each member to which it has no direct session. If there is no session at all, or a silent one, it also
// looks for a relay:
//
//   origin                  relay                   target
//     | -- probe ----------> | -- probe -----------> |      to several peers at once
//     | <--------- answer -- | <---------- answer -- |      the first answer chooses the relay
//     | -- open -----------> |                       |
//     | <---------- offer -- | -- offer -----------> |      with a ticket for each end
//     | == connect ========> | <========= connect == |      relay.hpp; the origin acts as the dialer
//
// The probe goes all the way, because the relay may not know yet that its own link to the target has failed. These
// frames are passed on only between direct sessions, so no link needs two relays. A probe on a relayed session ends its
// hold-down (session_host.hpp). Use only on the loop's thread.
#pragma once

#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/status.hpp>

#include "transport/connection_storm.hpp"
#include "transport/discovery.hpp"
#include "transport/mesh_state.hpp"
#include "transport/relay.hpp"
#include "transport/session.hpp"
#include "transport/session_host.hpp"
#include "transport/session_opener.hpp"

#include <cstddef>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication {

class router final : public route_observer {
public:
    /// All arguments must outlive the router.
    router(mesh_state& state, session_host& host, session_opener& opener, const discovery& seeds,
           relay& splices, const connection_storm& storm) noexcept
        : state_(state), host_(host), opener_(opener), seeds_(seeds), relay_(splices), storm_(storm) {}

    /// Replaces the other members. An address is empty if it is unknown, or if the member cannot be dialled.
    void set_members(const std::map<node_id, std::string>& addresses);

    /// Marks the targets as linked whose members are reached in another way.
    void attribute(std::vector<target_status>& targets) const;

    /// Works until the task is cancelled. Call once.
    [[nodiscard]] net::task<> run();

private:
    struct member {
        node_id node = 0;
        bool is_removed = false;
        /// The last time at which the member had a link.
        net::monotonic_time linked_at = net::monotonic_time::min();
        /// True from a round of probes until its first answer.
        bool is_probing = false;
        /// No round begins before this time, since a detour is being opened.
        net::monotonic_time busy_until = net::monotonic_time::min();
        /// The relays that have been chosen since the last link. One that answers may still be impossible to dial.
        std::set<node_id> tried = {};
        /// The last peer that has got a probe for this member.
        node_id last_asked = 0;
        /// The number of offers whose connections are being opened.
        std::size_t detours = 0;
        /// See handshake::moment::secret.
        std::size_t secret = 0;
    };

    using member_ptr = std::shared_ptr<member>;

    void received(const session& from, const codec::route& message) override;

    void fell_quiet(const session& which) noexcept override {
        state_.sessions.notify(which.peer().replica.node);
    }

    [[nodiscard]] static net::task<> serve(net::scope& children, router* self);
    void follow(const member_ptr& added);
    [[nodiscard]] net::task<> keep_direct(member_ptr peer);
    [[nodiscard]] net::task<std::string> dial(member_ptr peer, std::string address);
    [[nodiscard]] net::task<> keep_linked(member_ptr peer);
    void probe(member& target);
    /// Lets all relayed links move to their direct paths, since one of these may be a leg of the only detour.
    void release_hold_downs(const codec::frame& probe);
    void serve_as_relay(node_id sender, codec::route message);
    void serve_as_end(node_id via, codec::route message);
    [[nodiscard]] net::task<> open_detour(member_ptr peer, link_route route, digest256 ticket);

    /// Returns a pause of a backoff, lengthened if it is the longest one, and many members are absent.
    [[nodiscard]] net::nanoseconds spaced(net::nanoseconds pause) const noexcept;
    [[nodiscard]] bool lacks_link(node_id node) const noexcept;
    /// Returns the direct session with a member; null if there is none.
    [[nodiscard]] session* neighbour(node_id node) const noexcept;
    /// Returns the best known address of a neighbour; empty if there is none.
    [[nodiscard]] std::string address_of(node_id node) const;

    mesh_state& state_;
    session_host& host_;
    session_opener& opener_;
    const discovery& seeds_;
    relay& relay_;
    const connection_storm& storm_;
    std::map<node_id, member_ptr> members_;
    /// Null unless run() is active.
    net::scope* children_ = nullptr;
};

} // namespace phoenix::replication
