// A dot store (dot_store.hpp) that maps a few dots to values, for registers and counters.
//
// The value of a dot never changes. A new value gets a new dot, which replaces the old one.
#pragma once

#include <phoenix/crdt/detail/dot_store.hpp>
#include <phoenix/crdt/detail/short_vector.hpp>

#include <algorithm>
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
        if (entries_.empty()) [[likely]] {
            entries_.emplace_back(d, std::forward<Source>(value));
            return;
        }
        const auto index = lower_bound(d);
        PHOENIX_ASSERT(index == entries_.end() || index->under != d, "a dot is minted once", d.counter());
        entries_.insert(index, entry(d, std::forward<Source>(value)));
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
        const auto went = [&](const entry& mine) {
            if (!scope.they_saw(mine.under) || theirs.find(scope.to_theirs(mine.under)) != nullptr) {
                return false;
            }
            changes.removed.push_back(mine.under);
            return true;
        };
        entries_.truncate(std::remove_if(entries_.begin(), entries_.end(), went));
        for (const entry& each : theirs.entries_) {
            const compact_dot d = scope.to_mine(each.under);
            if (!scope.we_saw(d)) {
                insert(d, each.value);
                changes.added.push_back(d);
            }
        }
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
        return size() == theirs.size() && std::ranges::all_of(entries_, [&](const entry& each) {
                   const Value* const found =
                       slots.knows(each.under) ? theirs.find(slots(each.under)) : nullptr;
                   return found != nullptr && *found == each.value;
               });
    }

    void write(byte_writer& out, const slot_ranks& ranks) const {
        out.write_varint(size());
        if (size() == 1) [[likely]] {
            write_dot(out, ranks(entries_.front().under));
            write_value(out, entries_.front().value);
            return;
        }
        short_vector<std::pair<compact_dot, const Value*>, 4> sorted;
        for (const entry& each : entries_) {
            sorted.emplace_back(ranks(each.under), &each.value);
        }
        std::ranges::sort(sorted, {}, [](const auto& each) { return each.first; });
        for (const auto& [ranked, value] : sorted) {
            write_dot(out, ranked);
            write_value(out, *value);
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
    [[nodiscard]] auto lower_bound(compact_dot d) const noexcept {
        return std::ranges::lower_bound(entries_, d, {}, &entry::under);
    }

    storage entries_;
};

} // namespace phoenix::crdt::detail
