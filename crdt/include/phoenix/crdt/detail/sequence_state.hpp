// The replicated state of a sequence: its elements in order, their values, and the join of two such states.
//
// sequence<Value> derives from this class and adds the interface of a list. lattice.hpp documents the common members.
#pragma once

#include <phoenix/crdt/detail/causal.hpp>
#include <phoenix/crdt/detail/checked_iterator.hpp>
#include <phoenix/crdt/detail/sequence_tree.hpp>
#include <phoenix/crdt/detail/sequence_values.hpp>
#include <phoenix/crdt/slice.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace phoenix::crdt::detail {

template <class Derived, class Value>
class sequence_state {
public:
    using digest_type = causal_digest;

    static constexpr bool has_tombstones = true;

    void join(const Derived& theirs) { merge(theirs, nullptr); }

    [[nodiscard]] Derived delta_and_merge(const Derived& theirs) {
        Derived fresh;
        merge(theirs, &fresh);
        return fresh;
    }

    [[nodiscard]] bool leq(const Derived& theirs) const;

    [[nodiscard]] bool is_bottom() const noexcept { return seen_.empty(); }

    [[nodiscard]] digest_type digest(std::uint64_t seed = 0) const { return {seen_, live(), seed}; }

    [[nodiscard]] Derived delta_since(const digest_type& theirs) const;

    /// One part for each element, live or erased.
    [[nodiscard]] std::vector<Derived> decompose() const;

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const {
        return meter(seen_) + meter(tree_) + meter(values_);
    }

    friend bool operator==(const Derived& a, const Derived& b) { return a.equals(b); }

    void write(byte_writer& out) const;
    [[nodiscard]] static Derived read(byte_reader& in);

    /// Writes the dots and values of the live elements in list order. Their parents differ after garbage collection.
    void write_content(byte_writer& out) const;

    // --- The requirements of `removable` (gc.hpp) and `sliceable` (slice.hpp).

    Derived remove_all(const replica_id& /*here*/) { return erase_spans(tree_.live_spans()); }

    [[nodiscard]] bool is_removed() const noexcept { return !tree_.has_live(); }

    [[nodiscard]] bool has_garbage() const { return tree_.has_garbage(seen_); }

    [[nodiscard]] bool is_large(slice_purpose purpose) const noexcept {
        return purpose == slice_purpose::collect && tree_.span_count() + tree_.size() > unsliced_entries_max;
    }

    [[nodiscard]] Derived slice(slice_cursor& cursor) const;

    /// Also attaches the elements of `stable` that still wait to the root, and returns that as a delta. Their parents
    /// were lost with all replicas that had them.
    Derived collect(const Derived& stable, const replica_id& here);

    // --- Other functions.

    /// The dots of all elements, including tombstones. live() omits the dots of erased elements.
    [[nodiscard]] const causal_context& context() const noexcept { return seen_; }

    [[nodiscard]] causal_context live() const { return tree_.live(seen_); }

    /// True if no element waits for a missing parent (sequence_tree.hpp).
    [[nodiscard]] bool complete() const noexcept { return tree_.complete(); }

    /// Number of spans (sequence_tree.hpp) that store the elements, live or erased.
    [[nodiscard]] std::size_t passage_count() const noexcept { return tree_.span_count(); }

protected:
    /// True for types whose values are serialized as one raw byte each.
    static constexpr bool raw = sizeof(Value) == 1 && std::integral<Value> && !std::same_as<Value, bool>;

    /// Joins `theirs`, and adds the new part to `fresh` unless that is null. Calls on_new(span) before it takes a span
    /// of `theirs`, unless this state is bottom.
    template <class OnNew>
    void merge(const Derived& theirs, Derived* fresh, OnNew on_new);

    /// Copies the elements of `span` from another state. Precondition: none of them is present here.
    void take(const sequence_state& from, const sequence_span& span);

    /// Erases live spans, and returns the delta.
    Derived erase_spans(const std::vector<sequence_span>& spans);

    /// Converts a dot of `from` into a dot of this state, where the same replica may have another slot.
    [[nodiscard]] compact_dot slotted(compact_dot theirs, const sequence_state& from) {
        return is_root(theirs)
                   ? theirs
                   : compact_dot(seen_.slot_of(from.seen_.replica(theirs.slot())), theirs.counter());
    }

    causal_context seen_;
    sequence_tree tree_;
    sequence_values<Value> values_;
    /// The last element that was inserted into this copy, which is neither compared nor encoded. It lets the next one
    /// continue the run, whereas `seen_` cannot tell whether a higher number was collected.
    dot last_inserted_;
    revision revision_;

private:
    template <class...>
    friend class converter;

    void merge(const Derived& theirs, Derived* fresh) {
        merge(theirs, fresh, [](const sequence_span&) {});
    }

    [[nodiscard]] bool equals(const sequence_state& other) const;
    void write_values(byte_writer& out, const sequence_span& span) const;

    /// Rebuilds the tree without visiting the tombstones that it drops.
    void drop_tombstones(const sequence_state& stable);
};

template <class Derived, class Value>
void sequence_state<Derived, Value>::take(const sequence_state& from, const sequence_span& span) {
    sequence_span mine = span;
    mine.first = slotted(span.first, from);
    mine.parent = slotted(span.parent, from);
    if (span.live) {
        std::uint64_t next = span.first.counter();
        from.values_.for_each_part(span.slot(), span.counters(), [&](std::span<const Value> part) {
            values_.insert(compact_dot(mine.slot(), next), part);
            next += part.size();
        });
    }
    seen_.insert(mine.slot(), mine.counters());
    tree_.add(mine, seen_);
}

template <class Derived, class Value>
template <class OnNew>
void sequence_state<Derived, Value>::merge(const Derived& theirs, Derived* fresh, OnNew on_new) {
    if (static_cast<const sequence_state*>(&theirs) == this) {
        return;
    }
    revision_.advance();
    if (is_bottom()) {
        const dot own = last_inserted_;
        *this = static_cast<const sequence_state&>(theirs);
        last_inserted_ = own;
        if (fresh != nullptr) {
            *fresh = theirs;
        }
        return;
    }
    // First add their replicas to `seen_`. An exception here is harmless, because replicas without dots have no effect.
    for (std::size_t slot = 0; slot < theirs.seen_.slot_count(); ++slot) {
        seen_.slot_of(theirs.seen_.replica(static_cast<replica_slot>(slot)));
    }
    theirs.tree_.for_each([&](const sequence_span& span) {
        const replica_slot slot = seen_.find_slot(theirs.seen_.replica(span.slot()));
        for (std::uint64_t next = span.first.counter(); next <= span.last();) {
            // Starting at `next`, find the longest part whose elements are either all known or all unknown.
            const dot_intervals& known = seen_.known(slot);
            const auto after = std::upper_bound(
                known.begin(), known.end(), next,
                [](std::uint64_t value, const interval& each) { return value < each.first; });
            const bool is_known = after != known.begin() && next <= (after - 1)->last;
            std::uint64_t last = span.last();
            if (is_known) {
                last = std::min(last, (after - 1)->last);
            } else if (after != known.end()) {
                last = std::min(last, after->first - 1);
            }
            if (!is_known) {
                on_new(span.part({next, last}));
                take(theirs, span.part({next, last}));
                if (fresh != nullptr) {
                    fresh->take(theirs, span.part({next, last}));
                }
            } else if (!span.live) {
                tree_.erase(slot, {next, last}, [&](interval part) {
                    values_.erase(slot, part);
                    if (fresh != nullptr) {
                        fresh->take(theirs, span.part(part));
                    }
                });
            }
            next = last + 1;
        }
    });
    for (auto moved = tree_.better_parents(seen_, theirs.tree_, theirs.seen_); !moved.empty();
         moved = tree_.better_parents(seen_, theirs.tree_, theirs.seen_)) {
        tree_.reattach(std::move(moved), seen_);
        if (fresh != nullptr) {
            *fresh = theirs;
        }
    }
}

template <class Derived, class Value>
Derived sequence_state<Derived, Value>::erase_spans(const std::vector<sequence_span>& spans) {
    Derived delta;
    revision_.advance();
    for (sequence_span span : spans) {
        tree_.erase(span.slot(), span.counters(), [&](interval part) { values_.erase(span.slot(), part); });
        span.live = false;
        delta.take(*this, span);
    }
    return delta;
}

template <class Derived, class Value>
Derived sequence_state<Derived, Value>::slice(slice_cursor& cursor) const {
    cursor.is_done = true;
    if (cursor.purpose != slice_purpose::collect) {
        return static_cast<const Derived&>(*this);
    }
    Derived made;
    // collect() needs only the dots, so each interval becomes one run.
    seen_.without(live()).for_each_interval(
        [&](const replica_id& replica, std::uint64_t first, std::uint64_t last) {
            made.take(*this, {.first = compact_dot(seen_.find_slot(replica), first),
                              .length = last - first + 1,
                              .live = false});
        });
    for (const sequence_span& span : tree_.orphans()) {
        made.take(*this, span);
    }
    return made;
}

template <class Derived, class Value>
void sequence_state<Derived, Value>::drop_tombstones(const sequence_state& stable) {
    const causal_context tombstones = seen_.without(live());
    const causal_context erased = stable.seen_.without(stable.live()).common_with(tombstones);
    // After a slow barrier, most tombstones may be recent. The next collection drops them without visiting them.
    const std::uint64_t recent = tombstones.count() - erased.count();
    if (erased.empty() || (recent > unsliced_entries_max && recent > erased.count())) {
        return;
    }
    sequence_state rebuilt;
    for (sequence_span span : tree_.needed_for(seen_.without(erased), seen_)) {
        if (span.parent.slot() == span.slot() && span.parent.counter() > span.first.counter()) {
            return; // Only a forged element descends from a later one of its writer. read() refuses such a parent.
        }
        span.first = rebuilt.slotted(span.first, *this);
        span.parent = rebuilt.slotted(span.parent, *this);
        rebuilt.seen_.insert(span.slot(), span.counters());
        rebuilt.tree_.add(span, rebuilt.seen_);
    }
    std::vector<replica_slot> former(rebuilt.seen_.slot_count());
    for (std::size_t slot = 0; slot < former.size(); ++slot) {
        former[slot] = seen_.find_slot(rebuilt.seen_.replica(static_cast<replica_slot>(slot)));
    }
    values_.renumber(former);
    // Elements of the same writer may also have come by a join, from a node that had borrowed its dots.
    last_inserted_.counter = std::max(last_inserted_.counter, seen_.max(last_inserted_.replica));
    seen_ = std::move(rebuilt.seen_);
    tree_.replace_by(std::move(rebuilt.tree_));
}

template <class Derived, class Value>
Derived sequence_state<Derived, Value>::collect(const Derived& stable, const replica_id& /*here*/) {
    drop_tombstones(stable);
    Derived delta;
    for (const sequence_span& span : tree_.orphans()) {
        if (stable.seen_.contains(seen_.expand(span.first))) {
            delta.take(*this, {.first = span.first, .length = 1});
        }
    }
    join(delta);
    return delta;
}

template <class Derived, class Value>
bool sequence_state<Derived, Value>::leq(const Derived& theirs) const {
    if (!theirs.seen_.includes(seen_)) {
        return false;
    }
    bool erased_there = true;
    tree_.for_each([&](const sequence_span& mine) {
        if (!mine.live && erased_there) {
            theirs.tree_.for_each_in(
                theirs.seen_.find_slot(seen_.replica(mine.slot())), mine.counters(),
                [&](const sequence_span& other) { erased_there = erased_there && !other.live; });
        }
    });
    return erased_there && theirs.tree_.better_parents(theirs.seen_, tree_, seen_).empty();
}

template <class Derived, class Value>
Derived sequence_state<Derived, Value>::delta_since(const digest_type& theirs) const {
    causal_context wanted = seen_.without(theirs.seen());
    wanted.join(theirs.removed_from(seen_, live()));
    Derived delta;
    wanted.for_each_interval([&](const replica_id& replica, std::uint64_t first, std::uint64_t last) {
        tree_.for_each_in(seen_.find_slot(replica), {first, last},
                          [&](const sequence_span& span) { delta.take(*this, span); });
    });
    return delta;
}

template <class Derived, class Value>
std::vector<Derived> sequence_state<Derived, Value>::decompose() const {
    std::vector<Derived> parts;
    tree_.for_each([&](const sequence_span& span) {
        for (std::uint64_t counter = span.first.counter(); counter <= span.last(); ++counter) {
            parts.emplace_back();
            parts.back().take(*this, span.part({counter, counter}));
        }
    });
    return parts;
}

template <class Derived, class Value>
bool sequence_state<Derived, Value>::equals(const sequence_state& other) const {
    if (!(seen_ == other.seen_)) {
        return false;
    }
    const auto same_dot = [&](compact_dot mine, compact_dot theirs) {
        return is_root(mine) || is_root(theirs) ? mine == theirs
                                                : seen_.expand(mine) == other.seen_.expand(theirs);
    };
    for (const replica_slot slot : seen_.sorted_slots()) {
        const replica_slot their_slot = other.seen_.find_slot(seen_.replica(slot));
        const auto mine = tree_.runs(slot);
        const auto theirs = other.tree_.runs(their_slot);
        const bool same_runs = std::ranges::equal(mine, theirs, [&](const auto& a, const auto& b) {
            return a.span.counters() == b.span.counters() && a.span.side == b.span.side &&
                   a.span.precedence == b.span.precedence && same_dot(a.span.parent, b.span.parent) &&
                   std::ranges::equal(a.stretches, b.stretches);
        });
        if (!same_runs) {
            return false;
        }
        for (const sequence_run& run : mine) {
            bool same_values = true;
            run.for_each_stretch([&](const sequence_span& part) {
                if (!part.live) {
                    return;
                }
                std::uint64_t next = part.first.counter();
                values_.for_each_part(slot, part.counters(), [&](std::span<const Value> values) {
                    for (const Value& each : values) {
                        same_values = same_values && each == other.values_.from(their_slot, next).front();
                        ++next;
                    }
                });
            });
            if (!same_values) {
                return false;
            }
        }
    }
    return true;
}

template <class Derived, class Value>
void sequence_state<Derived, Value>::write(byte_writer& out) const {
    const sequence_replicas replicas(tree_, seen_);
    out.write_varint(replicas.sorted.size());
    for (const replica_slot slot : replicas.sorted) {
        write_value(out, seen_.replica(slot));
    }
    for (const replica_slot slot : replicas.sorted) {
        const auto runs = tree_.runs(slot);
        out.write_varint(runs.size());
        std::uint64_t before = 0;
        for (const sequence_run& run : runs) {
            write_run(out, run, before, replicas);
            run.for_each_stretch([&](const sequence_span& part) {
                if (part.live) {
                    write_values(out, part);
                }
            });
            before = run.span.last();
        }
    }
}

template <class Derived, class Value>
void sequence_state<Derived, Value>::write_content(byte_writer& out) const {
    out.write_varint(tree_.size());
    for (const sequence_span& span : tree_.content(seen_)) {
        out.write_varint(span.length);
        write_value(out, seen_.replica(span.slot()));
        out.write_varint(span.first.counter());
        write_values(out, span);
    }
    out.write_varint(0);
}

template <class Derived, class Value>
void sequence_state<Derived, Value>::write_values(byte_writer& out, const sequence_span& span) const {
    values_.for_each_part(span.slot(), span.counters(), [&](std::span<const Value> values) {
        if constexpr (raw) {
            out.write_raw(std::as_bytes(values));
        } else {
            for (const Value& each : values) {
                write_value(out, each);
            }
        }
    });
}

template <class Derived, class Value>
Derived sequence_state<Derived, Value>::read(byte_reader& in) {
    Derived made;
    std::vector<bool> used = read_replicas(in, made.seen_);
    for (std::size_t rank = 0; rank < used.size(); ++rank) {
        const auto slot = static_cast<replica_slot>(rank);
        std::uint64_t before = 0;
        for (std::size_t left = in.read_count(2, "runs"); left > 0; --left) {
            const std::size_t at = in.position();
            const sequence_run run = read_run(in, slot, before, used);
            run.for_each_stretch([&](const sequence_span& part) {
                if (part.live) {
                    if (part.length > in.remaining()) {
                        byte_reader::fail_at(at, "no more values than fit into the remaining bytes, found " +
                                                     std::to_string(part.length));
                    }
                    for (std::uint64_t i = 0; i < part.length; ++i) {
                        if constexpr (raw) {
                            made.values_.insert(slot, part.first.counter() + i,
                                                static_cast<Value>(in.read_byte()));
                        } else {
                            made.values_.insert(slot, part.first.counter() + i, read_value<Value>(in));
                        }
                    }
                }
                made.seen_.insert(slot, part.counters());
                made.tree_.add(part, made.seen_);
            });
            before = run.span.last();
            used[rank] = true;
        }
    }
    if (std::ranges::contains(used, false)) {
        in.fail("only replicas that wrote an element or the parent of one");
    }
    return made;
}

} // namespace phoenix::crdt::detail
