#include "shard/repair/difference_search.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/error.hpp>

#include "shard/repair/difference_server.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cmath>
#include <iterator>
#include <span>
#include <string>
#include <utility>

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

} // namespace

difference_search::difference_search(const state_index& index, const key_range& part, double threshold)
    : index_(index), part_(part), threshold_(threshold) {
    const step whole{.query = codec::merkle_query::sketch, .range = part, .capacity = key_sketch::capacity};
    if (index.has_sketches()) {
        steps_.insert(whole);
    } else {
        descend(whole);
    }
}

// --- Requests.

std::optional<codec::merkle_request> difference_search::ask(const codec::limits& bounds) {
    PHOENIX_ASSERT(asked_.empty(), "one request is answered before the next", requests_);
    std::size_t room = std::size_t{bounds.frame_bytes_max} / 4 * 3;
    while (!steps_.empty() && steps_.begin()->query == codec::merkle_query::list &&
           bytes_of(*steps_.begin()) > room) {
        descend(steps_.extract(steps_.begin()).value());
    }
    if (steps_.empty()) {
        return std::nullopt;
    }
    codec::merkle_request request{.request = ++requests_,
                                  .query = steps_.begin()->query,
                                  .bits = static_cast<std::uint8_t>(steps_.begin()->range.bits)};
    const auto fits = [&](const step& next) {
        return next.query == request.query && next.range.bits == request.bits && bytes_of(next) <= room &&
               asked_.size() < codec::merkle_ranges_max;
    };
    do {
        const step& next = asked_.emplace_back(steps_.extract(steps_.begin()).value());
        room -= std::min(room, bytes_of(next));
        append(next, request);
    } while (!steps_.empty() && fits(*steps_.begin()));
    return request;
}

std::size_t difference_search::hash_bytes() const noexcept {
    return index_.has_sketches() ? short_hash_bytes : sizeof(digest256);
}

std::size_t difference_search::bytes_of(const step& next) const noexcept {
    if (next.query == codec::merkle_query::children) {
        return merkle_tree::fanout * hash_bytes();
    }
    if (next.query == codec::merkle_query::sketch) {
        return 8 * (2 * next.capacity + 3);
    }
    const std::size_t listed = index_.tree().size(next.range);
    return 8 * (listed + difference_server::compared_objects_max(listed));
}

void difference_search::append(const step& next, codec::merkle_request& request) const {
    request.prefixes.push_back(next.range.prefix);
    if (next.query == codec::merkle_query::children) {
        request.hash_bytes = static_cast<std::uint8_t>(hash_bytes());
    } else if (next.query == codec::merkle_query::sketch) {
        const key_sketch ours = index_.sketch(next.range);
        request.capacities.push_back(static_cast<std::uint8_t>(next.capacity));
        std::ranges::transform(std::span(ours.sums()).first(2 * next.capacity + 1),
                               std::back_inserter(request.power_sums), &field_element::value);
    } else {
        for (const auto& [key_hash, value_hash] : index_.list(next.range)) {
            request.names.push_back(key_hash.value());
            request.states.push_back(value_hash.value());
        }
    }
}

// --- Replies.

std::vector<std::uint64_t> difference_search::take(const codec::merkle_reply& reply) {
    if (asked_.empty() || reply.request != requests_) {
        refuse_merkle_reply(fmt::format("expected the reply to request {}, found one to request {}",
                                        requests_, reply.request));
    }
    const std::vector<step> asked = std::exchange(asked_, {});
    if (asked.front().query == codec::merkle_query::children) {
        take_children(asked, reply);
    }
    for (const std::uint64_t prefix : reply.overflowed) {
        const auto failed =
            std::ranges::find(asked, key_range{asked.front().range.bits, prefix}, &step::range);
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
    if (steps_.size() > search_steps_max) {
        throw_error(errc::limit_exceeded,
                    fmt::format("comparing objects: expected at most {} differing ranges", search_steps_max));
    }
    return reply.names;
}

void difference_search::take_children(const std::vector<step>& parents, const codec::merkle_reply& reply) {
    const std::size_t children = parents.size() * merkle_tree::fanout;
    if (reply.hashes.size() != children * hash_bytes()) {
        refuse_merkle_reply(fmt::format("expected {} bytes of hashes, found {}", children * hash_bytes(),
                                        reply.hashes.size()));
    }
    std::vector<unsigned> differing;
    std::size_t equal = children;
    std::span<const std::byte> theirs = reply.hashes;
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
            index_.has_sketches() ? density > threshold_ * objects : objects <= listed_objects_max;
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

void difference_search::plan_sketches(const key_range& parent, unsigned differing, double density) {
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

void difference_search::descend(const step& from) {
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
