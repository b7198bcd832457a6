// The Raft algorithm for one member of a group, as a pure state machine.
//
//   consensus group(self, {vote, snapshot_point, entries}, options, seed, now);
//   group.step(now, received);                        // for each message to this member
//   group.propose(now, {.id = 1, .data = command});   // on any member
//   group.tick(now, out);                             // at the end of each turn, and at next_tick()
//   // Then do the work in `out`: send, write, apply.
//   group.written(now, out.write);                    // once the write is durable
//
// The class uses no socket, clock, disk or random device, so a test can drive it with any schedule. Any member accepts
// requests and forwards them to the leader. A forwarded proposal is not retried if its message is lost; the caller must
// propose it again.
//
// Sources: D. Ongaro, "Consensus: Bridging Theory and Practice", 2014; H. Howard et al., "Raft Refloated", 2015.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/options.hpp>

#include "raft/consensus/election_timer.hpp"
#include "raft/consensus/entry_log.hpp"
#include "raft/consensus/leadership.hpp"
#include "raft/consensus/message.hpp"
#include "raft/consensus/outbox.hpp"
#include "raft/consensus/output.hpp"

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

namespace phoenix::replication::raft {

/// A member's persistent state, as loaded after a restart.
struct saved_state {
    vote_record vote;
    /// For a new group: index 0 with the initial members.
    snapshot_point snapshot;
    /// The entries after the snapshot.
    std::vector<entry> entries;
    /// The last entry that was recorded as committed. It may lag behind.
    log_index committed = {};
    /// True if no earlier process has applied an entry beyond `committed`.
    bool is_commit_exact = false;
};

/// A leader's claim that contradicts entries which it must have. Either the leader has a bug, or it was elected by a
/// voter whose disk was rolled back.
///
/// The member keeps its log, and does not answer. A leader that needs the member for its quorum therefore steps down.
struct contradiction {
    member_id leader;
    raft::term term;
    /// The logs differ at this entry, or before it.
    log_index index;
    net::monotonic_time since;
    /// True once the leader has stayed in office without this member. A majority then follows the other log.
    bool is_confirmed = false;
    /// True if it was found in a snapshot. The leader's requests cannot refute it then, since they name later entries.
    bool is_in_snapshot = false;
};

class consensus {
public:
    /// `seed` must differ between members, and between restarts.
    consensus(const member_id& self, saved_state before, const raft_options& options, std::uint64_t seed,
              net::monotonic_time now);

    consensus(const consensus&) = delete;
    consensus& operator=(const consensus&) = delete;

    // --- Input.

    /// Handles a message. Messages may be lost, repeated and reordered. If no correct member can have sent the
    /// message, throws like check_message(), and stores none of its entries.
    void step(net::monotonic_time now, const message& received);

    /// Proposes an entry. Only a refusal is reported, in output::refused.
    void propose(net::monotonic_time now, const proposal& offered);

    /// Begins a linearizable read. output::reads reports the index that must be applied before the state is read.
    /// Within a term, `id` must differ from the ids of all earlier reads, including those before a restart.
    void read(net::monotonic_time now, std::uint64_t id);

    /// Replaces voters and learners. Only a refusal is reported, in output::refused. `wanted.old_voters` is ignored.
    void change(net::monotonic_time now, std::uint64_t id, configuration wanted);

    /// Transfers leadership to the voter on `node`. The leader gives up if this takes more than two election timeouts.
    void transfer(net::monotonic_time now, node_id node);

    /// Hands leadership to another voter before the process exits. Call it repeatedly until this member no longer
    /// leads.
    void resign(net::monotonic_time now);

    /// Makes this member the only one, and commits its whole log. That log may lack entries that other members had
    /// committed, so call this only if the majority is lost for good. `cluster_id` is the group's new
    /// configuration::cluster_id; changing that id keeps former members from disturbing the group.
    void recover(net::monotonic_time now, std::uint64_t cluster_id,
                 election_cause cause = election_cause::recovery);

    /// Starts an election now.
    void campaign(net::monotonic_time now);

    /// Reports that the write with this number, and all earlier ones, are durable.
    void written(net::monotonic_time now, std::uint64_t write);

    /// Reports that this member has saved a snapshot at `point`. Removes entries that are no longer needed.
    /// Unless `keeps_tail`, removes even those that would spare a lagging member the snapshot.
    /// `share` is a further limit on the size of the trailing entries.
    void compact(net::monotonic_time now, snapshot_point point, bool keeps_tail = true,
                 std::size_t share = SIZE_MAX);

    /// Marks this member as unfit to lead, because its state is incomplete or it cannot apply entries. An unfit member
    /// campaigns only after a long time without a leader, and hands over leadership as soon as it can.
    void set_unfit(bool is_unfit) noexcept { is_unfit_ = is_unfit; }

    /// Sets the least entry::time with which this member begins a term as the leader.
    void raise_time(std::chrono::microseconds least) noexcept { time_min_ = least; }

    /// Sets the source of term_opening::cluster_time_us, which is 0 without one.
    void set_cluster_clock(std::function<std::uint64_t()> time_us) { cluster_time_ = std::move(time_us); }

    /// Returns true if a snapshot from last_leader() contradicts committed entries. It must not be installed then.
    [[nodiscard]] bool disputes(net::monotonic_time now, const snapshot_point& point);

    /// Reports that a snapshot from the leader `from` is durable here. `session` is snapshot_task::session.
    void installed(net::monotonic_time now, const member_id& from, std::uint64_t session,
                   snapshot_point point);

    /// True if a member is still waiting for this snapshot.
    [[nodiscard]] bool needs_snapshot(const snapshot_task& task) const noexcept {
        return leading_ && leading_->needs_snapshot(task);
    }

    /// Reports that the transfer of a snapshot to a member has ended, successfully or not.
    void snapshot_ended(const snapshot_task& task) noexcept;

    /// Adapts the election timeout to the round-trip time to the farthest voter.
    void set_round_trip(net::nanoseconds round_trip) noexcept;

    /// Reports that the connection to a member was lost.
    void lost(net::monotonic_time now, const member_id& peer);

    /// Reports that `peer` waits for a leader. If it was removed, the leader sends it the log up to its removal.
    void tell_if_removed(net::monotonic_time now, const member_id& peer);

    // --- Output.

    /// Handles timeouts, and replaces `out` with the work that is due.
    void tick(net::monotonic_time now, output& out);

    /// Commits the entries up to saved_state::committed, which would otherwise wait for a leader.
    void commit_recorded() { log_.commit(log_.ever_committed()); }

    /// Returns entries to apply ahead of the next tick(), whose output::applicable then continues after them.
    [[nodiscard]] index_range take_applicable() noexcept;

    /// The time of the next timeout.
    [[nodiscard]] net::monotonic_time next_tick() const noexcept;

    // --- Status.

    [[nodiscard]] const member_id& self() const noexcept { return out_.self(); }

    [[nodiscard]] raft::role role() const noexcept { return role_; }

    [[nodiscard]] const vote_record& vote() const noexcept { return out_.vote(); }

    /// The election timeout that is in force.
    [[nodiscard]] net::nanoseconds election_timeout() const noexcept { return options_.election_timeout; }

    /// The leader of the current term, if this member knows it.
    [[nodiscard]] const member_id& leader() const noexcept { return leader_; }

    /// The last other member that this process has followed.
    [[nodiscard]] const member_id& last_leader() const noexcept { return last_leader_; }

    /// True if this process's log had the last entry that a leader has asked about.
    [[nodiscard]] bool matches_leader() const noexcept { return matches_leader_; }

    /// Set from a contradictory request until a leader's request agrees with the log.
    [[nodiscard]] const std::optional<contradiction>& contradicted() const noexcept { return contradicted_; }

    [[nodiscard]] const entry_log& log() const noexcept { return log_; }

    /// Null unless this member is the leader.
    [[nodiscard]] const leadership* leading() const noexcept { return leading_ ? &*leading_ : nullptr; }

private:
    struct received_vote {
        member_id from;
        bool is_granted;
    };

    void receive(net::monotonic_time now, const message& from, const append_request& request);
    void receive(net::monotonic_time now, const message& from, const vote_request& request);
    void receive(net::monotonic_time now, const message& from, const vote_reply& reply);
    void receive(net::monotonic_time now, const message& from, const append_reply& reply);
    void receive(net::monotonic_time now, const message& from, const campaign_request& request);
    void receive(net::monotonic_time now, const message& from, const proposal& offered);
    void receive(net::monotonic_time now, const message& from, const proposal_refused& reply);
    void receive(net::monotonic_time now, const message& from, const read_request& request);
    void receive(net::monotonic_time now, const message& from, const read_reply& reply);
    void receive(net::monotonic_time now, const message& from, const transfer_request& request);
    void receive(net::monotonic_time now, const message& from, const change_request& request);
    /// Throws if a message of this leader's term refers to something that the leader has never sent.
    void check_as_leader(const message& received) const;
    /// True if the sender lacks the standing for this message, as far as this member knows.
    [[nodiscard]] bool is_stray(const message& received) const noexcept;
    /// Returns the first index at which a request of the current term contradicts entries that its sender must have.
    [[nodiscard]] std::optional<log_index> find_contradiction(const append_request& request) const noexcept;
    /// Updates `contradicted_`. Returns true if the request must be ignored.
    [[nodiscard]] bool disputes(net::monotonic_time now, const message& from, const append_request& request);
    void append_missing(const append_request& request);
    void refuse(const message& from, const append_request& request);

    /// Becomes a follower in the term `present`, which is the current term or a later one.
    void follow(net::monotonic_time now, term present, const member_id& leader);
    /// Advances to the snapshot's term if that term is later. A snapshot can arrive before any message of its term.
    void adopt_snapshot_term(net::monotonic_time now);
    /// Sends the leader's messages, and steps down if necessary.
    void flush_leader(net::monotonic_time now);
    /// True if this member may start an election.
    [[nodiscard]] bool can_lead() const noexcept;
    void start_pre_vote(net::monotonic_time now);
    void start_election(net::monotonic_time now, bool is_transfer);
    void ask_for_votes(net::monotonic_time now, term wanted, bool is_transfer);
    /// Abandons this member's pre-vote if a better candidate is running one, too. This avoids a split vote.
    void yield_to(net::monotonic_time now, const member_id& rival, const vote_request& request);
    void count_votes(net::monotonic_time now);
    void lead(net::monotonic_time now);
    void set_leader(const member_id& leader);

    /// True while a leader may rely on this member's promise not to elect another one.
    [[nodiscard]] bool is_bound(net::monotonic_time now) const noexcept;
    void restart_timer(net::monotonic_time now) noexcept;
    /// Leaves the quiet state, in which the leader sends no heartbeats.
    void wake(net::monotonic_time now) noexcept;
    void check() const noexcept;

    /// `election_timeout` follows the round trip.
    raft_options options_;
    entry_log log_;
    outbox out_;
    election_timer timer_;
    std::uint64_t write_ = 0;
    std::uint64_t durable_write_ = 0;

    raft::role role_ = raft::role::follower;
    member_id leader_;
    member_id last_leader_;
    bool matches_leader_ = false;
    std::optional<contradiction> contradicted_;
    /// Set if and only if `role_` is `leader`.
    std::optional<leadership> leading_;
    std::vector<received_vote> votes_;
    /// The last term in which this member has given up a pre-vote in favour of another member.
    std::optional<term> yielded_in_;
    /// The time at which the write of the latest vote was requested.
    net::monotonic_time vote_written_at_;
    /// How long the last vote took to become durable.
    net::nanoseconds vote_write_time_{0};
    std::chrono::microseconds time_min_{0};
    /// The reason for the next election that this member starts.
    election_cause cause_ = election_cause::no_leader_known;
    /// True if the leader has announced that it is pausing its heartbeats.
    bool is_quiet_ = false;
    bool is_unfit_ = false;
    /// Reads that were forwarded to `leader_`.
    std::vector<std::uint64_t> forwarded_reads_;
    std::function<std::uint64_t()> cluster_time_;
};

} // namespace phoenix::replication::raft
