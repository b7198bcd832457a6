#include "raft/log/disk_id.hpp"

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/file.hpp>

#include "storage/file_io.hpp"
#include "storage/shortage.hpp"

#include <cstddef>
#include <system_error>
#include <utility>
#include <vector>

namespace phoenix::replication::raft {

namespace {

/// Size of the file. It holds the id, net::file::origin() (which identifies the file itself), and a checksum of both.
constexpr std::size_t id_bytes = 24;

[[nodiscard]] std::uint64_t checksum(std::uint64_t id, std::uint64_t origin) {
    return crdt::bytes_hash(std::pair(id, origin));
}

[[nodiscard]] std::string path_in(const std::string& folder) {
    return folder + "/disk";
}

/// Returns up to id_bytes + 1 bytes, so that an oversized file is noticed; empty if the file does not exist.
[[nodiscard]] net::task<std::vector<std::byte>> read_content(std::string path) {
    std::vector<std::byte> content(id_bytes + 1);
    try {
        const net::file from = co_await patient::open(std::move(path));
        const std::size_t found = co_await read_with_retry(from, 0, content);
        content.resize(found);
    } catch (const std::system_error& e) {
        if (e.code() != std::errc::no_such_file_or_directory) {
            throw;
        }
        content.clear();
    }
    co_return content;
}

/// Returns the id if its file is intact, and if it is a copy exactly when `is_copy` says so.
[[nodiscard]] net::task<std::optional<std::uint64_t>> read_id_file(std::string path, bool is_copy) {
    const std::vector<std::byte> content = co_await read_content(path);
    if (content.size() == id_bytes) {
        crdt::byte_reader in(content);
        const std::uint64_t id = in.read_fixed64();
        const std::uint64_t origin = in.read_fixed64();
        const net::file file = co_await patient::open(path);
        if (in.read_fixed64() == checksum(id, origin) && file.has_origin(origin) != is_copy) {
            co_return id;
        }
    }
    co_return std::nullopt;
}

} // namespace

net::task<std::optional<std::uint64_t>> read_disk_id(std::string folder) {
    // An earlier process may have ended before the name of the file was durable.
    co_await patient::sync_directory(folder);
    co_return co_await read_id_file(path_in(folder), false);
}

net::task<std::optional<std::uint64_t>> read_copied_disk_id(std::string folder) {
    co_return co_await read_id_file(path_in(folder), true);
}

net::task<> write_disk_id(std::string folder, std::uint64_t id) {
    // The file gets its name only after its content is durable. Otherwise, a later process could trust an id that is
    // only in the page cache.
    const std::string unnamed = path_in(folder) + ".new";
    net::file file = co_await net::file::open(unnamed, write_or_create);
    crdt::byte_writer content;
    content.write_fixed64(id);
    content.write_fixed64(file.origin());
    content.write_fixed64(checksum(id, file.origin()));
    co_await file.write_at(0, content.bytes());
    co_await file.sync_data();
    co_await net::rename_file(unnamed, path_in(folder));
    co_await net::sync_directory(std::move(folder));
}

} // namespace phoenix::replication::raft
