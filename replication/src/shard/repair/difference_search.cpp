#include "shard/repair/difference_search.hpp"

#include <phoenix/replication/error.hpp>

#include "shard/repair/difference_server.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cmath>
#include <iterator>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication {

namespace {

static_assert(codec::sketch_capacity_max == key_sketch::capacity);
static_assert(codec::name_bits == field_element::bits);

/// Beside sketches, hashes are cut to this size. One differing subtree in 2^24 is then missed, but the roots still
/// differ, and the next round finds its objects with the first sketch.
constexpr std::size_t short_hash_bytes = 3;
/// Without sketches, a subtree of up to this many objects is listed, which is no larger than the hashes of its
/// children.
constexpr double listed_objects_max = 32;
/// Maximum average number of differences for one sketch. A higher average would overflow many sketches.
constexpr double sketched_differences_max = 13;
/// A subtree with a prefix of this length has at most two key hashes, so its list never overflows.
constexpr unsigned deepest_bits = 60;
constexpr std::size_t search_steps_max = std::size_t{1} << 22;

/// Returns a capacity that nearly always suffices for this many differing subtrees.
[[nodiscard]] std::size_t capacity_for(int subtrees, double density) noexcept {
    // Names are random, so the differences in such a subtree have a zero-truncated Poisson distribution.
    const double mean = density / -std::expm1(-density);
    const double variance = mean * (1 + density - mean);
    const double needed = std::ceil(subtrees * mean + 1.9 * std::sqrt(subtrees * variance));
    return std::min(static_cast<std::size_t>(needed), key_sketch::capacity);
}

[[noreturn]] void refuse_merkle_reply(const std::string& reason) {
    throw_error(errc::protocol_violation, "comparing objects: " + reason);
}

/// The ranges that a search has yet to compare, each with the cheapest query that is likely to suffice.
class search_plan {
public:
    struct step {
        codec::merkle_query query;
        key_range range;
        /// If the hashes of the range's subtrees were compared: the length of their prefixes, and a bit for each one
        /// that differs.
        unsigned subtree_bits = 0;
        unsigned subtrees = ~0U;
        /// The capacity of a sketch.
        std::size_t capacity = 0;

        /// Steps that can share a request are neighbours in this order.
        friend auto operator<=>(const step&, const step&) = default;
    };

    search_plan(const state_index& index, const search_options& options);

    [[nodiscard]] std::size_t size() const noexcept { return steps_.size(); }

    /// Removes the next steps, as many as fit into one request and its reply. Precondition: size() is not 0.
    [[nodiscard]] std::vector<step> take_steps();
    /// Returns a request without the power sums of its sketches.
    [[nodiscard]] codec::merkle_request request_for(const std::vector<step>& steps) const;
    /// Plans to compare the children whose hashes differ from the peer's.
    void add_differing_children(const std::vector<step>& parents, std::span<const std::byte> theirs);
    /// Plans another attempt for the step with this prefix, whose range had too many differences.
    void add_overflowed(const std::vector<step>& asked, std::uint64_t prefix);

private:
    /// The number of bytes of each hash that are compared.
    [[nodiscard]] std::size_t hash_bytes() const noexcept;
    /// Returns the bytes that a step can take in a request or in its reply, whichever is more.
    [[nodiscard]] std::size_t bytes_of(const step& next) const noexcept;
    /// Plans sketches for the `differing` children of a subtree. `density` is the mean number of differences per child.
    void plan_sketches(const key_range& parent, unsigned differing, double density);
    /// Plans to compare the children of a step's subtrees.
    void descend(const step& from);

    const state_index& index_;
    const search_options& options_;
    std::set<step> steps_;
};

} // namespace

net::task<> find_differences(const state_index* ours, search_options options, merkle_call ask,
                             std::function<void(field_element)> found, std::function<net::task<>()> pause) {
    search_plan plan(*ours, options);
    while (plan.size() > 0) {
        const std::vector<search_plan::step> steps = plan.take_steps();
        codec::merkle_request request = plan.request_for(steps);
        net::background_slice slice = ours->background();
        for (std::size_t row = 0; row < request.capacities.size();) {
            if (const std::optional<key_sketch> sketch = ours->sketch(steps[row].range)) {
                std::ranges::transform(std::span(sketch->sums()).first(2 * steps[row].capacity + 1),
                                       std::back_inserter(request.power_sums), &field_element::value);
                ++row;
            } else if (pause && slice.spend(range_sketches::steps_per_attempt)) {
                co_await pause();
                slice.begin();
            }
        }
        const codec::merkle_reply reply = co_await ask(request);

        // For `children`, the peer sends its hashes, and this side compares them.
        if (request.query == codec::merkle_query::children) {
            plan.add_differing_children(steps, reply.hashes);
        }
        // For a sketch or a list, the peer compares. It names the differing objects, unless a range has too many.
        for (const std::uint64_t name : reply.names) {
            found(field_element(name));
        }
        for (const std::uint64_t prefix : reply.overflowed) {
            plan.add_overflowed(steps, prefix);
        }
        // A faulty peer could claim that every subtree differs, and so fill the memory.
        if (plan.size() > search_steps_max) {
            throw_error(
                errc::limit_exceeded,
                fmt::format("comparing objects: expected at most {} differing ranges", search_steps_max));
        }
    }
}

// --- Requests.

search_plan::search_plan(const state_index& index, const search_options& options)
    : index_(index), options_(options) {
    const step whole{
        .query = codec::merkle_query::sketch, .range = options.part, .capacity = key_sketch::capacity};
    if (index.has_sketches()) {
        steps_.insert(whole);
    } else {
        descend(whole);
    }
}

std::vector<search_plan::step> search_plan::take_steps() {
    std::size_t room = std::size_t{options_.frame_bytes_max} / 4 * 3;
    while (steps_.begin()->query == codec::merkle_query::list && bytes_of(*steps_.begin()) > room) {
        descend(steps_.extract(steps_.begin()).value());
    }
    std::vector<step> taken;
    const auto fits = [&](const step& next) {
        return next.query == taken.front().query && next.range.bits == taken.front().range.bits &&
               bytes_of(next) <= room && taken.size() < codec::merkle_ranges_max;
    };
    do {
        taken.push_back(steps_.extract(steps_.begin()).value());
        room -= std::min(room, bytes_of(taken.back()));
    } while (!steps_.empty() && fits(*steps_.begin()));
    return taken;
}

std::size_t search_plan::hash_bytes() const noexcept {
    return index_.has_sketches() ? short_hash_bytes : sizeof(digest256);
}

std::size_t search_plan::bytes_of(const step& next) const noexcept {
    if (next.query == codec::merkle_query::children) {
        return merkle_tree::fanout * hash_bytes();
    }
    if (next.query == codec::merkle_query::sketch) {
        return 8 * (2 * next.capacity + 3);
    }
    const std::size_t listed = index_.tree().size(next.range);
    return 8 * (listed + compared_objects_max(listed));
}

codec::merkle_request search_plan::request_for(const std::vector<step>& steps) const {
    codec::merkle_request request{steps.front().query, static_cast<std::uint8_t>(steps.front().range.bits)};
    for (const step& next : steps) {
        request.prefixes.push_back(next.range.prefix);
        if (next.query == codec::merkle_query::children) {
            request.hash_bytes = static_cast<std::uint8_t>(hash_bytes());
        } else if (next.query == codec::merkle_query::sketch) {
            request.capacities.push_back(static_cast<std::uint8_t>(next.capacity));
        } else {
            for (const auto& [key_hash, value_hash] : index_.list(next.range)) {
                request.names.push_back(key_hash.value());
                request.states.push_back(value_hash.value());
            }
        }
    }
    return request;
}

// --- Replies.

void search_plan::add_overflowed(const std::vector<step>& asked, std::uint64_t prefix) {
    const auto failed = std::ranges::find(asked, key_range{asked.front().range.bits, prefix}, &step::range);
    if (failed == asked.end() || failed->query == codec::merkle_query::children ||
        failed->range.bits == deepest_bits) {
        refuse_merkle_reply(fmt::format(
            "expected an overflow only of a requested sketch or list, found one of range {}", prefix));
    }
    if (failed->query == codec::merkle_query::sketch && failed->capacity + 3 <= key_sketch::capacity) {
        step larger = *failed;
        larger.capacity = key_sketch::capacity;
        steps_.insert(larger);
    } else {
        descend(*failed);
    }
}

void search_plan::add_differing_children(const std::vector<step>& parents,
                                         std::span<const std::byte> theirs) {
    const std::size_t children = parents.size() * merkle_tree::fanout;
    if (theirs.size() != children * hash_bytes()) {
        refuse_merkle_reply(
            fmt::format("expected {} bytes of hashes, found {}", children * hash_bytes(), theirs.size()));
    }
    std::vector<unsigned> differing;
    std::size_t equal = children;
    for (const step& parent : parents) {
        const auto ours = index_.tree().children(parent.range);
        unsigned& mask = differing.emplace_back();
        for (std::size_t index = 0; index < ours.size(); ++index, theirs = theirs.subspan(hash_bytes())) {
            if (!std::ranges::equal(theirs.first(hash_bytes()), std::span(ours[index]).first(hash_bytes()))) {
                mask |= 1U << index;
                --equal;
            }
        }
    }
    // A child is equal with a probability of e^-density. If hardly any is, the result is only a lower bound.
    const double density =
        std::log(static_cast<double>(children) / static_cast<double>(std::max<std::size_t>(equal, 1)));
    const bool is_estimated = equal >= 2;
    for (std::size_t row = 0; row < parents.size(); ++row) {
        const key_range& parent = parents[row].range;
        const double objects = static_cast<double>(index_.tree().size(parent)) / merkle_tree::fanout;
        const bool lists =
            index_.has_sketches() ? density > options_.threshold * objects : objects <= listed_objects_max;
        if (!lists && index_.has_sketches() && is_estimated) {
            plan_sketches(parent, differing[row], density);
            continue;
        }
        for (unsigned left = differing[row]; left != 0; left &= left - 1) {
            const step child{codec::merkle_query::list,
                             merkle_tree::child(parent, static_cast<std::size_t>(std::countr_zero(left)))};
            if (lists) {
                steps_.insert(child);
            } else {
                descend(child);
            }
        }
    }
}

void search_plan::plan_sketches(const key_range& parent, unsigned differing, double density) {
    unsigned more_bits = 0;
    unsigned width = merkle_tree::fanout;
    for (; width > 1 && width * density > sketched_differences_max; width /= 2) {
        ++more_bits;
    }
    for (unsigned index = 0; differing != 0; ++index, differing >>= width) {
        if (const unsigned children = differing % (1U << width)) {
            steps_.insert({codec::merkle_query::sketch, parent.part(more_bits, index),
                           parent.bits + merkle_tree::level_bits, children,
                           capacity_for(std::popcount(children), density)});
        }
    }
}

void search_plan::descend(const step& from) {
    constexpr unsigned level = merkle_tree::level_bits;
    const unsigned bits = std::max(from.subtree_bits, (from.range.bits + level - 1) / level * level);
    for (unsigned index = 0; index < 1U << (bits - from.range.bits); ++index) {
        if ((from.subtrees >> index & 1) != 0) {
            steps_.insert({bits < deepest_bits ? codec::merkle_query::children : codec::merkle_query::list,
                           from.range.part(bits - from.range.bits, index)});
        }
    }
}

} // namespace phoenix::replication
