#include "telemetry/metric_names.hpp"

#include <phoenix/replication/error.hpp>

#include "telemetry/utf8.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

namespace phoenix::replication::telemetry {

namespace {

using namespace std::string_view_literals;

constexpr std::array scaled_units{"_ns"sv,           "_us"sv,           "_ms"sv,        "_nanoseconds"sv,
                                  "_microseconds"sv, "_milliseconds"sv, "_minutes"sv,   "_hours"sv,
                                  "_days"sv,         "_bits"sv,         "_kb"sv,        "_mb"sv,
                                  "_kilobytes"sv,    "_megabytes"sv,    "_gigabytes"sv, "_percent"sv};

/// Prometheus appends these to the name of a histogram.
constexpr std::array histogram_suffixes{"_bucket"sv, "_count"sv, "_sum"sv};

constexpr auto is_lower = [](char each) {
    return each >= 'a' && each <= 'z';
};

constexpr auto is_printable_ascii = [](char each) {
    return each >= ' ' && each <= '~';
};

[[nodiscard]] bool is_snake_case(std::string_view name) noexcept {
    return !name.empty() && is_lower(name.front()) && std::ranges::all_of(name, [](char each) {
        return is_lower(each) || each == '_' || (each >= '0' && each <= '9');
    });
}

[[noreturn]] void refuse_metric(std::string_view expected, std::string_view name) {
    throw_error(errc::invalid_options,
                fmt::format("a metric: expected {}, found \"{}\"", expected, printable_label(name)));
}

} // namespace

void check_metric(metric_type type, std::string_view name, std::string_view help) {
    if (!is_snake_case(name)) {
        refuse_metric("a name in snake_case, such as tea_orders_total", name);
    }
    constexpr std::string_view total = "_total";
    if (name.ends_with(total) != (type == metric_type::counter)) {
        refuse_metric("a name that ends in _total for a counter, and only for a counter", name);
    }
    const std::string_view stem = name.substr(0, name.size() - (name.ends_with(total) ? total.size() : 0));
    if (std::ranges::any_of(scaled_units, [&](std::string_view each) { return stem.ends_with(each); })) {
        refuse_metric("a base unit, such as _seconds, _bytes or _ratio", name);
    }
    if (std::ranges::any_of(histogram_suffixes,
                            [&](std::string_view each) { return name.ends_with(each); })) {
        refuse_metric("a name that does not end in _bucket, _count or _sum", name);
    }
    if (help.empty() || !std::ranges::all_of(help, is_printable_ascii) || help.find('\\') != help.npos) {
        refuse_metric("one line of help in ASCII, without a backslash, for " + std::string(name), help);
    }
}

void normalize(label_set& labels) {
    for (label& each : labels) {
        if (!is_snake_case(each.name) || each.name == "le" || each.name == "quantile") {
            refuse_metric("a label name in snake_case, other than le and quantile", each.name);
        }
        if (each.value.size() > label_value_bytes_max ||
            !std::ranges::all_of(each.value, is_printable_ascii)) {
            each.value = printable_label(each.value);
        }
    }
    std::ranges::sort(labels, {}, &label::name);
    if (const auto twice = std::ranges::adjacent_find(labels, {}, &label::name); twice != labels.end()) {
        refuse_metric("each label name only once", twice->name);
    }
}

std::string printable_label(std::string_view value) {
    std::string text;
    for (std::size_t at = 0; at < std::min(value.size(), label_value_bytes_max);) {
        if (const auto next = detail::first_character(value.substr(at)); next && !next->is_control()) {
            text += value.substr(at, next->bytes);
            at += next->bytes;
        } else {
            text += fmt::format("\\x{:02x}", static_cast<unsigned char>(value[at++]));
        }
    }
    return text;
}

} // namespace phoenix::replication::telemetry
