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
// A large index grows and shrinks one segment at a time (hash_segments.hpp).
#pragma once

#include <phoenix/crdt/detail/hash_segments.hpp>
#include <phoenix/crdt/detail/prefetch.hpp>

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <new>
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
        const segment& in = segments_.of(tag);
        for (std::size_t at = in.home_of(tag); in.slots[at].tag != 0; at = in.next(at)) {
            if (in.slots[at].tag == tag && is_sought(in.slots[at].index)) {
                return &in.slots[at].index;
            }
        }
        return nullptr;
    }

    /// Calls visit(place) for each place, in arbitrary order.
    template <class Visitor>
    void for_each(Visitor&& visit) const {
        for (const segment& each : segments_) {
            each.for_each([&](const slot& used) { visit(used.index); });
        }
    }

    /// Prefetches the cache line that find() will read first.
    void prefetch(std::uint64_t hash) const noexcept {
        if (size_ > 0) {
            const segment& in = segments_.of(tag_of(hash));
            detail::prefetch(&in.slots[in.home_of(tag_of(hash))]);
        }
    }

    /// Reserves memory for one more place. An empty index prepares for `expected` places, up to one segment.
    void make_room(std::size_t expected = 1) {
        if (full_tag_ != 0) [[unlikely]] {
            grow(expected);
        }
    }

    /// Divides an unused index into enough segments for `expected` places, so that few of them move while it fills.
    void reserve(std::size_t expected) {
        if (size_ > 0 || segments_.is_split() || expected <= segment_room) {
            return;
        }
        const std::size_t count = std::min<std::size_t>(std::bit_ceil(expected / segment_room + 1), 1U << 16);
        // The sizes of the segments vary by chance.
        const std::size_t room = std::min(expected / count * 17 / 16, segment_room);
        hash_segments<segment> divided;
        for (std::size_t parts = 1; parts < count; parts *= 2) {
            const std::size_t places = 2 * parts == count ? room : 0;
            for (std::uint64_t tag = 0; tag < tags_end; tag += tags_end / parts) {
                divided.split(static_cast<std::uint32_t>(tag), segment(places), segment(places));
            }
        }
        segments_ = std::move(divided);
    }

    /// Preconditions: the place is absent, and make_room() was called or a place with this hash was just erased.
    void insert(std::uint64_t hash, Index index) noexcept {
        const std::uint32_t tag = tag_of(hash);
        segment& in = segments_.of(tag);
        in.insert({tag, index});
        if (in.size == in.room) [[unlikely]] {
            full_tag_ = tag;
        }
        ++size_;
    }

    /// Like find(), but if no place is found, calls add() and inserts the returned place. add() must not change this
    /// index. If add() throws, nothing is inserted.
    template <class IsSought, class Add>
    [[nodiscard]] Index find_or_insert(std::uint64_t hash, IsSought&& is_sought, Add&& add) {
        if (const Index* const found = find(hash, is_sought)) {
            return *found;
        }
        make_room();
        const Index index = add();
        insert(hash, index);
        return index;
    }

    /// Precondition: the place is present.
    void erase(std::uint64_t hash, const Index& index) noexcept {
        segment& in = segments_.of(tag_of(hash));
        in.erase(tag_of(hash), index);
        --size_;
        if (segments_.is_split() && in.is_sparse()) [[unlikely]] {
            try {
                in.resize(2 * in.size + 2);
            } catch (const std::bad_alloc&) {
                // The next call tries again.
            }
        }
    }

    /// Frees the spare memory of an index with few places. A larger index shrinks in erase().
    void shrink() {
        if (segments_.is_split() ? size_ < segment_room / 2 : segments_.of(0).is_sparse()) {
            segment whole(2 * size_);
            for (const segment& each : segments_) {
                each.for_each([&](const slot& used) { whole.insert(used); });
            }
            segments_ = hash_segments<segment>();
            segments_.of(0) = std::move(whole);
        }
    }

private:
    struct slot {
        /// Upper half of the hash, with the lowest bit set; 0 marks an empty slot.
        std::uint32_t tag = 0;
        Index index{};
    };

    static constexpr std::size_t least_slots = 16;
    static constexpr std::size_t segment_room = 3276;

    struct segment {
        segment() noexcept : count(0), room(0) {}

        /// The load factor is at most 4/5.
        explicit segment(std::size_t indices)
            : slots(std::max(least_slots, indices + indices / 4 + 1)), count(slots.size()),
              room(std::max(indices, (count - 1) * 4 / 5)) {}

        /// The tag's highest bits select the segment, so its lower half decides.
        [[nodiscard]] std::size_t home_of(std::uint32_t tag) const noexcept {
            return static_cast<std::size_t>(std::uint64_t{std::rotl(tag, 16)} * count >> 32);
        }

        [[nodiscard]] std::size_t next(std::size_t at) const noexcept { return at + 1 < count ? at + 1 : 0; }

        /// Returns the number of steps of a search from one slot to another.
        [[nodiscard]] std::size_t distance(std::size_t from, std::size_t to) const noexcept {
            return from <= to ? to - from : to + count - from;
        }

        [[nodiscard]] bool is_sparse() const noexcept { return size < count / 8 && count > 2 * least_slots; }

        template <class Visitor>
        void for_each(Visitor&& visit) const {
            for (const slot& each : slots) {
                if (each.tag != 0) {
                    visit(each);
                }
            }
        }

        void insert(const slot& added) noexcept {
            std::size_t at = home_of(added.tag);
            while (slots[at].tag != 0) {
                at = next(at);
            }
            slots[at] = added;
            ++size;
        }

        void erase(std::uint32_t tag, const Index& index) noexcept {
            std::size_t hole = home_of(tag);
            while (slots[hole].index != index) {
                hole = next(hole);
            }
            // Close the hole: move each later entry back if its probe sequence crosses the hole.
            for (std::size_t at = next(hole); slots[at].tag != 0; at = next(at)) {
                if (distance(home_of(slots[at].tag), at) >= distance(hole, at)) {
                    slots[hole] = std::exchange(slots[at], {});
                    hole = at;
                }
            }
            slots[hole] = {};
            --size;
        }

        [[gnu::noinline]] void resize(std::size_t indices) {
            segment made(indices);
            for_each([&](const slot& each) { made.insert(each); });
            *this = std::move(made);
        }

        std::vector<slot> slots;
        /// Equals `slots.size()`.
        std::size_t count;
        std::size_t room;
        std::size_t size = 0;
    };

    [[nodiscard]] static std::uint32_t tag_of(std::uint64_t hash) noexcept { return upper_half(hash) | 1; }

    /// Returns the room for a segment of this size. In a large index, doubling would leave too much memory empty.
    [[nodiscard]] std::size_t room_for(std::size_t size) const noexcept {
        return size + 1 + (size_ < segment_room ? size : size / 5);
    }

    [[gnu::noinline]] void grow(std::size_t expected) {
        segment* const in = &segments_.of(full_tag_);
        if (in->size == in->room) {
            const std::uint32_t bit = segments_.directory().split_bit(full_tag_);
            if (in->room < segment_room || bit == 0) {
                in->resize(size_ == 0 ? std::min(expected, segment_room) : room_for(in->size));
            } else {
                std::size_t high_size = 0;
                in->for_each([&](const slot& each) { high_size += (each.tag & bit) != 0 ? 1 : 0; });
                segment low(room_for(in->size - high_size));
                segment high(room_for(high_size));
                in->for_each([&](const slot& each) { ((each.tag & bit) != 0 ? high : low).insert(each); });
                segments_.split(full_tag_, std::move(low), std::move(high));
            }
        }
        full_tag_ = 0;
    }

    std::size_t size_ = 0;
    /// A tag in the only segment that may be full; 0 if all have room.
    std::uint32_t full_tag_ = 1;
    hash_segments<segment> segments_;
};

} // namespace phoenix::crdt::detail
