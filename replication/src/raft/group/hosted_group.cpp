#include "raft/group/hosted_group.hpp"

#include <phoenix/config.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/raft/group.hpp>

#include "raft/group/entry_checks.hpp"
#include "raft/raft_component.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <new>
#include <tuple>
#include <utility>

namespace phoenix::replication::raft {

using namespace std::chrono_literals;

hosted_group::hosted_group(service_context& context, std::string name, state_machine& machine)
    : context_(context), options_(context.options.group), name_(std::move(name)),
      id_(crdt::bytes_hash(name_)), state_(machine), proposals_(context.loop, options_),
      reads_(context.loop.random(), options_) {}

// --- Starting and stopping.

void hosted_group::start(group_host& host, saved_state before) {
    PHOENIX_ASSERT(!is_running() || host_ == &host, "a member runs under one host at a time");
    host_ = &host;
    started_at_ = context_.loop.now();
    state_.reset();
    resume_applying();
    audit_.restart();
    is_discarded_ = false;
    skipped_.clear();
    history_.clear();
    versions_.restart();
    was_member_ = false;
    const bool is_commit_exact = before.is_commit_exact;
    core_.emplace(context_.self, std::move(before), context_.options.group, context_.loop.random(),
                  started_at_);
    // The deadlines in a backup keep running until it is restored.
    const std::optional<saved_group> saved = context_.saved(name_);
    clock_ = group_clock(saved ? saved->time + saved->age : 0us);
    keep_time();
    logged_until_ = core_->log().last();
    core_->set_cluster_clock(context_.cluster_time);
    core_->commit_recorded();
    floor_ = read_floor(*core_, is_commit_exact);
    apply_limit_ = is_commit_exact ? core_->log().committed() : no_apply_limit;
    set_restoring(core_->log().snapshot().index != log_index());
}

std::string hosted_group::reading_obstacle() const {
    if (is_readable()) {
        return {};
    }
    if (is_restoring_) {
        return "this node is restoring a snapshot";
    }
    return (is_running() && floor_.is_known() && !floor_.is_tail_settled(state_, core_->log())
                ? "this node has restarted, and only a leader can tell whether its last entries were "
                  "committed: "
                : "this node does not have the data yet: ") +
           diagnose();
}

void hosted_group::stop(const std::string& why) {
    host_ = nullptr;
    leaders_.publish({.term = leaders_.status().term});
    end_requests(why);
}

void hosted_group::close(const std::string& why) {
    applying_ = apply_stage::failed;
    failure_ = why;
    is_stopping_ = true;
    stop(why);
}

void hosted_group::announce_stop() {
    is_stopping_ = true;
    poll_observer();
}

void hosted_group::poll_observer() {
    if (observer != nullptr) {
        observer->poll();
    }
}

void hosted_group::wake() {
    if (is_running()) {
        host_->wake();
    }
}

void hosted_group::discard(const std::string& why) {
    if (!std::exchange(is_discarded_, true)) {
        context_.loop.log(
            keeps_list() ? net::log_level::debug : net::log_level::warning, raft_component,
            "raft_group_discarded",
            fmt::format("group {}: this node discards its data of the group, because {}", name_, why),
            {{"node", context_.self.node}, {"group", name_}, {"reason", why}});
        wake();
    }
}

void hosted_group::prepare_stop() {
    proposals_.end_session(*core_);
    core_->resign(context_.loop.now());
    wake();
}

// --- Messages.

void hosted_group::keep_time() {
    if (!clock_.has_seen(core_->log())) {
        // loop::now() stands still during a turn, so after a pause it can be earlier than the entry.
        clock_.see(core_->log(), context_.loop.backend().now());
    }
    core_->raise_time(clock_.at(context_.loop.now()));
}

void hosted_group::step(const message& received) {
    keep_time();
    const log_index committed = core_->log().committed();
    const auto* const request = std::get_if<append_request>(&received.body);
    if (request != nullptr && !request->is_last && pauses_appends()) [[unlikely]] {
        // The request counts only as a heartbeat. The leader later repeats the entries, as if they had been lost.
        core_->step(context_.loop.now(),
                    {received.from, received.to, received.term, request->bare_heartbeat()});
    } else {
        core_->step(context_.loop.now(), received);
    }
    if (core_->log().members().has(received.from)) {
        heard_at_[received.from] = context_.loop.now();
    }
    if (!floor_.is_known() && request != nullptr && received.from == core_->leader() &&
        request->committed != log_index()) [[unlikely]] {
        floor_.set(request->committed);
    }
    if (core_->contradicted()) {
        audit_.report_contradiction(*core_);
    }
    if (core_->leading() != nullptr && core_->log().committed() > committed && proposals_.size() > 0) {
        apply_for_callers();
    }
}

void hosted_group::apply_for_callers() {
    const std::size_t waiting = proposals_.size();
    std::ignore = core_->take_applicable();
    apply();
    has_woken_callers_ = has_woken_callers_ || proposals_.size() < waiting;
}

bool hosted_group::yield_to_callers() noexcept {
    // A steady stream of commits must not hold back the heartbeats.
    has_yielded_ = std::exchange(has_woken_callers_, false) && !has_yielded_;
    return has_yielded_;
}

void hosted_group::reset_peer(node_id node) {
    const net::monotonic_time now = context_.loop.now();
    if (const member_id leader = core_->leader(); leader.node == node) {
        proposals_.retry();
        core_->lost(now, leader);
    }
    for (const member& each : core_->log().members().all()) {
        if (each.id.node == node) {
            core_->lost(now, each.id);
        }
    }
    wake();
}

bool hosted_group::can_submit() const noexcept {
    // A non-member cannot submit requests, since it would never learn their outcome. A new voter must wait until it is
    // fully promoted, because in a rolling restart, operators restart the next node as soon as this node answers a
    // request.
    const configuration& members = core_->log().members();
    const auto own = std::ranges::find(members.learners, core_->self(), &member::id);
    const bool is_joining =
        own != members.learners.end()
            ? own->is_joining
            : members.is_joint() && !std::ranges::contains(members.old_voters, core_->self(), &member::id);
    return core_->leader() && members.has(core_->self()) && (!is_joining || core_->leading() != nullptr);
}

void hosted_group::follow_round_trip() {
    if (context_.loop.now() < round_trip_due_) {
        return;
    }
    round_trip_due_ = net::later(context_.loop.now(), options_.heartbeat_interval());
    // A member that is being added knows its leader before it knows the voters.
    net::nanoseconds longest = context_.links.round_trip_to(core_->leader().node);
    const configuration& members = core_->log().members();
    for (const std::vector<member>* voters : {&members.voters, &members.old_voters}) {
        for (const member& each : *voters) {
            longest = std::max(longest, context_.links.round_trip_to(each.id.node));
        }
    }
    core_->set_round_trip(longest);
    options_.election_timeout = core_->election_timeout();
}

output& hosted_group::tick() {
    follow_round_trip();
    const net::monotonic_time now = context_.loop.now();
    notice_leader();
    if (state_.version() < state_.versions().latest && core_->leading() != nullptr) [[unlikely]] {
        versions_.propose(now, *core_, state_);
    }
    if (can_submit()) {
        proposals_.submit(*core_);
        reads_.submit(now, *core_);
    }
    if (now >= time_due()) {
        core_->propose(now, {0, time_entry, {}});
        time_allowed_ = net::later(now, 10ms);
    }
    keep_time();
    core_->tick(now, out_);
    notice_leader();
    was_member_ = was_member_ || core_->log().members().has(core_->self());
    take_answers();
    apply();
    reads_.applied(applied());
    give_up_without_quorum();
    if (!floor_.is_known() && core_->leading() != nullptr) [[unlikely]] {
        floor_.set(core_->log().last());
    }
    poll_observer();
    ticked_.notify_unconditional();
    check();
    return out_;
}

void hosted_group::check() const noexcept {
    const entry_log& log = core_->log();
    PHOENIX_ASSERT((applying_ == apply_stage::running) == failure_.empty(),
                   "a member stops applying for a reason");
    PHOENIX_ASSERT(is_restoring_ || state_.index() <= log.committed(),
                   "the state holds only committed entries", state_.index().value, log.committed().value);
    PHOENIX_ASSERT(failure_.empty() || proposals_.size() == 0, "no proposal waits for a failed member",
                   proposals_.size());
}

void hosted_group::notice_leader() {
    const member_id leader = core_->leader();
    leaders_.publish(
        {leader ? std::optional(leader.node) : std::nullopt, core_->vote().term, leader == core_->self()});
    const bool is_new_term = leader && std::exchange(led_term_, core_->vote().term) != core_->vote().term;
    if (leader == leader_seen_ && !is_new_term) {
        return;
    }
    // A leader that steps down within its term, and is still a voter, can have no other reason.
    const bool has_lost_quorum = leader_seen_ == core_->self() && core_->vote().term == led_term_ &&
                                 !leader && core_->log().members().is_voter(core_->self());
    if (has_lost_quorum) {
        context_.loop.log(net::log_level::warning, raft_component, "raft_quorum_lost",
                          "group " + name_ +
                              ": this node is no longer the leader, since the majority does not answer",
                          {{"node", context_.self.node}, {"group", name_}, {"term", led_term_.value}});
    }
    leader_seen_ = leader;
    leader_seen_at_ = context_.loop.now();
    changed_.set();
    counters.leader_changes += is_new_term ? 1 : 0;
    // The former leader may have dropped any pending proposal. Repeating all is safe, since sessions filter duplicates.
    proposals_.retry();
    reads_.retry(context_.loop.now());
    std::erase_if(heard_at_, [this](const auto& each) { return !hears(each.first); });
}

void hosted_group::take_answers() {
    for (const proposal_refused& each : out_.refused) {
        const std::shared_ptr<std::optional<refusal>> receiver = change_refused_.lock();
        if (receiver && each.id == change_id_) {
            *receiver = each.why;
        } else {
            proposals_.refused(each);
        }
    }
    for (const read_outcome& each : out_.reads) {
        reads_.answered(context_.loop.now(), each);
    }
}

net::monotonic_time hosted_group::time_due() const {
    const leadership* const leading = core_->leading();
    const std::optional<std::chrono::microseconds> deadline =
        leading != nullptr && failure_.empty() ? state_.next_deadline() : std::nullopt;
    if (!deadline) {
        return net::no_deadline;
    }
    // A time entry is due at the deadline or 1 s after the last entry, whichever is earlier. If the last entry's time
    // is at or past the deadline, the deadline needs no time entry: it expires when the last entry is applied.
    const std::chrono::microseconds last = core_->log().last_time();
    const std::chrono::microseconds wanted = *deadline > last ? std::min(*deadline, last + 1s) : last + 1s;
    const net::monotonic_time now = context_.loop.now();
    return std::max(time_allowed_, net::later(now, std::max(wanted - leading->time(now), 0us)));
}

net::monotonic_time hosted_group::next_tick() const {
    const net::monotonic_time now = context_.loop.now();
    const entry_log& log = core_->log();
    const bool has_committed_entries = log.applied() < std::min(log.committed(), log.durable());
    const bool can_apply = !is_restoring_ && failure_.empty();
    if (has_committed_entries || (can_apply && state_.index() < applicable())) {
        return now;
    }
    const net::monotonic_time next = std::min(core_->next_tick(), time_due());
    if (can_submit()) {
        return std::min({next, proposals_.next_due(), reads_.next_due()});
    }
    // Wake up when give_up_without_quorum() may have to end the oldest request.
    const net::monotonic_time last_chance =
        net::later(std::min(proposals_.oldest(), reads_.oldest()), 2 * options_.election_timeout);
    return std::min(next,
                    last_chance > now ? last_chance : net::later(now, options_.heartbeat_interval() / 4));
}

// --- The state.

std::uint64_t hosted_group::backlog() const noexcept {
    if (!is_running() || is_restoring_ || !failure_.empty()) {
        return 0;
    }
    return std::max<std::uint64_t>(core_->log().last().value - state_.index().value, proposals_.size());
}

bool hosted_group::is_overloaded() const noexcept {
    return apply_speed_.estimate(backlog()) > context_.options.apply_backlog_max;
}

bool hosted_group::pauses_appends() {
    // Each pause makes the leader repeat a window of entries, so pauses must not be short.
    constexpr net::nanoseconds pause = 500ms;
    const net::monotonic_time now = context_.loop.now();
    const entry_log& log = core_->log();
    if (now >= appends_paused_until_ && backlog() > 0 &&
        log.cost({state_.index().next(), log.applied()}) >= options_.uncommitted_bytes_max) {
        appends_paused_until_ = net::later(now, pause);
    }
    return now < appends_paused_until_;
}

void hosted_group::apply() {
    const entry_log& log = core_->log();
    if (is_restoring_ || !failure_.empty() || state_.index() >= applicable()) {
        return;
    }
    try {
        // loop::now() stands still during a turn.
        net::driver& clock = context_.loop.backend();
        net::monotonic_time began = clock.now();
        while (state_.index() < applicable() && failure_.empty() &&
               context_.applying.admit(apply_ticket_, context_.loop.statistics().turns)) {
            apply_or_skip(state_.index().next());
            if (state_.index() == state_.first_index() && observer != nullptr) [[unlikely]] {
                observer->renumbered(state_.is_original());
            }
            const net::nanoseconds took = clock.now() - began;
            context_.applying.spend(took);
            apply_speed_.record(took);
            began += took;
        }
    } catch (const std::exception& e) {
        // The member stops applying instead of going on with the next entry, which could make its state differ from the
        // others' unnoticed. It still stores entries and votes, so the group keeps its quorum.
        stop_applying(fmt::format("after entry {}: {}", state_.index().value, e.what()), apply_stage::stuck);
    }
    skipped_.erase(skipped_.begin(), skipped_.upper_bound(log.base()));
    changed_.set();
}

void hosted_group::apply_or_skip(log_index index) {
    try {
        apply(index);
    } catch (const std::bad_alloc&) {
        // A lack of memory says nothing about the entry, and the next replay of the log would apply it.
        throw;
    } catch (const std::exception& e) {
        if (!may_skip(index)) {
            throw;
        }
        state_.skip(index, core_->log().at(index));
        skipped_.insert(index);
        context_.loop.log(
            net::log_level::error, raft_component, "raft_entry_skipped",
            fmt::format("group {}: the recovery skips entry {}: {}", name_, index.value, e.what()),
            {{"node", context_.self.node}, {"group", name_}, {"reason", e.what()}});
    }
}

bool hosted_group::may_skip(log_index index) const {
    // The permission is the cause in the no-op that follows the recovery, so it also holds after a restart.
    const entry_log& log = core_->log();
    if (!log.spans_recovery() || index >= log.members_since() || log.members_since() == log.last()) {
        return false;
    }
    const std::span<const std::byte> no_op = log.at(log.members_since().next()).data.bytes();
    return !no_op.empty() && static_cast<election_cause>(no_op.front()) == election_cause::entry_skipped;
}

void hosted_group::recover() {
    const election_cause cause = is_stuck() ? election_cause::entry_skipped : election_cause::recovery;
    resume_applying();
    core_->set_unfit(false);
    core_->recover(context_.loop.now(), context_.loop.random() | 1, cause);
    wake();
}

void hosted_group::apply(log_index index) {
    const entry_log& log = core_->log();
    PHOENIX_ASSERT(index <= log.committed() && index <= log.durable(),
                   "only an entry that is committed, and on this member's disk, is applied", index.value,
                   log.committed().value, log.durable().value);
    const entry& next = log.at(index);
    if (next.kind != save_entry && next.kind != state_report_entry) {
        applied_bytes_ += next.cost();
    }
    const std::optional<operation_effect> found = state_.apply(index, next);
    if (is_command(next.kind) && (!found || found->index != state_.number())) {
        skipped_.insert(index);
    }
    if (found) {
        proposals_.applied(*found);
    } else if (next.kind == begin_session_entry) {
        proposals_.session_begun(crdt::byte_reader(next.data.bytes()).read_fixed64());
    } else if (next.kind == save_entry) {
        host_->save_with_all();
    } else if (next.kind == version_entry) {
        versions_.mark_raised(index);
    } else if (next.kind == state_report_entry) {
        const state_report report = state_report::decode(next.data.bytes());
        if (!audit_.compare(report, state_, *core_, std::max(logged_until_, versions_.raised_at()))) {
            stop_applying("its state differs from that of the majority again, although it was just replaced. "
                          "Make apply() deterministic, and declare a new format of the snapshots in "
                          "state_machine::snapshot_versions()");
        }
    } else if (next.kind < first_group_kind) {
        for (const group_event& each : history_.add(core_->log(), index)) {
            if (index > logged_until_ && next.term == core_->vote().term) {
                log_event(each);
            }
        }
    }
}

bool hosted_group::has_executed(log_index index) const {
    return is_command(core_->log().at(index).kind) && !skipped_.contains(index);
}

void hosted_group::log_event(const group_event& event) const {
    const std::string text = fmt::format("group {}: {}", name_, event.text);
    if (event.cause) {
        context_.loop.log(net::log_level::info, raft_component, "raft_leader_elected", text,
                          {{"node", context_.self.node},
                           {"group", name_},
                           {"term", event.term.value},
                           {"leader", event.leader},
                           {"reason", to_string(*event.cause)}});
    } else {
        context_.loop.log(net::log_level::info, raft_component, "raft_members_changed", text,
                          {{"node", context_.self.node}, {"group", name_}, {"term", event.term.value}});
    }
}

bool hosted_group::finalize_upgrade() {
    versions_.finalize();
    wake();
    if (!is_running() || is_restoring_) {
        return false;
    }
    return !core_->log().members().has(core_->self()) ||
           (state_.version() == state_.versions().latest && !has_outdated_entries());
}

snapshot_point hosted_group::point() const {
    const entry_log& log = core_->log();
    return state_.index() == log.snapshot().index ? log.snapshot() : log.point_at(state_.index());
}

void hosted_group::set_restoring(bool is_restoring) {
    is_restoring_ = is_restoring;
    // The snapshot may have replaced the entry that raised the version, but not the reports that followed it.
    versions_.mark_raised(core_->log().base());
    core_->set_unfit(is_restoring || !failure_.empty());
    // The snapshot may include pending operations. Proposing them again retrieves their outcomes.
    proposals_.retry();
    changed_.set();
    wake();
}

void hosted_group::resume_applying() noexcept {
    applying_ = apply_stage::running;
    failure_.clear();
}

void hosted_group::stop_applying(const std::string& why, apply_stage stage) {
    if (applying_ == apply_stage::running) {
        applying_ = stage;
        failure_ = why;
        context_.loop.log(net::log_level::error, raft_component, "raft_apply_stopped",
                          fmt::format("group {} applies no further entries here: {}", name_, why),
                          {{"node", context_.self.node}, {"group", name_}, {"reason", why}});
        end_requests(why);
        core_->set_unfit(true);
        wake();
    }
}

group_status hosted_group::brief_status() const {
    group_status now;
    now.self = context_.self;
    now.is_running = is_running();
    now.failure = failure_;
    if (is_running() && core_->contradicted()) {
        now.alarm = audit_.describe_contradiction(*core_);
    } else if (context_.was_contradicted) {
        now.alarm = context_.describe_loss();
    }
    now.counters = counters;
    if (!is_running()) {
        return now;
    }
    const entry_log& log = core_->log();
    now.role = core_->role();
    now.leader = core_->leader();
    now.term = core_->vote().term;
    now.last = log.last();
    now.last_term = log.last_term();
    now.durable = log.durable();
    now.committed = log.committed();
    now.applied = applied();
    now.snapshot = log.snapshot().index;
    now.uncommitted_bytes = log.uncommitted_bytes();
    return now;
}

group_status hosted_group::status() const {
    group_status now = brief_status();
    now.name = name_;
    now.events = history_.events();
    if (!is_running()) {
        return now;
    }
    now.members = core_->log().members();
    if (core_->leading() != nullptr) {
        for (const replica_progress& each : core_->leading()->peers()) {
            now.followers.push_back({each.id, each.state(), each.matched()});
        }
        now.aliases = context().links.aliases_in(now.members);
    }
    return now;
}

net::task<result<receipt>> hosted_group::run(entry_kind kind, std::vector<std::byte> data,
                                             net::nanoseconds timeout) {
    waiting_operation own(kind, std::move(data), context_.loop.now());
    own.deadline = net::later(own.began, timeout);
    begin(own);
    const scope_exit guard([this, &own] { withdraw(own); });
    co_return co_await until_ended(own);
}

void hosted_group::begin(waiting_operation& own) {
    const std::string defect =
        own.kind == command_entry ? find_defect(state_.machine(), own.data) : std::string();
    if (own.data.size() > command_bytes_max) {
        own.result = own.abandoned(errc::limit_exceeded,
                                   fmt::format("expected a command of at most {} bytes, found {}",
                                               command_bytes_max, own.data.size()));
    } else if (!defect.empty()) {
        own.result = own.abandoned(errc::invalid_request, defect);
    } else if (!failure_.empty()) {
        own.result = own.abandoned(errc::unavailable, failure_);
    } else if (own.kind == command_entry && is_overloaded()) {
        own.result = own.abandoned(errc::overloaded,
                                   fmt::format("expected a backlog of at most {} ms in group {}, found {} "
                                               "commands that take about {} ms to apply: try again later",
                                               context_.options.apply_backlog_max / 1ms, name_, backlog(),
                                               apply_speed_.estimate(backlog()) / 1ms));
    } else {
        proposals_.add(own);
        wake();
    }
}

void hosted_group::withdraw(waiting_operation& own) {
    if (proposals_.remove(own)) {
        wake();
    }
}

net::task<result<receipt>> hosted_group::until_ended(waiting_operation& own) {
    if (is_pending(own)) {
        net::event_timer timer(context_.loop, own.done);
        timer.set(own.deadline);
        co_await own.done.wait();
        if (!own.result) [[unlikely]] {
            // After a pause of the thread, the tick that applies the answers may be next in the queue.
            co_await net::yield();
        }
    } else if (invites_retry(own)) {
        co_await net::next_turn();
    }
    co_return take_result(own);
}

bool hosted_group::is_pending(const waiting_operation& own) const noexcept {
    return !own.result && context_.loop.now() < own.deadline;
}

bool hosted_group::invites_retry(const waiting_operation& own) const noexcept {
    return own.began == context_.loop.now() && (!own.result || own.result->error == errc::overloaded);
}

result<receipt> hosted_group::take_result(waiting_operation& own) {
    has_woken_callers_ = false;
    if (has_yielded_) {
        wake();
    }
    if (!own.result) {
        proposals_.end(own, own.abandoned(net::errc::timed_out, "timed out: " + diagnose()));
        wake();
    }
    if (own.result->error == errc::unavailable || own.result->error == net::errc::timed_out) [[unlikely]] {
        note_failed_request();
    }
    const outcome ended = own.result->outcome;
    ++(ended == outcome::ok         ? counters.committed
       : ended == outcome::rejected ? counters.rejected
                                    : counters.unknown);
    return std::move(*own.result);
}

net::task<result<>> hosted_group::catch_up(net::nanoseconds timeout, std::string action) {
    ++counters.reads;
    const read_queue::handle own = reads_.add(context_.loop.now());
    const scope_exit guard([this, own] { reads_.remove(own); });
    const net::monotonic_time deadline = net::later(own->began, timeout);
    net::event_timer timer(context_.loop, own->done);
    timer.set(deadline);
    own->failure = failure_;
    wake();
    // A snapshot can begin to replace the state after `done` was set, so the condition is checked again.
    bool is_last_look = false;
    while (own->failure.empty() && (own->index == log_index() || own->index > applied())) {
        if (context_.loop.now() < deadline) {
            own->done.reset();
            co_await own->done.wait();
        } else if (!std::exchange(is_last_look, true)) {
            co_await net::yield(); // see until_ended()
        } else {
            own->failure = "timed out: " + diagnose();
        }
    }
    if (!own->failure.empty()) {
        ++counters.failed_reads;
        note_failed_request();
        co_return result<>::rejected(errc::unavailable,
                                     fmt::format("{} group {}: {}", action, name_, own->failure));
    }
    co_return result<>();
}

net::task<> hosted_group::check_position(log_index position, std::function<log_index()> reached) {
    while (position > reached().next()) {
        const result<> current = co_await catch_up(default_timeout);
        if (!current) {
            co_await net::sleep_for(election_timeout());
        } else if (const log_index next = reached().next(); position > next) {
            throw_error(errc::compacted,
                        fmt::format("watching group {}: expected a position of at most {}, found {}, which "
                                    "lies in the future. It is from another group, or from before a loss of "
                                    "data: read again, and watch from there on",
                                    name_, next.value, position.value));
        }
    }
}

void hosted_group::note_failed_request() noexcept {
    fails_until_ = net::later(context_.loop.now(), 10s);
}

[[gnu::cold]] net::task<> hosted_group::test(bool writes, net::monotonic_time deadline) {
    net::loop& loop = context_.loop;
    if (!is_running() || !failure_.empty() || !core_->log().members().has(core_->self())) {
        last_test = explain_failed_test();
        co_return;
    }
    // The read shows that this member is not behind. Alone, it would also pass if all disks hung.
    const read_queue::handle read = reads_.add(loop.now());
    const scope_exit guard([this, read] { reads_.remove(read); });
    wake();
    const auto may_pass = [&] {
        return read->failure.empty() && loop.now() < deadline;
    };
    // Any new entry will do. All members are tested at once, so after a random pause, the first proposal serves them all.
    log_index wanted = writes ? core_->log().last().next() : log_index();
    const auto pause_max = static_cast<std::uint64_t>(context_.options.group.heartbeat_interval().count());
    net::monotonic_time proposal_due = net::later(loop.now(), net::nanoseconds(loop.random() % pause_max));
    while (may_pass() && applied() < wanted) {
        const entry_log& log = core_->log();
        wanted = std::min(wanted, log.last().next()); // a new leader may have cut the log
        if (loop.now() >= proposal_due) {
            const bool proposes = can_submit() && log.last() < wanted && log.durable() == log.last();
            if (proposes) {
                core_->propose(loop.now(), {0, time_entry, {}});
                wake();
            }
            proposal_due =
                net::later(loop.now(), proposes ? options_.election_timeout : net::nanoseconds(pause_max));
        }
        net::event_timer timer(loop, changed_);
        timer.set(std::min(deadline, proposal_due));
        changed_.reset();
        co_await changed_.wait();
    }
    if (may_pass()) {
        net::event_timer timer(loop, read->done);
        timer.set(deadline);
        co_await read->done.wait();
    }
    const bool has_passed =
        read->failure.empty() && read->index != log_index() && applied() >= std::max(wanted, read->index);
    last_test = has_passed ? std::string() : explain_failed_test();
}

[[gnu::cold]] std::string hosted_group::explain_failed_test() const {
    // The exception of a state machine may quote keys or values.
    if (!failure_.empty()) {
        return "it has failed, and the log of this node has the reason";
    }
    return is_running() && core_->log().durable() < core_->log().committed()
               ? "the disk of this node has not written the last entries"
               : diagnose();
}

net::task<> hosted_group::until_applied(log_index number) {
    while (!is_running() || applied_number() < number) {
        if (!failure_.empty()) {
            throw_unavailable(fmt::format("waiting for entry {} of", number.value), failure_);
        }
        if (was_removed()) {
            throw_unavailable(fmt::format("waiting for entry {} of", number.value), diagnose());
        }
        changed_.reset();
        co_await changed_.wait();
    }
}

net::task<> hosted_group::wait_while(obstacle reason, std::string action, net::nanoseconds timeout,
                                     const net::monotonic_time* retry_at) {
    const net::monotonic_time deadline = net::later(context_.loop.now(), timeout);
    for (;;) {
        const std::string why = !failure_.empty() ? failure_ : is_running() ? reason() : diagnose();
        if (why.empty()) {
            co_return;
        }
        if (!failure_.empty() || context_.loop.now() >= deadline) {
            throw_unavailable(action, why);
        }
        const bool retries = retry_at != nullptr && *retry_at > context_.loop.now();
        const net::monotonic_time due = retries ? std::min(deadline, *retry_at) : deadline;
        co_await until_tick(due);
    }
}

void hosted_group::request_change(configuration wanted,
                                  const std::shared_ptr<std::optional<refusal>>& refused) {
    // Use the upper half of the range, since the ids of proposals are in the lower half.
    change_id_ = context_.loop.random() | std::uint64_t{3} << 62;
    change_refused_ = refused;
    core_->change(context_.loop.now(), change_id_, std::move(wanted));
    wake();
}

// --- Requests that cannot succeed.

bool hosted_group::hears(const member_id& who) const {
    const auto heard = heard_at_.find(who);
    return who == core_->self() ||
           (heard != heard_at_.end() && context_.loop.now() - heard->second < 2 * options_.election_timeout);
}

std::string hosted_group::diagnose() const {
    if (!is_running()) {
        return "this node is still starting";
    }
    const configuration& members = core_->log().members();
    if (members.voters.empty()) {
        if (has_data()) {
            return "this node has heard from a member of the group, but has not received the group yet. If "
                   "all "
                   "of its copies are lost, call group::discard() here, and restart this node";
        }
        const std::string advice = context_.options.bootstrap_expect == 0
                                       ? ". In a new cluster, set bootstrap_expect, or bootstrap by hand"
                                       : "";
        return "the group was not bootstrapped yet, or this node was not added to it" +
               (bootstrap_obstacle.empty() ? advice : ": " + bootstrap_obstacle);
    }
    if (!members.has(core_->self())) {
        return "this node is not a member of the group";
    }
    if (core_->contradicted()) {
        return audit_.describe_contradiction(*core_);
    }
    if (is_restoring_) {
        return "this node is restoring a snapshot";
    }
    if (state_.index() < core_->log().applied() && failure_.empty()) {
        return fmt::format("the state machine of this node is {} entries behind",
                           core_->log().committed().value - state_.index().value);
    }
    if (core_->leader() && core_->leading() == nullptr) {
        return fmt::format("the leader, node {}, or a disk is too slow", core_->leader().node);
    }
    std::string missing;
    for (const member& each : members.all()) {
        // Learners get no messages from other followers, so they check their links instead.
        const bool answers =
            members.is_voter(core_->self()) ? hears(each.id) : context_.links.reaches(each.id);
        if (members.is_voter(each.id) && !answers) {
            missing += (missing.empty() ? "no answer from node " : ", ") + std::to_string(each.id.node);
        }
    }
    if (!missing.empty()) {
        return missing;
    }
    return core_->leader() ? "the disks of the members are too slow"
                           : "the group has no leader yet, or has removed this node while it was away";
}

void hosted_group::give_up_without_quorum() {
    // Followers hear from each other only in elections. So if the leader was just lost, give them time to answer.
    if (can_submit() || context_.loop.now() - leader_seen_at_ < options_.election_timeout / 4) {
        return;
    }
    const bool is_starting = counters.leader_changes == 0 && uptime() < 5 * options_.election_timeout;
    if (is_restoring_ || is_starting) {
        return; // this node may not have tried to reach the others yet
    }
    const configuration& members = core_->log().members();
    if (core_->leader() && members.has(core_->self())) {
        return; // this node is joining
    }
    const bool is_voter = members.is_voter(core_->self());
    const bool expects_leader = members.has_quorum(
        [&](const member_id& id) { return is_voter ? hears(id) : context_.links.reaches(id); });
    // If a leader is already sending its log to a node with a new directory, that node will soon be a member.
    const bool may_be_member = members.has(core_->self()) || core_->leader();
    const net::monotonic_time began = context_.loop.now() - 2 * options_.election_timeout;
    if ((expects_leader && may_be_member) || std::min(proposals_.oldest(), reads_.oldest()) > began) {
        return;
    }
    const std::string reason = (members.has(core_->self()) ? "the group has no quorum: " : "") + diagnose();
    proposals_.give_up(began, reason);
    reads_.give_up(began, reason);
}

void hosted_group::end_requests(const std::string& why) {
    proposals_.give_up(net::no_deadline, why);
    reads_.give_up(net::no_deadline, why);
    changed_.set();
    ticked_.notify_unconditional();
    poll_observer();
}

void hosted_group::throw_unavailable(const std::string& action, const std::string& why) const {
    throw_error(errc::unavailable, fmt::format("{} group {}: {}", action, name_, why));
}

} // namespace phoenix::replication::raft
