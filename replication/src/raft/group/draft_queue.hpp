// The proposals that wait at the leader to pass through a draft (state_machine.hpp).
//
// A draft can begin only when the state includes all commands in the log, so proposals are held until then. From then
// on, each command runs on the draft and is appended at once. An entry is committed only together with the entries
// before it, so it is always applied to the state for which it was prepared. Source: P. Hunt et al., "ZooKeeper:
// Wait-free coordination for Internet-scale systems", 2010, section 4.1.
#pragma once

#include <phoenix/net/loop.hpp>

#include "raft/consensus/consensus.hpp"
#include "raft/group/applied_state.hpp"
#include "raft/group/apply_budget.hpp"

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <vector>

namespace phoenix::replication::raft {

class draft_queue {
public:
    /// `owner` and `state` must outlive the queue. release() takes about `turn_max` in each turn of the loop.
    draft_queue(net::loop& owner, const applied_state& state, net::nanoseconds turn_max,
                std::size_t bytes_max)
        : loop_(owner), state_(state), budget_(turn_max), bytes_max_(bytes_max) {}

    /// Takes a well-formed proposal of the present term. Returns false if the caller must pass it to `core` instead.
    [[nodiscard]] bool hold(const consensus& core, const member_id& from, const proposal& offered);

    /// Passes the proposals that are ready to `core`. Precondition: the state is complete.
    void release(consensus& core);

    /// True if release() has work to do.
    [[nodiscard]] bool is_ready(const consensus& core) const;

    /// True if the commands of other members must be refused. The proposal_queue limits those of this member.
    [[nodiscard]] bool is_full() const noexcept { return bytes_ >= bytes_max_; }

    /// Drops the draft and all proposals. Their senders repeat them for the next leader.
    void clear() noexcept;

private:
    struct held_proposal {
        member_id from;
        proposal offered;
    };

    [[nodiscard]] bool needs_draft(const proposal& offered) const;
    /// Calls clear() if this member no longer leads the term of the proposals.
    void follow_term(const consensus& core) noexcept;
    [[nodiscard]] held_proposal take(std::list<held_proposal>& from);
    void release_command(consensus& core);
    /// Calls draft::prepare(), and ends the draft if necessary.
    [[nodiscard]] std::vector<std::vector<std::byte>> prepare(const command& next);
    /// Returns false if `core` has refused the proposal.
    bool append(consensus& core, held_proposal next);
    void end_draft() noexcept;

    net::loop& loop_;
    const applied_state& state_;
    apply_budget budget_;
    apply_budget::ticket ticket_;
    const std::size_t bytes_max_;

    term term_;
    std::list<held_proposal> commands_;
    /// Fences, and the beginnings and ends of sessions. They end a draft, so they are appended together.
    std::list<held_proposal> others_;
    /// The total size of both lists.
    std::size_t bytes_ = 0;

    std::unique_ptr<draft> draft_;
    /// The draft and `sessions_` include the entries up to this one.
    log_index drafted_;
    std::map<std::uint64_t, applied_state::session_forecast> sessions_;
    net::monotonic_time draft_ends_;
};

} // namespace phoenix::replication::raft
