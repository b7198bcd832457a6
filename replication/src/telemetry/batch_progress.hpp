// The interface through which the tracer (write_tracer.hpp) observes delta synchronization. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/protocol.hpp>

#include <cstdint>

namespace phoenix::replication {

/// A listener that is notified when a batch is closed or sent. Version vectors show neither of these steps.
class batch_listener {
public:
    virtual ~batch_listener() = default;

    /// Called once all local changes are in the batches of `self` up to number `last`.
    virtual void batch_closed(const crdt::replica_id& self, std::uint64_t last) = 0;

    /// Called just before the batches of `origin` from `first` to `last` are passed to `out` for this link.
    virtual void sending_batch(link_id link, const crdt::replica_id& origin, std::uint64_t first,
                               std::uint64_t last, protocol_output& out) = 0;
};

class batch_progress {
public:
    virtual ~batch_progress() = default;

    /// Reindices the listener. Null removes it.
    virtual void set_listener(batch_listener* listener) noexcept = 0;

    /// Returns the number up to which this node has joined the batches of `origin`.
    [[nodiscard]] virtual std::uint64_t joined(const crdt::replica_id& origin) const noexcept = 0;

    /// Returns the number up to which `peer` has acknowledged the batches of `origin`. The link may be down already.
    [[nodiscard]] virtual std::uint64_t acknowledged(link_id link, const crdt::replica_id& peer,
                                                     const crdt::replica_id& origin) const noexcept = 0;

    /// Returns the number up to which a state transfer on this link covers the batches of `origin`; 0 if there is none.
    [[nodiscard]] virtual std::uint64_t in_transfer(link_id link,
                                                    const crdt::replica_id& origin) const noexcept = 0;

    /// Asks the peers that do not report this batch soon, since they may owe this node no prompt ack.
    virtual void await_reports(const crdt::replica_id& origin, std::uint64_t number) = 0;

    /// True if all members have joined this batch.
    [[nodiscard]] virtual bool is_held_by_all(const crdt::replica_id& origin,
                                              std::uint64_t number) const noexcept = 0;

    /// The clocks for the times of events. Unlike the time of a tick, they advance during a turn of the loop.
    [[nodiscard]] virtual net::monotonic_time now() const noexcept = 0;
    [[nodiscard]] virtual net::wall_time wall_now() const noexcept = 0;
};

} // namespace phoenix::replication
