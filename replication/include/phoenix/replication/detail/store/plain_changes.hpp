// The pending deltas of registers, as the dots that they add and remove.
//
// Such a delta needs no copy of the value: the state has it, whether the object is packed or not. So a write encodes its
// value once, either into the packed object or into the batch. Before anything else changes the object, the store turns
// the record into an ordinary pending delta. Not thread-safe.
#pragma once

#include <phoenix/crdt/detail/deadlines.hpp>
#include <phoenix/crdt/detail/plain_causal.hpp>

#include <cstddef>
#include <cstdint>
#include <vector>

namespace phoenix::replication {

/// The two parts of the delta of a crdt::expiring register. `writes` has at most one entry, whose payload is not valid.
struct plain_change {
    crdt::detail::plain_writes writes;
    crdt::detail::plain_deadlines deadlines;
};

class plain_changes {
public:
    /// Batches are closed long before that, unless the program does not yield.
    [[nodiscard]] bool is_full() const noexcept { return size_ == records_max; }

    /// Returns an empty record for the object with this index, in place of any earlier one. It is valid until the next
    /// call. Precondition: not is_full().
    [[nodiscard]] plain_change& open(std::size_t index);

    /// Precondition: the object has a record.
    [[nodiscard]] plain_change& at(std::size_t index) noexcept {
        return records_[slots_[find(index)] - 1U].change;
    }

    [[nodiscard]] const plain_change& at(std::size_t index) const noexcept {
        return records_[slots_[find(index)] - 1U].change;
    }

    /// Forgets all records, and keeps their memory.
    void clear() noexcept;

private:
    static constexpr std::size_t records_max = 2048;
    static constexpr std::size_t slot_count = 2 * records_max;

    struct record {
        std::size_t index = 0;
        std::size_t slot = 0;
        plain_change change;
    };

    /// Returns the object's slot, or else the free one that it would take.
    [[nodiscard]] std::size_t find(std::size_t index) const noexcept {
        std::size_t slot = (index * 0x9e37'79b9'7f4a'7c15 >> 40) % slot_count;
        while (slots_[slot] != 0 && records_[slots_[slot] - 1U].index != index) {
            slot = (slot + 1) % slot_count;
        }
        return slot;
    }

    /// The first `size_` are in use.
    std::vector<record> records_;
    std::size_t size_ = 0;
    /// A hash table of positions in `records_`, plus 1. Empty before the first record.
    std::vector<std::uint16_t> slots_;
};

} // namespace phoenix::replication
