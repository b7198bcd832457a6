#include <phoenix/replication/error.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "telemetry/metric_names.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <limits>
#include <utility>

namespace phoenix::replication::telemetry {

void histogram_scale::validate() const {
    const auto is_positive = [](double each) {
        return std::isfinite(each) && each > 0;
    };
    if (!std::ranges::all_of(bounds, is_positive) ||
        std::ranges::adjacent_find(bounds, std::greater_equal<>()) != bounds.end()) {
        throw_error(errc::invalid_options,
                    "histogram_scale: expected bounds to be positive, finite and ascending");
    }
    if (!is_positive(divisor)) {
        throw_error(errc::invalid_options,
                    fmt::format("histogram_scale: expected a positive divisor, found {}", divisor));
    }
}

void family_writer::add(label_set labels, metric_value value) {
    normalize(labels);
    family_->series.push_back({std::move(labels), value.number, {}});
}

void metric_writer::histogram(std::string_view name, std::string_view help, label_set labels,
                              const net::histogram_snapshot& values, const histogram_scale& scale) {
    scale.validate();
    normalize(labels);
    series added{std::move(labels), static_cast<double>(values.sum()) / scale.divisor, {}};
    const std::span<const std::uint64_t> counts = values.counts();
    std::size_t next = 0;
    std::uint64_t count = 0;
    for (const double bound : scale.bounds) {
        while (next < counts.size() &&
               static_cast<double>(net::histogram::bucket_max(next)) / scale.divisor <= bound) {
            count += counts[next++];
        }
        added.buckets.push_back({bound, count});
    }
    added.buckets.push_back({std::numeric_limits<double>::infinity(), values.count()});
    family(metric_type::histogram, name, help).series.push_back(std::move(added));
}

metric_family& metric_writer::family(metric_type type, std::string_view name, std::string_view help) {
    auto index = families_.lower_bound(name);
    if (index == families_.end() || index->first != name) {
        check_metric(type, name, help);
        // finish() moves the key into the family.
        index = families_.emplace_hint(index, name, metric_family{{}, std::string(help), type, {}});
    } else if (index->second.type != type) {
        throw_error(errc::invalid_options,
                    fmt::format("a metric: expected {} to be a {}, found a {}", index->first,
                                to_string(index->second.type), to_string(type)));
    }
    return index->second;
}

std::vector<metric_family>
metric_writer::finish(const std::function<void(const std::string&)>& on_duplicate) {
    std::vector<metric_family> all;
    all.reserve(families_.size());
    while (!families_.empty()) {
        auto entry = families_.extract(families_.begin());
        std::vector<series>& rows = entry.mapped().series;
        if (rows.size() > 1) {
            std::ranges::sort(rows, {}, &series::labels);
            const auto duplicates = std::ranges::unique(rows, {}, &series::labels);
            if (!duplicates.empty() && on_duplicate) {
                on_duplicate(entry.key());
            }
            rows.erase(duplicates.begin(), duplicates.end());
        }
        if (!rows.empty()) {
            entry.mapped().name = std::move(entry.key());
            all.push_back(std::move(entry.mapped()));
        }
    }
    return all;
}

} // namespace phoenix::replication::telemetry
