// The part of hosted_group that suspends callers until their requests complete.
#include <phoenix/net/event_timer.hpp>
#include <phoenix/replication/core/error.hpp>
#include <phoenix/replication/core/scope_exit.hpp>
#include <phoenix/replication/raft/group/detail/entry_checks.hpp>
#include <phoenix/replication/raft/group/detail/hosted_group.hpp>
#include <phoenix/replication/raft/group/group.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication::raft {

net::task<outcome> hosted_group::run(entry_kind kind, std::vector<std::byte> data, net::nanoseconds timeout) {
    waiting_operation own(kind, std::move(data), context_.loop.now());
    const std::string defect =
        kind == command_entry ? find_defect(state_.machine(), own.data) : std::string();
    if (own.data.size() > command_bytes_max) {
        own.result = own.abandoned("expected a command of at most " + std::to_string(command_bytes_max) +
                                   " bytes, found " + std::to_string(own.data.size()));
    } else if (!defect.empty()) {
        own.result = own.abandoned(defect);
    } else if (!failure_.empty()) {
        own.result = own.abandoned(failure_);
    } else {
        proposals_.add(own);
        const scope_exit guard([this, &own] {
            proposals_.remove(own);
            wake();
        });
        wake();
        net::event_timer timer(context_.loop, own.done);
        timer.set(net::later(own.began, timeout));
        co_await own.done.wait();
        if (!own.result) {
            own.result = own.abandoned("timed out: " + diagnose());
        }
    }
    const outcome_kind ended = own.result->kind;
    ++(ended == outcome_kind::committed  ? counters.committed
       : ended == outcome_kind::rejected ? counters.rejected
                                         : counters.unknown);
    co_return std::move(*own.result);
}

net::task<> hosted_group::catch_up(net::nanoseconds timeout, std::string action) {
    ++counters.reads;
    const read_queue::handle own = reads_.add(context_.loop.now());
    const scope_exit guard([this, own] { reads_.remove(own); });
    const net::monotonic_time deadline = net::later(own->began, timeout);
    net::event_timer timer(context_.loop, own->done);
    timer.set(deadline);
    own->failure = failure_;
    wake();
    // A snapshot can begin to replace the state after `done` was set, so the condition is checked again.
    while (own->failure.empty() && (own->index == log_index() || own->index > applied())) {
        if (context_.loop.now() >= deadline) {
            own->failure = "timed out: " + diagnose();
            break;
        }
        own->done.reset();
        co_await own->done.wait();
    }
    if (!own->failure.empty()) {
        ++counters.failed_reads;
        throw_unavailable(action, own->failure);
    }
}

net::task<> hosted_group::until_applied(log_index index) {
    while (!is_running() || applied() < index) {
        if (!failure_.empty()) {
            throw_unavailable("waiting for entry " + std::to_string(index.value) + " of", failure_);
        }
        if (is_running() && was_member_ && !core_->leader() && !core_->log().members().has(core_->self())) {
            throw_unavailable("waiting for entry " + std::to_string(index.value) + " of", diagnose());
        }
        changed_.reset();
        co_await changed_.wait();
    }
}

net::task<> hosted_group::wait_while(obstacle reason, std::string action, net::nanoseconds timeout) {
    const net::monotonic_time deadline = net::later(context_.loop.now(), timeout);
    net::event_timer timer(context_.loop, changed_);
    for (;;) {
        const std::string why = !failure_.empty() ? failure_ : is_running() ? reason() : diagnose();
        if (why.empty()) {
            co_return;
        }
        if (!failure_.empty() || context_.loop.now() >= deadline) {
            throw_unavailable(action, why);
        }
        timer.set(std::min(deadline, net::later(context_.loop.now(), options_.heartbeat_interval / 4)));
        changed_.reset();
        co_await changed_.wait();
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
        return "the group was not founded yet, or this node was not added to it" +
               (bootstrap_obstacle.empty() ? std::string() : ": " + bootstrap_obstacle);
    }
    if (!members.has(core_->self())) {
        return "this node is not a member of the group";
    }
    if (core_->contradicted()) {
        return describe_contradiction();
    }
    if (is_restoring_) {
        return "this node is restoring a snapshot";
    }
    if (core_->leader() && core_->leading() == nullptr) {
        return "the leader, node " + std::to_string(core_->leader().node) + ", or a disk is too slow";
    }
    std::string missing;
    for (const member& each : members.all()) {
        // Learners get no messages from other followers, so they check their links instead.
        const bool answers = members.is_voter(core_->self()) ? hears(each.id) : context_.links.reaches(each.id);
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
}

void hosted_group::throw_unavailable(const std::string& action, const std::string& why) const {
    throw_error(errc::unavailable, action + " group " + name_ + ": " + why);
}

} // namespace phoenix::replication::raft
