// A version vector whose readers get only the changes since the last revision that they have seen.
//
//   joined.advance(origin, 7);
//   joined.visit_changes(seen, [&](const auto& origin, std::uint64_t number) { ... });
//   seen = joined.revision();
//
// Not thread-safe.
#pragma once

#include "base/batch_vector.hpp"
#include "base/change_log.hpp"

#include <algorithm>
#include <cstdint>
#include <iterator>

namespace phoenix::replication {

class tracked_vector {
public:
    [[nodiscard]] const batch_vector& entries() const noexcept { return entries_; }

    /// Returns 0 for an unknown replica.
    [[nodiscard]] std::uint64_t at(const crdt::replica_id& replica) const noexcept {
        return entries_.at(replica);
    }

    /// Raises an entry to `number`. Returns false if it was that high already.
    bool advance(const crdt::replica_id& replica, std::uint64_t number) {
        const std::uint64_t before = entries_.at(replica);
        if (before >= number) {
            return false;
        }
        if (before == 0) [[unlikely]] {
            forget_former_incarnations(replica);
        }
        entries_.advance(replica, number);
        changes_.note(replica);
        return true;
    }

    /// Precondition: no reader keeps the entries.
    void clear() {
        entries_ = {};
        changes_.forget_through([](const crdt::replica_id&) { return true; });
    }

    /// Increases with every change. A new reader calls `visit_changes(0, visit)`, which visits all entries.
    [[nodiscard]] std::uint64_t revision() const noexcept { return changes_.count(); }

    /// Calls visit(replica, number) for each entry that changed after revision `seen`, in the order of the replicas.
    /// Visits all entries if too much has changed since then.
    template <class Visit>
    void visit_changes(std::uint64_t seen, Visit&& visit) const {
        const auto visit_unless_retired = [&](const crdt::replica_id& each) {
            if (const std::uint64_t number = entries_.at(each); number != batch_vector::retired) {
                visit(each, number);
            }
        };
        if (changes_.visit_since(seen, visit_unless_retired)) {
            return;
        }
        for (const auto& [replica, number] : entries_) {
            visit(replica, number);
        }
    }

private:
    /// Keeps the log from growing with each restart. Only a reader that has missed a whole incarnation needs the changes
    /// of the one before it.
    void forget_former_incarnations(const crdt::replica_id& latest) {
        const auto next = std::ranges::lower_bound(entries_, latest, {}, &batch_vector::entry::replica);
        if (next != entries_.begin() && std::prev(next)->replica.node == latest.node) {
            changes_.forget_through([previous = std::prev(next)->replica](const crdt::replica_id& each) {
                return each.node == previous.node && each.incarnation < previous.incarnation;
            });
        }
    }

    batch_vector entries_;
    change_log<crdt::replica_id> changes_;
};

} // namespace phoenix::replication
