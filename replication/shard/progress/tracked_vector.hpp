// A version vector whose readers get only the changes since the last revision that they have seen.
//
//   joined.advance(origin, 7);
//   joined.visit_changes(seen, [&](const auto& origin, std::uint64_t number) { ... });
//   seen = joined.revision();
//
// Not thread-safe.
#pragma once

#include <phoenix/replication/core/batch_vector.hpp>
#include <phoenix/replication/core/change_log.hpp>

#include <cstdint>
#include <utility>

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
        if (entries_.at(replica) >= number) {
            return false;
        }
        entries_.advance(replica, number);
        changes_.note(replica);
        return true;
    }

    void assign(batch_vector entries) {
        entries_ = std::move(entries);
        changes_.discard();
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
    batch_vector entries_;
    change_log<crdt::replica_id> changes_;
};

} // namespace phoenix::replication
