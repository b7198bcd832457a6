// Estimates the ratio of two costs, such as latencies, from several runs of each side.
//
//   const rank_test test(10, 10, 0.003);
//   const ratio_range found = test.estimate(costs_of_a, costs_of_b);
//   const bool is_b_worse = found.min > 1;
//
// The noise may have any distribution, as long as both sides have the same distribution.
#pragma once

#include <cstddef>
#include <span>
#include <vector>

namespace phoenix::bench {

/// The cost of B divided by that of A.
struct ratio_range {
    double ratio;
    double min;
    double max;
};

class rank_test {
public:
    /// `chance_of_error` is one-sided: it bounds the probability that the true ratio is below the estimated range. The
    /// same bound applies to a true ratio above the range.
    rank_test(std::size_t runs_a, std::size_t runs_b, double chance_of_error);

    /// Returns false if there are so few runs that any range would be too uncertain.
    [[nodiscard]] bool has_enough_runs() const noexcept { return has_enough_runs_; }

    /// All costs must be positive. Without enough runs, the range is 0 to infinity.
    [[nodiscard]] ratio_range estimate(std::span<const double> a, std::span<const double> b) const;

private:
    /// The score of each rank when all runs of both sides are sorted, lowest cost first.
    std::vector<int> scores_;
    /// If A and B are equal, the sum of B's scores is below `low_` with a probability of at most `chance_of_error`. The
    /// same holds for a sum above `high_`.
    int low_ = 0;
    int high_ = 0;
    bool has_enough_runs_ = false;
};

} // namespace phoenix::bench
