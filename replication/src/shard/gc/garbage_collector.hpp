// Collects four kinds of data: removed data (tombstone_collector.hpp), the counter shares of former incarnations
// (counter_pruner.hpp), their vector entries (incarnation_pruner.hpp), and expired objects (expiry_sweeper.hpp). It
// also takes over the rights of ended incarnations (rights_collector.hpp).
//
//   node.add(gc);                                   // after the replicator and the barriers
//   gc.start(children);
//
// The parts that ask for barriers are coroutines (base/procedure.hpp). tick() does the periodic work, and answers the
// barriers of all nodes. It sends no frames of its own. Garbage collection depends on every member's answer, not on
// age, so an absent member delays garbage collection, folding and the removal of expired objects, within the bound of
// absence_monitor.hpp. tests/models/garbage_collection.py is a model of the rules. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/status.hpp>

#include "base/procedure.hpp"
#include "shard/gc/absence_monitor.hpp"
#include "shard/gc/counter_pruner.hpp"
#include "shard/gc/expiry_sweeper.hpp"
#include "shard/gc/incarnation_pruner.hpp"
#include "shard/gc/rights_collector.hpp"
#include "shard/gc/tombstone_collector.hpp"
#include "shard/persistence/persistence.hpp"

#include <exception>
#include <functional>
#include <optional>
#include <span>
#include <vector>

namespace phoenix::replication {

class garbage_collector final : public protocol {
public:
    /// The references must outlive the garbage_collector. See the parts for the meanings of the other fields.
    struct context {
        net::loop& loop;
        change_signal& ticked;
        object_store& objects;
        replicator& delta;
        barriers& rounds;
        member_exchange& members;
        std::size_t memory_max;
        std::size_t objects_share;
        std::function<bool()> is_copying;
    };

    /// Throws errc::invalid_options.
    garbage_collector(const context& given, const gc_options& options);

    /// Spawns the procedures.
    void start(net::scope& children);

    /// Keeps the procedures from continuing. Their cancellation takes a moment, in which the disk is closed already.
    void close() noexcept { is_closed_ = true; }

    /// `disk` must outlive the garbage_collector.
    void set_disk(persistence& disk) noexcept { disk_ = &disk; }

    [[nodiscard]] std::string_view name() const noexcept override { return "gc"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override { return {}; }

    void link_up(net::monotonic_time /*now*/, link_id /*link*/, const link_peer& /*peer*/) override {
        absences_.recheck();
    }

    void link_down(net::monotonic_time /*now*/, link_id /*link*/) noexcept override {
        absences_.recheck();
        rights_.link_down();
    }

    void receive(net::monotonic_time /*now*/, link_id /*link*/,
                 const codec::received_frame& /*frame*/) override {}

    void tick(net::monotonic_time now, protocol_output& out) override;

    [[nodiscard]] net::monotonic_time next_tick() const noexcept override { return next_tick_; }

    /// Adopts the limits on pinned data and on copies from `shares`.
    void set_limits(const gc_options& shares) noexcept;

    /// Must be called when the member list has changed.
    void members_changed();

    /// Must be called when the node has a new incarnation. The barriers so far prove nothing about its state.
    void restart();

    /// The size of the states that the present collection has copied.
    [[nodiscard]] std::size_t copied_bytes() const noexcept { return collector_.copied_bytes(); }

    [[nodiscard]] absence_monitor& absences() noexcept { return absences_; }

    [[nodiscard]] memory_census& census() noexcept { return census_; }

    [[nodiscard]] const memory_census& census() const noexcept { return census_; }

    [[nodiscard]] gc_status status(net::monotonic_time now) const;

private:
    /// A node that is loading does not know all members yet.
    [[nodiscard]] bool is_open() const noexcept { return acks_.phase() == codec::node_phase::open; }

    /// Seals and publishes this node's barrier row (shard/progress/barriers.hpp).
    void answer(net::monotonic_time now, protocol_output& out);
    /// True if the sealed row must wait for the disk. A full, failed or hung disk is awaited only within the bound on
    /// pinned data, since it would otherwise fill the memory of all members.
    [[nodiscard]] bool awaits_disk(net::monotonic_time now, protocol_output& out);
    void announce_exclusions(protocol_output& out);

    gc_options options_;
    object_store& objects_;
    replicator& delta_;
    ack_exchange& acks_;
    const member_list& members_;
    barriers& barriers_;
    persistence* disk_ = nullptr;
    const procedure::host host_;
    procedure collecting_{host_};
    procedure folding_{host_};
    procedure taking_over_{host_};
    procedure retiring_{host_};
    memory_census census_;
    tombstone_collector collector_;
    counter_pruner pruner_;
    rights_collector rights_;
    incarnation_pruner incarnations_;
    expiry_sweeper expiry_;
    absence_monitor absences_;
    /// The exception of a procedure. The next tick() throws it, so that it is logged and counted like any other.
    std::exception_ptr failure_;
    bool is_closed_ = false;
    /// The value of member_list::arrivals() in the last tick.
    std::uint64_t arrivals_ = 0;
    /// The excluded members at the last call of announce_exclusions().
    std::vector<node_id> excluded_;
    /// A sealed barrier row, to be published once `unsaved_` is on disk.
    std::optional<codec::barrier> draft_;
    /// A row goes to all peers, so a node with many links answers many requests with one row.
    net::monotonic_time next_seal_{};
    persistence::position unsaved_;
    bool skips_disk_ = false;
    net::monotonic_time next_tick_ = net::no_deadline;
};

} // namespace phoenix::replication
