// A counter that can be incremented and decremented (PN-Counter).
//
//   pn_counter stock;
//   auto delta = stock.increment(here, 10);
//   delta.join(stock.decrement(here, 3));
//   other.join(delta);                      // counts once, however often it arrives
//   stock.value();                          // 7
//
// The counter stores the totals of each replica's increments and decrements. A delta contains the writer's new total; a
// join keeps the higher total. The value may be negative. For a bound or a reset, use bounded_counter or
// resettable_counter. Amounts must not be negative (errc::negative_amount). A change throws errc::counter_overflow if a
// total would exceed 2^64 - 1, or if the value would leave the range of std::int64_t. If concurrent changes together
// take the value out of this range, value() throws the same error, and a diff shows the nearest limit.
//
// The counter takes 32 bytes of memory per writing replica, and about 8 when serialized. A change takes O(replicas). To
// ask for missing changes, a replica sends its digest(), which is the whole state. Source: M. Shapiro et al., A
// Comprehensive Study of Convergent and Commutative Replicated Data Types (2011), specification 7.
#pragma once

#include <phoenix/crdt/detail/replica_totals.hpp>
#include <phoenix/crdt/detail/state_editor.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/operations.hpp>

#include <cstdint>
#include <variant>

namespace phoenix::crdt {

extern template class max_map<replica_id, 2>;

class pn_counter : public detail::totals_lattice<pn_counter, 2> {
    friend detail::totals_lattice<pn_counter, 2>;

public:
    class editor;

    using operations = counter_operations;
    using operation = std::variant<operations::increment, operations::decrement>;

    pn_counter increment(const replica_id& here, std::int64_t amount = 1);
    pn_counter decrement(const replica_id& here, std::int64_t amount = 1);

    /// A compile error with advice, for a function that takes the state where it should take an editor.
    void increment(std::int64_t amount = 1) __attribute__((unavailable(
        "pass the writer's replica_id, or take an editor: [](auto counter) { counter.increment(); }")));

    [[nodiscard]] std::int64_t value() const;

    /// The sum of all increments by `replica`.
    [[nodiscard]] std::uint64_t added(const replica_id& replica) const noexcept {
        return totals_.find(replica)[plus];
    }

    /// The sum of all decrements by `replica`.
    [[nodiscard]] std::uint64_t taken(const replica_id& replica) const noexcept {
        return totals_.find(replica)[minus];
    }

    pn_counter apply(const replica_id& here, const operation& what);

    /// See diff.hpp.
    [[nodiscard]] detail::observed_count<std::int64_t> observe() const noexcept;

    void explain(explanation& facts) const;

private:
    static constexpr std::size_t plus = 0;
    static constexpr std::size_t minus = 1;

    pn_counter change(const char* call, const replica_id& here, std::size_t index, std::int64_t amount);
};

class pn_counter::editor : public detail::state_editor<pn_counter> {
public:
    using state_editor::state_editor;

    void increment(std::int64_t amount = 1) { delta().join(state().increment(here(), amount)); }

    void decrement(std::int64_t amount = 1) { call(&pn_counter::decrement, amount); }
};

extern template class detail::totals_lattice<pn_counter, 2>;

} // namespace phoenix::crdt
