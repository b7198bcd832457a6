// Sends the watched objects of one copy of a shard to the nodes that have subscribers, including this node.
//
// Each node has one copy_stream, whatever the number of its topics. It polls the stream: each request is answered with
// one frame, as soon as there is one. So a slow node gets fewer states, and nothing is queued for it. Not thread-safe.
#pragma once

#include "keyspace/service_state.hpp"
#include "services/client/copy_stream.hpp"
#include "shard/shard.hpp"

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

namespace phoenix::replication::detail {

/// The argument of a poll. Each element has the fields of a copy_topic, and whether the topic is added or removed.
using topic_changes = std::vector<std::tuple<std::uint64_t, std::string, bool, bool>>;

/// A node has up to two open polls for each shard of each keyspace. They have a method of their own, so that they leave
/// room for reads and writes.
inline constexpr wire_method watch_method{"phoenix.keyspace.watch", 1U << 20};

class watch_server {
public:
    /// `shared` and `data` must outlive the server. `shards` is the number of the keyspace's shards.
    watch_server(const service_state& shared, replication::detail::shard& data, std::uint32_t shards) noexcept
        : shared_(shared), data_(data), shards_(shards) {}

    /// Answers the caller's previous poll, and keeps this one for serve(). Throws if the request is malformed.
    void accept(net::monotonic_time now, const rpc_call& call, const codec::keyspace_request& request);

    /// Must be called after the objects have changed. Ends all streams unless the copy `serves`. Returns the latest time
    /// for the next call.
    [[nodiscard]] net::monotonic_time serve(net::monotonic_time now, bool serves);

    /// Ends all streams without a reply. The nodes learn from the announcements that the copy is gone.
    [[nodiscard]] bool empty() const noexcept { return watchers_.empty(); }

    void clear() noexcept { watchers_.clear(); }

private:
    struct watcher {
        /// The number that the node has given to the stream.
        std::uint64_t number;
        copy_stream stream;
        /// The identity of the copy, which changes if it drops its objects to load them again.
        crdt::replica_id source;
        /// The stream begins once the copy has everything that the node has seen, or else at `begins_by`.
        std::optional<causal_token> awaited;
        net::monotonic_time begins_by;
        std::uint64_t frames = 0;
        /// The writes whose arrival the node waits for, and the copy's last change at the time when it had them.
        std::optional<causal_token> barrier = {};
        std::optional<std::uint64_t> barrier_changes = {};
        std::optional<call_id> poll = {};
        /// The time for an empty answer to `poll`; without a poll, the end of the lease.
        net::monotonic_time due = {};
        /// Set if a poll is cancelled, or its link closes. The call may outlive the server.
        std::shared_ptr<bool> is_cancelled = std::make_shared<bool>(false);
    };

    void open(net::monotonic_time now, link_id link, const codec::keyspace_request& request);
    /// Answers the poll if there is a frame, or if its time is up. Returns the time for the next call.
    [[nodiscard]] net::monotonic_time advance(net::monotonic_time now, watcher& each);
    void answer(net::monotonic_time now, watcher& each, codec::keyspace_reply reply);
    [[nodiscard]] std::string token_for(link_id link);

    const service_state& shared_;
    replication::detail::shard& data_;
    const std::uint32_t shards_;
    /// The streams own their source, so an unwatched shard has none.
    std::weak_ptr<copy_source> source_;
    std::map<link_id, watcher> watchers_;
};

} // namespace phoenix::replication::detail
