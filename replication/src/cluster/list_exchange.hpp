// Spreads a Raft-managed member list, opens links between its members, and carries requests for changes to the voters.
//
//   list_exchange exchange(can_vote, 0, [] { ... });
//   self.add(exchange);
//   exchange.offer(committed);                      // from the Raft group, or from disk
//   exchange.use(exchange.latest());                // once it is on disk
//
// Only committed lists travel, so a node can take the list with the highest number from any peer. Each side of a link
// *admits* the other once its own list is at least as new as the peer's, and contains both nodes. The link opens when
// both sides have admitted each other. So a newcomer gets data only from nodes that count it as a member. A node
// without a list admits every node.
//
// Nodes with separately bootstrapped lists refuse each other in the handshake. A node that had no list then keeps the
// first one that it gets, and closes the links that name another. It names its own list before it passes on any data of
// that cluster, so nothing crosses it.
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
#include "cluster/member_source.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

class list_exchange final : public builtin_protocol, public member_source {
public:
    /// Requests, indexed by the node that they concern.
    using requests = std::map<node_id, codec::list_row>;

    /// The pause between two attempts of a request.
    static constexpr net::nanoseconds retry_interval = std::chrono::milliseconds(250);

    /// `can_vote` is the value for this node's row. `changed` is called after a list or a request has
    /// arrived, and after a list was adopted. `initial_members` is node_options::bootstrap_expect.
    list_exchange(bool can_vote, std::uint64_t initial_members, std::function<void()> changed);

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

    // --- Changes.

    /// Makes one attempt to bring a request to the leader.
    void request(const codec::list_row& wanted);

    /// Returns the requests that have arrived since the last call. A node that cannot vote collects none.
    [[nodiscard]] requests take_requests() noexcept;

    /// Refuses all further writes, and requests this node's removal once it has handed over its data
    /// (member_service::leave). If find_need() comes to name a reason, the node stays, and accepts writes again.
    void leave();

    [[nodiscard]] bool is_leaving() const noexcept { return is_leaving_; }

    [[nodiscard]] bool has_handed_over() const noexcept override { return has_handed_over_; }

    [[nodiscard]] std::uint64_t list_id() const noexcept override { return latest_.cluster_id; }

    // --- The node. The functions below require that the exchange was added to a node that still exists.

    [[nodiscard]] node_id self() const noexcept { return self_; }

    [[nodiscard]] member_host& host() const noexcept { return *node_; }

    /// True if this node is one of those that found the list automatically.
    [[nodiscard]] bool is_initial_member() const noexcept { return self_ <= initial_members_; }

    /// True if this node is leaving, and waits for other members to take its data.
    [[nodiscard]] bool is_handing_over() const;

    /// True if this node has handed over its data, and is off the list.
    [[nodiscard]] bool has_left() const noexcept;

    /// Returns the number of the list that a node uses. Returns nothing if there is no open link to that node, or if
    /// the node does not support lists.
    [[nodiscard]] std::optional<std::uint64_t> list_at(node_id node) const noexcept;

    /// True if a member has exchanged data with the node, as it may have done just before the first list.
    [[nodiscard]] bool has_heard_of(node_id node) const;

    /// Returns the reason why a leaving node has not handed over its data yet.
    [[nodiscard]] std::string handover_obstacle() const;

    /// Returns the reason why the other members cannot do without this node; empty if they can.
    [[nodiscard]] std::string_view find_need() const;

    /// Returns the reason why this node cannot propose the first list; empty if it can.
    [[nodiscard]] std::string bootstrap_obstacle() const;

    /// Returns the first list, without its numbers.
    [[nodiscard]] codec::raft_member_list draft_first() const;

    /// Returns the address for this node's row.
    [[nodiscard]] std::string address() const;

private:
    struct link_state {
        node_id node = 0;
        bool takes_part = false;
        /// The last status that was received, and the last that was sent.
        std::optional<codec::list_status> theirs = {};
        std::optional<codec::list_status> ours = {};
        /// The number of the last list that was sent.
        std::uint64_t list_sent = 0;
        /// Never reset: a link is closed instead. `is_open` implies `is_admitted`.
        bool is_admitted = false;
        bool is_open = false;
    };

    [[nodiscard]] std::string_view name() const noexcept override { return "membership"; }

    [[nodiscard]] bool serves_non_members() const noexcept override { return true; }

    [[nodiscard]] net::monotonic_time next_tick() const noexcept override { return retry_due_; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;
    void attach(const node_context& node) override;
    void write_metrics(telemetry::metric_writer& out) const override;

    /// Throws errc::protocol_violation if a peer names a list that cannot exist, and like expect_same_origin().
    void check_number(link_id link, std::uint64_t cluster_id, std::uint64_t number) const;
    void receive_status(link_id link, const codec::list_status& message);
    void receive_request(link_id link, const codec::list_request& message);
    /// Keeps a request for take_requests().
    void collect(const codec::list_row& wanted);
    void adopt(codec::raft_member_list list, protocol_output& out);
    void update_dialling();
    void serve(link_id id, link_state& link, protocol_output& out);
    void open_if_admitted(link_id id, link_state& link);
    [[nodiscard]] bool may_link(node_id node) const noexcept;
    /// Returns the request that gives this node an up-to-date row in a list.
    [[nodiscard]] codec::list_row own_row(const codec::raft_member_list& in) const;
    [[nodiscard]] std::optional<codec::list_row> own_request() const;
    /// Logs a warning once this node has asked to join for a long time.
    void watch_joining(bool has_asked, protocol_output& out);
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

    const bool can_vote_;
    const std::uint64_t initial_members_;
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
    std::map<link_id, link_state> links_;

    requests collected_;
    requests outgoing_;
    net::monotonic_time retry_due_ = net::no_deadline;
    std::int64_t requests_to_join_ = 0;
    /// The value of holder_record::claim() at the last tick.
    std::uint64_t claim_seen_ = 0;
    /// The result of address() when the links last changed.
    std::string address_seen_;
    /// The addresses that the node dials only because of this exchange.
    std::set<std::string> dialled_;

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
