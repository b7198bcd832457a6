#include "raft/log/shared_log.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/with_scope.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "base/failure.hpp"
#include "raft/log/log_record.hpp"
#include "raft/log/record_file.hpp"
#include "raft/raft_component.hpp"
#include "storage/file_io.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

namespace phoenix::replication::raft {

shared_log::shared_log(net::loop& owner, std::string folder, const log_options& options, node_id node,
                       directory_content before, std::function<void()> progressed)
    : loop_(owner), folder_(std::move(folder)), options_(options),
      bytes_since_checkpoint_(before.journal_bytes),
      journal_(owner, folder_, options.journal, {0, node, 0}, std::move(before.journal),
               std::move(progressed)) {
    for (auto& [group, saved] : before.groups) {
        groups_[group].recovered.emplace(std::move(saved.snapshot), std::move(saved.entries),
                                         saved.committed);
        groups_[group].recovered_vote = saved.vote;
        groups_[group].is_commit_exact = saved.is_commit_exact;
    }
    for (const group_file& each : before.files) {
        if (each.what == group_file::kind::segment) {
            groups_.at(each.group).segments.push_back(each.index);
        } else if (each.what == group_file::kind::discarded) {
            discard_marks_.push_back(each);
        }
    }
    if (discard_marks_.empty()) {
        is_purged_.set();
    } else {
        checkpoint_due_.set();
        is_used_.set();
    }
    if (journal_.last() > 0) {
        is_used_.set();
    }
}

net::task<> shared_log::until_ready() {
    co_await is_purged_.wait();
    co_await flush();
}

saved_state shared_log::take(std::uint64_t group) {
    saved_state found;
    const auto index = groups_.find(group);
    if (index != groups_.end()) {
        const entry_log& log = *index->second.recovered;
        found.vote = index->second.recovered_vote;
        found.snapshot = log.snapshot();
        found.committed = log.ever_committed();
        found.is_commit_exact = index->second.is_commit_exact;
        found.entries = log.copy({log.base().next(), log.last()});
    }
    return found;
}

bool shared_log::has_entries(std::uint64_t group) const noexcept {
    const auto found = groups_.find(group);
    return found != groups_.end() && found->second.log().last() != log_index();
}

std::vector<configuration> shared_log::untracked_configurations() const {
    std::vector<configuration> all;
    for (const auto& [group, each] : groups_) {
        if (each.recovered) {
            all.push_back(each.recovered->members());
        }
    }
    return all;
}

void shared_log::track(std::uint64_t group, const consensus& member) {
    groups_[group].member = &member;
    groups_[group].recovered.reset();
}

log_index shared_log::group_log::filed() const noexcept {
    return std::max(log().snapshot().index, segments.empty() ? log_index() : segments.back());
}

// --- Appending.

std::uint64_t shared_log::append_record(std::span<const std::byte> payload) {
    is_used_.set();
    const std::uint64_t number = journal_.append(log_record_kind, payload);
    journal_.commit();
    return number;
}

std::uint64_t shared_log::append(std::uint64_t group, const output& work, log_index committed,
                                 bool is_commit_exact) {
    group_log& of = groups_.at(group);
    const log_record head{
        .group = group, .vote = work.vote, .committed = committed, .is_commit_exact = is_commit_exact};
    const std::vector<std::byte> payload = head.encode(of.log(), work.unwritten);
    of.is_commit_exact = is_commit_exact;
    bytes_since_checkpoint_ += record_bytes(payload.size());
    if (bytes_since_checkpoint_ >= options_.checkpoint_after_bytes) {
        checkpoint_due_.set();
    }
    return append_record(payload);
}

void shared_log::append_checkpoint(std::uint64_t group) {
    const group_log& of = groups_.at(group);
    const vote_record& vote = of.member != nullptr ? of.member->vote() : of.recovered_vote;
    const entry_log& log = of.log();
    const log_record head{.group = group,
                          .vote = vote,
                          .snapshot = log.snapshot(),
                          .committed = log.ever_committed(),
                          .is_commit_exact = of.is_commit_exact};
    append_record(head.encode(log, {of.filed().next(), log.last()}));
}

// --- Checkpoints.

net::task<> shared_log::run() {
    co_await is_used_.wait();
    co_await net::with_scope(&shared_log::run_both, this);
}

net::task<> shared_log::run_both(net::scope& children, shared_log* self) {
    children.spawn(self->journal_.run());
    for (bool has_failed = false;;) {
        co_await self->checkpoint_due_.wait();
        const std::string failure = co_await failure_of(self->checkpoint());
        if (!std::exchange(has_failed, !failure.empty()) && has_failed) {
            self->loop_.log(net::log_level::error, raft_component, "raft_checkpoint_failed",
                            "the log of the Raft groups cannot be shortened: " + failure,
                            {{"reason", failure}});
        }
        if (has_failed) {
            co_await net::sleep_for(std::chrono::seconds(1));
        }
    }
}

net::task<> shared_log::checkpoint() {
    for (auto& [group, each] : groups_) {
        co_await remove_covered_segments(group, &each);
    }
    for (auto& [group, each] : groups_) {
        co_await write_segment(group, &each);
    }
    // These records free disk space, so they may use the last free segment of the journal.
    journal_.use_reserve(true);
    const scope_exit guard([this] { journal_.use_reserve(false); });
    // Nothing is awaited until all groups have their record, so the records from `first` on are complete by themselves.
    // They are durable before the checkpoint file names them, and that file is durable before the earlier records are
    // released. So a crash at any point leaves one complete log.
    const std::uint64_t first = journal_.last() + 1;
    for (const auto& [group, each] : groups_) {
        append_checkpoint(group);
    }
    bytes_since_checkpoint_ = 0;
    co_await flush();
    PHOENIX_ASSERT(first <= durable() + 1, "a checkpoint replaces earlier records only once it is durable",
                   first, durable());
    co_await write_checkpoint_file(folder_, first);
    journal_.note_start_file();
    // A restart no longer reads the records of discarded groups, so the marks that void them can go.
    if (!is_purged_.is_set()) {
        co_await remove_discard_marks();
    }
    if (bytes_since_checkpoint_ < options_.checkpoint_after_bytes) {
        checkpoint_due_.reset();
    }
    journal_.forget_before(first);
}

net::task<> shared_log::remove_discard_marks() {
    while (!discard_marks_.empty()) {
        co_await net::remove_file(discard_marks_.back().path_in(folder_));
        discard_marks_.pop_back();
    }
    // If a mark returned after a loss of power, it would void the group's new data.
    co_await net::sync_directory(folder_);
    is_purged_.set();
}

net::task<> shared_log::remove_covered_segments(std::uint64_t group, group_log* of) {
    while (!of->segments.empty() && of->segments.front() <= of->log().snapshot().index) {
        const group_file covered{group_file::kind::segment, group, of->segments.front()};
        of->segments.pop_front();
        co_await net::remove_file(covered.path_in(folder_));
    }
}

net::task<> shared_log::write_segment(std::uint64_t group, group_log* of) {
    constexpr std::size_t record_bytes_wanted = 256UL * 1024;
    log_record head{
        .group = group, .previous = of->filed(), .previous_term = *of->log().term_at(of->filed())};
    // A segment is never rewritten, so it takes only applied entries, which no leader can replace. They are copied,
    // since a snapshot may remove them from the log during the write. The copies share their data.
    std::vector<entry> entries;
    std::uint64_t bytes = 0;
    for (log_index at = head.previous.next(); at <= of->log().applied(); at = at.next()) {
        bytes += entries.emplace_back(of->log().at(at)).cost();
    }
    // Together, the entries that stay behind are far too few to make the next checkpoint due.
    if (bytes <= options_.checkpoint_after_bytes / 8 / groups_.size()) {
        co_return;
    }
    const group_file made{group_file::kind::segment, group, log_index(head.previous.value + entries.size())};
    record_writer file =
        co_await record_writer::create(fmt::format("{}/entries{}", folder_, unfinished_ending));
    auto next = entries.begin();
    for (std::uint64_t number = 0; next != entries.end(); ++number) {
        crdt::byte_writer payload = head.begin();
        for (; next != entries.end() && payload.size() < record_bytes_wanted; ++next) {
            write_entry(payload, *next);
            head.previous = head.previous.next();
            head.previous_term = next->term;
        }
        const std::vector<std::byte> record = make_record(log_record_kind, number, payload.bytes());
        co_await file.add(record);
    }
    co_await file.commit(made.path_in(folder_));
    of->segments.push_back(made.index);
}

} // namespace phoenix::replication::raft
