// The votes and entries of all Raft groups of a node, on disk.
//
//   shared_log log(loop, folder, options, node, co_await read_directory(folder), progressed);
//   children.spawn(log.run());
//   consensus member(self, log.take(group), ...);
//   log.track(group, member);
//   const std::uint64_t record = log.append(group, out);      // durable once log.durable() >= record
//
// All groups append to one write-ahead log, so one sync serves all of them. Checkpoints keep this log short. A
// checkpoint moves each group's committed entries to a segment (a file of that group), and appends the group's vote and
// remaining entries again. The checkpoint then releases all earlier records, so an idle group never pins the records of
// a busy one. A segment is removed once a snapshot covers it.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/options.hpp>

#include "raft/consensus/consensus.hpp"
#include "raft/log/log_directory.hpp"
#include "storage/journal.hpp"

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication::raft {

class shared_log {
public:
    /// `progressed` is called when durable() or has_failed() may have changed.
    shared_log(net::loop& owner, std::string folder, const log_options& options, node_id node,
               directory_content before, std::function<void()> progressed);

    /// Writes records and checkpoints until the task is cancelled.
    [[nodiscard]] net::task<> run();

    /// Waits until the records of discarded groups (mark_discarded()) are gone, and then like flush(). Call this before
    /// any group appends a record.
    [[nodiscard]] net::task<> until_ready();

    /// Returns the data that a group had before the restart. The data of a group that is never taken stays on disk.
    [[nodiscard]] saved_state take(std::uint64_t group);

    /// True if the log has entries of a group, even of one that was never taken.
    [[nodiscard]] bool has_entries(std::uint64_t group) const noexcept;

    /// Returns the members of each group that has data, but was not passed to track().
    [[nodiscard]] std::vector<configuration> untracked_configurations() const;

    /// Makes checkpoints include this member's vote and log. The member must live until run() has ended.
    void track(std::uint64_t group, const consensus& member);

    /// Appends the vote and entries in `work` as one record, starts to make it durable, and returns its number.
    /// See log_record for the last two arguments.
    std::uint64_t append(std::uint64_t group, const output& work, log_index committed = {},
                         bool is_commit_exact = false);

    /// Appends a checkpoint record for one group. Call it after the group was bootstrapped, or has installed a
    /// snapshot.
    void append_checkpoint(std::uint64_t group);

    /// The number of the last durable record.
    [[nodiscard]] std::uint64_t durable() const noexcept { return journal_.durable(); }

    /// See journal::unsynced_age().
    [[nodiscard]] net::nanoseconds unsynced_age() const noexcept { return journal_.unsynced_age(); }

    /// See journal::is_full().
    [[nodiscard]] bool is_disk_full() const noexcept { return journal_.is_full(); }

    /// True after a failed write or sync, and once the directory is gone. Records that were not yet durable are lost.
    [[nodiscard]] bool has_failed() const noexcept { return journal_.interruptions() > 0; }

    /// Waits until all records are durable, including those of the previous process, which may exist only in the page
    /// cache. Throws errc::not_durable.
    [[nodiscard]] net::task<> flush() { return journal_.until_durable(journal_.last()); }

    /// Like flush(), but also records the length of the log, so that the loss of its last records is noticed.
    [[nodiscard]] net::task<> finish() { return journal_.finish(); }

private:
    struct group_log {
        /// Null until track() is called.
        const consensus* member = nullptr;
        /// The data that was read from the disk at startup; empty after track().
        std::optional<entry_log> recovered;
        vote_record recovered_vote;
        /// log_record::is_commit_exact of the group's last record. Checkpoints repeat it.
        bool is_commit_exact = false;
        /// The last index of each segment, in ascending order.
        std::deque<log_index> segments;

        [[nodiscard]] const entry_log& log() const noexcept {
            return member != nullptr ? member->log() : *recovered;
        }

        /// The last entry that is in the snapshot or in a segment.
        [[nodiscard]] log_index filed() const noexcept;
    };

    [[nodiscard]] static net::task<> run_both(net::scope& children, shared_log* self);
    [[nodiscard]] net::task<> checkpoint();
    /// Moves the committed entries of a group to a new segment, unless there are so few that appending them to the log
    /// again is cheaper.
    [[nodiscard]] net::task<> write_segment(std::uint64_t group, group_log* of);
    [[nodiscard]] net::task<> remove_covered_segments(std::uint64_t group, group_log* of);
    [[nodiscard]] net::task<> remove_discard_marks();
    std::uint64_t append_record(std::span<const std::byte> payload);

    net::loop& loop_;
    const std::string folder_;
    const log_options options_;
    std::map<std::uint64_t, group_log> groups_;
    std::uint64_t bytes_since_checkpoint_;
    journal journal_;
    /// Set once there is a record. Until then, no disk space is allocated for the journal.
    net::event is_used_;
    net::event checkpoint_due_;
    /// The marks of discarded groups. They are removed after the first checkpoint; `is_purged_` is set then.
    std::vector<group_file> discard_marks_;
    net::event is_purged_;
};

} // namespace phoenix::replication::raft
