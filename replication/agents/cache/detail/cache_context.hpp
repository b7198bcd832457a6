// The state that the parts of a cache_service share.
#pragma once

#include <phoenix/codec/cache_messages.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/replication/agents/cache/detail/cache_store.hpp>
#include <phoenix/replication/cluster/member_list.hpp>
#include <phoenix/replication/core/identity.hpp>
#include <phoenix/replication/core/protocol.hpp>
#include <phoenix/replication/keyspace/rendezvous.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::agents::detail {

/// Stands for this node, as the sender or the receiver of a request.
inline constexpr link_id own_link{~std::uint64_t{0}};

/// The node has already checked the size of each received frame.
inline constexpr codec::limits any_frame{.frame_bytes_max = 256 * 1024 * 1024};

struct cache_link {
    crdt::replica_id peer;
    /// The limits for frames to the peer.
    codec::limits frames;
    /// True once the peer has sent its hello.
    bool has_cache = false;
    /// The number of unanswered requests to the peer.
    std::size_t requests = 0;
    /// The time of the unanswered ask for a promise.
    std::optional<net::monotonic_time> asked = {};
    net::monotonic_time next_ask = {};
};

struct cache_context {
    cache_context(net::loop& owner, const cache_options& settings)
        : loop(owner), options(settings), store(settings, owner.random()) {}

    /// Reads the clock. The loop's cached time would not show a stall within the current turn, which may outlast a lease.
    [[nodiscard]] net::monotonic_time now() const noexcept { return loop.backend().now(); }

    /// Returns the end of a period that another node has granted, in answer to a request sent at `sent`.
    [[nodiscard]] net::monotonic_time end_of(net::monotonic_time sent,
                                             net::nanoseconds granted) const noexcept {
        return net::later(sent, granted - std::chrono::ceil<net::nanoseconds>(granted * options.clock_drift));
    }

    /// Returns 0 if there are no members.
    [[nodiscard]] node_id owner_of(std::string_view key) const noexcept {
        const std::uint64_t hash = crdt::hash_bytes(key_bytes_of(key));
        std::pair<std::uint64_t, std::uint64_t> best;
        for (const node_id node : members) {
            best = std::max(best, {placement::score_of(hash, 0, node), node});
        }
        return best.second;
    }

    /// Queues a message for the next tick. Does nothing if the link is down. Throws if the peer's frames are too small.
    template <class Message>
    void send(link_id link, const Message& message) {
        if (const auto found = links.find(link); found != links.end()) {
            outbox.push_back({link, codec::encode(message, found->second.frames)});
        }
    }

    net::loop& loop;
    const cache_options options;
    cache_store store;
    std::map<link_id, cache_link> links;
    std::vector<protocol_output::outgoing> outbox;
    std::function<void()> request_tick;

    crdt::replica_id self{};
    /// Ascending.
    std::vector<node_id> members;
    bool is_stopping = false;
};

} // namespace phoenix::replication::agents::detail
