// A dot store (dot_store.hpp) that maps a few dots to values, for registers and counters.
//
// The value of a dot never changes. A new value gets a new dot, which replaces the old one.
#pragma once

#include <phoenix/crdt/detail/dot_store.hpp>
#include <phoenix/crdt/detail/plain_causal.hpp>
#include <phoenix/crdt/detail/short_vector.hpp>
#include <phoenix/crdt/detail/sorted_keys.hpp>

#include <algorithm>
#include <bit>
#include <concepts>
#include <utility>

namespace phoenix::crdt::detail {

template <byte_value Value>
class dot_fun {
public:
    struct entry {
        template <class Source>
        entry(compact_dot d, Source&& from) : under(d), value(std::forward<Source>(from)) {}

        compact_dot under;
        Value value;

        [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(value); }
    };

    using storage = short_vector<entry, 1>;

    [[nodiscard]] bool empty() const noexcept { return entries_.empty(); }

    [[nodiscard]] std::size_t size() const noexcept { return entries_.size(); }

    /// Sorted by slot and counter.
    [[nodiscard]] typename storage::const_iterator begin() const noexcept { return entries_.begin(); }

    [[nodiscard]] typename storage::const_iterator end() const noexcept { return entries_.end(); }

    template <class Visitor>
    void for_each_dot(Visitor&& visit) const {
        for (const entry& each : entries_) {
            visit(each.under);
        }
    }

    [[nodiscard]] const Value* find(compact_dot d) const noexcept {
        const auto index = lower_bound(d);
        return index != entries_.end() && index->under == d ? &index->value : nullptr;
    }

    /// Returns null unless there is exactly one entry. The caller may replace it by one with a new dot.
    [[nodiscard]] entry* only() noexcept { return size() == 1 ? entries_.begin() : nullptr; }

    template <std::convertible_to<Value> Source = Value>
    void insert(compact_dot d, Source&& value) {
        if (entries_.empty() || entries_.back().under < d) [[likely]] {
            entries_.emplace_back(d, std::forward<Source>(value));
            return;
        }
        insert_among_others(entry(d, std::forward<Source>(value)));
    }

    /// Replaces one of the entries by one whose dot is higher, and has the same slot. Needs no memory.
    void replace(const entry& old, compact_dot d, Value&& value) {
        entry* target = entries_.begin() + (&old - entries_.begin());
        for (; target + 1 != entries_.end() && target[1].under < d; ++target) {
            *target = std::move(target[1]);
        }
        target->under = d;
        target->value = std::move(value);
    }

    void erase(compact_dot d) {
        const auto index = lower_bound(d);
        if (index != entries_.end() && index->under == d) {
            entries_.erase(index);
        }
    }

    void join(const dot_fun& theirs, const join_scope& scope, dot_changes& changes) {
        changes.added.make_room(theirs.size());
        changes.removed.make_room(size());
        entry* kept = entries_.begin();
        for (entry& mine : entries_) {
            if (scope.they_saw(mine.under) && theirs.find(scope.to_theirs(mine.under)) == nullptr) {
                changes.removed.push_back(mine.under);
            } else if (entry* const target = kept++; target != &mine) {
                *target = std::move(mine);
            }
        }
        entries_.truncate(kept);
        for (const entry& each : theirs.entries_) {
            const compact_dot d = scope.to_mine(each.under);
            if (!scope.we_saw(d)) {
                insert(d, each.value);
                changes.added.push_back(d);
            }
        }
    }

    /// Like join(), for a plain delta, whose dots it also adds to `context`. value_of(payload) returns a Value, and must
    /// not throw. Without memory, this may join only some of the delta's intervals.
    template <class Payload, class ValueOf>
    void join_plain(causal_context& context, const plain_causal<Payload>& delta, const ValueOf& value_of) {
        if (replaces_all(context, delta)) [[likely]] {
            const plain_context::range& part = delta.context().ranges().front();
            context.insert(0, part.dots);
            entry* target = entries_.begin();
            for (const auto& each : delta.entries()) {
                target->under = {0, each.by.counter};
                (target++)->value = value_of(each.value);
            }
            return;
        }
        for (const plain_context::range& part : delta.context().ranges()) {
            const replica_slot slot = context.slot_of(part.replica);
            const auto is_removed = [&](const entry& mine) {
                const std::uint64_t counter = mine.under.counter();
                return mine.under.slot() == slot && part.dots.first <= counter && counter <= part.dots.last &&
                       !delta.has_entry({part.replica, counter});
            };
            // The delta has at most 32 entries.
            std::uint64_t unseen = 0;
            std::size_t needed = size();
            for (std::size_t index = 0; index < delta.entries().size(); ++index) {
                if (const dot& by = delta.entries()[index].by;
                    part.contains(by) && !context.contains(compact_dot(slot, by.counter))) {
                    unseen |= std::uint64_t{1} << index;
                    ++needed;
                }
            }
            if (needed > entries_.capacity()) {
                entries_.reserve(needed -
                                 static_cast<std::size_t>(std::ranges::count_if(entries_, is_removed)));
            }
            context.insert(slot, part.dots);
            entries_.truncate(std::remove_if(entries_.begin(), entries_.end(), is_removed));
            for (; unseen != 0; unseen &= unseen - 1) {
                const auto& added = delta.entries()[static_cast<std::size_t>(std::countr_zero(unseen))];
                insert({slot, added.by.counter}, value_of(added.value));
            }
        }
    }

    /// Writes `value` under a new dot of `context`, in place of the entries for which is_replaced(dot, value) is true.
    /// Records that in a plain delta, with `payload` for the value. Changes no dot if it throws.
    template <class Payload, class Predicate>
    void replace_if(causal_context& context, const replica_id& here, plain_causal<Payload>& delta,
                    const Predicate& is_replaced, Value&& value, const Payload& payload) {
        const replica_slot slot = context.slot_of(here);
        const auto is_gone = [&](const entry& each) {
            return is_replaced(context.expand(each.under), each.value);
        };
        const entry* gone = nullptr;
        std::size_t gone_count = 0;
        for (const entry& each : entries_) {
            if (is_gone(each)) {
                gone = &each;
                ++gone_count;
            }
        }
        delta.make_room(gone_count);
        if (gone_count == 0) {
            entries_.reserve(size() + 1);
        }
        const interval minted = context.mint(slot, [&] {
            return std::any_of(begin(), end(), [&](const entry& each) { return each.under.slot() == slot; });
        });
        if (gone_count == 1 && gone->under.slot() == slot) [[likely]] {
            delta.remove({here, gone->under.counter()});
            replace(*gone, {slot, minted.last}, std::move(value));
        } else {
            for (std::size_t index = size(); index-- > 0;) {
                if (const entry& each = entries_[index]; is_gone(each)) {
                    delta.remove(context.expand(each.under));
                    entries_.erase(&each);
                }
            }
            insert({slot, minted.last}, std::move(value));
        }
        delta.add(here, minted, payload);
    }

    void clear(dot_changes& changes) {
        changes.removed.make_room(size());
        for_each_dot([&](compact_dot each) { changes.removed.push_back(each); });
        entries_.clear();
    }

    [[nodiscard]] dot_fun restricted(const slot_map& slots, const causal_context& wanted) const {
        dot_fun kept;
        for (const entry& each : entries_) {
            if (is_wanted(each.under, slots, wanted)) {
                kept.insert(slots(each.under), each.value);
            }
        }
        return kept;
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(entries_); }

    [[nodiscard]] bool equals(const dot_fun& theirs, const slot_map& slots) const {
        if (size() != theirs.size()) {
            return false;
        }
        for (const entry& each : entries_) {
            const Value* const found = slots.knows(each.under) ? theirs.find(slots(each.under)) : nullptr;
            if (found == nullptr || !(*found == each.value)) {
                return false;
            }
        }
        return true;
    }

    void write(byte_writer& out, const slot_ranks& ranks) const {
        out.write_varint(size());
        if (size() == 1) [[likely]] {
            write_entry(out, ranks, entries_.front());
        } else if (!empty() && entries_.front().under.slot() == entries_.back().under.slot()) {
            std::for_each(begin(), end(), [&](const entry& each) { write_entry(out, ranks, each); });
        } else if (!empty()) {
            write_sorted(out, ranks);
        }
    }

    [[nodiscard]] static dot_fun read(byte_reader& in, const causal_context& context) {
        dot_fun made;
        for (std::size_t left = in.read_count(2, "dots with values"); left > 0; --left) {
            const std::size_t at = in.position();
            const compact_dot d = read_dot(in, context);
            if (!made.empty() && d <= made.entries_.back().under) {
                byte_reader::fail_at(at, "dots in ascending order, each once");
            }
            made.entries_.emplace_back(d, read_value<Value>(in));
        }
        return made;
    }

private:
    [[nodiscard]] const entry* lower_bound(compact_dot d) const noexcept {
        const entry* first = entries_.begin();
        for (std::size_t count = size(); count > 0;) {
            const std::size_t half = count / 2;
            if (first[half].under.word() < d.word()) {
                first += half + 1;
                count -= half + 1;
            } else {
                count = half;
            }
        }
        return first;
    }

    /// True if the delta is the next one of the only writer, and replaces all entries by as many new ones.
    template <class Payload>
    [[nodiscard]] bool replaces_all(const causal_context& context, const plain_causal<Payload>& delta) const {
        const interval* const known = context.only_interval();
        if (known == nullptr || empty() || delta.entries().size() != size() ||
            delta.context().ranges().size() != 1) {
            return false;
        }
        const plain_context::range& part = delta.context().ranges().front();
        return part.replica == context.replica(0) && part.dots.first <= entries_.front().under.counter() &&
               known->last < delta.entries().front().by.counter;
    }

    [[gnu::noinline]] void insert_among_others(entry&& added) {
        const entry* const index = lower_bound(added.under);
        PHOENIX_ASSERT(index == entries_.end() || index->under != added.under, "a dot is minted once",
                       added.under.counter());
        entries_.insert(index, std::move(added));
    }

    static void write_entry(byte_writer& out, const slot_ranks& ranks, const entry& written) {
        ranks.write_dot(out, written.under);
        write_value(out, written.value);
    }

    [[gnu::cold]] void write_sorted(byte_writer& out, const slot_ranks& ranks) const {
        entry_pointers<entry> sorted;
        for (const entry& each : entries_) {
            sorted.all.push_back({ranks(each.under).word(), &each});
        }
        sort_by_rank({sorted.all.begin(), sorted.all.size()});
        for (const entry* const each : sorted) {
            write_entry(out, ranks, *each);
        }
    }

    storage entries_;
};

} // namespace phoenix::crdt::detail
