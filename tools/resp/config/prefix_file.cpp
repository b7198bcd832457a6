#include <resp/config/prefix_file.hpp>

#include <phoenix/net/file.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <stdexcept>

namespace resp {

namespace {

/// A start that was refused, as for a wrong backup, leaves the record but no data.
[[nodiscard]] bool has_node_data(const std::string& directory) {
    return std::ranges::any_of(std::filesystem::directory_iterator(directory), [](const auto& each) {
        const std::string name = each.path().filename().string();
        return name == "raft" || name.starts_with("segment-") || name.starts_with("snapshot-");
    });
}

} // namespace

phoenix::net::task<> expect_same_prefixes(std::string directory, std::string flags) {
    namespace net = phoenix::net;
    const std::string path = directory + "/prefixes";
    if (has_node_data(directory)) {
        std::ifstream record(path);
        std::string recorded;
        if (!std::getline(record, recorded)) {
            throw std::runtime_error("--data: expected the prefixes of the directory in " + path +
                                     ", but cannot read that file");
        }
        if (recorded != flags) {
            throw std::runtime_error(
                fmt::format("--data: expected {}, with which the directory was written, found {}. These "
                            "flags are fixed when a cluster is founded: to change them, copy the keys to a "
                            "new cluster. If this peer has never joined one, empty the directory",
                            recorded, flags));
        }
        co_return;
    }
    net::file_options options;
    options.access = net::file_access::read_write;
    options.creation = net::file_creation::if_missing;
    options.permissions = 0600;
    const std::string temporary = path + ".tmp";
    flags += '\n';
    net::file record = co_await net::file::open(temporary, options);
    co_await record.resize(0);
    co_await record.write_at(0, flags);
    co_await record.sync_data();
    co_await net::rename_file(temporary, path);
    co_await net::sync_directory(directory);
}

} // namespace resp
