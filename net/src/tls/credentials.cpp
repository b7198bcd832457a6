#include <phoenix/net/error.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/tls/context.hpp>

#include "tls/defects.hpp"

#include <fmt/format.h>

#include <chrono>
#include <cstdint>
#include <set>
#include <span>

namespace phoenix::net {

namespace {

constexpr std::uint64_t pem_bytes_max = std::uint64_t{16} << 20;

[[nodiscard]] task<std::string> read_pem_file(std::string path) {
    if (path.empty()) {
        co_return std::string();
    }
    const file source = co_await file::open(path);
    const std::uint64_t size = co_await source.size();
    std::string text(size <= pem_bytes_max ? size : 0, '\0');
    const std::size_t filled = co_await source.read_at(0, std::as_writable_bytes(std::span(text)));
    // A file that is being replaced may be empty for a moment. An empty list of revocations would revoke nothing.
    if (filled == 0) {
        throw_error(tls_errc::invalid_credentials,
                    fmt::format("reading {}: expected 1 byte to 16 MiB, found {}", path, size));
    }
    text.resize(filled);
    co_return text;
}

} // namespace

task<tls_credentials> read_credentials(tls_files from) {
    tls_credentials found;
    for (const tls_files::identity& paths : from.identities) {
        tls_identity& added = found.identities.emplace_back();
        added.certificates = co_await read_pem_file(paths.certificates);
        added.key = co_await read_pem_file(paths.key);
    }
    found.authorities = co_await read_pem_file(from.authorities);
    found.revocations = co_await read_pem_file(from.revocations);
    co_return found;
}

void verify_credentials(const tls_credentials& credentials, wall_time when, const tls_credentials& present) {
    if (credentials == present) {
        return;
    }
    // In nanoseconds, the year 9999 would overflow. It stands for "never" in certificates.
    const auto second = std::chrono::floor<std::chrono::seconds>(when);
    const std::set<std::string> tolerated = detail::defects_of(present, second);
    for (const std::string& defect : detail::defects_of(credentials, second)) {
        if (!tolerated.contains(defect)) {
            throw_error(tls_errc::invalid_credentials,
                        "expected credentials that are valid now, but " + defect);
        }
    }
}

} // namespace phoenix::net
