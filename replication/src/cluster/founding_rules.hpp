// Decides who founds a cluster, and when. The functions are pure.
//
//   const founding_verdict verdict = may_found({.self = 1, .members = {1, 2}, .known = {1, 2}});
//   if (verdict) { ... }                            // this node founds the cluster once that has lasted for the delay
//
// Two foundings under one name would be two clusters, which never merge. So a node founds only on evidence that there
// is no cluster yet: every founder says that it has none, and expects the same founders. tests/models/founding.py is
// the model of these rules.
#pragma once

#include <phoenix/crdt/replica.hpp>

#include <cstddef>
#include <cstdint>
#include <expected>
#include <map>
#include <string>
#include <variant>
#include <vector>

namespace phoenix::replication {

/// The remedy for a node that has opened without a cluster.
inline constexpr const char* unfounded_advice =
    "start its peers; or, if it is meant to be alone, set bootstrap_expect to 1 (--bootstrap-expect 1)";

/// The knowledge of a node that is not founded. All lists of nodes are ascending.
struct founding_facts {
    node_id self = 0;
    /// As in node_options.
    std::vector<node_id> members = {};
    std::size_t bootstrap_expect = 0;
    /// The known nodes, with this one; and those that were removed.
    std::vector<node_id> known = {};
    std::vector<node_id> removed = {};
    /// True if this node has the data of a cluster, but not its list. The known nodes are then those of that cluster.
    bool is_former = false;
    /// True if this node neither listens nor dials, restores a backup, or was told to found a cluster.
    bool may_be_alone = false;
    /// Names the dialled addresses at which no other node answers; empty if there are none.
    std::string silent = {};
    /// The codec::list_status::founders of each linked node.
    std::map<node_id, std::uint64_t> reports = {};
};

/// The things for which a founding can wait.
namespace unfounded {

/// An answer at these addresses, behind which a cluster may exist.
struct silence {
    std::string addresses;
    bool operator==(const silence&) const = default;
};

/// Any other node.
struct solitude {
    bool operator==(const solitude&) const = default;
};

/// A link to these founders.
struct absence {
    std::vector<node_id> nodes;
    bool operator==(const absence&) const = default;
};

/// These founders, which expect other founders, or wait for an address.
struct dissent {
    std::vector<node_id> nodes;
    bool operator==(const dissent&) const = default;
};

/// The lowest founder, which is another node.
struct lower_node {
    node_id node = 0;
    bool operator==(const lower_node&) const = default;
};

} // namespace unfounded

using founding_obstacle = std::variant<unfounded::silence, unfounded::solitude, unfounded::absence,
                                       unfounded::dissent, unfounded::lower_node>;
using founding_verdict = std::expected<void, founding_obstacle>;

/// Returns the first members of the cluster, ascending.
[[nodiscard]] std::vector<node_id> founders_of(const founding_facts& facts);

/// True if the founders are all nodes that can have the cluster. Neither silence nor a delay matters then.
[[nodiscard]] inline bool are_founders_complete(const founding_facts& facts) noexcept {
    return !facts.members.empty() || facts.is_former;
}

/// Returns the value of codec::list_status::founders.
[[nodiscard]] std::uint64_t founding_report(const founding_facts& facts);

[[nodiscard]] founding_verdict may_found(const founding_facts& facts);

/// Returns a text such as "waits for ...", with the remedy.
[[nodiscard]] std::string to_string(const founding_obstacle& obstacle);

} // namespace phoenix::replication
