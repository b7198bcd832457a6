// Parses the command lines of the programs, with the same result for each version of CLI11. See also
// number_options.hpp.
//
//   CLI::App app("phoenix-admin");
//   app.add_option("--data", directory);
//   parse_command_line(app, argc, argv);
#pragma once

#include <phoenix/net/loop.hpp>

#include <cstddef>
#include <map>
#include <span>
#include <string>
#include <vector>

#include <CLI/CLI.hpp>

namespace phoenix::replication::detail {

/// A suffix that makes CLI11 take a value literally. Otherwise, it would split "[a,b]", shorten "[[aa]]", and use the
/// next argument as the value of "--data=". No real argument can contain this character.
inline constexpr char literal_mark = '\0';

[[nodiscard]] inline std::string without_literal_mark(std::string text) {
    std::erase(text, literal_mark);
    return text;
}

/// Refuses the next flag as a value, as after `--data $UNSET`. Such a value can be given as `--data=--odd`.
[[nodiscard]] inline std::string unless_flag(std::string text) {
    if (text.starts_with("--") && !text.ends_with(literal_mark)) {
        throw CLI::ValidationError("expected a value, found another flag");
    }
    return text;
}

/// Returns the arguments with the marks that they need, in the reverse order that CLI::App::parse() expects.
[[nodiscard]] inline std::vector<std::string> literal_arguments(int count, char** values) {
    std::vector<std::string> arguments;
    for (int index = count - 1; index > 0; --index) {
        std::string& argument = arguments.emplace_back(values[index]);
        if (argument.ends_with(']') || argument.ends_with('=') || argument.contains("=--")) {
            argument += literal_mark;
        }
    }
    return arguments;
}

/// Makes all options remove the mark from their values, and restricts the values of switches, as in --tls=false.
inline void accept_literal_arguments(CLI::App& app) {
    for (CLI::Option* const option : app.get_options()) {
        option->transform(without_literal_mark);
        if (!option->get_positional()) {
            option->transform(unless_flag); // runs first
        }
        if (option->get_items_expected_max() == 0) {
            option->check(
                CLI::IsMember({"true", "false", "yes", "no", "on", "off", "1", "0"}).description(""));
        }
    }
    for (CLI::App* const subcommand : app.get_subcommands([](CLI::App*) { return true; })) {
        accept_literal_arguments(*subcommand);
    }
}

/// Returns the position of the first argument that `app` could not use, from 1; or 0 if it is unknown.
[[nodiscard]] inline std::size_t first_stray_argument(const CLI::App& app, std::span<char* const> arguments) {
    const std::vector<std::string> stray = app.remaining(true);
    const CLI::App& command = app.get_subcommands().empty() ? app : *app.get_subcommands().front();
    for (std::size_t at = 1; !stray.empty() && at < arguments.size(); ++at) {
        const std::string before = arguments[at - 1];
        const CLI::Option* const option =
            before.starts_with('-') ? command.get_option_no_throw(before) : nullptr;
        const bool is_value = option != nullptr && option->get_items_expected_min() > 0;
        if (!is_value && arguments[at] == without_literal_mark(stray.front())) {
            return at;
        }
    }
    return 0;
}

/// Returns one line about an argument that `app` could not use. It quotes only the name of a flag, since any other text
/// may be a password.
[[nodiscard]] inline std::string describe_stray_argument(const CLI::App& app,
                                                         std::span<char* const> arguments) {
    const std::size_t at = first_stray_argument(app, arguments);
    const std::string text = at != 0 ? arguments[at] : "";
    const std::string name = text.substr(0, text.find('='));
    if (name.starts_with("--") &&
        name.find_first_not_of("-abcdefghijklmnopqrstuvwxyz") == std::string::npos) {
        return "Expected a known flag, found " + name;
    }
    return (at != 0 ? "Argument " + std::to_string(at) : "An argument") +
           " was not expected. It is not shown, since it may be a password";
}

/// Returns one line about an error of parse_command_line(), without a line feed.
[[nodiscard]] inline std::string describe_error(const CLI::App& app, const CLI::Error& error,
                                                std::span<char* const> arguments) {
    const bool is_stray = dynamic_cast<const CLI::ExtrasError*>(&error) != nullptr;
    return (is_stray ? describe_stray_argument(app, arguments) : error.what()) + "; see --help";
}

/// Replaces app.parse(), and throws like it. `values` must outlive `app`.
inline void parse_command_line(CLI::App& app, int count, char** values) {
    if (count > 0) {
        app.name(values[0]);
    }
    const std::span<char* const> arguments(values, static_cast<std::size_t>(count));
    app.failure_message([arguments](const CLI::App* failed, const CLI::Error& error) {
        return describe_error(*failed, error, arguments) + '\n';
    });
    accept_literal_arguments(app);
    app.parse(literal_arguments(count, values));
}

/// Adds an option that sets `target` to one of `choices`. The present value of `target` is the default.
template <class Value>
CLI::Option* bind_choice(CLI::App& app, const std::string& flag, Value& target, const std::string& help,
                         const std::map<std::string, Value>& choices) {
    const auto assign = [choices, &target](const std::string& name) {
        target = choices.at(name);
    };
    CLI::Option* const option = app.add_option_function<std::string>(flag, assign, help);
    for (const auto& [name, value] : choices) {
        if (value == target) {
            option->default_str(name);
        }
    }
    return option->check(CLI::IsMember(choices));
}

inline void add_driver_flag(CLI::App& app, net::driver_kind& driver) {
    using kind = net::driver_kind;
    bind_choice(app, "--driver", driver, "auto, uring or asio",
                {{"auto", kind::automatic}, {"uring", kind::uring}, {"asio", kind::asio}});
}

} // namespace phoenix::replication::detail
