// The protocol of presence: exchanges heartbeats and entries with linked nodes, and decides which entries are visible.
//
//   const auto service = std::make_shared<presence_service>(options, limits, [] { ... });
//   self.add(*service);                             // a node does this itself
//   const std::uint64_t id = service->join("lobby", value);
//
// codec/schema/presence.fbs describes the protocol. The service is idle until it has heard of an entry. It may outlive
// its node. Use it only on the loop's thread.
#pragma once

#include <phoenix/codec/detail/presence_messages.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/replication/detail/presence_registry.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "cluster/membership.hpp"
#include "services/presence/entry_table.hpp"
#include "services/presence/presence_feed.hpp"
#include "services/presence/presence_protocol.hpp"
#include "transport/rpc_service.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

class presence_service final : public presence_registry, public presence_protocol {
public:
    /// The rooms with this prefix hold the subscriptions of pubsub_service.
    static constexpr std::string_view reserved_prefix = "phoenix.";

    /// `frames` are the limits of this node. `on_first_use` is called once, from tick(), when the service wakes up.
    presence_service(const presence_options& options, const codec::limits& frames,
                     std::function<void()> on_first_use);

    // --- presence_protocol
    void stop() override;

    [[nodiscard]] bool has_stopped() const noexcept { return owners_.find(self_)->second.has_left; }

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

    /// Returns the entries of an owner; null if they are not shown.
    [[nodiscard]] const entry_table* shown_entries(const crdt::replica_id& id) const noexcept;

    /// Calls `visit(entries, link)` for each shown owner that is linked, and without a link for this node.
    template <class Visit>
    void for_each_reachable(Visit visit) const {
        for (const auto& [id, owner] : owners_) {
            if (id == self_ || (owner.is_shown && owner.link)) {
                visit(owner.entries, owner.link);
            }
        }
    }

    /// Increases when the entries or the visibility of another owner change.
    [[nodiscard]] std::uint64_t revision() const noexcept { return revision_; }

private:
    struct owner_state {
        entry_table entries;
        /// The link that has brought the last heartbeat, while it is up.
        std::optional<link_id> link;
        /// The version and the size of the original entries, from that heartbeat.
        std::uint64_t version = 0;
        std::uint64_t bytes = 0;
        /// The time at which the owner counts as dead: a timeout after its heartbeat, or later if this node has stalled.
        net::monotonic_time deadline = net::monotonic_time::min();
        /// A hidden copy is shown once it is complete and has this version. So stale entries do not reappear.
        std::uint64_t version_to_show = 0;
        /// The unanswered fetch. Its callback needs this state, so drop_entries() must precede its deletion.
        std::optional<call_id> asked;
        /// The size that the copy will have once it is complete.
        std::uint64_t reserved_bytes = 0;
        /// Invariant: a shown owner is alive, and an owner that has left is not.
        bool is_alive = false;
        bool is_shown = false;
        bool has_left = false;
        /// True while the entries do not fit into presence_options::others_bytes_max.
        bool is_refused = false;
    };

    struct link_state {
        link_peer peer;
        bool needs_heartbeat = false;
        /// True once the peer has said that it has left.
        bool has_left = false;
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

    // --- Owners and their visibility.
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

    // --- Messages.
    void receive_fetch(const rpc_call& call, const codec::presence_fetch& request);
    void receive_page(const crdt::replica_id& process, result<codec::presence_page> reply);
    void fetch(const crdt::replica_id& id, owner_state& owner, protocol_output& out);
    /// Returns true if `bytes` fit for this owner, if necessary after dropping the entries of dead owners.
    [[nodiscard]] bool make_room(const crdt::replica_id& id, std::uint64_t bytes);
    void send_heartbeat(link_id link, link_state& to, protocol_output& out);

    const presence_options options_;
    const codec::limits frames_;
    const std::function<void()> on_first_use_;
    /// These belong to the node, and are read only during calls from the node.
    const crdt::replica_id* node_self_ = nullptr;
    const membership* others_ = nullptr;
    std::shared_ptr<rpc_service> calls_;
    subscription serving_;

    crdt::replica_id self_{};
    /// After attach(), this always contains `self_`. The other owners are members.
    std::map<crdt::replica_id, owner_state> owners_;
    /// The links to peers that support presence.
    std::map<link_id, link_state> links_;
    presence_feed feed_;

    net::monotonic_time next_heartbeat_ = net::no_deadline;
    net::monotonic_time next_tick_ = net::no_deadline;
    /// The value of member_list::arrivals() at the last observe_members().
    std::uint64_t arrivals_ = 0;
    std::uint64_t revision_ = 0;
    std::uint64_t resets_ = 0;
    std::uint64_t timeouts_ = 0;
    /// True once this node has heard of an entry.
    bool is_used_ = false;
    bool has_work_ = false;
    bool has_own_changes_ = false;
    bool is_fenced_ = false;
};

} // namespace phoenix::replication
