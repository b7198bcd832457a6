// Resolves conflicts between metrics according to their kind.
//
//   context<metric> requests{.siblings = {{.by = d1, .value = metric_counter{3}},
//                                         {.by = d2, .value = metric_counter{4}}}};
//   resolve(requests, metrics());                // 7
//   merged(std::array{fast, slow});              // merges histograms directly
//
// Siblings are the writes in conflict. A sibling is dropped if the writer of another sibling had already seen it. The
// remaining siblings are merged as follows, relative to their common ancestor (context::ancestor) if it is known:
//
// - Counters: the ancestor plus each sibling's difference from the ancestor. Without an ancestor, the sum of the
//   siblings.
// - Gauges: the latest write (writer_order.hpp).
// - Histograms: the sum of the siblings, bucket by bucket. If there is an ancestor, its counts are added once, and each
//   sibling adds only the counts that it has gained since then. A sibling is treated as reset, and added as a whole, if
//   it lacks a bound of the ancestor, or if any of its buckets has a smaller count than the ancestor's. If the
//   histograms have different bounds, the result has the union of their bounds. The count of a split bucket is divided
//   in proportion to the widths of the parts. Counts stay whole numbers, and the total stays exact (apportion.hpp). The
//   first and the last bucket are open on one side and cannot be split, so their counts go to the first and the last
//   bucket of the result. These two counts can be too high unless all histograms have the same first and last bound. A
//   histogram without bounds has a single bucket, whose count goes to the last bucket of the result.
// - Sets: the union.
//
// If the siblings are of several kinds, the last writer wins. An ancestor of another kind is ignored. With
// context::has_unknown_past, counters and histograms stay unresolved.
//
// A field with this strategy keeps the metric as a CRDT, so its counts are exact with any number of writers. There, the
// reset of a histogram and the removal of an element take away what their writer has seen. A write may add counts and
// bounds (split()) to a histogram, or empty it. The field rejects any other change.
#pragma once

#include <phoenix/crdt/conflict/strategy.hpp>

#include <cstdint>
#include <set>
#include <span>
#include <string>
#include <variant>
#include <vector>

namespace phoenix::crdt::conflict {

struct metric_counter {
    std::int64_t count = 0;

    friend bool operator==(const metric_counter&, const metric_counter&) = default;

    void write(byte_writer& out) const { write_value(out, count); }

    [[nodiscard]] static metric_counter read(byte_reader& in) { return {read_value<std::int64_t>(in)}; }
};

struct metric_gauge {
    double level = 0;

    friend bool operator==(const metric_gauge&, const metric_gauge&) = default;

    void write(byte_writer& out) const { write_value(out, level); }

    [[nodiscard]] static metric_gauge read(byte_reader& in) { return {read_value<double>(in)}; }
};

/// The number of values in each bucket. A bucket contains the values above the previous bound, up to and including its
/// own bound. The last bucket contains the values above all bounds.
struct metric_histogram {
    /// Finite and in ascending order.
    std::vector<double> bounds;
    /// One more element than `bounds`.
    std::vector<std::uint64_t> counts = {0};

    friend bool operator==(const metric_histogram&, const metric_histogram&) = default;

    /// Throws errc::invalid_operation if a field is invalid, and errc::counter_overflow if the total exceeds 64 bits.
    void validate() const;

    [[nodiscard]] std::uint64_t total() const noexcept;

    void write(byte_writer& out) const;
    [[nodiscard]] static metric_histogram read(byte_reader& in);
};

struct metric_set {
    std::set<std::string> elements;

    friend bool operator==(const metric_set&, const metric_set&) = default;

    void write(byte_writer& out) const;
    [[nodiscard]] static metric_set read(byte_reader& in);
};

using metric = std::variant<metric_counter, metric_gauge, metric_histogram, metric_set>;

[[nodiscard]] std::string to_string(const metric& shown);

/// Merges histograms; their order does not matter. Throws like validate().
[[nodiscard]] metric_histogram merged(std::span<const metric_histogram> all);

/// Distributes the counts over `bounds`, which must include all bounds of the histogram.
[[nodiscard]] metric_histogram split(const metric_histogram& from, std::span<const double> bounds);

[[nodiscard]] strategy<metric> metrics();

} // namespace phoenix::crdt::conflict
