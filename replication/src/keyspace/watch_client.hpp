// The subscriptions of this node to one keyspace.
//
// The node keeps a copy of the watched objects in a store of their own, which a shard_watch for each shard fills. The
// subscribers use the change_feed of that store. So they notice no moves, and get the same events on
// replicas and on other nodes. Use the client only on the loop's thread.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/consistency.hpp>

#include "keyspace/request_client.hpp"
#include "services/client/topic_set.hpp"

#include <memory>
#include <string>

namespace phoenix::replication::detail {

class watch_client {
public:
    /// Both arguments must outlive the client. The subscriptions may outlive it.
    watch_client(const keyspace_machine& space, request_client& client);

    /// See keyspace::follow() and keyspace::watch_raw().
    [[nodiscard]] subscription follow(replication::detail::follow_request request,
                                      replication::detail::patch_callback callback);
    [[nodiscard]] subscription watch(const object_type& type, std::string key, change_callback callback);

    /// See keyspace::watched_token().
    [[nodiscard]] causal_token token(std::uint32_t shard) const;

    /// Keeps the objects of a request in objects(), without reporting their changes.
    [[nodiscard]] subscription keep(replication::detail::follow_request request);

    /// Returns the store with the copies.
    [[nodiscard]] object_store& objects();

    /// Waits until the copies of a shard's watched objects contain the writes that a token of that shard names. Returns
    /// false at the deadline, or if the shard is not watched.
    [[nodiscard]] net::task<bool> reach(std::uint32_t shard, causal_token token,
                                        net::monotonic_time deadline);

    /// Updates the copies, and calls the subscribers. Runs until it is cancelled.
    [[nodiscard]] net::task<> run();

private:
    struct agenda;
    struct subscriber;
    class mirror;

    [[nodiscard]] std::shared_ptr<subscriber> add(replication::detail::follow_request request);

    const keyspace_machine& space_;
    request_client& client_;
    const std::shared_ptr<agenda> agenda_;
    /// Null until it is needed, since the node may not be known at first.
    std::unique_ptr<object_store> objects_;
    /// Null unless run() is active.
    mirror* mirror_ = nullptr;
};

} // namespace phoenix::replication::detail
