// The work of a leader: replicates its log, commits entries, and confirms reads.
//
// A member creates one instance for each term in which it is the leader. New entries are held back until flush(), so
// all proposals of one event loop turn travel in one message to each follower.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/raft/group.hpp>

#include "raft/consensus/entry_log.hpp"
#include "raft/consensus/message.hpp"
#include "raft/consensus/outbox.hpp"
#include "raft/consensus/read_rounds.hpp"
#include "raft/consensus/replica_progress.hpp"
#include "raft/consensus/term_opening.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <vector>

namespace phoenix::replication::raft {

class leadership {
public:
    /// Begins the term `out.vote().term` by appending a `no_op` entry. `log`, `options` and `out` must outlive this
    /// object. `promise` is the time for which a member that has heard from the leader elects no other.
    leadership(entry_log& log, const raft_options& options, outbox& out, const term_opening& opening,
               net::nanoseconds promise, net::monotonic_time now, std::chrono::microseconds time_min);

    // --- Requests. `from` is the member that receives the answer, if one is needed.

    void propose(net::monotonic_time now, const member_id& from, const proposal& offered);
    void read(net::monotonic_time now, const member_id& from, std::uint64_t id);
    void change(net::monotonic_time now, const member_id& from, const change_request& request);
    /// Hands over to the voter on a node. Does nothing while another transfer is in progress.
    void transfer(net::monotonic_time now, node_id node, election_cause cause);
    /// Hands over to the voter with the longest log, among those that have answered recently. Does nothing if there is
    /// no such voter; try again later.
    void resign(net::monotonic_time now, election_cause cause);

    // --- Events.

    void receive(net::monotonic_time now, const member_id& from, const append_reply& reply);
    /// Reports that entries of this member's own log became durable.
    void log_written(net::monotonic_time now);
    [[nodiscard]] bool needs_snapshot(const snapshot_task& task) const noexcept;
    void snapshot_ended(const snapshot_task& task) noexcept;
    /// Resumes heartbeats if the group was quiet (idle, with heartbeats paused).
    void wake(net::monotonic_time now) noexcept;
    /// Reports that messages to a member may have been lost.
    void lost(net::monotonic_time now, const member_id& peer);
    /// Replicates to a former member until it knows of its removal. Does nothing for a member.
    void tell_if_removed(net::monotonic_time now, const member_id& peer);

    /// Sends everything that is due. Returns false if this member must step down.
    [[nodiscard]] bool flush(net::monotonic_time now);

    [[nodiscard]] net::monotonic_time next_tick() const noexcept {
        return is_quiet_ ? net::no_deadline : heartbeat_due_;
    }

    /// Refuses all reads that were not confirmed.
    void end();

    [[nodiscard]] const std::vector<replica_progress>& peers() const noexcept { return peers_; }

    /// The number of the latest round of heartbeats (read_rounds.hpp).
    [[nodiscard]] std::uint64_t round() const noexcept { return rounds_.latest(); }

    [[nodiscard]] bool is_quiet() const noexcept { return is_quiet_; }

    /// The entry::time of an entry that is appended now.
    [[nodiscard]] std::chrono::microseconds time(net::monotonic_time now) const noexcept {
        return time_before_ + std::chrono::duration_cast<std::chrono::microseconds>(now - began_);
    }

    /// Returns the last index that no follower needs any more. Counts only followers that are answering or receiving a
    /// snapshot.
    [[nodiscard]] log_index needed_from(net::monotonic_time now) const noexcept;

private:
    struct handover {
        member_id to;
        election_cause cause;
        net::monotonic_time deadline;
        bool has_asked = false;
    };

    [[nodiscard]] replica_progress* find(const member_id& id) noexcept;
    void refuse(const member_id& to, std::uint64_t id, refusal why);
    void answer(const read_rounds::read& asked, log_index index, refusal why);
    void append(entry_kind kind, shared_bytes data, net::monotonic_time now);
    void append(const configuration& members, net::monotonic_time now);
    /// Adds a `replica_progress` for each new member, starting replication at the entry `next`.
    void add_peers(log_index next);
    /// Stops replicating to former members, once they know of their removal or no longer answer.
    void drop_former_peers(net::monotonic_time now);
    [[nodiscard]] std::optional<refusal> check_change(net::monotonic_time now, log_index base,
                                                      const configuration& wanted) const;
    /// True if the member is accepting new entries, and has answered recently.
    [[nodiscard]] bool is_responsive(const replica_progress& peer, net::monotonic_time now) const noexcept;
    /// Returns the voter with the longest log among those that are responsive and fit to lead; null if there is none.
    [[nodiscard]] const replica_progress* successor(net::monotonic_time now) const noexcept;
    /// Commits the entries that a quorum has.
    void update_commit(net::monotonic_time now);
    /// Ends a joint configuration once it is committed. Turns waiting learners into voters once they have caught up.
    void advance_members(net::monotonic_time now);
    [[nodiscard]] bool is_ready_to_read() const noexcept;
    /// If a quorum has answered newer rounds of heartbeats, renews the lease and answers the confirmed reads.
    void confirm_reads();
    void advance_transfer(net::monotonic_time now);
    /// Hands over if this member's disk does not respond, or if a member with a higher priority is ready.
    void check_own_fitness(net::monotonic_time now);
    [[nodiscard]] bool is_idle(net::monotonic_time now) const noexcept;
    /// Returns false if there was nothing to send.
    bool send_entries(replica_progress& to, std::uint64_t round, net::monotonic_time now);
    /// True if the member has not answered for a while, probably because its node is down.
    [[nodiscard]] bool is_silent(const replica_progress& peer, net::monotonic_time now) const noexcept;
    void send_heartbeat(replica_progress& to, std::uint64_t round);
    [[nodiscard]] append_request request_after(const replica_progress& to, log_index previous,
                                               std::uint64_t round) const;

    entry_log& log_;
    const raft_options& options_;
    outbox& out_;
    const net::monotonic_time began_;
    /// entry::time of the last entry from earlier terms, or consensus::raise_time() if that is later.
    const std::chrono::microseconds time_before_;
    /// The index of the no-op that began the term. Reads and membership changes wait until it is committed.
    const log_index first_;

    std::vector<replica_progress> peers_;
    /// If false, all of `peers_` are members.
    bool may_have_former_peers_ = false;
    read_rounds rounds_;
    net::monotonic_time heartbeat_due_;
    net::monotonic_time worked_at_;
    /// The beginning of the term, or the end of the last quiet period. Members get one election timeout to answer.
    net::monotonic_time awake_since_;
    /// No transfer to a member with a higher priority begins before this time.
    net::monotonic_time preference_due_;
    /// The time since which this member's disk has had entries to write without making progress.
    net::monotonic_time unwritten_since_ = net::no_deadline;
    std::optional<handover> transfer_;
    bool is_quiet_ = false;
};

} // namespace phoenix::replication::raft
