#include <bench/compare/compare.hpp>

#include <bench/compare/rank_test.hpp>
#include <bench/report/report.hpp>
#include <bench/report/text.hpp>

#include <boost/json.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <iomanip>
#include <iterator>
#include <ranges>
#include <stdexcept>
#include <utility>

namespace phoenix::bench {

namespace {

void require_equal(const saved_run& first, const setting& expected, const saved_run& other,
                   const setting& found) {
    if (found.second != expected.second) {
        throw std::runtime_error(
            fmt::format("cannot compare runs with different settings: {} is {} in {}, and {} in {}",
                        found.first, expected.second, first.source, found.second, other.source));
    }
}

void require_same_settings(const saved_run& first, const saved_run& other) {
    for (const setting& found : other.settings) {
        const auto expected = std::ranges::find(first.settings, found.first, &setting::first);
        // The runs may come from different program versions, so skip options that only one run has.
        if (expected != first.settings.end()) {
            require_equal(first, *expected, other, found);
        }
    }
}

/// Returns an empty vector if any run lacks the metric. A zero counts as missing, since no ratio can be computed.
std::vector<double> values_of(std::span<const saved_run> runs, std::size_t index) {
    std::vector<double> values;
    for (const saved_run& each : runs) {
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
bool start_before(std::span<const saved_run> earlier, std::span<const saved_run> later) {
    return std::ranges::max(earlier, {}, &saved_run::started).started <
           std::ranges::min(later, {}, &saved_run::started).started;
}

namespace json = boost::json;

// --- Input ---

std::string to_string(const json::value& value) {
    if (value.is_string()) {
        return std::string(value.get_string());
    }
    if (!value.is_number()) {
        return json::serialize(value);
    }
    return fmt::format("{:.15g}", value.to_number<double>());
}

/// Returns nothing if the document has no such number.
std::optional<double> number_at(const json::object& document, const metric& what) {
    const json::value* const group = document.if_contains(what.object);
    const json::value* const value =
        group != nullptr && group->is_object() ? group->get_object().if_contains(what.member) : nullptr;
    return value != nullptr && value->is_number() ? std::optional(value->to_number<double>()) : std::nullopt;
}

/// Adds the CPU times of both sides. In a stream, some work shifts between the sides depending on timing, so the sum
/// varies less than either side's CPU time alone.
void add_total_cpu(saved_run& read) {
    auto& [messages, bits, p50, p99, client, server, total] = read.values;
    if (client && server) {
        total = *client + *server;
    }
}

saved_run read_run(const json::object& document, const std::string& source) {
    if (document.contains("failure")) {
        throw std::runtime_error(
            fmt::format("{}: expected a run that has succeeded, found one that has lost messages", source));
    }
    saved_run read{source, to_string(document.at("started")), {}};
    const std::string workload = to_string(document.at("workload"));
    const std::string loop = to_string(document.at("loop"));
    read.settings = {{"workload", workload}, {"loop", loop}};
    if (const json::value* const options = document.if_contains("options"); options && options->is_object()) {
        for (const auto& option : options->get_object()) {
            read.settings.emplace_back(option.key(), to_string(option.value()));
        }
    }
    const std::string_view other_rate = workload == "stream" ? "messages_per_s" : "bits_per_s";
    for (std::size_t index = 0; index < metrics.size(); ++index) {
        const metric& what = metrics[index];
        // In an open loop, the rate is an option, not a result.
        if (what.member != other_rate && !(loop == "open" && what.object == "totals")) {
            read.values[index] = number_at(document, what);
        }
    }
    if (workload == "stream") {
        add_total_cpu(read);
    }
    return read;
}

std::vector<saved_run> to_runs(std::span<const json::object> documents, const std::string& file) {
    std::vector<saved_run> runs;
    for (const json::object& each : documents) {
        runs.push_back(read_run(each, fmt::format("{}, run {}", file, runs.size() + 1)));
    }
    return runs;
}

std::vector<saved_run> read_files(std::span<const std::string> files) {
    std::vector<saved_run> runs;
    for (const std::string& name : files) {
        std::ranges::move(to_runs(read_documents(name), name), std::back_inserter(runs));
    }
    return runs;
}

// --- Output ---

/// Returns a text like "p50 latency +10.0 %".
std::string change_of(const difference& found) {
    constexpr double percent = 100;
    return fmt::format("{}{}{} %", found.what->name, found.ratio < 1 ? " -" : " +",
                       with_decimals(std::abs(found.ratio - 1) * percent, 1));
}

/// Summarizes the comparison in one or two sentences.
std::string summarize(const comparison& found) {
    std::string changes;
    bool is_worse = false;
    bool is_better = false;
    for (const difference& each : found.differences) {
        if (each.about_b == verdict::too_few_runs) {
            return fmt::format(
                "These are too few runs to tell a difference from noise. Use at least {} runs on each side.",
                runs_needed);
        }
        if (each.about_b != verdict::no_difference) {
            changes += (changes.empty() ? "" : ", ") + change_of(each);
            (each.about_b == verdict::worse ? is_worse : is_better) = true;
        }
    }
    if (changes.empty()) {
        return "No difference was found between A and B.";
    }
    const std::string_view opinion = is_worse && is_better ? "partly better and partly worse"
                                     : is_worse            ? "worse"
                                                           : "better";
    return fmt::format("B is {} than A: {}.{}", opinion, changes,
                       found.is_one_after_the_other
                           ? " But the machine may have changed between the runs of A and those of B. "
                             "Alternate them to be sure."
                           : "");
}

std::string_view to_string(const difference& found) {
    switch (found.about_b) {
    case verdict::worse:
        return found.what->worse;
    case verdict::better:
        return found.what->better;
    case verdict::too_few_runs:
        return "too few runs";
    case verdict::no_difference:
        break;
    }
    return "no difference found";
}

json::object to_json(const comparison& found) {
    json::array differences;
    for (const difference& each : found.differences) {
        json::object row{{"metric", fmt::format("{}.{}", each.what->object, each.what->member)},
                         {"median_a", each.median_a},
                         {"median_b", each.median_b},
                         {"ratio", each.ratio},
                         {"verdict", to_string(each)}};
        if (each.about_b != verdict::too_few_runs) {
            row["ratio_min"] = each.ratio_min;
            row["ratio_max"] = each.ratio_max;
        }
        differences.push_back(std::move(row));
    }
    return {
        {"confidence", confidence}, {"differences", std::move(differences)}, {"summary", summarize(found)}};
}

std::string with_unit(double value, const metric& what) {
    return what.unit == "bit/s"
               ? short_bits(value)
               : short_number(value) + (what.unit.empty() ? "" : " ") + std::string(what.unit);
}

void print_table(const comparison& found, std::ostream& out) {
    constexpr int digits = 3;
    using row = std::array<std::string, 6>;
    std::vector<row> rows{{"", "median of A", "median of B", "B / A", "range of B / A", "verdict"}};
    for (const difference& each : found.differences) {
        const std::string range =
            each.about_b == verdict::too_few_runs
                ? "unknown"
                : with_decimals(each.ratio_min, digits) + " to " + with_decimals(each.ratio_max, digits);
        rows.push_back({std::string(each.what->name), with_unit(each.median_a, *each.what),
                        with_unit(each.median_b, *each.what), with_decimals(each.ratio, digits), range,
                        std::string(to_string(each))});
    }
    for (const row& cells : rows) {
        for (std::size_t column = 0; column + 1 < cells.size(); ++column) {
            const auto length = [column](const row& other) {
                return other[column].size();
            };
            const auto width = static_cast<int>(std::ranges::max(rows | std::views::transform(length)));
            out << (column == 0 ? std::left : std::right) << std::setw(width) << cells[column] << "  ";
        }
        out << cells.back() << '\n';
    }
}

} // namespace

comparison compare(std::span<const saved_run> a, std::span<const saved_run> b) {
    if (a.empty() || b.empty()) {
        throw std::runtime_error("expected at least one run on each side");
    }
    for (const std::span<const saved_run> side : {a, b}) {
        for (const saved_run& each : side) {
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

std::vector<saved_run> parse_runs(std::string_view text, const std::string& file) {
    return to_runs(parse_documents(text, file), file);
}

void print_comparison(std::span<const saved_run> a, std::span<const saved_run> b, bool as_json,
                      std::ostream& out) {
    const comparison found = compare(a, b);
    if (as_json) {
        out << to_json(found) << '\n';
        return;
    }
    out << plural(a.size(), "run") << " of A, " << b.size() << " of B\n\n";
    print_table(found, out);
    constexpr double percent = 100;
    out << "\nAll ranges together hold with " << std::lround(confidence * percent)
        << " % confidence. B / A depends most on the fastest runs, which other work disturbs least.\n\n"
        << summarize(found) << '\n';
}

void compare_files(std::span<const std::string> files, bool as_json, std::ostream& out) {
    const auto divider =
        static_cast<std::size_t>(std::ranges::find(files, std::string_view("vs")) - files.begin());
    const bool is_divided = divider < files.size();
    if (is_divided ? divider == 0 || divider + 1 == files.size() : files.size() != 2) {
        throw std::runtime_error(
            "expected files of both sides with 'vs' between them: compare A.json... vs B.json...");
    }
    const std::vector<saved_run> a = read_files(files.first(is_divided ? divider : 1));
    const std::vector<saved_run> b = read_files(files.subspan(is_divided ? divider + 1 : 1));
    print_comparison(a, b, as_json, out);
}

} // namespace phoenix::bench
