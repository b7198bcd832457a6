#include "raft/group/group_driver.hpp"

#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/error.hpp>

#include "raft/group/entry_checks.hpp"
#include "raft/group/member_changes.hpp"
#include "raft/raft_component.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <exception>
#include <string>
#include <system_error>
#include <utility>
#include <variant>

namespace phoenix::replication::raft {

group_driver::group_driver(hosted_group& group, shared_log* log, net::scope& work, log_index incoming,
                           std::function<void()> schedule)
    : group_(group), log_(log), work_(work), schedule_(std::move(schedule)), store_(group, log, work),
      sender_(group, store_, work), receiver_(group, store_, work, incoming), bootstrap_(group, store_, log) {
    group_.start(*this, log_ != nullptr ? log_->take(group_.id()) : saved_state());
    if (log_ != nullptr) {
        log_->track(group_.id(), group_.core());
    }
    recorded_commit_ = group_.core().log().ever_committed();
    store_.restore_own();
    if (group_.context().options.bootstrap_expect != 0 && !group_.keeps_list()) {
        work_.spawn(bootstrap_.run());
    }
    if (group_.voters_wanted != 0) {
        work_.spawn(follow_cluster(&group_));
    }
}

void group_driver::receive(const message& received, std::uint64_t cluster_id) {
    const entry_log& log = group_.core().log();
    // The log of a group that was bootstrapped by hand names its cluster id only at the first change of the members.
    const std::uint64_t named = log.members().cluster_id;
    const std::uint64_t own = named != 0 || log.last() == log_index() ? named : fed_by_;
    if (own == 0 && std::holds_alternative<append_request>(received.body)) {
        fed_by_ = cluster_id;
    }
    // Two groups of one name count their terms and indexes independently. Raft would take their different entries for
    // equal ones, or let the later term overwrite the other group's committed log.
    const bool is_foreign = own != 0 && cluster_id != 0 && own != cluster_id;
    const bool is_preferred =
        cluster_id == group_.preferred_cluster_id && (log_ != nullptr || group_.keeps_list());
    // A guest has no operator, and its copy counts for nothing. So it follows whichever group has a leader.
    const bool is_guest_astray = codec::is_guest(group_.context().self.node) && !group_.core().leader();
    if (is_foreign && (is_preferred || is_guest_astray)) {
        // Only a leader shows that the other group works, and that it wants this node as a member.
        if (std::holds_alternative<append_request>(received.body)) {
            group_.discard(fmt::format("node {} leads the group that replaces it", received.from.node));
        }
    } else if (is_foreign) {
        const net::monotonic_time now = group_.context().loop.now();
        net::monotonic_time& due = foreign_log_due_.try_emplace(received.from.node, now).first->second;
        // The member list says by itself which of its groups counts.
        if (now < due || group_.keeps_list()) {
            return;
        }
        due = net::later(now, std::chrono::minutes(1));
        group_.context().loop.log(
            net::log_level::error, raft_component, "raft_bootstrapped_twice",
            fmt::format(
                "group {} was bootstrapped twice, or recovered: node {} belongs to a different group of the "
                "same "
                "name. Keep one group, and empty the Raft directories of the other group's nodes. This "
                "deletes their data of all groups, so first check that each has a majority without them",
                group_.name(), received.from.node),
            {{"group", group_.name()}, {"peer", received.from.node}});
    } else if (bootstraps_ == 0 || own != 0) {
        // An initial member votes only once it has started the group. The candidate may have a group whose promise was
        // replaced.
        const bool takes_part = group_.has_data() || group_.promised.cluster_id == 0 ||
                                std::holds_alternative<append_request>(received.body);
        if (takes_part && screen(received, cluster_id)) {
            group_.step(received);
        }
    }
}

net::task<> group_driver::start_empty() {
    const net::semaphore::permit permit = co_await store_.until_idle();
    for (const node_id node : group_.context().cluster.linked_hosts(true)) {
        sender_.reset_peer(node);
    }
    // The transfers report their ends to the old state.
    co_await net::next_turn();
    if (group_.is_running()) {
        writes_.clear();
        group_.stop("the group starts again");
        group_.start(*this, saved_state());
    }
    is_emptying_ = false;
}

void group_driver::describe(codec::raft_survey& answer) const {
    answer.cluster_id = group_.core().log().members().cluster_id;
    answer.proposed = first_configuration(group_).cluster_id;
    answer.promised = group_.promised.cluster_id;
    answer.has_group = group_.has_data();
    answer.is_bootstrapping = group_.claims > 0;
}

void group_driver::receive(node_id node, const codec::raft_survey& received) {
    const service_context& context = group_.context();
    const member_id sender(node, received.disk);
    if (received.is_answer) {
        for (survey* const each : group_.surveys) {
            each->receive(node, received);
        }
    } else if (received.cluster_id == group_.core().log().members().cluster_id &&
               context.links.reaches(sender)) {
        group_.core().tell_if_removed(context.loop.now(), sender);
        wake();
    }
}

void group_driver::look_for_leader(net::monotonic_time now) {
    service_context& context = group_.context();
    const entry_log& log = group_.core().log();
    const net::monotonic_time next = net::later(now, 2 * group_.election_timeout());
    const bool is_outsider = !log.members().has(context.self) && log.committed() >= log.members_since();
    if (group_.core().leader() || is_outsider) {
        leader_search_due_ = net::no_deadline;
    } else if (now < leader_search_due_) {
        leader_search_due_ = std::min(leader_search_due_, next);
    } else {
        // Vote requests would not do: learners send none, and the leader may have joined after this member's last
        // entry.
        leader_search_due_ = next;
        const codec::raft_survey question{
            .group = group_.id(), .disk = context.self.disk, .cluster_id = log.members().cluster_id};
        for (const node_id node : context.cluster.linked_hosts()) {
            context.links.send(node, codec::encode(question));
        }
    }
}

bool group_driver::screen(const message& received, std::uint64_t cluster_id) {
    const service_context& context = group_.context();
    const consensus& core = group_.core();
    const auto* const request = std::get_if<append_request>(&received.body);
    if (cluster_id == 0 && (request != nullptr || std::holds_alternative<vote_request>(received.body))) {
        throw_error(errc::protocol_violation, "expected a cluster id from a leader or a candidate, found 0");
    }
    if (request != nullptr && !request->entries.empty()) {
        const codec::raft_hello* const greeting = context.links.greeting_of(received.from.node);
        check_entries(*request, group_.state().machine(), cluster_id,
                      greeting != nullptr ? entry_kind{greeting->entry_kind_max} : entry_kind_max);
    }
    const auto* const offered = std::get_if<proposal>(&received.body);
    if (offered == nullptr || core.leading() == nullptr || received.term != core.vote().term) {
        return true;
    }
    check_proposal(*offered, received.from, core.log().last().next());
    if (!is_command(offered->kind)) {
        return true;
    }
    const auto refuse = [&](refusal why) {
        std::vector<message> answer{
            {core.self(), received.from, received.term, proposal_refused{offered->id, why}}};
        send(answer);
        return false;
    };
    if (group_.is_overloaded()) {
        return refuse(refusal::too_much);
    }
    const std::string defect =
        find_defect(group_.state().machine(), operation::decode(offered->kind, offered->data.bytes()).data);
    if (defect.empty()) {
        return true;
    }
    // The link stays up, since the sender may be a correct node of another release.
    context.loop.log(
        net::log_level::warning, raft_component, "raft_proposal_invalid",
        fmt::format("group {} refuses a proposal of node {}: {}", group_.name(), received.from.node, defect),
        {{"group", group_.name()}, {"peer", received.from.node}, {"reason", defect}});
    return refuse(refusal::invalid_command);
}

void group_driver::reset_peer(node_id node) {
    sender_.reset_peer(node);
    group_.reset_peer(node);
    foreign_log_due_.erase(node);
    replacement_due_ = {};
}

void group_driver::repeat_doubts(node_id node) {
    if (const leadership* const leading = group_.core().leading()) {
        for (const replica_progress& each : leading->peers()) {
            if (each.id.node == node && each.state() == replication_state::unreliable) {
                group_.context().links.send_doubt(each.id);
            }
        }
    }
}

net::monotonic_time group_driver::run() {
    const net::monotonic_time now = group_.context().loop.now();
    if (group_.yield_to_callers()) {
        return now; // a caller that continues asks for an earlier run
    }
    if (group_.is_discarded() && log_ == nullptr && !std::exchange(is_emptying_, true)) {
        work_.spawn(start_empty());
    }
    finish_writes();
    recover_if_separated(group_);
    if (now >= replacement_due_ && group_.core().leading() != nullptr) {
        // The leader refuses the replacement while another change is pending, so the request is retried.
        const bool is_replacing = replace_lost_member(group_);
        const raft_options& options = group_.context().options.group;
        replacement_due_ =
            net::later(now, is_replacing ? options.heartbeat_interval() / 4 : options.heartbeat_interval());
    }
    const entry_log& log = group_.core().log();
    log_index committed = log.committed();
    perform(group_.tick());
    // Without a directory, each write is durable at once. That leads to more work if entries can now be committed or
    // applied.
    for (int round = 0; round < 8 && log_ == nullptr && !writes_.empty(); ++round) {
        finish_writes();
        if (std::exchange(committed, log.committed()) != log.committed() || log.applied() < log.committed()) {
            perform(group_.tick());
        }
    }
    if (group_.is_at_apply_limit()) [[unlikely]] {
        revoke_exact_commit();
    }
    store_.save_if_due();
    receiver_.drop_if_obsolete();
    look_for_leader(now);
    if (now >= record_due_) {
        record_commit();
    } else if (log_ != nullptr && log.applied() > recorded_commit_) {
        record_due_ = std::min(record_due_, net::later(now, group_.context().options.group.election_timeout));
    }
    const bool has_finished_writes =
        !writes_.empty() && (log_ == nullptr || awaited_record() <= log_->durable());
    return has_finished_writes ? now : std::min({group_.next_tick(), record_due_, leader_search_due_});
}

void group_driver::record_commit() {
    record_due_ = net::no_deadline;
    // Applied entries are both committed and on this node's disk.
    if (const log_index applied = group_.core().log().applied();
        log_ != nullptr && applied > recorded_commit_) {
        recorded_commit_ = applied;
        log_->append(group_.id(), {}, applied);
    }
}

void group_driver::record_stop() {
    const entry_log& log = group_.core().log();
    if (log_ != nullptr && log.applied() < log.last() && group_.knows_all_shown()) {
        log_->append(group_.id(), {}, log.applied(), true);
    } else {
        record_commit();
    }
}

void group_driver::revoke_exact_commit() {
    // Suppose that the group showed these entries first, and crashed. The next process would trust the mark, and show
    // an older state.
    if (!std::ranges::contains(writes_, std::uint64_t{0}, &pending_write::number)) {
        const log_index applied = group_.core().log().applied();
        recorded_commit_ = std::max(recorded_commit_, applied);
        writes_.push_back({log_->append(group_.id(), {}, applied), 0, {}});
    }
}

void group_driver::perform(output& work) {
    service_context& context = group_.context();
    // The leader's entries leave before its own write begins, so that all disks work at the same time.
    send(work.messages);
    for (const member_id& each : work.unreliable) {
        context.loop.log(net::log_level::error, raft_component, "raft_member_unreliable",
                         fmt::format("group {}: node {} has lost entries that it had reported as durable. It "
                                     "is no longer counted and must join again as a new member",
                                     group_.name(), each.node),
                         {{"group", group_.name()}, {"peer", each.node}});
        context.links.send_doubt(each);
    }
    for (const snapshot_task& each : work.snapshots) {
        sender_.begin(each);
    }
    if (work.write != 0) {
        // Raft does not need the commit index on disk. It lets the next process refuse a leader that contradicts it.
        recorded_commit_ = group_.core().log().ever_committed();
        record_due_ = net::no_deadline;
        const std::uint64_t record = log_ != nullptr ? log_->append(group_.id(), work, recorded_commit_) : 0;
        writes_.push_back({record, work.write, std::move(work.messages_after)});
    } else if (!work.messages_after.empty()) {
        PHOENIX_ASSERT(!writes_.empty(), "messages wait only for a pending write",
                       work.messages_after.size());
        std::ranges::move(work.messages_after, std::back_inserter(writes_.back().messages_after));
    }
}

void group_driver::finish_writes() {
    while (!writes_.empty() && (log_ == nullptr || writes_.front().record <= log_->durable())) {
        if (writes_.front().number != 0) {
            group_.core().written(group_.context().loop.now(), writes_.front().number);
        } else {
            group_.lift_apply_limit();
        }
        send(writes_.front().messages_after);
        writes_.pop_front();
    }
}

void group_driver::send(std::vector<message>& messages) {
    if (!messages.empty()) {
        group_.context().links.send(group_.id(), group_.core().log().members().cluster_id, messages);
    }
}

// --- Bootstrapping.

void group_driver::found(std::shared_ptr<bootstrap_request> request) {
    ++bootstraps_;
    ++group_.claims; // the bootstrap goes on even if its caller is cancelled
    work_.spawn(run_bootstrap(std::move(request)));
}

net::task<> group_driver::run_bootstrap(std::shared_ptr<bootstrap_request> request) {
    const scope_exit guard([this] {
        --bootstraps_;
        --group_.claims;
    });
    try {
        co_await store_.found();
    } catch (const std::system_error& e) {
        // The caller is another task. It would take this cancellation for its own, and stop the node.
        request->failure =
            net::is_canceled(e.code())
                ? std::make_exception_ptr(std::system_error(
                      errc::unavailable, "bootstrapping group " + group_.name() + ": it was interrupted"))
                : std::current_exception();
    }
    request->is_done = true;
    group_.wake();
}

} // namespace phoenix::replication::raft
