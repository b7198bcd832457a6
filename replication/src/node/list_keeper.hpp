// The Raft group that holds the member list, and the work of its leader.
//
// The state of the group is the latest list. A command is a whole list, and takes effect only if its number is higher.
// So of two lists that were derived from the same predecessor, only the first is applied. If the voters are lost, a member creates the group
// again, and goes on from its own list. Use only on the loop's thread.
#pragma once

#include <phoenix/codec/detail/list_messages.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/semaphore.hpp>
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

class list_keeper final : private raft::state_machine {
public:
    static constexpr const char* group_name = "phoenix.members";

    /// Opens the group. The arguments must outlive the keeper.
    /// `admitted` is node_options::members.
    list_keeper(net::loop& owner, raft::raft_service& service, list_exchange& exchange,
                std::vector<node_id> admitted);

    /// Creates the group if that falls to this node, and makes the changes while it leads. Ends only by cancellation.
    [[nodiscard]] net::task<> run();

    /// Must be called whenever the list_exchange has changed.
    void wake() noexcept;

    /// Replaces the group by one whose only voter is this node, unless the present one answers within `timeout`. Returns
    /// the number of the next list. That list has the row `removed`, if it applies, and this node as a member.
    [[nodiscard]] net::task<result<std::uint64_t>> recover(std::optional<codec::list_row> removed,
                                                           net::nanoseconds timeout);

    [[nodiscard]] raft::group_status status() const { return group_.status(); }

private:
    [[nodiscard]] std::vector<std::byte> apply(const raft::command& next) override;
    void validate(std::span<const std::byte> data) const override;
    void snapshot(crdt::byte_writer& out) const override;
    void restore(crdt::byte_reader& in) override;

    /// Failures are logged; the next call tries again.
    [[nodiscard]] net::task<> serve();
    /// See codec::list_status::lacks_group.
    [[nodiscard]] bool lacks_group() const;
    /// Returns another member that has the list's group; 0 if none is linked.
    [[nodiscard]] node_id find_voter() const;
    /// True if this node has the data of a group that another one has replaced.
    [[nodiscard]] bool has_superseded_group() const;
    /// True if no member has a group that can commit, and this node is the one to create it.
    [[nodiscard]] bool must_create_group() const;
    /// Creates the group anew, and commits `next` in it under a number that no other list has.
    [[nodiscard]] net::task<result<std::uint64_t>> create_group(codec::raft_member_list next);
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
    /// Prepares a request that adds or removes a member. Returns true if it may be committed.
    [[nodiscard]] net::task<bool> prepare_generation(codec::list_request wanted);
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
    const std::vector<node_id> admitted_;
    /// The number, the field `group` and the encoding of the list in the group's state.
    std::uint64_t number_ = 0;
    std::uint64_t committed_by_ = 0;
    std::vector<std::byte> encoded_;
    /// Held while the group or the list is being changed.
    net::semaphore busy_{1};
    net::event is_due_;
    /// The end of the time in which run() polls. Raft reports no event for a voter that is lost, or has a new disk.
    net::monotonic_time polls_until_;
    /// The last term in which this node, as the leader, was asked to remove itself.
    raft::term leaving_in_;
    /// Initialized last, since opening the group takes a snapshot of the state.
    raft::group group_;
    const subscription leaders_ = group_.on_leader([this](const auto& /*status*/) { wake(); });
};

} // namespace phoenix::replication::detail
