// The flag --snapshot-compression, for a running peer and for --backup.
#pragma once

#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/state_compression.hpp>

#include <map>
#include <string>

#include <CLI/CLI.hpp>

namespace resp {

/// Adds the flag, which accepts only the algorithms of this build. `algorithm` must outlive the parsing.
inline CLI::Option* add_snapshot_compression(CLI::App& app, phoenix::codec::compression& algorithm) {
    using phoenix::codec::compression;
    std::map<std::string, compression> available;
    for (const compression each :
         {compression::none, compression::zlib, compression::lz4, compression::snappy, compression::zstd}) {
        if (is_available(each)) {
            available.emplace(to_string(each), each);
        }
    }
    const auto store = [available, &algorithm](const std::string& name) {
        algorithm = available.at(name);
    };
    return app
        .add_option_function<std::string>(
            "--snapshot-compression", store,
            "The algorithm for snapshots and backups. Every build can read zlib; the others are faster")
        ->check(CLI::IsMember(available))
        ->default_str(std::string(to_string(algorithm)));
}

} // namespace resp
