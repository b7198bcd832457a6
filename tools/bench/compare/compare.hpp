// Compares several runs of A with several runs of B, and tells real differences from noise.
//
//   const comparison found = compare(runs_of_a, runs_of_b);
//   for (const difference& each : found.differences) {
//       std::cout << each.what->name << ": " << each.ratio << '\n';
//   }
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <ostream>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::bench {

struct metric {
    /// Position in the JSON document of a run: {"totals": {"messages_per_s": 41203}}.
    std::string_view object;
    std::string_view member;
    std::string_view name;
    std::string_view unit;
    bool higher_is_better;
    /// The words to print if B is worse than A, and if B is better than A.
    std::string_view worse;
    std::string_view better;
};

inline constexpr std::array<metric, 7> metrics{{
    {"totals", "messages_per_s", "messages per second", "", true, "slower", "faster"},
    {"totals", "bits_per_s", "throughput", "bit/s", true, "slower", "faster"},
    {"latency_us", "p50", "p50 latency", "us", false, "slower", "faster"},
    {"latency_us", "p99", "p99 latency", "us", false, "slower", "faster"},
    {"client", "cpu_us_per_message", "client CPU per message", "us", false, "more CPU", "less CPU"},
    {"server", "cpu_us_per_message", "server CPU per message", "us", false, "more CPU", "less CPU"},
    // The sum of the client's and the server's CPU time. Only the workload `stream` has this metric.
    {"both", "cpu_us_per_message", "total CPU per message", "us", false, "more CPU", "less CPU"},
}};
/// The highest number of metrics that one workload has.
inline constexpr std::size_t metrics_per_run = 5;

/// Name and value of an option.
using setting = std::pair<std::string, std::string>;

struct saved_run {
    /// The file name and the run's position in the file, for error messages.
    std::string source;
    /// Time of the start in UTC: "2026-12-22T17:30:00Z".
    std::string started;
    /// The workload and its options, which must be the same in all runs.
    std::vector<setting> settings;
    /// The values of `metrics`. A metric that does not apply to the workload is empty.
    std::array<std::optional<double>, metrics.size()> values = {};
};

enum class verdict : std::uint8_t { too_few_runs, no_difference, worse, better };

struct difference {
    const metric* what;
    double median_a;
    double median_b;
    /// B divided by A. This estimate favours the fastest runs, so it can differ from `median_b / median_a`.
    double ratio;
    /// The range in which the true ratio lies. Without enough runs, it is 0 to infinity.
    double ratio_min;
    double ratio_max;
    verdict about_b;
};

/// The probability that the true ratios of all metrics lie in their estimated ranges. If A and B perform equally, this
/// is also the probability that no difference is reported.
inline constexpr double confidence = 0.97;
/// The number of runs needed on each side. If both sides have fewer runs, chance alone could explain any difference.
inline constexpr std::size_t runs_needed = 6;

struct comparison {
    std::vector<difference> differences;
    /// True if one side's runs all preceded the other's. A change in machine load then looks like a real difference.
    bool is_one_after_the_other;
};

/// Compares the metrics common to all runs. Throws std::runtime_error if no metric is common, or if settings differ.
[[nodiscard]] comparison compare(std::span<const saved_run> a, std::span<const saved_run> b);

/// Reads the JSON documents of one or more runs. `file` is the name for error messages. Throws std::runtime_error if a
/// document is invalid.
[[nodiscard]] std::vector<saved_run> parse_runs(std::string_view text, const std::string& file);

/// Prints a table and a conclusion, or a JSON document with the same contents. Throws like compare().
void print_comparison(std::span<const saved_run> a, std::span<const saved_run> b, bool as_json,
                      std::ostream& out);

/// Prints the comparison of the runs in `files`, which lists the files of A, then "vs", then the files of B. Two files
/// need no "vs" between them. Throws std::runtime_error for invalid input.
void compare_files(std::span<const std::string> files, bool as_json, std::ostream& out);

} // namespace phoenix::bench
