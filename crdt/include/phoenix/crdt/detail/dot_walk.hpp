// Chooses the dots of each slice of a causal state (slice.hpp).
//
// Live dots come first, in ascending order. This order does not depend on the layout of the store, and lets a receiver
// extend its context at the end. Dots that the state gains meanwhile follow in further laps, since they may have
// replaced dots that were not reached in time. Removed dots come last. They descend, so that the receiver closes the
// gaps in its context from the end. The last slice adds all changes that the others have missed, so the slices together
// equal the state at that moment.
#pragma once

#include <phoenix/crdt/detail/causal_context.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <vector>

namespace phoenix::crdt::detail {

class dot_index;

/// A visitor for for_each_dot() that counts the dots in each slot.
struct dot_counter {
    std::span<std::size_t> counts;

    void operator()(compact_dot each) const noexcept { ++counts[each.slot()]; }

    void add_all(const dot_index& dots) const noexcept;
};

/// A visitor for for_each_dot() that gathers all dots except those of counters' resets, which stand for removals.
struct data_collector {
    std::vector<compact_dot> found;

    void operator()(compact_dot each) { found.push_back(each); }
};

/// A visitor for for_each_dot() that gathers all dots. Their slots refer to the context `named`.
struct dot_collector {
    const causal_context& named;
    /// The dots of large tables, and all others.
    causal_context found = {};
    std::vector<compact_dot> single = {};

    void operator()(compact_dot each);

    void add_all(const dot_index& dots);
};

/// A visitor for for_each_dot() that finds the lowest `count` dots from `first` to `last`. It may find further ones in
/// that range, in any order.
struct dot_search {
    compact_dot first;
    compact_dot last;
    std::size_t count;
    std::vector<compact_dot> found = {};
    /// The number of large tables that the search has met, and of the dots outside them.
    std::size_t large_tables = 0;
    std::size_t other_dots = 0;

    void operator()(compact_dot each);

    void add_all(const dot_index& dots);

    /// Lowers `last` if far more than `count` dots were found.
    void narrow();
};

class dot_walk {
public:
    /// Runs a search in the state's store.
    using finder = std::function<void(dot_search&)>;

    struct step {
        causal_context live;
        /// Further dots for the context of the slice.
        causal_context removed;
        bool is_last = false;
    };

    /// Returns about `count` live dots, or as many intervals of removed ones. `context` is that of the state.
    [[nodiscard]] step next(const causal_context& context, std::size_t count, const finder& find);

    /// After the last step of next(): true if the steps have missed changes of the state, which has `live` live dots.
    [[nodiscard]] bool has_missed(const causal_context& context, std::uint64_t live) const;

    /// Adds these changes to the last step. `live` has all live dots of the state.
    void add_missed(const causal_context& context, const causal_context& live, step& last) const;

    /// Returns exactly `count` live dots, except in the last step, which has fewer. The state must not change.
    [[nodiscard]] step next_live(const causal_context& context, std::size_t count, const finder& find);

    /// Returns the whole context, and at least one live dot of each replica that has any.
    [[nodiscard]] static step outline(const causal_context& context, const finder& find);

    /// True if the store contains a large table, and so few dots outside such tables that each step can visit them.
    [[nodiscard]] static bool has_large_table(const finder& find);

private:
    struct range {
        replica_id replica;
        std::uint64_t first;
        std::uint64_t last;
    };

    /// Returns about `count` live dots of the laps.
    [[nodiscard]] causal_context advance(const causal_context& context, std::size_t count,
                                         const finder& find);
    /// Fills `lap_` with the dots that no lap has covered, and returns their number.
    std::uint64_t begin_lap(const causal_context& context);
    /// Moves up to `count` live dots from `lap_` to `live`, and reduces `count`. Returns the ranges that it has passed.
    causal_context take_live(const causal_context& context, std::size_t& count, const finder& find,
                             causal_context& live);
    void note_removed(const causal_context& removed);
    [[nodiscard]] causal_context take_removed(std::size_t count);

    /// The rest of the current lap, in descending order.
    std::vector<range> lap_;
    std::uint64_t lap_dots_ = 0;
    /// The dots of all laps so far.
    causal_context covered_;
    /// The dots that the steps have had as live.
    causal_context taken_;
    /// The number of dots in the state's context at the last step.
    std::uint64_t known_dots_ = 0;
    std::uint64_t live_steps_ = 0;
    bool has_all_live_ = false;
    /// The removed dots that each step has passed. No inner vector is empty.
    std::vector<std::vector<range>> removed_;
    std::uint64_t removed_dots_ = 0;
};

} // namespace phoenix::crdt::detail
