// Connects the tracing of writes (telemetry/write_tracer.hpp) to a shard's store and replicator.
//
// The instance of the ordinary objects also has the node's hooks, and passes them the events of all shards.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/events.hpp>

#include "base/callback_list.hpp"
#include "shard/delta/replicator.hpp"
#include "telemetry/write_tracer.hpp"

#include <functional>
#include <memory>
#include <utility>

namespace phoenix::replication::detail {

class write_tracing final : private batch_progress {
public:
    /// `owner`, `objects` and `delta` must outlive this object.
    write_tracing(net::loop& owner, object_store& objects, replicator& delta, std::shared_ptr<trace_hub> hub,
                  bool has_hooks)
        : loop_(owner), objects_(objects), delta_(delta), hub_(std::move(hub)),
          tracer_(*this, *hub_, delta.options().frames), has_hooks_(has_hooks) {}

    /// The protocol, which must be added to the node before the replicator.
    [[nodiscard]] protocol& tracer() noexcept { return tracer_; }

    [[nodiscard]] subscription subscribe(callback_list<trace_event>::callback hook) {
        return hooks_.add(std::move(hook));
    }

    /// Implements node::traced().
    void trace(const trace_context& context, const std::function<void()>& change);

    /// Calls change(), and traces its changes of this shard as one write. The hooks are called after the next tick.
    void record(const trace_context& context, const std::function<void()>& change);

    [[nodiscard]] const std::shared_ptr<trace_hub>& hub() const noexcept { return hub_; }

    /// Calls the hooks for all queued events. Must be called after each tick of the protocols.
    void notify() {
        if (has_hooks_ && !hub_->events.empty()) [[unlikely]] {
            deliver();
        }
    }

    /// Ends all spans, and calls the hooks. May be called repeatedly.
    void stop() noexcept;

private:
    void deliver();

    // --- batch_progress
    void set_listener(batch_listener* listener) noexcept override { delta_.set_listener(listener); }

    [[nodiscard]] std::uint64_t joined(const crdt::replica_id& origin) const noexcept override {
        return delta_.joined().at(origin);
    }

    [[nodiscard]] std::uint64_t acknowledged(link_id link, const crdt::replica_id& peer,
                                             const crdt::replica_id& origin) const noexcept override;
    [[nodiscard]] std::uint64_t in_transfer(link_id link,
                                            const crdt::replica_id& origin) const noexcept override;

    [[nodiscard]] bool is_held_by_all(const crdt::replica_id& origin,
                                      std::uint64_t number) const noexcept override {
        return delta_.acks().held_by_all(origin) >= number;
    }

    [[nodiscard]] net::monotonic_time now() const noexcept override { return loop_.backend().now(); }

    [[nodiscard]] net::wall_time wall_now() const noexcept override { return loop_.wall_now(); }

    net::loop& loop_;
    object_store& objects_;
    replicator& delta_;
    const std::shared_ptr<trace_hub> hub_;
    write_tracer tracer_;
    const bool has_hooks_;
    callback_list<trace_event> hooks_;
    /// True while a hook runs, or while the function of a traced write runs. Events then stay in the queue.
    bool is_in_callback_ = false;
};

} // namespace phoenix::replication::detail
