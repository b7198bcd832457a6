// Connects the tracing of writes (write_tracer.hpp) to a shard's store and replicator.
//
// The instance of the ordinary objects also has the node's hooks, and passes them the events of all shards.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/events.hpp>

#include "base/callback_list.hpp"
#include "services/tracing/write_tracer.hpp"
#include "shard/write_tracing.hpp"

#include <functional>
#include <memory>
#include <utility>

namespace phoenix::replication::detail {

class shard_tracing final : public write_tracing, private batch_progress {
public:
    explicit shard_tracing(const shard_parts& given)
        : write_tracing(given), loop_(given.loop), objects_(given.objects), delta_(given.delta),
          tracer_(*this, *given.hub, given.delta.options().frames) {}

    [[nodiscard]] subscription subscribe(callback_list<trace_event>::callback hook) {
        return hooks_.add(std::move(hook));
    }

    /// Implements node::traced().
    void trace(const trace_context& context, const std::function<void()>& change);

private:
    // --- write_tracing
    [[nodiscard]] protocol* tracer() noexcept override { return &tracer_; }

    void record(const trace_context& context, const std::function<void()>& change) override;
    void stop() noexcept override;
    void deliver() override;

    // --- batch_progress
    void set_listener(batch_listener* listener) noexcept override { delta_.set_listener(listener); }

    [[nodiscard]] std::uint64_t joined(const crdt::replica_id& origin) const noexcept override {
        return delta_.joined().at(origin);
    }

    [[nodiscard]] std::uint64_t acknowledged(link_id link, const crdt::replica_id& peer,
                                             const crdt::replica_id& origin) const noexcept override;
    [[nodiscard]] std::uint64_t in_transfer(link_id link,
                                            const crdt::replica_id& origin) const noexcept override;

    void await_reports(const crdt::replica_id& origin, std::uint64_t number) override;

    [[nodiscard]] bool is_held_by_all(const crdt::replica_id& origin,
                                      std::uint64_t number) const noexcept override {
        return delta_.acks().held_by_all(origin) >= number;
    }

    [[nodiscard]] net::monotonic_time now() const noexcept override { return loop_.backend().now(); }

    [[nodiscard]] net::wall_time wall_now() const noexcept override { return loop_.wall_now(); }

    net::loop& loop_;
    object_store& objects_;
    replicator& delta_;
    write_tracer tracer_;
    callback_list<trace_event> hooks_;
    /// True while a hook runs, or while the function of a traced write runs. Events then stay in the queue.
    bool is_in_callback_ = false;
};

} // namespace phoenix::replication::detail
