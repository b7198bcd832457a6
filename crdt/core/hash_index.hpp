// A hash table that maps a key's hash to the key's place in the caller's storage. The caller compares the keys.
//
//   hash_index<std::uint32_t> by_key;
//   by_key.make_room();
//   by_key.insert(hash, place);
//   by_key.find(hash, [&](std::uint32_t each) { return entries[each].key == key; });   // pointer to the place, or null
//
// Each slot holds the upper half of the hash beside the place. A lookup therefore usually reads only one cache line
// besides the key, and the table can grow without reading any keys. The table uses open addressing with linear probing,
// and no tombstones. The upper half of each hash must be well distributed. Pointers are valid until the index changes.
#pragma once

#include <phoenix/crdt/core/prefetch.hpp>

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace phoenix::crdt::detail {

template <class Index>
class hash_index {
public:
    [[nodiscard]] std::size_t size() const noexcept { return size_; }

    /// Searches the places that may have this hash. Returns the first for which `is_sought(place)` is true, or null.
    template <class IsSought>
    [[nodiscard]] const Index* find(std::uint64_t hash, IsSought&& is_sought) const {
        if (size_ == 0) {
            return nullptr;
        }
        const std::uint32_t tag = tag_of(hash);
        for (std::size_t at = home_of(tag); slots_[at].tag != 0; at = next(at)) {
            if (slots_[at].tag == tag && is_sought(slots_[at].index)) {
                return &slots_[at].index;
            }
        }
        return nullptr;
    }

    /// Prefetches the cache line that find() will read first.
    void prefetch(std::uint64_t hash) const noexcept {
        if (size_ > 0) {
            detail::prefetch(&slots_[home_of(tag_of(hash))]);
        }
    }

    /// Reserves memory, so that inserting `places` more places cannot throw.
    void make_room(std::size_t indices = 1) {
        if (size_ + indices > room_) [[unlikely]] {
            resize(size_ + indices);
        }
    }

    /// Preconditions: make_room() was called, and the place is absent.
    void insert(std::uint64_t hash, Index index) noexcept {
        const std::uint32_t tag = tag_of(hash);
        slots_[free_slot(tag)] = {tag, index};
        ++size_;
    }

    /// Like find(), but if no place is found, calls add() and inserts the returned place without a second search. add()
    /// must not change this index. If add() throws, nothing is inserted.
    template <class IsSought, class Add>
    [[nodiscard, gnu::always_inline]] Index find_or_insert(std::uint64_t hash, IsSought&& is_sought,
                                                           Add&& add) {
        if (room_ == 0) [[unlikely]] {
            resize(1);
        }
        const std::uint32_t tag = tag_of(hash);
        std::size_t at = home_of(tag);
        for (; slots_[at].tag != 0; at = next(at)) {
            if (slots_[at].tag == tag && is_sought(slots_[at].index)) {
                return slots_[at].index;
            }
        }
        if (size_ == room_) [[unlikely]] {
            resize(size_ + 1);
            at = free_slot(tag);
        }
        const Index index = add();
        slots_[at] = {tag, index};
        ++size_;
        return index;
    }

    /// Precondition: the place is present.
    void erase(std::uint64_t hash, const Index& index) noexcept {
        std::size_t hole = home_of(tag_of(hash));
        while (slots_[hole].index != index) {
            hole = next(hole);
        }
        // Close the hole: move each later entry back if its probe sequence crosses the hole.
        for (std::size_t at = next(hole); slots_[at].tag != 0; at = next(at)) {
            if (wrapped(at - home_of(slots_[at].tag)) >= wrapped(at - hole)) {
                slots_[hole] = std::exchange(slots_[at], {});
                hole = at;
            }
        }
        slots_[hole] = {};
        --size_;
    }

    /// Frees memory if less than an eighth of it is in use.
    void shrink() {
        if (slots_.size() > least_slots && size_ < slots_.size() / 8) {
            resize(2 * size_);
        }
    }

private:
    struct slot {
        /// Upper half of the hash, with the lowest bit set; 0 marks an empty slot.
        std::uint32_t tag = 0;
        Index index{};
    };

    static constexpr std::size_t least_slots = 16;

    [[nodiscard]] static std::uint32_t tag_of(std::uint64_t hash) noexcept {
        return static_cast<std::uint32_t>(hash >> 32) | 1;
    }

    /// The slot where the search for a tag starts. It increases with the tag, so resize() accesses memory in order.
    [[nodiscard]] std::size_t home_of(std::uint32_t tag) const noexcept { return tag >> shift_; }

    [[nodiscard]] std::size_t wrapped(std::size_t at) const noexcept { return at & mask_; }

    [[nodiscard]] std::size_t next(std::size_t at) const noexcept { return wrapped(at + 1); }

    [[nodiscard]] std::size_t free_slot(std::uint32_t tag) const noexcept {
        std::size_t at = home_of(tag);
        while (slots_[at].tag != 0) {
            at = next(at);
        }
        return at;
    }

    [[gnu::noinline]] void resize(std::size_t indices) {
        // The load factor is at most 4/5.
        const std::size_t count = std::max(least_slots, std::bit_ceil(indices + indices / 4 + 1));
        const std::vector<slot> before = std::exchange(slots_, std::vector<slot>(count));
        mask_ = count - 1;
        shift_ = 32 - std::countr_zero(count);
        room_ = count - count / 5 - 1;
        for (const slot& each : before) {
            if (each.tag != 0) {
                slots_[free_slot(each.tag)] = each;
            }
        }
    }

    std::vector<slot> slots_;
    std::size_t size_ = 0;
    std::size_t room_ = 0;
    /// `slots_.size() - 1`. The number of slots is a power of two.
    std::size_t mask_ = 0;
    int shift_ = 32;
};

} // namespace phoenix::crdt::detail
