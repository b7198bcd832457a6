// Collects four kinds of data: removed data (tombstone_collector.hpp), the counter shares of former incarnations
// (counter_pruner.hpp), their vector entries (incarnation_pruner.hpp), and expired objects (expiry_sweeper.hpp). It
// also takes over the rights of ended incarnations (rights_collector.hpp).
//
//   node.add(gc);                                   // after the replicator and the barriers
//   gc.start(children);
//
// The parts that ask for barriers are coroutines (base/procedure.hpp). tick() does the periodic work, and answers the
// barriers of all nodes. It sends no frames of its own. tests/models/watermarks.py is a model of the rules.
// Not thread-safe.
#pragma once

#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/status.hpp>

#include "base/procedure.hpp"
#include "shard/gc/closing_runner.hpp"
#include "shard/gc/closings.hpp"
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
        note_link();
    }

    void link_down(net::monotonic_time /*now*/, link_id /*link*/) noexcept override { note_link(); }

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
    [[nodiscard]] std::size_t copied_bytes() const noexcept {
        return forgetter_.copied_bytes() + collector_.copied_bytes();
    }

    /// Returns the ids of the members that cannot be reached, ascending.
    [[nodiscard]] std::vector<node_id> absent() const;

    [[nodiscard]] closings& closer() noexcept { return closings_; }

    [[nodiscard]] expiry_sweeper& expiry() noexcept { return expiry_; }

    [[nodiscard]] const expiry_sweeper& expiry() const noexcept { return expiry_; }

    [[nodiscard]] memory_census& census() noexcept { return census_; }

    [[nodiscard]] const memory_census& census() const noexcept { return census_; }

    [[nodiscard]] gc_status status(net::monotonic_time now) const;

    /// Makes the next tick() throw the exception of a procedure, so that it is logged and counted like any other.
    void report_failure(std::exception_ptr failure) noexcept { failure_ = std::move(failure); }

private:
    /// A node that is loading does not know all members yet.
    [[nodiscard]] bool is_open() const noexcept { return acks_.phase() == codec::node_phase::open; }

    /// Seals and publishes this node's barrier row (shard/progress/barriers.hpp).
    void answer(net::monotonic_time now);
    /// Watches the data that absent members pin. Only for the shard of the ordinary objects.
    void check_absences(net::monotonic_time now, protocol_output& out);

    void note_link() noexcept {
        check_due_ = {};
        expiry_.note_link();
    }

    void report_late_renewals(net::monotonic_time now, protocol_output& out);

    gc_options options_;
    object_store& objects_;
    replicator& delta_;
    ack_exchange& acks_;
    const member_list& members_;
    barriers& barriers_;
    persistence* disk_ = nullptr;
    const procedure::host host_;
    procedure forgetting_{host_};
    procedure collecting_{host_};
    procedure folding_{host_};
    procedure taking_over_{host_};
    procedure retiring_{host_};
    memory_census census_;
    closings closings_;
    /// Unlike the others, a closing goes on while the node stops, so that no holder is left with its promise.
    const procedure::host closing_host_{host_.loop, closings_.changed(), [this] { return !is_closed_; },
                                        host_.request_tick, host_.report_failure};
    procedure closing_{closing_host_};
    closing_runner runner_{closing_, closings_, barriers_, delta_, options_};
    tombstone_collector forgetter_;
    tombstone_collector collector_;
    counter_pruner pruner_;
    rights_collector rights_;
    incarnation_pruner incarnations_;
    expiry_sweeper expiry_;
    /// See report_failure().
    std::exception_ptr failure_;
    bool is_closed_ = false;
    /// The value of member_list::resident_arrivals() in the last tick.
    std::uint64_t arrivals_ = 0;
    /// The settled closing in the last tick, and the incarnations that it has ended.
    codec::closing_id closing_seen_;
    crdt::dot_vector ended_seen_;

    net::monotonic_time check_due_{};
    bool has_warned_of_expiry_ = false;
    /// expiry_sweeper::expired_early() at the last check of absences.
    std::uint64_t expired_early_ = 0;
    /// The late renewals that were logged, and the earliest time for the next warning.
    std::uint64_t reported_renewals_ = 0;
    net::monotonic_time renewals_due_{};

    /// A sealed barrier row, to be published once `unsaved_` is on disk.
    std::optional<codec::barrier> draft_;
    /// A row goes to all peers, so a node with many links answers many requests with one row.
    net::monotonic_time next_seal_{};
    persistence::position unsaved_;
    net::monotonic_time next_tick_ = net::no_deadline;
};

} // namespace phoenix::replication
