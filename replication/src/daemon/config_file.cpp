#include "daemon/config_file.hpp"

#include <phoenix/replication/detail/secret_file.hpp>

#include "daemon/command_line.hpp"
#include "daemon/number_options.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cassert>
#include <charconv>
#include <sstream>
#include <stdexcept>

// Some malformed files violate an assertion of toml++ just before it reports their error. With
// NDEBUG, it would turn these assertions into assumptions for the optimizer.
#pragma push_macro("NDEBUG")
#undef NDEBUG
#define TOML_ASSERT(condition) static_assert(true)
#define TOML_ENABLE_FORMATTERS 0
#include <toml++/toml.h>
#pragma pop_macro("NDEBUG")

namespace phoenix::replication::detail {

namespace {

constexpr std::size_t config_bytes_max = 64UL * 1024;

[[nodiscard]] std::string config_location(const std::string& path, std::size_t line) {
    return fmt::format("{}:{}: ", path, line);
}

/// Removes quotations of the file from an error of toml++, since the faulty line may contain a password.
[[nodiscard]] std::string without_quotations(std::string_view error) {
    if (const std::size_t saw = error.find(", saw ");
        saw != std::string_view::npos && error.find(" expected ") < error.find('\'')) {
        return std::string(error.substr(0, saw));
    }
    const std::size_t quote = error.find('\'');
    if (quote == std::string_view::npos) {
        return std::string(error);
    }
    // toml++ truncates long messages, so the closing quote may be missing.
    return std::string(error.substr(0, quote)) +
           (error.contains("' is not representable") ? "out of range" : "...");
}

/// Removes a byte order mark, and replaces all other bytes outside of ASCII.
[[nodiscard]] std::string masked_to_ascii(std::string_view text) {
    constexpr std::string_view mark = "\xef\xbb\xbf";
    std::string masked(text.substr(text.starts_with(mark) ? mark.size() : 0));
    std::ranges::replace_if(masked, [](char byte) { return static_cast<unsigned char>(byte) > 127; }, '?');
    return masked;
}

[[nodiscard]] toml::table parse_toml_file(const std::string& path) {
    const std::string text = read_flag_file("--config", path, config_bytes_max);
    try {
        // toml++ 3.3 and 3.4 do not report every syntax error safely, so a simplified text is checked first.
        (void)toml::parse(masked_to_ascii(text));
        return toml::parse(text);
    } catch (const toml::parse_error& e) {
        const bool is_duplicate = e.description().contains("cannot redefine");
        throw std::runtime_error(config_location(path, e.source().begin.line) +
                                 (is_duplicate
                                      ? "expected each key only once; write several values as an array"
                                      : "expected TOML, such as key = \"text\" or key = 1. " +
                                            without_quotations(e.description())));
    }
}

/// Returns a value as it would appear on the command line. Throws if its type does not suit `option`.
[[nodiscard]] std::string toml_to_argument(const toml::node& node, const CLI::Option& option,
                                           const std::string& error_prefix) {
    const auto require = [&](bool holds, const char* expected) {
        if (!holds) {
            std::ostringstream message;
            message << error_prefix << "expected " << expected << ", found a value of type " << node.type();
            throw std::runtime_error(message.str());
        }
    };
    const std::string type = option.get_type_name();
    if (option.get_items_expected_max() == 0) {
        require(node.is_boolean(), "true or false");
        return node.as_boolean()->get() ? "true" : "false";
    }
    if (type == whole_number::type_name) {
        require(node.is_integer(), "an integer");
    } else if (type == real_number::type_name) {
        require(node.is_number(), "a number");
    } else if (type == byte_count::type_name || type == integer_or_text) {
        require(node.is_integer() || node.is_string(), "an integer or a string");
    } else {
        require(node.is_string(), "a string");
    }
    if (const auto* const integer = node.as_integer()) {
        // Otherwise, the permissions 0o770 of a file would become 504.
        if (integer->flags() != toml::value_flags::none) {
            throw std::runtime_error(error_prefix + "expected digits without 0x, 0o or 0b");
        }
        return std::to_string(integer->get());
    }
    if (const auto* const real = node.as_floating_point()) {
        std::array<char, 32> digits{};
        return {digits.data(), std::to_chars(digits.data(), digits.data() + digits.size(), real->get()).ptr};
    }
    const std::string& text = node.as_string()->get();
    if (text.contains('\0')) {
        throw std::runtime_error(error_prefix + "expected a string without a null character");
    }
    return text;
}

/// Returns true if `error` says that it found `value`.
[[nodiscard]] bool reports_value(std::string_view error, const std::string& value) {
    return error.ends_with("found '" + value + "'") || error.ends_with("found " + value) ||
           error.contains("found " + value + ": ");
}

} // namespace

config_file::config_file(CLI::App& app) : app_(app) {
    app.add_option("--config", "A TOML file with these options; the command line overrides it")
        ->type_name("FILE")
        ->configurable(false);
}

void config_file::parse(int argc, char** argv) {
    // The first pass finds the file, and the flags that override it.
    try {
        parse_command_line(app_, argc, argv);
    } catch (const CLI::ParseError& e) {
        const bool lacks_flag = dynamic_cast<const CLI::RequiredError*>(&e) != nullptr ||
                                dynamic_cast<const CLI::RequiresError*>(&e) != nullptr;
        if (!lacks_flag || app_.count("--config") == 0) {
            throw;
        }
    }
    if (app_.count("--config") == 0) {
        return;
    }
    path_ = app_.get_option("--config")->as<std::string>();
    settings_ = read_settings();
    std::erase_if(settings_, [this](const setting& each) { return app_.count(each.flag) > 0; });
    app_.preparse_callback([this](std::size_t) {
        for (const setting& each : settings_) {
            app_.get_option(each.flag)->add_result(each.value + literal_mark);
        }
    });
    app_.parse(literal_arguments(argc, argv));
}

std::vector<config_file::setting> config_file::read_settings() const {
    std::vector<setting> settings;
    const toml::table table = parse_toml_file(path_);
    for (const auto& [key, node] : table) {
        const std::string name(key.str());
        const std::string flag = "--" + name;
        const auto error_prefix = [&](const auto& part) {
            return config_location(path_, part.source().begin.line) + name + ": ";
        };
        if (node.is_table() || node.is_array_of_tables()) {
            throw std::runtime_error(error_prefix(key) + "expected key = value, found a table");
        }
        const CLI::Option* const option = app_.get_option_no_throw(flag);
        if (option == nullptr) {
            throw std::runtime_error(error_prefix(key) +
                                     "expected the name of a flag, found an unknown key; see --help");
        }
        if (!option->get_configurable()) {
            throw std::runtime_error(error_prefix(key) + "expected only on the command line; see --help");
        }
        const auto add = [&](const toml::node& value) {
            settings.push_back(
                {flag, toml_to_argument(value, *option, error_prefix(value)), value.source().begin.line});
        };
        const toml::array* const array = node.as_array();
        if (array == nullptr || option->get_items_expected_max() <= 1) {
            add(node);
        } else if (array->empty() && !option->get_default_str().empty()) {
            // Otherwise, an empty list of addresses would open the default port.
            throw std::runtime_error(error_prefix(key) + "expected at least one value");
        } else {
            for (const toml::node& element : *array) {
                add(element);
            }
        }
    }
    return settings;
}

std::string config_file::location_of(std::string_view error) const {
    std::istringstream words(std::string(error.substr(0, error.find(':'))));
    for (std::string word; words >> word;) {
        word.erase(word.find_last_not_of(",.") + 1);
        auto found = std::ranges::find_if(settings_, [&](const setting& each) {
            return each.flag == word && reports_value(error, each.value);
        });
        if (found == settings_.end()) {
            found = std::ranges::find(settings_, word, &setting::flag);
        }
        if (found != settings_.end()) {
            return config_location(path_, found->line);
        }
    }
    return {};
}

} // namespace phoenix::replication::detail
