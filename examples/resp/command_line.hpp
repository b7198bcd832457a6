// Helpers for the command lines of the programs.
//
//   CLI::App app("phoenix-peer");
//   hide_stray_arguments(app, argc, argv);
#pragma once

#include <cstddef>
#include <cstdlib>
#include <span>
#include <string>
#include <vector>

#include <CLI/CLI.hpp>

namespace resp {

/// Accepts a duration of 0.01 to 3600 seconds.
[[nodiscard]] inline CLI::Validator seconds_validator() {
    const auto check = [](const std::string& text) {
        const double value = std::strtod(text.c_str(), nullptr);
        return value >= 0.01 && value <= 3600 ? "" : "expected 0.01 to 3600 seconds, found " + text;
    };
    return {check, "SECONDS"};
}

/// Returns the position of the first argument that `app` could not use, from 1; or 0 if it is unknown.
[[nodiscard]] inline std::size_t first_stray_argument(const CLI::App& app, std::span<char* const> arguments) {
    const std::vector<std::string> stray = app.remaining(true);
    for (std::size_t at = 1; !stray.empty() && at < arguments.size(); ++at) {
        const std::string before = arguments[at - 1];
        const CLI::Option* const option = before.starts_with('-') ? app.get_option_no_throw(before) : nullptr;
        const bool is_value = option != nullptr && option->get_items_expected_min() > 0;
        if (!is_value && arguments[at] == stray.front()) {
            return at;
        }
    }
    return 0;
}

/// Makes app.exit() name an unexpected argument by its position, since its text may be a password. `values` must
/// outlive `app`.
inline void hide_stray_arguments(CLI::App& app, int count, char** values) {
    const std::span<char* const> arguments(values, static_cast<std::size_t>(count));
    app.failure_message([arguments](const CLI::App* failed, const CLI::Error& error) {
        if (dynamic_cast<const CLI::ExtrasError*>(&error) == nullptr) {
            return CLI::FailureMessage::simple(failed, error);
        }
        const std::size_t at = first_stray_argument(*failed, arguments);
        return (at != 0 ? "Argument " + std::to_string(at) : "An argument") +
               " was not expected. It is not shown, since it may be a password.\n"
               "Run with --help for more information.\n";
    });
}

} // namespace resp
