// SHA-256 (FIPS 180-4), from OpenSSL. All functions throw errc::cryptography_failed if OpenSSL fails.
//
//   std::cout << to_hex(sha256({header, body}));
#pragma once

#include <array>
#include <cstddef>
#include <initializer_list>
#include <memory>
#include <span>
#include <string>

struct evp_md_ctx_st;

namespace phoenix::replication {

using digest256 = std::array<std::byte, 32>;

/// Returns the hash of the concatenated parts.
[[nodiscard]] digest256 sha256(std::initializer_list<std::span<const std::byte>> parts);

/// Returns 64 lower-case digits.
[[nodiscard]] std::string to_hex(const digest256& digest);

/// Hashes messages in parts. For many short messages, one stream is much faster than sha256().
class sha256_stream {
public:
    sha256_stream();

    void add(std::span<const std::byte> part);

    /// Returns the hash of the parts, and begins the next message.
    [[nodiscard]] digest256 finish();

private:
    std::unique_ptr<evp_md_ctx_st, void (*)(evp_md_ctx_st*)> context_;
};

} // namespace phoenix::replication
