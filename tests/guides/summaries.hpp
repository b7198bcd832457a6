// The lattices that docs/guides/own-types.md quotes. Other tests check their laws, and run them on clusters.
#pragma once

#include <phoenix/crdt/memberwise.hpp>

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstdint>
#include <map>
#include <string>
#include <tuple>

namespace phoenix::summaries {

/// The ten players with the highest scores, each with their best one.
struct top_ten {
    static constexpr bool is_memberwise = true;
    std::map<std::string, int> scores;

    static top_ten of(const std::string& player, int score) { return {{{player, score}}}; }

    void join(const top_ten& other) {
        for (const auto& [player, score] : other.scores) {
            int& best = scores.try_emplace(player, score).first->second;
            best = std::max(best, score);
        }
        const auto rank = [](const auto& each) {
            return std::tie(each.second, each.first); // the name decides a tie, so that all nodes agree
        };
        while (scores.size() > 10) {
            scores.erase(std::ranges::min_element(scores, {}, rank));
        }
    }

    bool leq(const top_ten& other) const {
        top_ten both = other;
        both.join(*this);
        return both == other;
    }

    auto observe() const { return scores; }

    bool operator==(const top_ten&) const = default;
};

/// Estimates the number of distinct items, with a standard error of 3 % (P. Flajolet et al., 2007).
struct hyperloglog {
    static constexpr bool is_memberwise = true;
    std::map<std::uint64_t, int> ranks; // of 1,024 buckets; sparse, so that a delta is small

    static hyperloglog of(const std::string& item) {
        const std::uint64_t hash = crdt::bytes_hash(item); // the same on all machines
        return {{{hash % 1024, std::countl_zero(hash) + 1}}};
    }

    void join(const hyperloglog& other) {
        for (const auto& [bucket, rank] : other.ranks) {
            ranks[bucket] = std::max(ranks[bucket], rank);
        }
    }

    bool leq(const hyperloglog& other) const {
        return std::ranges::all_of(ranks, [&](const auto& each) {
            return other.ranks.contains(each.first) && each.second <= other.ranks.at(each.first);
        });
    }

    double estimate() const {
        const double unused = 1024 - static_cast<double>(ranks.size());
        double sum = unused;
        for (const auto& [bucket, rank] : ranks) {
            sum += std::exp2(-rank);
        }
        const double raw = 0.7205 * 1024 * 1024 / sum;
        return raw < 2560 && unused > 0 ? 1024 * std::log(1024 / unused) : raw;
    }

    bool operator==(const hyperloglog&) const = default;
};

} // namespace phoenix::summaries
