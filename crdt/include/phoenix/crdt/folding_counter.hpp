// A counter that does not use more memory with each restart of a node. It can also be removed and forgotten.
//
//   folding_counter hits;
//   auto delta = hits.increment(here, 3);
//   other.join(delta);                      // counts once, however often it arrives
//   other.remove_all(there);                // removes these 3, but no concurrent increment
//
// Like a pn_counter, it has a share (two totals) for each writing replica. However, a node folds (merges) the shares of
// its earlier runs into one, and forgets shares that were reset (gc.hpp). Prefer this type to pn_counter if a
// counter outlives many restarts or may be removed. A share takes 64 bytes in memory, and about 12 when serialized.
//
// Negative amounts throw errc::negative_amount. A total above 2^64 - 1 throws errc::counter_overflow. value()
// saturates. Incarnations must be below 2^63. detail/share_table.hpp describes the representation.
#pragma once

#include <phoenix/crdt/detail/share_table.hpp>
#include <phoenix/crdt/detail/state_editor.hpp>
#include <phoenix/crdt/gc.hpp>
#include <phoenix/crdt/operations.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <variant>
#include <vector>

namespace phoenix::crdt {

extern template class detail::share_table<2>;

class folding_counter {
public:
    class editor;

    using digest_type = folding_counter;
    using operations = counter_operations;
    using operation = std::variant<operations::increment, operations::decrement>;
    using plain_form = detail::share_table<2>::plain_form;

    folding_counter increment(const replica_id& here, std::int64_t amount = 1);
    folding_counter decrement(const replica_id& here, std::int64_t amount = 1);
    folding_counter apply(const replica_id& here, const operation& what);

    [[nodiscard]] std::int64_t value() const noexcept;

    // --- The requirements of foldable and retiring (gc.hpp).

    folding_counter remove_all(const replica_id& here);

    [[nodiscard]] bool is_removed() const noexcept { return !shares_.is_present(); }

    [[nodiscard]] used_numbers start() const noexcept { return {.totals = above_}; }

    void start_above(const used_numbers& used) noexcept { above_ = std::max(above_, used.totals); }

    [[nodiscard]] bool has_garbage() const noexcept { return shares_.has_garbage(); }

    [[nodiscard]] bool has_writes_of(const replica_id& writer) const noexcept {
        return shares_.has_writes_of(writer);
    }

    void collect(const folding_counter& stable, const replica_id& here);

    void keep_only(std::span<const replica_id> writers) { shares_.keep_only(writers); }

    folding_counter prepare_fold(const replica_id& here);
    folding_counter complete_fold(const replica_id& here);
    /// Removes the share that prepare_fold() left unused, if the counter was reset and has not changed since `stable`.
    folding_counter retire(const replica_id& here, const folding_counter& stable);

    // --- The requirements of delta_crdt and decomposable (lattice.hpp).

    void join(const folding_counter& theirs) { shares_.join(theirs.shares_); }

    /// See detail/plain_form.hpp.
    [[nodiscard]] bool join_plain(plain_form& delta) {
        shares_.join(delta);
        return true;
    }

    [[nodiscard]] folding_counter delta_and_merge(const folding_counter& theirs);

    [[nodiscard]] bool leq(const folding_counter& theirs) const noexcept {
        return shares_.leq(theirs.shares_);
    }

    [[nodiscard]] bool is_bottom() const noexcept { return shares_.is_bottom(); }

    [[nodiscard]] folding_counter digest() const { return *this; }

    [[nodiscard]] folding_counter delta_since(const folding_counter& theirs) const;
    [[nodiscard]] std::vector<folding_counter> decompose() const;

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(shares_); }

    friend bool operator==(const folding_counter& a, const folding_counter& b) noexcept {
        return a.shares_ == b.shares_;
    }

    void write(byte_writer& out) const { shares_.write(out); }

    void write_content(byte_writer& out) const { shares_.write_content(out); }

    [[nodiscard]] static folding_counter read(byte_reader& in);

    /// See diff.hpp.
    [[nodiscard]] std::int64_t observe() const noexcept { return value(); }

    void explain(explanation& facts) const {
        shares_.explain(facts, shares::up, "increments");
        shares_.explain(facts, shares::down, "decrements");
    }

private:
    using shares = detail::share_table<2>;

    /// Joins the change into `delta`.
    void count(const replica_id& here, std::size_t lane, std::int64_t amount, folding_counter& delta);

    shares shares_;
    /// The total from which a new share of this replica starts counting; see start_above().
    std::uint64_t above_ = 0;
};

class folding_counter::editor : public detail::state_editor<folding_counter> {
public:
    using state_editor::state_editor;

    void increment(std::int64_t amount = 1) { state().count(here(), shares::up, amount, delta()); }

    void decrement(std::int64_t amount = 1) { state().count(here(), shares::down, amount, delta()); }

    void reset() { call(&folding_counter::remove_all); }
};

} // namespace phoenix::crdt
