// State that a member offers to clients without having all of it: a keyspace, or the fields of agents.
//
// The member keeps copies of the objects that its clients follow, and passes their writes on. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/generated/client.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/events.hpp>
#include <phoenix/replication/result.hpp>

#include "services/client/topic_set.hpp"

#include <cstddef>
#include <functional>

namespace phoenix::replication {

class client_keyspace {
public:
    virtual ~client_keyspace() = default;

    /// Returns the store with the copies, which has the node's types and lives as long as the keyspace.
    [[nodiscard]] virtual object_store& objects() = 0;

    /// Keeps the objects of a topic in that store. Calls `on_loaded`, perhaps at once, when they have arrived. A topic
    /// has one subscription at a time. Throws std::system_error if clients cannot follow the topic.
    [[nodiscard]] virtual subscription follow(const copy_topic& topic, std::function<void()> on_loaded) = 0;

    /// Returns the number of shards that a topic involves.
    [[nodiscard]] virtual std::size_t shards_in(const copy_topic& /*topic*/) const { return 1; }

    /// Makes a write to an object of a known type. If `is_followed`, the outcome `ok` means that objects() has the
    /// write. The task throws std::system_error if the write is refused.
    [[nodiscard]] virtual net::task<result<>> write(codec::client_write message, consistency_level wanted,
                                                    net::nanoseconds timeout, bool is_followed) = 0;
};

} // namespace phoenix::replication
