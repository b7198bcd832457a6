// A counter that can be incremented, decremented and reset.
//
//   resettable_counter visits;
//   other.join(visits.increment(here, 3));  // counts once, however often it arrives
//   visits.join(other.reset(there));        // removes these 3, but no concurrent increment
//   other.join(visits.tidy(here));          // only tombstones are left
//
// Each writer has a *share*: the totals of its increments and decrements, under the dot of its latest change. A reset
// removes the shares that it has seen. Removing a key from an or_map resets the key's counter.
//
// A concurrent change sends its share's totals again, including the part that was reset. So a reset leaves a *floor*
// for each share of another writer: the totals that it has seen, which are subtracted. Only that writer knows when no
// such change can follow. It drops the floor in tidy(), or with its next write to the counter.
//
// fold() replaces the shares and floors of writers that have ended by a *sum* (gc.hpp). One of these shares stays as
// the *anchor*, and the sum counts only while that exists. So a concurrent reset removes the sum, too.
//
// Deltas may arrive repeatedly and in any order. While an earlier delta of a replica is missing, though, an old total
// of that replica can show although it was reset. Nodes deliver each replica's deltas in order, and call tidy() and
// fold().
//
// Negative amounts throw errc::negative_amount. A total above 2^64 - 1 throws errc::counter_overflow. So does value()
// while the count is outside the range of std::int64_t; a diff then shows the nearest limit.
// Source: C. Baquero, P. S. Almeida, C. Lerche, The Problem with Embedded CRDT Counters and a Solution (2016).
// tests/models/watermarks.py has a model of these rules.
#pragma once

#include <phoenix/crdt/detail/causal.hpp>
#include <phoenix/crdt/detail/counter_entry.hpp>
#include <phoenix/crdt/detail/dot_fun.hpp>
#include <phoenix/crdt/detail/max_map.hpp>
#include <phoenix/crdt/detail/observed_count.hpp>
#include <phoenix/crdt/detail/store_members.hpp>
#include <phoenix/crdt/detail/wrapped_store.hpp>
#include <phoenix/crdt/operations.hpp>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <variant>

namespace phoenix::crdt {

/// A counter inside an or_map or a composite. The standalone counter is resettable_counter.
class resettable_counter_store
    : public detail::wrapped_store<resettable_counter_store, detail::dot_fun<detail::counter_entry>> {
public:
    class editor;

    using operations = counter_operations;
    using operation = std::variant<operations::increment, operations::decrement, operations::reset>;

    /// Throws errc::counter_overflow if the count does not fit.
    [[nodiscard]] std::int64_t value() const;

    [[nodiscard]] detail::wide_sum exact_value() const noexcept;

    /// True if there are changes that no reset has seen, even if they cancel out.
    [[nodiscard]] bool is_present() const noexcept {
        return !empty() && ((inner_.size() == 1 && inner_.begin()->value.is_share()) || any_share_counts());
    }

    /// True if there is a floor.
    [[nodiscard]] bool may_tidy() const noexcept {
        return std::any_of(inner_.begin(), inner_.end(),
                           [](const entry& each) { return each.value.is_floor(); });
    }

    [[nodiscard]] bool needs_fold(const detail::fold_pass& pass) const noexcept;

    /// See causal::join_register(). The counter may have further writers.
    [[nodiscard]] bool join_register(detail::plain_count& delta, causal_context& context);

    /// See detail/store_diff.hpp.
    [[nodiscard]] detail::observed_count<std::int64_t> observe(const causal_context& context) const noexcept;

    void explain(explanation& facts, const causal_context& context) const;

    [[nodiscard]] static resettable_counter_store read(byte_reader& in, const causal_context& context);

private:
    using entry = detail::dot_fun<detail::counter_entry>::entry;

    /// A range of the entries that contains all floors and sums. Without it, value() would take quadratic time.
    struct corrections {
        const entry* first = nullptr;
        const entry* last = nullptr;
    };

    struct fold_plan {
        bool is_needed = false;
        /// Null if nothing counts, so that no sum is needed.
        const entry* anchor = nullptr;
        detail::counter_amounts sum;
    };

    [[nodiscard]] corrections find_corrections() const noexcept;
    /// Returns the highest floor of a share.
    [[nodiscard]] static detail::counter_amounts floor_of(const entry& share, corrections known) noexcept;
    /// Returns the amounts that an entry adds to the value; nothing if it does not count. An anchor adds its sum.
    [[nodiscard]] std::optional<detail::counter_amounts> worth_of(const entry& share,
                                                                  corrections known) const noexcept;
    [[nodiscard]] bool any_share_counts() const noexcept;
    [[nodiscard]] bool has_floor_for(const replica_id& writer) const noexcept;
    [[nodiscard]] fold_plan plan_fold(const dot_vector& ended) const noexcept;
    /// True if the entry is a floor that the mask of this pass has brought.
    [[nodiscard]] static bool is_masked(const entry& each, const detail::fold_pass& pass) noexcept;

    /// Returns the share with the highest dot in this slot; null if there is none.
    [[nodiscard]] const entry* find_share(detail::replica_slot slot) const noexcept;
};

class resettable_counter_store::editor {
public:
    editor(resettable_counter_store& mine, resettable_counter_store& delta,
           detail::causal_edit& edit) noexcept
        : mine_(mine), delta_(delta), edit_(edit) {}

    void increment(std::int64_t amount = 1) {
        if (amount < 0 || !try_add(amount)) [[unlikely]] {
            refuse("increment", amount);
        }
    }

    void decrement(std::int64_t amount = 1) {
        if (amount < 0 || !try_add(-amount)) [[unlikely]] {
            refuse("decrement", amount);
        }
    }

    /// Adds an amount of either sign. Returns false, and changes nothing, if a total would exceed 2^64 - 1.
    [[nodiscard]] bool try_add(std::int64_t amount);

    /// Does nothing if all changes known to this replica were already reset.
    void reset();

    void apply(const operation& what);

    /// Called by causal::tidy(), fold() and remove_masked(). Precondition: needs_fold(pass).
    void fold(detail::fold_pass& pass);

private:
    [[noreturn]] static void refuse(const char* call, std::int64_t amount);

    [[nodiscard]] replica_id here() const noexcept { return edit_.context().replica(edit_.here()); }

    /// Moves the floors of this writer's shares into these shares, and removes those in which nothing counts.
    void absorb_floors();
    void fold_ended(const dot_vector& ended);
    void renew_masked_floors(const detail::fold_pass& pass);

    // These change the store and the delta alike.
    void insert(detail::compact_dot minted, const detail::counter_entry& added);
    void erase(detail::compact_dot under);
    void erase_with_names(const entry& gone);

    resettable_counter_store& mine_;
    resettable_counter_store& delta_;
    detail::causal_edit& edit_;
};

class resettable_counter : public causal<resettable_counter, resettable_counter_store> {
public:
    using operations = resettable_counter_store::operations;
    using plain_form = detail::plain_count;

    resettable_counter increment(const replica_id& here, std::int64_t amount = 1);
    resettable_counter decrement(const replica_id& here, std::int64_t amount = 1);
    resettable_counter reset(const replica_id& here);

    [[nodiscard]] std::int64_t value() const { return store().value(); }

    /// See detail/plain_form.hpp.
    [[nodiscard]] bool join_plain(plain_form& delta) { return join_register(delta); }
};

} // namespace phoenix::crdt
