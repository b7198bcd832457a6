// Finds the objects that differ between two running nodes, and tells for each object which node is behind.
//
//   admin_client first(loop, options), second(loop, options);     // both connected
//   const comparison found = co_await compare_nodes(&first, &second, &types);
//   for (const differing_object& each : found.differing) { ... }
//
// Nothing is repaired. The nodes keep running, so changes in flight can look like differences. Objects that differ are
// therefore fetched again after a second, and reported only if they still differ.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/admin_client.hpp>
#include <phoenix/replication/detail/sha256.hpp>
#include <phoenix/replication/type_registry.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication {

struct differing_object {
    enum class lag : std::uint8_t {
        first,   ///< the first node is behind: it lacks changes that the second has
        second,  ///< the second node is behind
        both,    ///< each node lacks changes that the other has
        neither, ///< both have the same changes, but different values: one of the copies is damaged
        unknown, ///< the type is not registered here
    };

    std::string key;
    /// The name of the type; empty if it is not registered here.
    std::string type;
    lag behind = lag::unknown;
    /// The encoded states; empty if the node has no such object.
    std::vector<std::byte> first;
    std::vector<std::byte> second;
};

struct compared_node {
    crdt::replica_id node;
    /// Number of non-empty objects.
    std::uint64_t objects = 0;
    /// The batches that the node has joined.
    crdt::version_vector has;
    /// The root of the Merkle tree of the objects, at the start of the comparison.
    digest256 root{};
};

/// The result for one set of objects: the ordinary ones, or those of a shard.
struct compared_objects {
    compared_node first;
    compared_node second;
    /// Sorted by key.
    std::vector<differing_object> differing;
};

struct compared_shard : compared_objects {
    std::string keyspace;
    std::uint32_t number = 0;
};

/// The base describes the ordinary objects.
struct comparison : compared_objects {
    /// The shards of which both nodes are loaded replicas, sorted by keyspace and number. They include placed fields.
    std::vector<compared_shard> shards;
};

/// The arguments must outlive the returned task. For objects whose type is not in `types`, the result does not tell
/// which node is behind. Throws errc::unsupported_type if the nodes have different types or secrets, and
/// errc::invalid_options if both clients are connected to the same node. Passes on the errors of admin_client::ask().
/// Throws errc::unavailable if a shard moves while it is compared.
[[nodiscard]] net::task<comparison> compare_nodes(admin_client* first, admin_client* second,
                                                  const type_registry* types);

} // namespace phoenix::replication
