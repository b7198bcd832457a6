// A hash table that maps a key's hash to the key's place: its index in the caller's array. The caller compares the keys.
//
//   position_index by_key(entries.size());
//   by_key.make_room(hash, place);
//   by_key.insert(hash, place);
//   by_key.find(hash, [&](std::uint32_t each) { return entries[each].key == key; });   // the place, or no_position
//
// Unlike hash_index, this table needs places that are small numbers, and it is built for fast insertions. Slots form
// groups of 12. A group fills one cache line, which holds the places and one byte of each slot's hash (hash_group.hpp).
// Most searches read only that line, and have no unpredictable branch. A second array holds the upper half of the hash
// of each place, so the table can grow without reading any keys. That half of each hash must be well distributed.
// A large index grows and shrinks one segment at a time (hash_segments.hpp).
//
// The table uses linear probing over groups, and overflow counts instead of tombstones. Source: N. Bronson, X. Shi,
// Open-sourcing F14 for faster, more memory-efficient hash tables (2019).
#pragma once

#include <phoenix/crdt/detail/blocks.hpp>
#include <phoenix/crdt/detail/hash_group.hpp>
#include <phoenix/crdt/detail/hash_segments.hpp>
#include <phoenix/crdt/detail/prefetch.hpp>

#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <memory>

namespace phoenix::crdt::detail {

inline constexpr std::uint32_t no_position = 0xffff'ffff;

/// A list of places or tags that takes little memory while it is short.
using number_blocks = blocks<std::uint32_t, 256>;

class position_index {
public:
    /// Prepares for `expected` places, up to one segment.
    explicit position_index(std::size_t expected);

    /// Searches the places that may have this hash. Returns the first for which `is_sought(place)` is true, or
    /// `no_position`.
    template <class IsSought>
    [[nodiscard, gnu::always_inline]] std::uint32_t find(std::uint64_t hash, IsSought is_sought) const {
        const std::uint32_t tag = upper_half(hash);
        const segment& in = segments_.of(tag);
        const group_line& home = in.groups[in.home_of(tag)];
        // Only the two common outcomes are inline. Shorter code lets the CPU overlap the cache misses of more lookups.
        const hash_group::slot_mask candidates = home.matching(hash_group::fingerprint_of(tag));
        if (candidates != 0) {
            const std::uint32_t position = home.indices[hash_group::first_of(candidates)];
            if (is_sought(position)) [[likely]] {
                return position;
            }
        } else if (!home.has_overflow()) [[likely]] {
            return no_position;
        }
        return in.search(tag, is_sought);
    }

    /// Prefetches the cache line that find() will read first.
    void prefetch(std::uint64_t hash) const noexcept {
        const segment& in = segments_.of(upper_half(hash));
        detail::prefetch(&in.groups[in.home_of(upper_half(hash))]);
    }

    /// Reserves memory for insert() with the same arguments.
    [[gnu::always_inline]] void make_room(std::uint64_t hash, std::uint32_t position) {
        if (position >= tags_.size() || segments_.of(upper_half(hash)).is_full()) [[unlikely]] {
            grow(upper_half(hash), position);
        }
    }

    /// Preconditions: there is room for the place, and the place is absent.
    [[gnu::always_inline]] void insert(std::uint64_t hash, std::uint32_t position) noexcept {
        const std::uint32_t tag = upper_half(hash);
        segments_.of(tag).insert(tag, position);
        tags_[position] = tag;
    }

    /// Precondition: the place is present.
    void erase(std::uint64_t hash, std::uint32_t position) noexcept;

    /// Replaces the present place `from` with the lower, absent place `to`.
    void move(std::uint32_t from, std::uint32_t to) noexcept;

    /// Frees the memory for the places from `end` on, which must be absent.
    void truncate(std::size_t end) noexcept;

    /// Offers `&entries[place]` for the places that the page may need.
    template <class Entries>
    void fill(scan_page& page, const Entries& entries) const {
        page.fill(segments_, [&](const segment& in) {
            prefetch_tags(in);
            in.for_each([&](std::uint32_t position) { page.offer(tags_[position], &entries[position]); });
        });
    }

    /// See reclaimed_ptr.
    bool free_some() noexcept;

private:
    struct alignas(64) group_line : hash_group {
        /// The place in each slot; uninitialized for a free slot.
        std::array<std::uint32_t, slots> indices;
    };

    static_assert(sizeof(group_line) == 64);

    /// The average number of places in the groups of a full segment. The load factor is thus at most 5/6.
    static constexpr std::uint32_t group_room = 10;
    static constexpr std::uint32_t segment_room = 160 * group_room;

    struct segment {
        segment() noexcept : count(0) {}

        explicit segment(std::size_t indices);

        [[nodiscard]] bool is_full() const noexcept { return size >= room; }

        /// The first group to search. The tag's highest bits select the segment, and its lowest are the fingerprint.
        [[nodiscard]] std::size_t home_of(std::uint32_t tag) const noexcept {
            return static_cast<std::size_t>(std::uint64_t{std::rotl(tag, 16)} * count >> 32);
        }

        [[nodiscard]] std::size_t next(std::size_t group) const noexcept {
            return group + 1 < count ? group + 1 : 0;
        }

        /// The general case of find(). All groups may have overflowed, so the search also stops after visiting them all.
        template <class IsSought>
        [[nodiscard, gnu::noinline]] std::uint32_t search(std::uint32_t tag, IsSought is_sought) const {
            for (std::size_t at = home_of(tag), visited = 1;; at = next(at), ++visited) {
                const group_line& group = groups[at];
                for (auto left = group.matching(hash_group::fingerprint_of(tag)); left != 0;
                     left &= left - 1) {
                    const std::uint32_t position = group.indices[hash_group::first_of(left)];
                    if (is_sought(position)) {
                        return position;
                    }
                }
                if (!group.has_overflow() || visited == count) {
                    return no_position;
                }
            }
        }

        [[gnu::always_inline]] void insert(std::uint32_t tag, std::uint32_t position) noexcept {
            std::size_t at = home_of(tag);
            hash_group::slot_mask unused = groups[at].unused();
            while (unused == 0) [[unlikely]] {
                groups[at].add_overflow();
                at = next(at);
                unused = groups[at].unused();
            }
            fill(at, hash_group::first_of(unused), tag, position);
        }

        void fill(std::size_t group, std::size_t slot, std::uint32_t tag, std::uint32_t position) noexcept {
            groups[group].set(slot, hash_group::fingerprint_of(tag));
            groups[group].indices[slot] = position;
            ++size;
        }

        void erase(std::uint32_t tag, std::uint32_t position) noexcept;

        template <class Visitor>
        void for_each(Visitor&& visit) const {
            for (std::size_t at = 0; at < count; ++at) {
                for (auto left = groups[at].used(); left != 0; left &= left - 1) {
                    visit(groups[at].indices[hash_group::first_of(left)]);
                }
            }
        }

        /// The number of groups.
        std::uint32_t count;
        std::uint32_t size = 0;
        std::uint32_t room = 0;
        std::unique_ptr<group_line[]> groups;
    };

    class segment_builder;

    void prefetch_tags(const segment& in) const noexcept;
    void grow(std::uint32_t tag, std::uint32_t position);
    void resize(segment& in, std::size_t indices) const;

    hash_segments<segment> segments_;
    /// The upper half of the hash of each present place.
    number_blocks tags_;
};

} // namespace phoenix::crdt::detail
