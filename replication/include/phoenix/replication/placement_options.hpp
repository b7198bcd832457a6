// Options of placement: the layout of a keyspace, and the limits and timeouts of a node.
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace phoenix::replication::placement {

/// All fields but `is_cache` must be equal on all nodes. To change `shards` or `factor`, add a keyspace with a new name.
struct space_options {
    /// 1 to 200 bytes.
    std::string name = {};
    /// The number of shards, 1 to 4096. With about ten shards for each node, the nodes get similar amounts of data.
    std::uint32_t shards = 64;
    /// The replication factor: the number of nodes that hold each shard, 1 to 64.
    std::uint32_t factor = 3;
    /// Returns the part of a key that decides its shard; an empty text stands for the whole key. If it finds a tag in a
    /// prefix, all keys with that prefix must have the same tag. By default, the tag is the text between the first `{`
    /// and the next `}`, as in Redis Cluster.
    std::string_view (*tag_of)(std::string_view key) = nullptr;
    /// If true, misses are preferred to errors. A shard whose holders cannot be reached then opens after
    /// placement_options::load_timeout with the data that it has, and a majority read may miss a confirmed write. Data
    /// that was removed meanwhile can return with those holders. See space_counters::opened_without_evidence.
    bool is_cache = false;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

struct placement_options {
    /// The number of shards for the fields of agents, for each replication factor: 1 to 4096. It must be equal on all
    /// nodes, and cannot change later.
    std::uint32_t field_shards = 256;
    /// The time for which a restarted copy with an intact disk waits for absent members before it opens. An empty copy
    /// waits without a limit, except in a cache (space_options::is_cache).
    net::nanoseconds load_timeout = std::chrono::seconds(3);

    /// Maximum number of shards of one keyspace that this node receives at the same time.
    std::size_t moves_max = 4;
    /// Maximum average rate at which this node receives the shards of all keyspaces, in bytes per second. The node
    /// pauses between shards; a shard that has begun to move is not slowed down.
    std::size_t move_bytes_per_second_max = 64UL * 1024 * 1024;

    /// Maximum size of each shard's log of batches (delta_options::buffer_bytes_max). It is raised to the size of a
    /// frame.
    std::size_t log_bytes_max = 1024UL * 1024;

    /// Maximum number of unanswered requests on one link. Further requests wait, or go to another holder. Use the same
    /// value on all nodes.
    std::size_t requests_max = 256;

    /// A read without a result after this time is repeated at another holder. The time doubles with each attempt.
    net::nanoseconds read_retry_interval = std::chrono::milliseconds(250);

    /// Maximum total size of the arguments and results that this node keeps for other nodes while they travel in
    /// pieces, in bytes. This concerns those that are larger than half a frame.
    std::size_t large_bytes_max = 256UL * 1024 * 1024;

    /// Maximum number of one node's subscriptions and views in a keyspace. Use the same value on all nodes.
    std::size_t watches_max = 1'000'000;

    /// A replica drops the subscriptions of a node that has not renewed them for this time. While nothing changes, a
    /// node renews them twice in this time, with one request for each watched shard.
    net::nanoseconds watch_lease = std::chrono::seconds(60);

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication::placement
