#include <phoenix/replication/detail/store/deadline_index.hpp>

#include "shard/store/sparse_array.hpp"

#include <algorithm>
#include <compare>

namespace phoenix::replication {

/// A min-heap that knows the position of each object. Both arrays grow and shrink by single pages.
struct deadline_index::heap {
    static constexpr std::size_t arity = 4;

    /// The time is split, so that an entry needs no padding.
    struct entry {
        std::uint32_t time_high = 0;
        std::uint32_t time_low = 0;
        std::uint32_t index = 0;

        [[nodiscard]] std::uint64_t time() const noexcept {
            return std::uint64_t{time_high} << 32 | time_low;
        }

        friend auto operator<=>(const entry&, const entry&) = default;
    };

    void put(std::size_t position, const entry& moved) noexcept {
        entries.at(position) = moved;
        positions.at(moved.index) = static_cast<std::uint32_t>(position + 1);
    }

    /// Overwrites the entry at `hole`, and restores the order of the heap.
    void replace(std::size_t hole, const entry& added) noexcept {
        while (hole > 0 && added < entries.at((hole - 1) / arity)) {
            put(hole, entries.at((hole - 1) / arity));
            hole = (hole - 1) / arity;
        }
        for (std::size_t first = arity * hole + 1; first < entries.size(); first = arity * hole + 1) {
            std::size_t least = first;
            for (std::size_t each = first + 1; each < std::min(first + arity, entries.size()); ++each) {
                least = entries.at(each) < entries.at(least) ? each : least;
            }
            if (added < entries.at(least)) {
                break;
            }
            put(hole, entries.at(least));
            hole = least;
        }
        put(hole, added);
    }

    sparse_array<entry> entries;
    /// By the index of an object: one more than its position in `entries`; 0 if it has none.
    sparse_array<std::uint32_t> positions;
};

deadline_index::deadline_index() : heap_(std::make_unique<heap>()) {}

deadline_index::~deadline_index() = default;

void deadline_index::set(std::size_t index, std::uint64_t at) {
    const heap::entry added{static_cast<std::uint32_t>(at >> 32), static_cast<std::uint32_t>(at),
                            static_cast<std::uint32_t>(index)};
    if (const std::size_t position = heap_->positions[index]; position != 0) {
        if (added < heap_->entries.at(position - 1)) {
            heap_->replace(position - 1, added);
        }
        return;
    }
    heap_->positions.insert(index);
    try {
        heap_->entries.insert(size_);
    } catch (...) {
        heap_->positions.erase(index);
        throw;
    }
    heap_->replace(size_++, added);
}

void deadline_index::erase(std::size_t index) noexcept {
    const std::size_t position = heap_->positions[index];
    if (position == 0) {
        return;
    }
    const heap::entry last = heap_->entries.at(--size_);
    heap_->entries.erase(size_);
    heap_->positions.erase(index);
    if (position <= size_) {
        heap_->replace(position - 1, last);
    }
}

void deadline_index::clear() noexcept {
    *heap_ = heap();
    size_ = 0;
}

std::optional<std::size_t> deadline_index::pop(std::uint64_t now) {
    if (size_ == 0 || earliest() > now) {
        return std::nullopt;
    }
    const std::size_t index = heap_->entries[0].index;
    erase(index);
    return index;
}

std::uint64_t deadline_index::time_of(std::size_t index) const noexcept {
    const std::size_t position = heap_->positions[index];
    return position != 0 ? heap_->entries[position - 1].time() : 0;
}

std::uint64_t deadline_index::earliest() const noexcept {
    return heap_->entries[0].time();
}

} // namespace phoenix::replication
