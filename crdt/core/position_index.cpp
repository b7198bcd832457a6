#include <phoenix/crdt/core/position_index.hpp>

#include <cstring>
#include <utility>
#include <vector>

namespace phoenix::crdt::detail {
namespace {

/// A group holds at most 10 positions on average.
std::size_t room_in(std::size_t groups) noexcept {
    return groups * 10;
}

/// The capacities are 10, 20, 50, 100, 200, 400 and so on: close to those of boost::unordered_flat_set.
std::size_t groups_for(std::size_t indices) noexcept {
    std::size_t groups = 1;
    while (room_in(groups) < indices) {
        groups = groups == 2 ? 5 : 2 * groups;
    }
    return groups;
}

} // namespace

position_index::position_index(std::size_t indices)
    : count_(groups_for(indices)), room_(room_in(count_)),
      groups_(std::make_unique_for_overwrite<group_line[]>(count_)),
      tags_(std::make_unique_for_overwrite<std::uint32_t[]>(room_)) {}

void position_index::erase(std::uint64_t hash, std::uint32_t position) noexcept {
    const std::uint32_t tag = tag_of(hash);
    for (probe at{home_of(tag)};; advance(at)) {
        hash_group& group = groups_[at.group];
        for (auto left = group.matching(hash_group::fingerprint_of(tag)); left != 0; left &= left - 1) {
            const std::size_t slot = hash_group::first_of(left);
            if (position_at(at.group, slot) == position) {
                group.set(slot, hash_group::fingerprint::none);
                return;
            }
        }
        group.remove_overflow();
    }
}

void position_index::prefetch_tags(std::size_t group) const noexcept {
    for (auto left = groups_[group].used(); left != 0; left &= left - 1) {
        detail::prefetch(&tags_[position_at(group, hash_group::first_of(left))]);
    }
}

void position_index::grow(std::size_t indices) {
    // The tags of a group are scattered. Prefetch them, unless the table is small enough to be cached anyway.
    constexpr std::size_t least_prefetched = 128 << 10;
    constexpr std::size_t groups_ahead = 2;
    position_index made(indices);
    std::memcpy(made.tags_.get(), tags_.get(), room_ * sizeof tags_[0]);
    // Count the used slots separately: reading a group right after a write to one of its bytes stalls the CPU.
    std::vector<std::uint8_t> filled(made.count_);
    for (std::size_t group = 0; group < count_; ++group) {
        if (room_ >= least_prefetched && group + groups_ahead < count_) {
            prefetch_tags(group + groups_ahead);
        }
        for (auto left = groups_[group].used(); left != 0; left &= left - 1) {
            const std::uint32_t position = position_at(group, hash_group::first_of(left));
            const std::uint32_t tag = tags_[position];
            probe at{made.home_of(tag)};
            while (filled[at.group] == hash_group::slots) [[unlikely]] {
                made.groups_[at.group].add_overflow();
                made.advance(at);
            }
            made.fill(at.group, filled[at.group]++, tag, position);
        }
    }
    *this = std::move(made);
}

} // namespace phoenix::crdt::detail
