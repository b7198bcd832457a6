// A counter that can be incremented, decremented and reset.
//
//   resettable_counter visits;
//   auto delta = visits.increment(here, 3);
//   visits.reset(here);                     // forgets only what this replica has seen
//   visits.value();
//
// Each replica has a share: the totals of its increments and decrements. A reset records the totals that it has seen.
// These recorded totals are called floors, and are subtracted from the current totals. So a reset cancels only the
// changes that it has seen. These changes never come back, even if their deltas arrive late. If all changes of a
// replica have been reset, its next change starts a new share, to which the old floors do not apply. Removing a key
// from an or_map resets the key's counter.
//
// Deltas contain totals instead of single changes, so they may arrive repeatedly and in any order. The state usually
// holds one share per writer, plus the floors of the latest reset (or of several resets, if they were concurrent).
//
// A node folds (merges) the shares of its earlier runs into one, also inside maps and composites (gc.hpp).
//
// Incarnations must be below 2^63. Negative amounts throw errc::negative_amount. Totals above 2^63 - 1 throw
// errc::counter_overflow. value() saturates.
// Source: C. Baquero, P. S. Almeida, C. Lerche, The Problem with Embedded CRDT Counters and a Solution (2016).
#pragma once

#include <phoenix/crdt/detail/causal.hpp>
#include <phoenix/crdt/detail/dot_fun.hpp>
#include <phoenix/crdt/detail/max_map.hpp>
#include <phoenix/crdt/detail/store_members.hpp>
#include <phoenix/crdt/operations.hpp>

#include <concepts>
#include <cstdint>
#include <tuple>
#include <type_traits>
#include <variant>
#include <vector>

namespace phoenix::crdt {

namespace detail {

/// The totals of a replica since the write that started this share. `birth` is at least the dot::counter of that
/// write. This type also represents a floor: a snapshot of a share at the time of a reset.
///
/// In a folded share, the highest bit of the incarnation is set. Its first write only prepares it, so that resets
/// record a floor for it. The share counts from its second write on.
struct counter_share {
    replica_id replica;
    std::uint64_t birth = 0;
    std::int64_t plus = 0;
    std::int64_t minus = 0;

    friend bool operator==(const counter_share&, const counter_share&) = default;

    void write(byte_writer& out) const;
    [[nodiscard]] static counter_share read(byte_reader& in);
};

/// The floors that one reset recorded, sorted by replica and birth.
struct counter_floors {
    std::vector<counter_share> all;

    friend bool operator==(const counter_floors&, const counter_floors&) = default;

    void write(byte_writer& out) const { write_value(out, all); }

    [[nodiscard]] static counter_floors read(byte_reader& in);
};

} // namespace detail

/// A counter inside an or_map or a composite. The standalone counter is resettable_counter.
class resettable_counter_store : public detail::store_members<resettable_counter_store> {
public:
    class editor;

    using operations = counter_operations;
    using operation = std::variant<operations::increment, operations::decrement, operations::reset>;

    [[nodiscard]] std::int64_t value() const noexcept;

    /// True if there are changes that no reset has seen.
    [[nodiscard]] bool is_present() const noexcept;

    [[nodiscard]] bool may_compact() const noexcept;
    [[nodiscard]] bool needs_fold(const detail::fold_pass& pass) const noexcept;

    /// Drops completely reset shares, and prepared ones that have nothing left to replace. Then drops each reset whose
    /// floors no longer apply to any share.
    void compact(const detail::stable_dots& stable, detail::dot_changes& changes);

    template <class Visitor>
    void for_each_dot(Visitor&& visit) const {
        shares_.for_each_dot(visit);
        if constexpr (!std::same_as<std::remove_cvref_t<Visitor>, detail::data_collector>) {
            floors_.for_each_dot(visit);
        }
    }

    /// See detail/store_diff.hpp.
    [[nodiscard]] std::int64_t observe(const causal_context& /*context*/) const noexcept { return value(); }

    void explain(explanation& facts, const causal_context& context) const;

    [[nodiscard]] static constexpr auto members() noexcept {
        return std::tuple(&resettable_counter_store::shares_, &resettable_counter_store::floors_);
    }

private:
    using share_entry = detail::dot_fun<detail::counter_share>::entry;

    /// The shares of a node's former incarnations: their number, and their totals that were not reset.
    struct former_shares {
        std::size_t count = 0;
        detail::wide_sum plus = 0;
        detail::wide_sum minus = 0;
    };

    /// Calls visit(entry) for the latest share of each replica, and for its latest folded one. Older shares may still
    /// arrive and are skipped.
    template <class Visitor>
    void for_each_share(Visitor&& visit) const;

    [[nodiscard]] former_shares sum_former(const replica_id& folder) const noexcept;
    /// Returns the folded share that `folder` has prepared or completed; null if there is none.
    [[nodiscard]] const share_entry* find_folded(const replica_id& folder) const noexcept;
    /// True if the floors under this dot were written with a folded share that still exists.
    [[nodiscard]] bool belongs_to_fold(detail::compact_dot floors) const noexcept;

    /// The part of the share that has not been reset.
    [[nodiscard]] detail::counter_share unreset(const detail::counter_share& share) const noexcept;
    [[nodiscard]] bool is_reset(const detail::counter_share& share) const noexcept;

    /// The floors of a new reset: for each replica, the latest of its current totals and its earlier floors.
    [[nodiscard]] detail::counter_floors floors_of_reset() const;

    detail::dot_fun<detail::counter_share> shares_;
    detail::dot_fun<detail::counter_floors> floors_;
};

class resettable_counter_store::editor {
public:
    editor(resettable_counter_store& mine, resettable_counter_store& delta,
           detail::causal_edit& edit) noexcept
        : mine_(mine), delta_(delta), edit_(edit) {}

    void increment(std::int64_t amount = 1) { count("increment", amount, &detail::counter_share::plus); }

    void decrement(std::int64_t amount = 1) { count("decrement", amount, &detail::counter_share::minus); }

    /// Does nothing if all changes known to this replica were already reset.
    void reset();

    void apply(const operation& what);

    /// Called by causal::prepare_fold() and complete_fold(). Precondition: needs_fold(pass).
    void fold(detail::fold_pass& pass);

private:
    template <class Value>
    using part = detail::dot_fun<Value> resettable_counter_store::*;

    /// These two change the store and the delta alike.
    template <class Value>
    void insert(part<Value> to, detail::compact_dot minted, Value value);
    template <class Value>
    void erase(part<Value> from, detail::compact_dot under);

    void complete_fold(const replica_id& here);
    void count(const char* what, std::int64_t amount, std::int64_t detail::counter_share::* side);

    resettable_counter_store& mine_;
    resettable_counter_store& delta_;
    detail::causal_edit& edit_;
};

class resettable_counter : public causal<resettable_counter, resettable_counter_store> {
public:
    using operations = resettable_counter_store::operations;

    resettable_counter increment(const replica_id& here, std::int64_t amount = 1);
    resettable_counter decrement(const replica_id& here, std::int64_t amount = 1);
    resettable_counter reset(const replica_id& here);

    [[nodiscard]] std::int64_t value() const noexcept { return store().value(); }
};

} // namespace phoenix::crdt
