// The operations that fields define in their keyspaces, with their arguments and results.
#pragma once

#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/memberwise.hpp>
#include <phoenix/crdt/replica.hpp>

#include <chrono>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication::agents::detail {

/// The results of keyspace::define_raw().
struct cell_operation_ids {
    std::uint64_t fetch = 0;   ///< cell_request, answered by cell_report
    std::uint64_t commit = 0;  ///< cell_commit, answered by cell_version
    std::uint64_t barrier = 0; ///< cell_barrier, without a result
    std::uint64_t scan = 0;    ///< cell_scan, answered by cell_page
};

/// Names the state of a cell in one copy of its shard.
struct cell_version {
    static constexpr bool is_memberwise = true;
    /// The value of `change` for a state that the copy has never had as a whole.
    static constexpr std::uint64_t unknown = ~std::uint64_t{0};

    crdt::replica_id copy = {};
    /// The number of the cell's last change; 0 if the copy has no such cell.
    std::uint64_t change = 0;
    /// The number of the copy's last change.
    std::uint64_t as_of = 0;
    /// Grows when the copy collects tombstones, which does not count as a change; 0 if it has no such cell.
    std::uint64_t collections = 0;

    [[nodiscard]] bool has_state_of(const cell_version& other) const noexcept {
        return copy == other.copy && change == other.change && collections == other.collections;
    }

    [[nodiscard]] bool is_later_than(const cell_version& other) const noexcept {
        return copy == other.copy && as_of > other.as_of;
    }
};

struct cell_request {
    static constexpr bool is_memberwise = true;
    static constexpr std::chrono::microseconds turn_max = std::chrono::seconds(2);

    std::uint64_t type = 0;
    /// The state that the caller has already.
    cell_version known = {};
    /// The node that asks for a turn to change the cell, and the time that it needs; both 0 for a read.
    node_id borrower = 0;
    std::uint64_t turn_us = 0;
};

struct cell_report {
    static constexpr bool is_memberwise = true;

    cell_version version = {};
    /// True if it is another node's turn. The members below then have their defaults.
    bool is_busy = false;
    /// The state, in the version with the id `type`. It is empty if there is none, or if the caller has it.
    std::uint64_t type = 0;
    std::string state = {};
    /// The numbers above which the copy's dots and shares continue: see crdt::write_start().
    std::string start = {};
    std::uint64_t cluster_time = 0;
    crdt::timestamp stamp = {};
    bool has_disk = false;
    bool is_disk_full = false;
    bool is_memory_full = false;
};

struct cell_commit {
    static constexpr bool is_memberwise = true;

    node_id borrower = 0;
    /// These three repeat the report on which the delta builds.
    cell_version base = {};
    std::string start = {};
    std::uint64_t cluster_time = 0;
    std::uint64_t type = 0;
    /// Empty if the borrower only ends its turn.
    std::string delta = {};
    crdt::timestamp stamp = {};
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
