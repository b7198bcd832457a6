// phoenix-admin backup and verify.
#include <phoenix/replication/backup.hpp>

#include <phoenix/net/file.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "access.hpp"

#include <cerrno>
#include <csignal>
#include <cstdint>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <functional>
#include <iomanip>
#include <iostream>
#include <memory>
#include <stdexcept>
#include <string>
#include <system_error>
#include <utility>

#include <unistd.h>

namespace admin {

namespace {

struct backup_arguments {
    explicit backup_arguments(CLI::App& command) : access(command) {}

    [[nodiscard]] bool uses_pipe() const noexcept { return path == "-"; }

    node_access access;
    std::string path;
    std::string address;
    bool overwrites = false;
    bool allows_partial = false;
};

// --- Local files. They may be pipes, which net::file does not support.

[[noreturn]] void throw_local_error(const char* action, const std::string& name) {
    const int code = errno;
    throw std::system_error(code, std::generic_category(), action + name);
}

void expect_replaceable(const backup_arguments& options) {
    const std::filesystem::file_status found = std::filesystem::symlink_status(options.path);
    if (!std::filesystem::exists(found)) {
        return;
    }
    // The rename would replace a link or a device, instead of writing to it.
    if (!std::filesystem::is_regular_file(found)) {
        throw std::runtime_error(options.path + ": expected a regular file, or - for standard output");
    }
    // After a loss, a backup of the emptied cluster would otherwise destroy the only copy.
    if (!options.overwrites) {
        throw std::runtime_error(options.path + " exists already: choose another name, or pass --overwrite");
    }
}

// --- The procedures.

/// Writes a backup to `descriptor`, and syncs that.
[[nodiscard]] net::task<detail::admin_reply>
download_backup(replication::admin_client& client, const backup_arguments& options, int descriptor) {
    const detail::admin_command command = detail::backup_command{options.allows_partial};
    const replication::admin_client::output_handler output = std::bind_front(&write_output, descriptor);
    detail::admin_reply saved;
    try {
        saved = co_await detail::administer(client, command, output);
    } catch (const std::system_error& e) {
        replication::rethrow_if_canceled(e);
        saved = {replication::outcome::rejected, e.what()};
    }
    if (saved.outcome != replication::outcome::ok) {
        throw std::runtime_error(options.address + ": " + saved.reason);
    }
    // EINVAL means a pipe or a socket.
    if (::fsync(descriptor) != 0 && errno != EINVAL) {
        throw_local_error("syncing ", options.path);
    }
    co_return saved;
}

/// Like download_backup(). The file gets its name only once it is durable and verified.
[[nodiscard]] net::task<detail::admin_reply> download_to_file(replication::admin_client& client,
                                                              const backup_arguments& options,
                                                              replication::backup_summary& found) {
    std::string unfinished = options.path + ".part-XXXXXX";
    const int descriptor = ::mkstemp(unfinished.data());
    if (descriptor < 0) {
        throw_local_error("creating ", options.path);
    }
    const replication::scope_exit at_end([&] {
        ::close(descriptor);
        ::unlink(unfinished.c_str());
    });
    detail::admin_reply saved = co_await download_backup(client, options, descriptor);
    found = co_await replication::verify_backup(unfinished);
    expect_replaceable(options);
    co_await net::rename_file(unfinished, options.path);
    const std::string directory = std::filesystem::absolute(options.path).parent_path().string();
    co_await net::sync_directory(directory);
    co_return saved;
}

void print_backup_summary(const phoenix::replication::backup_summary& found) {
    const auto seconds = static_cast<std::time_t>(found.time / 1'000'000);
    std::tm utc{};
    gmtime_r(&seconds, &utc);
    std::cout << "An intact backup of cluster " << printable(found.cluster) << " from "
              << std::put_time(&utc, "%Y-%m-%dT%H:%M:%SZ") << ", " << found.bytes << " bytes\n"
              << "ordinary objects: " << found.objects << '\n';
    for (const auto& [name, objects] : found.keyspaces) {
        std::cout << "objects in keyspace " << printable(name) << ": " << objects << '\n';
    }
    for (const auto& [name, last] : found.groups) {
        std::cout << "Raft group " << printable(name) << ": up to entry " << last << '\n';
    }
    for (const std::string& each : found.omitted) {
        std::cout << "NOT SAVED: " << printable(each) << '\n';
    }
}

/// Tells the node that its backup is safe, for its metric. The first connection may have timed out meanwhile.
void confirm_backup(backup_arguments& options, std::uint64_t time) {
    try {
        (void)options.access.ask(options.address, detail::backup_command{.stored = time});
    } catch (const std::runtime_error& e) {
        std::cerr << "phoenix-admin backup: the backup is stored, but the peer's metric may not show it: "
                  << printable(e.what()) << '\n';
    }
}

exit_code fetch_backup(backup_arguments& options) {
    if (!options.uses_pipe()) {
        expect_replaceable(options);
    } else if (::isatty(STDOUT_FILENO) != 0) {
        throw std::runtime_error("expected a pipe or a file as standard output, found a terminal");
    }
    replication::admin_client client = options.access.connect(options.address);
    detail::admin_reply saved;
    if (options.uses_pipe()) {
        // A reader that leaves early then causes an error message.
        (void)std::signal(SIGPIPE, SIG_IGN);
        saved = options.access.loop().run(download_backup(client, options, STDOUT_FILENO));
        std::cerr << "Saved a backup to standard output\n";
        for (const std::string& each : saved.omitted) {
            std::cerr << "NOT SAVED: " << printable(each) << '\n';
        }
    } else {
        // A signal cancels the task, which removes its unfinished file.
        replication::backup_summary found;
        const auto first = options.access.loop().run(
            net::when_any(net::until_signal(), download_to_file(client, options, found)));
        if (first.index() == 0) {
            throw std::runtime_error("interrupted by a signal");
        }
        saved = std::get<1>(first);
        std::cout << "Saved " << options.path << '\n';
        print_backup_summary(found);
    }
    if (!saved.omitted.empty()) {
        return found_problem;
    }
    confirm_backup(options, saved.number);
    return succeeded;
}

} // namespace

action define_backup(CLI::App& command) {
    command.description("Fetch all data of a running cluster into one file, for the daemons' flag --restore");
    command.footer("Exit status: 0 on success; 1 if --partial has left data out; 2 after an error.");
    const auto options = std::make_shared<backup_arguments>(command);
    command.add_option("FILE", options->path, "The backup, on this machine, or - for standard output")
        ->required();
    command.add_option("ADDRESS", options->address, address_help)->required();
    command.add_flag("--overwrite", options->overwrites, "Replace FILE if it exists");
    command.add_flag("--partial", options->allows_partial,
                     "Save whatever can be reached, instead of failing");
    return [options] {
        return fetch_backup(*options);
    };
}

action define_verify(CLI::App& command) {
    command.description("Check a backup, and show what it contains");
    command.footer("Exit status: 0 if the backup is intact; 1 if it is damaged; 2 after another error.");
    const auto path = std::make_shared<std::string>();
    command.add_option("FILE", *path, "The backup, on this machine")->required();
    return [path] {
        if (*path == "-" || std::filesystem::is_other(*path)) {
            throw std::runtime_error("expected a regular file, found " + *path + ": save the backup first");
        }
        try {
            print_backup_summary(phoenix::net::loop().run(phoenix::replication::verify_backup(*path)));
        } catch (const std::system_error& error) {
            if (error.code() != phoenix::replication::errc::unreadable_data) {
                throw;
            }
            std::cout << "DAMAGED: " << printable(error.what()) << '\n';
            return found_problem;
        }
        return succeeded;
    };
}

} // namespace admin
