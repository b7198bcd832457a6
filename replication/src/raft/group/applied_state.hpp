// The state that results from the log of a group: the user's state machine, and the sessions that prevent an operation
// from being applied twice.
//
// A process proposes its operations in a session, and numbers them from 1. If the process does not learn the result of
// an operation, it proposes the operation again under the same number, perhaps to another leader. The group remembers
// each result until the process has received it, so a retry is not applied a second time. A fence is an entry that
// settles an unknown outcome: if the operation was not applied before the fence, it never will be. Source: D. Ongaro,
// "Consensus: Bridging Theory and Practice", 2014, section 6.3.
//
// Users never see the index of an entry, but its *number*: command::index, receipt::index and the positions of watches.
// The log of a new group begins with index 1, and that of a restored or recovered one repeats the indexes of lost
// entries. So the first term of each such group moves the numbers up to the cluster time, in microseconds. That exceeds
// the numbers of all earlier groups, unless one of them has committed more than one entry per microsecond of its life.
#pragma once

#include <phoenix/crdt/byte_stream.hpp>
#include <phoenix/replication/detail/raft/entry.hpp>
#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/raft/state_machine.hpp>

#include "raft/group/session_results.hpp"

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace phoenix::replication::raft {

/// The kinds of entries that a group uses.
inline constexpr entry_kind command_entry{16};
inline constexpr entry_kind begin_session_entry{17};
inline constexpr entry_kind end_session_entry{18};
inline constexpr entry_kind fence_entry{19};
/// An entry without data that only advances the group's time.
inline constexpr entry_kind time_entry{20};
/// An entry without data: all members save a snapshot of the state at this entry.
inline constexpr entry_kind save_entry{21};
/// An entry with a state_report (state_comparison.hpp).
inline constexpr entry_kind state_report_entry{22};
/// An entry with a varint, to which it raises the group's snapshot version.
inline constexpr entry_kind version_entry{23};
/// A command that is applied only after its predecessor in a pipeline.
inline constexpr entry_kind chained_command_entry{24};
/// New kinds get the next number. A new kind is used only if all members support it.
inline constexpr entry_kind entry_kind_max = chained_command_entry;

[[nodiscard]] constexpr bool is_command(entry_kind kind) noexcept {
    return kind == command_entry || kind == chained_command_entry;
}

/// The data of an entry that belongs to a session.
struct operation {
    operation_id id;
    /// The process has received the results of all its operations with lower numbers.
    std::uint64_t settled_before = 1;
    /// For a command, the user's data. For a fence, the result of encode_fence().
    std::span<const std::byte> data = {};
    /// Not 0 exactly in a `chained_command_entry`: the number of an operation that must be executed or settled first.
    std::uint64_t predecessor = 0;
    /// Only with a predecessor: the number of times that the process had proposed all of its operations again.
    std::uint64_t attempt = 0;

    /// Writes all but `data`, which must follow.
    void write_head(crdt::byte_writer& out) const;

    [[nodiscard]] std::vector<std::byte> encode() const;

    /// The result points into `from`. Throws crdt::decode_error.
    [[nodiscard]] static operation decode(entry_kind kind, std::span<const std::byte> from);
};

/// The effect of an entry on its operation. Only the process that waits for the operation makes a result from it.
struct operation_effect {
    enum class kind : std::uint8_t {
        executed,  ///< by this entry, or by an earlier copy
        prevented, ///< by a fence
        expired,   ///< the session has ended
        early,     ///< the command has overtaken its predecessor, and has no effect
    };

    kind what;
    operation_id id;
    /// See operation::attempt.
    std::uint64_t attempt = 0;
    /// The number of the entry that has executed the operation, or 0.
    log_index index = {};
    /// Valid until the state changes.
    std::span<const std::byte> reply = {};

    /// Precondition: the command is not early.
    [[nodiscard]] result<receipt> to_result() const;
};

/// Returns the data of a fence for this operation. If `is_kept`, the group remembers the verdict for later fences.
[[nodiscard]] std::vector<std::byte> encode_fence(const operation_id& settled, bool is_kept = true);

/// Returns the arguments of encode_fence(). Throws crdt::decode_error.
[[nodiscard]] std::pair<operation_id, bool> decode_fence(std::span<const std::byte> data);

/// Decodes the result of a fence. Returns the outcome of the operation `settled`.
[[nodiscard]] result<receipt> decode_verdict(const operation_id& settled, std::span<const std::byte> reply);

class applied_state {
public:
    /// `machine` must outlive this object.
    explicit applied_state(state_machine& machine);

    applied_state(const applied_state&) = delete;
    applied_state& operator=(const applied_state&) = delete;
    ~applied_state();

    /// Applies an entry. Returns the effect on its operation; nullopt if the entry belongs to no operation, or if the
    /// process has already received the outcome. Throws errc::unsupported_format if the entry's kind is unknown. After
    /// any exception, index() is unchanged, and the entry's operation has no result.
    std::optional<operation_effect> apply(log_index index, const entry& next);

    /// Moves past an entry that cannot be applied.
    void skip(log_index index, const entry& next) { move_to(index, next); }

    [[nodiscard]] const state_machine& machine() const noexcept { return machine_; }

    [[nodiscard]] log_index index() const noexcept { return index_; }

    /// The number of the entry at index().
    [[nodiscard]] log_index number() const noexcept { return number_of(index_); }

    /// These two hold for the entries from first_index() on.
    [[nodiscard]] log_index number_of(log_index index) const noexcept {
        return log_index(index.value + numbering_.offset);
    }

    [[nodiscard]] log_index index_of(log_index number) const noexcept {
        return log_index(number.value - numbering_.offset);
    }

    /// The no-op with which the numbers have last moved up.
    [[nodiscard]] log_index first_index() const noexcept { return numbering_.first; }

    /// False until the first term of this group is applied. The state is then empty, or that of a backup.
    [[nodiscard]] bool has_begun() const noexcept { return numbering_.offset != 0 && !is_from_backup_; }

    /// True if the group has begun with an empty state, and was never recovered. Only the first members can then
    /// precede first_index().
    [[nodiscard]] bool is_original() const noexcept { return numbering_.first.value <= 2; }

    /// The group's snapshot version. It is 1 before the first `version_entry`, even if the machine lacks that version.
    [[nodiscard]] std::uint32_t version() const noexcept { return version_; }

    [[nodiscard]] const version_range& versions() const noexcept { return versions_; }

    /// A hash of the initial state and of the shape of its parts, in the present version. If it differs between two
    /// members, their releases encode equal states differently.
    [[nodiscard]] std::uint64_t encoding() const noexcept {
        return encodings_[version_ > versions_.oldest ? 1 : 0];
    }

    [[nodiscard]] std::optional<std::chrono::microseconds> next_deadline() const {
        return machine_.next_deadline();
    }

    /// Returns a snapshot of the current state. The first part holds the sessions and the output of
    /// state_machine::snapshot(). After the next restore(), reading the snapshot throws errc::unavailable.
    [[nodiscard]] std::unique_ptr<snapshot_parts> snapshot();

    /// Like snapshot(), but the result has no sessions. The next entry after its restore first calls
    /// state_machine::end_leases() on all members.
    [[nodiscard]] std::unique_ptr<snapshot_parts> snapshot_for_backup();

    /// Restores a part of a snapshot. The first part replaces everything. Throws crdt::decode_error, and the
    /// exceptions of the state machine.
    void restore(std::span<const std::byte> part, bool is_first);

    /// Restores the initial state.
    void reset();

private:
    class open_snapshot;

    struct numbering {
        log_index first;
        /// The difference between numbers and indexes. It never decreases.
        std::uint64_t offset = 0;
    };

    struct kept_verdict {
        /// The index of the fence.
        log_index settled;
        stored_result result;
    };

    struct session {
        std::uint64_t settled_before = 1;
        /// The index of the last entry of this session.
        log_index used;
        session_results results;

        /// True if a command with this predecessor can be applied.
        [[nodiscard]] bool can_follow(std::uint64_t predecessor) const noexcept;
    };

    /// Sets the index, the number and the time to those of an entry.
    void move_to(log_index index, const entry& next);
    void write(crdt::byte_writer& out, bool is_for_backup) const;
    void write_sessions(crdt::byte_writer& out) const;
    void read_sessions(crdt::byte_reader& in);
    void read(crdt::byte_reader& in);
    void begin_session(std::uint64_t id);
    /// Throws errc::unsupported_format if the machine lacks this version.
    void set_version(std::uint64_t version);
    [[nodiscard]] std::optional<operation_effect> execute(const entry& next);
    [[nodiscard]] std::optional<operation_effect> apply(const entry& next, const operation& from);
    /// Settles an operation, and returns the encoded verdict.
    [[nodiscard]] std::vector<std::byte> settle(std::span<const std::byte> fence);
    void keep(const operation_id& which, kept_verdict verdict);

    state_machine& machine_;
    const version_range versions_;
    std::uint32_t version_ = 1;
    std::array<std::uint64_t, 2> encodings_{};
    bool is_from_backup_ = false;
    log_index index_;
    numbering numbering_;
    std::chrono::microseconds time_{0};
    std::map<std::uint64_t, session> sessions_;
    /// The verdicts of the most recent fences.
    std::map<operation_id, kept_verdict> settled_;
    /// The keys of `settled_`, oldest first, and the total size of the results in `settled_`.
    std::map<log_index, operation_id> settled_order_;
    std::size_t settled_bytes_ = 0;
    std::vector<open_snapshot*> snapshots_;
    /// The snapshot parts of the initial state.
    std::vector<std::vector<std::byte>> initial_;
};

} // namespace phoenix::replication::raft
