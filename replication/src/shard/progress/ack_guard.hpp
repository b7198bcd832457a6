// Validates the identities, batches, types and timestamps that a peer reports. A failed check closes only the link
// of the sender. An ack can also reveal that another process runs with this node's id. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/batch.hpp>
#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/options.hpp>

#include "shard/progress/shard_membership.hpp"
#include "shard/progress/tracked_vector.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

/// A failed check throws std::system_error. The message names `from`, the sender of the ack.
class ack_guard {
public:
    /// `joined` is this node's version vector. All arguments must outlive the guard.
    ack_guard(object_store& objects, const tracked_vector& joined, const shard_membership& others,
              const ack_options& options) noexcept
        : objects_(objects), self_(objects.self()), joined_(joined), others_(others), options_(options) {}

    /// Limits incarnations to incarnation_max_at(time_us()) instead of number_max.
    void limit_incarnations(std::function<std::uint64_t()> time_us) { time_us_ = std::move(time_us); }

    [[nodiscard]] bool is_valid_incarnation(std::uint64_t incarnation) const;

    void check_incarnation(const crdt::replica_id& from, const crdt::replica_id& replica) const;

    /// Checks a vector, or a part of one, that will be merged into `known`.
    void check_vector(const crdt::replica_id& from, const std::vector<codec::vector_entry>& has,
                      const batch_vector& known);

    /// Checks the identity of `origin` and the number of one of its batches.
    void check_origin(const crdt::replica_id& from, const crdt::replica_id& origin, std::uint64_t number);

    /// Checks the whole vector of a guest that has loaded. Like the two functions above, throws errc::banned if the
    /// guest's data can never be merged again: closings do not wait for guests (shard/gc/closings.hpp).
    void check_loaded_guest(const crdt::replica_id& from, const batch_vector& has) const;

    /// Checks that the number of vector entries, `known + added`, does not exceed ack_options::origins_max.
    void check_room(const crdt::replica_id& from, std::size_t known, std::size_t added) const;

    /// Checks the identity of a node, and that adding the node does not exceed ack_options::nodes_max.
    void check_peer(const crdt::replica_id& peer) const;

    static void check_time(const crdt::replica_id& from, std::uint64_t time_us);

    /// Checks that the peer can have data of this type (member_list::may_send).
    void check_type(const crdt::replica_id& from, std::uint64_t type, std::string_view key) const;
    void check_types(const crdt::replica_id& from, const codec::entries_view& entries) const;

    /// Advances the local timestamp clock to a peer's timestamp, unless that timestamp is too far ahead.
    void receive_timestamp(const crdt::timestamp& latest);

    /// The number of timestamps that receive_timestamp() has ignored.
    [[nodiscard]] std::uint64_t refused_timestamps() const noexcept { return refused_timestamps_; }

    /// Records codec::ack::rival and codec::ack::rival_us.
    void record_rival(std::uint64_t incarnation, std::uint64_t time_us) noexcept;

    /// Returns true if a report of the process fenced_by() has brought a new time since the last call.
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
    void check_guest_batch(const crdt::replica_id& from, const crdt::replica_id& origin,
                           std::uint64_t number) const;

    object_store& objects_;
    const crdt::replica_id& self_;
    const tracked_vector& joined_;
    const shard_membership& others_;
    const ack_options& options_;
    std::function<std::uint64_t()> time_us_;
    std::uint64_t fenced_by_ = 0;
    /// The time in the last report of the process `fenced_by_`.
    std::uint64_t rival_time_us_ = 0;
    bool has_sign_of_life_ = false;
    node_id disputer_ = 0;
    std::uint64_t refused_timestamps_ = 0;
};

} // namespace phoenix::replication
