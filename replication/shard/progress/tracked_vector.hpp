// A version vector whose readers get only the changes since the last revision that they have seen.
//
//   joined.advance(origin, 7);
//   joined.visit_changes(seen, [&](const auto& origin, std::uint64_t number) { ... });
//   seen = joined.revision();
//
// Not thread-safe.
#pragma once

#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/replication/core/change_log.hpp>

#include <cstdint>
#include <utility>

namespace phoenix::replication {

class tracked_vector {
public:
    [[nodiscard]] const crdt::version_vector& entries() const noexcept { return entries_; }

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

    void assign(crdt::version_vector entries) {
        entries_ = std::move(entries);
        changes_.discard();
    }

    /// Increases with every change. A new reader calls `visit_changes(0, visit)`, which visits all entries.
    [[nodiscard]] std::uint64_t revision() const noexcept { return changes_.count(); }

    /// Calls visit(replica, number) for each entry that changed after revision `seen`, in the order of the replicas.
    /// Visits all entries if too much has changed since then.
    template <class Visit>
    void visit_changes(std::uint64_t seen, Visit&& visit) const {
        if (changes_.visit_since(seen,
                                 [&](const crdt::replica_id& each) { visit(each, entries_.at(each)); })) {
            return;
        }
        for (const auto& [replica, number] : entries_) {
            visit(replica, number);
        }
    }

private:
    crdt::version_vector entries_;
    change_log<crdt::replica_id> changes_;
};

} // namespace phoenix::replication
