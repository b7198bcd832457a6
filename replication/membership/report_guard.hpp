// Validates reports about nodes and their batches before the reports are applied. A failed check closes only the link
// of the sender. A report can also reveal that another process runs with this node's id. Not thread-safe.
#pragma once

#include <phoenix/codec/identity.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/membership/peer_table.hpp>
#include <phoenix/replication/membership/report_options.hpp>
#include <phoenix/replication/membership/tracked_vector.hpp>

#include <cstddef>
#include <cstdint>
#include <vector>

namespace phoenix::replication {

/// A failed check throws std::system_error. The message names `from`, the sender of the report.
class report_guard {
public:
    /// `self` is the local replica and `joined` its vector. All arguments must outlive the guard.
    report_guard(const crdt::replica_id& self, const tracked_vector& joined, const peer_table& peers,
                 const report_options& how) noexcept
        : self_(self), joined_(joined), peers_(peers), options_(how) {}

    /// Checks a vector, or a part of one, that will be merged into `known`.
    void check_vector(const crdt::replica_id& from, const std::vector<codec::vector_entry>& has,
                      const crdt::version_vector& known);

    /// Checks the identity of `origin` and the number of one of its batches.
    void check_origin(const crdt::replica_id& from, const crdt::replica_id& origin, std::uint64_t number);

    /// Checks that the number of vector entries, `known + added`, does not exceed report_options::origins_max.
    void check_room(const crdt::replica_id& from, std::size_t known, std::size_t added) const;

    /// Checks the identity of a node, and that adding the node does not exceed report_options::nodes_max.
    void check_node(const crdt::replica_id& from, const crdt::replica_id& replica) const;

    static void check_time(const crdt::replica_id& from, std::uint64_t time_us);

    /// The highest reported incarnation of another process with this node's id, or 0. Incarnations below this node's
    /// own are ignored.
    [[nodiscard]] std::uint64_t overtaken_by() const noexcept { return overtaken_by_; }

    /// Forgets the other process, after this node has taken a later incarnation.
    void reset_overtaken() noexcept { overtaken_by_ = 0; }

private:
    static void check_incarnation(const crdt::replica_id& from, const crdt::replica_id& replica);

    const crdt::replica_id& self_;
    const tracked_vector& joined_;
    const peer_table& peers_;
    const report_options& options_;
    std::uint64_t overtaken_by_ = 0;
};

} // namespace phoenix::replication
