// The log of a group: all entries since its last snapshot, in memory.
//
//   entry_log log(snapshot_point, entries);
//   const log_index added = log.append({term, time, kind, data});
//   const index_range fresh = log.take_unwritten(write);      // write these to the disk, then
//   log.note_durable(write);
//
// Each entry passes through four stages: it is appended, handed out to be written, durable, and handed out to be
// applied. An entry is applied only when it is both committed and durable on this member, so after a restart the state
// is never ahead of the log.
#pragma once

#include <phoenix/replication/detail/raft/entry.hpp>
#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/raft/state_machine.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

namespace phoenix::replication::raft {

/// The first entry of a term.
struct term_start {
    log_index index;
    raft::term term;
};

/// The position in the log up to which a snapshot covers the state. Index 0 is the empty state of a new group.
struct snapshot_point {
    log_index index;
    /// The term of the entry at `index`.
    raft::term term;
    /// entry::time of the entry at `index`.
    std::chrono::microseconds time{0};
    /// The members at `index`.
    configuration members;
    /// The latest terms up to `index`, oldest first. They show a receiver whether the snapshot continues its own log.
    std::vector<term_start> terms = {};

    static constexpr std::size_t terms_max = 256;
};

/// The entries from `first` to `last`. Empty if `last` is before `first`.
struct index_range {
    log_index first{1};
    log_index last;

    [[nodiscard]] bool empty() const noexcept { return last < first; }
};

class entry_log {
public:
    /// `entries` follow the snapshot without a gap, and are durable. An earlier process knew that those up to
    /// `once_committed` were committed.
    entry_log(snapshot_point snapshot, std::vector<entry> entries, log_index once_committed = {});

    /// The index before the first entry in memory. Its entry is gone, but its term is known.
    [[nodiscard]] log_index base() const noexcept { return base_; }

    [[nodiscard]] log_index last() const noexcept { return last_; }

    [[nodiscard]] term last_term() const noexcept {
        return entries_.empty() ? base_term_ : entries_.back().value.term;
    }

    [[nodiscard]] std::chrono::microseconds last_time() const noexcept {
        return entries_.empty() ? snapshot_.time : entries_.back().value.time;
    }

    /// Precondition: `base() < index <= last()`.
    [[nodiscard]] const entry& at(log_index index) const noexcept {
        PHOENIX_ASSERT(base_ < index && index <= last(), "the entry is in memory", base_.value, index.value,
                       last().value);
        return stored_at(index).value;
    }

    /// Returns copies of entries that are in memory.
    [[nodiscard]] std::vector<entry> copy(const index_range& range) const;

    /// Returns the sum of entry::cost() for entries that are in memory.
    [[nodiscard]] std::size_t cost(const index_range& range) const noexcept {
        return range.empty() ? 0 : cost_until(range.last) - cost_until(range.first.previous());
    }

    /// Returns the shortest prefix of a range that costs at least `bytes`, or the whole range if no prefix does.
    [[nodiscard]] index_range prefix(index_range range, std::size_t bytes) const noexcept;

    /// Returns the term of the entry at `index`; nullopt if the log does not know it.
    [[nodiscard]] std::optional<term> term_at(log_index index) const noexcept;

    /// Returns the time of the entry at `index`; nullopt if the log does not know it.
    [[nodiscard]] std::optional<std::chrono::microseconds> time_at(log_index index) const noexcept;

    /// Returns a digest of an entry's index and time; 0 if the log does not know the time. Index and term alone do not
    /// identify an entry if a voter's disk was rolled back, since a term can then have a second leader.
    [[nodiscard]] std::uint16_t fingerprint(log_index index) const noexcept;

    /// True if a log with an entry of `its_term` at `index` cannot contain this log's entries up to `certain`.
    /// Precondition: `base() <= certain <= last()`.
    [[nodiscard]] bool rules_out(log_index index, term its_term, log_index certain) const noexcept;

    /// Returns the last index at or before `from` whose term is at most `limit`. The result may be before base().
    [[nodiscard]] log_index last_within(log_index from, term limit) const noexcept;

    /// Returns true if a log that ends with the given entry is at least as up to date as this one. If an entry of this
    /// log may be committed, the other log then contains it, too.
    [[nodiscard]] bool is_covered_by(log_index its_last, term its_last_term) const noexcept {
        return its_last_term != last_term() ? its_last_term > last_term() : its_last >= last();
    }

    log_index append(entry added);

    /// Removes all entries from `from` on. Precondition: none of them is committed.
    void truncate(log_index from);

    // --- Stages.

    [[nodiscard]] log_index durable() const noexcept { return durable_; }

    [[nodiscard]] log_index committed() const noexcept { return committed_; }

    /// Like committed(), but includes the commits that earlier processes have recorded.
    [[nodiscard]] log_index ever_committed() const noexcept { return std::max(committed_, once_committed_); }

    /// The last entry that take_applicable() has returned, or that was part of an installed snapshot.
    [[nodiscard]] log_index applied() const noexcept { return applied_; }

    /// Total entry::cost() of the entries that are not committed.
    [[nodiscard]] std::size_t uncommitted_bytes() const noexcept { return uncommitted_bytes_; }

    [[nodiscard]] bool has_unwritten() const noexcept { return written_ < last(); }

    /// Returns the entries that were appended since the last call. `write` must be higher than in all earlier calls.
    /// The range may overlap entries that were returned earlier; it then replaces all entries from its first index on.
    [[nodiscard]] index_range take_unwritten(std::uint64_t write);

    /// Records that the entries of this write, and of all earlier ones, are durable.
    void note_durable(std::uint64_t write) noexcept;

    /// Commits the entries up to `index`, which is at most last(). The commit index never moves back.
    void commit(log_index index);

    /// Returns the next entries to apply: about `bytes_max` bytes, but at least one entry if any is ready.
    [[nodiscard]] index_range take_applicable(std::size_t bytes_max) noexcept;

    // --- Snapshots.

    [[nodiscard]] const snapshot_point& snapshot() const noexcept { return snapshot_; }

    /// Returns the `snapshot_point` for a snapshot of the entries up to `index`. Precondition:
    /// `snapshot().index < index <= applied()`.
    [[nodiscard]] snapshot_point point_at(log_index index) const;

    /// Records that a snapshot at `point` was saved here, and removes entries up to `min(point.index, keep_after)`.
    void compact(snapshot_point point, log_index keep_after);

    /// Continues from another member's snapshot. Later entries are kept if the log contains the snapshot's last entry,
    /// and are removed otherwise.
    void install(snapshot_point point);

    // --- Members.

    /// The latest configuration in the log, committed or not.
    [[nodiscard]] const configuration& members() const noexcept { return configurations_.back().members; }

    /// The index of the latest configuration.
    [[nodiscard]] log_index members_since() const noexcept { return configurations_.back().index; }

    /// True if the group was recovered (consensus::recover()) after the snapshot. The entries before the recovery
    /// belong to another group, and must not be sent to new members.
    [[nodiscard]] bool spans_recovery() const noexcept;

    /// Returns the members at `index`. Precondition: `index >= snapshot().index`.
    [[nodiscard]] const configuration& members_at(log_index index) const noexcept;

private:
    struct stored_entry {
        entry value;
        /// The cost of this entry and of all earlier ones, so that one subtraction gives the cost of a range.
        std::uint64_t cost_until;
    };

    struct placed_configuration {
        log_index index;
        configuration members;
    };

    struct pending_write {
        std::uint64_t number;
        /// The last entry of this write that is still in the log.
        log_index last;
    };

    [[nodiscard]] const stored_entry& stored_at(log_index index) const noexcept {
        return index == last_ ? entries_.back() : entries_[index.value - base_.value - 1];
    }

    [[nodiscard]] std::uint64_t cost_until(log_index index) const noexcept {
        return index == base_ ? base_cost_ : stored_at(index).cost_until;
    }

    /// Forgets that entries after `end` were written.
    void limit_written(log_index end) noexcept;
    void check() const noexcept;

    log_index base_;
    /// `base_` plus the size of `entries_`, which a deque is slow to compute.
    log_index last_;
    term base_term_;
    std::uint64_t base_cost_ = 0;
    std::uint64_t last_cost_ = 0;
    std::deque<stored_entry> entries_;
    snapshot_point snapshot_;
    /// The configuration of the snapshot, followed by those of later entries in ascending order.
    std::vector<placed_configuration> configurations_;

    /// `applied_ <= committed_ <= last()` and `applied_ <= durable_ <= written_ <= last()`.
    log_index written_;
    log_index durable_;
    log_index committed_;
    log_index applied_;
    /// At most last().
    log_index once_committed_;
    std::deque<pending_write> writes_;
    std::size_t uncommitted_bytes_ = 0;
};

} // namespace phoenix::replication::raft
