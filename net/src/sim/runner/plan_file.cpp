#include "sim/runner/plan_file.hpp"

#include <phoenix/net/parse_number.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <fstream>
#include <functional>
#include <limits>
#include <map>
#include <stdexcept>
#include <string_view>
#include <utility>

namespace phoenix::net::sim::detail {

namespace {

[[noreturn]] void refuse(const plan_setting& setting, const std::string& expected) {
    throw std::runtime_error(fmt::format("{} = \"{}\": expected {}", setting.name, setting.value, expected));
}

template <class Number>
Number number_of(const plan_setting& setting, std::string_view digits, const std::string& expected) {
    const auto value = try_parse_number<Number>(digits);
    if (!value) {
        refuse(setting, expected);
    }
    return *value;
}

nanoseconds time_of(const plan_setting& setting) {
    static constexpr std::array<std::pair<std::string_view, std::int64_t>, 5> units{
        {{"ns", 1}, {"us", 1'000}, {"ms", 1'000'000}, {"s", 1'000'000'000}, {"min", 60'000'000'000}}};
    const std::string expected = "a whole number and ns, us, ms, s or min, as in \"2 ms\"";
    const std::string_view text = setting.value;
    const std::size_t digits = std::min(text.find_first_not_of("0123456789"), text.size());
    const std::string_view unit = text.substr(std::min(text.find_first_not_of(' ', digits), text.size()));
    for (const auto& [name, factor] : units) {
        if (unit == name) {
            const auto count = number_of<std::int64_t>(setting, text.substr(0, digits), expected);
            if (count > std::numeric_limits<std::int64_t>::max() / factor) {
                refuse(setting, "at most 292 years");
            }
            return nanoseconds(count * factor);
        }
    }
    refuse(setting, expected);
}

using setter = std::function<void(const plan_setting&)>;

setter setter_of(nanoseconds& field) {
    return [&field](const plan_setting& setting) {
        field = time_of(setting);
    };
}

template <std::integral Number>
setter setter_of(Number& field) {
    return [&field](const plan_setting& setting) {
        field = number_of<Number>(setting, setting.value, "a whole number");
    };
}

/// Returns setters for the fields of `p`. The average time between two faults can be set, but not how long each lasts.
std::map<std::string, setter> setters_of(plan& p) {
    return {
        {"latency", setter_of(p.latency)},
        {"jitter", setter_of(p.jitter)},
        {"tail", setter_of(p.tail)},
        {"tail_rate", setter_of(p.tail_rate)},
        {"loopback_latency", setter_of(p.loopback_latency)},
        {"bytes_per_second", setter_of(p.bytes_per_second)},
        {"short_rate", setter_of(p.short_rate)},
        {"late_rate", setter_of(p.late_rate)},
        {"connection_bytes", setter_of(p.connection_bytes)},
        {"connect_timeout", setter_of(p.connect_timeout)},
        {"connect_retry", setter_of(p.connect_retry)},
        {"retransmit_timeout", setter_of(p.retransmit_timeout)},
        {"restart_after", setter_of(p.restart_after)},
        {"retransmit_max", setter_of(p.retransmit_max)},
        {"faults.partitions", setter_of(p.faults.partitions.every)},
        {"faults.cuts", setter_of(p.faults.cuts.every)},
        {"faults.one_way_cuts", setter_of(p.faults.one_way_cuts.every)},
        {"faults.clogs", setter_of(p.faults.clogs.every)},
        {"faults.resets", setter_of(p.faults.resets.every)},
        {"faults.silences", setter_of(p.faults.silences.every)},
        {"faults.kills", setter_of(p.faults.kills.every)},
        {"faults.power_losses", setter_of(p.faults.power_losses.every)},
        {"faults.down_max", setter_of(p.faults.down_max)},
        {"faults.pauses", setter_of(p.faults.pauses.every)},
        {"faults.slow_readers", setter_of(p.faults.slow_readers.every)},
        {"faults.clock_jumps", setter_of(p.faults.clock_jumps.every)},
        {"faults.clock_jump", setter_of(p.faults.clock_jump)},
        {"faults.clock_drift", setter_of(p.faults.clock_drift)},
        {"faults.clock_skew", setter_of(p.faults.clock_skew)},
        {"faults.resolve_error_rate", setter_of(p.faults.resolve_error_rate)},
        {"faults.datagram_loss_rate", setter_of(p.faults.datagram_loss_rate)},
        {"faults.datagram_repeat_rate", setter_of(p.faults.datagram_repeat_rate)},
        {"faults.buggify_sites", setter_of(p.faults.buggify_sites)},
        {"faults.buggify_rate", setter_of(p.faults.buggify_rate)},
        {"disk.operation", setter_of(p.disk.operation)},
        {"disk.sync", setter_of(p.disk.sync)},
        {"disk.jitter", setter_of(p.disk.jitter)},
        {"disk.tail", setter_of(p.disk.tail)},
        {"disk.tail_rate", setter_of(p.disk.tail_rate)},
        {"disk.stall", setter_of(p.disk.stall)},
        {"disk.stall_rate", setter_of(p.disk.stall_rate)},
        {"disk.shortage", setter_of(p.disk.shortage)},
        {"disk.shortage_rate", setter_of(p.disk.shortage_rate)},
        {"disk.capacity_bytes", setter_of(p.disk.capacity_bytes)},
        {"disk.interrupt_rate", setter_of(p.disk.interrupt_rate)},
        {"disk.read_error_rate", setter_of(p.disk.read_error_rate)},
        {"disk.write_error_rate", setter_of(p.disk.write_error_rate)},
        {"disk.name_error_rate", setter_of(p.disk.name_error_rate)},
        {"disk.sync_error_rate", setter_of(p.disk.sync_error_rate)},
        {"disk.corrupt_rate", setter_of(p.disk.corrupt_rate)},
        {"disk.misdirect_rate", setter_of(p.disk.misdirect_rate)},
    };
}

std::string without_blanks(std::string text) {
    text.erase(text.find_last_not_of(" \t\r") + 1);
    text.erase(0, text.find_first_not_of(" \t"));
    return text;
}

/// Parses `name = value`. The value may be quoted.
plan_setting parse_setting(const std::string& section, const std::string& line) {
    const std::size_t equals = line.find('=');
    if (equals == std::string::npos) {
        throw std::runtime_error("expected name = value, or [section]");
    }
    std::string value = without_blanks(line.substr(equals + 1));
    if (value.size() >= 2 && (value.front() == '"' || value.front() == '\'') &&
        value.back() == value.front()) {
        value = value.substr(1, value.size() - 2);
    }
    return {section + without_blanks(line.substr(0, equals)), value};
}

} // namespace

std::string setting_names() {
    plan any;
    std::string names;
    for (const auto& [name, set] : setters_of(any)) {
        names += (names.empty() ? "" : ", ") + name;
    }
    return names;
}

void apply(const plan_setting& setting, plan& to) {
    const auto setters = setters_of(to);
    const auto found = setters.find(setting.name);
    if (found == setters.end()) {
        throw std::runtime_error(
            fmt::format("there is no setting \"{}\": expected one of {}", setting.name, setting_names()));
    }
    found->second(setting);
}

std::vector<plan_setting> read_plan(const std::string& path) {
    std::ifstream file(path);
    // A directory can be opened, but not read.
    if (!file || file.peek() == std::ifstream::traits_type::eof()) {
        throw std::runtime_error("cannot read " + path + ", or it is empty");
    }
    std::vector<plan_setting> all;
    std::string section;
    std::string line;
    for (std::size_t number = 1; std::getline(file, line); ++number) {
        // No valid name or value contains a "#".
        line = without_blanks(line.substr(0, line.find('#')));
        if (line.empty()) {
            continue;
        }
        if (line.starts_with('[') && line.ends_with(']')) {
            section = without_blanks(line.substr(1, line.size() - 2)) + ".";
            continue;
        }
        try {
            const plan_setting found = parse_setting(section, line);
            if (std::ranges::contains(all, found.name, &plan_setting::name)) {
                refuse(found, "each setting only once");
            }
            plan tried;
            apply(found, tried);
            tried.validate();
            all.push_back(found);
        } catch (const std::exception& e) {
            throw std::runtime_error(fmt::format("{}:{}: {}", path, number, e.what()));
        }
    }
    return all;
}

} // namespace phoenix::net::sim::detail
