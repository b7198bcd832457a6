// Exchanges durable vectors between linked nodes. A durable vector lists the batches a node would have after a crash.
//
//   durable_vectors durable(replica, guard, limits);
//   node.add(durable);
//   durable.set_own(&disk.durable());               // on a node that keeps its objects on disk
//   durable.request_sync(number, true);             // a caller waits for this node's batches up to `number`
//   if (durable.is_sync_wanted()) { disk.sync(); }  // in each turn
//   if (durable.is_durable_at(peer, batches)) { ... }
//
// A node with many links collects the changes for peers that have never requested a sync. Not thread-safe.
#pragma once

#include <phoenix/codec/limits.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/protocol.hpp>

#include "base/batch_vector.hpp"
#include "base/pacing.hpp"
#include "shard/progress/ack_guard.hpp"
#include "shard/progress/tracked_vector.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>

namespace phoenix::replication {

class durable_vectors final : public protocol {
public:
    /// `self` is this node's current identity. It and `guard` must outlive the protocol.
    durable_vectors(const crdt::replica_id& self, ack_guard& guard, const codec::limits& frames) noexcept
        : self_(self), guard_(guard), frames_(frames) {}

    /// `own` must outlive the protocol.
    void set_own(const tracked_vector* own) noexcept { own_ = own; }

    [[nodiscard]] bool has_disk() const noexcept { return own_ != nullptr; }

    [[nodiscard]] std::string_view name() const noexcept override { return "durability"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;

    [[nodiscard]] net::monotonic_time next_tick() const noexcept override { return next_tick_; }

    /// Asks this node's disk, and those of the linked peers if `asks_peers`, to write this incarnation's batches up to
    /// `last` without delay.
    void request_sync(std::uint64_t last, bool asks_peers);

    /// True while a caller, here or on a peer, waits for batches that are not on this node's disk yet.
    [[nodiscard]] bool is_sync_wanted() const noexcept;

    /// True if this node would have all of these batches after a crash.
    [[nodiscard]] bool is_durable_here(const batch_vector& batches) const noexcept {
        return own_ != nullptr && batches.leq(own_->entries());
    }

    /// True if the process `peer` is linked, has a disk, and would have all of these batches after a crash.
    [[nodiscard]] bool is_durable_at(const crdt::replica_id& peer,
                                     const batch_vector& batches) const noexcept;

    /// Returns the last batch of `origin` that a linked node has reported as durable; otherwise 0.
    [[nodiscard]] std::uint64_t last_durable_at(node_id node, const crdt::replica_id& origin) const noexcept;

    /// Returns the number up to which the batches of `origin` are durable at all linked peers that have a disk; the
    /// highest number if there is no such peer.
    [[nodiscard]] std::uint64_t last_durable_at_all(const crdt::replica_id& origin) const noexcept;

    /// Increases whenever the result of is_durable_here() or is_durable_at() may have changed.
    [[nodiscard]] std::uint64_t changes() const noexcept {
        return changes_ + (own_ != nullptr ? own_->revision() : 0);
    }

private:
    struct link_state {
        crdt::replica_id peer;
        /// True once the peer has sent a vector, which may be empty.
        bool has_disk = false;
        batch_vector has = {};
        /// The revision of this node's vector that was last sent to the peer; empty before the first message.
        std::optional<std::uint64_t> sent = {};
        /// The numbers in the last `sync_request` to the peer, and in the last one from the peer.
        std::optional<std::uint64_t> requested = {};
        std::optional<std::uint64_t> wanted = {};
    };

    [[nodiscard]] bool is_unmet(const link_state& link) const noexcept {
        return link.wanted.value_or(0) > own_->at(link.peer);
    }

    void send_requests(protocol_output& out);
    void send_vector(link_id id, link_state& link, protocol_output& out);

    const crdt::replica_id& self_;
    ack_guard& guard_;
    codec::limits frames_;
    /// The batches of this process that callers want on this node's disk, and on the disks of its peers.
    batch_vector wanted_here_;
    batch_vector wanted_elsewhere_;
    const tracked_vector* own_ = nullptr;
    std::map<link_id, link_state> links_;
    /// The element of `links_` for each peer.
    std::map<crdt::replica_id, const link_state*> peers_;
    /// The links whose last request may not be met yet.
    std::set<link_id> waiting_;
    round_pacer rounds_;
    /// The revision of `own_` that all peers have, and the one that new and requesting peers have; 0 if unknown.
    std::uint64_t sent_to_all_ = 0;
    std::uint64_t sent_promptly_ = 0;
    bool has_asked_peers_ = false;
    bool has_new_requests_ = false;
    std::uint64_t changes_ = 0;
    net::monotonic_time last_sent_{};
    net::monotonic_time next_tick_ = net::no_deadline;
};

} // namespace phoenix::replication
