// The replicated state of causal delivery: operations, and checkpoints that have replaced earlier operations.
//
// Both are in one object, and a checkpoint is a delta that removes the operations that it covers. So no peer, transfer,
// disk or backup can lack an operation without having its checkpoint. The removal leaves no tombstone, and needs no
// agreement: a covered operation that arrives again is dropped again.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/memory.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::causal::detail {

[[nodiscard]] inline bool contains(const crdt::version_vector& operations, const crdt::dot& id) noexcept {
    return id.counter <= operations.at(id.replica);
}

/// Estimates the memory that an operation takes in the log or in the queue.
[[nodiscard]] inline std::size_t memory_bytes(const crdt::version_vector& dependencies,
                                              std::size_t payload_bytes) noexcept {
    constexpr std::size_t bookkeeping_bytes = 256;
    return bookkeeping_bytes + dependencies.size() * sizeof(crdt::version_vector::entry) + payload_bytes;
}

struct log_entry {
    /// The operation's past, without the entries that delivery_order can restore.
    crdt::version_vector dependencies = {};
    std::string payload = {};

    [[nodiscard]] std::size_t bytes() const noexcept { return memory_bytes(dependencies, payload.size()); }

    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static log_entry read(crdt::byte_reader& in);

    friend bool operator==(const log_entry&, const log_entry&) = default;
};

/// For each origin, the dependencies of its first operation on earlier incarnations of its node.
using predecessor_map = std::map<crdt::replica_id, crdt::version_vector>;

struct checkpoint {
    crdt::version_vector covered = {};
    predecessor_map predecessors = {};
    /// The result of handler::save_state() after the operations in `covered`.
    std::string state = {};

    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static checkpoint read(crdt::byte_reader& in);

    friend bool operator==(const checkpoint&, const checkpoint&) = default;
};

/// A crdt::delta_crdt.
class causal_log {
public:
    static constexpr std::string_view type_name = "phoenix.causal";

    causal_log() = default;

    /// These two make deltas.
    causal_log(const crdt::dot& id, const log_entry& entry);
    explicit causal_log(const checkpoint& saved);

    [[nodiscard]] const std::map<crdt::dot, log_entry>& entries() const noexcept { return entries_; }

    /// There are several only if nodes have written them concurrently.
    [[nodiscard]] const std::vector<checkpoint>& checkpoints() const noexcept { return checkpoints_; }

    /// The operations that the checkpoints have replaced.
    [[nodiscard]] const crdt::version_vector& covered() const noexcept { return covered_; }

    /// The sum of log_entry::bytes().
    [[nodiscard]] std::size_t entry_bytes() const noexcept { return entry_bytes_; }

    [[nodiscard]] std::size_t checkpoint_bytes() const noexcept;

    /// Returns an element of entries() that is not in `delivered`, but whose past is; null if there is none. Examines
    /// one operation of each origin.
    [[nodiscard]] const std::pair<const crdt::dot, log_entry>*
    find_ready(const crdt::version_vector& delivered) const;

    /// True if a new process would get all of these operations from this log. Having their entries is not enough: a
    /// faulty member can leave a gap before an operation, or give it a dependency that is never met.
    [[nodiscard]] bool reaches(const crdt::version_vector& operations) const {
        return operations.leq(deliverable_);
    }

    void join(const causal_log& theirs);
    [[nodiscard]] bool leq(const causal_log& theirs) const;

    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static causal_log read(crdt::byte_reader& in);

    [[nodiscard]] bool is_bottom() const noexcept { return entries_.empty() && checkpoints_.empty(); }

    [[nodiscard]] std::size_t heap_bytes(crdt::heap_meter /*meter*/) const noexcept {
        return entry_bytes_ + checkpoint_bytes();
    }

    friend bool operator==(const causal_log&, const causal_log&) = default;

private:
    void add(const crdt::dot& id, const log_entry& entry);
    void add(const checkpoint& saved);
    /// Must follow each series of calls of add().
    void extend_deliverable();
    [[nodiscard]] bool includes(const crdt::dot& id, const log_entry& entry) const;
    [[nodiscard]] bool includes(const checkpoint& saved) const;

    /// None of them is in `covered_`.
    std::map<crdt::dot, log_entry> entries_;
    /// None replaces another. Sorted by the bytes of their vectors, so that equal logs have equal hashes.
    std::vector<checkpoint> checkpoints_;
    crdt::version_vector covered_;
    /// `covered_`, and all operations that find_ready() leads to from there. No join can make it shrink.
    crdt::version_vector deliverable_;
    std::size_t entry_bytes_ = 0;
};

} // namespace phoenix::replication::causal::detail
