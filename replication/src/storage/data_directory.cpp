#include <phoenix/replication/detail/storage/data_directory.hpp>

#include <phoenix/net/event.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/replication/error.hpp>

#include "storage/file_io.hpp"
#include "storage/shortage.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <filesystem>
#include <optional>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::replication {

namespace {

/// True unless the directory is one that others use too, such as /tmp or a home directory.
[[nodiscard]] bool is_dedicated(const std::filesystem::path& directory) {
    namespace fs = std::filesystem;
    const auto is_foreign_folder = [](const fs::directory_entry& each) {
        std::error_code unreachable; // a link may lead nowhere
        return each.is_directory(unreachable) && each.path().filename() != "raft" &&
               each.path().filename() != "lost+found";
    };
    return (fs::status(directory).permissions() & fs::perms::sticky_bit) == fs::perms::none &&
           std::ranges::none_of(fs::directory_iterator(directory), is_foreign_folder);
}

[[nodiscard]] bool is_name_of_data(const std::string& name) {
    constexpr std::array prefixes{"segment-", "snapshot-", "shard-",    "damaged-",
                                  "entries-", "incoming-", "discarded-"};
    return std::ranges::any_of(prefixes, [&name](const char* each) { return name.starts_with(each); });
}

/// Takes the access away from other users. Earlier releases gave it to them, and files are reused for ever.
void make_private(const std::filesystem::path& directory) {
    namespace fs = std::filesystem;
    const auto restrict = [](const fs::path& path) {
        // A mounted volume often belongs to root, and some file systems have no modes.
        std::error_code ignored;
        fs::permissions(path, fs::perms::group_all | fs::perms::others_all, fs::perm_options::remove,
                        ignored);
    };
    const bool is_whole = is_dedicated(directory);
    if (is_whole) {
        restrict(directory);
    }
    for (const fs::directory_entry& each : fs::directory_iterator(directory)) {
        if (!each.is_symlink() && each.is_regular_file() &&
            (is_whole || is_name_of_data(each.path().filename()))) {
            restrict(each.path());
        }
    }
}

} // namespace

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

std::string rollback_mark(const std::string& directory) {
    return directory + "/rollback-accepted";
}

net::task<bool> exists(std::string path) {
    try {
        const net::file found = co_await patient::open(std::move(path));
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

net::task<> create_durable_directory(std::string path) {
    while (path.size() > 1 && path.back() == '/') {
        path.pop_back();
    }
    const std::string parent = directory_of(path);
    for (bool has_tried_parent = false;; has_tried_parent = true) {
        try {
            co_await patient::create_directory(path);
            break;
        } catch (const std::system_error& e) {
            if (e.code() == std::errc::file_exists) {
                co_return;
            }
            if (e.code() != std::errc::no_such_file_or_directory || has_tried_parent || parent == path) {
                throw;
            }
        }
        co_await create_durable_directory(parent);
    }
    co_await patient::sync_directory(parent);
}

net::task<net::file> lock_directory(std::string directory) {
    std::optional<net::file> lock;
    try {
        lock = co_await net::file::open(directory + "/lock", write_or_create);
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
    if (const bool is_simulated = lock->native_descriptor() < 0; !is_simulated) {
        make_private(directory);
    }
    co_return *std::move(lock);
}

namespace {

/// Allocates space for a file of `bytes` bytes. Returns an error message, or an empty string.
[[nodiscard]] net::task<std::string> extend(net::file& file, std::uint64_t bytes) {
    std::string failure;
    bool is_supported = true;
    try {
        co_await file.preallocate(0, bytes);
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        failure = e.what();
        is_supported = e.code() != std::errc::operation_not_supported;
    }
    if (is_supported) {
        co_return failure;
    }
    // Some file systems, such as ext3, cannot allocate space in advance, so the file is filled with zeros.
    const std::vector<std::byte> zeros(512UL * 1024);
    try {
        const std::uint64_t present = co_await file.size();
        for (std::uint64_t at = present; at < bytes; at += zeros.size()) {
            co_await file.write_at(at, zeros);
        }
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        co_return e.what();
    }
    co_return std::string();
}

/// Tries smaller sizes after a file of `present` bytes could not be extended to `wanted` bytes.
[[nodiscard]] net::task<> reserve_less(net::file& file, std::uint64_t present, std::uint64_t usual,
                                       std::uint64_t wanted) {
    // A failed allocation may have left the file with part of the space.
    co_await file.resize(present);
    for (std::uint64_t bytes = wanted / 2; bytes > present; bytes /= 2) {
        const std::string failure = co_await extend(file, bytes);
        if (failure.empty()) {
            // Of the space beyond `usual` bytes, give half back so that the journal can use it.
            const std::uint64_t kept = bytes > usual ? std::max(present, usual + (bytes - usual) / 2) : bytes;
            co_await file.resize(kept);
            co_return;
        }
        co_await file.resize(present);
    }
}

} // namespace

net::task<std::string> reserve_snapshot(std::string path, std::uint64_t usual, std::uint64_t growth) {
    const std::uint64_t wanted = usual + growth;
    std::string failure;
    try {
        net::file next = co_await net::file::open(std::move(path), write_or_create);
        const std::uint64_t present = co_await next.size();
        if (present < wanted) {
            failure = co_await extend(next, wanted);
        }
        if (!failure.empty()) {
            co_await reserve_less(next, present, usual, wanted);
        }
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        failure = e.what();
    }
    co_return failure;
}

} // namespace phoenix::replication
