// The operations that fields define in their keyspaces, with their arguments and results.
#pragma once

#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/memberwise.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/detail/agents/field_slot.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication::agents::detail {

/// The results of keyspace::define_raw().
struct cell_operation_ids {
    std::uint64_t read = 0;    ///< cell_request, answered by cell_report
    std::uint64_t write = 0;   ///< cell_write, answered by cell_written
    std::uint64_t barrier = 0; ///< cell_barrier, without a result
    std::uint64_t scan = 0;    ///< cell_scan, answered by cell_page
};

/// Names the state of a cell in one copy of its shard.
struct cell_version {
    static constexpr bool is_memberwise = true;

    crdt::replica_id copy = {};
    /// The number of the cell's last change; 0 if the copy has no such cell.
    std::uint64_t change = 0;
    /// The number of the copy's last change.
    std::uint64_t as_of = 0;
    /// Grows when the copy collects tombstones, which does not count as a change. If it has no such cell,
    /// grows when it may have collected one whose dots were not announced yet (dot_loans.hpp).
    std::uint64_t collections = 0;
    /// These two are those of the crdt::dot_clock under which the caller may compute a delta, if it has asked for a loan.
    std::uint64_t dots_floor = 0;
    std::uint64_t dots_forgotten = 0;
    bool is_expired = false;

    [[nodiscard]] bool has_state_of(const cell_version& other) const noexcept {
        return copy == other.copy && change == other.change && collections == other.collections;
    }

    [[nodiscard]] bool is_later_than(const cell_version& other) const noexcept {
        return copy == other.copy && as_of > other.as_of;
    }
};

struct cell_request {
    static constexpr bool is_memberwise = true;

    std::uint64_t type = 0;
    /// The state that the caller has already.
    cell_version known = {};
    /// The time for which the caller borrows the copy's dots (dot_loans.hpp), up to `loan_ms_max`; 0 if it only reads.
    std::uint64_t loan_ms = 0;

    static constexpr std::uint64_t loan_ms_max = 8000;
};

struct cell_report {
    static constexpr bool is_memberwise = true;

    cell_version version = {};
    /// The state, in the version with the id `type`. It is empty if there is none, or if the caller has it.
    std::uint64_t type = 0;
    std::string state = {};
    crdt::timestamp stamp = {};
};

struct cell_write {
    static constexpr bool is_memberwise = true;

    /// The version of the type that `edit` uses.
    std::uint64_t type = 0;
    /// These two are the write_time.
    node_id writer = 0;
    std::uint64_t time = 0;
    cell_edit edit = {};
    /// The state from which the edit was computed, if it depends on one.
    std::optional<cell_version> condition = {};
    /// The number of counters above the condition's `dots_floor` that a delta has used.
    std::uint32_t borrowed_dots = 0;
};

struct cell_written {
    static constexpr bool is_memberwise = true;

    node_id replica = 0;
    /// True if nothing was written, because the caller must compute the edit from the present state.
    bool needs_state = false;
    /// The result of field_cell::apply(), and field_operation::is_modification.
    bool has_own_delta = false;
    bool is_modification = false;
};

/// An operation without an effect, whose caller wants its level. See operation_effect.
struct cell_barrier {
    static constexpr bool is_memberwise = true;

    bool has_own_delta = false;
    bool awaits_disk = false;
};

/// Selects cells that are neither removed nor expired.
struct cell_scan {
    static constexpr bool is_memberwise = true;

    /// The names of the fields.
    std::vector<std::string> fields = {};
    /// The agent's id begins with `prefix`, is above `after`, and is below `before` unless that is empty.
    std::string prefix = {};
    std::string after = {};
    std::string before = {};
    bool wants_conflicts = false;
    /// These two repeat the previous page. Another copy starts from the beginning.
    crdt::replica_id copy = {};
    std::uint64_t next = 0;
    /// So does this. A search with a prefix continues above this key of a cell, at any copy.
    std::string last_key = {};
};

struct cell_page {
    static constexpr bool is_memberwise = true;

    std::vector<std::string> keys = {};
    crdt::replica_id copy = {};
    /// 0 after the last page. Otherwise an index in the store; in a search with a prefix, the number of pages so far.
    std::uint64_t next = 0;
    std::string last_key = {};
};

} // namespace phoenix::replication::agents::detail
