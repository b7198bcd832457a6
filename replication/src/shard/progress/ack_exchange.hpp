// The exchange of acks, in which a node tells each linked peer its batches, its time and its phase.
//
//   ack_exchange acks(objects, joined, others, times, options, limits, out);
//   peer_link& peer = acks.link_up(now, link, replica);
//   acks.receive(now, peer, message);
//   acks.schedule_report(now);                      // this node has joined a batch
//   acks.serve(now, peer);                          // sends an ack if one is due
//
// A node reports only on itself. The reports go into the shard_membership, and their times make the settled_time advance.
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
// still until a node calls request_times(). Peers with different links keep them, since these acks reveal a rival process.
//
// Peers are trusted: ack_guard.hpp only rejects impossible values and limits the number of entries. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/protocol.hpp>

#include "base/pacing.hpp"
#include "shard/progress/ack_guard.hpp"
#include "shard/progress/link_agenda.hpp"
#include "shard/progress/peer_link.hpp"
#include "shard/progress/settled_time.hpp"
#include "shard/progress/shard_membership.hpp"
#include "shard/progress/tracked_vector.hpp"

#include <algorithm>
#include <cstdint>
#include <map>
#include <vector>

namespace phoenix::replication {

class ack_exchange {
public:
    /// `joined` is this node's version vector. All arguments must outlive the exchange.
    ack_exchange(object_store& objects, const tracked_vector& joined, shard_membership& others,
                 const settled_time& times, const ack_options& options, const codec::limits& frames,
                 protocol_output& out);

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
    [[nodiscard]] std::uint64_t link_changes() const noexcept { return link_changes_; }

    /// True if the peer is known to be linked to `process`: this node is, and the two have the same links.
    [[nodiscard]] bool is_common_peer(const peer_link& link, const crdt::replica_id& process) const noexcept {
        return has_same_peers(link) && by_peer_.contains(process);
    }

    // --- Incoming acks.

    /// Applies an ack. Returns true if it answers a probe of this node (probe_log.hpp). Throws
    /// std::system_error if the peer violated the protocol.
    bool receive(net::monotonic_time now, peer_link& from, const codec::ack& message);

    /// Records that a peer has the batch that it has just sent, and schedules an ack for it. The peer
    /// also has all earlier batches of the same origin, since nodes join batches in order.
    void receive_batch(net::monotonic_time now, peer_link& from, const crdt::replica_id& origin,
                       std::uint64_t number);

    [[nodiscard]] ack_guard& guard() noexcept { return guard_; }

    [[nodiscard]] const ack_guard& guard() const noexcept { return guard_; }

    // --- Outgoing acks.

    /// Schedules an ack to every linked peer. With many links, each gets it at its next turn after `due`.
    void schedule(net::monotonic_time due) noexcept;

    /// Schedules an ack to the process `origin`, if it is linked.
    void schedule(net::monotonic_time due, const crdt::replica_id& origin) noexcept;

    /// Schedules the reports of a batch that this node has joined: prompt ones to dependent peers, and spare ones.
    void schedule_report(net::monotonic_time now) noexcept;

    /// Schedules an ack to the peers that may not be linked to a new origin, so that they can subscribe to its batches.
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
    [[nodiscard]] bool sleeps_when_idle() const noexcept { return !others_.members().is_cluster(); }

    /// True if no link has periodic acks at present.
    [[nodiscard]] bool is_asleep() const noexcept;

    /// Makes sleeping members exchange their times. Repeat the call until the stable time is late enough.
    void request_times(net::monotonic_time now);

    /// Makes the stable time advance within two calls, even if no other member asks for times. Ignores calls within `pause`
    /// of the last one. Returns false if asking is useless, since the time is provisional or a member is not linked.
    /// With `is_for_overlap`, the latter is no obstacle.
    [[nodiscard]] bool hurry_times(net::monotonic_time now, net::nanoseconds pause, bool is_for_overlap);

    /// False if a member is not linked, or the time is provisional.
    [[nodiscard]] bool can_ask_for_times() const;

    // --- The phase of this node.

    /// Sets the phase, which is reported to peers. It is `open` at first.
    void set_phase(codec::node_phase phase) noexcept;

    /// Sets codec::ack::is_empty, which is reported to peers until the next call of set_phase().
    void set_empty(bool is_empty) noexcept;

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

    // --- The contents of the acks.

    [[nodiscard]] const batch_vector& joined() const noexcept { return joined_.entries(); }

    [[nodiscard]] codec::node_phase phase() const noexcept { return others_.phase(); }

    [[nodiscard]] bool has_opened() const noexcept { return others_.has_opened(); }

    [[nodiscard]] const shard_membership& others() const noexcept { return others_; }

    /// Returns the number up to which all members and linked processes have reported the batches of `origin`; 0 if this
    /// node has no links.
    [[nodiscard]] std::uint64_t held_by_all(const crdt::replica_id& origin) const noexcept;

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
    [[nodiscard]] bool has_same_peers(const peer_link& link) const noexcept {
        return link.links_hash == links_hash_;
    }

    void acknowledge(peer_link& to, std::vector<codec::vector_entry> entries);
    /// Adds the fields that every ack has, and sends the ack in as many frames as its vector needs.
    void write(const peer_link& to, codec::ack& message);
    /// Tells the peer of a later process of its node, if that is news, or if the process is linked and `repeats` is true.
    void add_rival(peer_link& to, bool repeats, codec::ack& message) const;
    void links_changed() noexcept;
    void check_ack(const peer_link& from, const codec::ack& message);
    void receive_times(peer_link& from, const codec::ack& message);
    /// Makes the next ack on every link carry the time.
    void owe_times(net::monotonic_time now) noexcept;
    /// Applies the pending time of the peer's ack (peer_link::claim) if this node has joined all batches that the
    /// peer had when it sent the ack.
    void settle_claim(peer_link& from);
    [[nodiscard]] bool is_timed(const peer_link& to, net::monotonic_time now) const noexcept;

    /// Limits a reported time to the present: no node can have the changes of the future.
    [[nodiscard]] std::uint64_t credible(std::uint64_t time_us) const {
        return time_us != 0 ? std::min(time_us, objects_.wall_time()) : 0;
    }

    object_store& objects_;
    const tracked_vector& joined_;
    shard_membership& others_;
    const settled_time& times_;
    const ack_options& options_;
    const codec::limits& frames_;
    protocol_output& out_;
    ack_guard guard_;
    std::map<link_id, peer_link> links_;
    std::map<crdt::replica_id, peer_link*> by_peer_;
    /// The value for codec::ack::links.
    std::uint64_t links_hash_ = 0;
    std::uint64_t link_changes_ = 0;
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
    bool is_empty_ = false;
    net::monotonic_time next_time_request_{};
    net::monotonic_time next_hurried_request_{};
};

} // namespace phoenix::replication
