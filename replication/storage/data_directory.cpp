#include <phoenix/replication/storage/data_directory.hpp>

#include <phoenix/net/event.hpp>
#include <phoenix/net/file_system.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/replication/core/error.hpp>

#include <optional>
#include <system_error>
#include <utility>

namespace phoenix::replication {

std::string directory_of(const std::string& path) {
    const std::size_t slash = path.rfind('/');
    return slash == std::string::npos ? "." : path.substr(0, slash + 1);
}

std::string snapshot_path(const std::string& directory, std::uint64_t id) {
    return directory + (id % 2 == 0 ? "/snapshot-0" : "/snapshot-1");
}

std::string damage_mark(const std::string& directory) {
    return directory + "/damaged";
}

net::task<bool> exists(std::string path) {
    try {
        const net::file found = co_await net::file::open(std::move(path));
        co_return true;
    } catch (const std::system_error& e) {
        if (e.code() != std::errc::no_such_file_or_directory) {
            throw;
        }
    }
    co_return false;
}

net::task<> discard_file(std::string path) {
    net::event stopped;
    try {
        co_await net::shielded(net::remove_file(std::move(path)), stopped);
    } catch (const std::system_error&) { // NOLINT(bugprone-empty-catch): the file may not exist yet
    }
}

net::task<net::file> lock_directory(std::string directory) {
    net::file_options options;
    options.access = net::file_access::read_write;
    options.creation = net::file_creation::if_missing;
    std::optional<net::file> lock;
    try {
        lock = co_await net::file::open(directory + "/lock", options);
    } catch (const std::system_error& e) {
        if (e.code() != std::errc::no_such_file_or_directory) {
            throw;
        }
        throw std::system_error(e.code(),
                                "opening " + directory +
                                    ": expected an existing directory: correct the path, or create it");
    }
    if (!lock->try_lock()) {
        throw_error(errc::storage_in_use,
                    "opening " + directory +
                        ": another process uses this directory; give each node a directory of its own");
    }
    co_return *std::move(lock);
}

} // namespace phoenix::replication
