// One member of a Raft group in this process: consensus, the applied state, and the coroutines that wait for them.
//
// A hosted_group lives as long as its raft_service, and does no I/O. While the service runs, a group_host passes
// messages to the group, and does the work that tick() returns.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/raft/group.hpp>

#include "base/change_signal.hpp"
#include "raft/consensus/consensus.hpp"
#include "raft/group/applied_state.hpp"
#include "raft/group/group_clock.hpp"
#include "raft/group/group_history.hpp"
#include "raft/group/group_observer.hpp"
#include "raft/group/leader_feed.hpp"
#include "raft/group/member_watch.hpp"
#include "raft/group/proposal_queue.hpp"
#include "raft/group/read_floor.hpp"
#include "raft/group/read_queue.hpp"
#include "raft/group/service_context.hpp"
#include "raft/group/state_audit.hpp"
#include "raft/group/version_switch.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication::raft {

class survey;

/// A request to bootstrap a group. The caller and the host share ownership, since either may finish first.
struct bootstrap_request {
    bool is_done = false;
    std::exception_ptr failure;
};

class group_host {
public:
    /// Asks for a call of hosted_group::tick().
    virtual void wake() = 0;
    /// Saves a snapshot immediately. Called when a `save_entry` is applied, so that all members save the same state.
    virtual void save_with_all() = 0;
    virtual void found(std::shared_ptr<bootstrap_request> request) = 0;

protected:
    ~group_host() = default;
};

class hosted_group {
public:
    /// Returns the reason to keep waiting, or an empty string.
    using obstacle = std::function<std::string()>;

    /// `context` and `machine` must outlive the group.
    hosted_group(service_context& context, std::string name, state_machine& machine);

    [[nodiscard]] const std::string& name() const noexcept { return name_; }

    /// Identifies the group on the wire and on disk.
    [[nodiscard]] std::uint64_t id() const noexcept { return id_; }

    [[nodiscard]] service_context& context() const noexcept { return context_; }

    /// The election timeout that is in force. It follows the round trip.
    [[nodiscard]] net::nanoseconds election_timeout() const noexcept { return options_.election_timeout; }

    [[nodiscard]] leader_feed& leaders() noexcept { return leaders_; }

    /// May be null. Otherwise, it must live as long as the group is used.
    group_observer* observer = nullptr;

    // --- Starting and stopping.

    /// Starts taking part in the group. May be called again, after stop() or by the same host. If there is a snapshot,
    /// the host must restore it next. Entries that an earlier process has recorded as committed need no leader.
    void start(group_host& host, saved_state before);

    /// Stops taking part, and ends all requests with this reason.
    void stop(const std::string& why);

    /// Like stop(), but also refuses all later requests.
    void close(const std::string& why);

    [[nodiscard]] bool is_running() const noexcept { return host_ != nullptr; }

    /// Precondition: is_running().
    [[nodiscard]] group_host& host() const noexcept { return *host_; }

    /// Precondition: start() was called.
    [[nodiscard]] consensus& core() noexcept { return *core_; }

    /// The size of the entries in memory.
    [[nodiscard]] std::size_t log_bytes() const noexcept {
        return core_ ? core_->log().cost({core_->log().base().next(), core_->log().last()}) : 0;
    }

    /// See raft_service::limit_log().
    std::size_t log_share_max = SIZE_MAX;

    /// The size of the entries at which the group takes a snapshot to save memory.
    [[nodiscard]] std::size_t log_share() const noexcept {
        return std::min(context_.log_share, log_share_max);
    }

    /// Asks for a call of tick(), if the group is running.
    void wake();

    /// Makes the service restart all groups, and this one without its data. Precondition: there is a directory.
    void discard(const std::string& why);

    /// True from discard() until the group has started again, without its data.
    /// True for the group of the member list, which is created again whenever its voters are lost.
    [[nodiscard]] bool keeps_list() const noexcept { return name_ == context_.options.list_group; }

    /// False for that group if it concerns no operator: this node has no part in it, or no disk.
    [[nodiscard]] bool is_reported() const noexcept {
        return !keeps_list() || (!context_.options.directory.empty() && is_running() &&
                                 core_->log().members().has(context_.self));
    }

    [[nodiscard]] bool is_discarded() const noexcept { return is_discarded_; }

    /// Tells the observer that the node is about to stop.
    void announce_stop();

    /// True from announce_stop() or close() on.
    [[nodiscard]] bool is_stopping() const noexcept { return is_stopping_; }

    /// Ends this process's session, and hands over if this member is the leader.
    void prepare_stop();

    // --- Bootstrapping, and the members.

    /// True if this node belongs to the group, or has heard from one of its members. Precondition: start() was called.
    [[nodiscard]] bool has_data() const noexcept {
        return !core_->log().members().voters.empty() || core_->vote().term != term();
    }

    /// The surveys that await answers.
    std::vector<survey*> surveys;
    /// The number of calls that are about to bootstrap the group on this node. Other nodes bootstrap none meanwhile.
    std::size_t claims = 0;
    /// The configuration that this node has promised (bootstrap.hpp); empty if there is none.
    configuration promised;
    /// The reason why this initial member does not have the group yet.
    std::string bootstrap_obstacle;
    /// See group::follow_members().
    std::size_t voters_wanted = 0;
    /// Kept by plan_changes() while this member leads.
    member_watch followers;

    // --- Messages.

    /// Handles a message. A call of tick() must follow. Throws like consensus::step().
    void step(const message& received);

    /// Reports that messages to and from a node may have been lost.
    void reset_peer(node_id node);

    /// Returns true if tick() should wait for callers whose operations have just ended. Their next proposals then take
    /// the commit index to the followers, which saves a frame on each link. Never returns true twice in a row.
    [[nodiscard]] bool yield_to_callers() noexcept;

    /// Applies entries, and returns the messages and writes that are due. The result is valid until the next call.
    output& tick();

    [[nodiscard]] net::monotonic_time next_tick() const;

    // --- The state.

    /// The last entry that was applied to the state; 0 while the state is incomplete.
    [[nodiscard]] log_index applied() const noexcept { return is_restoring_ ? log_index() : state_.index(); }

    /// See group::applied().
    [[nodiscard]] log_index applied_number() const noexcept {
        return is_restoring_ || !state_.has_begun() ? log_index() : state_.number();
    }

    /// The total entry::cost() of all entries that this process has applied. Excludes save entries and state reports,
    /// so that one snapshot cannot trigger the next.
    [[nodiscard]] std::uint64_t applied_bytes() const noexcept { return applied_bytes_; }

    /// True if the state machine has executed a command at this index. Precondition: the entry is in the log, and
    /// applied.
    [[nodiscard]] bool has_executed(log_index index) const;

    [[nodiscard]] applied_state& state() noexcept { return state_; }

    /// Returns the position of the state in the log. Precondition: !is_restoring().
    [[nodiscard]] snapshot_point point() const;

    /// Marks the state as incomplete. Meanwhile, no entry is applied, no read completes, and the member avoids leading.
    void set_restoring(bool is_restoring);

    [[nodiscard]] bool is_restoring() const noexcept { return is_restoring_; }

    /// See group::is_readable().
    [[nodiscard]] bool is_readable() const noexcept {
        return is_running() && !is_restoring_ && floor_.is_reached(state_, core_->log());
    }

    /// Returns the reason why the group is not is_readable(), or an empty string.
    [[nodiscard]] std::string reading_obstacle() const;

    /// True if neither this process nor an earlier one has shown a change beyond entry_log::applied().
    [[nodiscard]] bool knows_all_shown() const noexcept { return !floor_.has_tail() || is_readable(); }

    /// True if committed entries wait because the disk still says that none of them was applied
    /// (saved_state::is_commit_exact). The host must revoke that durably, and then call lift_apply_limit().
    [[nodiscard]] bool is_at_apply_limit() const noexcept { return core_->log().applied() > apply_limit_; }

    void lift_apply_limit() noexcept { apply_limit_ = no_apply_limit; }

    /// True if this node was a member, and gets no further entries.
    [[nodiscard]] bool was_removed() const noexcept {
        return is_running() && was_member_ && !core_->leader() && !core_->log().members().has(core_->self());
    }

    /// Lets the group switch to the latest snapshot version. Returns true once this member needs no earlier one.
    [[nodiscard]] bool finalize_upgrade();

    /// True if the log still has entries from before the last change of the snapshot version.
    [[nodiscard]] bool has_outdated_entries() const noexcept {
        return core_->log().base() < versions_.raised_at();
    }

    /// Stops applying entries, and records the reason.
    void stop_applying(const std::string& why) { stop_applying(why, apply_stage::failed); }

    /// The reason why no further entry is applied; empty if all is well.
    [[nodiscard]] const std::string& failure() const noexcept { return failure_; }

    /// True if the only failure is an entry that cannot be applied. The state before that entry is then available.
    [[nodiscard]] bool is_stuck() const noexcept {
        return applying_ == apply_stage::stuck && is_running() && !is_restoring_ && audit_.is_trusted();
    }

    /// Makes this member the only one. If it is_stuck(), it skips the entries in its log that cannot be applied.
    void recover();

    [[nodiscard]] state_audit& audit() noexcept { return audit_; }

    [[nodiscard]] const state_audit& audit() const noexcept { return audit_; }

    /// See group::prefer_cluster_id().
    std::uint64_t preferred_cluster_id = 0;
    group_counters counters;

    // --- Requests.

    /// See group::propose().
    [[nodiscard]] net::task<result<receipt>> run(entry_kind kind, std::vector<std::byte> data,
                                                 net::nanoseconds timeout);

    /// Proposes an operation, or rejects it at once. It must live until until_ended() returns or withdraw() is called.
    void begin(waiting_operation& own);

    /// Waits for the result of an operation, at most until its deadline.
    [[nodiscard]] net::task<result<receipt>> until_ended(waiting_operation& own);

    /// Cancels an operation, unless it has ended.
    void withdraw(waiting_operation& own);

    /// True if this member's backlog exceeds service_options::apply_backlog_max.
    [[nodiscard]] bool is_overloaded() const noexcept;

    /// See group::catch_up().
    [[nodiscard]] net::task<result<>> catch_up(net::nanoseconds timeout, std::string action = "reading");

    /// Tests whether requests succeed on this member, and sets `last_test`. A read must pass. If `writes` is set, this
    /// member must also apply a new entry, which takes its own disk and those of a majority.
    [[nodiscard]] net::task<> test(bool writes, net::monotonic_time deadline);

    /// The reason why the last test() has failed; empty if it has passed. It quotes no keys or values.
    std::string last_test = "it has just been opened";

    /// True if a command or a read has failed here in the last ten seconds, because the group was not available.
    [[nodiscard]] bool has_failed_requests() const noexcept { return context_.loop.now() < fails_until_; }

    /// Waits until applied_number() is at least `number`. Throws errc::unavailable if it never will be.
    [[nodiscard]] net::task<> until_applied(log_index number);

    /// Waits until it is known whether a watcher's `position` lies in the group's future, and throws errc::compacted if
    /// so. `reached` returns this member's last number. A member that lags can tell only after a read barrier.
    [[nodiscard]] net::task<> check_position(log_index position, std::function<log_index()> reached);

    /// Waits until the group is running and `reason` returns an empty string. Calls `reason` after each tick, and at
    /// `*retry_at`, which `reason` may change. After the timeout, throws errc::unavailable with `action` and the last
    /// reason.
    [[nodiscard]] net::task<> wait_while(obstacle reason, std::string action, net::nanoseconds timeout,
                                         const net::monotonic_time* retry_at = nullptr);

    /// Waits for the end of the next tick, or until the group stops. Returns false if `deadline` comes first.
    [[nodiscard]] net::task<bool> until_tick(net::monotonic_time deadline) {
        return ticked_.wait_until(deadline);
    }

    /// Asks the leader to change the members. If the leader refuses, `*refused` is set to the reason.
    void request_change(configuration wanted, const std::shared_ptr<std::optional<refusal>>& refused);

    /// Returns the probable reason why a request makes no progress, such as "no answer from node 2, 3".
    [[nodiscard]] std::string diagnose() const;

    /// How long this member has been running.
    [[nodiscard]] net::nanoseconds uptime() const noexcept { return context_.loop.now() - started_at_; }

    [[nodiscard]] group_status status() const;

    /// Like status(), but without the name, the events, the members and the followers.
    [[nodiscard]] group_status brief_status() const;

    /// True for this member, and for one whose last message arrived within two election timeouts.
    [[nodiscard]] bool hears(const member_id& who) const;

private:
    //   running -> stuck      an entry cannot be applied; the state before it is intact
    //   running -> failed     the state is unusable, or the group is closed
    //   either  -> running    start() or recover()
    enum class apply_stage : std::uint8_t { running, stuck, failed };

    void stop_applying(const std::string& why, apply_stage stage);
    void resume_applying() noexcept;
    /// Asserts the invariants that hold after each tick.
    void check() const noexcept;
    /// Tells the core the time at which it would begin a term. Must precede each call that can make it the leader.
    void keep_time();
    void notice_leader();
    void poll_observer();
    void take_answers();
    /// The number of commands and other entries that this member must apply before a new one.
    [[nodiscard]] std::uint64_t backlog() const noexcept;
    /// True if this follower must let its state machine catch up before it takes further entries.
    [[nodiscard]] bool pauses_appends();
    /// Applies the entries that a reply has committed, so that their callers continue before the next tick().
    void apply_for_callers();

    /// The last entry that the state may take.
    [[nodiscard]] log_index applicable() const noexcept {
        return std::min(core_->log().applied(), apply_limit_);
    }

    void apply();
    void apply(log_index index);
    void apply_or_skip(log_index index);
    /// True if the operator has allowed this member to skip the entry.
    [[nodiscard]] bool may_skip(log_index index) const;
    void log_event(const group_event& event) const;
    /// True if the caller of an operation must wait for its result.
    [[nodiscard]] bool is_pending(const waiting_operation& own) const noexcept;
    /// True if the operation ends in the turn in which it began, and its caller may retry at once. It must then wait
    /// for the next turn, or it would keep the loop from turning.
    [[nodiscard]] bool invites_retry(const waiting_operation& own) const noexcept;
    /// Returns the result of an operation. If there is none, the operation times out.
    [[nodiscard]] result<receipt> take_result(waiting_operation& own);
    void note_failed_request() noexcept;
    /// Returns the value for `last_test`.
    [[nodiscard]] std::string explain_failed_test() const;
    /// The time at which the leader must propose the next `time_entry`; `no_deadline` if nothing can expire.
    [[nodiscard]] net::monotonic_time time_due() const;
    /// True if requests can be passed to a leader.
    [[nodiscard]] bool can_submit() const noexcept;
    /// Ends the requests that cannot succeed because too few nodes answer.
    void give_up_without_quorum();
    void end_requests(const std::string& why);
    [[noreturn]] void throw_unavailable(const std::string& action, const std::string& why) const;
    void follow_round_trip();

    service_context& context_;
    /// `election_timeout` is that of the core.
    raft_options options_;
    net::monotonic_time round_trip_due_;
    const std::string name_;
    const std::uint64_t id_;

    group_host* host_ = nullptr;
    net::monotonic_time started_at_;
    bool is_stopping_ = false;
    bool is_discarded_ = false;
    std::optional<consensus> core_;
    output out_;
    /// The term of the last leader that this member has known.
    term led_term_;
    /// True once a configuration has contained this member.
    bool was_member_ = false;
    member_id leader_seen_;
    /// The time at which `leader_seen_` last changed.
    net::monotonic_time leader_seen_at_;
    leader_feed leaders_{context_};
    std::map<member_id, net::monotonic_time> heard_at_;
    group_clock clock_;
    /// The earliest time at which the leader may propose another time entry.
    net::monotonic_time time_allowed_;

    applied_state state_;
    bool is_restoring_ = false;
    read_floor floor_;
    static constexpr log_index no_apply_limit{UINT64_MAX};
    log_index apply_limit_ = no_apply_limit;
    apply_stage applying_ = apply_stage::running;
    /// Invariant: empty exactly while `applying_` is `running`.
    std::string failure_;
    std::uint64_t applied_bytes_ = 0;
    apply_budget::ticket apply_ticket_;
    apply_speed apply_speed_;
    net::monotonic_time appends_paused_until_;
    /// Commands in the log that had no effect: repeated, early, settled by a fence, or without a session.
    std::set<log_index> skipped_;
    state_audit audit_{context_, name_};
    version_switch versions_;
    group_history history_;
    /// An earlier process has already written log messages for the events up to this entry.
    log_index logged_until_;

    proposal_queue proposals_;
    /// True from when apply_for_callers() ends operations until one of their callers continues.
    bool has_woken_callers_ = false;
    /// The last result of yield_to_callers().
    bool has_yielded_ = false;
    read_queue reads_;
    /// See has_failed_requests().
    net::monotonic_time fails_until_{};
    /// The id of the latest request_change(), and the place to store the leader's refusal of that request.
    std::uint64_t change_id_ = 0;
    std::weak_ptr<std::optional<refusal>> change_refused_;
    /// Set when entries were applied, or the leader has changed. Waiters reset it.
    net::event changed_;
    change_signal ticked_;
};

} // namespace phoenix::replication::raft
