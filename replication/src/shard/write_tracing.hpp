// The side of tracing that a shard and its users see. This class traces nothing. A program with tracing gets the derived
// class of services/tracing instead.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/protocol.hpp>

#include "shard/replicator/replicator.hpp"
#include "telemetry/trace_hub.hpp"

#include <functional>
#include <memory>
#include <utility>

namespace phoenix::replication::detail {

class write_tracing {
public:
    /// The referenced parts must outlive the tracing.
    struct shard_parts {
        net::loop& loop;
        object_store& objects;
        replicator& delta;
        std::shared_ptr<trace_hub> hub;
        /// True for the ordinary objects, whose instance takes the events of all shards from the hub.
        bool has_hooks;
    };

    using factory = std::unique_ptr<write_tracing> (*)(const shard_parts&);

    /// Returns the result of `make`, or an instance of this class if `make` is null.
    [[nodiscard]] static std::unique_ptr<write_tracing> create(factory make, const shard_parts& given) {
        return make != nullptr ? make(given) : std::make_unique<write_tracing>(given);
    }

    explicit write_tracing(const shard_parts& given) : hub_(given.hub), has_hooks_(given.has_hooks) {}

    write_tracing(const write_tracing&) = delete;
    write_tracing& operator=(const write_tracing&) = delete;
    virtual ~write_tracing() = default;

    /// Returns the protocol, which must be added to the node before the replicator; null if there is none.
    [[nodiscard]] virtual protocol* tracer() noexcept { return nullptr; }

    /// Calls change(), and traces its changes of this shard as one write. The hooks are called after the next tick.
    virtual void record(const trace_context& /*trace*/, const std::function<void()>& change) { change(); }

    [[nodiscard]] const std::shared_ptr<trace_hub>& hub() const noexcept { return hub_; }

    /// Calls the hooks for all queued events. Must be called after each tick of the protocols.
    void notify() {
        if (has_hooks_ && !hub_->events.empty()) [[unlikely]] {
            deliver();
        }
    }

    /// Ends all spans, and calls the hooks. May be called repeatedly.
    virtual void stop() noexcept {}

private:
    /// Even without tracing, a keyspace queues events for a write whose options have a context.
    virtual void deliver() { hub_->events.clear(); }

    const std::shared_ptr<trace_hub> hub_;
    const bool has_hooks_;
};

} // namespace phoenix::replication::detail
