// The protocol of publish and subscribe. A node adds it after presence.
//
// A publisher looks up the subscribing processes in presence (topic_table.hpp), and sends each its messages of one turn
// in a packet, over the link between the two. Packets are neither acknowledged nor repeated, and each also confirms the
// subscriptions that its publisher knows. A packet names its publisher's last batch, and is delivered only after that
// batch, or else not at all. The service is idle while no node has a subscription. Use it only on the loop's thread.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/replication/protocol.hpp>

#include "services/pubsub/packet_outbox.hpp"
#include "services/pubsub/topic_table.hpp"

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <vector>

namespace phoenix::replication {

class pubsub_service final : public pubsub, public protocol {
public:
    /// The batches of the node's ordinary objects.
    struct batch_source {
        /// Puts all local writes into batches, and returns the number of the last one.
        std::function<std::uint64_t()> close;
        /// True if this node has joined a batch of an origin, and the batches that precede it on the origin's node.
        std::function<bool(const crdt::replica_id&, std::uint64_t)> has_joined;
    };

    pubsub_service(const pubsub_options& options, const codec::limits& frames,
                   std::shared_ptr<presence_service> presence, batch_source batches);

    // --- pubsub
    std::size_t publish(std::string_view channel, std::string_view payload) override;
    subscription subscribe(topic_kind kind, std::string_view name, callback handler) override;
    [[nodiscard]] net::task<> until_subscribed() override;
    [[nodiscard]] std::size_t subscribers(topic_kind kind, std::string_view name) const override;
    [[nodiscard]] std::vector<std::string> topics(topic_kind kind) const override;

private:
    struct link_state {
        link_peer peer;
        /// The version of this node's subscriptions that the peer has confirmed.
        std::uint64_t known_version = 0;
        /// True from a missed confirmation until the next one, and for a peer without this protocol.
        bool is_late = false;
        packet_outbox outbox = {};
        /// The version of the peer's subscriptions that this node has confirmed.
        std::uint64_t confirmed_version = 0;
        /// The beginning of an incomplete packet from the peer.
        std::vector<std::byte> partial = {};
    };

    struct received_packet {
        std::uint64_t after_batch = 0;
        std::uint64_t known_version = 0;
        std::vector<std::byte> bytes;
    };

    /// The packets of one publisher that wait for its batches. They outlive its link.
    struct packet_inbox {
        std::deque<received_packet> packets;
        std::size_t bytes = 0;
        /// The time at which the packets stop waiting. There is none while the publisher is linked.
        net::monotonic_time due = net::no_deadline;
    };

    // --- protocol
    [[nodiscard]] std::string_view name() const noexcept override { return "pubsub"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;

    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;

    [[nodiscard]] net::monotonic_time next_tick() const noexcept override { return next_tick_; }

    [[nodiscard]] std::uint64_t bulk_window() const noexcept override;
    [[nodiscard]] bool delays_stop() const noexcept override;
    void write_metrics(telemetry::metric_writer& out) const override;

    /// Counts a drop, and returns false, if the outbox is full.
    [[nodiscard]] bool has_room(const packet_outbox& outbox) noexcept;
    void seal_packets();
    void send_packets(net::monotonic_time now, protocol_output& out);
    void deliver_packets(net::monotonic_time now, protocol_output& out);
    void deliver(std::span<const std::byte> packet, protocol_output& out);
    [[nodiscard]] bool is_linked(const crdt::replica_id& peer) const noexcept;
    /// True if the peer's confirmation of this version has arrived, and waits for its batches.
    [[nodiscard]] bool is_confirming(const crdt::replica_id& peer, std::uint64_t version) const noexcept;
    void confirm(const crdt::replica_id& peer, std::uint64_t version) noexcept;

    const pubsub_options options_;
    const codec::limits frames_;
    const std::shared_ptr<presence_service> presence_;
    const batch_source batches_;
    const std::shared_ptr<topic_table> topics_;
    /// The links to peers that support presence.
    std::map<link_id, link_state> links_;
    /// The messages for the subscribers on this node.
    packet_outbox own_;
    /// Contains no empty inbox.
    std::map<crdt::replica_id, packet_inbox> inboxes_;
    /// Set when a peer confirms subscriptions, or loses its link.
    net::event confirmed_;
    /// The room of the channel in the last publish(). It is kept for its capacity.
    std::string room_;
    net::monotonic_time next_tick_ = net::no_deadline;
    std::uint64_t presence_revision_ = 0;
    std::uint64_t published_ = 0;
    std::uint64_t delivered_ = 0;
    std::uint64_t dropped_ = 0;
    /// True if an outbox has refused a message since the last warning.
    bool has_unlogged_drop_ = false;
    /// True if the next tick may have something to send or to deliver.
    bool has_work_ = false;
};

} // namespace phoenix::replication
