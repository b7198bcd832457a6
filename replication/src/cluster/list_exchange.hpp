// Spreads the member list, reports what a founding needs, and carries requests for changes to the list's leader.
//
//   list_exchange exchange(nodes, {.has_disk = true}, [] { ... });
//   self.add(exchange);
//   exchange.offer(committed);                      // from the Raft group, or from disk
//   exchange.use(exchange.latest());                // once it is on disk
//
// Only committed lists travel, so a node can take the list with the highest number from any peer. Both ends of a link
// have the same cluster id, or none: a node gets its first list in a handshake (node/cluster_identity.hpp).
//
// If a node's row is missing or outdated, the node keeps requesting a new one. Each attempt goes to all peers, since a
// newcomer does not know the leader. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/list_messages.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "base/builtin_protocol.hpp"
#include "cluster/member_host.hpp"
#include "cluster/membership.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

class list_exchange final : public builtin_protocol {
public:
    /// Requests, indexed by the node that they concern.
    using requests = std::map<node_id, codec::list_request>;

    /// The first pause between two attempts of a request.
    static constexpr net::nanoseconds retry_interval = std::chrono::milliseconds(250);

    /// The part of this node in the list's group.
    struct voter {
        bool has_disk = false;
        bool abstains = false;
    };

    /// `nodes` must outlive the exchange. `changed` is called after a list, a status or a request has arrived, a link has
    /// changed, or a list was adopted.
    list_exchange(member_list& nodes, voter role, std::function<void()> changed);

    // --- Lists.

    /// Records a committed list if its number is higher than that of latest(), and it has the same cluster id.
    void offer(const codec::raft_member_list& list);

    /// The newest committed list that this node knows.
    [[nodiscard]] const codec::raft_member_list& latest() const noexcept { return latest_; }

    /// Makes the node adopt a list in its next tick. The list is a value of latest(), and may have the number 0. No
    /// link opens before the first call.
    void use(codec::raft_member_list list);

    /// The list that the node has adopted.
    [[nodiscard]] const codec::raft_member_list& current() const noexcept { return current_; }

    // --- Statuses.

    /// Each sets the field of codec::list_status that has its name.
    void set_founders(std::uint64_t founders) { set_own(own_.founders, founders); }

    void set_lacks_group(bool lacks_group) { set_own(own_.lacks_group, lacks_group); }

    /// Returns the last status of this node or a linked one; null if there is none.
    [[nodiscard]] const codec::list_status* status_of(node_id node) const noexcept;

    /// Returns the members of current() that have no link to this node.
    [[nodiscard]] std::vector<node_id> absent_members() const;

    // --- Changes.

    /// Makes one attempt to bring a request to the leader.
    void request(const codec::list_row& wanted, removal_mode mode = removal_mode::checked);

    /// Returns the requests that have arrived since the last call. A node that abstains collects none.
    [[nodiscard]] requests take_requests() noexcept;

    /// Refuses all further writes, and requests this node's removal once it has handed over its data
    /// (member_service::leave). If find_need() comes to name a reason, the node stays, and accepts writes again.
    void leave();

    [[nodiscard]] bool is_leaving() const noexcept { return is_leaving_; }

    [[nodiscard]] bool has_handed_over() const noexcept { return has_handed_over_; }

    // --- The node. The functions below require that the exchange was added to a node that still exists.

    [[nodiscard]] node_id self() const noexcept { return self_; }

    [[nodiscard]] member_host& host() const noexcept { return *node_; }

    /// True if this node is leaving, and waits for other members to take its data.
    [[nodiscard]] bool is_handing_over() const;

    /// True if this node has handed over its data, and is off the list.
    [[nodiscard]] bool has_left() const noexcept;

    /// Returns the number of the list that a linked node uses.
    [[nodiscard]] std::optional<std::uint64_t> list_at(node_id node) const noexcept;

    [[nodiscard]] const membership& others() const noexcept { return *others_; }

    /// Returns the reason why a leaving node has not handed over its data yet.
    [[nodiscard]] std::string handover_obstacle() const;

    /// Returns the reason why the other members cannot do without this node; empty if they can.
    [[nodiscard]] std::string_view find_need() const;

    /// Returns the request that gives this node an up-to-date row in a list.
    [[nodiscard]] codec::list_row own_row(const codec::raft_member_list& in) const;

    /// Returns the address for this node's row.
    [[nodiscard]] std::string address() const;

private:
    struct link_state {
        crdt::replica_id peer;
        /// The last status that was received, and the last that was sent.
        std::optional<codec::list_status> theirs = {};
        std::optional<codec::list_status> ours = {};
        /// The number of the last list that was sent.
        std::uint64_t list_sent = 0;
    };

    template <class Field>
    void set_own(Field& field, Field value) {
        if (std::exchange(field, value) != value) {
            is_unsettled_ = true;
            request_tick();
        }
    }

    [[nodiscard]] std::string_view name() const noexcept override { return "membership"; }

    [[nodiscard]] net::monotonic_time next_tick() const noexcept override { return retry_due_; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;
    void attach(const node_context& node) override;
    void write_metrics(telemetry::metric_writer& out) const override;

    /// Throws errc::protocol_violation if a peer names a list that cannot exist, or that of another cluster.
    void check_number(link_id link, std::uint64_t cluster_id, std::uint64_t number) const;
    void receive_status(link_id link, const codec::list_status& message);
    void receive_request(link_id link, const codec::list_request& message);
    /// Keeps a request for take_requests().
    void collect(const codec::list_request& wanted);
    void adopt(codec::raft_member_list list, protocol_output& out);
    void serve(link_id id, link_state& link, protocol_output& out);
    [[nodiscard]] std::optional<codec::list_row> own_request() const;
    /// Logs a warning once this node has asked to join for a long time.
    void watch_joining(net::monotonic_time now, bool has_asked, protocol_output& out);
    void advance_leaving();
    /// Returns true, and sets `confirmed_disks_` and `confirmed_processes_`, if enough disks have `to_hand_over_`.
    bool try_confirm_disks();
    /// Sets `to_hand_over_` if it is missing. Returns true once enough members have these batches.
    [[nodiscard]] bool try_hand_over();
    /// True if all linked nodes among `members` pass the test, and so does a majority of `members`.
    [[nodiscard]] bool is_held_by(const std::vector<node_id>& members,
                                  const std::function<bool(node_id)>& holds) const;
    /// Returns the members whose disks need this node's data; none if this node keeps no data on disk itself.
    [[nodiscard]] std::vector<node_id> other_disks() const;
    /// True if a member would have `to_hand_over_` after a crash. Precondition: `to_hand_over_` is set.
    [[nodiscard]] bool is_on_disk_of(node_id node) const noexcept;
    void cancel_leaving(protocol_output& out);
    void send_requests(protocol_output& out);
    void check() const noexcept;

    member_list& nodes_;
    const std::function<void()> changed_;
    node_id self_ = 0;
    /// These are null until the exchange is added to a node.
    const crdt::replica_id* process_ = nullptr;
    member_host* node_ = nullptr;
    const membership* others_ = nullptr;

    /// `current_.number <= latest_.number`. `next_` is the argument of use() until it is adopted.
    codec::raft_member_list latest_;
    codec::raft_member_list current_;
    std::optional<codec::raft_member_list> next_;
    /// The status that this node sends, without the fields that differ from link to link.
    codec::list_status own_;
    std::map<link_id, link_state> links_;

    requests collected_;
    requests outgoing_;
    net::monotonic_time retry_due_ = net::no_deadline;
    /// Doubles with each attempt, until a link or the list changes.
    net::nanoseconds retry_pause_ = retry_interval;
    net::monotonic_time warning_due_ = net::no_deadline;
    net::nanoseconds warning_pause_ = std::chrono::seconds(10);
    /// The value of membership::has_opened() at the last tick.
    bool was_open_ = false;
    /// The value of holder_record::claim() at the last tick.
    std::uint64_t claim_seen_ = 0;
    /// The result of address() when the links last changed.
    std::string address_seen_;

    bool is_leaving_ = false;
    /// The batches that a leaving node must hand over in the present round.
    std::optional<batch_vector> to_hand_over_;
    bool is_in_second_round_ = false;
    bool has_handed_over_ = false;
    /// The value of hash_other_disks() at the end of the handover, and the processes of the other members then.
    std::uint64_t confirmed_disks_ = 0;
    std::vector<crdt::replica_id> confirmed_processes_;
    /// False as long as no link or list has changed since the last tick().
    bool is_unsettled_ = false;
};

} // namespace phoenix::replication
