// The output of a collector: turns numbers that a program keeps anyway into metrics.
//
//   out.gauge("tea_pots", "Pots on the stove.").add(pots.size());
//   auto steeped = out.counter("tea_steep_seconds_total", "Time spent steeping.");
//   steeped.add({{"sort", "green"}}, green_time);   // a std::chrono::duration
//
// Not thread-safe.
#pragma once

#include <phoenix/net/metrics.hpp>
#include <phoenix/replication/metric_family.hpp>

#include <chrono>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

namespace phoenix::replication::telemetry {

/// A number, a bool (0 or 1), or a duration (in seconds).
struct metric_value {
    template <class Number>
        requires std::is_convertible_v<Number, double>
    metric_value(Number value) noexcept : number(static_cast<double>(value)) {}

    template <class Rep, class Period>
    metric_value(std::chrono::duration<Rep, Period> value) noexcept
        : number(std::chrono::duration<double>(value).count()) {}

    double number;
};

/// The buckets in which a net::histogram is exported.
struct histogram_scale {
    /// The upper bounds of the buckets, in the metric's unit. They must be positive, finite and ascending. Values are
    /// recorded with limited precision, so a value just below a bound (within about 3 %) may count as above it.
    std::vector<double> bounds;
    /// Recorded units per unit of the metric: 1e9 if nanoseconds are recorded for a metric in seconds.
    double divisor = 1;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

/// Adds series to one counter or gauge. Valid until metric_writer::finish().
class family_writer {
public:
    void add(metric_value value) { add({}, value); }

    /// Label values may be any bytes. Throws errc::invalid_options for an invalid label name (metric_names.hpp).
    void add(label_set labels, metric_value value);

private:
    friend class metric_writer;

    explicit family_writer(metric_family& family) noexcept : family_(&family) {}

    metric_family* family_;
};

/// counter(), gauge() and histogram() may be called repeatedly for one name; the first help text is kept. They throw
/// errc::invalid_options if the name breaks the conventions (metric_names.hpp), or is in use with another type.
class metric_writer {
public:
    /// The values of a counter must never decrease while the process runs.
    [[nodiscard]] family_writer counter(std::string_view name, std::string_view help) {
        return family_writer(family(metric_type::counter, name, help));
    }

    [[nodiscard]] family_writer gauge(std::string_view name, std::string_view help) {
        return family_writer(family(metric_type::gauge, name, help));
    }

    void histogram(std::string_view name, std::string_view help, label_set labels,
                   const net::histogram_snapshot& values, const histogram_scale& scale);

    /// Returns the families that have a series, sorted by name, and empties the writer. Of several series with the same
    /// name and labels, only one is kept, and `on_duplicate` is called with the name.
    [[nodiscard]] std::vector<metric_family>
    finish(const std::function<void(const std::string& name)>& on_duplicate = {});

private:
    [[nodiscard]] metric_family& family(metric_type type, std::string_view name, std::string_view help);

    std::map<std::string, metric_family, std::less<>> families_;
};

} // namespace phoenix::replication::telemetry
