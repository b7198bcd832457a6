#include <resp/config/prefix_file.hpp>

#include <phoenix/net/file.hpp>

#include <fmt/format.h>

#include <filesystem>
#include <fstream>
#include <stdexcept>

namespace resp {

phoenix::net::task<> expect_same_prefixes(std::string directory, std::string flags) {
    namespace net = phoenix::net;
    const std::string path = directory + "/prefixes";
    if (std::filesystem::exists(path)) {
        std::ifstream record(path);
        std::string recorded;
        if (!std::getline(record, recorded)) {
            throw std::runtime_error("--data: cannot read " + path);
        }
        if (recorded != flags) {
            throw std::runtime_error(
                fmt::format("--data: expected {}, with which the directory was written, found {}. These "
                            "flags are fixed when "
                            "a cluster is founded: to change them, copy the keys to a new cluster",
                            recorded, flags));
        }
        co_return;
    }
    net::file_options options;
    options.access = net::file_access::read_write;
    options.creation = net::file_creation::if_missing;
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
