// The exchange of acks: which batches each node has joined, which nodes it is linked to, and its phase.
//
//   ack_exchange acks(objects, joined, options, limits, out, members);
//   peer_link& peer = acks.link_up(now, link, replica);
//   acks.receive(now, peer, message);
//   acks.schedule_report(now);                      // this node has joined a batch
//   acks.serve(now, peer);                          // sends an ack if one is due
//
// A node reports its own version vector, and relays those of nodes that the receiver is not linked to. Reports
// acknowledge batches. Some acks also contain the sender's time: once the receiver has joined all batches in the
// report's vector, it has everything that the sender had at that time. A node remembers the latest such time of every
// other member. The earliest of these times is the node's settled time: the node has everything that any member had
// then. stable_time() returns the earliest settled time of all members, so every member has all changes that were
// made before then.
//
// If each receiver of a batch told every other, one write would cost N * N frames. So only two kinds of peers get prompt
// acks: the sender of the batch, and the dependent peers (peer_link::is_dependent). The others learn of the batch from
// the next ack that they get anyway, or from a spare report. A node sends only a few of those in a second, whatever the
// number of its links and batches. They reveal a stalled link to an origin before the failure detector does. A caller
// that needs the reports of such peers asks for them with await().
//
// Changes of links concern all peers. A node with many links reports them in turns (base/pacing.hpp).
//
// In a placed shard, periodic acks end on a link once both ends have the same batches. The times then stand
// still until a node calls request_times(). Relays and rival processes depend on periodic acks, and so prevent this.
//
// Peers are trusted: ack_guard.hpp only rejects impossible values and limits the number of entries. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/batch.hpp>
#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/protocol.hpp>

#include "base/pacing.hpp"
#include "cluster/member_list.hpp"
#include "cluster/membership.hpp"
#include "shard/progress/ack_guard.hpp"
#include "shard/progress/change_history.hpp"
#include "shard/progress/link_agenda.hpp"
#include "shard/progress/neighbourhood.hpp"
#include "shard/progress/peer_link.hpp"
#include "shard/progress/peer_table.hpp"
#include "shard/progress/progress_queries.hpp"
#include "shard/progress/tracked_vector.hpp"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

class ack_exchange final : public membership {
public:
    /// `joined` is this node's version vector. All arguments must outlive the exchange.
    ack_exchange(object_store& objects, const tracked_vector& joined, const ack_options& options,
                 const codec::limits& frames, protocol_output& out, member_list& members);

    /// Adds a link, or throws errc::limit_exceeded if there are too many nodes. The result is valid until link_down().
    peer_link& link_up(net::monotonic_time now, link_id link, const crdt::replica_id& peer);

    /// Removes a link. Does nothing if the link is not up.
    void link_down(net::monotonic_time now, link_id link);

    [[nodiscard]] const std::map<link_id, peer_link>& links() const noexcept { return links_; }

    /// Precondition: the link is up.
    [[nodiscard]] peer_link& link(link_id id) { return links_.at(id); }

    /// Returns the link to a process; null if there is none.
    [[nodiscard]] peer_link* find_link(const crdt::replica_id& peer) noexcept;

    [[nodiscard]] link_agenda& agenda() noexcept { return agenda_; }

    [[nodiscard]] round_pace pace() const noexcept {
        return {links_.size(), options_.links_per_turn, options_.interval, options_.repeat_interval};
    }

    /// The number of times that a link came up or went down.
    [[nodiscard]] std::uint64_t link_changes() const noexcept { return around_.revision(); }

    [[nodiscard]] const neighbourhood& neighbours() const noexcept { return around_; }

    /// False if a node is absent (neighbourhood::is_present).
    [[nodiscard]] bool is_present(net::monotonic_time now, const known_peer& known) const {
        return around_.is_present(now, known);
    }

    // --- Incoming acks.

    /// Applies an ack. Returns true if it answers a probe of this node (probe_log.hpp). Throws
    /// std::system_error if the peer violated the protocol.
    bool receive(net::monotonic_time now, peer_link& from, const codec::ack& message);

    /// Records that a peer has the batch that it has just sent, and schedules an ack for it. The peer
    /// also has all earlier batches of the same origin, since nodes join batches in order.
    void receive_batch(net::monotonic_time now, peer_link& from, const crdt::replica_id& origin,
                       std::uint64_t number);

    /// Throws errc::protocol_violation if the peer cannot have data of this type (member_list::may_send).
    void check_type(const peer_link& from, std::uint64_t type, std::string_view key) const;
    void check_types(const peer_link& from, const codec::entries_view& entries) const;

    /// Advances the local timestamp clock to a peer's timestamp, unless that timestamp is too far ahead.
    void receive_timestamp(const crdt::timestamp& latest);

    /// The number of timestamps that receive_timestamp() has ignored because they were too far ahead.
    [[nodiscard]] std::uint64_t refused_timestamps() const noexcept { return refused_timestamps_; }

    [[nodiscard]] ack_guard& guard() noexcept { return guard_; }

    [[nodiscard]] const ack_guard& guard() const noexcept { return guard_; }

    // --- Outgoing acks.

    /// Schedules an ack to every linked peer. With many links, each gets it at its next turn after `due`.
    void schedule(net::monotonic_time due) noexcept;

    /// Schedules an ack to the process `origin`, if it is linked.
    void schedule(net::monotonic_time due, const crdt::replica_id& origin) noexcept;

    /// Schedules the reports of a batch that this node has joined: prompt ones to dependent peers, and spare ones.
    void schedule_report(net::monotonic_time now) noexcept;

    /// Schedules an ack to the peers that are not linked to a new origin, so that they can subscribe to its batches.
    void announce_origin(net::monotonic_time now, const crdt::replica_id& origin) noexcept;

    /// Records that a caller waits until the peers have reported these batches, which other nodes have made. Peers that
    /// do not report them soon are asked. Returns true if that needs a tick.
    bool await(net::monotonic_time now, const batch_vector& batches);

    /// Wakes the links whose timers have expired, or whose turn it is.
    void wake_due(net::monotonic_time now) noexcept;

    /// True if an ack with the current time is due on a link that is awake. Before that ack is sent, put all local changes into batches.
    [[nodiscard]] bool needs_closed_batch(net::monotonic_time now) const noexcept;

    /// Sends an ack to the peer if one is due. If it only acknowledges batches, the ack has nothing but the new
    /// entries of this node's vector. Sets the link's timer to its next ack, or to `other_due` if that is earlier.
    void serve(net::monotonic_time now, peer_link& to, net::monotonic_time other_due = net::no_deadline);

    void send(net::monotonic_time now, peer_link& to);

    /// Sends the new entries of this node's vector, and nothing else.
    void acknowledge_all(peer_link& to) { acknowledge(to, to.own.take_unreported(joined_)); }

    [[nodiscard]] net::monotonic_time next_due() const noexcept;

    /// True if the whole vector of this node was sent to the peer.
    [[nodiscard]] bool has_acked_all(const peer_link& to) const { return to.own.is_complete(joined_); }

    // --- Idle shards.

    /// True if acks, comparisons and the expiry timer rest while the shard is idle. A node has many placed shards.
    [[nodiscard]] bool sleeps_when_idle() const noexcept { return !members_.is_cluster(); }

    /// True if no link has periodic acks at present.
    [[nodiscard]] bool is_asleep() const noexcept;

    /// Makes sleeping members exchange their times. Repeat the call until stable_time() is late enough.
    void request_times(net::monotonic_time now);

    /// Makes stable_time() advance within two calls, even if no other member asks for times. Ignores calls within `pause`
    /// of the last one. Returns false if asking is useless, since the time is provisional or a member is not linked.
    /// With `is_for_overlap`, the latter is no obstacle.
    [[nodiscard]] bool hurry_times(net::monotonic_time now, net::nanoseconds pause, bool is_for_overlap);

    /// False if a member is not linked, or the time is provisional.
    [[nodiscard]] bool can_ask_for_times() const;

    // --- The phase of this node.

    /// Sets the phase, which is reported to peers. It is `open` at first.
    void set_phase(codec::node_phase phase) noexcept;

    /// Sets codec::ack::empty_hops, which is reported to peers until the next call of set_phase().
    void set_empty_hops(std::uint32_t hops) noexcept;

    /// Sets the number of further members that may exist. Unless it is 0, no time counts as settled.
    void set_unknown_members(std::size_t count) noexcept { unknown_members_ = count; }

    [[nodiscard]] bool has_unknown_members() const noexcept { return unknown_members_ > 0; }

    /// `expects_peers` must return true if this node may be dialling another node. knows_members() needs this.
    void set_expects_peers(std::function<bool()> expects_peers) { expects_peers_ = std::move(expects_peers); }

    /// Asks one peer to report everything that it has, and returns the number of the probe (probe_log.hpp).
    /// Precondition: the link is up.
    [[nodiscard]] std::uint64_t ask(link_id id) {
        schedule_on(link(id), {});
        return link(id).probes.ask();
    }

    /// Asks every linked peer to report everything that it has.
    void ask_all() noexcept;

    /// Forgets the reported times that lie in the future after the cluster time was set back.
    void time_stepped_back();

    // --- membership
    [[nodiscard]] const batch_vector& joined() const noexcept override { return joined_.entries(); }

    [[nodiscard]] codec::node_phase phase() const noexcept override { return phase_; }

    [[nodiscard]] bool has_opened() const noexcept override { return has_opened_; }

    [[nodiscard]] std::size_t known_nodes() const noexcept override { return peers_.all().size(); }

    [[nodiscard]] std::vector<node_id> other_members() const override {
        return replication::other_members(peers_, members_);
    }

    [[nodiscard]] std::uint64_t incarnation_of(node_id node) const noexcept override {
        const known_peer* const known = peers_.find(node);
        return known != nullptr ? known->replica.incarnation : 0;
    }

    [[nodiscard]] bool has_joined(node_id node, const batch_vector& batches) const noexcept override {
        const known_peer* const known = peers_.find(node);
        return known != nullptr && batches.leq(known->has.entries());
    }

    [[nodiscard]] bool are_linked(const crdt::replica_id& peer, node_id node) const noexcept override {
        const known_peer* const known = peers_.find(peer);
        return known != nullptr && known->is_neighbour(node);
    }

    [[nodiscard]] const member_list& members() const noexcept override { return members_; }

    [[nodiscard]] member_list& members() noexcept { return members_; }

    [[nodiscard]] bool knows_members() const override {
        return !members_.configured().empty() ||
               (has_opened_ && (members_.rows().size() > 1 || !peers_.all().empty() || !expects_peers_()));
    }

    // --- The progress of the other nodes.

    [[nodiscard]] const peer_table& peers() const noexcept { return peers_; }

    /// False if the peer has skipped objects or changes that this node can read (member_list::has_all_for).
    [[nodiscard]] bool is_complete(const peer_link& peer) const noexcept {
        return members_.has_all_for(peer.peer.node, objects_.self().node);
    }

    /// False if `node` has skipped changes or objects of a type that is known here. `type` is write_mark::type.
    [[nodiscard]] bool has_applied_all(node_id node, std::uint64_t type = 0) const noexcept {
        return has_skipped_none(members_, node, objects_.types(), type);
    }

    /// Returns the number up to which all members and linked processes have reported the batches of `origin`; 0 if this
    /// node has no links.
    [[nodiscard]] std::uint64_t held_by_all(const crdt::replica_id& origin) const noexcept;

    /// Returns a cluster time, in microseconds since 1970, such that all earlier changes have reached every member.
    /// Returns 0 if unknown, for example while a member restarts.
    [[nodiscard]] std::uint64_t stable_time() const noexcept;

    /// Returns a cluster time such that this node has all changes that a majority had then; 0 if unknown. It has heard
    /// from copies that overlap every majority, and counts itself. So one of a pair needs no other.
    [[nodiscard]] std::uint64_t overlap_time() const;

    /// Returns the number of the last change (object_store::changes) that `peer` is known to have. The peer may also
    /// have later changes, since this node records change numbers only about once a second.
    [[nodiscard]] std::uint64_t last_change_at(const crdt::replica_id& peer) const noexcept {
        const known_peer* const known = peers_.find(peer);
        // A peer that lacks the watermark would not learn of its removals from copies of objects.
        return known != nullptr && has_watermark(peer) ? history_.find(known->has.entries()) : 0;
    }

    /// Sets the batches of this node's watermarks (shard/delta/watermarks.hpp).
    void set_watermark(batch_vector batches) noexcept {
        watermark_revision_ += batches != watermark_ ? 1U : 0U;
        watermark_ = std::move(batches);
    }

    /// Increases whenever these batches change.
    [[nodiscard]] std::uint64_t watermark_revision() const noexcept { return watermark_revision_; }

    /// True if `peer` is known to have these batches.
    [[nodiscard]] bool has_watermark(const crdt::replica_id& peer) const noexcept {
        const known_peer* const known = peers_.find(peer);
        return watermark_.empty() || (known != nullptr && watermark_.leq(known->has.entries()));
    }

    [[nodiscard]] change_history& history() noexcept { return history_; }

private:
    void schedule_on(peer_link& link, net::monotonic_time due) noexcept;
    void schedule_all(net::monotonic_time due) noexcept;
    void schedule_dependents(net::monotonic_time due) noexcept;
    void update_dependence(peer_link& link) noexcept;
    void take_turn(net::monotonic_time now) noexcept;
    /// Schedules spare reports to the next peers that lack one, as far as the budget allows.
    void spend_reports(net::monotonic_time now) noexcept;
    [[nodiscard]] net::monotonic_time next_spare_report() const noexcept;
    /// True if this node has joined batches of which no pending ack will tell the peer.
    [[nodiscard]] bool owes_report(const peer_link& to) const noexcept;
    /// Asks the peers that have not reported `awaited_`.
    void poll(net::monotonic_time now) noexcept;
    [[nodiscard]] net::monotonic_time next_page(net::monotonic_time now) const noexcept;
    /// Makes every link send one more page.
    void owe_pages(net::monotonic_time now) noexcept;
    /// Stops or resumes the periodic acks of a link.
    void update_sleep(net::monotonic_time now, peer_link& link) const noexcept;
    [[nodiscard]] bool is_idle(const peer_link& link) const noexcept;
    /// True if this node and the peer are linked to the same other processes.
    [[nodiscard]] bool has_same_peers(const peer_link& link) const noexcept;
    /// Returns an ack without rows and probes.
    [[nodiscard]] codec::ack empty_ack() const;
    void acknowledge(peer_link& to, std::vector<codec::vector_entry> entries);
    /// If a later process of the peer's node is linked here, adds a row with the current time as its sign of life.
    void add_rival(const peer_link& to, std::vector<codec::peer_ack>& rows) const;
    /// Adds the times of the nodes that report to the peer by themselves.
    void add_neighbour_times(const peer_link& to, std::vector<codec::peer_ack>& rows) const;
    void update_neighbourhood();
    void retire_absent(net::monotonic_time now);
    void check_ack(const peer_link& from, const codec::ack& message);
    void receive_own_row(net::monotonic_time now, peer_link& from, const codec::peer_ack& row);
    void receive_relayed_row(net::monotonic_time now, peer_link& from, const codec::peer_ack& row);
    /// Tells a peer that a later incarnation of a node exists.
    void correct_incarnation(const peer_link& to, const crdt::replica_id& latest);
    /// Applies the pending times of the peer's ack (peer_link::claim) if this node has joined all batches that the
    /// peer had when it sent the ack.
    void settle_claim(net::monotonic_time now, peer_link& from);
    [[nodiscard]] bool is_timed(const peer_link& to, net::monotonic_time now) const noexcept;

    /// Limits a reported time to the present: no node can have the changes of the future.
    [[nodiscard]] std::uint64_t credible(std::uint64_t time_us) const {
        return time_us != 0 ? std::min(time_us, objects_.wall_time()) : 0;
    }

    /// Returns this node's settled time: the node has joined everything that any member had at that time.
    [[nodiscard]] std::uint64_t settled_here() const noexcept;
    void check() const noexcept;

    object_store& objects_;
    const tracked_vector& joined_;
    const ack_options& options_;
    const codec::limits& frames_;
    protocol_output& out_;
    member_list& members_;
    peer_table peers_;
    neighbourhood around_;
    ack_guard guard_;
    change_history history_;
    batch_vector watermark_;
    std::uint64_t watermark_revision_ = 0;
    std::map<link_id, peer_link> links_;
    std::map<crdt::replica_id, peer_link*> by_peer_;
    link_agenda agenda_;
    /// The links with peer_link::is_dependent. It has room for all links.
    std::vector<peer_link*> dependents_;
    /// Spare reports go round `by_peer_`, like the turns below. Each moves `reports_paid_until_` into the future.
    crdt::replica_id last_reported_ = objects_.self();
    net::monotonic_time reports_paid_until_{};
    net::monotonic_time report_due_ = net::no_deadline;
    /// The number of links that wait for a turn. They follow `last_in_turn_` in `by_peer_`. Each node begins after its
    /// own id, so that the nodes report to different peers at any time.
    std::size_t turns_owed_ = 0;
    crdt::replica_id last_in_turn_ = objects_.self();
    net::monotonic_time last_turn_{};
    net::monotonic_time turn_due_ = net::no_deadline;
    /// The batches that await() was given. Polling ends once the periodic acks have had their time.
    batch_vector awaited_;
    net::monotonic_time awaited_until_{};
    net::monotonic_time poll_due_ = net::no_deadline;
    /// Every link already has an ack scheduled at or before this time, so schedule_all() can ignore later times.
    net::monotonic_time all_due_ = net::no_deadline;
    codec::node_phase phase_ = codec::node_phase::open;
    bool has_opened_ = true;
    std::uint32_t empty_hops_ = 0;
    std::size_t unknown_members_ = 0;
    net::monotonic_time next_time_request_{};
    net::monotonic_time next_hurried_request_{};
    std::function<bool()> expects_peers_ = [] {
        return false;
    };
    std::uint64_t refused_timestamps_ = 0;
    /// Reported instead of a provisional time. It settles nothing, but shows distant nodes that this node is present.
    std::uint64_t provisional_acks_ = 0;
};

} // namespace phoenix::replication
