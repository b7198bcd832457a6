// The Raft group that holds the member list, and the work of its leader.
//
// The state of the group is the latest list. A command is a whole list, and takes effect only if its number is higher.
// So of two lists that were derived from the same predecessor, only the first is applied. Use only on the loop's
// thread.
#pragma once

#include <phoenix/codec/detail/list_messages.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/admin.hpp>

#include "cluster/list_exchange.hpp"
#include "raft/group/raft_service.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

/// Decodes and checks the payload of an `raft_member_list` frame, which need not be aligned. Throws
/// errc::unreadable_data.
[[nodiscard]] codec::raft_member_list read_list(std::span<const std::byte> payload);

class list_keeper final : private raft::state_machine {
public:
    static constexpr const char* group_name = "phoenix.members";

    /// Opens the group. The arguments must outlive the keeper.
    list_keeper(net::loop& owner, raft::raft_service& service, list_exchange& exchange);

    /// If this node leads the group, commits the requests that have arrived, and then makes at most one change of
    /// its members. Failures are logged; the next call tries again.
    [[nodiscard]] net::task<> serve();

    /// As in member_service, except that they do not wait until this node has adopted the list. Both throw the errors
    /// of raft::group.
    [[nodiscard]] net::task<result<std::uint64_t>> bootstrap(net::nanoseconds timeout);
    [[nodiscard]] net::task<result<std::uint64_t>> recover(net::nanoseconds timeout);

    [[nodiscard]] raft::group_status status() const { return group_.status(); }

private:
    [[nodiscard]] std::vector<std::byte> apply(const raft::command& next) override;
    void validate(std::span<const std::byte> data) const override;
    void snapshot(crdt::byte_writer& out) const override;
    void restore(crdt::byte_reader& in) override;

    [[nodiscard]] net::task<result<std::uint64_t>> commit_first(net::nanoseconds timeout);
    /// Commits the first list of a group that was bootstrapped automatically, unless the group has one.
    [[nodiscard]] net::task<> finish_bootstrap();
    /// Discards the data of a group that has neither a list nor a majority, so that a new one can be bootstrapped.
    [[nodiscard]] net::task<> discard_lost_group(net::nanoseconds timeout);
    /// True if this node has recovered the group, and may not have committed a list in it yet.
    [[nodiscard]] bool is_recovering() const;
    /// True if this node leads the group that has committed the latest list.
    [[nodiscard]] bool leads() const;
    /// True if the log has entries that are not applied yet, such as a list whose proposal has timed out.
    [[nodiscard]] bool has_pending_entries() const;
    /// Returns the next change of the group's members, if one is due.
    [[nodiscard]] std::optional<raft::member_change> next_change();
    [[nodiscard]] bool can_vote(node_id node) const noexcept;
    /// Erases a valid request to remove this node. Returns true if there was one.
    [[nodiscard]] bool take_own_removal(list_exchange::requests& from) const;
    [[nodiscard]] net::task<> change_list(list_exchange::requests wanted);
    /// Takes a node out of the group. Returns true if it is out.
    [[nodiscard]] net::task<bool> dismiss_voter(node_id node);
    [[nodiscard]] net::task<result<std::uint64_t>> commit(codec::raft_member_list next,
                                                          net::nanoseconds timeout);
    /// Runs a request to the group. Logs its failure and returns false.
    [[nodiscard]] net::task<bool> attempt(net::task<> request,
                                          net::log_level level = net::log_level::warning);
    void log_delay(const std::string& why, net::log_level level) const;

    net::loop& loop_;
    list_exchange& exchange_;
    raft::raft_service& service_;
    const raft::service_settings& options_;
    /// The number, the field `group` and the encoding of the list in the group's state.
    std::uint64_t number_ = 0;
    std::uint64_t committed_by_ = 0;
    std::vector<std::byte> encoded_;
    bool is_bootstrapping_ = false;
    /// The last term in which this node, as the leader, was asked to remove itself.
    raft::term leaving_in_;
    /// Initialized last, since opening the group takes a snapshot of the state.
    raft::group group_;
};

} // namespace phoenix::replication::detail
