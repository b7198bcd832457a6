// The operations of this process that are awaiting their outcome.
//
// Each operation is proposed again after a change of leader, or if its message may have been lost. It therefore
// survives the failure of a leader, and the session ensures that it is applied only once (applied_state.hpp).
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/raft/group.hpp>

#include "raft/consensus/consensus.hpp"
#include "raft/group/applied_state.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::raft {

/// An operation, owned by the coroutine or the pipeline that waits for it.
struct waiting_operation {
    waiting_operation(entry_kind its_kind, std::vector<std::byte> its_data, net::monotonic_time now)
        : kind(its_kind), data(std::move(its_data)), began(now), due(now) {}

    /// Returns the outcome of this operation if it is abandoned now.
    replication::result<receipt> abandoned(std::error_code error, std::string reason) const {
        return {{copies > 0 ? outcome::unknown : outcome::rejected, error, std::move(reason)}, {.id = id}};
    }

    /// True unless the group has given its final answer, or the operation was rejected.
    [[nodiscard]] bool is_in_doubt() const noexcept {
        return !result || (result->outcome == outcome::unknown && result->error != errc::outcome_expired);
    }

    const entry_kind kind;
    const std::vector<std::byte> data;
    const net::monotonic_time began;
    net::monotonic_time deadline = net::no_deadline;
    /// The number of the previous command of its pipeline, or 0.
    std::uint64_t predecessor = 0;
    /// `id.session` can change while `copies` is 0.
    operation_id id;
    /// Number of times that the operation was proposed and not refused. Any of these copies may be applied.
    unsigned copies = 0;
    /// True from when a copy is sent until it is applied, or considered lost.
    bool is_in_flight = false;
    /// The time at which the operation is next proposed.
    net::monotonic_time due;
    /// Signalled when `result` is set, or on a timeout.
    net::event done;
    std::optional<replication::result<receipt>> result;
};

class proposal_queue {
public:
    /// Both arguments must outlive the queue.
    proposal_queue(net::loop& owner, const raft_options& options);

    proposal_queue(const proposal_queue&) = delete;
    proposal_queue& operator=(const proposal_queue&) = delete;

    /// Numbers an operation, and proposes it with the next submit(). The operation leaves the queue when it gets its
    /// result. To destroy it earlier, call remove().
    void add(waiting_operation& added);

    /// Removes an operation, if it is in the queue. If its outcome is unknown, proposes a fence for it in the background,
    /// so that the group need not keep the operation's result. Returns false if it was not in the queue.
    bool remove(waiting_operation& gone);

    /// Sets the result of an operation, and removes it.
    void end(waiting_operation& which, result<receipt> found);

    /// The number of operations, without the fences in the background.
    [[nodiscard]] std::size_t size() const noexcept { return count_ - fences_.size(); }

    /// Proposes everything that is due.
    void submit(consensus& to);

    /// Ends the session, unless an operation still needs it.
    void end_session(consensus& to);

    /// Proposes all operations again, since their copies or their outcomes may have been lost.
    void retry() noexcept;

    void refused(const proposal_refused& which);

    /// Records that the group has applied an operation. Ignores operations of other processes.
    void applied(const operation_effect& effect);

    /// Records that the group has applied the beginning of a session.
    void session_begun(std::uint64_t session) noexcept { is_open_ = is_open_ || session == session_; }

    /// Ends the operations that began at or before this time.
    void give_up(net::monotonic_time began, const std::string& reason);

    /// The earliest time at which submit() may have something to do.
    [[nodiscard]] net::monotonic_time next_due() const noexcept;

    /// The start time of the oldest operation that a coroutine is waiting for; no_deadline if there is none.
    [[nodiscard]] net::monotonic_time oldest() const noexcept;

private:
    /// A fence that no coroutine waits for.
    struct background_fence {
        background_fence(const operation_id& which, bool is_kept, net::monotonic_time now)
            : operation(fence_entry, encode_fence(which, is_kept), now), settles(which.number) {}

        waiting_operation operation;
        const std::uint64_t settles;
    };

    /// The number of the oldest operation; the next number if there is none.
    [[nodiscard]] std::uint64_t first_number() const noexcept { return last_number_ + 1 - waiting_.size(); }

    /// Returns null if the operation is not in the queue.
    [[nodiscard]] waiting_operation* find(std::uint64_t number) const noexcept;
    void erase(std::uint64_t number) noexcept;
    [[nodiscard]] std::uint64_t settled_before() const noexcept;
    void propose(waiting_operation& which, std::uint64_t settled, consensus& to);
    void propose_session(entry_kind kind, consensus& to);
    void set_in_flight(waiting_operation& which, bool is_in_flight) noexcept;
    void set_due(waiting_operation& which, net::monotonic_time due) noexcept;
    void choose_session();

    net::loop& loop_;
    const raft_options& options_;
    /// The id of a proposal is this base plus the operation's number. The base is random, so that no proposal matches a
    /// late refusal that was meant for an earlier process of this member.
    const std::uint64_t proposal_base_;

    std::uint64_t session_ = 0;
    bool is_open_ = false;
    /// When to propose the beginning of the session again.
    net::monotonic_time session_due_;

    /// The number of calls of retry().
    std::uint64_t attempt_ = 0;
    std::uint64_t last_number_ = 0;
    /// The operations up to `last_number_`, including those in `fences_`; null for those that have left. The first one
    /// is not null. None has a result.
    std::deque<waiting_operation*> waiting_;
    /// The number of operations in `waiting_`.
    std::size_t count_ = 0;
    /// submit() has seen all operations up to this number, and none of them is due before `retry_due_`.
    std::uint64_t submitted_ = 0;
    net::monotonic_time retry_due_ = net::no_deadline;
    std::size_t bytes_in_flight_ = 0;
    bool is_window_full_ = false;
    /// By the number of the fence.
    std::map<std::uint64_t, background_fence> fences_;
    /// Kept between the calls of propose() only to reuse its memory.
    crdt::byte_writer head_;
};

} // namespace phoenix::replication::raft
