// A hash table that maps a key's hash to the key's place: its index in the caller's array. The caller compares the keys.
//
//   position_index by_key(entries.size());
//   by_key.insert(hash, place);
//   by_key.find(hash, [&](std::uint32_t each) { return entries[each].key == key; });   // the place, or no_position
//
// Unlike hash_index, this table needs places that are small numbers, and it is built for fast insertions. Slots form
// groups of 12. A group fills one cache line, which holds the places and one byte of each slot's hash (hash_group.hpp).
// Most searches read only that line, and have no unpredictable branch. A second array holds the upper half of the hash
// of each place, so the table can grow without reading any keys. That half of each hash must be well distributed.
//
// The table uses linear probing over groups, and overflow counts instead of tombstones. Source: N. Bronson, X. Shi,
// Open-sourcing F14 for faster, more memory-efficient hash tables (2019).
#pragma once

#include <phoenix/crdt/core/hash_group.hpp>
#include <phoenix/crdt/core/prefetch.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>

namespace phoenix::crdt::detail {

inline constexpr std::uint32_t no_position = 0xffff'ffff;

class position_index {
public:
    /// Creates an index with room for at least the places below `places`.
    explicit position_index(std::size_t indices);

    /// Searches the places that may have this hash. Returns the first for which `is_sought(place)` is true, or
    /// `no_position`.
    template <class IsSought>
    [[nodiscard, gnu::always_inline]] std::uint32_t find(std::uint64_t hash, IsSought is_sought) const {
        const std::uint32_t tag = tag_of(hash);
        const std::size_t home = home_of(tag);
        // Only the two common outcomes are inline. Shorter code lets the CPU overlap the cache misses of more lookups.
        const hash_group::slot_mask candidates = groups_[home].matching(hash_group::fingerprint_of(tag));
        if (candidates != 0) {
            const std::uint32_t position = position_at(home, hash_group::first_of(candidates));
            if (is_sought(position)) [[likely]] {
                return position;
            }
        } else if (!groups_[home].has_overflow()) [[likely]] {
            return no_position;
        }
        return search(tag, is_sought);
    }

    /// Prefetches the cache line that find() will read first.
    void prefetch(std::uint64_t hash) const noexcept { detail::prefetch(&groups_[home_of(tag_of(hash))]); }

    /// Reserves memory for all places below `places`.
    void make_room(std::size_t indices) {
        if (indices > room_) [[unlikely]] {
            grow(indices);
        }
    }

    /// Preconditions: there is room for the place, and the place is absent.
    [[gnu::always_inline]] void insert(std::uint64_t hash, std::uint32_t position) noexcept {
        const std::uint32_t tag = tag_of(hash);
        probe at{home_of(tag)};
        hash_group::slot_mask unused = groups_[at.group].unused();
        while (unused == 0) [[unlikely]] {
            groups_[at.group].add_overflow();
            advance(at);
            unused = groups_[at.group].unused();
        }
        fill(at.group, hash_group::first_of(unused), tag, position);
        tags_[position] = tag;
    }

    /// Precondition: the place is present.
    void erase(std::uint64_t hash, std::uint32_t position) noexcept;

private:
    struct alignas(64) group_line : hash_group {
        /// The place in each slot; uninitialized for a free slot.
        std::array<std::uint32_t, slots> indices;
    };

    static_assert(sizeof(group_line) == 64);

    /// A position in a probe sequence. The first `count_` steps visit each group once.
    struct probe {
        std::size_t group;
        std::size_t step = 0;
    };

    [[nodiscard]] static std::uint32_t tag_of(std::uint64_t hash) noexcept {
        return static_cast<std::uint32_t>(hash >> 32);
    }

    /// The first group to search for a tag. Its index increases with the tag, so grow() writes memory in order.
    [[nodiscard]] std::size_t home_of(std::uint32_t tag) const noexcept {
        return static_cast<std::size_t>(std::uint64_t{tag} * count_ >> 32);
    }

    void advance(probe& at) const noexcept {
        at.group = at.group + 1 < count_ ? at.group + 1 : 0;
        ++at.step;
    }

    [[nodiscard]] std::uint32_t position_at(std::size_t group, std::size_t slot) const noexcept {
        return groups_[group].indices[slot];
    }

    /// The general case of find(). All groups may have overflowed, so the search also stops after visiting them all.
    template <class IsSought>
    [[nodiscard, gnu::noinline]] std::uint32_t search(std::uint32_t tag, IsSought is_sought) const {
        for (probe at{home_of(tag)};; advance(at)) {
            const hash_group& group = groups_[at.group];
            for (auto left = group.matching(hash_group::fingerprint_of(tag)); left != 0; left &= left - 1) {
                const std::uint32_t position = position_at(at.group, hash_group::first_of(left));
                if (is_sought(position)) {
                    return position;
                }
            }
            if (!group.has_overflow() || at.step + 1 == count_) {
                return no_position;
            }
        }
    }

    void fill(std::size_t group, std::size_t slot, std::uint32_t tag, std::uint32_t position) noexcept {
        groups_[group].set(slot, hash_group::fingerprint_of(tag));
        groups_[group].indices[slot] = position;
    }

    void prefetch_tags(std::size_t group) const noexcept;
    void grow(std::size_t indices);

    /// The number of groups.
    std::size_t count_;
    /// All places are below this limit, so the load factor is at most 5/6.
    std::size_t room_;
    std::unique_ptr<group_line[]> groups_;
    /// The upper half of the hash of each place; uninitialized for an absent place.
    std::unique_ptr<std::uint32_t[]> tags_;
};

} // namespace phoenix::crdt::detail
