// A counter that never crosses a lower or upper bound, without coordination between replicas.
//
//   bounded_counter<0> stock;                 // bounded_counter<100, bound_side::upper> for booked seats
//   auto delta = stock.increment(here, 10);   // creates 10 rights to decrement, held by this replica
//   delta.join(stock.transfer(here, there, 4));
//   other.join(delta);
//   other.decrement(there, 3);                // more than 4 throws errc::insufficient_rights
//   stock.value();
//
// The counter starts at its bound. Each step away from the bound earns the replica the right to one step back, and each
// step back spends such a right. A step back without enough rights is refused, even if other replicas still have
// rights. So each replica checks only its own rights, and the bound holds during any network partition. A replica that
// lacks updates may refuse a valid step, but never accepts one that would cross the bound.
//
// value() reflects the updates that this state has seen. A step back may arrive before the step that created its right.
// If the known steps then lead beyond the bound, value() returns the bound until the missing step arrives. This cannot
// happen if replicas join only full states.
//
// Rights belong to one run of a node, called an incarnation. A replication::node takes over the rights of ended
// incarnations by itself, and object::acquire() fetches rights from other nodes. A step that a crash has lost gives its
// rights back, so wait for a consistency level before you rely on one (docs/reference/types.md, "Bounded counters").
//
// Amounts must not be negative (errc::negative_amount). A step beyond the range of std::int64_t is refused
// (errc::counter_overflow). If concurrent steps together exceed this range, value() throws the same error, and a diff
// shows the nearest limit. The state has two totals for each incarnation that has made a step, and one for each pair
// that transferred rights. A change takes time linear in the state. If it uses rights that another incarnation has
// created, its delta is the whole state.
// Source: V. Balegas et al., Extending Eventually Consistent Cloud Databases for Enforcing Numeric Invariants (2015).
#pragma once

#include <phoenix/crdt/detail/rights_matrix.hpp>
#include <phoenix/crdt/detail/state_editor.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/operations.hpp>

#include <algorithm>
#include <cstdint>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::crdt {

enum class bound_side : std::uint8_t {
    lower, ///< the value is at least the bound
    upper, ///< the value is at most the bound
};

/// The bound is part of the type, because it must be the same on all replicas.
template <std::int64_t Bound = 0, bound_side Side = bound_side::lower>
class bounded_counter {
public:
    class editor;

    using digest_type = bounded_counter;

    struct operations : counter_operations {
        struct transfer {
            replica_id to;
            std::int64_t amount = 1;

            friend bool operator==(const transfer&, const transfer&) = default;

            void write(byte_writer& out) const {
                detail::write_replica(out, to, nullptr);
                write_value(out, amount);
            }

            [[nodiscard]] static transfer read(byte_reader& in) {
                const replica_id to = detail::read_replica(in, nullptr);
                return {to, read_value<std::int64_t>(in)};
            }
        };
    };

    using operation = std::variant<typename operations::increment, typename operations::decrement,
                                   typename operations::transfer>;

    static constexpr std::int64_t bound = Bound;
    static constexpr bound_side side = Side;

    bounded_counter increment(const replica_id& here, std::int64_t amount = 1) {
        return Side == bound_side::lower ? recede("increment", here, amount)
                                         : approach("increment", here, amount);
    }

    bounded_counter decrement(const replica_id& here, std::int64_t amount = 1) {
        return Side == bound_side::lower ? approach("decrement", here, amount)
                                         : recede("decrement", here, amount);
    }

    /// Moves `amount` rights from the replica `here` to the replica `to`.
    bounded_counter transfer(const replica_id& here, const replica_id& to, std::int64_t amount) {
        return bounded_counter(
            rights_.give("transfer", here, to, detail::unsigned_amount("transfer", amount)));
    }

    [[nodiscard]] std::int64_t value() const { return detail::narrowed(exact_value()); }

    /// The amount by which `replica` may still move the value towards the bound, as far as this state knows.
    /// It is at most INT64_MAX, like the amount of one step.
    [[nodiscard]] std::int64_t rights(const replica_id& replica) const noexcept {
        return detail::saturated(rights_.rights(replica));
    }

    /// See keeps_rights (gc.hpp) for these two.
    void find_rights(std::vector<held_rights>& found) const { rights_.find_rights(found); }

    bounded_counter take_over(const replica_id& here, const replica_id& ended) {
        return bounded_counter(rights_.take_over(here, ended));
    }

    void join(const bounded_counter& theirs) { rights_.join(theirs.rights_); }

    [[nodiscard]] bounded_counter delta_and_merge(const bounded_counter& theirs) {
        return bounded_counter(rights_.delta_and_merge(theirs.rights_));
    }

    [[nodiscard]] bool leq(const bounded_counter& theirs) const noexcept {
        return rights_.leq(theirs.rights_);
    }

    [[nodiscard]] bool is_bottom() const noexcept { return rights_.is_bottom(); }

    [[nodiscard]] digest_type digest() const { return *this; }

    [[nodiscard]] bounded_counter delta_since(const digest_type& theirs) const {
        return bounded_counter(rights_.newer_than(theirs.rights_));
    }

    [[nodiscard]] std::vector<bounded_counter> decompose() const {
        std::vector<bounded_counter> parts;
        for (auto& each : rights_.decompose()) {
            parts.push_back(bounded_counter(std::move(each)));
        }
        return parts;
    }

    bounded_counter apply(const replica_id& here, const operation& what) {
        return std::visit(
            [&]<class What>(const What& each) {
                if constexpr (std::is_same_v<What, typename operations::increment>) {
                    return increment(here, each.amount);
                } else if constexpr (std::is_same_v<What, typename operations::decrement>) {
                    return decrement(here, each.amount);
                } else {
                    return transfer(here, each.to, each.amount);
                }
            },
            what);
    }

    /// See diff.hpp.
    [[nodiscard]] detail::observed_count<std::int64_t> observe() const noexcept {
        return detail::observed(exact_value());
    }

    void explain(explanation& facts) const { rights_.explain(facts); }

    friend bool operator==(const bounded_counter&, const bounded_counter&) = default;

    bounded_counter() = default;

    void write(byte_writer& out) const { rights_.write(out); }

    [[nodiscard]] static bounded_counter read(byte_reader& in) {
        return bounded_counter(detail::rights_matrix::read(in));
    }

private:
    explicit bounded_counter(detail::rights_matrix rights) noexcept : rights_(std::move(rights)) {}

    [[nodiscard]] detail::wide_sum exact_value() const noexcept {
        const detail::wide_sum distance = std::max<detail::wide_sum>(rights_.unspent(), 0);
        return Side == bound_side::lower ? Bound + distance : Bound - distance;
    }

    bounded_counter recede(const char* call, const replica_id& here, std::int64_t amount) {
        const std::uint64_t added = detail::unsigned_amount(call, amount);
        const detail::wide_sum distance = rights_.unspent() + added;
        const detail::wide_sum then = Side == bound_side::lower ? Bound + distance : Bound - distance;
        if (added > 0 && then != detail::saturated(then)) {
            throw_error(errc::counter_overflow,
                        std::string(call) + ": expected a value within 64 bits, found a change by " +
                            std::to_string(amount) + " that leads beyond them: count in a larger unit");
        }
        return bounded_counter(rights_.mint(call, here, added));
    }

    bounded_counter approach(const char* call, const replica_id& here, std::int64_t amount) {
        return bounded_counter(rights_.spend(call, here, detail::unsigned_amount(call, amount)));
    }

    detail::rights_matrix rights_;
};

template <std::int64_t Bound, bound_side Side>
class bounded_counter<Bound, Side>::editor : public detail::state_editor<bounded_counter> {
public:
    using detail::state_editor<bounded_counter>::state_editor;

    void increment(std::int64_t amount = 1) { this->call(&bounded_counter::increment, amount); }

    void decrement(std::int64_t amount = 1) { this->call(&bounded_counter::decrement, amount); }

    void transfer(const replica_id& to, std::int64_t amount) {
        this->call(&bounded_counter::transfer, to, amount);
    }
};

} // namespace phoenix::crdt
