// Delta synchronization of one node with its peers, as a state machine without a socket or a clock.
//
//   replicator sync(objects, members);
//   children.spawn(sync.receive_transfers());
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
// incoming_transfer.hpp). All rare cases, such as the return of a node after a long absence, are in rejoiner.hpp.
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

#include "shard/delta/batch_builder.hpp"
#include "shard/delta/batch_receiver.hpp"
#include "shard/delta/batch_sender.hpp"
#include "shard/delta/delta_context.hpp"
#include "shard/delta/joined_batches.hpp"
#include "shard/delta/lag_watch.hpp"
#include "shard/delta/source_selector.hpp"
#include "shard/progress/ack_exchange.hpp"
#include "shard/rejoin/rejoiner.hpp"
#include "shard/transfer/backlog_watch.hpp"
#include "shard/transfer/incoming_transfer.hpp"
#include "shard/transfer/outgoing_transfer.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <utility>
#include <vector>

namespace phoenix::replication {

class replicator final : public protocol, private rejoin_host {
public:
    struct link_state {
        link_state(net::monotonic_time now, delta_context& context, peer_link& to, const link_peer& process,
                   transfer_progress& interrupted)
            : peer(to), sender(context, to, process.window_bytes, process.capabilities.types),
              receiver(context, sender, to), transfer(context, sender, to, interrupted),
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

    /// Must be called after changes in the store. An error while serving one peer fails only that peer's link.
    void tick(net::monotonic_time now, protocol_output& out) override;

    [[nodiscard]] net::monotonic_time next_tick() const noexcept override {
        return std::min(next_tick_, acks_.next_due());
    }

    [[nodiscard]] std::uint64_t bulk_window() const noexcept override { return options().bulk_window(); }

    /// One page of an ack, at 24 bytes for each entry.
    [[nodiscard]] std::uint64_t control_window() const noexcept override { return 24 * page_entries; }

    /// See incoming_transfer::run().
    [[nodiscard]] net::task<> receive_transfers() { return incoming_.run(); }

    // --- Local changes.

    std::uint64_t close_batch(net::monotonic_time now) { return own_.close(now); }

    /// See batch_builder::set_pacer().
    void set_pacer(batch_pacer& shared) noexcept { own_.set_pacer(shared); }

    /// The number of the last batch that this incarnation has made; 0 if none. Faster than a lookup in joined().
    [[nodiscard]] std::uint64_t last_own_batch() const noexcept { return own_.last_number(); }

    /// The allocator for large values. tick() releases its unused memory.
    [[nodiscard]] crdt::buffer_allocator& buffers() noexcept { return context_.buffers; }

    /// Asks all peers for an immediate ack on the batches made so far, because a caller is waiting for the acks.
    void request_acks() noexcept override;

    /// True if writers should wait, because a peer exceeds delta_options::lag_max.
    [[nodiscard]] bool has_lagging_peer() const noexcept { return lagging_ > 0; }

    /// True if delta_options::lag_max is set, and the open batch is probably large enough to matter for it. The next tick
    /// then closes the batch.
    [[nodiscard]] bool has_uncounted_lag() const;

    /// Continues as a later incarnation of this node. Earlier writes keep their incarnation.
    void begin_incarnation(net::monotonic_time now, std::uint64_t incarnation);

    /// Applies a renaming to the vectors, and empties the log. Preconditions: there are no links and no open batch.
    void rename_origins(const crdt::detail::replica_renaming& renaming);

    /// See incoming_transfer::request_full_sync(). A tick must follow.
    void request_full_sync(node_id node, incoming_transfer::sync_callback callback) {
        incoming_.request_full_sync(node, std::move(callback));
    }

    // --- Memory.

    /// Adopts the limits of the log from `shares`.
    void set_log_limits(const delta_options& shares);

    /// Returns the number up to which no linked peer can lose the batches of an origin in a crash. Must not throw.
    using durable_source = std::function<std::uint64_t(const crdt::replica_id&)>;

    /// Makes the log keep the batches that peers have joined, but not yet saved.
    void set_last_durable(durable_source source) { last_durable_ = std::move(source); }

    // --- Watermarks (shard/delta/watermarks.hpp).

    /// The dots that the batches in joined() have created, and all dots of the closed origins.
    [[nodiscard]] const crdt::dot_vector& joined_dots() const noexcept { return joined_.dots; }

    [[nodiscard]] const watermark& mark() const noexcept { return context_.marks.own(); }

    [[nodiscard]] const watermarks& marks() const noexcept { return context_.marks; }

    /// Must be called before tombstones are dropped. `raised` has the results of joined() and joined_dots() at one moment.
    void raise_watermark(const watermark& raised) { context_.marks.raise(raised); }

    /// Adds the closed entries of `ended` to joined_dots(). Precondition: no further batch of these origins can arrive.
    void close_origins(const crdt::dot_vector& ended);

    /// See batch_builder::announce_restored().
    void announce_restored(net::monotonic_time now, const crdt::dot_vector& dots) {
        own_.announce_restored(now, dots);
    }

    /// False while the store must neither drop tombstones nor erase objects, and the watermark must not rise. A transfer
    /// has announced the watermark of its beginning, and kept watermarks refer to objects by their indices.
    [[nodiscard]] bool may_forget() const noexcept {
        return !is_transferring() && !context_.marks.has_kept();
    }

    // --- Rare cases.

    [[nodiscard]] rejoiner& rejoin() noexcept { return rejoin_; }

    [[nodiscard]] const rejoiner& rejoin() const noexcept { return rejoin_; }

    // --- Recovery of a node's former state, before its first link.

    /// Records that the objects in the store contain all changes of these batches, and perhaps a part of their blocks.
    void restore_vectors(const transfer_vectors& saved);

    /// Takes the place of restore_vectors() if the store may lack objects. The objects for which `is_whole` returns true
    /// keep the saved watermark. A call of rejoiner::restore_leftovers() for all objects must follow.
    void salvage(const watermark& saved, const std::function<bool(const stored_object&)>& is_whole) {
        context_.marks.keep(saved, is_whole);
    }

    /// Joins a batch or an atomic batch that this node had joined or made before its restart. If an earlier batch of
    /// its origin is missing, the changes are joined, but the batch does not count as joined. They go into a new batch,
    /// unless a peer sends this batch and the missing one. Throws std::system_error if a frame is invalid.
    /// For the last two arguments, see logged_batch and batch_joiner.
    void restore_batch(net::monotonic_time now, std::vector<codec::frame> frames, bool is_stamp_refused,
                       std::function<bool(std::uint64_t)> was_unchecked);

    /// Must be called after the last batch was restored. `changes` and `has` are the values that
    /// object_store::changes() and joined() had before the first batch was restored. If a peer has the batches in
    /// `has`, a state transfer to it then contains only the objects that changed later.
    void end_restore(std::uint64_t changes, const batch_vector& has);

    /// Makes state transfers leave out corrupt objects.
    void set_corruption_check(corruption_check check) { context_.corruption = std::move(check); }

    /// Replaces the observer, and returns the previous one. `added` is called for each batch from now on, and must
    /// outlive the machine. Null removes the observer.
    batch_observer* set_observer(batch_observer* added) noexcept {
        return std::exchange(joined_.observer, added);
    }

    // --- Status.

    [[nodiscard]] const crdt::replica_id& self() const noexcept { return objects_.self(); }

    /// The batches that this node has joined, its own included.
    [[nodiscard]] const batch_vector& joined() const noexcept { return joined_.vector.entries(); }

    /// Grows with each change of joined().
    [[nodiscard]] std::uint64_t revision() const noexcept { return joined_.vector.revision(); }

    /// See rejoiner for these two.
    [[nodiscard]] batch_vector covered() const { return rejoin_.covered(); }

    [[nodiscard]] bool is_covered() const noexcept { return rejoin_.is_covered(); }

    [[nodiscard]] const block_record& blocks() const noexcept { return context_.blocks; }

    [[nodiscard]] const member_list& members() const noexcept { return context_.members; }

    [[nodiscard]] shard_membership& others() noexcept { return others_; }

    [[nodiscard]] const shard_membership& others() const noexcept { return others_; }

    [[nodiscard]] settled_time& times() noexcept { return times_; }

    [[nodiscard]] const settled_time& times() const noexcept { return times_; }

    [[nodiscard]] const change_history& history() const noexcept { return history_; }

    [[nodiscard]] ack_exchange& acks() noexcept { return acks_; }

    [[nodiscard]] const ack_exchange& acks() const noexcept { return acks_; }

    [[nodiscard]] const batch_log& log() const noexcept { return joined_.log; }

    [[nodiscard]] const delta_options& options() const noexcept { return options_; }

    [[nodiscard]] delta_counters counters() const noexcept;

    [[nodiscard]] const std::map<link_id, link_state>& links() const noexcept { return links_; }

    /// True if there are local changes that are in no batch yet.
    [[nodiscard]] bool has_open_batch() const noexcept { return own_.is_open(); }

    /// True if a batch is open, and the next tick comes soon enough to close it without a backlog. Call it after a tick.
    [[nodiscard]] bool is_collecting(net::monotonic_time now) const noexcept {
        return own_.is_open() &&
               next_tick() <= std::max(own_.paced_until(), net::later(now, options_.batch_interval_min));
    }

    [[nodiscard]] const incoming_transfer& incoming() const noexcept { return incoming_; }

    [[nodiscard]] bool is_receiving_transfer() const noexcept override { return incoming_.is_active(); }

    /// True while this node sends or receives a state transfer.
    [[nodiscard]] bool is_transferring() const noexcept {
        return incoming_.is_active() || is_sending_transfer();
    }

    /// True if this node has skipped changes of a type that it knows. Some batches may then count as joined although
    /// their changes were not applied.
    [[nodiscard]] bool has_skipped_changes() const;

private:
    // --- The steps of tick(), in their order.

    void close_batch_if_due(net::monotonic_time now);
    /// Puts the links on the agenda whose timers have expired, or that have new batches to send.
    void wake_links(net::monotonic_time now);
    void serve_links(net::monotonic_time now);
    /// Sends the batches or the transfer that the peer lacks, and then its ack.
    void serve(net::monotonic_time now, link_state& link);
    /// Returns true if the link must be served again at once.
    [[nodiscard]] bool serve_transfer(net::monotonic_time now, link_state& link);
    /// Adds the store's change count and joined() to the change_history, at most once a second.
    void note_changes(net::monotonic_time now);
    void trim_log(net::monotonic_time now);
    /// Returns the number up to which no peer needs the logged batches of `origin`.
    [[nodiscard]] std::uint64_t last_unneeded(const crdt::replica_id& origin) const noexcept;
    /// Does a step of the background work for large values.
    void serve_large_values(net::monotonic_time now);

    [[nodiscard]] bool is_sending_transfer() const noexcept;
    [[nodiscard]] bool is_under_way(const batch_vector& batches) const override;
    [[nodiscard]] in_flight own_in_flight() const;
    void offer_to_subscribers(const crdt::replica_id& origin);
    void receive_on(net::monotonic_time now, link_state& link, const codec::received_frame& frame);
    void receive_ack(net::monotonic_time now, link_state& link, const codec::ack& message);
    void check() const noexcept;

    void wake_at(net::monotonic_time when) noexcept { next_tick_ = std::min(next_tick_, when); }

    object_store& objects_;
    delta_options options_;
    joined_batches joined_;
    protocol_output out_;
    delta_counters counters_;
    shard_membership others_;
    settled_time times_{objects_, others_};
    change_history history_;
    ack_exchange acks_;
    delta_context context_;
    batch_builder own_{context_};
    source_selector sources_{context_};
    rejoiner rejoin_{context_, own_, sources_, *this};
    incoming_transfer incoming_{context_, rejoin_, [this] { request_tick(); }};
    transfer_progress interrupted_;
    durable_source last_durable_;
    std::map<link_id, link_state> links_;
    /// The links that send or need a state transfer. They depend on the whole node, so every tick serves them.
    std::vector<peer_link*> watched_;
    /// The revision of the joined vector at the last wake_links().
    std::uint64_t offered_ = 0;
    /// The number of links whose lag is above the limit.
    std::size_t lagging_ = 0;
    net::monotonic_time next_trim_{};
    net::monotonic_time next_note_{};
    net::monotonic_time next_tick_ = net::no_deadline;
    net::monotonic_time spares_kept_until_{};
};

} // namespace phoenix::replication
