// Passes operations to the handler in causal order, and holds back those that arrive before their dependencies.
#pragma once

#include "services/causal/delivery_log.hpp"
#include "services/causal/shared_state.hpp"

#include <cstddef>
#include <map>
#include <span>

namespace phoenix::replication::causal::detail {

class delivery_order {
public:
    explicit delivery_order(shared_state& shared) noexcept
        : shared_(shared), log_(shared.options.log_bytes_max) {}

    /// Delivers an operation of this node.
    void publish(std::vector<std::byte> payload);

    /// Delivers a received operation, keeps it until its dependencies arrive, or discards it.
    void receive(link_id from, operation received);

    /// Merges a peer's state. Propagates the handler's exceptions, after which nothing has changed.
    void merge_state(std::span<const std::byte> state, const crdt::version_vector& covered);

    /// Discards the pending operations from a link. They could otherwise wait for ever, since their dependencies may
    /// have been lost with the peer. A discarded operation is fetched again if any node has delivered it.
    void link_down(link_id link) noexcept;

    /// Adds stable operations. If there are new ones, trims the log and tells the handler.
    void stabilize(const crdt::version_vector& stable);

    [[nodiscard]] const crdt::version_vector& delivered() const noexcept { return delivered_; }

    [[nodiscard]] const crdt::version_vector& stable() const noexcept { return stable_; }

    [[nodiscard]] const delivery_log& log() const noexcept { return log_; }

    [[nodiscard]] buffer_usage pending() const noexcept { return {pending_.size(), pending_bytes_}; }

    /// Asserts the invariants.
    void check() const noexcept;

private:
    struct pending_operation {
        operation waiting;
        link_id from;
    };

    [[nodiscard]] bool is_ready(const operation& candidate) const noexcept;
    void deliver(operation ready);
    void deliver_pending();

    shared_state& shared_;
    /// If this vector contains an operation, it also contains that operation's dependencies.
    crdt::version_vector delivered_;
    /// A subset of `delivered_`.
    crdt::version_vector stable_;
    delivery_log log_;
    std::map<crdt::dot, pending_operation> pending_;
    /// At most causal_options::pending_bytes_max.
    std::size_t pending_bytes_ = 0;
};

} // namespace phoenix::replication::causal::detail
