#include <peer/config/maintenance.hpp>

#include <phoenix/net/loop.hpp>
#include <phoenix/replication/shard/persistence/backup.hpp>

#include <peer/config/command_line.hpp>
#include <peer/config/compression_flag.hpp>

#include <algorithm>
#include <filesystem>
#include <iostream>
#include <span>
#include <string>
#include <string_view>

#include <CLI/CLI.hpp>

namespace resp {

namespace {

namespace net = phoenix::net;
namespace replication = phoenix::replication;

net::task<> back_up(std::string directory, std::string file, phoenix::codec::compression algorithm) {
    const replication::backup_size size = co_await replication::write_backup(directory, file, algorithm);
    std::cout << "phoenix-peer: wrote " << file << ": " << size.bytes << " bytes\n";
}

net::task<> restore(std::string directory, std::string file) {
    std::filesystem::create_directories(directory);
    co_await replication::restore_backup(file, directory);
    std::cout << "phoenix-peer: restored " << directory << "; start the peer with --data " << directory
              << '\n';
}

} // namespace

std::optional<int> run_maintenance(int argc, char** argv) {
    const bool is_asked =
        std::ranges::any_of(std::span(argv, static_cast<std::size_t>(argc)), [](std::string_view each) {
            return each.starts_with("--backup") || each.starts_with("--restore");
        });
    if (!is_asked) {
        return std::nullopt;
    }
    std::string directory;
    std::string to;
    std::string from;
    CLI::App app("phoenix-peer: backups");
    app.add_option("--data", directory, "The peer's directory")->required();
    CLI::Option* const backup =
        app.add_option("--backup", to, "Write a backup to this file; the peer may be running");
    app.add_option("--restore", from, "Create the directory from this backup, before the peer is started")
        ->excludes(backup);
    auto algorithm = phoenix::codec::compression::zlib;
    add_snapshot_compression(app, algorithm)->needs(backup);
    try {
        parse_command_line(app, argc, argv);
    } catch (const CLI::ParseError& e) {
        return app.exit(e) == 0 ? 0 : 2;
    }
    net::loop here;
    here.run(to.empty() ? restore(directory, from) : back_up(directory, to, algorithm));
    return 0;
}

} // namespace resp
