// The record that tells a shard whose copies are all lost from one that has never had a copy. Both look empty to a census.
//
//   record.set_own(shard, true);                    // this node's copy has become whole
//   record.merge(entry);                            // from a peer
//   if (record.find_keeper(shard) != 0) { ... }     // no copy of the shard may begin empty
//
// A copy is *whole* once it has been open, or was filled from a whole one. Its node is then a *keeper* of the shard. It
// remains one, even if it loses the copy, until it has left the shard to another keeper, or is removed. The check
// of that removal names the shards that it loses, and demands departure::with_loss (cluster/departure_rules.hpp). So a
// shard without a keeper has never had a copy, or its loss was accepted. A node also withdraws its entry when it drops an
// empty copy for another number of shards (placed_shards::claim), and when repair_directory() gives up part of a copy.
//
// Only a node itself changes its entries, and they form a lattice. Every node merges all entries, whether it is a
// replica or not, and saves them in its manifest. A backup has none, and a separated directory keeps only its own, since
// each founds a new cluster. Use the class only on the loop's thread.
#pragma once

#include <phoenix/codec/detail/keyspace_messages.hpp>

#include "keyspace/shard_settings.hpp"

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

/// Returns the end of an error message: it says that the last copy was on this node, and what an operator can do.
[[nodiscard]] std::string advice_on_loss(node_id node);

class whole_copies {
public:
    /// `node` must outlive this object.
    whole_copies(const shard_settings& node, std::uint64_t keyspace, std::uint32_t shards) noexcept
        : node_(node), keyspace_(keyspace), shards_(shards) {}

    /// Merges the entries on the node's disk. Call it after the recovery.
    void load();

    /// Returns true if the entry was new.
    bool merge(const codec::whole_copy& entry);

    /// Makes this node a keeper of the shard, or ends that. Returns true if its entry has changed.
    bool set_own(std::uint32_t shard, bool is_keeper);

    [[nodiscard]] bool is_keeper(std::uint32_t shard, node_id node) const noexcept;

    /// Returns the keeper with the lowest id, apart from `ignored`; 0 if there is none.
    [[nodiscard]] node_id find_keeper(std::uint32_t shard, node_id ignored = {}) const noexcept;

    /// True if all entries are on the node's disk, or if it has none.
    [[nodiscard]] bool is_stored() const noexcept;

    /// Returns the entries that have changed since the previous call with this variable, which must begin at 0.
    [[nodiscard]] std::vector<codec::whole_copy> take_changes(std::uint64_t& seen) const;

private:
    struct row {
        whole_mark mark;
        /// The value of `changes_` after the last change of `mark`.
        std::uint64_t change = 0;
    };

    const shard_settings& node_;
    const std::uint64_t keyspace_;
    const std::uint32_t shards_;
    std::map<std::pair<std::uint32_t, node_id>, row> rows_;
    std::uint64_t changes_ = 0;
};

} // namespace phoenix::replication::detail
