#include <tools/bench/compare/compare.hpp>

#include <tools/bench/compare/rank_test.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <stdexcept>

namespace bench {

namespace {

void require_equal(const run& first, const setting& expected, const run& other, const setting& found) {
    if (found.second != expected.second) {
        throw std::runtime_error(
            fmt::format("cannot compare runs with different settings: {} is {} in {}, and {} in {}",
                        found.first, expected.second, first.source, found.second, other.source));
    }
}

void require_same_settings(const run& first, const run& other) {
    for (const setting& found : other.settings) {
        const auto expected = std::ranges::find(first.settings, found.first, &setting::first);
        // The runs may come from different program versions, so skip options that only one run has.
        if (expected != first.settings.end()) {
            require_equal(first, *expected, other, found);
        }
    }
}

/// Returns an empty vector if any run lacks the metric. A zero counts as missing, since no ratio can be computed.
std::vector<double> values_of(std::span<const run> runs, std::size_t index) {
    std::vector<double> values;
    for (const run& each : runs) {
        const std::optional<double>& value = each.values[index];
        if (!value || *value <= 0) {
            return {};
        }
        values.push_back(*value);
    }
    return values;
}

double median(std::vector<double> values) {
    std::ranges::sort(values);
    return (values[values.size() / 2] + values[(values.size() - 1) / 2]) / 2;
}

difference find_difference(const metric& what, const rank_test& test, std::vector<double> a,
                           std::vector<double> b) {
    difference found{&what, median(a), median(b), 0, 0, 0, verdict::no_difference};
    if (what.higher_is_better) {
        // The inverse of a rate is the time per message, which is a cost.
        const auto invert = [](double& value) {
            value = 1 / value;
        };
        std::ranges::for_each(a, invert);
        std::ranges::for_each(b, invert);
    }
    const ratio_range cost = test.estimate(a, b);
    found.ratio = what.higher_is_better ? 1 / cost.ratio : cost.ratio;
    found.ratio_min = what.higher_is_better ? 1 / cost.max : cost.min;
    found.ratio_max = what.higher_is_better ? 1 / cost.min : cost.max;
    if (!test.has_enough_runs()) {
        found.about_b = verdict::too_few_runs;
    } else if (cost.min > 1) {
        found.about_b = verdict::worse;
    } else if (cost.max < 1) {
        found.about_b = verdict::better;
    }
    return found;
}

/// True if every run in `earlier` started before every run in `later`. UTC times sort chronologically as text.
bool start_before(std::span<const run> earlier, std::span<const run> later) {
    return std::ranges::max(earlier, {}, &run::started).started <
           std::ranges::min(later, {}, &run::started).started;
}

} // namespace

comparison compare(std::span<const run> a, std::span<const run> b) {
    if (a.empty() || b.empty()) {
        throw std::runtime_error("expected at least one run on each side");
    }
    for (const std::span<const run> side : {a, b}) {
        for (const run& each : side) {
            require_same_settings(a.front(), each);
        }
    }

    constexpr double wrong_verdicts_per_metric = 2;
    const rank_test test(a.size(), b.size(), (1 - confidence) / metrics_per_run / wrong_verdicts_per_metric);
    comparison found{{}, start_before(a, b) || start_before(b, a)};
    for (std::size_t index = 0; index < metrics.size(); ++index) {
        const std::vector<double> values_a = values_of(a, index);
        const std::vector<double> values_b = values_of(b, index);
        if (!values_a.empty() && !values_b.empty()) {
            found.differences.push_back(find_difference(metrics[index], test, values_a, values_b));
        }
    }
    if (found.differences.empty()) {
        throw std::runtime_error("cannot compare these runs: no metric has a positive value in all of them");
    }
    return found;
}

} // namespace bench
