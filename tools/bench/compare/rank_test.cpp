#include <bench/compare/rank_test.hpp>

#include <algorithm>
#include <cmath>
#include <limits>
#include <numeric>
#include <ranges>
#include <utility>

namespace phoenix::bench {

namespace {

/// Returns the score of each rank, beginning with the fastest run. Other work on the machine slows some runs down,
/// often by 30 % or more, but never speeds a run up. So the fastest runs get the highest scores, and the slowest 30 %
/// get 0. In trials on a busy machine, with ten runs of 0.3 s on each side, these scores detected a 10 % slowdown 85 %
/// of the time. Wilcoxon's equally spaced scores detected it only 37 % of the time. A paired test, with runs paired by
/// start time, reported false differences when the machine switched between two speeds.
std::vector<int> scores_of_places(std::size_t indices) {
    constexpr double highest = 100;
    constexpr double share = 0.7;
    std::vector<int> scores;
    for (std::size_t index = 0; index < indices; ++index) {
        const double rest = 1 - static_cast<double>(index) / (share * static_cast<double>(indices));
        scores.push_back(rest > 0 ? static_cast<int>(std::lround(highest * rest * rest)) : 0);
    }
    return scores;
}

int sum_of(std::span<const int> scores) {
    return std::accumulate(scores.begin(), scores.end(), 0);
}

/// Returns the exact probability distribution of the sum of `drawn` randomly picked scores, indexed by the sum.
std::vector<double> chances_of_sums(std::span<const int> scores, std::size_t drawn) {
    // For each number of scores drawn so far, the probability of each sum.
    std::vector<std::vector<double>> chances(
        drawn + 1, std::vector<double>(static_cast<std::size_t>(sum_of(scores)) + 1));
    chances[0][0] = 1;
    for (std::size_t seen = 0; seen < scores.size(); ++seen) {
        const int highest = sum_of(scores.first(seen));
        for (std::size_t count = std::min(seen + 1, drawn); count-- > 0;) {
            const double take =
                static_cast<double>(drawn - count) / static_cast<double>(scores.size() - seen);
            double* const without = chances[count].data();
            double* const with = chances[count + 1].data() + scores[seen];
            for (int sum = 0; sum <= highest; ++sum) {
                with[sum] += without[sum] * take;
                without[sum] *= 1 - take;
            }
        }
    }
    return std::move(chances[drawn]);
}

/// Returns the length of the longest prefix of `chances` whose sum is at most `chance`.
template <class Range>
int count_unlikely(const Range& chances, double chance) {
    const auto is_too_likely = [&chance](double next) {
        chance -= next;
        return chance < 0;
    };
    return static_cast<int>(std::ranges::find_if(chances, is_too_likely) - chances.begin());
}

} // namespace

rank_test::rank_test(std::size_t runs_a, std::size_t runs_b, double chance_of_error)
    : scores_(scores_of_places(runs_a + runs_b)) {
    const std::vector<double> chances = chances_of_sums(scores_, runs_b);
    low_ = count_unlikely(chances, chance_of_error);
    high_ = sum_of(scores_) - count_unlikely(std::views::reverse(chances), chance_of_error);
    const std::span<const int> all = scores_;
    has_enough_runs_ = sum_of(all.last(runs_b)) < low_ && high_ < sum_of(all.first(runs_b));
}

ratio_range rank_test::estimate(std::span<const double> a, std::span<const double> b) const {
    std::vector<double> sorted_b(b.begin(), b.end());
    std::ranges::sort(sorted_b);
    std::vector<double> ratios;
    for (const double cost_b : b) {
        for (const double cost_a : a) {
            ratios.push_back(cost_b / cost_a);
        }
    }
    std::ranges::sort(ratios);

    // Divides B's costs by `ratio`, and returns the sum of B's scores. In a tie, B's run ranks first.
    const auto sum_beyond = [&](double ratio) {
        int sum = 0;
        for (std::size_t index = 0; index < sorted_b.size(); ++index) {
            const auto is_before = [&](double cost_a) {
                return sorted_b[index] / cost_a > ratio;
            };
            sum += scores_[index + static_cast<std::size_t>(std::ranges::count_if(a, is_before))];
        }
        return sum;
    };
    const auto first_with = [&](std::size_t sum) {
        const auto is_lower = [&](double ratio) {
            return sum_beyond(ratio) < static_cast<int>(sum);
        };
        return *std::ranges::partition_point(ratios, is_lower);
    };

    // If A and B were equally fast, B's expected sum of scores would be proportional to its number of runs. The
    // estimate is the ratio for which sum_beyond() returns that sum. If a whole range of ratios gives that sum, the
    // estimate is the geometric mean of the range's ends.
    const std::size_t expected_times_places = static_cast<std::size_t>(sum_of(scores_)) * b.size();
    const std::size_t indices = scores_.size();
    const double from = first_with((expected_times_places + indices - 1) / indices);
    const double to = first_with(expected_times_places / indices + 1);
    ratio_range found{std::sqrt(from * to), 0, std::numeric_limits<double>::infinity()};
    if (has_enough_runs_) {
        found.min = first_with(static_cast<std::size_t>(low_));
        found.max = first_with(static_cast<std::size_t>(high_) + 1);
    }
    return found;
}

} // namespace phoenix::bench
