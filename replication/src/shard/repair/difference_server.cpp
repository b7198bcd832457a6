#include "shard/repair/difference_server.hpp"

#include <algorithm>
#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace phoenix::replication {

namespace {

/// The steps of background work for comparing a range.
constexpr std::size_t steps_per_range = 250;

/// The differences in one range, sorted by key hash; nothing if there are too many.
using range_differences = std::optional<std::vector<difference>>;

[[nodiscard]] range_differences compare_sketch(const state_index& ours, const key_range& range,
                                               const key_sketch& own,
                                               std::span<const std::uint64_t> power_sums) {
    key_sketch::power_sums theirs{};
    std::ranges::transform(power_sums, theirs.begin(),
                           [](std::uint64_t each) { return field_element(each); });
    // Equal objects cancel out, which leaves a sketch of the differences.
    key_sketch sketch(theirs);
    sketch -= own;
    const auto differing = sketch.decode(power_sums.size());
    if (!differing) {
        return std::nullopt;
    }
    std::vector<difference> found;
    for (const auto& [key_hash, value_hash] : *differing) {
        // Only the sketch of a faulty peer has other key hashes.
        if (range.contains(tree_key(key_hash))) {
            found.push_back({key_hash, value_hash + ours.value_hash_of(key_hash)});
        }
    }
    return found;
}

[[nodiscard]] range_differences compare_list(const state_index& ours, const key_range& range,
                                             const codec::merkle_request& request) {
    const auto prefix_of = [&](std::uint64_t name) {
        return name >> (codec::name_bits - range.bits);
    };
    std::map<field_element, field_element> theirs;
    for (const std::uint64_t& name : std::ranges::equal_range(request.names, range.prefix, {}, prefix_of)) {
        theirs.emplace(name, request.states[static_cast<std::size_t>(&name - request.names.data())]);
    }
    if (ours.tree().size(range) > compared_objects_max(theirs.size())) {
        return std::nullopt;
    }
    for (const auto& [key_hash, value_hash] : ours.list(range)) {
        const auto [their, is_missing] = theirs.try_emplace(key_hash);
        if (!is_missing && their->second == value_hash) {
            theirs.erase(their);
        }
    }
    std::vector<difference> found;
    for (const auto& [key_hash, value_hash] : theirs) {
        found.push_back({key_hash, value_hash});
    }
    return found;
}

} // namespace

net::task<codec::merkle_reply> compare_ranges(const state_index* ours, repair_host* host,
                                              codec::merkle_request request,
                                              std::function<bool(const difference&)> accept) {
    codec::merkle_reply reply;
    std::span<const std::uint64_t> power_sums = request.power_sums;
    net::background_slice slice = ours->background();
    slice.begin();
    for (std::size_t row = 0; row < request.prefixes.size(); ++row) {
        if (row > 0 && slice.spend(steps_per_range)) {
            co_await host->pause();
            slice.begin();
        }
        const key_range range{request.bits, request.prefixes[row]};
        if (request.query == codec::merkle_query::children) {
            for (const digest256& hash : ours->tree().children(range)) {
                reply.hashes.insert(reply.hashes.end(), hash.begin(), hash.begin() + request.hash_bytes);
            }
            continue;
        }
        range_differences found;
        if (request.query != codec::merkle_query::sketch) {
            found = compare_list(*ours, range, request);
        } else if (ours->has_sketches()) {
            std::optional<key_sketch> own = ours->sketch(range);
            for (; !own; own = ours->sketch(range)) {
                if (slice.spend(range_sketches::steps_per_attempt)) {
                    co_await host->pause();
                    slice.begin();
                }
            }
            const std::size_t sums = 2 * std::size_t{request.capacities[row]} + 1;
            found = compare_sketch(*ours, range, *own, power_sums.first(sums));
            power_sums = power_sums.subspan(sums);
        }
        if (!found) {
            reply.overflowed.push_back(range.prefix);
            continue;
        }
        for (const difference& each : *found) {
            if (accept(each)) {
                reply.names.push_back(each.key_hash.value());
            } else {
                ++reply.left_out;
            }
        }
    }
    co_return reply;
}

} // namespace phoenix::replication
