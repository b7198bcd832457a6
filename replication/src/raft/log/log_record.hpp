// The records in which the votes and entries of Raft groups are kept on disk, and their replay after a restart.
//
// A record resembles an append_request: it names the entry that precedes its own entries. Replay applies the same rules
// as a follower, so it is harmless to replay a record twice, or after a later snapshot.
#pragma once

#include <phoenix/crdt/byte_stream.hpp>

#include "raft/consensus/consensus.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <utility>
#include <vector>

namespace phoenix::replication::raft {

struct log_record {
    std::uint64_t group;
    std::optional<vote_record> vote = {};
    /// Set if the record is a checkpoint, which makes all earlier records of the group unnecessary. Replaying a
    /// checkpoint requires this snapshot. The entries after the snapshot, up to `previous`, must be in segment files.
    std::optional<snapshot_point> snapshot = {};
    log_index previous = {};
    raft::term previous_term = {};
    /// The entries up to this one are committed, and are in this record or in earlier ones. 0 says nothing.
    log_index committed = {};
    /// True if no entry beyond `committed` has been applied, and none will be until a record without this mark is
    /// durable.
    bool is_commit_exact = false;

    /// Returns a writer with the start of this record's payload. Append the entries with write_entry().
    [[nodiscard]] crdt::byte_writer begin() const;

    /// Returns the payload of this record with a range of entries from `log`. Ignores `previous` and `previous_term`.
    [[nodiscard]] std::vector<std::byte> encode(const entry_log& log, index_range entries) const;
};

void write_entry(crdt::byte_writer& out, const entry& from);

void write_point(crdt::byte_writer& out, const snapshot_point& from);

/// Throws crdt::decode_error, and errc::unreadable_data if check_point() fails.
[[nodiscard]] snapshot_point read_point(crdt::byte_reader& in);

class log_replay {
public:
    /// The groups in `discarded` end up empty, whatever their records contain.
    explicit log_replay(std::set<std::uint64_t> discarded = {}) noexcept : discarded_(std::move(discarded)) {}

    /// Sets the snapshot after which the log of a group begins. Call this before take().
    void add_snapshot(std::uint64_t group, snapshot_point point) {
        groups_[group].snapshot = std::move(point);
    }

    /// The index of a group's snapshot; 0 if it has none.
    [[nodiscard]] log_index snapshot_of(std::uint64_t group) { return groups_[group].snapshot.index; }

    /// Replays the payload of a record. Throws crdt::decode_error. Throws errc::unreadable_data if a checkpoint relies
    /// on a file that is missing.
    void take(std::span<const std::byte> payload);

    /// Returns the data of each group. Throws errc::unreadable_data if it fails the checks that apply to messages.
    [[nodiscard]] std::map<std::uint64_t, saved_state> finish();

private:
    std::set<std::uint64_t> discarded_;
    std::map<std::uint64_t, saved_state> groups_;
};

} // namespace phoenix::replication::raft
