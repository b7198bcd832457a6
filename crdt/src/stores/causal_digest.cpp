#include <phoenix/crdt/detail/causal_digest.hpp>

#include <phoenix/crdt/detail/keyed_hash.hpp>

#include <algorithm>
#include <cmath>
#include <utility>

namespace phoenix::crdt {

namespace {

using detail::dot_intervals;
using detail::interval;
using detail::replica_slot;

class range_hash {
public:
    explicit range_hash(std::uint64_t seed) noexcept : hash_(seed) {}

    /// Hashes the intervals of `live`, clipped to `range`.
    [[nodiscard]] std::uint32_t operator()(const dot_intervals& live, const interval& range) {
        bytes_.clear();
        const auto first =
            std::ranges::lower_bound(live.begin(), live.end(), range.first, {}, &interval::last);
        for (auto each = first; each != live.end() && each->first <= range.last; ++each) {
            bytes_.write_varint(std::max(each->first, range.first) - range.first);
            bytes_.write_varint(std::min(each->last, range.last) - range.first);
        }
        return static_cast<std::uint32_t>(hash_(bytes_.bytes()).low);
    }

private:
    keyed_hash hash_;
    byte_writer bytes_;
};

/// Returns the largest number of intervals that the digest combines into one range.
[[nodiscard]] std::size_t range_size(const causal_context& live) {
    std::size_t intervals = 0;
    for (std::size_t slot = 0; slot < live.slot_count(); ++slot) {
        intervals += live.known(static_cast<replica_slot>(slot)).interval_count();
    }
    return intervals <= causal_digest::most_listed
               ? 1
               : static_cast<std::size_t>(std::ceil(std::sqrt(static_cast<double>(intervals))));
}

[[nodiscard]] bool includes(const dot_intervals& seen, const interval& all) {
    dot_intervals dots;
    dots.insert(all);
    return seen.includes(dots);
}

} // namespace

causal_digest::causal_digest() noexcept = default;
causal_digest::causal_digest(const causal_digest& other) = default;
causal_digest::causal_digest(causal_digest&& other) noexcept = default;
causal_digest& causal_digest::operator=(const causal_digest& other) = default;
causal_digest& causal_digest::operator=(causal_digest&& other) noexcept = default;
causal_digest::~causal_digest() = default;

causal_digest::causal_digest(causal_context seen, const causal_context& live, std::uint64_t seed)
    : seen_(std::move(seen)) {
    const std::size_t most = range_size(live);
    range_hash hash(seed);
    for (const replica_slot slot : live.sorted_slots()) {
        const dot_intervals& known = live.known(slot);
        for (const interval* first = known.begin(); first != known.end();) {
            const auto size = std::min(most, static_cast<std::size_t>(known.end() - first));
            const interval* const next = first + size;
            live_range range{live.replica(slot), {first->first, (next - 1)->last}, std::nullopt};
            if (size > 1) {
                range.hash = hash(known, range.dots);
                seed_ = seed;
            }
            ranges_.push_back(range);
            first = next;
        }
    }
}

causal_context causal_digest::removed_from(const causal_context& seen, const causal_context& live) const {
    const dot_intervals nothing;
    range_hash hash(seed_);
    causal_context doubtful;
    for (const live_range& each : ranges_) {
        const replica_slot slot = live.find_slot(each.replica);
        if (!each.hash ||
            *each.hash != hash(slot == detail::no_slot ? nothing : live.known(slot), each.dots)) {
            doubtful.insert(each.replica, each.dots.first, each.dots.last);
        }
    }
    return doubtful.common_with(seen).without(live);
}

void causal_digest::write(byte_writer& out) const {
    seen_.write(out);
    out.write_varint(seed_);
    auto each = ranges_.begin();
    for (const replica_slot slot : seen_.sorted_slots()) {
        const auto end = std::find_if(each, ranges_.end(), [&](const live_range& range) {
            return range.replica != seen_.replica(slot);
        });
        out.write_varint(static_cast<std::uint64_t>(end - each));
        std::uint64_t before = 0;
        for (; each != end; ++each) {
            out.write_varint(each->dots.first - before - 1);
            out.write_varint((each->dots.size() - 1) << 1 | (each->hash ? 1U : 0U));
            if (each->hash) {
                out.write_fixed32(*each->hash);
            }
            before = each->dots.last + 1;
        }
    }
}

causal_digest causal_digest::read(byte_reader& in) {
    causal_digest made;
    made.seen_ = causal_context::read(in);
    made.seed_ = in.read_varint();
    for (const replica_slot slot : made.seen_.sorted_slots()) {
        const dot_intervals& known = made.seen_.known(slot);
        std::uint64_t before = 0;
        for (std::size_t left = in.read_count(2, "ranges of live dots"); left > 0; --left) {
            const std::size_t at = in.position();
            live_range range;
            range.replica = made.seen_.replica(slot);
            range.dots.first = before + 1 + in.read_varint(detail::max_counter, "a gap between live dots");
            const std::uint64_t size = in.read_varint(2 * detail::max_counter, "the size of a range of dots");
            range.dots.last = range.dots.first + (size >> 1);
            if ((size & 1) != 0) {
                range.hash = in.read_fixed32();
            }
            if (range.hash ? !known.contains(range.dots.first) || !known.contains(range.dots.last)
                           : !includes(known, range.dots)) {
                byte_reader::fail_at(at, "live dots that are among the seen ones");
            }
            before = range.dots.last + 1;
            made.ranges_.push_back(range);
        }
    }
    return made;
}

} // namespace phoenix::crdt
