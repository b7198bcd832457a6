// Validates acks about nodes and their batches before the acks are applied. A failed check closes only the link
// of the sender. An ack can also reveal that another process runs with this node's id. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/options.hpp>

#include "shard/progress/peer_table.hpp"
#include "shard/progress/tracked_vector.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

namespace phoenix::replication {

/// A failed check throws std::system_error. The message names `from`, the sender of the ack.
class ack_guard {
public:
    /// `self` is the local replica and `joined` its vector. All arguments must outlive the guard.
    ack_guard(const crdt::replica_id& self, const tracked_vector& joined, const peer_table& peers,
              const ack_options& options) noexcept
        : self_(self), joined_(joined), peers_(peers), options_(options) {}

    /// Limits incarnations to incarnation_max_at(time_us()) instead of number_max.
    void limit_incarnations(std::function<std::uint64_t()> time_us) { time_us_ = std::move(time_us); }

    [[nodiscard]] bool is_valid_incarnation(std::uint64_t incarnation) const;

    void check_incarnation(const crdt::replica_id& from, const crdt::replica_id& replica) const;

    /// True if `origin` is this process, and has not made the batch `number`.
    [[nodiscard]] bool is_unmade(const crdt::replica_id& origin, std::uint64_t number) const noexcept {
        return origin == self_ && number > joined_.at(self_);
    }

    /// Like check_vector(), for the vector of a third node. Accepts unmade batches, since the sender cannot recognize
    /// them: the caller must drop these entries.
    void check_relayed(const crdt::replica_id& from, const std::vector<codec::vector_entry>& has,
                       const batch_vector& known) const;

    /// Checks a vector, or a part of one, that will be merged into `known`.
    void check_vector(const crdt::replica_id& from, const std::vector<codec::vector_entry>& has,
                      const batch_vector& known);

    /// Checks the identity of `origin` and the number of one of its batches.
    void check_origin(const crdt::replica_id& from, const crdt::replica_id& origin, std::uint64_t number);

    /// Checks that the number of vector entries, `known + added`, does not exceed ack_options::origins_max.
    void check_room(const crdt::replica_id& from, std::size_t known, std::size_t added) const;

    /// Checks the identity of a node, and that adding the node does not exceed ack_options::nodes_max.
    void check_node(const crdt::replica_id& from, const crdt::replica_id& replica) const;

    static void check_time(const crdt::replica_id& from, std::uint64_t time_us);

    /// Records a row about this node. `joined_us` is the row's time.
    void record_own_node(std::uint64_t incarnation, std::uint64_t joined_us) noexcept;

    /// Returns true if a row about the process fenced_by() has brought a new time since the last call.
    [[nodiscard]] bool take_sign_of_life() noexcept { return std::exchange(has_sign_of_life_, false); }

    /// Returns the node that has claimed to have an unmade batch since the last call; 0 if none.
    [[nodiscard]] node_id take_disputer() noexcept { return std::exchange(disputer_, 0); }

    /// The highest reported incarnation of another process with this node's id, or 0. Incarnations below this node's
    /// own are ignored.
    [[nodiscard]] std::uint64_t fenced_by() const noexcept { return fenced_by_; }

    /// Forgets the other process, after this node has taken a later incarnation.
    void reset_fenced() noexcept {
        fenced_by_ = 0;
        has_sign_of_life_ = false;
    }

private:
    void check_range(const crdt::replica_id& from, const crdt::replica_id& origin,
                     std::uint64_t number) const;

    const crdt::replica_id& self_;
    const tracked_vector& joined_;
    const peer_table& peers_;
    const ack_options& options_;
    std::function<std::uint64_t()> time_us_;
    std::uint64_t fenced_by_ = 0;
    /// The time in the last row about the process `fenced_by_`.
    std::uint64_t rival_time_us_ = 0;
    bool has_sign_of_life_ = false;
    node_id disputer_ = 0;
};

} // namespace phoenix::replication
