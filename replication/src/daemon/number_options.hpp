// Options with numeric values. Never bind a number with CLI::App::add_option(): depending on its version, CLI11 reads
// 010 as 8, 2,3 as 23, and -1 as the largest unsigned number.
//
//   bind_number(app, "--voters", voters, "Number of voters", whole_number{3, 7})->capture_default_str();
//   bind_number(app, "--memory-max", bytes, "Limit on the memory", byte_count{});
#pragma once

#include <phoenix/net/parse_number.hpp>

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <locale>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include <CLI/CLI.hpp>

namespace phoenix::replication::detail {

/// Splits "512 MiB" into "512" and "mib".
[[nodiscard]] inline std::pair<std::string, std::string> split_unit(const std::string& text) {
    const std::size_t length = text.find_last_of("0123456789") + 1;
    std::string unit = text.substr(length);
    if (unit.size() > 1 && unit.front() == ' ') {
        unit.erase(0, 1);
    }
    for (char& letter : unit) {
        letter = std::tolower(letter, std::locale::classic());
    }
    return {text.substr(0, length), unit};
}

// Each of the following formats has a `type_name`, which --help shows, and which selects the TOML types that
// config_file accepts. Its parse() throws std::invalid_argument.

/// Decimal digits. The type of the variable also limits the value.
struct whole_number {
    static constexpr const char* type_name = "INTEGER";
    std::uint64_t min = 0;
    std::uint64_t max = std::numeric_limits<std::uint64_t>::max();

    template <class Number>
    void parse(const std::string& text, Number& value) const {
        const auto type_max = static_cast<std::uint64_t>(std::numeric_limits<Number>::max());
        value = static_cast<Number>(net::parse_number(text, min, std::min(max, type_max)));
    }
};

/// A whole number with an optional unit: B, K, KB, Ki, KiB, M, and so on, in upper or lower case.
struct byte_count {
    static constexpr const char* type_name = "SIZE";
    /// The factor of K and KB. That of Ki and KiB is always 1024.
    std::uint64_t kilo = 1000;

    template <class Number>
    void parse(const std::string& text, Number& value) const {
        auto [digits, unit] = split_unit(text);
        if (unit.ends_with('b')) {
            unit.pop_back();
        }
        const bool is_binary = unit.size() == 2 && unit.back() == 'i';
        const std::size_t power =
            unit.size() == 1 || is_binary ? std::string_view("kmgtpe").find(unit.front()) + 1 : 0;
        std::uint64_t factor = 1;
        for (std::size_t step = 0; step < power; ++step) {
            factor *= is_binary ? 1024 : kilo;
        }
        const auto count = net::try_parse_number<std::uint64_t>(digits);
        if (!count || (power == 0 && !unit.empty())) {
            throw std::invalid_argument("expected a whole number of bytes, such as 4096 or 512MiB, found '" +
                                        text + "'");
        }
        constexpr Number max = std::numeric_limits<Number>::max();
        if (*count > max / factor) {
            throw std::invalid_argument("expected at most " + std::to_string(max) + " bytes, found '" + text +
                                        "'");
        }
        value = static_cast<Number>(*count * factor);
    }
};

/// A finite decimal number without a sign, such as 2, 0.5 or 1e6.
struct real_number {
    static constexpr const char* type_name = "NUMBER";
    const char* expected = "a number such as 2 or 0.5";
    double min = 0;
    double max = std::numeric_limits<double>::max();
    /// True if the number may end in K, M or G.
    bool has_unit = false;

    void parse(const std::string& text, double& value) const {
        const auto [digits, unit] = split_unit(text);
        const double factor = unit == "k" ? 1e3 : unit == "m" ? 1e6 : unit == "g" ? 1e9 : 1;
        const std::string whole_part = digits.substr(0, digits.find_first_of(".eE"));
        const bool is_decimal = digits.starts_with('.') || net::try_parse_number<std::uint64_t>(whole_part);
        double number = 0;
        const char* const end = digits.data() + digits.size();
        const auto [stop, error] = std::from_chars(digits.data(), end, number);
        const bool is_valid =
            is_decimal && error == std::errc() && stop == end && (unit.empty() || (has_unit && factor > 1));
        number *= factor;
        if (!is_valid || number < min || number > max) {
            throw std::invalid_argument(std::string("expected ") + expected + ", found '" + text + "'");
        }
        value = number;
    }
};

inline constexpr real_number rate_format{.expected = "a rate such as 500 or 1.5M", .has_unit = true};

/// Adds an option that sets `target`: a number, a duration (in its own unit), or a std::optional or std::vector of
/// numbers. Set limits in `format`, not with CLI::Range.
template <class Target, class Format = whole_number>
CLI::Option* bind_number(CLI::App& app, const std::string& names, Target& target, const std::string& help,
                         Format format = {}) {
    constexpr bool is_duration = requires { typename Target::period; };
    constexpr bool is_list = requires(Target list) { list.clear(); };
    const auto assign = [&target, format,
                         flag = names.substr(names.rfind(',') + 1)](const CLI::results_t& texts) {
        target = {};
        try {
            for (const std::string& text : texts) {
                if constexpr (std::is_arithmetic_v<Target>) {
                    format.parse(text, target);
                } else if constexpr (is_duration) {
                    typename Target::rep ticks = 0;
                    format.parse(text, ticks);
                    target = Target(ticks);
                } else if constexpr (is_list) {
                    format.parse(text, target.emplace_back());
                } else {
                    format.parse(text, target.emplace());
                }
            }
        } catch (const std::invalid_argument& e) {
            throw CLI::ValidationError(flag, e.what());
        }
        return true;
    };
    CLI::Option* const option =
        app.add_option(names, CLI::callback_t(assign), help)->type_name(Format::type_name);
    if constexpr (std::is_arithmetic_v<Target>) {
        option->default_function([&target] { return (std::ostringstream() << target).str(); });
    } else if constexpr (is_duration) {
        option->default_function([&target] { return std::to_string(target.count()); });
    } else if constexpr (is_list) {
        option->expected(1, -1)->allow_extra_args();
    }
    return option;
}

} // namespace phoenix::replication::detail
