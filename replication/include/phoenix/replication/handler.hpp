// An operation, and the interface through which a program receives operations in causal order.
//
//   class timeline final : public causal::handler {
//       void deliver(const causal::operation& post) override { posts_.emplace(post.id(), post.payload); }
//       std::vector<std::byte> save_state() const override { ... }           // for a node that has just started
//       void merge_state(std::span<const std::byte> state, const crdt::version_vector& covered) override { ... }
//   };
//
// All functions are called on the loop's thread, one at a time. They may call causal_service::publish(), which then
// queues the operation. They must not block.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>

#include <cstddef>
#include <span>
#include <system_error>
#include <vector>

namespace phoenix::replication::causal {

struct operation {
    /// The replica that published the operation.
    crdt::replica_id origin;
    /// The dependencies: all operations that the origin had delivered before this one, including its own.
    crdt::version_vector past;
    std::vector<std::byte> payload;

    /// Each origin numbers its operations from 1.
    [[nodiscard]] crdt::dot id() const noexcept { return {origin, past.at(origin) + 1}; }
};

class handler {
public:
    virtual ~handler() = default;

    /// Checks or completes an operation of this node, `self`, immediately before it is delivered. An exception refuses
    /// the operation.
    virtual void prepare(const crdt::replica_id& /*self*/, std::vector<std::byte>& /*payload*/) {}

    /// Applies an operation of any node. All operations in its past have been delivered, or were covered by
    /// merge_state(). An exception is logged as an error, and the operation still counts as delivered.
    virtual void deliver(const operation& delivered) = 0;

    /// Announces that the operations in `stable` are causally stable: they are in the past of all operations that will
    /// be delivered from now on. docs/guides/causal.md lists the exceptions. The vector only grows.
    virtual void stabilize(const crdt::version_vector& /*stable*/) {}

    /// Returns the effects of all operations so far, for a peer that lacks operations that are no longer in the log.
    /// An exception is reported to that peer.
    [[nodiscard]] virtual std::vector<std::byte> save_state() const = 0;

    /// Merges the result of a peer's save_state(), which contains the effects of the operations in `covered`. These
    /// operations are not delivered afterwards. This node may already have delivered some of them. It may also have
    /// delivered other operations, whose effects must be kept. If the state cannot be merged, throw and change nothing:
    /// the node then reports the error, and tries again later.
    virtual void merge_state(std::span<const std::byte> state, const crdt::version_vector& covered) = 0;

    /// Announces that a queued operation of this node will never be delivered, here or elsewhere.
    virtual void dropped(std::span<const std::byte> /*payload*/, const std::system_error& /*why*/) {}
};

} // namespace phoenix::replication::causal
