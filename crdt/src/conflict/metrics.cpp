#include <phoenix/crdt/conflict/semantic.hpp>
#include <phoenix/crdt/detail/conflict/merge_plan.hpp>
#include <phoenix/crdt/error.hpp>
#include <phoenix/crdt/explain.hpp>

#include "conflict/apportion.hpp"
#include "conflict/exact_sum.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <cstddef>
#include <limits>
#include <memory>
#include <numeric>
#include <optional>
#include <utility>

namespace phoenix::crdt::conflict {

namespace {

using verdict = outcome<metric>;

std::uint64_t sum_of(std::uint64_t a, std::uint64_t b) {
    if (b > std::numeric_limits<std::uint64_t>::max() - a) {
        throw_error(errc::counter_overflow,
                    "expected a histogram with a total within 64 bits, found a larger one");
    }
    return a + b;
}

/// Returns the distances between neighbouring edges as integers, scaled to a sum of about 2^53. With integers, all
/// machines split a bucket in the same way. Floating-point products could be rounded differently on each machine.
std::vector<std::uint64_t> widths(std::span<const double> edges) {
    // The distance between two large doubles can exceed the range of double. The scale is a power of two, so a fused
    // multiply-add, as on Arm, gives the same weights.
    const double scale = detail::is_finite(edges.back() - edges.front()) ? 1 : 0.5;
    const double whole = edges.back() * scale - edges.front() * scale;
    std::vector<std::uint64_t> weights;
    for (std::size_t i = 1; i < edges.size(); ++i) {
        const double part = (edges[i] * scale - edges[i - 1] * scale) / whole;
        weights.push_back(static_cast<std::uint64_t>(std::ldexp(part, 53)));
    }
    return weights;
}

template <class Kind>
std::optional<std::vector<const Kind*>> all_of_kind(const sibling_set<metric>& siblings) {
    std::vector<const Kind*> found;
    for (const sibling<metric>& each : siblings) {
        const Kind* const held = std::get_if<Kind>(&each.value);
        if (held == nullptr) {
            return std::nullopt;
        }
        found.push_back(held);
    }
    return found;
}

verdict last_write(const context<metric>& about, const std::string& because) {
    const verdict last = decide(last_writer<metric>(), about);
    return verdict::resolved(last.result(), because + last.why());
}

verdict sum(const std::vector<const metric_counter*>& counters, const metric_counter* ancestor) {
    __extension__ using wide = __int128;
    const wide before = ancestor != nullptr ? ancestor->count : 0;
    wide total = before;
    for (const metric_counter* const each : counters) {
        total += each->count - before;
    }
    if (total < std::numeric_limits<std::int64_t>::min() ||
        total > std::numeric_limits<std::int64_t>::max()) {
        throw_error(errc::counter_overflow, "expected a total within 64 bits, found a larger one");
    }
    return verdict::resolved(metric_counter{static_cast<std::int64_t>(total)},
                             fmt::format("the total of {} counters", counters.size()));
}

/// Returns the counts that `grown` has gained since `ancestor`; nothing if it has lost counts or bounds.
std::optional<metric_histogram> growth_of(const metric_histogram& grown, const metric_histogram& ancestor) {
    const crdt::detail::float_mode_scope standard(0);
    if (!std::ranges::includes(grown.bounds, ancestor.bounds)) {
        return std::nullopt;
    }
    const metric_histogram earlier = split(ancestor, grown.bounds);
    if (!std::ranges::equal(earlier.counts, grown.counts, std::less_equal())) {
        return std::nullopt;
    }
    metric_histogram more = grown;
    std::ranges::transform(grown.counts, earlier.counts, more.counts.begin(), std::minus());
    return more;
}

verdict merge(const std::vector<const metric_histogram*>& histograms, const metric_histogram* ancestor) {
    std::vector<metric_histogram> parts;
    if (ancestor != nullptr) {
        ancestor->validate();
        parts.push_back(*ancestor);
    }
    for (const metric_histogram* const each : histograms) {
        each->validate();
        parts.push_back(ancestor != nullptr ? growth_of(*each, *ancestor).value_or(*each) : *each);
    }
    return verdict::resolved(merged(parts), fmt::format("the total of {} histograms", histograms.size()));
}

verdict unite(const std::vector<const metric_set*>& sets) {
    metric_set all;
    for (const metric_set* const each : sets) {
        all.elements.insert(each->elements.begin(), each->elements.end());
    }
    return verdict::resolved(std::move(all), fmt::format("the union of {} sets", sets.size()));
}

template <class Kind>
const Kind* ancestor_of(const context<metric>& about) {
    return about.ancestor ? std::get_if<Kind>(&*about.ancestor) : nullptr;
}

verdict merge_metrics(context<metric> about) {
    about.siblings = latest(about.siblings);
    const std::optional<verdict> refused = detail::without_ancestor(about);
    if (const auto counters = all_of_kind<metric_counter>(about.siblings)) {
        return refused ? *refused : sum(*counters, ancestor_of<metric_counter>(about));
    }
    if (all_of_kind<metric_gauge>(about.siblings)) {
        return last_write(about, "");
    }
    if (const auto histograms = all_of_kind<metric_histogram>(about.siblings)) {
        return refused ? *refused : merge(*histograms, ancestor_of<metric_histogram>(about));
    }
    if (const auto sets = all_of_kind<metric_set>(about.siblings)) {
        return unite(*sets);
    }
    return last_write(about, "not all metrics are of one kind: ");
}

std::optional<std::string> check_metric(const metric* before, const metric& after) {
    const auto* const next = std::get_if<metric_histogram>(&after);
    if (next == nullptr) {
        return std::nullopt;
    }
    try {
        next->validate();
    } catch (const std::system_error& e) {
        return e.what();
    }
    // Nothing tells whether the counts of such a write are new, or remain from before.
    const auto* const held = std::get_if<metric_histogram>(before);
    if (held != nullptr && held->total() != 0 && next->total() != 0 && !growth_of(*next, *held)) {
        return "expected a histogram that keeps all bounds and counts, as split() does, found one that has "
               "lost some: to begin again, write an empty one first";
    }
    return std::nullopt;
}

// --- A metric as a merged_value. A histogram is a map of layers, each with a counter for each bucket.

/// The key of a layer: the number of resets before it, and its bounds.
using layer_id = std::pair<std::uint64_t, std::vector<double>>;

metric_histogram sum_of_layers(const value& layers) {
    const crdt::detail::float_mode_scope standard(0);
    std::vector<metric_histogram> all;
    for (const auto& [id, counts] : detail::entries_of(&layers)) {
        metric_histogram& layer =
            all.emplace_back(metric_histogram{detail::value_from<layer_id>(id).second, {}});
        for (std::size_t bucket = 0; bucket <= layer.bounds.size(); ++bucket) {
            layer.counts.push_back(
                static_cast<std::uint64_t>(detail::integer_at(&counts, std::to_string(bucket))));
        }
    }
    // Splitting rounds. In this order, a new layer with finer bounds splits the sum exactly as its writer did.
    std::ranges::sort(all, {}, [](const auto& each) { return std::pair(each.bounds.size(), each.bounds); });
    metric_histogram sum;
    for (const metric_histogram& each : all) {
        sum = merged(std::array{sum, each});
    }
    return sum;
}

/// Adds the growth of a histogram to its layers. Moving their counts to one layer instead would double them, if two
/// writers did so at once.
value histogram_to_value(const metric_histogram& after, const value* stored) {
    value::map layers = detail::entries_of(stored);
    layer_id id{0, after.bounds};
    for (const auto& each : layers) {
        id.first = std::max(id.first, detail::value_from<layer_id>(each.first).first);
    }
    const std::optional<metric_histogram> more =
        layers.empty() ? after : growth_of(after, sum_of_layers(*stored));
    if (!more) {
        // Subtracting would take the counts below zero, if two writers reset them at once.
        layers.clear();
        ++id.first;
    }
    const metric_histogram& growth = more ? *more : after;
    value& layer = layers[detail::bytes_of(id)];
    value::map counts = detail::entries_of(&layer);
    for (std::size_t bucket = 0; bucket < growth.counts.size(); ++bucket) {
        if (const std::string key = std::to_string(bucket); growth.counts[bucket] != 0) {
            counts[key] = static_cast<std::uint64_t>(detail::integer_at(&layer, key)) + growth.counts[bucket];
        }
    }
    layer = value(std::move(counts));
    return value(std::move(layers));
}

value metric_to_value(const metric& after, const value* stored) {
    if (const auto* const counter = std::get_if<metric_counter>(&after)) {
        return counter->count;
    }
    if (const auto* const gauge = std::get_if<metric_gauge>(&after)) {
        return gauge->level;
    }
    if (const auto* const set = std::get_if<metric_set>(&after)) {
        return value(value::set(set->elements.begin(), set->elements.end()));
    }
    return histogram_to_value(std::get<metric_histogram>(after), stored);
}

metric metric_from_value(const value& stored) {
    if (const auto* const count = stored.as<std::int64_t>()) {
        return metric_counter{*count};
    }
    if (const auto* const level = stored.as<double>()) {
        return metric_gauge{*level};
    }
    if (const auto* const elements = stored.as<value::set>()) {
        metric_set made;
        for (const value& each : *elements) {
            made.elements.insert(each.as<std::string>() != nullptr ? *each.as<std::string>()
                                                                   : to_string(each));
        }
        return made;
    }
    return sum_of_layers(stored);
}

} // namespace

void metric_histogram::validate() const {
    const crdt::detail::float_mode_scope standard(0);
    if (counts.size() != bounds.size() + 1) {
        throw_error(errc::invalid_operation,
                    fmt::format("metric_histogram: expected {} counts for {} bounds, found {}",
                                bounds.size() + 1, bounds.size(), counts.size()));
    }
    for (std::size_t i = 0; i < bounds.size(); ++i) {
        if (!detail::is_finite(bounds[i]) || (i > 0 && !(bounds[i - 1] < bounds[i]))) {
            throw_error(
                errc::invalid_operation,
                fmt::format(
                    "metric_histogram: expected finite bounds in ascending order, found {} at index {}",
                    bounds[i], i));
        }
    }
    (void)std::accumulate(counts.begin(), counts.end(), std::uint64_t(0), sum_of);
}

std::uint64_t metric_histogram::total() const noexcept {
    return std::accumulate(counts.begin(), counts.end(), std::uint64_t(0));
}

void metric_histogram::write(byte_writer& out) const {
    write_value(out, bounds);
    write_value(out, counts);
}

metric_histogram metric_histogram::read(byte_reader& in) {
    const std::size_t at = in.position();
    metric_histogram made;
    made.bounds = read_value<std::vector<double>>(in);
    made.counts = read_value<std::vector<std::uint64_t>>(in);
    try {
        made.validate();
    } catch (const std::system_error& e) {
        byte_reader::fail_at(at, std::string("a valid histogram; ") + e.what());
    }
    return made;
}

void metric_set::write(byte_writer& out) const {
    out.write_varint(elements.size());
    for (const std::string& each : elements) {
        out.write_string(each);
    }
}

metric_set metric_set::read(byte_reader& in) {
    metric_set made;
    for (std::size_t left = in.read_count(1, "elements"); left > 0; --left) {
        const std::size_t at = in.position();
        std::string element(in.read_string());
        if (!made.elements.empty() && element <= *made.elements.rbegin()) {
            byte_reader::fail_at(at, "elements in ascending order, each once");
        }
        made.elements.insert(made.elements.end(), std::move(element));
    }
    return made;
}

std::string to_string(const metric& shown) {
    if (const auto* const counter = std::get_if<metric_counter>(&shown)) {
        return std::to_string(counter->count);
    }
    if (const auto* const gauge = std::get_if<metric_gauge>(&shown)) {
        return std::to_string(gauge->level);
    }
    if (const auto* const histogram = std::get_if<metric_histogram>(&shown)) {
        std::string text;
        for (std::size_t i = 0; i < histogram->counts.size(); ++i) {
            text += fmt::format("{}{}: {}", i > 0 ? ", " : "",
                                i < histogram->bounds.size() ? fmt::format("up to {}", histogram->bounds[i])
                                                             : "above",
                                histogram->counts[i]);
        }
        return text;
    }
    std::string text;
    for (const std::string& each : std::get<metric_set>(shown).elements) {
        text += (text.empty() ? "" : ", ") + quoted_text(each);
    }
    return "{" + text + "}";
}

metric_histogram split(const metric_histogram& from, std::span<const double> bounds) {
    const crdt::detail::float_mode_scope standard(0);
    if (!std::ranges::includes(bounds, from.bounds)) {
        throw_error(errc::invalid_operation,
                    "split: expected bounds that include all bounds of the histogram");
    }
    metric_histogram made{{bounds.begin(), bounds.end()}, std::vector<std::uint64_t>(bounds.size() + 1, 0)};
    if (from.bounds.empty()) {
        // A single bucket, open on both sides.
        made.counts.back() = from.counts.back();
        return made;
    }
    made.counts.front() = from.counts.front();
    made.counts.back() = from.counts.back();
    auto lower = std::ranges::lower_bound(bounds, from.bounds.front());
    for (std::size_t i = 1; i < from.bounds.size(); ++i) {
        const auto upper = std::ranges::lower_bound(bounds, from.bounds[i]);
        const auto parts = apportion(from.counts[i], widths({lower, upper + 1}));
        std::ranges::copy(parts, made.counts.begin() + (lower + 1 - bounds.begin()));
        lower = upper;
    }
    return made;
}

metric_histogram merged(std::span<const metric_histogram> all) {
    const crdt::detail::float_mode_scope standard(0);
    std::set<double> bounds;
    for (const metric_histogram& each : all) {
        each.validate();
        bounds.insert(each.bounds.begin(), each.bounds.end());
    }
    metric_histogram sum;
    sum.bounds.assign(bounds.begin(), bounds.end());
    sum.counts.assign(bounds.size() + 1, 0);
    for (const metric_histogram& each : all) {
        const metric_histogram parts = split(each, sum.bounds);
        std::ranges::transform(sum.counts, parts.counts, sum.counts.begin(), sum_of);
    }
    sum.validate();
    return sum;
}

strategy<metric> metrics() {
    detail::merge_plan plan{.kinds = {value::kind::integer, value::kind::set, value::kind::map}};
    plan.translate<metric>(metric_to_value, metric_from_value);
    return {"metrics", merge_metrics, check_metric, std::make_shared<detail::merge_plan>(std::move(plan))};
}

} // namespace phoenix::crdt::conflict
