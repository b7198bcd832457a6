#include <phoenix/replication/telemetry.hpp>

#include <array>
#include <charconv>
#include <cmath>

namespace phoenix::replication::telemetry {

namespace {

void append_number(std::string& text, double number) {
    if (!std::isfinite(number)) {
        text += std::isnan(number) ? "NaN" : number > 0 ? "+Inf" : "-Inf";
        return;
    }
    constexpr double exact_max = 9007199254740992.0; // 2^53
    const bool is_whole = std::abs(number) <= exact_max && number == std::trunc(number);
    std::array<char, 32> digits{};
    char* const first = digits.data();
    char* const last = first + digits.size();
    text.append(first, is_whole ? std::to_chars(first, last, static_cast<std::int64_t>(number)).ptr
                                : std::to_chars(first, last, number).ptr);
}

void append_sample(std::string& text, std::string_view name, std::string_view suffix, const label_set& labels,
                   double value) {
    text.append(name).append(suffix);
    char separator = '{';
    for (const label& each : labels) {
        text.append(1, separator).append(each.name).append("=\"");
        for (const char letter : each.value) {
            if (letter == '\\' || letter == '"') {
                text += '\\';
            }
            text += letter;
        }
        text += '"';
        separator = ',';
    }
    text += labels.empty() ? " " : "} ";
    append_number(text, value);
    text += '\n';
}

void append_histogram(std::string& text, std::string_view name, const series& histogram) {
    label_set labels = histogram.labels;
    labels.push_back({"le", ""});
    double count = 0;
    for (const bucket& each : histogram.buckets) {
        labels.back().value.clear();
        append_number(labels.back().value, each.upper_bound);
        count = static_cast<double>(each.count);
        append_sample(text, name, "_bucket", labels, count);
    }
    append_sample(text, name, "_sum", histogram.labels, histogram.value);
    append_sample(text, name, "_count", histogram.labels, count);
}

} // namespace

std::string_view to_string(metric_type type) noexcept {
    return type == metric_type::counter ? "counter" : type == metric_type::gauge ? "gauge" : "histogram";
}

std::string to_string(std::span<const metric_family> families) {
    std::string text;
    for (const metric_family& family : families) {
        text.append("# HELP ").append(family.name).append(" ").append(family.help);
        text.append("\n# TYPE ").append(family.name).append(" ").append(to_string(family.type)).append("\n");
        for (const series& each : family.series) {
            if (family.type == metric_type::histogram) {
                append_histogram(text, family.name, each);
            } else {
                append_sample(text, family.name, "", each.labels, each.value);
            }
        }
    }
    return text;
}

} // namespace phoenix::replication::telemetry
