// phoenix-admin backup, verify and restore. The first and the last work through PHOENIX.BACKUP.
#include <phoenix/replication/backup.hpp>

#include <phoenix/net/loop.hpp>

#include "commands.hpp"
#include <tools/resp_client/client.hpp>
#include <tools/resp_client/login_flags.hpp>

#include <chrono>
#include <ctime>
#include <iomanip>
#include <iostream>
#include <memory>
#include <stdexcept>
#include <string>
#include <system_error>
#include <vector>

namespace admin {

namespace {

struct backup_arguments {
    resp_client::login_options login;
    std::string name;
    std::string address;
    std::string prefix;
    bool overwrites = false;
    bool allows_partial = false;
};

[[nodiscard]] std::shared_ptr<backup_arguments> add_backup_arguments(CLI::App& command) {
    auto options = std::make_shared<backup_arguments>();
    command
        .add_option("NAME", options->name,
                    "Stands for backup-NAME in the peer's --backup-directory or --data")
        ->required();
    command.add_option("ADDRESS", options->address, "The HOST:PORT at which any peer serves clients")
        ->required();
    resp_client::add_login_flags(command, options->login);
    return options;
}

resp_client::reply ask_for_backup(const backup_arguments& options, const std::vector<std::string>& request) {
    // The error does not quote the word, which may be a misplaced password.
    if (!resp_client::is_address(options.address)) {
        throw std::runtime_error("ADDRESS: expected HOST:PORT, [IPV6]:PORT or unix:PATH");
    }
    phoenix::net::loop here({.log = {.level = phoenix::net::log_level::off}});
    const resp_client::connector login = here.run(resp_client::connector::make(options.login));
    return login.ask(options.address, request, std::chrono::hours(24));
}

void print_backup_summary(const phoenix::replication::backup_summary& found) {
    using resp_client::printable;
    const auto seconds = static_cast<std::time_t>(found.time / 1'000'000);
    std::tm utc{};
    gmtime_r(&seconds, &utc);
    std::cout << "An intact backup of cluster " << printable(found.cluster) << " from "
              << std::put_time(&utc, "%Y-%m-%dT%H:%M:%SZ") << ", " << found.bytes << " bytes\n"
              << "ordinary objects: " << found.objects << '\n';
    for (const auto& [name, objects] : found.keyspaces) {
        std::cout << "objects in keyspace " << printable(name) << ": " << objects << '\n';
    }
    if (found.fields > 0) {
        std::cout << "fields of agents: " << found.fields << '\n';
    }
    for (const auto& [name, last] : found.groups) {
        std::cout << "Raft group " << printable(name) << ": up to entry " << last << '\n';
    }
    for (const std::string& each : found.omitted) {
        std::cout << "NOT SAVED: " << printable(each) << '\n';
    }
}

} // namespace

action define_backup(CLI::App& command) {
    command.description("Save all keys of a running cluster in one file");
    command.footer("Exit status: 0 on success; 1 if --partial has left data out; 2 after an error.");
    const std::shared_ptr<backup_arguments> options = add_backup_arguments(command);
    command.add_flag("--overwrite", options->overwrites, "Replace a backup with the same name");
    command.add_flag("--partial", options->allows_partial,
                     "Save whatever can be reached, instead of failing");
    return [options] {
        std::vector<std::string> request{"PHOENIX.BACKUP", "SAVE", options->name};
        if (options->overwrites) {
            request.emplace_back("OVERWRITE");
        }
        if (options->allows_partial) {
            request.emplace_back("PARTIAL");
        }
        const resp_client::reply saved = ask_for_backup(*options, request);
        std::cout << "Saved backup-" << options->name << " on the machine of " << options->address << ": "
                  << saved["ordinary"].text << " ordinary keys, " << saved["placed"].text << " placed keys"
                  << (saved["groups"].text != "0" ? ", and the consensus keys" : "") << '\n';
        for (const resp_client::reply& each : saved["omitted"].elements) {
            std::cout << "NOT SAVED: " << resp_client::printable(each.text) << '\n';
        }
        return saved["omitted"].elements.empty() ? succeeded : found_problem;
    };
}

action define_verify(CLI::App& command) {
    command.description("Check a backup, and show what it contains");
    command.footer("Exit status: 0 if the backup is intact; 1 if it is damaged; 2 after another error.");
    const auto path = std::make_shared<std::string>();
    command.add_option("FILE", *path, "The backup, on this machine")->required();
    return [path] {
        try {
            print_backup_summary(phoenix::net::loop().run(phoenix::replication::verify_backup(*path)));
        } catch (const std::system_error& error) {
            if (error.code() != phoenix::replication::errc::unreadable_data) {
                throw;
            }
            std::cout << "DAMAGED: " << error.what() << '\n';
            return found_problem;
        }
        return succeeded;
    };
}

action define_restore(CLI::App& command) {
    command.description("Write the missing keys of a backup to a running cluster");
    command.footer(
        "Exit status: 0 on success; 1 if keys were skipped; 2 after an error. It can be repeated.");
    const std::shared_ptr<backup_arguments> options = add_backup_arguments(command);
    command.add_option("--prefix", options->prefix, "Restore only the keys that begin with this text");
    command.add_flag("--overwrite", options->overwrites, "Also replace the keys that exist");
    return [options] {
        std::vector<std::string> request{"PHOENIX.BACKUP", "RESTORE", options->name, "PREFIX",
                                         options->prefix};
        if (options->overwrites) {
            request.emplace_back("OVERWRITE");
        }
        const resp_client::reply done = ask_for_backup(*options, request);
        std::cout << done["restored"].text << " restored, " << done["present"].text << " present, "
                  << done["expired"].text << " expired"
                  << (done["expired"].text != "0" ? " (including all consensus keys with a deadline)\n"
                                                  : "\n");
        for (const resp_client::reply& each : done["skipped"].elements) {
            std::cout << "SKIPPED: " << resp_client::printable(each.text) << '\n';
        }
        return done["skipped"].elements.empty() ? succeeded : found_problem;
    };
}

} // namespace admin
