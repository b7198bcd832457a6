// phoenix-admin: inspects and repairs running nodes and their files.
#include <phoenix/config.hpp>

#include "access.hpp"
#include "commands.hpp"
#include "daemon/command_line.hpp"

#include <exception>
#include <iostream>
#include <map>
#include <stdexcept>
#include <string>
#include <utility>

int main(int argc, char** argv) {
    using namespace admin;
    constexpr const char* version = "phoenix-admin " PHOENIX_VERSION_STRING;
    CLI::App app(
        "phoenix-admin: inspects and repairs running nodes and their files. Each subcommand has a --help.");
    app.set_version_flag("--version", version);
    std::map<std::string, action> actions;
    for (const auto& [name, define] :
         {std::pair("health", &define_health), std::pair("may-stop", &define_may_stop),
          std::pair("list", &define_list), std::pair("get", &define_get), std::pair("watch", &define_watch),
          std::pair("members", &define_members), std::pair("leave", &define_leave),
          std::pair("raft", &define_raft), std::pair("backup", &define_backup),
          std::pair("verify", &define_verify), std::pair("repair", &define_repair),
          std::pair("diff", &define_diff), std::pair("conflicts", &define_conflicts),
          std::pair("finalize-upgrade", &define_finalize_upgrade),
          std::pair("correct-time", &define_correct_time), std::pair("journal", &define_journal),
          std::pair("accept-rollback", &define_accept_rollback), std::pair("frames", &define_frames),
          std::pair("client-key", &define_client_key)}) {
        CLI::App* const command = app.add_subcommand(name);
        command->set_version_flag("--version", version);
        actions[name] = define(*command);
        for (CLI::App* const nested : command->get_subcommands({})) {
            nested->footer("`phoenix-admin " + std::string(name) +
                           " --help` lists further options, such as --cluster and --secret-file.\n" +
                           nested->get_footer());
        }
    }
    app.require_subcommand(1);
    const auto failure = [&app] {
        return app.got_subcommand("health") ? no_verdict : failed;
    };
    try {
        admin::detail::parse_command_line(app, argc, argv);
    } catch (const CLI::ParseError& error) {
        if (app.get_subcommands().empty()) {
            app.failure_message(CLI::FailureMessage::help); // lists the subcommands
        }
        return app.exit(error) == 0 ? succeeded : failure();
    }
    const std::string chosen = app.get_subcommands().front()->get_name();
    try {
        const exit_code status = actions.at(chosen)();
        if (!std::cout.flush()) {
            throw std::runtime_error("the output could not be written");
        }
        return status;
    } catch (const std::exception& error) {
        std::cerr << "phoenix-admin " << chosen << ": " << printable(error.what()) << '\n';
        return failure();
    }
}
