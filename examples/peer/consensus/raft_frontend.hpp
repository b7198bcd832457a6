// Gives connections access to the consensus keys, and answers PHOENIX.RAFT, PHOENIX.MEMBERS and PHOENIX.BACKUP.
//
// Clients may use any peer. Writes are passed to the leader of the peers' Raft group. Before a read, this peer catches
// up with all committed writes, unless the client has sent READONLY.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/raft/group.hpp>

#include <peer/backup/backup_directory.hpp>
#include <peer/commands/executor.hpp>
#include <peer/consensus/raft_connection.hpp>
#include <peer/consensus/raft_copies.hpp>
#include <peer/consensus/raft_keys.hpp>
#include <peer/consensus/spanning_requests.hpp>

#include <memory>
#include <span>
#include <string>
#include <string_view>

namespace resp {

class raft_frontend {
public:
    /// `members` may be null. All other arguments must outlive this object.
    raft_frontend(replication::node& node, raft::group group, raft_keys& keys, backup_directory& backups,
                  replication::member_service* members)
        : node_(node), group_(group), keys_(keys), backups_(backups), members_(members),
          copies_(node.rpc(), group) {}

    /// Both arguments must outlive the result.
    [[nodiscard]] std::unique_ptr<raft_connection> connect(executor& run, client_state& client) {
        return std::make_unique<raft_connection>(node_, group_, keys_, run, client);
    }

    /// Writes the reply to an administrative command. `backup` belongs to the connection: see answer_backup(). All
    /// arguments must stay valid until the task ends.
    [[nodiscard]] net::task<> answer(std::span<const std::string_view> request,
                                     std::unique_ptr<staged_backup>& backup, reply_writer& reply);

    /// See answer_spanning().
    [[nodiscard]] net::task<> span(const call& request, placed_connection* placed, time_share::user& share) {
        return answer_spanning(group_, keys_, placed, share, request);
    }

    [[nodiscard]] raft_copies& copies() noexcept { return copies_; }

    [[nodiscard]] raft::group group() const noexcept { return group_; }

    [[nodiscard]] const raft_keyspace& keys() const noexcept { return keys_; }

    /// True if this peer is a member of the group, or may be one although its Raft service does not run.
    [[nodiscard]] bool is_in_group() const;

    /// Returns the lines of INFO about the group.
    [[nodiscard]] std::string describe() const;

    /// True if this peer has a Raft-managed member list that does not contain it.
    [[nodiscard]] bool is_outside_list() const;

private:
    [[nodiscard]] net::task<> administer(std::span<const std::string_view> request, reply_writer& reply);
    [[nodiscard]] net::task<> add_member(std::span<const std::string_view> request);
    [[nodiscard]] net::task<> resolve(std::string_view token, reply_writer& reply);
    [[nodiscard]] net::task<> raise_revisions(std::string_view floor, reply_writer& reply);
    void reply_status(reply_writer& reply) const;

    replication::node& node_;
    raft::group group_;
    raft_keys& keys_;
    backup_directory& backups_;
    replication::member_service* members_;
    raft_copies copies_;
};

} // namespace resp
