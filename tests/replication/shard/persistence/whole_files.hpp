// Reads and writes whole files, with which tests carry a file from one simulated machine to another.
#pragma once

#include <phoenix/net/file.hpp>
#include <phoenix/net/task.hpp>

#include "storage/file_io.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication::testing {

[[nodiscard]] inline net::task<std::vector<std::byte>> load_whole_file(const char* path) {
    const std::string name = path;
    const net::file file = co_await net::file::open(name);
    const std::uint64_t size = co_await file.size();
    std::vector<std::byte> content(size);
    [[maybe_unused]] const std::size_t taken = co_await file.read_at(0, content);
    co_return content;
}

/// Returns true, since the labs await only tasks with a result.
[[nodiscard]] inline net::task<bool> store_whole_file(const char* path, std::vector<std::byte> content) {
    const std::string name = path;
    net::file file = co_await net::file::open(name, write_truncated);
    co_await file.write_at(0, content);
    co_return true;
}

} // namespace phoenix::replication::testing
