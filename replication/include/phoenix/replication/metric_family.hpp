// Collected metrics, in the data model of Prometheus. They are plain values, so they may be passed to another thread.
//
//   const std::vector<telemetry::metric_family> all = self.metrics().collect();
//   std::cout << telemetry::to_string(all);           // the body of a reply to GET /metrics
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::telemetry {

enum class metric_type : std::uint8_t { counter, gauge, histogram };

[[nodiscard]] std::string_view to_string(metric_type type) noexcept;

struct label {
    std::string name;
    std::string value;

    friend auto operator<=>(const label&, const label&) = default;
};

using label_set = std::vector<label>;

struct bucket {
    double upper_bound = 0;
    /// The number of values up to `upper_bound`, including those of lower buckets.
    std::uint64_t count = 0;
};

/// The value of a metric for one set of labels.
struct series {
    /// Sorted by name. The values are valid UTF-8 without control characters.
    label_set labels;
    /// For a histogram, the sum of the recorded values.
    double value = 0;
    /// Empty except for a histogram. The last upper bound is infinity.
    std::vector<bucket> buckets;
};

struct metric_family {
    std::string name;
    std::string help;
    metric_type type = metric_type::gauge;
    /// Sorted by labels. No two have the same labels.
    std::vector<telemetry::series> series;
};

/// Returns the metrics in the text format 0.0.4 of Prometheus. The result does not depend on the locale.
[[nodiscard]] std::string to_string(std::span<const metric_family> families);

} // namespace phoenix::replication::telemetry
