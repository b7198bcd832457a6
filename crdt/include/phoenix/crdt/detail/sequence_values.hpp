// The values of a sequence's live elements, by dot. The values of each replica are stored contiguously in chunks.
//
// An insertion into the middle of the list does not shift the values of later elements. The value of an erased element
// is destroyed immediately; its memory is freed once all elements of its chunk are erased.
#pragma once

#include <phoenix/crdt/detail/compact_dot.hpp>
#include <phoenix/crdt/detail/dot_intervals.hpp>
#include <phoenix/crdt/memory.hpp>

#include <boost/container/vector.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace phoenix::crdt::detail {

template <class Value>
class sequence_values {
public:
    /// Precondition: the dot has no value yet.
    void insert(replica_slot slot, std::uint64_t counter, const Value& value) {
        if (slot >= replicas_.size()) {
            replicas_.resize(std::size_t(slot) + 1);
        }
        chunk& position = chunk_for(replicas_[slot], counter);
        position.values[static_cast<std::size_t>(counter - position.first)] = value;
        ++position.live;
    }

    void insert(compact_dot first, std::span<const Value> values) {
        for (std::size_t i = 0; i < values.size(); ++i) {
            insert(first.slot(), first.counter() + i, values[i]);
        }
    }

    /// Returns the value of this dot and all later values in the same chunk. Precondition: the dot has a value.
    [[nodiscard]] std::span<const Value> from(replica_slot slot, std::uint64_t counter) const noexcept {
        const chunk& position = *(after(replicas_[slot], counter) - 1);
        return std::span<const Value>(position.values)
            .subspan(static_cast<std::size_t>(counter - position.first));
    }

    /// Calls visit(values) with the values of these counters, one chunk at a time. Each counter must have a value.
    template <class Visitor>
    void for_each_part(replica_slot slot, interval counters, Visitor&& visit) const {
        while (counters.first <= counters.last) {
            std::span<const Value> part = from(slot, counters.first);
            part =
                part.first(static_cast<std::size_t>(std::min<std::uint64_t>(part.size(), counters.size())));
            visit(part);
            counters.first += part.size();
        }
    }

    /// Precondition: all of these counters have values.
    void erase(replica_slot slot, interval counters) {
        chunks& all = replicas_[slot];
        while (counters.first <= counters.last) {
            const auto position = all.begin() + (after(all, counters.first) - all.begin() - 1);
            const std::uint64_t last = std::min(counters.last, position->end() - 1);
            position->live -= static_cast<std::uint32_t>(last - counters.first + 1);
            if (position->live == 0) {
                all.erase(position);
            } else {
                for (std::uint64_t each = counters.first; each <= last; ++each) {
                    position->values[static_cast<std::size_t>(each - position->first)] = Value();
                }
            }
            counters.first = last + 1;
        }
    }

    /// Gives each slot `i` the values of the slot `former[i]`. Precondition: all slots with values are listed, once.
    void renumber(std::span<const replica_slot> former) {
        std::vector<chunks> moved(former.size());
        for (std::size_t slot = 0; slot < former.size(); ++slot) {
            if (former[slot] < replicas_.size()) {
                moved[slot] = std::move(replicas_[former[slot]]);
            }
        }
        replicas_ = std::move(moved);
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(replicas_); }

private:
    struct chunk {
        std::uint64_t first = 0;
        std::uint32_t live = 0;
        // Not std::vector, because std::vector<bool> does not store bools.
        boost::container::vector<Value> values;

        [[nodiscard]] std::uint64_t end() const noexcept { return first + values.size(); }

        [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(values); }
    };

    using chunks = std::vector<chunk>;

    static constexpr std::uint64_t chunk_size = 512;
    /// A chunk can grow across a gap of at most this many counters. After a wider gap, a new chunk starts.
    static constexpr std::uint64_t gap_max = 8;

    [[nodiscard]] static auto after(const chunks& all, std::uint64_t counter) noexcept {
        if (!all.empty() && all.back().first <= counter) [[likely]] {
            return all.end();
        }
        return std::upper_bound(all.begin(), all.end(), counter,
                                [](std::uint64_t value, const chunk& each) { return value < each.first; });
    }

    /// Returns a chunk that has a place for this counter. Extends or creates a chunk if necessary.
    [[nodiscard]] static chunk& chunk_for(chunks& all, std::uint64_t counter) {
        const auto next = all.begin() + (after(all, counter) - all.begin());
        if (next != all.begin()) {
            chunk& before = *(next - 1);
            if (counter < before.end()) {
                return before;
            }
            if (counter - before.end() <= gap_max && counter - before.first < chunk_size) {
                before.values.resize(static_cast<std::size_t>(counter - before.first + 1));
                return before;
            }
        }
        if (next != all.end() && next->first - counter <= gap_max && next->end() - counter <= chunk_size) {
            next->values.insert(next->values.begin(), static_cast<std::size_t>(next->first - counter),
                                Value());
            next->first = counter;
            return *next;
        }
        chunk added;
        added.first = counter;
        added.values.resize(1);
        return *all.insert(next, std::move(added));
    }

    std::vector<chunks> replicas_;
};

} // namespace phoenix::crdt::detail
