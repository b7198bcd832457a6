#include "storage/file_io.hpp"

#include <phoenix/net/sleep.hpp>

#include <algorithm>
#include <chrono>
#include <optional>
#include <system_error>
#include <utility>

namespace phoenix::replication {

namespace {

constexpr int attempts_max = 8;
constexpr net::nanoseconds until_next_read = std::chrono::milliseconds(10);
constexpr std::size_t block_bytes = 4096;

/// Returns nothing after an I/O error.
[[nodiscard]] net::task<std::optional<std::size_t>> try_to_read(const net::file& from, std::uint64_t at,
                                                                std::span<std::byte> to) {
    try {
        co_return co_await from.read_at(at, to);
    } catch (const std::system_error& e) {
        if (e.code() != std::errc::io_error) {
            throw;
        }
    }
    co_return std::nullopt;
}

} // namespace

net::task<std::size_t> read_with_retry(const net::file& from, std::uint64_t at, std::span<std::byte> to) {
    for (int attempt = 0; attempt < attempts_max; ++attempt) {
        const std::optional<std::size_t> taken = co_await try_to_read(from, at, to);
        if (taken) {
            co_return *taken;
        }
        co_await net::sleep_for(until_next_read);
    }
    // One bad sector fails the whole read. Reading block by block saves the records around it.
    const std::uint64_t size = co_await from.size();
    const std::size_t present = at < size ? std::min<std::uint64_t>(to.size(), size - at) : 0;
    for (std::size_t done = 0; done < present; done += block_bytes) {
        const std::span<std::byte> block = to.subspan(done, std::min(block_bytes, present - done));
        const std::optional<std::size_t> taken = co_await try_to_read(from, at + done, block);
        if (taken != block.size()) {
            std::ranges::fill(block, std::byte{0});
        }
    }
    co_return present;
}

[[gnu::cold]] net::task<net::file> open_same_file(std::string path, std::uint64_t origin) {
    net::file file = co_await net::file::open(path, write_existing);
    if (const std::uint64_t found = file.origin(); origin != 0 && found != 0 && found != origin) {
        throw std::system_error(std::make_error_code(std::errc::no_such_file_or_directory),
                                "another file has replaced " + path);
    }
    co_return file;
}

} // namespace phoenix::replication
