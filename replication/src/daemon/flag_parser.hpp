// The state of a flag_set. It is hidden there, since no supported header includes CLI11.
#pragma once

#include <phoenix/replication/flags.hpp>

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include <CLI/CLI.hpp>

namespace phoenix::replication::detail {

struct flag_parser {
    flag_parser(std::string program_name, std::string program_version, const std::string& description)
        : program(std::move(program_name)), version(std::move(program_version)),
          app(description.empty() ? program : program + ": " + description) {}

    [[nodiscard]] static CLI::App& app_of(flag_set& flags) noexcept { return flags.parser_->app; }

    const std::string program;
    const std::string version;
    CLI::App app;
    bool only_checks = false;
    std::vector<std::function<void()>> checks;
    std::vector<flag_set::notice> notices;
};

} // namespace phoenix::replication::detail
