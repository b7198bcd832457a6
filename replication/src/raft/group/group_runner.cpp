#include "raft/group/group_runner.hpp"

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/error.hpp>

#include "raft/group/wire.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <system_error>

namespace phoenix::replication::raft {

namespace {

/// Changes the key of a group in a sorted set. The key `absent` means that the group is not in the set.
template <class Key>
void move_in(std::set<std::pair<Key, std::uint64_t>>& set, std::uint64_t group, Key& key, Key wanted,
             Key absent) {
    if (key != wanted) {
        set.erase({key, group});
        key = wanted;
        if (key != absent) {
            set.emplace(key, group);
        }
    }
}

/// Reports an error in a peer's message. `to` is null if the message is not for a group of this member.
[[noreturn]] void blame_sender(node_id node, const std::string& sent, const group_driver* to,
                               const std::system_error& error) {
    throw_error(errc::protocol_violation,
                fmt::format("reading {} from node {}{}: {}", sent, node,
                            to != nullptr ? " for group " + to->group().name() : "", error.what()));
}

} // namespace

group_runner::group_runner(service_context& context, const group_map& groups,
                           std::optional<directory_content> content)
    : context_(context), opened_(groups) {
    if (!content) {
        return;
    }
    if (context.options.bootstrap_expect != 0) {
        promises_ = content->promises;
    }
    for (const group_file& each : content->files) {
        if (each.what == group_file::kind::incoming) {
            incoming_[each.group] = each.index;
        }
    }
    log_.emplace(context.loop, context.options.directory, context.options.log, context.self.node,
                 std::move(*content), [this] { log_progressed(); });
}

// --- Starting and stopping.

net::task<std::string> group_runner::run() {
    co_await net::shielded(net::with_scope(&group_runner::serve, this), stop_requested_);
    co_return doubt_;
}

net::task<> group_runner::serve(net::scope& children, group_runner* self) {
    const scope_exit guard([self] { self->stop_groups(self->stop_reason()); });
    if (self->log_) {
        children.spawn(self->log_->run());
        // The previous process's last records may exist only in the page cache, so flush them before relying on them.
        const auto first = co_await net::when_any(self->log_->until_ready(), self->stop_requested_.wait());
        if (first.index() == 1 && !self->log_->has_failed()) {
            co_return;
        }
    }
    if (!self->log_ || !self->log_->has_failed()) {
        self->start_groups(children);
        co_await self->stop_requested_.wait();
    }
    if (self->log_ && self->log_->has_failed()) {
        throw_error(errc::not_durable, "taking part in Raft groups: " + self->disk_failure());
    }
    co_await self->release_locks();
    co_await self->hand_over();
    for (auto& [id, each] : self->slots_) {
        if (self->is_running_) {
            each.driver->record_stop();
        }
    }
    self->stop_groups(self->stop_reason());
    co_await self->finish_log();
}

void group_runner::start_groups(net::scope& children) {
    is_running_ = true;
    if (log_ && context_.was_contradicted) {
        children.spawn(watch_contradicted_files());
    }
    tasks_ = &children;
    start_new_groups();
    context_.links.announce({.disk = context_.self.disk,
                             .entry_kind_max = static_cast<std::uint8_t>(entry_kind_max),
                             .has_directory = log_.has_value()});
}

void group_runner::start_new_groups() {
    for (const auto& [id, each] : opened_) {
        if (groups_.try_emplace(id, each.get()).second) {
            each->promised = promises_[id];
            slot& own = slots_[id];
            own.driver.emplace(*each, log_ ? &*log_ : nullptr, *tasks_, incoming_[id], [this, &own] {
                if (schedule(own)) {
                    context_.request_tick();
                }
            });
        }
    }
}

net::task<> group_runner::watch_contradicted_files() {
    while (context_.was_contradicted) {
        co_await net::sleep_for(std::chrono::seconds(5));
        try {
            const bool has_files = co_await has_contradicted_files(context_.options.directory);
            context_.was_contradicted = has_files;
        } catch (const std::system_error& e) {
            rethrow_if_canceled(e);
        }
    }
}

void group_runner::stop_groups(const std::string& why) {
    if (std::exchange(is_running_, false)) {
        for (const auto& [id, each] : groups_) {
            each->stop(why);
        }
        context_.links.announce({});
    }
}

bool group_runner::is_restarting() const {
    return !doubt_.empty() ||
           std::ranges::any_of(groups_, [](const auto& each) { return each.second->is_discarded(); });
}

std::string group_runner::stop_reason() const {
    return !doubt_.empty()   ? doubt_
           : is_restarting() ? "this node restarts its groups"
                             : "this node is stopping";
}

std::string group_runner::disk_failure() const {
    return "the disk with " + context_.options.directory + " has failed";
}

void group_runner::log_progressed() {
    // All groups stop at once. The journal has dropped records, but its durable number will move past them, which would
    // release votes and acknowledgements that are on no disk.
    if (log_->has_failed()) {
        stop_groups(disk_failure());
        stop_requested_.set();
    }
    context_.request_tick();
}

net::task<> group_runner::release_locks() {
    if (is_restarting()) {
        co_return; // the groups start again, and their locks last
    }
    net::monotonic_time deadline = context_.loop.now();
    for (const auto& [id, each] : groups_) {
        each->announce_stop();
        deadline = std::max(deadline, net::later(context_.loop.now(), 2 * each->election_timeout()));
    }
    const auto has_locks = [](const auto& each) {
        return each.second->observer != nullptr && each.second->observer->delays_stop();
    };
    while (is_running_ && std::ranges::any_of(groups_, has_locks) && context_.loop.now() < deadline) {
        co_await net::sleep_for(std::chrono::milliseconds(1));
    }
}

net::task<> group_runner::hand_over() {
    const raft_options& options = context_.options.group;
    const auto leads_others = [](const auto& each) {
        const leadership* const leading = each.second->core().leading();
        return leading != nullptr && !leading->peers().empty();
    };
    net::monotonic_time deadline = context_.loop.now();
    for (const auto& [id, each] : groups_) {
        deadline = std::max(deadline, net::later(context_.loop.now(), 2 * each->election_timeout()));
    }
    do {
        for (const auto& [id, each] : groups_) {
            each->prepare_stop();
        }
        const bool has_to_wait = std::ranges::any_of(groups_, leads_others);
        const net::nanoseconds pause =
            has_to_wait ? options.heartbeat_interval() / 8 : std::chrono::milliseconds(1);
        co_await net::sleep_for(pause);
    } while (is_running_ && std::ranges::any_of(groups_, leads_others) && context_.loop.now() < deadline);
}

net::task<> group_runner::finish_log() {
    constexpr net::nanoseconds finish_max = std::chrono::seconds(2);
    try {
        if (log_ && !log_->has_failed()) {
            co_await net::with_deadline(log_->finish(), finish_max);
        }
    } catch (const std::system_error& e) {
        // The disk's errors are ignored, since everything that was acknowledged is durable on a majority.
        rethrow_if_canceled(e);
    }
}

bool group_runner::renew(const std::string& why) {
    std::vector<configuration> all = log_ ? log_->untracked_configurations() : std::vector<configuration>();
    for (const auto& [id, each] : groups_) {
        all.push_back(each->core().log().members());
    }
    // Only a leader can admit the new member. If the others cannot elect one without this member's vote, dropping its
    // data would end the group.
    const auto is_replaceable = [&](const configuration& members) {
        return !members.is_voter(context_.self) ||
               members.has_quorum([&](const member_id& id) { return id != context_.self; });
    };
    if (!std::ranges::all_of(all, is_replaceable)) {
        return false;
    }
    doubt_ = why;
    stop_requested_.set();
    return true;
}

// --- Messages.

group_driver* group_runner::find(std::uint64_t group, std::uint64_t to_disk) noexcept {
    const auto found = slots_.find(group);
    // A message for this node's former disk is for another member. Answering it would let an empty log vote in place of
    // the one that was lost.
    return found != slots_.end() && to_disk == context_.self.disk ? &*found->second.driver : nullptr;
}

void group_runner::reset_peer(node_id node) {
    doubters_.erase(node);
    for (auto& [id, each] : slots_) {
        each.driver->reset_peer(node);
    }
}

void group_runner::receive(node_id node, const codec::raft_hello& greeting) {
    // The peer ignored all messages until it sent its greeting, so these messages count as lost.
    reset_peer(node);
    if (greeting.doubted == 0) {
        for (auto& [id, each] : slots_) {
            each.driver->repeat_doubts(node);
        }
    } else if (greeting.doubted == context_.self.disk) {
        doubters_.insert(node);
    }
}

void group_runner::receive(node_id node, const codec::raft_survey& received) {
    group_driver* const driver = find(received.group, context_.self.disk);
    if (!received.is_answer && received.number != 0) {
        codec::raft_survey answer{.group = received.group,
                                  .number = received.number,
                                  .disk = context_.self.disk,
                                  .initial_members = context_.options.bootstrap_expect,
                                  .is_answer = true,
                                  .has_group = log_ && log_->has_entries(received.group),
                                  .has_damaged_files = context_.has_damaged_files};
        if (driver != nullptr) {
            driver->describe(answer);
        } else if (const auto promise = promises_.find(received.group); promise != promises_.end()) {
            answer.promised = promise->second.cluster_id;
        }
        context_.links.send(node, codec::encode(answer));
    } else if (driver != nullptr) {
        driver->receive(node, received);
    }
}

void group_runner::receive(node_id node, const codec::raft_steps& all) {
    const codec::raft_hello* const greeting = context_.links.greeting_of(node);
    step_reader reader(all);
    for (const codec::raft_step& each : all.steps) {
        group_driver* const to = find(each.group, each.to_disk);
        try {
            const message next = reader.next(node, context_.self.node);
            // Steps of the node's previous member can follow the greeting of the new one.
            if (to != nullptr && (greeting == nullptr || greeting->disk == each.from_disk)) {
                // No tick is requested yet, since it would run ahead of the callers that the message wakes.
                schedule(slots_.at(each.group));
                to->receive(next, each.cluster_id);
            }
        } catch (const std::system_error& e) {
            blame_sender(node, fmt::format("a Raft step of kind {}", static_cast<unsigned>(each.kind)), to,
                         e);
        }
    }
}

void group_runner::receive(node_id node, codec::raft_snapshot part) {
    if (group_driver* const to = find(part.group, part.to_disk)) {
        try {
            to->receive(node, std::move(part));
        } catch (const std::system_error& e) {
            blame_sender(node, "a Raft snapshot", to, e);
        }
    } else if (part.to_disk == context_.self.disk) {
        // The group is not open yet. Without an answer, the leader would wait for this transfer as long as the link
        // lasts.
        context_.links.send(
            node, codec::encode(codec::raft_snapshot_ack{.group = part.group,
                                                         .to_disk = part.from_disk,
                                                         .session = part.session,
                                                         .offset = codec::raft_snapshot_ack::needs_nothing}));
    }
}

void group_runner::receive(node_id node, const codec::raft_snapshot_ack& ack) {
    if (group_driver* const to = find(ack.group, ack.to_disk)) {
        to->receive(node, ack);
    }
}

// --- Work.

bool group_runner::schedule(slot& which) {
    if (which.is_scheduled) {
        return false;
    }
    scheduled_.push_back(&which);
    which.is_scheduled = true;
    return true;
}

void group_runner::tick(net::monotonic_time now) {
    if (groups_.size() < opened_.size() && !is_stopping()) {
        start_new_groups();
    }
    for (auto next = timers_.begin(); next != timers_.end() && next->first <= now; ++next) {
        schedule(slots_.at(next->second));
    }
    for (auto next = writers_.begin(); next != writers_.end() && next->first <= log_->durable(); ++next) {
        schedule(slots_.at(next->second));
    }
    // If a group throws, those behind it stay scheduled, and it takes the last place. So it cannot keep them from
    // running.
    std::ptrdiff_t taken = 0;
    const scope_exit at_end([&] { scheduled_.erase(scheduled_.begin(), scheduled_.begin() + taken); });
    // A group's write can make the shared log fail, which stops all groups. So check before each group.
    for (const std::ptrdiff_t count = std::ssize(scheduled_); taken < count && is_running_;) {
        slot& next = *scheduled_.begin()[taken++];
        try {
            run_group(next);
        } catch (...) {
            schedule(next);
            throw;
        }
    }
}

void group_runner::run_group(slot& own) {
    hosted_group& hosted = own.driver->group();
    const std::uint64_t group = hosted.id();
    own.is_scheduled = false;
    const net::monotonic_time due = own.driver->run();
    // Each message of the leader postpones a follower's timeout. The timer follows only once it is less than half as
    // far away, since an early run does no harm.
    const net::monotonic_time now = context_.loop.now();
    if (due < own.due || own.due <= now || own.due - now < due - own.due) {
        move_in(timers_, group, own.due, due, net::no_deadline);
    }
    move_in(writers_, group, own.awaited_record, own.driver->awaited_record(), std::uint64_t{0});
    if (!hosted.audit().is_trusted() && doubt_.empty()) {
        // Until this node rejoins as a new member, clients must not read a state that is known to be wrong.
        hosted.stop_applying(hosted.audit().reason());
        renew(hosted.audit().reason());
    }
    // A claim of lost entries counts only if it comes from the leader, and this member's log does not refute it.
    if (const node_id leader = hosted.core().leader().node;
        doubters_.contains(leader) && !hosted.core().matches_leader() && doubt_.empty()) {
        renew(fmt::format("node {} has found that this node lacks entries which it had reported as durable",
                          leader));
    }
    if (hosted.is_discarded() && log_) {
        stop_requested_.set();
    }
}

} // namespace phoenix::replication::raft
