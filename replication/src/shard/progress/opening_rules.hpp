// Decides whether a node that has caught up with its linked peers may open. The function is pure.
//
//   const auto verdict = may_open({.emptiness = empty_start{.absent = {2}}});
//   if (!verdict) { ... verdict.error() ... }       // the node keeps loading
//
// A node with intact data of its own is its own evidence. Any other node could report existing data as missing.
#pragma once

#include <phoenix/crdt/replica.hpp>

#include <cstddef>
#include <cstdint>
#include <expected>
#include <optional>
#include <variant>
#include <vector>

namespace phoenix::replication {

/// The knowledge of a node that began without data. All lists of this file are ascending.
struct empty_start {
    /// True once the node has everything that one loaded peer had.
    bool has_source = false;
    /// The loaded peers whose data has not arrived in full.
    std::vector<node_id> unfinished = {};
    /// The known nodes that have no link to this one.
    std::vector<node_id> absent = {};
    /// The linked peers that have not said that they are empty, too.
    std::vector<node_id> undecided = {};
};

/// The knowledge of a node whose disk is damaged, so that it may have lost writes that it has confirmed.
struct damaged_start {
    /// The number of *witnesses*: other members that are intact, and have supplied everything that they had.
    std::size_t witnesses = 0;
    /// The other members.
    std::vector<node_id> missing = {};
    /// The number of these that are linked, but were emptied or damaged themselves.
    std::size_t in_doubt = 0;
};

/// The knowledge of a guest, which must begin with every write that a majority has confirmed.
struct guest_start {
    std::size_t members = 0;
    /// The number of members that have loaded, and have supplied everything that they had.
    std::size_t sources = 0;

    bool operator==(const guest_start&) const = default;
};

enum class founding_stage : std::uint8_t {
    founded,
    /// The node has founders other than itself, or is about to found a cluster.
    pending,
    /// The node knows of no other, and nothing says that it is meant to be alone.
    alone,
};

struct opening_facts {
    founding_stage founding = founding_stage::founded;
    /// True if the wait for missing links has reached its time limit.
    bool has_waited = false;
    /// True if a peer refuses this node, or has data that conflicts with this node's.
    bool is_refused = false;
    /// True if a linked peer is open.
    bool is_beside_open = false;
    /// See start_stop_options::starts_leniently.
    bool starts_leniently = false;
    std::optional<empty_start> emptiness = {};
    std::optional<damaged_start> damage = {};
    std::optional<guest_start> guest = {};
};

namespace awaited {

/// An open peer that accepts this node.
struct acceptance {
    bool operator==(const acceptance&) const = default;
};

/// Intact data from some of these members.
struct witnesses {
    std::vector<node_id> nodes;
    /// True if all of them are linked, and wait for this node in turn. Only an operator can then end the wait.
    bool is_hopeless = false;
    bool operator==(const witnesses&) const = default;
};

/// The remaining data of one of these loaded peers.
struct sources {
    std::vector<node_id> nodes;
    bool operator==(const sources&) const = default;
};

/// The data of a majority of the members.
struct majority {
    guest_start heard;

    bool operator==(const majority&) const = default;
};

/// The founding of its cluster.
struct founding {
    bool operator==(const founding&) const = default;
};

/// A link to one of these nodes, which may have the cluster's data.
struct absent_nodes {
    std::vector<node_id> nodes;
    bool operator==(const absent_nodes&) const = default;
};

/// The end of these peers' own wait.
struct loading_peers {
    std::vector<node_id> nodes;
    bool operator==(const loading_peers&) const = default;
};

} // namespace awaited

using opening_obstacle =
    std::variant<awaited::acceptance, awaited::witnesses, awaited::sources, awaited::founding,
                 awaited::absent_nodes, awaited::loading_peers, awaited::majority>;
using opening_verdict = std::expected<void, opening_obstacle>;

[[nodiscard]] opening_verdict may_open(const opening_facts& facts);

} // namespace phoenix::replication
