// The channels between this node's copy of a shard and the copies of its peers.
//
// Each side announces an offer, a number that it never reuses, for as long as it wants a channel. A channel is open
// while both offers stay the same. Every envelope names both offers, so frames of an earlier channel are recognized and
// skipped. A domain therefore sees each channel as a new link that loses and reorders nothing. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/keyspace/detail/group_domain.hpp>
#include <phoenix/replication/keyspace/detail/service_state.hpp>

#include <cstdint>
#include <map>
#include <optional>

namespace phoenix::replication::placement::detail {

struct shard_peer {
    node_id node = 0;
    /// The last announcement in each direction.
    codec::placement_copy theirs = {};
    codec::placement_copy announced = {};
    /// This node's offer; 0 if it wants no channel.
    std::uint64_t offer = 0;
    /// The address of outgoing envelopes; empty if there is no channel.
    std::optional<codec::channel_address> channel = {};

    [[nodiscard]] bool has_data() const noexcept { return theirs.stage >= codec::copy_stage::loading; }

    [[nodiscard]] bool is_loaded_replica() const noexcept {
        return theirs.stage == codec::copy_stage::loaded && theirs.is_holder;
    }
};

/// An entry for each link.
using shard_peers = std::map<link_id, shard_peer>;

/// Opens or closes the channel on `link`, according to both offers.
void update_channel(net::monotonic_time now, space_state& space, group_domain& domain, shard_peers& peers,
                    link_id link);

/// Wraps the frames that a domain has produced in envelopes, and appends these to `out`.
void send_in_envelopes(const service_state& shared, const shard_peers& peers, const protocol_output& produced,
                       protocol_output& out);

/// Asks peers for their present version vectors, which may be ahead of their last reports.
class vector_probe {
public:
    /// Returns a vector that the peer had at some moment after the first call of find() for this channel. Returns null
    /// until the peer has answered, or if there is no channel. The domain needs a tick after each call.
    [[nodiscard]] const batch_vector* find(group_domain& domain, link_id link, const shard_peer& peer);

    /// True if find() returns a vector, and this copy has joined all of its batches.
    [[nodiscard]] bool has_caught_up(group_domain& domain, link_id link, const shard_peer& peer) {
        const batch_vector* const theirs = find(domain, link, peer);
        return theirs != nullptr && theirs->leq(domain.delta().joined());
    }

private:
    struct sent_probe {
        codec::channel_address channel;
        std::uint64_t number = 0;
        std::optional<batch_vector> answer = {};
    };

    std::map<link_id, sent_probe> asked_;
};

} // namespace phoenix::replication::placement::detail
