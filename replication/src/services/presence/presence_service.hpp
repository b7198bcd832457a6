// The protocol of presence: spreads the heartbeats and the entries of owners, and decides which entries are visible.
//
//   const auto service = std::make_shared<presence_service>(options, limits, [] { ... });
//   self.add(*service);                             // a node does this itself
//   const std::uint64_t id = service->join("lobby", value);
//
// docs/guides/presence.md describes the protocol. The service is idle until it has heard of an entry. It may outlive
// its node. Use it only on the loop's thread.
#pragma once

#include <phoenix/codec/detail/presence_messages.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/replication/detail/presence_registry.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "cluster/failure_detector.hpp"
#include "cluster/membership.hpp"
#include "services/presence/entry_table.hpp"
#include "services/presence/presence_feed.hpp"
#include "services/presence/presence_protocol.hpp"
#include "transport/rpc_service.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

class presence_service final : public presence_registry, public presence_protocol {
public:
    /// Beyond this number of owners, a new one replaces the hidden owner that has been silent for longest.
    static constexpr std::size_t owners_max = 1024;
    /// The rooms with this prefix hold the subscriptions of pubsub_service.
    static constexpr std::string_view reserved_prefix = "phoenix.";

    /// `frames` are the limits of this node. `on_first_use` is called once, from tick(), when the service wakes up.
    presence_service(const presence_options& options, const codec::limits& frames,
                     std::function<void()> on_first_use);

    // --- presence_protocol
    void stop() override;

    void set_fenced(bool is_fenced) noexcept override { is_fenced_ = is_fenced; }

    void close() noexcept override;

    // --- presence_registry
    [[nodiscard]] std::uint64_t join(std::string_view room, std::vector<std::byte> value) override;
    void update(std::uint64_t id, std::vector<std::byte> value) override;
    void leave(std::uint64_t id) noexcept override;
    [[nodiscard]] std::vector<encoded_entry> entries(std::string_view room) const override;
    [[nodiscard]] std::size_t size(std::string_view room) const noexcept override;
    [[nodiscard]] subscription subscribe(std::string_view room, callback handler) override;

    // --- For pubsub_service.

    /// Like join(), but also for reserved rooms.
    [[nodiscard]] std::uint64_t add_entry(std::string_view room, std::vector<std::byte> value);

    [[nodiscard]] const entry_table& own_entries() const noexcept {
        return owners_.find(self_)->second.entries;
    }

    /// Returns the link that leads to another owner; nothing if it is hidden, or if that link has just closed.
    [[nodiscard]] std::optional<link_id> route_to(const crdt::replica_id& id) const noexcept;

    /// Calls `visit(id, entries, is_own)` for this node, and for each owner that has a route.
    template <class Visit>
    void for_each_reachable(Visit visit) const {
        for (const auto& [id, owner] : owners_) {
            if (id == self_ || (owner.is_shown && owner.route)) {
                visit(id, owner.entries, id == self_);
            }
        }
    }

    /// Increases when the entries, the visibility or the route of another owner change.
    [[nodiscard]] std::uint64_t revision() const noexcept { return revision_; }

private:
    /// A peer's complete copy of an owner's entries.
    struct offer {
        std::uint64_t version = 0;
        std::uint64_t bytes = 0;
    };

    struct owner_state {
        entry_table entries;
        std::uint64_t heartbeat = 0;
        /// The highest version that the owner is known to have reached.
        std::uint64_t version = 0;
        /// The time at which a member last heard from the owner.
        net::monotonic_time heard = net::monotonic_time::min();
        /// The time at which the owner counts as dead: `heard` plus the timeout, or later if this node has stalled.
        net::monotonic_time deadline = net::monotonic_time::min();
        /// A hidden copy is shown once it is complete and has this version. So stale entries do not reappear.
        std::uint64_t version_to_show = 0;
        std::map<link_id, offer> offers;
        /// The link that was the first to bring the latest heartbeat. Such routes have no loops: C. Perkins, P. Bhagwat,
        /// Highly Dynamic Destination-Sequenced Distance-Vector Routing (1994).
        std::optional<link_id> route;
        /// The latest heartbeat from any link that can carry messages.
        std::uint64_t routed_heartbeat = 0;
        /// The unanswered fetch. Its callback needs this state, so drop_entries() must precede its deletion.
        std::optional<call_id> asked;
        /// The size that the copy will have once it is complete.
        std::uint64_t reserved_bytes = 0;
        /// The first and the last arrival of an unbroken series of rows that are behind this state.
        net::monotonic_time doubted_since = net::no_deadline;
        net::monotonic_time doubted_last = net::monotonic_time::min();
        /// The value of `topology_` when no peer needed this owner's heartbeats from this node.
        std::uint64_t unrelayed_in = 0;
        /// Invariant: a shown owner is alive, and an owner that has left is not.
        bool is_alive = false;
        bool is_shown = false;
        bool has_left = false;
        /// True while the entries do not fit into presence_options::others_bytes_max.
        bool is_refused = false;
    };

    struct link_state {
        link_peer peer;
        /// The processes that the peer hears directly, ascending.
        std::vector<codec::identity> neighbours = {};
        /// The owners whose rows are to be sent.
        std::set<crdt::replica_id> rows_due = {};
        std::deque<std::pair<call_id, codec::presence_fetch>> requests = {};
        bool has_own_neighbours = false;
        /// True once the peer has confirmed that this node has left.
        bool knows_of_stop = false;
    };

    // --- protocol
    [[nodiscard]] std::string_view name() const noexcept override { return "presence"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void attach(const node_context& node) override;

    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;

    [[nodiscard]] net::monotonic_time next_tick() const noexcept override { return next_tick_; }

    [[nodiscard]] bool delays_stop() const noexcept override;
    void write_metrics(telemetry::metric_writer& out) const override;

    // --- Owners and their visibility: presence_service.cpp
    [[nodiscard]] net::nanoseconds heartbeat_interval() const noexcept { return options_.timeout / 20; }

    [[nodiscard]] owner_state& own() noexcept { return owners_.find(self_)->second; }

    /// Throws unless this node may store the entry. `replaced_bytes` is the size of the entry that it replaces, or 0.
    void expect_room_for(std::size_t room, std::size_t value, std::size_t replaced_bytes);
    void schedule_work();
    /// Moves this node's entries to its new incarnation, if it has one.
    void observe_self();
    /// Deletes the owners that were replaced or removed.
    void observe_members();
    /// False if the process was replaced by a later incarnation, or if its node is not a member.
    [[nodiscard]] bool is_current(const crdt::replica_id& process) const noexcept;
    [[nodiscard]] bool is_replaced(const crdt::replica_id& process) const noexcept;
    /// Postpones the deadlines if this tick is late, so that a stall of this process hides nobody.
    void discount_stall(net::monotonic_time now);
    void update_visibility(net::monotonic_time now, protocol_output& out);
    void set_shown(const crdt::replica_id& id, owner_state& owner, bool is_shown);
    /// Hides the entries of another node, frees their memory, and cancels their fetch.
    void drop_entries(const crdt::replica_id& id, owner_state& owner);
    /// Returns an observer that tells the subscribers of changes while the owner is shown.
    [[nodiscard]] entry_table::observer notifier_of(const crdt::replica_id& id, const owner_state& owner);
    void check() const noexcept;

    // --- Messages: presence_exchange.cpp
    /// Throws errc::protocol_violation if the peer has not announced presence.
    [[nodiscard]] link_state& sender_at(link_id link);
    void receive_row(net::monotonic_time now, link_id link, const codec::presence_owner& row);
    /// Forgets the state of an owner whose rows have stayed behind it for a whole timeout. A relay has made it up.
    void reset_if_refuted(net::monotonic_time now, const codec::presence_owner& row, owner_state& owner);
    void receive_fetch(const rpc_call& call, const codec::presence_fetch& request);
    void receive_page(link_id link, const crdt::replica_id& process, result<codec::presence_page> reply);
    /// Returns null if there are too many owners.
    [[nodiscard]] owner_state* find_or_add(const crdt::replica_id& id);
    /// Schedules an owner's row for all peers that need it, apart from `except`.
    void spread(const crdt::replica_id& id, std::optional<link_id> except = {});
    /// Returns true if the row is the first to bring its heartbeat by a route that can carry messages.
    bool update_route(link_id link, const codec::presence_owner& row, owner_state& owner);
    void relay_heartbeat(const crdt::replica_id& id, owner_state& owner, link_id from);
    [[nodiscard]] static bool hears_directly(const link_state& link, const crdt::replica_id& id) noexcept;
    void schedule_row(link_state& to, const crdt::replica_id& id) const;
    void update_neighbours(net::monotonic_time now);
    void fetch(net::monotonic_time now, const crdt::replica_id& id, owner_state& owner, protocol_output& out);
    /// Returns true if `bytes` fit for this owner, if necessary after dropping the entries of dead owners.
    [[nodiscard]] bool make_room(const crdt::replica_id& id, std::uint64_t bytes);
    /// Returns true if further requests can be answered in the next turn.
    [[nodiscard]] bool serve(net::monotonic_time now, link_id link, link_state& to, protocol_output& out);
    void send_rows(net::monotonic_time now, link_id link, link_state& to, protocol_output& out);

    const presence_options options_;
    const codec::limits frames_;
    const std::function<void()> on_first_use_;
    /// These belong to the node, and are read only during calls from the node.
    const crdt::replica_id* node_self_ = nullptr;
    const membership* others_ = nullptr;
    const failure_detector* detector_ = nullptr;
    std::shared_ptr<rpc_service> calls_;
    subscription serving_;

    crdt::replica_id self_{};
    /// After attach(), this always contains `self_`.
    std::map<crdt::replica_id, owner_state> owners_;
    /// The links to peers that support presence.
    std::map<link_id, link_state> links_;
    /// The peers whose programs lack presence, until that is logged.
    std::map<link_id, node_id> without_presence_;
    /// The linked processes that are not suspected, ascending.
    std::vector<codec::identity> neighbours_;
    presence_feed feed_;

    net::monotonic_time next_heartbeat_ = net::no_deadline;
    net::monotonic_time next_tick_ = net::no_deadline;
    /// The value of member_list::arrivals() at the last observe_members().
    std::uint64_t arrivals_ = 0;
    /// Increases with each new link, and with each list of neighbours from a peer.
    std::uint64_t topology_ = 1;
    std::uint64_t revision_ = 0;
    std::uint64_t resets_ = 0;
    std::uint64_t timeouts_ = 0;
    /// True once this node has heard of an entry.
    bool is_used_ = false;
    bool has_work_ = false;
    bool has_own_changes_ = false;
    bool has_link_changes_ = false;
    bool is_fenced_ = false;
};

} // namespace phoenix::replication
