// phoenix-admin backup, which works through PHOENIX.BACKUP, and phoenix-admin verify.
#include <phoenix/replication/backup.hpp>

#include <phoenix/net/file.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/when_any.hpp>

#include "commands.hpp"
#include <resp/client/client.hpp>
#include <resp/client/login_flags.hpp>
#include <resp/protocol/scope_guard.hpp>
#include <resp/protocol/timeout.hpp>

#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdint>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <iomanip>
#include <iostream>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include <unistd.h>

namespace admin {

namespace {

namespace net = phoenix::net;

struct backup_arguments {
    resp_client::login_options login;
    std::string path;
    std::string address;
    bool overwrites = false;
    bool allows_partial = false;

    [[nodiscard]] bool uses_pipe() const noexcept { return path == "-"; }
};

// --- The peer. A transfer has one connection, since the next one might reach another peer.

constexpr std::chrono::seconds backup_login_timeout{30};
constexpr std::chrono::seconds backup_chunk_timeout = std::chrono::minutes(5);
/// The time for which a peer may save.
constexpr std::chrono::seconds backup_work_timeout = std::chrono::hours(24);

/// Awaits an exchange with the peer. All errors begin with its address.
template <class Result>
[[nodiscard]] net::task<Result> await_peer(std::string address, net::task<Result> exchange,
                                           std::chrono::seconds timeout) {
    try {
        std::optional<Result> found = co_await resp::try_within(std::move(exchange), timeout);
        if (!found) {
            throw std::runtime_error("no answer within " + std::to_string(timeout.count()) + " s");
        }
        co_return std::move(*found);
    } catch (const std::runtime_error& e) {
        throw std::runtime_error(address + ": " + e.what());
    }
}

struct backup_peer {
    /// Sends one step of PHOENIX.BACKUP.
    [[nodiscard]] net::task<resp_client::reply> ask(std::vector<std::string> step,
                                                    std::chrono::seconds timeout) {
        step.insert(step.begin(), "PHOENIX.BACKUP");
        return await_peer(address, link.ask(std::move(step)), timeout);
    }

    std::string address;
    resp_client::connection link;
};

[[nodiscard]] net::task<backup_peer> connect_to_peer(const backup_arguments& options) {
    // The error does not quote the word, which may be a misplaced password.
    if (!resp_client::is_address(options.address)) {
        throw std::runtime_error("ADDRESS: expected HOST:PORT, [IPV6]:PORT or unix:PATH");
    }
    const resp_client::connector login = co_await resp_client::connector::make(options.login);
    net::task<resp_client::connection> connecting = login.connect(options.address);
    resp_client::connection link =
        co_await await_peer(options.address, std::move(connecting), backup_login_timeout);
    co_return backup_peer{options.address, std::move(link)};
}

// --- Local files. They may be pipes, which net::file does not support. The loop has no other work, so it may block.

[[noreturn]] void throw_local_error(const char* action, const std::string& name) {
    const int code = errno;
    throw std::system_error(code, std::generic_category(), action + name);
}

void write_chunk(int descriptor, std::string_view chunk, const std::string& name) {
    while (!chunk.empty()) {
        if (const ssize_t written = ::write(descriptor, chunk.data(), chunk.size()); written >= 0) {
            chunk.remove_prefix(static_cast<std::size_t>(written));
        } else if (errno != EINTR) {
            throw_local_error("writing ", name);
        }
    }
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
    // After a loss, `backup` in place of `restore` would otherwise destroy the only copy.
    if (!options.overwrites) {
        throw std::runtime_error(options.path + " exists already: choose another name, or pass --overwrite");
    }
}

// --- The procedures.

/// Lets the peer save a backup, writes it to `descriptor`, and syncs that. Returns the peer's description.
[[nodiscard]] net::task<resp_client::reply> download_backup(backup_peer& peer, bool allows_partial,
                                                            int descriptor, std::string name) {
    std::vector<std::string> step{"BEGIN"};
    if (allows_partial) {
        step.emplace_back("PARTIAL");
    }
    resp_client::reply saved = co_await peer.ask(step, backup_work_timeout);
    step = {"READ"};
    std::uint64_t bytes = 0;
    for (;;) {
        const resp_client::reply chunk = co_await peer.ask(step, backup_chunk_timeout);
        if (chunk.text.empty()) {
            break;
        }
        write_chunk(descriptor, chunk.text, name);
        bytes += chunk.text.size();
    }
    if (std::to_string(bytes) != saved["bytes"].text) {
        throw std::runtime_error("expected " + resp_client::printable(saved["bytes"].text) +
                                 " bytes from the peer, found " + std::to_string(bytes));
    }
    // EINVAL means a pipe or a socket.
    if (::fsync(descriptor) != 0 && errno != EINVAL) {
        throw_local_error("syncing ", name);
    }
    co_return saved;
}

/// Like download_backup(). The file gets its name only once it is durable and verified.
[[nodiscard]] net::task<resp_client::reply> download_to_file(backup_peer& peer,
                                                             const backup_arguments& options) {
    expect_replaceable(options);
    std::string unfinished = options.path + ".part-XXXXXX";
    const int descriptor = ::mkstemp(unfinished.data());
    if (descriptor < 0) {
        throw_local_error("creating ", options.path);
    }
    const resp::scope_guard at_end([&] {
        ::close(descriptor);
        ::unlink(unfinished.c_str());
    });
    resp_client::reply saved = co_await download_backup(peer, options.allows_partial, descriptor, unfinished);
    [[maybe_unused]] const phoenix::replication::backup_summary found =
        co_await phoenix::replication::verify_backup(unfinished);
    expect_replaceable(options);
    co_await net::rename_file(unfinished, options.path);
    const std::string directory = std::filesystem::absolute(options.path).parent_path().string();
    co_await net::sync_directory(directory);
    co_return saved;
}

[[nodiscard]] net::task<exit_code> fetch_backup(const backup_arguments& options) {
    backup_peer peer = co_await connect_to_peer(options);
    const std::string name = options.uses_pipe() ? "standard output" : options.path;
    resp_client::reply saved;
    if (options.uses_pipe()) {
        if (::isatty(STDOUT_FILENO) != 0) {
            throw std::runtime_error("expected a pipe or a file as standard output, found a terminal");
        }
        saved = co_await download_backup(peer, options.allows_partial, STDOUT_FILENO, name);
    } else {
        saved = co_await download_to_file(peer, options);
    }
    const std::vector<std::string> confirmation{"END"};
    try {
        [[maybe_unused]] const resp_client::reply ended =
            co_await peer.ask(confirmation, backup_chunk_timeout);
    } catch (const std::runtime_error& e) {
        std::cerr << "phoenix-admin backup: the backup is stored, but the peer's metric may not show it: "
                  << e.what() << '\n';
    }
    std::ostream& report = options.uses_pipe() ? std::cerr : std::cout;
    report << "Saved " << saved["bytes"].text << " bytes to " << name << ": " << saved["ordinary"].text
           << " ordinary keys, " << saved["placed"].text << " placed keys"
           << (saved["groups"].text != "0" ? ", and the consensus keys" : "") << '\n';
    for (const resp_client::reply& each : saved["omitted"].elements) {
        report << "NOT SAVED: " << resp_client::printable(each.text) << '\n';
    }
    co_return saved["omitted"].elements.empty() ? succeeded : found_problem;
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
    for (const auto& [name, last] : found.groups) {
        std::cout << "Raft group " << printable(name) << ": up to entry " << last << '\n';
    }
    for (const std::string& each : found.omitted) {
        std::cout << "NOT SAVED: " << printable(each) << '\n';
    }
}

} // namespace

action define_backup(CLI::App& command) {
    command.description("Fetch all keys of a running cluster into one file");
    command.footer("Exit status: 0 on success; 1 if --partial has left data out; 2 after an error.");
    const auto options = std::make_shared<backup_arguments>();
    command.add_option("FILE", options->path, "The backup, on this machine, or - for standard output")
        ->required();
    command.add_option("ADDRESS", options->address, "The HOST:PORT at which any peer serves clients")
        ->required();
    resp_client::add_login_flags(command, options->login);
    command.add_flag("--overwrite", options->overwrites, "Replace FILE if it exists");
    command.add_flag("--partial", options->allows_partial,
                     "Save whatever can be reached, instead of failing");
    return [options] {
        net::loop here({.log = {.level = net::log_level::off}});
        if (options->uses_pipe()) {
            // A reader that leaves early then causes an error message.
            (void)std::signal(SIGPIPE, SIG_IGN);
            return here.run(fetch_backup(*options));
        }
        // A signal cancels the task, which removes its unfinished file.
        const auto first = here.run(net::when_any(net::until_signal(), fetch_backup(*options)));
        if (first.index() == 0) {
            throw std::runtime_error("interrupted by a signal");
        }
        return std::get<1>(first);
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
            std::cout << "DAMAGED: " << error.what() << '\n';
            return found_problem;
        }
        return succeeded;
    };
}

} // namespace admin
