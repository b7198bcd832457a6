// A vector clock: a count of known events per replica. Two vectors show whether one state happened before another.
//
//   version_vector mine;
//   mine.tick(here);                        // counts a local event; send `mine` with the message
//   theirs.receive(there, mine);            // merges, then ticks
//   if (mine.happens_before(theirs)) { ... }
//   for (const auto& [replica, counter] : theirs) { ... }
//
// A vector is less than another if no entry is higher and at least one is lower. Two vectors are concurrent if each has
// an entry that is higher than in the other. Missing entries count as 0. Up to four entries need no heap memory. With n
// entries, at() takes O(log n), and merging and comparing take O(n). A vector can also be shared and merged like any
// other replicated type (lattice.hpp). Sources: C. J. Fidge (1988); F. Mattern, Virtual Time and Global States (1989);
// D. S. Parker et al., Detection of Mutual Inconsistency (1983), for merging.
#pragma once

#include <phoenix/crdt/detail/projected_iterator.hpp>
#include <phoenix/crdt/detail/replica_totals.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/crdt/lattice.hpp>

#include <cstddef>
#include <cstdint>
#include <span>

namespace phoenix::crdt {

/// The result of `a.compare(b)`.
enum class clock_order : std::uint8_t {
    equal,
    less,       ///< a happened before b
    greater,    ///< b happened before a
    concurrent, ///< each has seen events that the other has not
};

class version_vector : public detail::totals_lattice<version_vector, 1, 4> {
    friend detail::totals_lattice<version_vector, 1, 4>;

public:
    static constexpr bool is_canonical = true;

    struct entry {
        replica_id replica;
        std::uint64_t counter = 0;

        friend bool operator==(const entry&, const entry&) = default;
    };

private:
    struct shape {
        [[nodiscard]] static bool wanted(const totals_type::entry& /*each*/) noexcept { return true; }

        [[nodiscard]] static entry show(const totals_type::entry& each) noexcept {
            return {each.key, each.total[0]};
        }
    };

public:
    using iterator = detail::projected_iterator<totals_type::storage::const_iterator, shape>;

    /// Counts an event of `here` and returns its number, starting at 1. Throws errc::counter_overflow after 2^64 - 1.
    std::uint64_t tick(const replica_id& here);

    /// Raises the counter of `replica` to at least `counter`.
    void advance(const replica_id& replica, std::uint64_t counter) { totals_.raise(replica, 0, counter); }

    void merge(const version_vector& other) { join(other); }

    /// Merges a received vector, counts its arrival as an event of `here`, and returns the number of this event. If the
    /// number would exceed 2^64 - 1, throws errc::counter_overflow and changes nothing.
    std::uint64_t receive(const replica_id& here, const version_vector& other);

    [[nodiscard]] clock_order compare(const version_vector& other) const noexcept;

    [[nodiscard]] bool happens_before(const version_vector& other) const noexcept {
        return compare(other) == clock_order::less;
    }

    [[nodiscard]] bool concurrent(const version_vector& other) const noexcept {
        return compare(other) == clock_order::concurrent;
    }

    [[nodiscard]] std::uint64_t at(const replica_id& replica) const noexcept {
        return totals_.find(replica)[0];
    }

    /// Drops the entries of all replicas that are not in `keep`, and returns the number of dropped entries.
    ///
    /// This is safe only if the following holds for each dropped replica:
    ///  1. Its process has ended, so it counts no more events. Otherwise, it counts from 1 again, and its new
    ///     events can look like known ones.
    ///  2. All other replicas have seen its last event. Otherwise, a replica that has missed events can no longer
    ///     detect the gap.
    ///  3. Its entry is dropped from all vectors, including stored ones and those in transit. Otherwise, ordered
    ///     vectors can become concurrent, and merging brings the entry back.
    /// A replica may still be running after a long silence, so take `keep` from a member list on which all nodes agree.
    std::size_t prune(std::span<const replica_id> keep);

    [[nodiscard]] std::size_t size() const noexcept { return totals_.size(); }

    [[nodiscard]] bool empty() const noexcept { return totals_.empty(); }

    /// Iterates over the entries, sorted by replica. Counters are never 0. Valid until the vector changes.
    [[nodiscard]] iterator begin() const noexcept { return {totals_.begin(), totals_.end()}; }

    [[nodiscard]] iterator end() const noexcept { return {totals_.end(), totals_.end()}; }

    void explain(explanation& facts) const;
};

} // namespace phoenix::crdt
