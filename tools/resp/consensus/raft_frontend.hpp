// Gives connections access to the consensus keys, and answers PHOENIX.RAFT and the commands about members.
//
// Clients may use any peer. Writes are passed to the leader of the peers' Raft group. Before a read, this peer catches
// up with all committed writes, unless the client has sent READONLY.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include <resp/commands/executor.hpp>
#include <resp/consensus/raft_copies.hpp>

#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace resp {

class raft_frontend {
public:
    /// `node` must outlive this object.
    raft_frontend(replication::node& node, const raft::kv& keys, key_prefixes prefixes)
        : node_(node), keys_(keys), prefixes_(std::move(prefixes)), members_(node.admin().members()) {}

    /// Writes the reply to an administrative command. All arguments must stay valid until the task ends.
    [[nodiscard]] net::task<> answer(std::span<const std::string_view> request, reply_writer& reply);

    [[nodiscard]] raft_copies& copies() noexcept { return copies_; }

    [[nodiscard]] const raft::kv& keys() const noexcept { return keys_; }

    /// True if this peer has consensus keys, or is a member of their group that has yet to load them.
    [[nodiscard]] bool may_have_keys() const;

    /// Returns the lines of INFO about the group.
    [[nodiscard]] std::string describe() const;

    /// True if this peer has left the member list.
    [[nodiscard]] bool is_outside_list() const;

private:
    [[nodiscard]] net::task<> administer(std::span<const std::string_view> request, reply_writer& reply);
    [[nodiscard]] net::task<> add_member(std::span<const std::string_view> request);
    [[nodiscard]] net::task<> resolve(std::string_view token, reply_writer& reply);
    [[nodiscard]] net::task<> raise_revisions(std::string_view floor);
    [[nodiscard]] net::task<> reply_revision(std::string_view key, reply_writer& reply);
    void reply_status(reply_writer& reply) const;

    replication::node& node_;
    raft::kv keys_;
    raft::group group_ = keys_.group();
    const key_prefixes prefixes_;
    replication::member_service* members_;
    raft_copies copies_{node_.rpc(), group_};
};

} // namespace resp
