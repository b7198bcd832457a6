// Exchanges durable vectors between linked nodes. A durable vector lists the batches a node would have after a crash.
//
//   durable_vectors durable(limits);
//   self.add(durable);
//   durable.set_own(&disk.durable());               // on a node that keeps its objects on disk
//   if (durable.holders(batches) >= 1) { ... }
//
// Not thread-safe.
#pragma once

#include <phoenix/codec/limits.hpp>
#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/core/protocol.hpp>
#include <phoenix/replication/membership/tracked_vector.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>

namespace phoenix::replication {

class durable_vectors final : public protocol {
public:
    explicit durable_vectors(const codec::limits& frames) noexcept : frames_(frames) {}

    /// `own` must outlive the protocol.
    void set_own(const tracked_vector* own) noexcept { own_ = own; }

    [[nodiscard]] std::string_view name() const noexcept override { return "durability"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;

    [[nodiscard]] net::monotonic_time next_tick() const noexcept override { return next_tick_; }

    /// Returns how many linked nodes would have all of these batches after a crash.
    [[nodiscard]] std::size_t holders(const crdt::version_vector& batches) const noexcept;

    /// Increases whenever the result of holders() may have changed.
    [[nodiscard]] std::uint64_t changes() const noexcept { return changes_; }

private:
    struct link_state {
        crdt::version_vector has;
        /// The revision of this node's vector that was last sent to the peer.
        std::uint64_t sent = 0;
    };

    codec::limits frames_;
    const tracked_vector* own_ = nullptr;
    std::map<link_id, link_state> links_;
    std::uint64_t changes_ = 0;
    net::monotonic_time last_sent_{};
    net::monotonic_time next_tick_ = net::no_deadline;
};

} // namespace phoenix::replication
