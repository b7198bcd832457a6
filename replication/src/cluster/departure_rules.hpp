// Decides whether a node may be taken off the member list, from the inventories of the members. The functions are pure.
//
//   const result<> verdict = judge_copies({.node = 7, .kind = departure::for_good}, answers);
//
// The members' answers are the only evidence: a node that has not answered vouches for no shard. The structs are the
// bodies of the method `phoenix.inventory`, so only append members.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/result.hpp>

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace phoenix::replication {

/// A removal; or a leave, if `node` is the local node.
struct departure_plan {
    node_id node = 0;
    departure kind = departure::for_good;
    removal_mode mode = removal_mode::checked;
};

struct inventory_query {
    static constexpr bool is_memberwise = true;

    /// The *departing node*, whose departure is checked.
    node_id node = 0;
    /// That node, and all others that are being taken off the list at the same time. Ascending.
    std::vector<node_id> departing = {};
    /// If false, shard_inventory::bytes stays 0. Measuring visits every object.
    bool measures = false;
};

struct shard_inventory {
    static constexpr bool is_memberwise = true;

    /// True if the departing node may store data of the shard, or if its ban would accept the loss of the shard.
    bool is_held = false;
    /// True if the answering node has a copy that is open, and counts towards consistency levels.
    bool vouches = false;
    /// The nodes that may have confirmed writes, according to that copy. Ascending.
    std::vector<node_id> counted = {};
    /// True if the answering node would be a replica without the nodes of inventory_query::departing.
    bool would_be_replica = false;
    /// The memory of the answering node's copy.
    std::uint64_t bytes = 0;
};

struct keyspace_inventory {
    static constexpr bool is_memberwise = true;

    std::string name;
    std::uint64_t id = 0;
    std::uint32_t factor = 0;
    /// An entry for each shard of the keyspace.
    std::vector<shard_inventory> shards = {};
};

struct inventory {
    static constexpr bool is_memberwise = true;

    /// The node refuses writes while it uses more than its limit. Both are 0 if it has no limit.
    std::uint64_t used_bytes = 0;
    std::uint64_t bytes_max = 0;
    /// True if the node has loaded the ordinary objects, from its peers or from its disk.
    bool has_objects = false;
    /// Names a copy on the node's disk whose keyspace is not open; empty if there is none.
    std::string unopened = {};
    /// True if the node has a link to the departing node.
    bool is_linked = false;
    /// The latest known incarnation of the departing node; 0 if none is known.
    std::uint64_t incarnation = 0;
    /// The nodes that this node is taking off the list, which may include itself.
    std::vector<node_id> departing = {};
    std::vector<keyspace_inventory> spaces = {};
    /// The members to which the node has a link that is not silent, and that the departing node does not relay.
    std::vector<node_id> linked_otherwise = {};
};

/// By the node that has answered.
using inventories = std::map<node_id, inventory>;

/// Rejects departure::for_good with errc::invalid_request if it may lose confirmed data. For departure::with_loss,
/// the outcome is `ok`, and the reason names that data; it is empty if there is none.
/// `lacks_majority` is true if the answers may lack a confirmed write to an ordinary object.
[[nodiscard]] result<> judge_copies(const departure_plan& plan, const inventories& answers,
                                    bool lacks_majority = false);

/// Rejects with errc::memory_full if the shards' new assignment would take a node that stays over its limit.
[[nodiscard]] result<> judge_room(const inventory_query& query, const inventories& answers);

} // namespace phoenix::replication
