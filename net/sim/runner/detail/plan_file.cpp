#include <phoenix/net/sim/runner/detail/plan_file.hpp>

#include <phoenix/net/parse_number.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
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

using setter = std::function<void(const plan_setting&, plan&)>;

/// Returns a setter for the field that `find(plan)` returns.
template <class Find>
setter time_at(Find find) {
    return [find](const plan_setting& setting, plan& to) {
        find(to) = time_of(setting);
    };
}

template <class Find>
setter number_at(Find find) {
    return [find](const plan_setting& setting, plan& to) {
        auto& field = find(to);
        field = number_of<std::remove_reference_t<decltype(field)>>(setting, setting.value, "a whole number");
    };
}

/// Sets the average time between two faults, but not how long each fault lasts.
template <class Find>
setter rate_at(Find find) {
    return [find](const plan_setting& setting, plan& to) {
        find(to).every = time_of(setting);
    };
}

const std::map<std::string, setter, std::less<>>& all_settings() {
    static const std::map<std::string, setter, std::less<>> all{
        {"latency", time_at([](plan& p) -> auto& { return p.latency; })},
        {"jitter", time_at([](plan& p) -> auto& { return p.jitter; })},
        {"tail", time_at([](plan& p) -> auto& { return p.tail; })},
        {"tail_rate", number_at([](plan& p) -> auto& { return p.tail_rate; })},
        {"loopback_latency", time_at([](plan& p) -> auto& { return p.loopback_latency; })},
        {"bytes_per_second", number_at([](plan& p) -> auto& { return p.bytes_per_second; })},
        {"short_rate", number_at([](plan& p) -> auto& { return p.short_rate; })},
        {"late_rate", number_at([](plan& p) -> auto& { return p.late_rate; })},
        {"connection_bytes", number_at([](plan& p) -> auto& { return p.connection_bytes; })},
        {"connect_timeout", time_at([](plan& p) -> auto& { return p.connect_timeout; })},
        {"connect_retry", time_at([](plan& p) -> auto& { return p.connect_retry; })},
        {"retransmit_timeout", time_at([](plan& p) -> auto& { return p.retransmit_timeout; })},
        {"restart_after", time_at([](plan& p) -> auto& { return p.restart_after; })},
        {"retransmit_max", time_at([](plan& p) -> auto& { return p.retransmit_max; })},
        {"faults.partitions", rate_at([](plan& p) -> auto& { return p.faults.partitions; })},
        {"faults.cuts", rate_at([](plan& p) -> auto& { return p.faults.cuts; })},
        {"faults.one_way_cuts", rate_at([](plan& p) -> auto& { return p.faults.one_way_cuts; })},
        {"faults.clogs", rate_at([](plan& p) -> auto& { return p.faults.clogs; })},
        {"faults.resets", rate_at([](plan& p) -> auto& { return p.faults.resets; })},
        {"faults.silences", rate_at([](plan& p) -> auto& { return p.faults.silences; })},
        {"faults.kills", rate_at([](plan& p) -> auto& { return p.faults.kills; })},
        {"faults.power_losses", rate_at([](plan& p) -> auto& { return p.faults.power_losses; })},
        {"faults.down_max", number_at([](plan& p) -> auto& { return p.faults.down_max; })},
        {"faults.pauses", rate_at([](plan& p) -> auto& { return p.faults.pauses; })},
        {"faults.slow_readers", rate_at([](plan& p) -> auto& { return p.faults.slow_readers; })},
        {"faults.clock_jumps", rate_at([](plan& p) -> auto& { return p.faults.clock_jumps; })},
        {"faults.clock_jump", time_at([](plan& p) -> auto& { return p.faults.clock_jump; })},
        {"faults.clock_drift", number_at([](plan& p) -> auto& { return p.faults.clock_drift; })},
        {"faults.clock_skew", time_at([](plan& p) -> auto& { return p.faults.clock_skew; })},
        {"faults.resolve_error_rate",
         number_at([](plan& p) -> auto& { return p.faults.resolve_error_rate; })},
        {"faults.buggify_sites", number_at([](plan& p) -> auto& { return p.faults.buggify_sites; })},
        {"faults.buggify_rate", number_at([](plan& p) -> auto& { return p.faults.buggify_rate; })},
        {"disk.operation", time_at([](plan& p) -> auto& { return p.disk.operation; })},
        {"disk.sync", time_at([](plan& p) -> auto& { return p.disk.sync; })},
        {"disk.jitter", time_at([](plan& p) -> auto& { return p.disk.jitter; })},
        {"disk.tail", time_at([](plan& p) -> auto& { return p.disk.tail; })},
        {"disk.tail_rate", number_at([](plan& p) -> auto& { return p.disk.tail_rate; })},
        {"disk.stall", time_at([](plan& p) -> auto& { return p.disk.stall; })},
        {"disk.stall_rate", number_at([](plan& p) -> auto& { return p.disk.stall_rate; })},
        {"disk.capacity_bytes", number_at([](plan& p) -> auto& { return p.disk.capacity_bytes; })},
        {"disk.interrupt_rate", number_at([](plan& p) -> auto& { return p.disk.interrupt_rate; })},
        {"disk.read_error_rate", number_at([](plan& p) -> auto& { return p.disk.read_error_rate; })},
        {"disk.write_error_rate", number_at([](plan& p) -> auto& { return p.disk.write_error_rate; })},
        {"disk.name_error_rate", number_at([](plan& p) -> auto& { return p.disk.name_error_rate; })},
        {"disk.sync_error_rate", number_at([](plan& p) -> auto& { return p.disk.sync_error_rate; })},
        {"disk.corrupt_rate", number_at([](plan& p) -> auto& { return p.disk.corrupt_rate; })},
        {"disk.misdirect_rate", number_at([](plan& p) -> auto& { return p.disk.misdirect_rate; })},
    };
    return all;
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
    std::string names;
    for (const auto& [name, set] : all_settings()) {
        names += (names.empty() ? "" : ", ") + name;
    }
    return names;
}

void apply(const plan_setting& setting, plan& to) {
    const auto found = all_settings().find(setting.name);
    if (found == all_settings().end()) {
        throw std::runtime_error(
            fmt::format("there is no setting \"{}\": expected one of {}", setting.name, setting_names()));
    }
    found->second(setting, to);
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
            if (std::ranges::find(all, found.name, &plan_setting::name) != all.end()) {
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
