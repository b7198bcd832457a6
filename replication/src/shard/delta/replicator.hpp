// Delta synchronization of one node with its peers, as a pure state machine: no socket, no clock, no coroutine.
//
//   replicator sync(objects, members);
//   sync.link_up(now, link, {peer});                // a session is authenticated
//   sync.receive(now, link, frame);                 // a frame that came on this link
//   objects.edit<...>(...);                         // changes made here
//   sync.tick(now, output);                         // at the end of each turn, and at the time next_tick()
//
// Local changes are collected in a batch, which gets this replica's next batch number when it is closed
// (batch_builder.hpp). Peers forward it unchanged (batch_sender.hpp), and join it only if no earlier batch of the same
// replica is missing (batch_receiver.hpp). So a version vector describes all batches that a node has. Peers report
// their vectors to each other (shard/progress/ack_exchange.hpp). As a result, a batch that reached one peer reaches all
// nodes, even if the node that made it dies. Each node takes it from one peer (source_selector.hpp). Batches are kept in a
// bounded log. A peer that needs an evicted batch requests a state transfer instead (outgoing_transfer.hpp,
// incoming_transfer.hpp).
//
// Peers that know the cluster's secret are trusted. A protocol violation closes only the link to the offending peer,
// and the limits of delta_options hold for all input. But a faulty peer can make nodes diverge permanently and
// undetected. It could give two batches the same number or two writes the same id, report batches that it has not
// joined, or transfer changes that are in none of its reported batches.
//
// Sources: P. S. Almeida, A. Shoker, C. Baquero, Delta State Replicated Data Types (2018), for delta intervals
// (algorithm 2); V. Enes et al., Efficient Synchronization of State-based CRDTs (2019), for avoiding redundant deltas.
// Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/protocol.hpp>

#include "shard/delta/backlog_watch.hpp"
#include "shard/delta/batch_builder.hpp"
#include "shard/delta/batch_receiver.hpp"
#include "shard/delta/batch_sender.hpp"
#include "shard/delta/delta_context.hpp"
#include "shard/delta/joined_batches.hpp"
#include "shard/delta/lag_watch.hpp"
#include "shard/progress/ack_exchange.hpp"
#include "shard/rejoin/repeated_removals.hpp"
#include "shard/rejoin/retired_origins.hpp"
#include "shard/rejoin/uncovered_objects.hpp"
#include "shard/transfer/incoming_transfer.hpp"
#include "shard/transfer/outgoing_transfer.hpp"
#include "shard/transfer/source_selector.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <utility>
#include <vector>

namespace phoenix::replication {

class replicator final : public protocol {
public:
    struct link_state {
        link_state(net::monotonic_time now, delta_context& context, peer_link& to, const link_peer& process,
                   uncovered_objects& uncovered, transfer_progress& interrupted)
            : peer(to), sender(context, to, process.window_bytes, process.capabilities.types),
              receiver(context, sender, uncovered, to), transfer(context, sender, to, interrupted),
              backlog(context, to, sender, transfer), lag(context, to, sender, now) {}

        peer_link& peer;
        batch_sender sender;
        batch_receiver receiver;
        outgoing_transfer transfer;
        backlog_watch backlog;
        lag_watch lag;
    };

    /// `objects` and `members` must outlive the replicator, which alone may take the store's pending changes.
    /// Throws errc::invalid_options.
    replicator(object_store& objects, member_list& members, const delta_options& options = {});

    ~replicator() override;

    // --- protocol

    [[nodiscard]] std::string_view name() const noexcept override { return "delta"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;

    /// Until the link goes down, each lane must deliver its frames in order, and a control frame must arrive before
    /// all bulk frames that were sent after it. There is at most one link to each process. If a later process runs
    /// with the same node id, the earlier process keeps its link, so that its batches still reach the other nodes.
    /// Throws errc::limit_exceeded if there are too many nodes; the link is not added then.
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;

    void link_down(net::monotonic_time now, link_id link) noexcept override;

    /// Throws std::system_error with a codec, crdt or replication error if the peer violated the protocol: the caller
    /// must then close the link and call link_down(). Changes that were joined before the error stay. If no complete
    /// batch with these changes arrives in time, this node sends them in a batch of its own.
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;

    /// Must also be called after changes in the store. An error while serving one peer fails only that peer's link.
    void tick(net::monotonic_time now, protocol_output& out) override;

    [[nodiscard]] net::monotonic_time next_tick() const noexcept override;

    [[nodiscard]] std::uint64_t bulk_window() const noexcept override { return options().bulk_window(); }

    /// One page of relayed acks, at 24 bytes for each entry.
    [[nodiscard]] std::uint64_t control_window() const noexcept override { return 24 * page_entries; }

    // --- Local changes.

    std::uint64_t close_batch(net::monotonic_time now) { return own_.close(now); }

    /// The number of the last batch that this incarnation has made; 0 if none. Faster than a lookup in joined().
    [[nodiscard]] std::uint64_t last_own_batch() const noexcept { return own_.last_number(); }

    /// The allocator for large values. tick() releases its unused memory.
    [[nodiscard]] crdt::buffer_allocator& buffers() noexcept { return context_.buffers; }

    /// Asks all peers for an immediate ack on the batches made so far, because a caller is waiting for the acks.
    void request_acks() noexcept;

    /// True if writers should wait, because a peer exceeds delta_options::lag_max.
    [[nodiscard]] bool has_lagging_peer() const noexcept { return lagging_ > 0; }

    /// True if delta_options::lag_max is set, and the open batch is probably large enough to matter for it. The next tick
    /// then closes the batch.
    [[nodiscard]] bool has_uncounted_lag() const;

    /// Puts changes that arrived without their batches (uncovered_objects.hpp) into new batches of this node. Does
    /// nothing if a peer that is not stopping has all of them. Called before a node gives up its objects, since the
    /// changes might exist nowhere else. Precondition: the node knows whether it is stale, or nothing is ever
    /// forgotten.
    void publish_leftovers(net::monotonic_time now);

    /// Like publish_leftovers(), but returns false if the node must first learn whether it is stale. In that case, call
    /// it again after each tick.
    [[nodiscard]] bool try_publish_leftovers(net::monotonic_time now);

    /// Continues as a later incarnation of this node. Earlier writes keep their incarnation.
    void begin_incarnation(net::monotonic_time now, std::uint64_t incarnation);

    /// See incoming_transfer::request_full_sync(). A tick must follow.
    void request_full_sync(node_id node, incoming_transfer::sync_callback callback) {
        incoming_.request_full_sync(node, std::move(callback));
    }

    [[nodiscard]] retired_origins& retired() noexcept { return retired_; }

    [[nodiscard]] const retired_origins& retired() const noexcept { return retired_; }

    // --- Stale nodes, which have missed removals that the others have collected (shard/progress/watermarks.hpp).

    /// Returns the watermark protocol, which must be added to the node before this machine.
    [[nodiscard]] watermarks& marks() noexcept { return marks_; }

    /// The changes that this node would have to hand over, and that are no longer in the log.
    [[nodiscard]] unsent_changes& unsent() noexcept { return context_.unsent; }

    /// Makes batches of the changes that no peer has. Returns true once the relevant peers have everything that this
    /// node has. A peer is relevant if it is in the phase `open` and has a watermark that this node lacks.
    [[nodiscard]] bool hand_over(net::monotonic_time now);

    /// Drops all objects and batches. Preconditions: there are no links, and this incarnation has written nothing.
    void drop_state();

    // --- Recovery of a node's former state, before its first link.

    /// Records that the objects in the store contain all changes of these batches.
    void restore_vector(const batch_vector& has);

    /// Joins a batch or an atomic batch that this node had joined or made before its restart. If an earlier batch of
    /// its origin is missing, the changes are joined, but the batch does not count as joined. They go into a new batch,
    /// unless a peer sends this batch and the missing one. Throws std::system_error if a frame is invalid.
    /// For the last two arguments, see logged_batch and batch_joiner.
    void restore_batch(net::monotonic_time now, std::vector<codec::frame> frames, bool is_stamp_refused,
                       std::function<bool(std::uint64_t)> was_unchecked);

    /// Records that these objects contain changes whose batches are not restored. `has` must cover those batches.
    void restore_leftovers(net::monotonic_time now, const std::vector<std::size_t>& indices,
                           const batch_vector& has);

    /// Must be called after the last batch was restored. `changes` and `has` are the values that
    /// object_store::changes() and joined() had before the first batch was restored. If a peer has the batches in
    /// `has`, a state transfer to it then contains only the objects that changed later.
    void end_restore(std::uint64_t changes, const batch_vector& has);

    /// Returns a version vector that covers all changes in the store. It exceeds joined() if some of the changes
    /// arrived without their batches.
    [[nodiscard]] batch_vector covered() const;

    /// Makes state transfers leave out corrupt objects.
    void set_corruption_check(corruption_check check) { context_.corruption = std::move(check); }

    /// Replaces the observer, and returns the previous one. `added` is called for each batch from now on, and must
    /// outlive the machine. Null removes the observer.
    batch_observer* set_observer(batch_observer* added) noexcept {
        return std::exchange(joined_.observer, added);
    }

    /// Replaces the listener for the tracing of writes. Null removes it.
    void set_listener(batch_listener* listener) noexcept { context_.listener = listener; }

    // --- Status.

    [[nodiscard]] const crdt::replica_id& self() const noexcept { return objects_.self(); }

    /// The batches that this node has joined, its own included.
    [[nodiscard]] const batch_vector& joined() const noexcept { return joined_.vector.entries(); }

    [[nodiscard]] ack_exchange& acks() noexcept { return acks_; }

    [[nodiscard]] const ack_exchange& acks() const noexcept { return acks_; }

    [[nodiscard]] const batch_log& log() const noexcept { return joined_.log; }

    [[nodiscard]] const delta_options& options() const noexcept { return options_; }

    [[nodiscard]] delta_counters counters() const noexcept;

    [[nodiscard]] const std::map<link_id, link_state>& links() const noexcept { return links_; }

    /// True if there are local changes that are in no batch yet.
    [[nodiscard]] bool has_open_batch() const noexcept { return own_.is_open(); }

    [[nodiscard]] const incoming_transfer& incoming() const noexcept { return incoming_; }

    [[nodiscard]] bool is_receiving_transfer() const noexcept { return incoming_.is_active(); }

    /// True while this node sends or receives a state transfer.
    [[nodiscard]] bool is_transferring() const noexcept;

    /// True if this node has skipped changes of a type that it knows. Some batches may then count as joined although
    /// their changes were not applied.
    [[nodiscard]] bool has_skipped_changes() const;

    /// True if the joined batches and the pending changes contain all changes of this node's objects.
    [[nodiscard]] bool is_covered() const noexcept {
        return !incoming_.is_active() && uncovered_.is_empty() && !removals_.is_due();
    }

private:
    /// Adds the store's change count and joined() to the change_history, at most once a second. Returns the time at
    /// which to call it again.
    net::monotonic_time note_changes(net::monotonic_time now);
    void trim_log(net::monotonic_time now);
    void publish_uncovered(net::monotonic_time now);
    /// Wakes the links that have new batches to send.
    void offer_batches();
    template <class Visit>
    void for_each_subscriber(const crdt::replica_id& origin, Visit visit);
    void serve_links(net::monotonic_time now);
    /// Does a step of the background work for large values.
    void serve_large_values(net::monotonic_time now);
    void apply_members();
    void serve(net::monotonic_time now, link_state& link);
    /// Returns true if the link must be served again at once.
    [[nodiscard]] bool serve_transfer(net::monotonic_time now, link_state& link);
    [[nodiscard]] in_flight own_in_flight() const;
    /// True if there are no links, or if a linked peer lacks some of these batches. Peers that need a state transfer do
    /// not count.
    [[nodiscard]] bool is_under_way(const batch_vector& batches) const;
    void receive_on(net::monotonic_time now, link_state& link, const codec::received_frame& frame);
    void receive_ack(net::monotonic_time now, link_state& link, codec::ack message);
    void receive_ack_request(net::monotonic_time now, link_state& from);
    void check() const noexcept;

    void wake_at(net::monotonic_time when) noexcept { next_tick_ = std::min(next_tick_, when); }

    object_store& objects_;
    delta_options options_;
    std::uint64_t members_revision_ = 0;
    joined_batches joined_;
    protocol_output out_;
    delta_counters counters_;
    ack_exchange acks_;
    watermarks marks_;
    delta_context context_;
    batch_builder own_;
    uncovered_objects uncovered_;
    repeated_removals removals_;
    incoming_transfer incoming_;
    transfer_progress interrupted_;
    source_selector sources_{context_};
    retired_origins retired_{context_, own_, uncovered_, sources_};
    std::map<link_id, link_state> links_;
    /// The links that send or need a state transfer. They depend on the whole node, so every tick serves them.
    std::vector<peer_link*> watched_;
    /// The revision of the joined vector at the last offer_batches().
    std::uint64_t offered_ = 0;
    /// The number of links whose lag is above the limit.
    std::size_t lagging_ = 0;
    net::monotonic_time next_trim_{};
    net::monotonic_time next_note_{};
    net::monotonic_time next_tick_ = net::no_deadline;
    net::monotonic_time spares_kept_until_{};
};

} // namespace phoenix::replication
