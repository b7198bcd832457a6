// One node's copy of a shard: a replication domain with its own store, replicator and anti-entropy.
//
// The domain's links are channels to other copies of the shard. A channel has the id of the link that carries it.
// Not thread-safe.
#pragma once

#include <phoenix/replication/keyspace/detail/service_state.hpp>
#include <phoenix/replication/shard/delta/replicator.hpp>
#include <phoenix/replication/shard/gc/memory_census.hpp>
#include <phoenix/replication/shard/repair/anti_entropy.hpp>

#include <cstddef>
#include <cstdint>
#include <span>

namespace phoenix::replication::placement::detail {

class group_domain {
public:
    /// `shared` must outlive the domain. No other copy of the shard may ever have had the identity `self`.
    /// `shards` is the number of shards in the keyspace.
    group_domain(const service_state& shared, std::uint32_t shards, const crdt::replica_id& self);

    /// Returns the options of a shard's replicator, given those of the node.
    [[nodiscard]] static delta_options options_for(delta_options node,
                                                   const placement_options& options) noexcept;

    /// Restricts writes to the types and keys that all members accept.
    void apply_members();

    /// Opens a channel to the copy with this incarnation, which belongs to `process`.
    void link_up(net::monotonic_time now, link_id link, link_peer process, std::uint64_t incarnation);

    void link_down(net::monotonic_time now, link_id link) noexcept;

    /// Handles the frames of an envelope. Throws if the peer has violated the protocol.
    void receive(net::monotonic_time now, link_id link, std::span<const std::byte> frames);

    /// Returns the latest time for the next call. Precondition: `out` is empty.
    [[nodiscard]] net::monotonic_time tick(net::monotonic_time now, protocol_output& out);

    [[nodiscard]] object_store& objects() noexcept { return objects_; }

    [[nodiscard]] const object_store& objects() const noexcept { return objects_; }

    [[nodiscard]] replicator& delta() noexcept { return delta_; }

    [[nodiscard]] const replicator& delta() const noexcept { return delta_; }

    /// True if this copy has skipped data of an unknown type, or data that exceeds the node's limits. Data that no
    /// member can read does not count: it came from a faulty node, or from one that was removed.
    [[nodiscard]] bool is_incomplete() const noexcept;

private:
    const service_state& shared_;
    object_store objects_;
    memory_census::account memory_{*shared_.node.census, objects_};
    member_list members_;
    replicator delta_;
    anti_entropy repair_;
};

} // namespace phoenix::replication::placement::detail
