// The state that a Raft group agrees on: implement this interface.
//
//   class ledger final : public raft::state_machine {
//       std::vector<std::byte> apply(const raft::command& next) override { ... }     // the same on every node
//       void snapshot(crdt::byte_writer& out) const override { ... }
//       void restore(crdt::byte_reader& in) override { ... }
//   };
//
// apply() must depend on nothing but the commands so far. It must not read clocks or random numbers, or anything else
// that differs between nodes. command::time may be used instead of a clock. All functions are called on the loop's
// thread.
//
// snapshot() writes all of its output in one call. If the state is larger than a megabyte or so, keep the bulk of it in
// a snapshot_map (kv_store.hpp), and override stream_parts() and restore_part(). The state is then saved, sent and
// restored in small parts, and is never held twice in memory.
#pragma once

#include <phoenix/crdt/byte_stream.hpp>
#include <phoenix/crdt/replica.hpp>

#include <chrono>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <ostream>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication::raft {

// --- Terms, log indexes and ids.

/// A term: a period with at most one leader. Terms are numbered from 1; 0 means "before the first election".
struct term {
    constexpr term() noexcept = default;

    constexpr explicit term(std::uint64_t number) noexcept : value(number) {}

    [[nodiscard]] constexpr term next() const noexcept { return term(value + 1); }

    friend constexpr auto operator<=>(const term&, const term&) noexcept = default;

    friend std::ostream& operator<<(std::ostream& out, term shown) { return out << shown.value; }

    std::uint64_t value = 0;
};

/// The position of an entry in the log of a group. Commands, receipts and watches count from the cluster time at which
/// the group began, in microseconds. Only group_status counts from 1.
struct log_index {
    constexpr log_index() noexcept = default;

    constexpr explicit log_index(std::uint64_t number) noexcept : value(number) {}

    [[nodiscard]] constexpr log_index next() const noexcept { return log_index(value + 1); }

    /// Precondition: this is not index 0.
    [[nodiscard]] constexpr log_index previous() const noexcept { return log_index(value - 1); }

    friend constexpr auto operator<=>(const log_index&, const log_index&) noexcept = default;

    friend std::ostream& operator<<(std::ostream& out, log_index shown) { return out << shown.value; }

    std::uint64_t value = 0;
};

/// A member of a group: a node with the data directory that it uses. A node whose directory was emptied or copied has a
/// new disk id, and is therefore a new member. If it kept its old identity, it could vote twice in the same term.
struct member_id {
    constexpr member_id() noexcept = default;

    constexpr member_id(node_id its_node, std::uint64_t its_disk) noexcept : node(its_node), disk(its_disk) {}

    /// False for the default value, which stands for "nobody".
    constexpr explicit operator bool() const noexcept { return node != 0; }

    friend constexpr auto operator<=>(const member_id&, const member_id&) noexcept = default;

    node_id node = 0;
    std::uint64_t disk = 0;
};

/// A lease of a kv or a lease_table. It is unique there, and never 0.
enum class lease_id : std::uint64_t {};

// --- Snapshots in parts.

/// A good size for one part, in bytes. Other work on the loop waits while a part is written or restored.
inline constexpr std::size_t snapshot_part_bytes = 60UL * 1024;

/// A point-in-time view of a state. The view is written part by part, and the state can keep changing meanwhile.
class snapshot_parts {
public:
    snapshot_parts() = default;
    snapshot_parts(const snapshot_parts&) = delete;
    snapshot_parts& operator=(const snapshot_parts&) = delete;
    virtual ~snapshot_parts() = default;

    /// Writes the next part to `out`, which is empty. Writes nothing after the last part. Equal states must produce
    /// identical sequences of parts.
    virtual void write_next(crdt::byte_writer& out) = 0;

    /// Describes the values in the parts (detail/shape.hpp), or is empty. A release with an incompatible shape is
    /// refused. Members with different shapes do not compare their states.
    [[nodiscard]] virtual std::string shape() const { return {}; }
};

// --- The state machine.

struct command {
    /// The command's position in the log. It increases with each command, so it can serve as a fencing number. A new,
    /// restored or recovered group begins above the indexes of earlier ones, unless the clock has gone back.
    log_index index;
    /// The group's time. It never decreases, but it may miss the time in which the group's nodes were down.
    std::chrono::microseconds time;
    /// Valid until apply() returns.
    std::span<const std::byte> data;
};

/// The versions of its snapshots that a state machine reads and writes: one, or two successive ones, from 1 on.
struct version_range {
    std::uint32_t oldest = 1;
    std::uint32_t latest = 1;
};

class state_machine {
public:
    state_machine() = default;
    state_machine(const state_machine&) = delete;
    state_machine& operator=(const state_machine&) = delete;
    virtual ~state_machine() = default;

    /// Applies a committed command, and returns its result for the caller of propose(). If this throws, the node
    /// applies no further commands of the group, so report an invalid command in the result instead. Changes made
    /// before the exception remain in the state that backups and group::recover() use.
    [[nodiscard]] virtual std::vector<std::byte> apply(const command& next) = 0;

    /// Throws a std::exception if `data` is not a well-formed command. The proposal is then rejected, and never enters
    /// the log. The proposer, the leader and the followers call this, so the verdict must not depend on the state. A
    /// command that a majority has accepted reaches apply() even if this node would have refused it.
    virtual void validate(std::span<const std::byte> /*data*/) const {}

    /// Writes the state, except for the data of stream_parts(). Equal states must write equal bytes.
    virtual void snapshot(crdt::byte_writer& out) const = 0;

    /// Replaces the whole state with one written by snapshot(). Calls of restore_part() follow.
    virtual void restore(crdt::byte_reader& in) = 0;

    // --- For states with leases or other deadlines.

    /// Advances the state to the group's time. Called before each command, and when next_deadline() has passed.
    virtual void pass_time(std::chrono::microseconds /*now*/) {}

    /// Ends all leases and locks. Called once in a group that was restored from a backup, since their holders belong to
    /// another cluster. Without it, they last until their deadlines.
    virtual void end_leases() {}

    /// The index of the entry that is being applied, or else of the last one in the state. It is the same on all
    /// members, so pass_time() can use it to number its changes.
    [[nodiscard]] log_index entry_index() const noexcept { return entry_index_; }

    /// Returns the earliest time at which something in the state expires. While there is a deadline, the leader commits
    /// an entry with the current time at least once per second, so that a new leader resumes at nearly the same time.
    [[nodiscard]] virtual std::optional<std::chrono::microseconds> next_deadline() const {
        return std::nullopt;
    }

    // --- For large states.

    /// Returns the rest of the state as it is now, or null if there is none. Called right after snapshot(). Commands
    /// are applied while the parts are written, and several of the returned objects may exist at once. They are all
    /// destroyed before restore() is called.
    [[nodiscard]] virtual std::unique_ptr<snapshot_parts> stream_parts() { return nullptr; }

    /// Adds a part that stream_parts() has written. The parts arrive in order, and no command is applied meanwhile.
    virtual void restore_part(crdt::byte_reader& /*in*/) {}

    // --- For later releases (docs/guides/upgrading.md).

    /// The result must not change.
    [[nodiscard]] virtual version_range snapshot_versions() const { return {}; }

    /// Returns the version that snapshot() and stream_parts() must write, and that restore() and restore_part() are
    /// reading. node_admin::finalize_upgrade() raises it at the same entry on all members, so apply() may depend on it,
    /// too.
    [[nodiscard]] std::uint32_t snapshot_version() const noexcept { return snapshot_version_; }

private:
    friend class applied_state;

    std::uint32_t snapshot_version_ = 1;
    log_index entry_index_;
};

} // namespace phoenix::replication::raft
