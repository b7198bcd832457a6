#include <phoenix/crdt/detail/position_index.hpp>

#include <algorithm>
#include <new>
#include <utility>
#include <vector>

namespace phoenix::crdt::detail {

/// Fills a new segment. It counts the used slots separately, because reading a group right after a write to one of its
/// bytes stalls the CPU.
class position_index::segment_builder {
public:
    explicit segment_builder(std::size_t indices) : made_(indices), filled_(made_.count) {}

    void insert(std::uint32_t tag, std::uint32_t position) noexcept {
        std::size_t at = made_.home_of(tag);
        while (filled_[at] == hash_group::slots) [[unlikely]] {
            made_.groups[at].add_overflow();
            at = made_.next(at);
        }
        made_.fill(at, filled_[at]++, tag, position);
    }

    [[nodiscard]] segment finish(std::uint32_t spare = 0) noexcept {
        made_.room -= spare;
        return std::move(made_);
    }

private:
    segment made_;
    std::vector<std::uint16_t> filled_;
};

position_index::segment::segment(std::size_t indices) : count(1) {
    // The capacities are 10, 20, 50, 100, 200, 400 and so on: close to those of boost::unordered_flat_set.
    while (std::size_t{count} * group_room < indices) {
        count = count == 2 ? 5 : 2 * count;
    }
    room = count * group_room;
    groups = std::make_unique_for_overwrite<group_line[]>(count);
}

void position_index::segment::erase(std::uint32_t tag, std::uint32_t position) noexcept {
    for (std::size_t at = home_of(tag);; at = next(at)) {
        group_line& group = groups[at];
        for (auto left = group.matching(hash_group::fingerprint_of(tag)); left != 0; left &= left - 1) {
            const std::size_t slot = hash_group::first_of(left);
            if (group.indices[slot] == position) {
                group.set(slot, hash_group::fingerprint::none);
                --size;
                return;
            }
        }
        group.remove_overflow();
    }
}

position_index::position_index(std::size_t expected) {
    segments_.of(0) = segment(std::min<std::size_t>(expected, segment_room));
}

void position_index::erase(std::uint64_t hash, std::uint32_t position) noexcept {
    segment& in = segments_.of(upper_half(hash));
    in.erase(upper_half(hash), position);
    if (segments_.is_split() && in.size + 1 < in.count) [[unlikely]] {
        try {
            resize(in, 2 * std::size_t{in.size});
        } catch (const std::bad_alloc&) { // NOLINT(bugprone-empty-catch)
            // The next call tries again.
        }
    }
}

void position_index::move(std::uint32_t from, std::uint32_t to) noexcept {
    const std::uint32_t tag = tags_[to] = tags_[from];
    segments_.of(tag).erase(tag, from);
    segments_.of(tag).insert(tag, to);
}

void position_index::truncate(std::size_t end) noexcept {
    while (tags_.size() > end) {
        tags_.pop_back();
    }
}

bool position_index::free_some() noexcept {
    return segments_.free_some(32) || tags_.free_some(16'384);
}

void position_index::prefetch_tags(const segment& in) const noexcept {
    // The tags of a segment are scattered. A smaller table is usually cached anyway.
    constexpr std::size_t least_prefetched = 128 << 10;
    if (tags_.size() >= least_prefetched) {
        in.for_each([this](std::uint32_t position) { detail::prefetch(&tags_[position]); });
    }
}

void position_index::resize(segment& in, std::size_t indices) const {
    segment_builder made(indices);
    in.for_each([&](std::uint32_t position) { made.insert(tags_[position], position); });
    in = made.finish();
}

void position_index::grow(std::uint32_t tag, std::uint32_t position) {
    constexpr std::uint32_t tags_ahead = 63;
    while (tags_.size() <= (position | tags_ahead)) {
        tags_.grow();
    }
    // A split may leave all places in one half.
    for (segment* in = &segments_.of(tag); in->is_full(); in = &segments_.of(tag)) {
        prefetch_tags(*in);
        const std::uint32_t bit = segments_.directory().split_bit(tag);
        if (in->count * group_room < segment_room || bit == 0) {
            resize(*in, std::size_t{in->count} * group_room + 1);
            continue;
        }
        std::array halves{segment_builder(segment_room), segment_builder(segment_room)};
        in->for_each(
            [&](std::uint32_t each) { halves[(tags_[each] & bit) != 0 ? 1 : 0].insert(tags_[each], each); });
        const std::uint32_t spare = tag % split_spread;
        segments_.split(tag, halves[0].finish(spare), halves[1].finish(split_spread - spare));
    }
}

} // namespace phoenix::crdt::detail
