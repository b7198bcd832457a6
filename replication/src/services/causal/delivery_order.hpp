// The operations that a process has delivered, and their pasts.
//
// An operation's past has an entry for each incarnation that has ever published. So that operations do not grow with
// restarts, the log leaves out the entries that follow from others: a past that contains an origin's first operation
// also contains that operation's dependencies on earlier incarnations of its node, the origin's predecessors.
#pragma once

#include <phoenix/replication/causal.hpp>

#include "services/causal/causal_log.hpp"

#include <optional>
#include <string>
#include <utility>

namespace phoenix::replication::causal::detail {

class delivery_order {
public:
    [[nodiscard]] const crdt::version_vector& delivered() const noexcept { return delivered_; }

    /// Returns the log_entry::dependencies for the next operation of this process.
    [[nodiscard]] crdt::version_vector dependencies_for(const crdt::replica_id& self) const;

    /// Counts an operation from causal_log::find_ready() as delivered, and returns it with its whole past.
    [[nodiscard]] operation take(const crdt::dot& id, const log_entry& entry);

    /// Undoes the last call of take().
    void put_back(const crdt::dot& id);

    /// Counts the operations of a checkpoint as delivered.
    void merge(const checkpoint& saved);

    [[nodiscard]] checkpoint make_checkpoint(std::string state) const {
        return {delivered_, predecessors_, std::move(state)};
    }

private:
    void add_predecessors(const crdt::replica_id& origin, const crdt::version_vector& dependencies);

    /// If this vector contains an operation, it also contains that operation's past.
    crdt::version_vector delivered_;
    /// For the origins in `delivered_` that have any.
    predecessor_map predecessors_;
    /// The join of `predecessors_`.
    crdt::version_vector implied_;
};

} // namespace phoenix::replication::causal::detail
