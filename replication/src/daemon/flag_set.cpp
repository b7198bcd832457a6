#include <phoenix/replication/detail/secret_file.hpp>
#include <phoenix/replication/flags.hpp>

#include "daemon/command_line.hpp"
#include "daemon/config_file.hpp"
#include "daemon/flag_parser.hpp"
#include "daemon/number_options.hpp"

#include <fmt/format.h>

#include <iostream>
#include <stdexcept>

namespace phoenix::replication {

namespace {

/// Adds a flag whose text is read by `parse`, which throws std::invalid_argument.
void add_parsed_flag(CLI::App& app, const std::string& name, const char* type, const std::string& preset,
                     const std::string& help, std::function<void(const std::string&)> parse) {
    const auto assign = [name, parse = std::move(parse)](const std::string& text) {
        try {
            parse(text);
        } catch (const std::invalid_argument& e) {
            throw CLI::ValidationError(name, e.what());
        }
    };
    app.add_option_function<std::string>(name, assign, help)->type_name(type)->default_str(preset);
}

} // namespace

flag_set::flag& flag_set::flag::needs(const std::string& other) {
    parser_.app.get_option(name_)->needs(parser_.app.get_option(other));
    return *this;
}

flag_set::flag& flag_set::flag::command_line_only() {
    parser_.app.get_option(name_)->configurable(false);
    return *this;
}

flag_set::flag& flag_set::flag::accepts_integer() {
    parser_.app.get_option(name_)->type_name(detail::integer_or_text);
    return *this;
}

flag_set::flag_set(const std::string& program, const std::string& version, const std::string& description)
    : parser_(std::make_unique<detail::flag_parser>(program, version, description)) {
    // The groups appear in the order of their first flags, so parse() adds this flag again.
    parser_->app.set_help_flag();
    begin_group("Common");
}

flag_set::~flag_set() = default;

void flag_set::begin_group(std::string title) {
    parser_->app.option_defaults()->group(std::move(title));
}

flag_set::flag flag_set::add(const std::string& name, bool& target, const std::string& help) {
    parser_->app.add_flag(name, target, help);
    return {*parser_, name};
}

flag_set::flag flag_set::add(const std::string& name, std::string& target, const std::string& help) {
    parser_->app.add_option(name, target, help)->default_str(target);
    return {*parser_, name};
}

flag_set::flag flag_set::add(const std::string& name, std::vector<std::string>& target,
                             const std::string& help) {
    parser_->app.add_option(name, target, help)->default_str(CLI::detail::join(target, " "));
    return {*parser_, name};
}

flag_set::flag flag_set::add(const std::string& name, double& target, const std::string& help, double min,
                             double max) {
    add_parsed_flag(parser_->app, name, detail::real_number::type_name, fmt::format("{}", target), help,
                    [&target, min, max](const std::string& text) {
                        const std::string expected = fmt::format("{} to {}", min, max);
                        detail::real_number{expected.c_str(), min, max}.parse(text, target);
                    });
    return {*parser_, name};
}

flag_set::flag flag_set::add_number(const std::string& name, const std::string& preset,
                                    const std::string& help, std::uint64_t min, std::uint64_t max,
                                    std::function<void(std::uint64_t)> assign) {
    add_parsed_flag(parser_->app, name, detail::whole_number::type_name, preset, help,
                    [min, max, assign = std::move(assign)](const std::string& text) {
                        assign(net::parse_number(text, min, max));
                    });
    return {*parser_, name};
}

flag_set::flag flag_set::add_size(const std::string& name, std::size_t& target, const std::string& help) {
    detail::bind_number(parser_->app, name, target, help, detail::byte_count{})->capture_default_str();
    return {*parser_, name};
}

flag_set::flag flag_set::add_choice(const std::string& name, const std::string& preset,
                                    const std::string& help, const std::vector<std::string>& names,
                                    std::function<void(const std::string&)> assign) {
    add_parsed_flag(parser_->app, name, "TEXT", preset, help, std::move(assign));
    parser_->app.get_option(name)->check(CLI::IsMember(names));
    return {*parser_, name};
}

void flag_set::add_check(std::function<void()> check) {
    parser_->checks.push_back(std::move(check));
}

bool flag_set::is_given(const std::string& name) const {
    return parser_->app.count(name) > 0;
}

bool flag_set::parse(int argc, char** argv) {
    CLI::App& app = parser_->app;
    begin_group("Common");
    detail::config_file config(app);
    begin_group("Process");
    app.add_flag("--check-config", parser_->only_checks, "Check the options and exit")->configurable(false);
    app.set_version_flag("--version", parser_->program + ' ' + parser_->version);
    app.set_help_flag("-h,--help", "Print this help and exit");
    try {
        config.parse(argc, argv);
        for (const std::function<void()>& check : parser_->checks) {
            check();
        }
    } catch (const CLI::Success& e) {
        app.exit(e);
        return false;
    } catch (const CLI::ParseError& e) {
        const std::span<char* const> arguments(argv, static_cast<std::size_t>(argc));
        throw std::invalid_argument(config.location_of(e.what()) + detail::describe_error(app, e, arguments));
    } catch (const std::exception& e) {
        throw std::invalid_argument(config.location_of(e.what()) + e.what());
    }
    if (parser_->only_checks) {
        std::cout << parser_->program << ": the options are valid\n";
        return false;
    }
    return true;
}

void flag_set::add_notice(notice added) {
    parser_->notices.push_back(std::move(added));
}

void flag_set::warn_if_exposed(const std::string& path) {
    if (detail::is_open_to_all(path)) {
        add_notice({net::log_level::warning, "secret_exposed",
                    "every user of this machine can read or change " + path + ": chmod 600 it"});
    }
}

const std::vector<flag_set::notice>& flag_set::notices() const noexcept {
    return parser_->notices;
}

net::endpoint read_address(const std::string& flag, const std::string& text) {
    try {
        return net::endpoint::parse(text);
    } catch (const std::exception& e) {
        throw std::runtime_error(
            fmt::format("{}: expected an address and a port, such as 127.0.0.1:7001, found {}: {}", flag,
                        text, e.what()));
    }
}

} // namespace phoenix::replication
