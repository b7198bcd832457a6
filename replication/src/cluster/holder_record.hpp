// The holders of the shards of all keyspaces: the nodes that may store their data.
//
//   holders.add(keyspace, shard);
//   const std::uint64_t claim = holders.renew();
//   if (holders.is_committed(claim)) { ... }        // the node may store data of the shard
//   for (const node_id node : holders.of(keyspace, shard)) { ... }
//
// Each member names its shards in its own row of the member list. It stays a holder until it has deleted its copy, or is
// removed. If no voter has a disk, the rows name nothing, and every member holds every shard. Otherwise, a node that
// restarts could take no shard while the list's group waits for its lost voters. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/list_messages.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/loop.hpp>

#include "base/tick_agenda.hpp"
#include "cluster/list_rules.hpp"
#include "cluster/member_list.hpp"

#include <cstdint>
#include <set>
#include <utility>
#include <vector>

namespace phoenix::replication {

class holder_record {
public:
    /// The arguments must outlive the record. It sets `work` when this node's row needs a change.
    holder_record(const member_list& members, net::loop& owner, tick_agenda& work) noexcept
        : members_(members), loop_(owner), work_(work) {}

    // --- This node's copies.

    void add(std::uint64_t keyspace, std::uint32_t shard);
    /// Undoes one call of add(). Precondition: the copy cannot return after a crash.
    void remove(std::uint64_t keyspace, std::uint32_t shard);

    /// Asks Raft to commit this node's shards anew. Returns the argument for is_committed().
    [[nodiscard]] std::uint64_t renew();

    /// True if the list was committed after that call of renew(), or if it keeps no record. The list then
    /// names the shards that this node had at the call and still has, and every node that was a holder before it.
    [[nodiscard]] bool is_committed(std::uint64_t claim) const noexcept;

    /// The values for this node's row.
    [[nodiscard]] std::uint64_t claim() const noexcept { return is_kept_ ? claim_ : 0; }

    [[nodiscard]] codec::shard_sets own() const;

    /// True if this node's row in the list needs no change.
    [[nodiscard]] bool is_up_to_date() const;

    // --- All nodes.

    void adopt(const codec::raft_member_list& list) {
        list_ = list;
        is_kept_ = has_disk_voter(list);
    }

    /// Returns the holders of a shard, ascending.
    [[nodiscard]] std::vector<node_id> of(std::uint64_t keyspace, std::uint32_t shard) const;

private:
    /// The claim of a process that has not called renew(). It accepts an equal row of an earlier process.
    static constexpr std::uint64_t first_claim = 1;

    const member_list& members_;
    net::loop& loop_;
    tick_agenda& work_;
    std::multiset<std::pair<std::uint64_t, std::uint16_t>> own_;
    std::uint64_t claim_ = first_claim;
    codec::raft_member_list list_;
    bool is_kept_ = false;
};

} // namespace phoenix::replication
