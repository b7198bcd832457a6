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
#include <vector>

namespace phoenix::crdt::detail {

class dot_index;

/// A visitor for for_each_dot(), for work that is too rare to be compiled for each store.
class dot_visitor {
public:
    virtual void operator()(compact_dot each) = 0;

    /// Takes the dots of a large table.
    virtual void add_all(const dot_index& dots) = 0;

    /// Lets a table skip its remaining entries.
    bool is_done = false;

protected:
    ~dot_visitor() = default;
};

/// A reference to a dot store of any type.
class dot_source {
public:
    template <class Store>
    [[nodiscard]] static dot_source of(const Store& store) noexcept {
        return {&store, [](const void* erased, dot_visitor& visitor) {
                    static_cast<const Store*>(erased)->for_each_dot(visitor);
                }};
    }

    void visit(dot_visitor& visitor) const { for_each_dot_(store_, visitor); }

    [[nodiscard]] bool has_dot_in(replica_slot slot) const;

    // `context` is that of the state which contains the store.

    [[nodiscard]] causal_context dots(const causal_context& context) const;
    /// Returns the lowest counter in each slot; the highest 64-bit number for a slot without dots.
    [[nodiscard]] std::vector<std::uint64_t> lowest_by_slot(const causal_context& context) const;
    [[nodiscard]] std::size_t count() const;

private:
    using traversal = void (*)(const void* store, dot_visitor& visitor);

    dot_source(const void* store, traversal for_each_dot) noexcept
        : store_(store), for_each_dot_(for_each_dot) {}

    const void* store_;
    traversal for_each_dot_;
};

class dot_walk {
public:
    struct step {
        causal_context live;
        /// Further dots for the context of the slice.
        causal_context removed;
        bool is_last = false;
    };

    /// Returns about `count` live dots, or as many intervals of removed ones. `context` is that of the state.
    [[nodiscard]] step next(const causal_context& context, std::size_t count, const dot_source& store);

    /// After the last step of next(): true if the steps have missed changes of the state, which has `live` live dots.
    [[nodiscard]] bool has_missed(const causal_context& context, std::uint64_t live) const;

    /// Adds these changes to the last step. `live` has all live dots of the state.
    void add_missed(const causal_context& context, const causal_context& live, step& last) const;

    /// Returns exactly `count` live dots, except in the last step, which has fewer. The state must not change.
    [[nodiscard]] step next_live(const causal_context& context, std::size_t count, const dot_source& store);

    /// Returns the whole context, and at least one live dot of each replica that has any.
    [[nodiscard]] static step outline(const causal_context& context, const dot_source& store);

    /// True if the store contains a large table, and so few dots outside such tables that each step can visit them.
    [[nodiscard]] static bool has_large_table(const dot_source& store);

private:
    struct range {
        replica_id replica;
        std::uint64_t first;
        std::uint64_t last;
    };

    /// Returns about `count` live dots of the laps.
    [[nodiscard]] causal_context advance(const causal_context& context, std::size_t count,
                                         const dot_source& store);
    /// Fills `lap_` with the dots that no lap has covered, and returns their number.
    std::uint64_t begin_lap(const causal_context& context);
    /// Moves up to `count` live dots from `lap_` to `live`, and reduces `count`. Returns the ranges that it has passed.
    causal_context take_live(const causal_context& context, std::size_t& count, const dot_source& store,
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
