#include "services/tracing/shard_tracing.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "transport/protocol_host.hpp"

#include <algorithm>
#include <exception>

namespace phoenix::replication::detail {

void shard_tracing::trace(const trace_context& context, const std::function<void()>& change) {
    if (!context.is_sampled()) {
        return change();
    }
    shared_trace outer = std::exchange(hub()->current, hub()->options.writes_max > 0
                                                           ? std::make_shared<const trace_context>(context)
                                                           : nullptr);
    std::exception_ptr failure;
    try {
        record(context, change);
    } catch (...) {
        failure = std::current_exception();
    }
    hub()->current = std::move(outer);
    notify();
    if (failure) {
        std::rethrow_exception(failure);
    }
}

void shard_tracing::record(const trace_context& context, const std::function<void()>& change) {
    const net::monotonic_time began = now();
    std::exception_ptr failure;
    const std::uint64_t changes = objects_.changes();
    const bool was_in_callback = std::exchange(is_in_callback_, true);
    try {
        change();
    } catch (...) {
        // The changes that were made before the exception are replicated, so they are traced, too.
        failure = std::current_exception();
    }
    is_in_callback_ = was_in_callback;
    if (objects_.changes() != changes) {
        tracer_.add_write(context, began);
        if (objects_.pending() == 0) {
            // change() has closed the batch by calling node::mark(). This call only tells the tracer the batch number.
            delta_.close_batch(loop_.now());
        }
    }
    if (failure) {
        std::rethrow_exception(failure);
    }
}

void shard_tracing::deliver() {
    if (std::exchange(is_in_callback_, true)) {
        return;
    }
    const scope_exit at_end([this] { is_in_callback_ = false; });
    const callback_list<trace_event>::error_handler log_failure = [this](const std::exception_ptr& thrown) {
        const std::string error = net::message_of(thrown);
        loop_.log(net::log_level::error, node_component, "trace_hook_failed", "a trace hook failed: " + error,
                  {{"node", objects_.self().node}, {"reason", error}});
    };
    hub()->deliver([&](const trace_event& event) { hooks_.call(event, log_failure); });
}

void shard_tracing::stop() noexcept {
    try {
        tracer_.stop();
        notify();
    } catch (const std::bad_alloc&) {
        loop_.log(net::log_level::error, node_component, "out_of_memory",
                  "out of memory: the trace hooks were not told that the node has stopped");
    }
}

std::uint64_t shard_tracing::acknowledged(link_id link, const crdt::replica_id& peer,
                                          const crdt::replica_id& origin) const noexcept {
    // The table of peers outlasts a link, but knows only the latest process of each node.
    const known_peer* const known = delta_.acks().peers().find(peer);
    const auto linked = delta_.links().find(link);
    return std::max(known != nullptr ? known->has.at(origin) : 0,
                    linked != delta_.links().end() ? linked->second.peer.has.at(origin) : 0);
}

void shard_tracing::await_reports(const crdt::replica_id& origin, std::uint64_t number) {
    batch_vector batches;
    batches.advance(origin, number);
    delta_.acks().await(loop_.now(), batches);
}

std::uint64_t shard_tracing::in_transfer(link_id link, const crdt::replica_id& origin) const noexcept {
    const auto linked = delta_.links().find(link);
    return linked != delta_.links().end() ? linked->second.transfer.covered(origin) : 0;
}

} // namespace phoenix::replication::detail
