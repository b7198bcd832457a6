// A counter that only grows (G-Counter).
//
//   grow_counter visits;
//   auto delta = visits.increment(here);    // or any amount: increment(here, 3)
//   other.join(delta);                      // counts once, however often it arrives
//   visits.value();
//
// The counter stores the total of each replica's increments, and its value is the sum of these totals. A delta contains
// the writer's new total. A join keeps the higher total of each replica. Amounts must not be negative
// (errc::negative_amount). An increment that would take the value beyond 2^64 - 1 throws errc::counter_overflow. If
// concurrent increments together exceed this limit, value() throws the same error, and a diff shows the limit.
//
// The counter takes 24 bytes of memory per writing replica, and about 7 when serialized. An increment takes
// O(replicas). digest() returns a copy of the whole counter. Source: M. Shapiro et al., A Comprehensive Study of
// Convergent and Commutative Replicated Data Types (2011), specification 6.
#pragma once

#include <phoenix/crdt/detail/replica_totals.hpp>
#include <phoenix/crdt/detail/state_editor.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/operations.hpp>

#include <cstdint>
#include <variant>

namespace phoenix::crdt {

class grow_counter : public detail::totals_lattice<grow_counter, 1> {
    friend detail::totals_lattice<grow_counter, 1>;

public:
    class editor;

    using operations = counter_operations;
    using operation = std::variant<operations::increment>;

    grow_counter increment(const replica_id& here, std::int64_t amount = 1);

    [[nodiscard]] std::uint64_t value() const;

    [[nodiscard]] std::uint64_t total(const replica_id& replica) const noexcept {
        return totals_.find(replica)[0];
    }

    grow_counter apply(const replica_id& here, const operation& what) {
        return increment(here, std::get<operations::increment>(what).amount);
    }

    /// See diff.hpp.
    [[nodiscard]] detail::observed_count<std::uint64_t> observe() const noexcept;

    void explain(explanation& facts) const;
};

class grow_counter::editor : public detail::state_editor<grow_counter> {
public:
    using state_editor::state_editor;

    void increment(std::int64_t amount = 1) { call(&grow_counter::increment, amount); }
};

} // namespace phoenix::crdt
